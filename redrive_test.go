package memsqs_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// requireMoved requires that a redrive moves n messages without waiting.
func requireMoved(t testing.TB, n int, from queue, to memsqs.AnyQueue) {
	t.Helper()
	start := time.Now()
	moved, err := from.Redrive(t.Context(), to, 0)
	require.NoError(t, err)
	require.Equal(t, n, moved)
	require.Equal(t, start, time.Now())
}

// requireProgress requires that a redrive has moved n messages and still runs.
func requireProgress(t testing.TB, n int, r *memsqs.Redrive) {
	t.Helper()
	synctest.Wait()
	select {
	case <-r.Done():
		require.Fail(t, "the redrive has ended")
	default:
	}
	require.Equal(t, n, r.Moved())
	require.NoError(t, r.Err())
}

// Rule 16.2.
func TestRedriveToSources(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		dead := newQ(memsqs.Config{VisibilityTimeout: seconds(0)})
		var sources []queue
		for _, body := range []string{"a", "b", "c"} {
			q := newQ(memsqs.Config{VisibilityTimeout: seconds(0), DeadLetterQueue: dead, MaxReceiveCount: 1})
			send(t, q, body)
			receiveOne(t, q)
			receiveNone(t, q)
			sources = append(sources, q)
		}
		send(t, dead, "sent-to-dead")
		require.NoError(t, sources[2].Close())
		requireMoved(t, 2, dead, nil)
		require.Equal(t, []string{"a"}, contents(sources[0]))
		require.Equal(t, []string{"b"}, contents(sources[1]))
		require.Equal(t, []string{"c", "sent-to-dead"}, contents(dead))

		configure(t, dead, func(cfg *memsqs.Config) { cfg.DeadLetterQueue, cfg.MaxReceiveCount = dead, 1 })
		receiveAll(t, dead, "c", "sent-to-dead")
		receiveNone(t, dead)
		requireMoved(t, 0, dead, nil) // the queue is its own source now
	})
}

func TestRedriveToOtherQueue(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		from, to := newQ(memsqs.Config{}), newQ(memsqs.Config{})
		send(t, from, "a", "b")
		answers := startReceive(t.Context(), to, longPoll)
		requireMoved(t, 2, from, to)
		requireAnswer(t, answers, 0, "a", "b")
		require.Empty(t, contents(from))
		require.EqualValues(t, 2, from.Stats().Redriven)
	})
}

// Rules 16.3, 16.4, 16.19.
func TestRedrivenMessageIsNew(t *testing.T) {
	const delay = 10 * time.Second
	onDeadLetterPair(t, memsqs.Config{Delay: delay, Retention: time.Hour}, memsqs.Config{}, func(t *testing.T, q, dead queue) {
		in := memsqs.SendInput{
			Body: "a", GroupID: "g", TraceHeader: "Root=1",
			Attributes: map[string]memsqs.Attribute{"n": {DataType: "Number", StringValue: "1"}},
		}
		if q.FIFO() {
			in.DeduplicationID = "d"
		}
		sendInput(t, q, in)
		time.Sleep(delay)
		old := receiveOne(t, q)
		time.Sleep(30 * time.Minute)
		receiveNone(t, q)
		requireMoved(t, 1, dead, nil)
		moved := time.Now()
		requireVisibleAfter(t, q, delay)
		m := receiveOne(t, q)

		require.NotEqual(t, old.ID, m.ID)
		require.NotEqual(t, old.ReceiptHandle, m.ReceiptHandle)
		want := old
		want.ID, want.ReceiptHandle, want.SequenceNumber = m.ID, m.ReceiptHandle, m.SequenceNumber
		want.SentAt, want.FirstReceivedAt, want.InvisibleUntil = moved, time.Now(), time.Now().Add(30*time.Second)
		if q.FIFO() {
			want.DeduplicationID = old.ID
			require.Greater(t, m.SequenceNumber, old.SequenceNumber)
		}
		require.Equal(t, want, m)

		time.Sleep(time.Until(moved.Add(time.Hour)) - 1)
		require.Equal(t, []string{"a"}, contents(q))
		time.Sleep(1 * time.Nanosecond)
		require.Empty(t, contents(q))
	})
}

// Rule 16.7.
func TestRedriveMovesOldestFirst(t *testing.T) {
	onDeadLetterPair(t, memsqs.Config{}, memsqs.Config{}, func(t *testing.T, q, dead queue) {
		send(t, q, "a")
		time.Sleep(time.Second)
		send(t, q, "b")
		changeVisibility(t, q, receiveAll(t, q, "a", "b")[1], 0)
		receiveNone(t, q) // moves b
		time.Sleep(30 * time.Second)
		receiveNone(t, q) // moves a
		requireMoved(t, 2, dead, nil)
		if q.FIFO() {
			receiveAll(t, q, "b", "a") // here the time of the move counts
		} else {
			receiveAll(t, q, "a", "b")
		}
	})
}

func TestRedriveLeavesMessagesInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to := newQueue(t, memsqs.Config{}), newQueue(t, memsqs.Config{})
		send(t, from, "a", "b")
		msgs := receiveAll(t, from, "a", "b")
		changeVisibility(t, from, msgs[0], 0)
		start := time.Now()
		moved, err := from.Redrive(t.Context(), to, 1)
		require.NoError(t, err)
		require.Equal(t, 1, moved)
		require.Equal(t, start, time.Now()) // it does not wait for b
		deleteAll(t, from, msgs[1])
		require.Empty(t, contents(from))
	})
}

// Rule 16.6.
func TestFIFORedriveKeepsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to := newFIFOQueue(t, memsqs.Config{}), newFIFOQueue(t, memsqs.Config{})
		start := time.Now()
		send(t, from, "a-1", "a-2", "b-1", "b-2")
		receiveNext(t, from, "a-1")
		r, err := from.StartRedrive(t.Context(), to, 1)
		require.NoError(t, err)
		time.Sleep(29 * time.Second)
		requireProgress(t, 2, r)
		<-r.Done()
		require.NoError(t, r.Err())
		require.Equal(t, 4, r.Moved())
		var after []time.Duration
		for _, m := range to.Peek(4) {
			after = append(after, m.SentAt.Sub(start))
		}
		require.Equal(t, []string{"b-1", "b-2", "a-1", "a-2"}, contents(to))
		require.Equal(t, []time.Duration{0, time.Second, 30 * time.Second, 31 * time.Second}, after)
	})
}

func TestClosedQueueEndsFIFORedrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to := newFIFOQueue(t, memsqs.Config{}), newFIFOQueue(t, memsqs.Config{})
		send(t, from, "a-1", "b-1", "b-2")
		receiveNext(t, from, "a-1") // the redrive would wait for it
		time.AfterFunc(500*time.Millisecond, func() { to.Close() })
		start := time.Now()
		moved, err := from.Redrive(t.Context(), to, 1)
		requireRefused(t, err, memsqs.ErrClosed)
		require.Equal(t, 1, moved)
		require.Equal(t, time.Second, time.Since(start))
	})
}

// Rule 16.5.
func TestFIFORedriveDropsDuplicates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to := newFIFOQueue(t, memsqs.Config{}), newFIFOQueue(t, memsqs.Config{})
		first := sendInput(t, from, memsqs.SendInput{Body: "a", GroupID: "g", DeduplicationID: "d"})
		second := sendInput(t, from, memsqs.SendInput{Body: "b", GroupID: "g", DeduplicationID: "e"})
		known := memsqs.SendInput{Body: "known", GroupID: "g", DeduplicationID: first.MessageID}
		sendInput(t, to, known)
		requireMoved(t, 1, from, to)
		require.Empty(t, contents(from))
		receiveAll(t, to, "known", "b")

		known.DeduplicationID = second.MessageID
		sendInput(t, to, known)
		require.EqualValues(t, 2, to.Stats().Deduplicated)
	})
}

// Rule 16.18.
func TestRedriveLeavesLaterMessages(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		dead, to := newQ(memsqs.Config{}), newQ(memsqs.Config{})
		q := newQ(memsqs.Config{VisibilityTimeout: seconds(0), DeadLetterQueue: dead, MaxReceiveCount: 1})
		send(t, q, "old")
		receiveOne(t, q)
		time.Sleep(time.Second)
		send(t, dead, "a", "b")
		time.AfterFunc(500*time.Millisecond, func() {
			send(t, dead, "new")
			receiveNone(t, q) // moves the old message to dead
		})
		start := time.Now()
		moved, err := dead.Redrive(t.Context(), to, 1)
		require.NoError(t, err)
		require.Equal(t, 2, moved)
		require.Equal(t, time.Second, time.Since(start))
		require.ElementsMatch(t, []string{"new", "old"}, contents(dead))
	})
}

// Rule 16.8.
func TestRedriveRate(t *testing.T) {
	for _, rate := range []int{1, 3, 500} {
		onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
			from, to := newQ(memsqs.Config{}), newQ(memsqs.Config{})
			n := 2*rate + 1
			for i := range n {
				send(t, from, fmt.Sprint(i))
			}
			start := time.Now()
			moved, err := from.Redrive(t.Context(), to, rate)
			require.NoError(t, err)
			require.Equal(t, n, moved)
			require.WithinDuration(t, start.Add(2*time.Second), time.Now(), time.Microsecond)
			states := to.Peek(n)
			for i := rate; i < n; i++ { // no second has more than the limit
				require.GreaterOrEqual(t, states[i].SentAt.Sub(states[i-rate].SentAt), time.Second)
			}
		})
	}
}

// With a ManualClock, everything due has happened when a call returns, even if the redrive looks at many messages.
func TestRedriveOnManualClock(t *testing.T) {
	clock := new(memsqs.ManualClock)
	from, to := newQueue(t, memsqs.Config{Clock: clock}), newQueue(t, memsqs.Config{Clock: clock})
	for range 2500 {
		send(t, from, "in flight")
		receiveOne(t, from)
	}
	send(t, from, "a", "b", "c")
	r, err := from.StartRedrive(t.Context(), to, 1)
	require.NoError(t, err)
	for moved := 1; moved <= 3; moved++ {
		require.Equal(t, moved, r.Moved())
		clock.Advance(time.Second)
	}
	<-r.Done()
}

// A redrive that is late moves more than one message at once.
func TestLateRedriveCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := new(testClock)
		from, to := newQueue(t, memsqs.Config{Clock: clock}), newQueue(t, memsqs.Config{Clock: clock})
		send(t, from, "1", "2", "3", "4", "5", "6")
		r, err := from.StartRedrive(t.Context(), to, 1)
		require.NoError(t, err)
		requireProgress(t, 1, r)
		clock.Advance(time.Second)
		requireProgress(t, 2, r)
		clock.ahead.Store(int64(2 * time.Second)) // the next timer is 2 seconds late
		clock.Advance(time.Second)
		requireProgress(t, 5, r)
		clock.Advance(time.Second)
		require.Equal(t, 6, r.Moved())
		<-r.Done()
	})
}

func TestLargeRedriveGoesOnInBackground(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		counted := make(chan struct{})
		holdSecondStep := journalFunc(func(c *memsqs.Change) error {
			if c.Event == memsqs.EventMoved && c.Message.Body == "1000" {
				<-counted
			}
			return nil
		})
		from, to := newQ(memsqs.Config{Journals: []memsqs.Journal{holdSecondStep}}), newQ(memsqs.Config{})
		for i := range 2500 {
			send(t, from, fmt.Sprint(i))
		}
		ctx, cancel := context.WithCancel(t.Context())
		start := time.Now()
		r, err := from.StartRedrive(ctx, to, 0)
		require.NoError(t, err)
		synctest.Wait()
		movedAtOnce := r.Moved()
		cancel() // has no effect
		close(counted)
		require.Equal(t, 1000, movedAtOnce)
		<-r.Done()
		require.NoError(t, r.Err())
		require.Equal(t, 2500, r.Moved())
		require.Equal(t, start, time.Now())
		require.Equal(t, "2499", contents(to)[2499])
	})
}

// Rules 16.12, 16.14, 16.16.
func TestRedriveEndsEarly(t *testing.T) {
	for name, stop := range map[string]func(from, to queue, r *memsqs.Redrive) (ends time.Duration, want error){
		"stopped": func(_, _ queue, r *memsqs.Redrive) (time.Duration, error) { r.Stop(); return 0, context.Canceled },
		"source closed": func(from, _ queue, _ *memsqs.Redrive) (time.Duration, error) {
			from.Close()
			return 500 * time.Millisecond, &memsqs.Error{Code: memsqs.ErrClosed, Queue: "from"}
		},
		"destination closed": func(_, to queue, _ *memsqs.Redrive) (time.Duration, error) {
			to.Close()
			return 500 * time.Millisecond, &memsqs.Error{Code: memsqs.ErrClosed, Queue: "to"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
				from, to := newQ(memsqs.Config{Name: "from"}), newQ(memsqs.Config{Name: "to"})
				send(t, from, "a", "b", "c", "d")
				r, err := from.StartRedrive(t.Context(), to, 1)
				require.NoError(t, err)
				time.Sleep(1500 * time.Millisecond)
				requireProgress(t, 2, r)
				start := time.Now()
				ends, want := stop(from, to, r)
				<-r.Done()
				require.Equal(t, ends, time.Since(start))
				require.Equal(t, want, r.Err())
				r.Stop() // has no effect
				require.Equal(t, want, r.Err())
				time.Sleep(time.Hour)
				require.Equal(t, 2, r.Moved())
				require.Equal(t, []string{"a", "b"}, contents(to))
				require.Equal(t, []string{"c", "d"}, contents(from))
			})
		})
	}
}

func TestRedriveEndsWithContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to := newQueue(t, memsqs.Config{}), newQueue(t, memsqs.Config{})
		send(t, from, "a", "b", "c")
		ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		moved, err := from.Redrive(ctx, to, 1)
		require.Equal(t, context.DeadlineExceeded, err)
		require.Equal(t, 2, moved)
		time.Sleep(time.Hour)
		require.Equal(t, []string{"c"}, contents(from))
	})
}

// A timer can fire just before Stop, and call its function just after.
func TestStoppedRedriveMovesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := &testClock{cannotStop: true}
		from, to := newQueue(t, memsqs.Config{Clock: clock}), newQueue(t, memsqs.Config{})
		send(t, from, "a", "b")
		r, err := from.StartRedrive(t.Context(), to, 1)
		require.NoError(t, err)
		r.Stop()
		clock.Advance(time.Second)
		require.Equal(t, []string{"b"}, contents(from))
	})
}

// Rule 16.11.
func TestRedriveArguments(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		q, closed := newQ(memsqs.Config{Name: "q"}), newQ(memsqs.Config{Name: "closed"})
		other := memsqs.AnyQueue(newFIFOQueue(t, memsqs.Config{}))
		if q.FIFO() {
			other = newQueue(t, memsqs.Config{})
		}
		require.NoError(t, closed.Close())
		for _, tt := range []struct {
			to    memsqs.AnyQueue
			rate  int
			code  error
			parts []string
		}{
			{q, 0, memsqs.ErrInvalidParameterValue, []string{"queue q", "itself"}},
			{nil, -1, memsqs.ErrInvalidParameterValue, []string{"-1 messages per second", "positive, or 0"}},
			{other, 0, memsqs.ErrInvalidParameterValue, []string{"must be of the same kind"}},
			{(*memsqs.Queue)(nil), 0, memsqs.ErrInvalidParameterValue, []string{"nil *memsqs.Queue"}},
			{closed, 0, memsqs.ErrClosed, []string{"queue closed"}},
		} {
			moved, err := q.Redrive(t.Context(), tt.to, tt.rate)
			requireRefused(t, err, tt.code, tt.parts...)
			require.Zero(t, moved)
		}
	})
}

// The source of a dead letter can disappear while a redrive moves messages to it.
func TestSourceDisappearsDuringRedrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := newQueue(t, memsqs.Config{Name: "source"})
		calls := 0
		findQueue := func(string) memsqs.AnyQueue {
			if calls++; calls > 1 {
				return nil
			}
			return source
		}
		var letters []memsqs.Record
		for i := range 2 {
			letters = append(letters, memsqs.Record{
				MessageState: memsqs.MessageState{Message: memsqs.Message{Body: "a", SentAt: time.Now(), DeadLetterSource: "source"}},
				Position:     memsqs.Position{Number: uint64(i + 1), DueNumber: uint64(i + 1)},
			})
		}
		dead := newQueue(t, memsqs.Config{Snapshot: &memsqs.Snapshot{Mark: memsqs.Mark{Time: time.Now()}, Messages: slices.Values(letters), Queue: findQueue}})
		requireMoved(t, 1, dead, nil)
		require.Equal(t, 1, dead.Stats().Messages)
		require.Equal(t, 1, source.Stats().Messages)
	})
}

func TestRedriveMessages(t *testing.T) {
	onDeadLetterPair(t, memsqs.Config{}, memsqs.Config{}, func(t *testing.T, q, dead queue) {
		a := memsqs.Attribute{DataType: "String", StringValue: "x"}
		send(t, q, "busy", "g-stays", "g-chosen")
		for _, m := range receiveAll(t, q, "busy", "g-stays", "g-chosen") {
			require.NoError(t, q.MoveToDeadLetterQueue(t.Context(), m.ReceiptHandle, nil, map[string]memsqs.Attribute{"kind": a, "reason": a}))
		}
		send(t, dead, "stranger")
		receiveNext(t, dead, "busy")
		var h []string
		for s := range memsqs.Browse(dead) {
			h = append(h, s.ReceiptHandle())
		}
		err := memsqs.RedriveMessages(t.Context(), dead, nil, []string{h[0], h[2], h[2], h[3], "garbage"}, "reason")
		requireFailed(t, err, map[int]error{0: memsqs.ErrInvalidParameterValue, 2: memsqs.ErrMessageGone, 3: memsqs.ErrNoSource, 4: memsqs.ErrReceiptHandleIsInvalid})
		m := receiveAll(t, q, "g-chosen")[0]
		require.Equal(t, 1, m.ReceiveCount)
		require.Equal(t, map[string]memsqs.Attribute{"kind": a}, m.Attributes)

		requireRefused(t, memsqs.RedriveMessages(t.Context(), dead, dead, h), memsqs.ErrInvalidParameterValue, "itself")
		require.NoError(t, memsqs.RedriveMessages(t.Context(), dead, q, h[3:]))
		receiveAll(t, q, "stranger")
		q.Close()
		requireFailed(t, memsqs.RedriveMessages(t.Context(), dead, nil, h[1:2]), map[int]error{0: memsqs.ErrClosed})
		require.Equal(t, []string{"busy", "g-stays"}, contents(dead))
	})
}

// Rule 16.18.
func TestMoveTaskWaitsForMessagesInFlight(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		q, target := newQ(memsqs.Config{}), newQ(memsqs.Config{})
		send(t, q, "returns", "deleted", "visible")
		held := receiveNext(t, q, "returns", "deleted")
		start := time.Now()
		r, err := memsqs.StartMoveTask(t.Context(), q, target, 0)
		require.NoError(t, err)
		deleteAll(t, q, held[1])
		send(t, q, "later")
		<-r.Done()
		require.NoError(t, r.Err())
		require.Equal(t, 30*time.Second, time.Since(start))
		require.Equal(t, []string{"visible", "returns"}, contents(target))
	})
}

func TestMoveTaskEndsAtMessageWithoutSource(t *testing.T) {
	onDeadLetterPair(t, memsqs.Config{}, memsqs.Config{}, func(t *testing.T, q, dead queue) {
		for _, body := range []string{"a", "b"} {
			send(t, q, body)
			require.NoError(t, q.MoveToDeadLetterQueue(t.Context(), receiveOne(t, q).ReceiptHandle, nil, nil))
			send(t, dead, "stranger")
		}
		for _, want := range []error{memsqs.ErrNoSource, memsqs.ErrClosed} {
			r, err := memsqs.StartMoveTask(t.Context(), dead, nil, 0)
			require.NoError(t, err)
			<-r.Done()
			require.ErrorIs(t, r.Err(), want)
			require.Equal(t, []string{"a"}, contents(q))
			deleteAll(t, dead, receiveOne(t, dead))
			q.Close()
		}
	})
}

// The other queue is closed while the first message moves.
func TestRedriveStopsAtOnceWhenTargetCloses(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		to := newQ(memsqs.Config{})
		q := newQ(memsqs.Config{Journals: []memsqs.Journal{journalFunc(func(c *memsqs.Change) error {
			if c.Event == memsqs.EventMoved {
				go to.Close()
				synctest.Wait()
			}
			return nil
		})}})
		send(t, q, "a", "b", "c")
		_, err := q.Redrive(t.Context(), to, 0)
		require.ErrorIs(t, err, memsqs.ErrClosed)
		require.Equal(t, []string{"b", "c"}, contents(q))
	})
}

// unsyncedMoves is a Syncer that notes the most moves between two syncs.
type unsyncedMoves struct {
	mu        sync.Mutex
	now, most int
}

func (u *unsyncedMoves) Write(c *memsqs.Change) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if c.Event == memsqs.EventMoved {
		u.now++
		u.most = max(u.most, u.now)
	}
	return nil
}

func (u *unsyncedMoves) Sync() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.now = 0
	return nil
}

func TestLongRedriveSyncsOnItsWay(t *testing.T) {
	u := new(unsyncedMoves)
	cfg := memsqs.Config{Journals: []memsqs.Journal{u}}
	q := newQueue(t, cfg)
	for range 3500 {
		send(t, q, "a")
	}
	moved, err := q.Redrive(t.Context(), newQueue(t, cfg), 0)
	require.NoError(t, err)
	require.Equal(t, 3500, moved)
	require.LessOrEqual(t, u.most, 1000)
}
