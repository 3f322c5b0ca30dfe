package memsqs_test

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// TestModel applies random operations to queues and to their models. After each operation, the
// answers and the contents must be the same.
func TestModel(t *testing.T) {
	seeds := 300
	if testing.Short() || os.Getenv("MEMSQS_CI") == "" {
		seeds = 30
	}
	for seed := range uint64(seeds) {
		if !t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { compare(t, randomScript(seed, 1500)) }) {
			return // one failure is enough to read
		}
	}
}

// FuzzModel is TestModel with scripts that the fuzzer writes.
func FuzzModel(f *testing.F) {
	for seed := range uint64(16) {
		f.Add([]byte(randomScript(seed, 500)))
	}
	f.Fuzz(func(t *testing.T, data []byte) { compare(t, data[:min(len(data), 5000)]) })
}

// A script decides what happens. Each decision takes a byte.
type script []byte

func randomScript(seed uint64, size int) script {
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], seed)
	s := make(script, size)
	rand.NewChaCha8(key).Read(s)
	return s
}

// next returns a number below n, which is at most 256. At the end of the script, it returns 0.
func (s *script) next(n int) int {
	if len(*s) == 0 {
		return 0
	}
	b := (*s)[0]
	*s = (*s)[1:]
	return int(b) % n
}

func pick[T any](s *script, choices ...T) T { return choices[s.next(len(choices))] }

// A comparison applies the operations of a script to queues and to their models.
type comparison struct {
	t *testing.T
	script
	start    time.Time
	slow     bool // the queues do little at once, so a receive can return fewer messages than there are
	queues   []*comparedQueue
	receives []*comparedReceive // that have not ended
	sent     int                // messages
	started  int                // receives
	history  []event

	// Ids, sequence numbers and receipt handles of a model are names such as section 1, A#2 and section 1/1.
	names map[string]string // by the ids, sequence numbers and receipt handles of the queues
	ids   map[string]string // the reverse
}

type comparedQueue struct {
	queue
	model   *modelQueue
	clock   *modelClock
	redrive *memsqs.Redrive // the latest, or nil
}

func (q *comparedQueue) String() string { return q.model.cfg.Name }

type comparedReceive struct {
	name   string
	queue  *comparedQueue
	model  *modelReceive
	cancel context.CancelFunc

	end  time.Time // when the queue's Receive returned; zero while it waits
	msgs []memsqs.Message
	err  error
}

// compare runs a script.
func compare(t *testing.T, s script) {
	synctest.Test(t, func(t *testing.T) {
		c := &comparison{t: t, script: s, start: time.Now(), names: make(map[string]string), ids: make(map[string]string)}
		steps := pick(&c.script, 1000, 1000, 1, 2, 3)
		c.slow = steps < 1000
		defer memsqs.SetLimits(steps, modelNoisyMessages)()
		passed := false
		defer func() {
			if !passed {
				t.Log(c.describeHistory())
			}
		}()
		c.createQueues()
		for len(c.script) > 0 {
			c.step()
			c.checkReceives()
			if !c.slow || c.next(3) == 0 { // because slow queues then do everything that is due
				c.checkQueues()
			}
		}
		for len(c.receives) > 0 {
			c.cancel()
			c.checkReceives()
		}
		c.checkQueues()
		passed = true
	})
}

// createQueues creates one to three queues of the same kind.
func (c *comparison) createQueues() {
	fifo := c.next(2) == 1
	for _, name := range []string{"A", "B", "C"}[:1+c.next(3)] {
		q := &comparedQueue{clock: new(modelClock)}
		cfg := memsqs.Config{Name: name, Clock: q.clock}
		if fifo {
			q.queue = newFIFOQueue(c.t, cfg)
		} else {
			q.queue = newQueue(c.t, cfg)
		}
		q.model = &modelQueue{
			cfg: q.Config(), fifo: fifo, handles: make(map[string]*modelMessage),
			sent: make(map[[2]string]*modelMessage), tenants: make(map[string]*modelTenant), attempts: make(map[string]*modelReceive),
		}
		c.queues = append(c.queues, q)
	}
	for _, q := range c.queues {
		for range 6 {
			c.configure(q)
		}
	}
}

// step does the next operation of the script.
func (c *comparison) step() {
	q := c.queues[max(0, c.next(len(c.queues)+2)-2)] // mostly the first
	if q.model.closed {
		q = pick(&c.script, c.queues...)
	}
	switch n := c.next(256); {
	case n < 60:
		c.send(q)
	case n < 135:
		c.receive(q)
	case n < 160:
		c.delete(q)
	case n < 190:
		c.changeVisibility(q)
	case n < 230:
		c.sleep()
	case n < 240:
		c.configure(q)
	case n < 246:
		c.redrive(pick(&c.script, c.queues...))
	case n < 253:
		c.cancel()
	case n == 253:
		c.logf("%v.Purge()", q)
		q.Stats() // or Returned would not count messages whose timeouts have just ended
		c.requireErrors([]error{q.model.purge()}, q.Purge(c.t.Context()))
	case n == 254 && slices.ContainsFunc(c.queues, func(o *comparedQueue) bool { return o != q && !o.model.closed }):
		c.logf("%v.Close()", q)
		q.model.close()
		require.NoError(c.t, q.Close())
	}
}

func (c *comparison) send(q *comparedQueue) {
	in := make([]memsqs.SendInput, pick(&c.script, 1, 1, 1, 1, 1, 2, 3, 10))
	for i := range in {
		in[i] = c.message(q)
	}
	want, wantErrs := q.model.send(in)
	c.logf("%v.Send(%v) = %v %v", q, in, want, wantErrs)
	var got []memsqs.SendResult
	var err error
	if len(in) == 1 {
		got = make([]memsqs.SendResult, 1)
		got[0], err = q.Send(c.t.Context(), in[0])
	} else {
		got, err = q.SendBatch(c.t.Context(), in)
	}
	c.requireErrors(wantErrs, err)
	for i := range got {
		c.rename(want[i].MessageID, &got[i].MessageID)
		c.renameNumber(q, want[i].SequenceNumber, &got[i].SequenceNumber)
		c.requireSame(want[i], got[i])
	}
}

func (c *comparison) message(q *comparedQueue) memsqs.SendInput {
	c.sent++
	in := memsqs.SendInput{Body: fmt.Sprint("body", c.sent), GroupID: pick(&c.script, "x", "y", "z")}
	switch c.next(16) {
	case 0:
		in.Attributes = map[string]memsqs.Attribute{"name": {DataType: "String", StringValue: "value"}}
	case 1:
		in.TraceHeader = "Root=1"
	case 2:
		in.Body = strings.Repeat("x", 1024+c.next(2)) // too long, if the limit is 1 KiB
	}
	if !q.FIFO() {
		if c.slow {
			in.GroupID = "" // which tenant is noisy can differ from the model
		}
		in.Delay = pick(&c.script, nil, nil, nil, nil, seconds(0), new(time.Duration(1)), seconds(5), seconds(10), seconds(900))
		return in
	}
	in.Delay = pick(&c.script, nil, seconds(0))
	in.DeduplicationID = fmt.Sprint(c.sent)
	switch n := c.next(16); {
	case n < 4:
		in.DeduplicationID = pick(&c.script, "1", "2")
	case n < 8 && q.model.cfg.ContentBasedDeduplication, n == 8:
		in.DeduplicationID = ""
		in.Body = pick(&c.script, "one", "two")
	}
	return in
}

func (c *comparison) receive(q *comparedQueue) {
	in := memsqs.ReceiveInput{
		MaxMessages: pick(&c.script, 1, 2, 3, 10, 0, 4, 5, 10),
		VisibilityTimeout: pick(&c.script, nil, nil, nil, seconds(0), new(time.Duration(1)), seconds(5), seconds(10),
			seconds(60), seconds(600), seconds(43_200)),
		WaitTime:  pick(&c.script, nil, seconds(0), seconds(0), seconds(5), seconds(20)),
		AttemptID: pick(&c.script, "", "", "try", "again"),
	}
	if in.AttemptID == "try" { // a receive can only be repeated with the same input
		in.MaxMessages, in.VisibilityTimeout = 3, seconds(10)
	}
	if c.slow {
		in.MaxMessages = 1
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	c.started++
	r := &comparedReceive{name: fmt.Sprint("receive ", c.started), queue: q, cancel: cancel}
	c.logf("%v.Receive(%v) starts %v", q, in, r.name)
	r.model = q.model.receive(in)
	go func() {
		r.msgs, r.err = q.Receive(ctx, in)
		r.end = time.Now()
	}()
	c.receives = append(c.receives, r)
}

// cancel cancels a receive that waits.
func (c *comparison) cancel() {
	if len(c.receives) > 0 {
		r := pick(&c.script, c.receives...)
		c.logf("cancel %v", r.name)
		r.queue.model.end(r.model, nil, context.Canceled)
		r.cancel()
	}
}

// handles picks receipt handles, mostly the latest ones of messages in the queue.
func (c *comparison) handles(q *comparedQueue) []string {
	if c.next(16) == 0 {
		q = pick(&c.script, c.queues...)
	}
	var latest, all []string
	for _, handle := range slices.Sorted(maps.Keys(q.model.handles)) {
		all = append(all, handle)
		if m := q.model.handles[handle]; m.state != removed && m.ReceiptHandle == handle {
			latest = append(latest, handle)
		}
	}
	if len(latest) == 0 || c.next(8) == 0 {
		latest = append(all[max(0, len(all)-255):], "garbage")
	}
	handles := make([]string, min(len(latest), pick(&c.script, 1, 1, 1, 1, 1, 2, 3, 10)))
	for i := range handles {
		handles[i] = pick(&c.script, latest...)
	}
	return handles
}

func (c *comparison) delete(q *comparedQueue) {
	handles := c.handles(q)
	want := q.model.delete(handles)
	c.logf("%v.Delete(%v) = %v", q, handles, want)
	ids := make([]string, len(handles))
	for i, handle := range handles {
		ids[i] = cmp.Or(c.ids[handle], handle)
	}
	if len(ids) == 1 {
		c.requireErrors(want, q.Delete(c.t.Context(), ids[0]))
	} else {
		c.requireErrors(want, q.DeleteBatch(c.t.Context(), ids))
	}
}

func (c *comparison) changeVisibility(q *comparedQueue) {
	var changes []memsqs.VisibilityChange
	for _, handle := range c.handles(q) {
		timeout := pick(&c.script, 0, 0, 1, 5*time.Second, 10*time.Second, 30*time.Second, time.Minute, 10*time.Minute, 12*time.Hour)
		if m := q.model.handles[handle]; m != nil && c.next(4) == 0 { // about the longest that is allowed
			timeout = min(max(0, maxTimeout(m)+pick[time.Duration](&c.script, -1, 0, 1)), 12*time.Hour)
		}
		failure := memsqs.Failure{Error: pick(&c.script, "", "down", "busy")}
		changes = append(changes, memsqs.VisibilityChange{ReceiptHandle: handle, Timeout: timeout, Failure: failure})
	}
	want := q.model.changeVisibility(changes)
	c.logf("%v.ChangeVisibility(%v) = %v", q, changes, want)
	changes = slices.Clone(changes)
	for i, change := range changes {
		changes[i].ReceiptHandle = cmp.Or(c.ids[change.ReceiptHandle], change.ReceiptHandle)
	}
	if len(changes) == 1 && changes[0].Failure.Error == "" {
		c.requireErrors(want, q.ChangeVisibility(c.t.Context(), changes[0].ReceiptHandle, changes[0].Timeout))
	} else {
		c.requireErrors(want, q.ChangeVisibilityBatch(c.t.Context(), changes))
	}
}

// configure changes a field in the configuration of a queue.
func (c *comparison) configure(q *comparedQueue) {
	cfg, deadLetterQueue := q.model.cfg, q.model.deadLetterQueue
	field := pick(&c.script, "Delay", "VisibilityTimeout", "WaitTime", "Retention", "MaxInFlight", "MaxMessageSize",
		"DeadLetterQueue", "DeadLetterQueue", "ContentBasedDeduplication", "DeduplicationScope", "NoisyThreshold")
	switch field {
	case "Delay":
		cfg.Delay = pick(&c.script, 0, 5*time.Second, 10*time.Second, time.Minute)
	case "VisibilityTimeout":
		cfg.VisibilityTimeout = pick(&c.script, seconds(30), seconds(10), seconds(5), seconds(0), seconds(43_200))
	case "WaitTime":
		cfg.WaitTime = pick(&c.script, 0, 10*time.Second)
	case "Retention":
		cfg.Retention = pick(&c.script, time.Minute, 5*time.Minute, 96*time.Hour)
	case "MaxInFlight":
		cfg.MaxInFlight = pick(&c.script, 1, 3, 10, 1000)
	case "MaxMessageSize":
		cfg.MaxMessageSize = pick(&c.script, 1024, 2048)
	case "DeadLetterQueue":
		to := pick(&c.script, c.queues...)
		cfg.DeadLetterQueue, cfg.MaxReceiveCount = to, 1+c.next(3)
		deadLetterQueue = to.model
	case "ContentBasedDeduplication":
		cfg.ContentBasedDeduplication = q.FIFO() && !cfg.ContentBasedDeduplication
	case "DeduplicationScope":
		if q.FIFO() {
			cfg.DeduplicationScope = memsqs.DeduplicateGroup - cfg.DeduplicationScope
		}
	case "NoisyThreshold":
		if !q.FIFO() {
			cfg.NoisyThreshold = pick(&c.script, 0, 1, 1, 2)
		}
	}
	if c.slow { // the answers can differ from the model while messages expire or move
		cfg.Retention, cfg.DeadLetterQueue, cfg.MaxReceiveCount, deadLetterQueue = 14*24*time.Hour, nil, 0, nil
		if len(q.model.waiting) > 0 { // these can take a message before all messages have the new delay
			cfg.Delay = q.model.cfg.Delay
		}
	}
	c.logf("%v.Configure(%v: %v)", q, field, reflect.ValueOf(cfg).FieldByName(field).Interface())
	c.requireErrors([]error{q.model.configure(cfg, deadLetterQueue)}, q.Configure(func(old *memsqs.Config) { *old = cfg }))
}

// redrive starts a redrive, or stops the running one.
func (c *comparison) redrive(q *comparedQueue) {
	if q.redrive != nil && !q.model.redrive.ended {
		c.logf("the redrive from %v: Stop()", q)
		q.redrive.Stop()
		q.model.redrive.stop(context.Canceled)
		return
	}
	var to memsqs.AnyQueue
	var toModel *modelQueue
	if other := pick(&c.script, c.queues...); other != q {
		to, toModel = other, other.model
	}
	perSecond := pick(&c.script, 0, 1, 2, 1000)
	var interval time.Duration
	if perSecond > 0 {
		interval = time.Second / time.Duration(perSecond)
	}
	want := q.model.startRedrive(toModel, interval)
	c.logf("%v.StartRedrive(%v, %v) = %v", q, to, perSecond, want)
	r, err := q.StartRedrive(c.t.Context(), to, perSecond)
	c.requireErrors([]error{want}, err)
	if err == nil {
		q.redrive = r
	}
}

// sleep lets time pass, mostly until just when something happens or a nanosecond before.
func (c *comparison) sleep() {
	pause := pick[time.Duration](&c.script, 1, time.Second, 10*time.Second, 5*time.Minute, 12*time.Hour)
	if deadlines := c.deadlines(); len(deadlines) > 0 && c.next(8) > 0 {
		within := pick(&c.script, 1, 3, 1, 3, 1, 10)
		pause = time.Until(deadlines[c.next(min(len(deadlines), within))]) - pick[time.Duration](&c.script, 0, 0, 1)
	}
	for _, q := range c.queues {
		if q.redrive != nil && !q.model.redrive.ended {
			pause = min(pause, time.Minute) // because a redrive can continue every second
		}
		if c.slow {
			pause = min(pause, time.Hour) // so that no message expires; see configure
		}
	}
	c.logf("Sleep(%v)", pause)
	for end := time.Now().Add(pause); ; {
		next := end
		if deadlines := c.deadlines(); len(deadlines) > 0 && deadlines[0].Before(end) {
			next = deadlines[0]
		}
		time.Sleep(time.Until(next))
		for _, q := range c.queues {
			q.clock.fire()
			q.model.update()
			if len(q.model.stats().Noisy) > 0 {
				q.Stats() // the queue measures the idle time of a tenant from when it notices
			}
			if q.model.redrive != nil {
				q.model.redrive.run()
			}
		}
		if next.Equal(end) {
			return
		}
	}
}

// deadlines returns the future times at which something happens in a model or a timer of a queue is
// due, in order.
func (c *comparison) deadlines() []time.Time {
	var all []time.Time
	for _, q := range c.queues {
		for _, m := range q.model.messages {
			all = append(all, m.due, m.stored.Add(q.model.cfg.Retention), m.receivedAt.Add(12*time.Hour))
		}
		for _, m := range q.model.sent {
			all = append(all, m.stored.Add(5*time.Minute))
		}
		for _, r := range q.model.attempts {
			all = append(all, r.end.Add(5*time.Minute))
		}
		for _, r := range q.model.waiting {
			all = append(all, r.start.Add(*r.WaitTime))
		}
		if q.model.redrive != nil {
			all = append(all, q.model.redrive.due)
		}
		for _, t := range q.clock.timers {
			all = append(all, t.due)
		}
	}
	all = slices.DeleteFunc(all, func(at time.Time) bool { return !at.After(time.Now()) })
	slices.SortFunc(all, time.Time.Compare)
	return slices.CompactFunc(all, time.Time.Equal)
}

// checkReceives compares the receives that have ended.
func (c *comparison) checkReceives() {
	synctest.Wait() // until receives have returned
	c.receives = slices.DeleteFunc(c.receives, func(r *comparedReceive) bool {
		if r.end.IsZero() && r.model.end.IsZero() {
			return false
		}
		var handles []string
		for _, m := range r.model.msgs {
			handles = append(handles, m.ReceiptHandle)
		}
		c.logf("%v returns %v, %v", r.name, handles, r.model.err)
		r.cancel()
		c.requireSame(r.model.end, r.end)
		c.requireErrors([]error{r.model.err}, r.err)
		require.Len(c.t, r.msgs, len(r.model.msgs))
		for i, want := range r.model.msgs {
			c.renameMessage(r.queue, want, &r.msgs[i])
			c.requireSame(want, r.msgs[i])
		}
		return true
	})
}

// checkQueues compares the contents of the queues, and their redrives.
func (c *comparison) checkQueues() {
	for _, q := range c.queues {
		if c.slow {
			q.Stats()
		}
		c.requireSame(error(nil), q.Check()) // before Peek and Stats bring the queue up to date
		got, number := q.Peek(len(q.model.messages)+1), ""
		require.Len(c.t, got, len(q.model.messages))
		for i, want := range q.model.peek() {
			if q.FIFO() && got[i].SequenceNumber <= number {
				c.t.Fatalf("sequence number %s comes after %s", got[i].SequenceNumber, number)
			}
			number = got[i].SequenceNumber
			require.NotEmpty(c.t, got[i].ReceiptHandle)
			got[i].ReceiptHandle = ""
			c.renameMessage(q, want.Message, &got[i].Message)
			c.requireSame(want, got[i])
		}
		c.requireSame(q.model.stats(), q.Stats())
		if why := q.Explain(); q.model.canReceive() != (why.Reason == "") {
			c.t.Fatalf("%v: a receive would return a message: %v; but Explain says: %v", q, q.model.canReceive(), why)
		}

		timers := 0
		if len(q.model.waiting) > 0 {
			timers++
		}
		if r := q.redrive; r != nil {
			ended := false
			select {
			case <-r.Done():
				ended = true
			default:
				timers++
			}
			c.requireSame(q.model.redrive.ended, ended)
			c.requireSame(q.model.redrive.moved, r.Moved())
			c.requireErrors([]error{q.model.redrive.err}, r.Err())
		}
		c.requireSame(timers, len(q.clock.timers))
	}
}

// requireSame is require.Equal, but fast if the values are equal.
func (c *comparison) requireSame(want, got any) {
	if !reflect.DeepEqual(want, got) {
		require.Equal(c.t, want, got)
	}
}

// requireErrors requires that a call, or each entry of a batch, has failed with the given code, or
// has not failed.
func (c *comparison) requireErrors(want []error, err error) {
	batch, _ := errors.AsType[*memsqs.BatchError](err)
	for i, code := range want {
		got := err
		if batch != nil {
			got = batch.Failed[i]
		}
		if refused, ok := errors.AsType[*memsqs.Error](got); ok {
			got = refused.Code
		}
		if got != code {
			c.t.Fatalf("the error is %v; want %v", err, want)
		}
	}
}

// renameMessage replaces the ids in a message of a queue by the names of the model.
func (c *comparison) renameMessage(q *comparedQueue, want memsqs.Message, got *memsqs.Message) {
	c.rename(want.ID, &got.ID)
	c.rename(want.ReceiptHandle, &got.ReceiptHandle)
	if len(got.DeduplicationID) == 36 { // the id of a message that was moved
		c.rename(want.DeduplicationID, &got.DeduplicationID)
	}
	c.renameNumber(q, want.SequenceNumber, &got.SequenceNumber)
}

// renameNumber is rename for a sequence number. Two queues can use the same one.
func (c *comparison) renameNumber(q *comparedQueue, name string, number *string) {
	if *number != "" {
		*number = q.String() + *number
		c.rename(name, number)
	}
}

// rename replaces an id by its name. If both are new, they belong together from now on.
func (c *comparison) rename(name string, id *string) {
	if c.names[*id] == "" && c.ids[name] == "" {
		c.names[*id], c.ids[name] = name, *id
	}
	*id = cmp.Or(c.names[*id], *id)
}

// A modelClock has the time of the bubble. The comparison calls its timers. If timers of several
// queues are due at the same instant, their order is thus always the same.
type modelClock struct{ timers []*modelTimer }

type modelTimer struct {
	clock *modelClock
	due   time.Time
	f     func()
}

func (c *modelClock) Now() time.Time { return time.Now() }

func (c *modelClock) AfterFunc(d time.Duration, f func()) memsqs.Timer {
	t := &modelTimer{c, time.Now().Add(d), f}
	c.timers = append(c.timers, t)
	return t
}

func (t *modelTimer) Stop() bool {
	i := slices.Index(t.clock.timers, t)
	if i >= 0 {
		t.clock.timers = slices.Delete(t.clock.timers, i, i+1)
	}
	return i >= 0
}

// fire calls the timers that are due.
func (c *modelClock) fire() {
	for _, t := range slices.Clone(c.timers) {
		if !t.due.After(time.Now()) && t.Stop() {
			t.f()
		}
	}
}

// An event is a line of the history. It becomes text only if the test fails.
type event struct {
	at     time.Duration // since the start
	format string
	args   []any
}

func (c *comparison) logf(format string, args ...any) {
	c.history = append(c.history, event{time.Since(c.start), format, args})
}

func (c *comparison) describeHistory() string {
	var b strings.Builder
	for _, e := range c.history {
		for i, arg := range e.args {
			e.args[i] = describe(reflect.ValueOf(arg))
		}
		fmt.Fprintf(&b, "%12v  %s\n", e.at, fmt.Sprintf(e.format, e.args...))
	}
	return b.String()
}

// describe returns v as text. It leaves out the fields of a struct that are zero.
func describe(v reflect.Value) string {
	if !v.IsValid() {
		return "nil"
	}
	switch v.Interface().(type) {
	case fmt.Stringer, error:
		return fmt.Sprint(v)
	}
	var parts []string
	switch v.Kind() {
	case reflect.Pointer:
		return describe(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			parts = append(parts, describe(v.Index(i)))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case reflect.Struct:
		for i := range v.NumField() {
			if !v.Field(i).IsZero() {
				parts = append(parts, v.Type().Field(i).Name+": "+describe(v.Field(i)))
			}
		}
		return "{" + strings.Join(parts, ", ") + "}"
	}
	return fmt.Sprint(v)
}
