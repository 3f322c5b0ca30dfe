package memsqs_test

import (
	"context"
	"runtime"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// onDeadLetterPair runs a test for each kind of queue with a queue and its dead-letter queue. The
// queue has a MaxReceiveCount of 1.
func onDeadLetterPair(t *testing.T, cfg, deadCfg memsqs.Config, test func(t *testing.T, q, dead queue)) {
	t.Helper()
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		dead := newQ(deadCfg)
		cfg.DeadLetterQueue, cfg.MaxReceiveCount = dead, 1
		test(t, newQ(cfg), dead)
	})
}

// Rules 15.1, 15.3.
func TestMaxReceiveCount(t *testing.T) {
	for _, most := range []int{1, 3, 1000} {
		onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
			dead := newQ(memsqs.Config{})
			q := newQ(memsqs.Config{VisibilityTimeout: seconds(0), DeadLetterQueue: dead, MaxReceiveCount: most})
			send(t, q, "a")
			for count := range most {
				require.Equal(t, count+1, receiveOne(t, q).ReceiveCount)
			}
			receiveNone(t, q)
			require.Empty(t, contents(q))
			require.Equal(t, most+1, receiveOne(t, dead).ReceiveCount)
		})
	}
}

// Rule 15.2.
func TestOnlyReceiveMovesDeadLetter(t *testing.T) {
	onDeadLetterPair(t, memsqs.Config{}, memsqs.Config{}, func(t *testing.T, q, dead queue) {
		send(t, q, "a", "b")
		receiveNext(t, q, "a")
		time.Sleep(time.Hour)
		receiveNone(t, dead)
		receiveNext(t, q, "b")
		receiveNone(t, dead) // the receive did not get as far as a
		time.Sleep(time.Hour)
		receiveNone(t, q)
		receiveAll(t, dead, "a", "b")

		send(t, q, "c")
		receiveNext(t, q, "c")
		time.Sleep(4 * 24 * time.Hour)
		receiveNone(t, q)
		receiveNone(t, dead) // c has expired
	})
}

// Rule 15.15.
func TestReceiveGoesOnAfterDeadLetters(t *testing.T) {
	onDeadLetterPair(t, memsqs.Config{VisibilityTimeout: seconds(0)}, memsqs.Config{}, func(t *testing.T, q, dead queue) {
		send(t, q, "a", "b", "c")
		receiveAll(t, q, "a", "b", "c")
		send(t, q, "d", "e", "f")
		receiveNext(t, q, "d", "e")
		receiveAll(t, dead, "a", "b", "c")
	})
}

// Rule 15.4.
func TestDeadLetterKeepsMessage(t *testing.T) {
	onDeadLetterPair(t, memsqs.Config{Name: "source"}, memsqs.Config{}, func(t *testing.T, q, dead queue) {
		sendInput(t, q, memsqs.SendInput{
			Body: "a", GroupID: "g", TraceHeader: "Root=1",
			Attributes: map[string]memsqs.Attribute{"n": {DataType: "Number", StringValue: "1"}},
		})
		send(t, dead, "earlier")
		time.Sleep(5 * time.Second)
		want := receiveOne(t, q)
		time.Sleep(30 * time.Second)
		receiveNone(t, q)
		got := receiveNext(t, dead, "earlier", "a")[1]

		require.NotEqual(t, want.ReceiptHandle, got.ReceiptHandle)
		want.ReceiptHandle = got.ReceiptHandle
		want.InvisibleUntil = time.Now().Add(30 * time.Second)
		want.ReceiveCount = 2
		want.DeadLetterSource = "source"
		if q.FIFO() {
			require.NotEqual(t, want.SequenceNumber, got.SequenceNumber)
			want.SequenceNumber = got.SequenceNumber
			want.DeduplicationID = want.ID
		}
		require.Equal(t, want, got)
	})
}

// Rule 15.6.
func TestRetentionOfDeadLetter(t *testing.T) {
	onDeadLetterPair(t, memsqs.Config{}, memsqs.Config{Retention: 10 * time.Minute}, func(t *testing.T, q, dead queue) {
		send(t, q, "a")
		receiveOne(t, q)
		time.Sleep(4 * time.Minute)
		receiveNone(t, q)
		left := 6 * time.Minute
		if q.FIFO() {
			left = 10 * time.Minute
		}
		time.Sleep(left - 1)
		require.Equal(t, []string{"a"}, contents(dead))
		time.Sleep(1 * time.Nanosecond)
		require.Empty(t, contents(dead))
	})
}

func TestDeadLetterCanExpireOnArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dead := newQueue(t, memsqs.Config{Retention: time.Minute})
		q := newQueue(t, memsqs.Config{DeadLetterQueue: dead, MaxReceiveCount: 1})
		send(t, q, "a")
		receiveOne(t, q)
		time.Sleep(time.Hour)
		receiveNone(t, q)
		receiveNone(t, dead)
		require.EqualValues(t, 1, dead.Stats().Expired)
	})
}

// Rule 15.5.
func TestFIFODeadLetterQueueRemembersIDs(t *testing.T) {
	dead := newFIFOQueue(t, memsqs.Config{})
	q := newFIFOQueue(t, memsqs.Config{
		VisibilityTimeout:  seconds(0),
		DeduplicationScope: memsqs.DeduplicateGroup,
		DeadLetterQueue:    dead, MaxReceiveCount: 1,
	})
	in := memsqs.SendInput{Body: "g-1", GroupID: "g", DeduplicationID: "same"}
	first := sendInput(t, q, in)
	sendInput(t, q, memsqs.SendInput{Body: "h-1", GroupID: "h", DeduplicationID: "same"})
	receiveAll(t, q, "g-1", "h-1")
	receiveNone(t, q)
	letters := receiveAll(t, dead, "g-1", "h-1") // they were no duplicates, and are none now

	in.DeduplicationID = first.MessageID
	duplicate := sendInput(t, dead, in)
	require.Equal(t, memsqs.SendResult{MessageID: first.MessageID, SequenceNumber: letters[0].SequenceNumber}, duplicate)
	in.DeduplicationID = "same"
	require.NotEqual(t, first.MessageID, sendInput(t, dead, in).MessageID)
}

// Rule 15.7.
func TestGroupGoesOnWithoutDeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dead := newFIFOQueue(t, memsqs.Config{})
		q := newFIFOQueue(t, memsqs.Config{DeadLetterQueue: dead, MaxReceiveCount: 1})
		send(t, q, "a-1", "a-2", "a-3")
		receiveNext(t, q, "a-1", "a-2")
		time.Sleep(30 * time.Second)
		receiveAll(t, q, "a-3")
		receiveNext(t, dead, "a-1") // here it holds back a-2
		receiveNone(t, dead)
	})
}

func TestWaitingReceivesAndDeadLetters(t *testing.T) {
	onDeadLetterPair(t, memsqs.Config{VisibilityTimeout: seconds(5)}, memsqs.Config{}, func(t *testing.T, q, dead queue) {
		send(t, q, "a")
		receiveOne(t, q)
		fromQueue, fromDead := startReceive(t.Context(), q, longPoll), startReceive(t.Context(), dead, longPoll)
		requireAnswer(t, fromDead, 5*time.Second, "a")
		time.Sleep(5 * time.Second)
		send(t, q, "b") // the other receive has moved a and still waits
		requireAnswer(t, fromQueue, 10*time.Second, "b")
	})
}

// When a waiting receive returns, the dead letters that it has caused are in the dead-letter queue,
// even if the goroutine that has moved them is slow.
func TestDeadLettersArriveBeforeAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := new(testClock)
		dead := newQueue(t, memsqs.Config{Clock: clock})
		q := newQueue(t, memsqs.Config{DeadLetterQueue: dead, MaxReceiveCount: 1})
		send(t, q, "a")
		receive(t, q, memsqs.ReceiveInput{VisibilityTimeout: seconds(10)})
		sendInput(t, q, memsqs.SendInput{Body: "b", Delay: seconds(10)})
		answers := startReceive(t.Context(), q, longPoll)

		goOn := make(chan struct{})
		defer close(goOn)
		clock.beforeNow.Store(new(func() { <-goOn })) // stops the first goroutine that uses dead
		got := <-answers
		synctest.Wait() // until that goroutine has stopped
		require.Equal(t, []string{"b"}, bodies(got.msgs))
		require.Equal(t, []string{"a"}, contents(dead))
	})
}

// Rule 15.16.
func TestDelayDoesNotApplyToDeadLetter(t *testing.T) {
	onDeadLetterPair(t, memsqs.Config{VisibilityTimeout: seconds(0)}, memsqs.Config{Delay: time.Minute}, func(t *testing.T, q, dead queue) {
		send(t, q, "a")
		receiveOne(t, q)
		receiveNone(t, q)
		receiveAll(t, dead, "a")
	})
}

// Rule 15.17.
func TestClosedDeadLetterQueue(t *testing.T) {
	onDeadLetterPair(t, memsqs.Config{VisibilityTimeout: seconds(0)}, memsqs.Config{}, func(t *testing.T, q, dead queue) {
		require.NoError(t, dead.Close())
		send(t, q, "a")
		for range 5 {
			receiveAll(t, q, "a")
		}
		require.Empty(t, contents(dead))
	})
}

func TestNewDeadLetterConfig(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		dead, q := newQ(memsqs.Config{}), newQ(memsqs.Config{VisibilityTimeout: seconds(0)})
		send(t, q, "a")
		for range 3 {
			receiveOne(t, q)
		}
		configure(t, q, func(cfg *memsqs.Config) { cfg.DeadLetterQueue, cfg.MaxReceiveCount = dead, 4 })
		receiveOne(t, q)
		configure(t, q, func(cfg *memsqs.Config) { cfg.DeadLetterQueue, cfg.MaxReceiveCount = nil, 0 })
		receiveOne(t, q)
		configure(t, q, func(cfg *memsqs.Config) { cfg.DeadLetterQueue, cfg.MaxReceiveCount = dead, 5 })
		receiveNone(t, q)
		receiveAll(t, dead, "a")
	})
}

// A receipt handle of the source cannot delete a dead letter.
func TestHandleBeforeDeadLetter(t *testing.T) {
	onDeadLetterPair(t, memsqs.Config{}, memsqs.Config{}, func(t *testing.T, q, dead queue) {
		send(t, q, "a")
		m := receiveOne(t, q)
		time.Sleep(30 * time.Second)
		receiveNone(t, q)
		deleteAll(t, q, m)
		requireRefused(t, dead.Delete(t.Context(), m.ReceiptHandle), memsqs.ErrReceiptHandleIsInvalid)
		receiveAll(t, dead, "a")
	})
}

// Rules 15.12, 15.14.
func TestDeadLetterQueueOfDeadLetterQueue(t *testing.T) {
	for _, tt := range []struct {
		name string
		next []int // for each queue, its dead-letter queue
		want []int // for each receive, the queue that has the message
	}{
		{"itself", []int{0}, []int{0, 0, 0, 0, 0, 0}},
		{"each other", []int{1, 0}, []int{0, 0, 1, 1, 0, 0, 1, 1}},
		{"chain", []int{1, 2, 2}, []int{0, 0, 1, 1, 2, 2, 2, 2}},
	} {
		onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
			queues := make([]queue, len(tt.next))
			for i := range queues {
				queues[i] = newQ(memsqs.Config{Name: strconv.Itoa(i), VisibilityTimeout: seconds(0)})
			}
			for i, next := range tt.next {
				configure(t, queues[i], func(cfg *memsqs.Config) {
					cfg.DeadLetterQueue, cfg.MaxReceiveCount = queues[next], 2
				})
			}
			send(t, queues[0], "a")
			for i, at := range tt.want {
				if i > 0 && i%2 == 0 {
					receiveNone(t, queues[tt.want[i-1]]) // moves the message
				}
				m := receiveOne(t, queues[at])
				require.Equal(t, i+1, m.ReceiveCount)
				if i >= 2 {
					require.Equal(t, strconv.Itoa(tt.want[i/2*2-1]), m.DeadLetterSource)
				}
			}
		})
	}
}

// Rules 15.9, 15.10.
func TestDeadLetterConfig(t *testing.T) {
	standard, fifo := newQueue(t, memsqs.Config{}), newFIFOQueue(t, memsqs.Config{})
	for _, tt := range []struct {
		q       queue
		dead    memsqs.AnyQueue
		count   int
		problem string // empty if the configuration is valid
	}{
		{standard, standard, 1, ""},
		{fifo, fifo, 1000, ""},
		{standard, standard, 0, "MaxReceiveCount is 0; it must be 1 to 1000"},
		{standard, standard, 1001, "MaxReceiveCount is 1001"},
		{standard, fifo, 1, "DeadLetterQueue is a *memsqs.FIFOQueue"},
		{fifo, standard, 1, "must be of the same kind"},
		{standard, nil, 1, "DeadLetterQueue is nil"},
		{standard, (*memsqs.Queue)(nil), 0, "DeadLetterQueue is nil inside a *memsqs.Queue; create that queue first"},
		{standard, (*memsqs.Queue)(nil), 1, "DeadLetterQueue is nil inside a *memsqs.Queue; create that queue first"},
		{fifo, (*memsqs.FIFOQueue)(nil), 1, "DeadLetterQueue is nil inside a *memsqs.FIFOQueue; create that queue first"},
	} {
		err := tt.q.Configure(func(cfg *memsqs.Config) { cfg.DeadLetterQueue, cfg.MaxReceiveCount = tt.dead, tt.count })
		if tt.problem == "" {
			require.NoError(t, err)
		} else {
			requireRefused(t, err, memsqs.ErrInvalidConfig, tt.problem)
		}
	}
}

func TestDeadLetterDoesNotKeepItsSource(t *testing.T) {
	dead := newQueue(t, memsqs.Config{})
	source := func() weak.Pointer[memsqs.Queue] {
		q, err := memsqs.NewQueue(memsqs.Config{
			VisibilityTimeout: seconds(0),
			DeadLetterQueue:   dead, MaxReceiveCount: 1,
		})
		require.NoError(t, err)
		send(t, q, "a")
		receiveAll(t, q, "a")
		receiveNone(t, queue(q))
		return weak.Make(q)
	}()
	runtime.GC()
	require.Nil(t, source.Value())

	moved, err := dead.Redrive(t.Context(), nil, 0) // the message has nowhere to go
	require.NoError(t, err)
	require.Zero(t, moved)
	receiveAll(t, dead, "a")
}

func TestMoveToDeadLetterQueue(t *testing.T) {
	reason := map[string]memsqs.Attribute{"reason": {DataType: "String", StringValue: "not JSON"}}
	onDeadLetterPair(t, memsqs.Config{Name: "source"}, memsqs.Config{}, func(t *testing.T, q, dead queue) {
		own := map[string]memsqs.Attribute{"n": {DataType: "Number", StringValue: "1"}}
		for _, body := range []string{"a", "b"} {
			sendInput(t, q, memsqs.SendInput{Body: body, GroupID: body, TraceHeader: "t", Attributes: own})
		}
		msgs := receiveAll(t, q, "a", "b")
		require.NoError(t, q.MoveToDeadLetterQueue(t.Context(), msgs[0].ReceiptHandle, nil, reason))
		require.NoError(t, q.MoveToDeadLetterQueue(t.Context(), msgs[1].ReceiptHandle, dead, nil))
		require.Empty(t, contents(q))
		for i, m := range receiveAll(t, dead, "a", "b") {
			require.Equal(t, []map[string]memsqs.Attribute{reason, own}[i], m.Attributes)
			require.Equal(t, msgs[i].ID, m.ID)
			require.Equal(t, "t", m.TraceHeader)
			require.Equal(t, "source", m.DeadLetterSource)
			require.Equal(t, 2, m.ReceiveCount)
		}
	})
}

func TestMoveNeedsLatestHandle(t *testing.T) {
	onDeadLetterPair(t, memsqs.Config{}, memsqs.Config{}, func(t *testing.T, q, dead queue) {
		configure(t, q, func(cfg *memsqs.Config) { cfg.MaxReceiveCount = 10 })
		move := func(handle string) error { return q.MoveToDeadLetterQueue(t.Context(), handle, nil, nil) }
		send(t, q, "a")
		first := receiveOne(t, q)
		time.Sleep(30 * time.Second)
		requireRefused(t, move(first.ReceiptHandle), memsqs.ErrReceiptHandleExpired)
		second := receiveOne(t, q)
		requireRefused(t, move(first.ReceiptHandle), memsqs.ErrReceiptHandleExpired)
		requireRefused(t, move("garbage"), memsqs.ErrReceiptHandleIsInvalid)
		require.NoError(t, move(second.ReceiptHandle))
		requireRefused(t, move(second.ReceiptHandle), memsqs.ErrMessageGone)
		require.Equal(t, []string{"a"}, contents(dead))
	})
}

func TestMoveArguments(t *testing.T) {
	q, closed := newQueue(t, memsqs.Config{}), newQueue(t, memsqs.Config{Name: "closed"})
	require.NoError(t, closed.Close())
	send(t, q, "a")
	handle := receiveOne(t, q).ReceiptHandle
	for _, tt := range []struct {
		to         memsqs.AnyQueue
		attributes map[string]memsqs.Attribute
		code       error
		part       string
	}{
		{nil, nil, memsqs.ErrInvalidParameterValue, "no dead-letter queue"},
		{newFIFOQueue(t, memsqs.Config{}), nil, memsqs.ErrInvalidParameterValue, "same kind"},
		{closed, nil, memsqs.ErrClosed, "queue closed"},
		{newQueue(t, memsqs.Config{}), map[string]memsqs.Attribute{"a!": {}}, memsqs.ErrInvalidParameterValue, `"a!"`},
	} {
		requireRefused(t, q.MoveToDeadLetterQueue(t.Context(), handle, tt.to, tt.attributes), tt.code, tt.part)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.Equal(t, context.Canceled, q.MoveToDeadLetterQueue(ctx, handle, newQueue(t, memsqs.Config{}), nil))
	requireCounts(t, q, 0, 1, 0)
}
