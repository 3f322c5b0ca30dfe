package pubsub_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	m.Run()
}

// trials returns the size of a long test.
func trials(small, full int) int {
	if os.Getenv("MEMSQS_CI") == "" || testing.Short() {
		return small
	}
	return full
}

var errThrottled = errors.New("throttled")

func newQueue(t testing.TB, cfg memsqs.Config) *memsqs.Queue {
	t.Helper()
	q, err := memsqs.NewQueue(cfg)
	require.NoError(t, err)
	return q
}

func newFIFOQueue(t testing.TB, cfg memsqs.Config) *memsqs.FIFOQueue {
	t.Helper()
	q, err := memsqs.NewFIFOQueue(cfg)
	require.NoError(t, err)
	return q
}

// send sends messages. A body "g:a" is a message of group g.
func send(t testing.TB, q pubsub.Sender, bodies ...string) {
	t.Helper()
	for _, body := range bodies {
		in := memsqs.SendInput{Body: body}
		if group, _, ok := strings.Cut(body, ":"); ok {
			in.GroupID, in.DeduplicationID = group, rand.Text()
		}
		_, err := q.Send(t.Context(), in)
		require.NoError(t, err)
	}
}

// receive receives up to ten messages and hides them for the given time.
func receive(t testing.TB, q pubsub.Receiver, hide time.Duration) []memsqs.Message {
	t.Helper()
	msgs, err := q.Receive(t.Context(), memsqs.ReceiveInput{MaxMessages: 10, VisibilityTimeout: &hide})
	require.NoError(t, err)
	return msgs
}

// bodies returns the bodies of all messages in a queue, in the order in which they were sent.
func bodies(q memsqs.AnyQueue) []string {
	all := []string{}
	for _, m := range q.Peek(1 << 20) {
		all = append(all, m.Body)
	}
	return all
}

func text(s string) memsqs.Attribute {
	return memsqs.Attribute{DataType: "String", StringValue: s}
}

// A journal has one line for each event of a test in a bubble: the second, the event, and the
// message, as in "30 deleted a".
type journal struct {
	mu    sync.Mutex
	start time.Time
	lines []string
}

func newJournal() *journal { return &journal{start: time.Now()} }

func (j *journal) add(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	second := fmt.Sprintf("%g ", time.Since(j.start).Seconds())
	j.lines = append(j.lines, second+fmt.Sprintf(format, args...))
}

// of returns the lines about the given events.
func (j *journal) of(events ...string) []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(j.lines), func(line string) bool {
		return !slices.Contains(events, strings.Fields(line)[1])
	})
}

// until sleeps until the given second.
func (j *journal) until(t testing.TB, second float64) {
	t.Helper()
	left := time.Until(j.start.Add(time.Duration(second * float64(time.Second))))
	require.GreaterOrEqual(t, left, time.Duration(0), "second %v has passed", second)
	time.Sleep(left)
	synctest.Wait()
}

func (j *journal) hooks() pubsub.Hooks {
	return pubsub.Hooks{
		Received: func(msgs []memsqs.Message, _ time.Duration) {
			for _, m := range msgs {
				j.add("received %s", m.Body)
			}
		},
		Handled: func(m memsqs.Message, err error, _ time.Duration) {
			if err == nil {
				j.add("handled %s", m.Body)
			} else {
				j.add("failed %s: %v", m.Body, err)
			}
		},
		DeadLettered: func(m memsqs.Message, err error) { j.add("deadLettered %s: %v", m.Body, err) },
		Deleted:      func(m memsqs.Message) { j.add("deleted %s", m.Body) },
		Released:     func(m memsqs.Message, after time.Duration) { j.add("released %s for %v", m.Body, after) },
		LeaseLost:    func(m memsqs.Message, err error) { j.add("lost %s: %v", m.Body, err) },
		QueueError:   func(err error, _ time.Duration) { j.add("queueError %v", err) },
	}
}

// sleeper returns a handler that takes d and ignores its context.
func (j *journal) sleeper(d time.Duration) func(context.Context, memsqs.Message) error {
	return func(_ context.Context, m memsqs.Message) error {
		j.add("begins %s", m.Body)
		time.Sleep(d)
		return nil
	}
}

// failing returns a handler that fails the first receives of messages whose body ends with "a".
func (j *journal) failing(receives int, err error) func(context.Context, memsqs.Message) error {
	return func(_ context.Context, m memsqs.Message) error {
		j.add("begins %s", m.Body)
		if strings.HasSuffix(m.Body, "a") && m.ReceiveCount <= receives {
			return err
		}
		return nil
	}
}

// waiter returns a handler that waits for the end of its context, and then returns err.
func (j *journal) waiter(err error) func(context.Context, memsqs.Message) error {
	return func(ctx context.Context, m memsqs.Message) error {
		<-ctx.Done()
		j.add("ended %s: %v", m.Body, context.Cause(ctx))
		return err
	}
}

// A logbook collects the lines of a logger, without their times.
type logbook struct {
	mu    sync.Mutex
	lines []string
}

func (b *logbook) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, rest, _ := strings.Cut(string(line), " ")
	b.lines = append(b.lines, strings.TrimSpace(rest))
	return len(line), nil
}

func (b *logbook) logger() *slog.Logger { return slog.New(slog.NewTextHandler(b, nil)) }

// with returns the lines that contain s.
func (b *logbook) with(s string) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(b.lines), func(line string) bool { return !strings.Contains(line, s) })
}

// start runs c in the background. The result makes it stop and returns the error of Run.
func start(t testing.TB, c *pubsub.Consumer) (stop func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx) }()
	return func() error {
		cancel()
		return <-ended
	}
}

// A tap is a queue whose calls a test sees first. If its function returns an error, the call
// fails and does not reach the queue.
type tap struct {
	pubsub.Receiver
	onReceive func(in memsqs.ReceiveInput) error
	onDelete  func(handles []string) error
	onChange  func(changes []memsqs.VisibilityChange) error
}

func (q *tap) FIFO() bool {
	f, ok := q.Receiver.(interface{ FIFO() bool })
	return ok && f.FIFO()
}

func (q *tap) Receive(ctx context.Context, in memsqs.ReceiveInput) ([]memsqs.Message, error) {
	if q.onReceive != nil {
		if err := q.onReceive(in); err != nil {
			return nil, err
		}
	}
	return q.Receiver.Receive(ctx, in)
}

func (q *tap) DeleteBatch(ctx context.Context, handles []string) error {
	if q.onDelete != nil {
		if err := q.onDelete(handles); err != nil {
			return err
		}
	}
	return q.Receiver.DeleteBatch(ctx, handles)
}

func (q *tap) ChangeVisibilityBatch(ctx context.Context, changes []memsqs.VisibilityChange) error {
	if q.onChange != nil {
		if err := q.onChange(changes); err != nil {
			return err
		}
	}
	return q.Receiver.ChangeVisibilityBatch(ctx, changes)
}

// A hanging queue does not answer the first calls of a kind.
type hanging struct {
	pubsub.Receiver
	receives, deletes, changes int
}

func hang(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func (q *hanging) Receive(ctx context.Context, in memsqs.ReceiveInput) ([]memsqs.Message, error) {
	if q.receives--; q.receives >= 0 {
		return nil, hang(ctx)
	}
	return q.Receiver.Receive(ctx, in)
}

func (q *hanging) DeleteBatch(ctx context.Context, handles []string) error {
	if q.deletes--; q.deletes >= 0 {
		return hang(ctx)
	}
	return q.Receiver.DeleteBatch(ctx, handles)
}

func (q *hanging) ChangeVisibilityBatch(ctx context.Context, changes []memsqs.VisibilityChange) error {
	if q.changes--; q.changes >= 0 {
		return hang(ctx)
	}
	return q.Receiver.ChangeVisibilityBatch(ctx, changes)
}

// A distant queue takes a time before and after each call, as Amazon SQS does. If a call is
// cancelled, it may have taken effect all the same, and its reply is lost.
type distant struct {
	pubsub.Receiver
	before, after time.Duration
}

func (q *distant) FIFO() bool {
	f, ok := q.Receiver.(interface{ FIFO() bool })
	return ok && f.FIFO()
}

func (q *distant) call(ctx context.Context, call func() error) error {
	time.Sleep(q.before)
	err := call()
	// In a bubble, several receives from timers that have already fired can crash the race detector (golang.org/issue/78156).
	// So this is no time.After, which would be such a timer if q.after is 0.
	wait, cancel := context.WithTimeout(ctx, q.after)
	defer cancel()
	<-wait.Done()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

func (q *distant) Receive(ctx context.Context, in memsqs.ReceiveInput) (msgs []memsqs.Message, err error) {
	err = q.call(ctx, func() (err error) {
		msgs, err = q.Receiver.Receive(ctx, in)
		return err
	})
	if err != nil {
		return nil, err
	}
	return msgs, nil
}

func (q *distant) DeleteBatch(ctx context.Context, handles []string) error {
	return q.call(ctx, func() error { return q.Receiver.DeleteBatch(ctx, handles) })
}

func (q *distant) ChangeVisibilityBatch(ctx context.Context, changes []memsqs.VisibilityChange) error {
	return q.call(ctx, func() error { return q.Receiver.ChangeVisibilityBatch(ctx, changes) })
}

// A flaky queue notes the calls that send messages, and fails some of them.
type flaky struct {
	pubsub.Sender
	fault func(call int, in []memsqs.SendInput) fault // nil for none

	mu    sync.Mutex
	calls []sendCall
}

type sendCall struct {
	in []memsqs.SendInput
	at time.Time
}

// A fault is what goes wrong in a call.
type fault struct {
	err    error         // of the whole call
	lost   bool          // the messages arrive all the same
	failed map[int]error // messages that do not arrive
}

func (q *flaky) FIFO() bool {
	f, ok := q.Sender.(interface{ FIFO() bool })
	return ok && f.FIFO()
}

func (q *flaky) Send(ctx context.Context, in memsqs.SendInput) (memsqs.SendResult, error) {
	f := q.note([]memsqs.SendInput{in})
	if f.err != nil && !f.lost || f.failed[0] != nil {
		return memsqs.SendResult{}, cmp.Or(f.err, f.failed[0])
	}
	result, err := q.Sender.Send(ctx, in)
	if f.err != nil {
		return memsqs.SendResult{}, f.err
	}
	return result, err
}

func (q *flaky) SendBatch(ctx context.Context, in []memsqs.SendInput) ([]memsqs.SendResult, error) {
	f := q.note(in)
	if f.err != nil && !f.lost {
		return nil, f.err
	}
	results := make([]memsqs.SendResult, len(in))
	for i := range in {
		if f.failed[i] == nil {
			var err error
			if results[i], err = q.Sender.Send(ctx, in[i]); err != nil {
				return nil, err
			}
		}
	}
	if f.err != nil {
		return nil, f.err
	}
	if len(f.failed) > 0 {
		return results, &memsqs.BatchError{Failed: maps.Clone(f.failed)}
	}
	return results, nil
}

func (q *flaky) note(in []memsqs.SendInput) fault {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.calls = append(q.calls, sendCall{slices.Clone(in), time.Now()})
	if q.fault == nil {
		return fault{}
	}
	return q.fault(len(q.calls), in)
}

// sizes returns the number of messages in each call.
func (q *flaky) sizes() []int {
	var sizes []int
	for _, c := range q.calls {
		sizes = append(sizes, len(c.in))
	}
	return sizes
}

// pauses returns the times between the calls.
func (q *flaky) pauses() []time.Duration {
	var pauses []time.Duration
	for i := range q.calls[1:] {
		pauses = append(pauses, q.calls[i+1].at.Sub(q.calls[i].at))
	}
	return pauses
}

// always is a fault of every call.
func always(f fault) func(int, []memsqs.SendInput) fault {
	return func(int, []memsqs.SendInput) fault { return f }
}

// inCalls has the faults of the first calls.
func inCalls(faults ...fault) func(int, []memsqs.SendInput) fault {
	return func(call int, _ []memsqs.SendInput) fault {
		if call > len(faults) {
			return fault{}
		}
		return faults[call-1]
	}
}

// ofBody fails messages with the given body, in the first calls that have one.
func ofBody(body string, err error, calls int) func(int, []memsqs.SendInput) fault {
	return func(_ int, in []memsqs.SendInput) fault {
		i := slices.IndexFunc(in, func(m memsqs.SendInput) bool { return m.Body == body })
		if i < 0 || calls == 0 {
			return fault{}
		}
		calls--
		return fault{failed: map[int]error{i: err}}
	}
}

// inGroup returns messages of a group.
func inGroup(group string, bodies ...string) []memsqs.SendInput {
	var all []memsqs.SendInput
	for _, body := range bodies {
		all = append(all, memsqs.SendInput{Body: body, GroupID: group})
	}
	return all
}

// numbered returns the bodies m0, m1, and so on.
func numbered(n int) []string {
	var all []string
	for i := range n {
		all = append(all, fmt.Sprint("m", i))
	}
	return all
}

// failures returns the errors of a *memsqs.BatchError.
func failures(t testing.TB, err error) map[int]error {
	t.Helper()
	batch, ok := errors.AsType[*memsqs.BatchError](err)
	require.True(t, ok, "%v", err)
	return batch.Failed
}

// sorted sorts lines of a journal by time and then by text.
func sorted(lines []string) []string {
	slices.SortStableFunc(lines, func(a, b string) int {
		var x, y float64
		fmt.Sscan(a, &x)
		fmt.Sscan(b, &y)
		return cmp.Or(cmp.Compare(x, y), cmp.Compare(a, b))
	})
	return lines
}

// runFor runs c and stops it after d.
func runFor(t testing.TB, c *pubsub.Consumer, d time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	require.NoError(t, c.Run(ctx))
}

// withDeadLetters returns a queue that allows some attempts, and its dead-letter queue.
func withDeadLetters(t testing.TB, attempts int) (q, dead *memsqs.Queue) {
	dead = newQueue(t, memsqs.Config{Name: "dead"})
	return newQueue(t, memsqs.Config{Name: "jobs", DeadLetterQueue: dead, MaxReceiveCount: attempts}), dead
}

// reason returns the reason of the only dead letter.
func reason(t testing.TB, dead memsqs.AnyQueue) string {
	t.Helper()
	letters := dead.Peek(2)
	require.Len(t, letters, 1)
	return letters[0].Attributes[pubsub.DeadLetterReason].StringValue
}
