package memsqs_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// Rules 5.9, 6.4, 7.6, 12.7, 12.13.
func TestWaitEndsWithFirstMessage(t *testing.T) {
	// In each case, message a-1 is in flight, and there are later messages. A receive waits, and
	// something happens after a second.
	type event = func(t *testing.T, q queue, m memsqs.Message)
	sendNew := func(body string) event {
		return func(t *testing.T, q queue, _ memsqs.Message) { send(t, q, body) }
	}
	sendDelayed := func(t *testing.T, q queue, _ memsqs.Message) {
		sendInput(t, q, memsqs.SendInput{Body: "b-1", Delay: seconds(2)})
	}
	sendDuplicate := func(t *testing.T, q queue, m memsqs.Message) {
		sendInput(t, q, memsqs.SendInput{Body: "b-1", GroupID: "b", DeduplicationID: m.DeduplicationID})
	}
	remove := func(t *testing.T, q queue, m memsqs.Message) { deleteAll(t, q, m) }
	timeout := func(timeout float64) event {
		return func(t *testing.T, q queue, m memsqs.Message) { changeVisibility(t, q, m, *seconds(timeout)) }
	}
	set := func(change func(*memsqs.Config)) event {
		return func(t *testing.T, q queue, _ memsqs.Message) { configure(t, q, change) }
	}
	limit := set(func(cfg *memsqs.Config) { cfg.MaxInFlight = 3 })
	retention := set(func(cfg *memsqs.Config) { cfg.Retention = time.Minute })
	delay := func(delay float64) event {
		return set(func(cfg *memsqs.Config) { cfg.Delay = *seconds(delay) })
	}

	one := memsqs.Config{MaxInFlight: 1, VisibilityTimeout: seconds(600)}
	short := memsqs.Config{VisibilityTimeout: seconds(3)}
	long := memsqs.Config{VisibilityTimeout: seconds(600)}
	delayed := memsqs.Config{Delay: time.Minute}
	for _, tt := range []struct {
		name  string
		fifo  bool
		cfg   memsqs.Config
		age   float64 // of a-1 when the later messages are sent
		later []string
		event event
		took  float64
		want  []string
	}{
		{"send", false, memsqs.Config{}, 0, nil, sendNew("b-1"), 1, []string{"b-1"}},
		{"end of delay", false, memsqs.Config{}, 0, nil, sendDelayed, 3, []string{"b-1"}},
		{"end of timeout", false, short, 0, nil, nil, 3, []string{"a-1"}},
		{"timeout of 0", false, memsqs.Config{}, 0, nil, timeout(0), 1, []string{"a-1"}},
		{"shorter timeout", false, memsqs.Config{}, 0, nil, timeout(2), 3, []string{"a-1"}},
		{"longer timeout", false, short, 0, nil, timeout(4), 5, []string{"a-1"}},

		{"limit, delete", false, one, 0, []string{"b-1"}, remove, 1, []string{"b-1"}},
		{"limit, timeout of 0", false, one, 0, []string{"b-1"}, timeout(0), 1, []string{"b-1"}},
		{"limit, end of retention", false, one, 57, []string{"b-1"}, retention, 3, []string{"b-1"}},
		{"limit, higher limit", false, one, 0, []string{"b-1", "c-1", "d-1"}, limit, 1, []string{"b-1", "c-1"}},

		{"FIFO, send to other group", true, memsqs.Config{}, 0, []string{"a-2"}, sendNew("b-1"), 1, []string{"b-1"}},
		{"FIFO, send to same group", true, short, 0, []string{"a-2"}, sendNew("a-3"), 3, []string{"a-1", "a-2", "a-3"}},
		{"FIFO, send of duplicate", true, memsqs.Config{}, 0, []string{"a-2"}, sendDuplicate, 20, nil},
		{"FIFO, delete", true, memsqs.Config{}, 0, []string{"a-2"}, remove, 1, []string{"a-2"}},
		{"FIFO, timeout of 0", true, memsqs.Config{}, 0, []string{"a-2"}, timeout(0), 1, []string{"a-1", "a-2"}},
		{"FIFO, end of retention", true, long, 57, []string{"a-2"}, retention, 3, []string{"a-2"}},
		{"FIFO, shorter retention", true, long, 59, []string{"a-2"}, retention, 1, []string{"a-2"}},
		{"FIFO, shorter delay", true, delayed, 0, []string{"b-1"}, delay(3), 3, []string{"b-1"}},
		{"FIFO, no delay", true, delayed, 0, []string{"b-1"}, delay(0), 1, []string{"b-1"}},
	} {
		runInBubble(t, tt.name, func(t *testing.T) {
			var q queue
			if tt.fifo {
				q = newFIFOQueue(t, tt.cfg)
			} else {
				q = newQueue(t, tt.cfg)
			}
			send(t, q, "a-1")
			time.Sleep(tt.cfg.Delay)
			m := receiveOne(t, q)
			time.Sleep(*seconds(tt.age))
			send(t, q, tt.later...)
			answers := startReceive(t.Context(), q, longPoll)
			time.Sleep(time.Second)
			if tt.event != nil {
				tt.event(t, q, m)
			}
			requireAnswer(t, answers, *seconds(tt.took), tt.want...)
		})
	}
}

// Rules 6.2, 6.3, 6.5.
func TestWaitTimeOfReceiveOrQueue(t *testing.T) {
	for _, tt := range []struct {
		ofQueue   time.Duration
		ofReceive *time.Duration
		want      time.Duration
	}{
		{0, nil, 0},
		{0, new(time.Nanosecond), 1},
		{0, seconds(20), 20 * time.Second},
		{5 * time.Second, nil, 5 * time.Second},
		{5 * time.Second, seconds(0), 0},
		{5 * time.Second, seconds(7), 7 * time.Second},
	} {
		onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
			q := newQ(memsqs.Config{WaitTime: tt.ofQueue})
			answers := startReceive(t.Context(), q, memsqs.ReceiveInput{WaitTime: tt.ofReceive})
			configure(t, q, func(cfg *memsqs.Config) { cfg.WaitTime = time.Second }) // only for later receives
			requireAnswer(t, answers, tt.want)
		})
	}
}

func TestMessageAtEndOfWait(t *testing.T) {
	for late, want := range [][]string{{"a"}, nil} {
		onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
			q := newQ(memsqs.Config{Delay: 5*time.Second + time.Duration(late)})
			send(t, q, "a")
			answers := startReceive(t.Context(), q, memsqs.ReceiveInput{WaitTime: seconds(5)})
			requireAnswer(t, answers, 5*time.Second, want...)
		})
	}
}

// Rule 6.13.
func TestWaitingReceivesInOrder(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		q := newQ(memsqs.Config{})
		var waiting []<-chan answer
		for _, wait := range []float64{20, 5, 10, 2, 15, 20} { // the end of the wait does not matter
			waiting = append(waiting, startReceive(t.Context(), q, memsqs.ReceiveInput{MaxMessages: 2, WaitTime: seconds(wait)}))
		}
		time.Sleep(time.Second)
		_, err := q.SendBatch(t.Context(), []memsqs.SendInput{{Body: "a", GroupID: "a"}, {Body: "b", GroupID: "b"}, {Body: "c", GroupID: "c"}})
		require.NoError(t, err)
		time.Sleep(time.Second)
		send(t, q, "d")
		time.Sleep(time.Second)
		send(t, q, "e")

		requireAnswer(t, waiting[0], time.Second, "a", "b")
		requireAnswer(t, waiting[1], time.Second, "c")
		requireAnswer(t, waiting[2], 2*time.Second, "d")
		requireAnswer(t, waiting[3], 2*time.Second)
		requireAnswer(t, waiting[4], 3*time.Second, "e")
		requireAnswer(t, waiting[5], 20*time.Second)
	})
}

// Rule 6.13.
func TestWaitingReceiveComesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{Delay: time.Second})
		send(t, q, "a")
		answers := startReceive(t.Context(), q, longPoll)
		time.Sleep(time.Second)
		receiveNone(t, q)
		requireAnswer(t, answers, time.Second, "a")
	})
}

// Rule 6.14.
func TestCancelledReceiveTakesNothing(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		q := newQ(memsqs.Config{})
		first, cancel := context.WithCancel(t.Context())
		second, cancelSecond := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancelSecond()
		waiting := []<-chan answer{startReceive(first, q, longPoll), startReceive(second, q, longPoll), startReceive(t.Context(), q, longPoll)}
		time.Sleep(3 * time.Second)
		cancel()
		send(t, q, "a") // the first receive may not have noticed yet

		require.Equal(t, answer{nil, context.Canceled, 3 * time.Second}, <-waiting[0])
		require.Equal(t, answer{nil, context.DeadlineExceeded, 2 * time.Second}, <-waiting[1])
		require.Equal(t, 1, requireAnswer(t, waiting[2], 3*time.Second, "a")[0].ReceiveCount)
	})
}

// Rule 6.14.
func TestMessageIsReturnedDespiteCancel(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		q := newQ(memsqs.Config{})
		for range 50 { // select has a choice between the message and the end of the context
			ctx, cancel := context.WithCancel(t.Context())
			answers := startReceive(ctx, q, longPoll)
			send(t, q, "a")
			cancel()
			deleteAll(t, q, requireAnswer(t, answers, 0, "a")...)
		}
	})
}

// If the context ends before the wait time, Receive returns the error of the context, even when the
// wait time ends before the receive has noticed.
func TestCancelBeforeEndOfWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := new(memsqs.ManualClock)
		q := newQueue(t, memsqs.Config{Clock: clock})
		other := startReceive(t.Context(), q, longPoll)
		for range 15 {
			ctx, cancel := context.WithCancel(t.Context())
			answers := startReceive(ctx, q, memsqs.ReceiveInput{WaitTime: seconds(1)})
			cancel()
			clock.Advance(time.Second)
			require.Equal(t, context.Canceled, (<-answers).err)
		}
		clock.Advance(5 * time.Second)
		requireAnswer(t, other, 0)
	})
}

func TestEndWaitEndsAReceiveWithoutAMessageOrAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, sends := range []int{0, 1} {
			q, err := memsqs.NewQueue(memsqs.Config{})
			require.NoError(t, err)
			end, began := make(chan struct{}), time.Now()
			time.AfterFunc(time.Second, func() {
				close(end)
				for range sends {
					q.Send(t.Context(), memsqs.SendInput{Body: "too late"})
				}
			})
			msgs, err := q.Receive(t.Context(), memsqs.ReceiveInput{WaitTime: new(20 * time.Second), EndWait: end})
			require.NoError(t, err)
			require.Empty(t, msgs)
			require.Equal(t, time.Second, time.Since(began))
			synctest.Wait()
			require.Equal(t, sends, q.Stats().Visible)
		}
	})
}
