package durable

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

func smallMessage(i int) memsqs.SendInput {
	return memsqs.SendInput{Body: fmt.Sprintf("%0200d", i), Attributes: map[string]memsqs.Attribute{
		"kind": {DataType: "String", StringValue: "order"}, "tenant": {DataType: "Number", StringValue: fmt.Sprint(i)},
	}}
}

func TestSmallMessagesLeaveMemory(t *testing.T) {
	const n = 5000
	path, opts := newPath(t), Options{noSync: true, SyncInterval: time.Hour, BodyCache: 20_000}
	before := heap()
	s, q := openOrders(t, path, opts)
	for i := range n {
		require.NoError(t, errorOf(q.Send(t.Context(), smallMessage(i))))
	}
	require.NoError(t, s.Close())
	require.Less(t, (heap()-before)/n, 330)
	before = heap()
	s, q = openOrders(t, path, opts)
	require.Less(t, (heap()-before)/n, 330)

	require.NotZero(t, s.bodies.held.Load())
	for _, m := range q.Peek(100) {
		require.NoError(t, q.Delete(t.Context(), m.ReceiptHandle))
	}
	require.Zero(t, s.bodies.held.Load())
}

type lazyJournal struct{ journalFunc }

func (lazyJournal) LoadsBodies() {}

// Each way to a message gives all of it: before its row is written, after that, and after a restart.
func TestOmittedContent(t *testing.T) {
	for i := range 6 {
		in, seen := smallMessage(i), 0
		if in.TraceHeader = "trace"; i >= 3 {
			in.Body, in.Attributes["b"] = long("a"), memsqs.Attribute{DataType: "Binary", BinaryValue: []byte(long(""))}
		}
		whole := func(m memsqs.Message) {
			t.Helper()
			require.Equal(t, in, memsqs.SendInput{Body: m.Body, Attributes: m.Attributes, TraceHeader: m.TraceHeader})
		}
		cfg := memsqs.Config{Name: "orders", Limit: &memsqs.Limit{MaxBytes: in.Size()}, Journals: []memsqs.Journal{
			journalFunc(func(c *memsqs.Change) error { whole(c.Message.Message); seen++; return nil }),
			lazyJournal{func(c *memsqs.Change) error { require.Equal(t, in.Attributes, c.Message.Attributes); return nil }},
		}}
		path, opts := newPath(t), Options{noSync: true, SyncInterval: time.Hour, BodyCache: 1}
		s := openStore(t, path, opts)
		q := openIn(t, s, cfg)
		require.NoError(t, errorOf(q.Send(t.Context(), in)))
		if i%3 == 1 {
			require.NoError(t, s.flush())
		} else if i%3 == 2 {
			require.NoError(t, s.Close())
			s = openStore(t, path, opts)
			q = openIn(t, s, cfg)
		}
		require.False(t, cfg.Limit.Fits(0, 1))
		summary := slices.Collect(memsqs.Browse(q))[0]
		kind, _ := summary.Attribute("kind")
		body, _ := summary.Body()
		loaded, _ := summary.Load()
		require.Equal(t, []any{in.Size(), "order", in.Body}, []any{summary.Size, kind.StringValue, body})
		whole(loaded.Message)
		m, dead := receive(t, q)[0], openIn(t, s, memsqs.Config{Name: "dead"})
		whole(m)
		require.NoError(t, q.MoveToDeadLetterQueue(t.Context(), m.ReceiptHandle, dead, nil))
		whole(dead.Peek(1)[0].Message)
		require.NoError(t, errorOf(dead.Redrive(t.Context(), nil, 0)))
		require.Equal(t, 1, drain(t, q))
		require.Equal(t, 6, seen)
		require.True(t, cfg.Limit.Fits(0, in.Size()))
		requireNoOrphans(t, s)
	}
}

// A row that is damaged after the start is set aside by the receive or the move that reads it.
func TestDamagedContent(t *testing.T) {
	for _, move := range []bool{false, true} {
		s, q := openOrders(t, newPath(t), Options{noSync: true, BodyCache: 1})
		send(t, q, "a", "b")
		require.NoError(t, s.db.exec("UPDATE messages SET body = 'B' WHERE body = 'b'"))
		send(t, q, "c")
		if to := openIn(t, s, memsqs.Config{Name: "other"}); move {
			require.NoError(t, errorOf(q.Redrive(t.Context(), to, 0)))
			q = to
		}
		require.Equal(t, []string{"a", "c"}, bodies(receive(t, q)))
		require.NoError(t, s.Close())
		require.Equal(t, 1, s.Queues()[0].Damaged)
	}
}

func TestSizeOfEncodedAttributes(t *testing.T) {
	for _, a := range []memsqs.Attribute{{StringValue: "é{}"}, {StringValue: `"BinaryValue":null}`}, {StringValue: "<\n"}, {BinaryValue: []byte{0}}} {
		in := smallMessage(1)
		in.Body, in.Attributes["BinaryValue"] = "", a
		text, err := json.Marshal(in.Attributes)
		require.NoError(t, err)
		require.Equal(t, in.Size(), encodedAttributes(text).size(), "%s", text)
	}
}

// Loads race with writes, moves, deletes and purges. Each gets a whole message or none, and none
// removes a message.
func TestLoadsRaceWithChanges(t *testing.T) {
	s := openStore(t, newPath(t), Options{noSync: true, SyncInterval: time.Millisecond, BodyCache: 1})
	dead := openIn(t, s, memsqs.Config{Name: "dead"})
	q := openIn(t, s, memsqs.Config{Name: "orders", DeadLetterQueue: dead, MaxReceiveCount: 2, VisibilityTimeout: new(time.Duration)})
	input := func(i int) memsqs.SendInput {
		in := smallMessage(i)
		in.Body, in.TraceHeader = in.Body+long("")[:i%2*maxInline], long("")[:i%3*maxInline/2]
		return in
	}
	whole := func(m memsqs.Message) {
		i, _ := strconv.Atoi(m.Attributes["tenant"].StringValue)
		assert.Equal(t, input(i), memsqs.SendInput{Body: m.Body, Attributes: m.Attributes, TraceHeader: m.TraceHeader})
	}
	var wg sync.WaitGroup
	for seed := range uint64(4) {
		wg.Go(func() {
			ctx, random := t.Context(), rand.New(rand.NewPCG(seed, 0))
			for i := range trials(50, 1000) {
				assert.NoError(t, errorOf(q.Send(ctx, input(i))))
				for _, m := range receive(t, q) {
					if whole(m); random.IntN(10) == 0 {
						assert.NoError(t, q.Delete(ctx, m.ReceiptHandle))
					}
				}
				for _, m := range dead.Peek(5) {
					whole(m.Message)
				}
				if random.IntN(20) == 0 {
					assert.NoError(t, dead.Purge(ctx))
				}
				assert.NoError(t, errorOf(dead.Redrive(ctx, nil, 0)))
			}
		})
	}
	wg.Wait()
	requireNoOrphans(t, s)
	require.Zero(t, dead.Stats().Deleted)
	for _, info := range s.Queues() {
		require.Zero(t, info.Damaged)
	}
}

// During its write, a message is neither in the next batch nor in the file.
func TestLoadFindsAMessageThatIsBeingWritten(t *testing.T) {
	s, q := openOrders(t, newPath(t), Options{noSync: true, SyncInterval: time.Hour, BodyCache: 1})
	unlock := lockFile(t, s)
	in := smallMessage(1)
	require.NoError(t, errorOf(q.Send(t.Context(), in)))
	written := make(chan error, 1)
	go func() { written <- s.flush() }()
	require.Eventually(t, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.running != nil
	}, time.Minute, time.Millisecond)
	msgs := receive(t, q)
	unlock()
	require.NoError(t, <-written)
	require.Len(t, msgs, 1)
	require.Equal(t, in.Attributes, msgs[0].Attributes)
}

func TestReadErrorInLastStepOfRedrive(t *testing.T) {
	path, clock := newPath(t), memsqs.NewManualClock(time.Now())
	s, q := openOrders(t, path, Options{noSync: true, BodyCache: 1})
	dead := openIn(t, s, memsqs.Config{Name: "dead", Clock: clock})
	send(t, dead, "a", "b")
	r, err := dead.StartRedrive(t.Context(), q, 1)
	require.NoError(t, err)
	require.NoError(t, s.db.reader.exec("CREATE TEMP TABLE messages (other)")) // hides the real table
	clock.Advance(time.Second)
	require.ErrorIs(t, r.Err(), ErrFailed)
	require.ErrorIs(t, s.Close(), ErrFailed)
	require.Equal(t, []QueueInfo{{Name: "dead", Messages: 1}, {Name: "orders", Messages: 1}}, openStore(t, path, Options{}).Queues())
}

// A copied dead letter from a queue without a name only has a pointer to its source.
func TestOmittedContentKeepsItsSource(t *testing.T) {
	s, dead := openOrders(t, newPath(t), Options{noSync: true, BodyCache: 1})
	q := openIn(t, s, memsqs.Config{})
	send(t, q, "a")
	origin := &memsqs.Origin{Queue: q, Message: &receive(t, q)[0]}
	require.NoError(t, errorOf(dead.Send(t.Context(), memsqs.SendInput{Body: "changed", DeadLetterOf: origin})))
	require.NoError(t, errorOf(dead.Redrive(t.Context(), nil, 0)))
	require.Equal(t, []string{"changed"}, bodies(receive(t, q)))
}
