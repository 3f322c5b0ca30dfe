package memsqs_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// A journalFunc is a journal.
type journalFunc func(*memsqs.Change) error

func (f journalFunc) Write(c *memsqs.Change) error { return f(c) }

// A journal sees when a redriven message was sent. A duplicate does not arrive.
func TestChangesOfRedrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var arrived []memsqs.Event
		from := newFIFOQueue(t, memsqs.Config{Journals: []memsqs.Journal{journalFunc(func(c *memsqs.Change) error {
			if c.Event == memsqs.EventMoved {
				require.Equal(t, c.Time, c.Moved.SentAt)
			}
			return nil
		})}})
		to := newFIFOQueue(t, memsqs.Config{Journals: []memsqs.Journal{journalFunc(func(c *memsqs.Change) error {
			arrived = append(arrived, c.Event)
			return nil
		})}})
		send(t, from, "a")
		_, err := to.Send(t.Context(), memsqs.SendInput{Body: "earlier", GroupID: "g", DeduplicationID: from.Peek(1)[0].ID})
		require.NoError(t, err)
		_, err = from.Redrive(t.Context(), to, 0)
		require.NoError(t, err)
		require.Equal(t, 1, to.Stats().Messages)
		require.Equal(t, []memsqs.Event{memsqs.EventSent, memsqs.EventDeleted}, arrived)
	})
}

// A closed queue changes nothing in its journals, because another queue may use them.
func TestClosedQueueWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(memoryStore)
		q := newQueue(t, memsqs.Config{Journals: []memsqs.Journal{s}, Retention: time.Minute})
		send(t, q, "a")
		require.NoError(t, q.Close())
		time.Sleep(time.Hour)
		require.Zero(t, q.Stats().Messages)
		require.Len(t, s.queue("").messages, 1)
	})
}

// A gate is a durable journal whose Sync waits while the gate is closed.
type gate struct {
	syncs  atomic.Int64
	closed atomic.Pointer[chan struct{}]
}

func (g *gate) Write(*memsqs.Change) error { return nil }

func (g *gate) Sync() error {
	g.syncs.Add(1)
	if c := g.closed.Load(); c != nil {
		<-*c
	}
	return nil
}

// No call returns before everything that its result is based on is safe.
func TestSyncBeforeAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		g := new(gate)
		q := newFIFOQueue(t, memsqs.Config{Journals: []memsqs.Journal{g}, ContentBasedDeduplication: true, WaitTime: 20 * time.Second})

		// Each call takes effect before the next one starts, but none returns.
		run := func(calls ...func()) {
			t.Helper()
			c := make(chan struct{})
			g.closed.Store(&c)
			var returned atomic.Int64
			for i, call := range calls {
				go func() {
					call()
					returned.Add(1)
				}()
				synctest.Wait()
				require.Zero(t, returned.Load(), "after call %d", i)
			}
			g.closed.Store(nil)
			close(c)
			synctest.Wait()
			require.EqualValues(t, len(calls), returned.Load())
		}

		var first, second memsqs.Message
		run(
			func() { q.Send(ctx, memsqs.SendInput{Body: "1", GroupID: "a"}) },
			func() { q.Send(ctx, memsqs.SendInput{Body: "1", GroupID: "a"}) }, // a duplicate
			func() { q.SendBatch(ctx, []memsqs.SendInput{{Body: "2", GroupID: "a"}, {GroupID: "a"}}) },
			func() { first = receive(t, q, memsqs.ReceiveInput{AttemptID: "x"})[0] },
			func() { receive(t, q, memsqs.ReceiveInput{AttemptID: "x"}) }, // the same messages
		)
		run(
			func() { second = receive(t, q, memsqs.ReceiveInput{})[0] }, // waits for the next call
			func() { q.Delete(ctx, first.ReceiptHandle) },
			func() { q.Delete(ctx, first.ReceiptHandle) }, // a repeated delete
			func() { q.DeleteBatch(ctx, []string{first.ReceiptHandle}) },
			func() { q.ChangeVisibility(ctx, first.ReceiptHandle, 0) }, // fails because the message is gone
			func() { receive(t, q, memsqs.ReceiveInput{WaitTime: seconds(0)}) },
		)
		require.Equal(t, "2", second.Body)
		run(
			func() { q.ChangeVisibility(ctx, second.ReceiptHandle, time.Minute) },
			func() { q.Purge(ctx) },
			func() { q.Purge(ctx) },
		)
	})
}

// A redrive does not sync after each message.
func TestRedriveSyncs(t *testing.T) {
	g := new(gate)
	q := newQueue(t, memsqs.Config{Journals: []memsqs.Journal{g}})
	to := newQueue(t, memsqs.Config{Journals: []memsqs.Journal{g}})
	for range 10_000 {
		send(t, q, "a")
	}
	before := g.syncs.Load()
	moved, err := q.Redrive(t.Context(), to, 0)
	require.NoError(t, err)
	require.Equal(t, 10_000, moved)
	require.LessOrEqual(t, g.syncs.Load()-before, int64(11))
}

// A failing journal fails after a number of writes and syncs.
type failingJournal struct{ left atomic.Int64 }

var errDisk = errors.New("disk is full")

func (j *failingJournal) Write(*memsqs.Change) error { return j.Sync() }
func (j *failingJournal) Sync() error {
	if j.left.Add(-1) < 0 {
		return errDisk
	}
	return nil
}

// When a journal has failed, the queue is closed: waiting receives and all later calls return the error.
func TestJournalFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for n := range 13 {
			j := new(failingJournal)
			j.left.Store(int64(n))
			q := newQueue(t, memsqs.Config{Journals: []memsqs.Journal{j}})
			waiting := startReceive(t.Context(), q, longPoll)
			var err error
			var msgs []memsqs.Message
			for _, call := range []func(){
				func() { _, err = q.Send(t.Context(), memsqs.SendInput{Body: "a"}) },
				func() { _, err = q.Send(t.Context(), memsqs.SendInput{Body: "b"}) },
				func() { msgs, err = q.Receive(t.Context(), memsqs.ReceiveInput{}) },
				func() { err = q.ChangeVisibility(t.Context(), msgs[0].ReceiptHandle, time.Minute) },
				func() { err = q.Delete(t.Context(), msgs[0].ReceiptHandle) },
				func() { err = q.Purge(t.Context()) },
			} {
				if call(); err != nil {
					break
				}
			}
			require.Equal(t, errDisk, err, "after %d writes", n)
			require.Error(t, q.Err())
			synctest.Wait()
			a := <-waiting
			require.True(t, a.err == errDisk || len(a.msgs) > 0)
			_, err = q.Receive(t.Context(), memsqs.ReceiveInput{})
			require.Equal(t, errDisk, err)
			require.Equal(t, errDisk, q.Purge(t.Context()))
		}
	})
}

func TestMovesNeedSameSyncers(t *testing.T) {
	durable := newQueue(t, memsqs.Config{Journals: []memsqs.Journal{new(gate)}})
	q := newQueue(t, memsqs.Config{})
	err := q.Configure(func(cfg *memsqs.Config) { cfg.DeadLetterQueue, cfg.MaxReceiveCount = durable, 1 })
	requireRefused(t, err, memsqs.ErrInvalidConfig, "stored elsewhere; both queues must have the same durable store")
	_, err = durable.Redrive(t.Context(), q, 0)
	requireRefused(t, err, memsqs.ErrInvalidParameterValue, "stored elsewhere; both queues must have the same durable store")
}

// A valueJournal is a durable journal that is not comparable.
type valueJournal []int

func (valueJournal) Write(*memsqs.Change) error { return nil }
func (valueJournal) Sync() error                { return nil }

func TestUnusableJournals(t *testing.T) {
	for _, j := range []memsqs.Journal{nil, valueJournal{}} {
		_, err := memsqs.NewQueue(memsqs.Config{Journals: []memsqs.Journal{j}})
		requireRefused(t, err, memsqs.ErrInvalidConfig, "use a pointer")
	}
}

// A change of the configuration can change messages, and a redrive moves the first ones at once. Both are safe when
// the call returns.
func TestConfigureAndStartRedriveSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := new(gate)
		cfg := memsqs.Config{Journals: []memsqs.Journal{g}}
		q, to := newFIFOQueue(t, cfg), newFIFOQueue(t, cfg)
		sendInput(t, q, memsqs.SendInput{Body: "a", GroupID: "g", DeduplicationID: "1"})
		sendInput(t, q, memsqs.SendInput{Body: "b", GroupID: "g", DeduplicationID: "2"})
		before := g.syncs.Load()
		require.NoError(t, q.Configure(func(cfg *memsqs.Config) { cfg.Delay = time.Second }))
		require.Greater(t, g.syncs.Load(), before)
		before = g.syncs.Load()
		r, err := q.StartRedrive(t.Context(), to, 1)
		require.NoError(t, err)
		require.Equal(t, 1, r.Moved())
		require.Greater(t, g.syncs.Load(), before)
		r.Stop()
	})
}

// The messages that a stopped redrive has moved are safe.
func TestStoppedRedriveSyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := new(gate)
		cfg := memsqs.Config{Journals: []memsqs.Journal{g}}
		q, to := newQueue(t, cfg), newQueue(t, cfg)
		send(t, q, "a", "b")
		r, err := q.StartRedrive(t.Context(), to, 1)
		require.NoError(t, err)
		before := g.syncs.Load()
		r.Stop()
		require.Greater(t, g.syncs.Load(), before)
	})
}

// A hungDisk is a ContextSyncer whose syncs wait while hung is an open channel.
type hungDisk struct{ hung chan struct{} }

func (d *hungDisk) Write(*memsqs.Change) error { return nil }
func (d *hungDisk) Sync() error                { return errors.New("the queue must call SyncContext") }

func (d *hungDisk) SyncContext(ctx context.Context) error {
	if d.hung == nil {
		return nil
	}
	select {
	case <-d.hung:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("the disk hangs: %w", ctx.Err())
	}
}

func TestCallsDoNotWaitForHungSync(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		var q, other queue
		var handle string
		second := func(_ any, err error) error { return err }
		for name, call := range map[string]func(context.Context) error{
			"Send":             func(ctx context.Context) error { return second(q.Send(ctx, memsqs.SendInput{Body: "c", GroupID: "c"})) },
			"Receive":          func(ctx context.Context) error { return second(q.Receive(ctx, longPoll)) },
			"waiting Receive":  func(ctx context.Context) error { return second(other.Receive(ctx, longPoll)) },
			"Delete":           func(ctx context.Context) error { return q.Delete(ctx, handle) },
			"DeleteBatch":      func(ctx context.Context) error { return q.DeleteBatch(ctx, []string{handle}) },
			"ChangeVisibility": func(ctx context.Context) error { return q.ChangeVisibility(ctx, handle, 0) },
			"Move":             func(ctx context.Context) error { return q.MoveToDeadLetterQueue(ctx, handle, other, nil) },
			"Purge":            func(ctx context.Context) error { return q.Purge(ctx) },
			"Redrive":          func(ctx context.Context) error { return second(q.Redrive(ctx, other, 0)) },
			"slow Redrive":     func(ctx context.Context) error { return second(q.Redrive(ctx, other, 2)) },
			"RedriveMessages":  func(ctx context.Context) error { return memsqs.RedriveMessages(ctx, q, other, []string{handle}) },
		} {
			disk := new(hungDisk)
			cfg := memsqs.Config{Journals: []memsqs.Journal{disk}}
			q, other = newQ(cfg), newQ(cfg)
			send(t, q, "a", "b")
			handle = q.Peek(1)[0].ReceiptHandle
			disk.hung = make(chan struct{})
			start := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			require.ErrorIs(t, call(ctx), context.DeadlineExceeded, name)
			cancel()
			require.Equal(t, time.Second, time.Since(start), name)
			close(disk.hung)
			send(t, q, "open")
		}
	})
}

// A closingSyncer closes its queue, and then fails.
type closingSyncer struct{ queue memsqs.AnyQueue }

func (*closingSyncer) Write(*memsqs.Change) error { return nil }
func (s *closingSyncer) Sync() error {
	s.queue.Close()
	return errors.New("no space left")
}

func TestFailedSyncOfClosedQueueIsReported(t *testing.T) {
	s := new(closingSyncer)
	s.queue = newQueue(t, memsqs.Config{Journals: []memsqs.Journal{s}})
	_, err := s.queue.Send(t.Context(), memsqs.SendInput{Body: "a"})
	require.EqualError(t, err, "no space left")
}

// A failingStore is a durable journal whose Sync returns an error once the test has set one.
type failingStore struct{ failure error }

func (*failingStore) Write(*memsqs.Change) error { return nil }
func (s *failingStore) Sync() error              { return s.failure }

// As with other calls, the failure of the store wins over ErrClosed.
func TestConfigureSyncsIfTheQueueClosesMeanwhile(t *testing.T) {
	store := new(failingStore)
	q := newQueue(t, memsqs.Config{Journals: []memsqs.Journal{store}})
	failure := errors.New("the disk is gone")
	err := q.Configure(func(*memsqs.Config) {
		q.Close()
		store.failure = failure
	})
	require.ErrorIs(t, err, failure)
}
