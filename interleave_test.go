package memsqs_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// These tests do what another goroutine could do in the middle of an operation. They do it from a
// Clock or a Journal, so they need no luck.

// A rivalClock is a ManualClock that runs a rival at one of its calls: just after Now has read the
// time, or just before AfterFunc sets its timer.
type rivalClock struct {
	memsqs.ManualClock
	point int64 // the number of the call that runs the rival, counted from the start of race
	left  atomic.Int64
	rival func()
	raced bool // the rival has run during the operation
}

func (c *rivalClock) pass() {
	if c.left.Add(-1) == 0 {
		c.rival()
	}
}

func (c *rivalClock) Now() time.Time {
	defer c.pass()
	return c.ManualClock.Now()
}

// AfterFunc calls f in a new goroutine, because a rival can advance the clock while the queue is
// locked.
func (c *rivalClock) AfterFunc(d time.Duration, f func()) memsqs.Timer {
	c.pass()
	return c.ManualClock.AfterFunc(d, func() { go f() })
}

// race starts an operation and its rival, and returns when all goroutines are blocked. If the
// operation makes too few calls of the clock, the rival runs afterwards.
func (c *rivalClock) race(operation, rival func()) {
	synctest.Wait()
	c.rival = rival
	c.left.Store(c.point)
	go operation()
	synctest.Wait()
	c.raced = c.left.Swap(0) <= 0
	if !c.raced {
		rival()
		synctest.Wait()
	}
}

// atEachPoint runs a test once for each call of the clock that its operation makes.
func atEachPoint(t *testing.T, test func(*testing.T, *rivalClock)) {
	for point := int64(1); ; point++ {
		clock := &rivalClock{point: point}
		runInBubble(t, fmt.Sprint("call ", point), func(t *testing.T) { test(t, clock) })
		if !clock.raced {
			require.Greater(t, point, int64(1), "the operation has not used the clock")
			return
		}
	}
}

func TestRaceAdvanceAndLongPoll(t *testing.T) {
	atEachPoint(t, func(t *testing.T, clock *rivalClock) {
		q := newQueue(t, memsqs.Config{Clock: clock, Delay: 10 * time.Second})
		send(t, q, "a")
		var received atomic.Bool
		clock.race(func() {
			msgs, _ := q.Receive(t.Context(), longPoll)
			received.Store(len(msgs) == 1)
		}, func() { clock.Advance(10 * time.Second) })
		require.True(t, received.Load(), "the receive sleeps beside a visible message")
	})
}

func TestRaceAdvanceAndWatchForExpiry(t *testing.T) {
	atEachPoint(t, func(t *testing.T, clock *rivalClock) {
		var expired atomic.Bool
		q := newQueue(t, memsqs.Config{Clock: clock, Retention: time.Minute, Journals: []memsqs.Journal{
			spy(func(c *memsqs.Change) { expired.Store(c.Event == memsqs.EventExpired) }),
		}})
		send(t, q, "a")
		clock.race(func() { reportExpiry(q) }, func() { clock.Advance(time.Minute) })
		require.True(t, expired.Load())
	})
}

func TestRaceAdvanceAndWaitForRoom(t *testing.T) {
	atEachPoint(t, func(t *testing.T, clock *rivalClock) {
		q := newQueue(t, memsqs.Config{Clock: clock, Retention: time.Minute, Limit: &memsqs.Limit{MaxMessages: 1, Wait: true}})
		send(t, q, "expires")
		var sent atomic.Bool
		clock.race(func() {
			_, err := q.Send(t.Context(), memsqs.SendInput{Body: "waits"})
			sent.Store(err == nil)
		}, func() { clock.Advance(time.Minute) })
		require.True(t, sent.Load())
	})
}

func TestRaceAdvanceAndRedriveThatWaits(t *testing.T) {
	atEachPoint(t, func(t *testing.T, clock *rivalClock) {
		from := newFIFOQueue(t, memsqs.Config{Clock: clock})
		to := newFIFOQueue(t, memsqs.Config{})
		sendInput(t, from, raceInput(from, 1, "a"))
		receiveOne(t, from)
		clock.race(func() { from.Redrive(t.Context(), to, 0) }, func() { clock.Advance(30 * time.Second) })
		requireCounts(t, to, 1, 0, 0)
	})
}

func TestRaceAdvanceAndRedriveWithARate(t *testing.T) {
	atEachPoint(t, func(t *testing.T, clock *rivalClock) {
		from := newQueue(t, memsqs.Config{Clock: clock})
		to := newQueue(t, memsqs.Config{})
		send(t, from, "a", "b", "c")
		r, err := from.StartRedrive(t.Context(), to, 1)
		require.NoError(t, err)
		second := func() { clock.Advance(time.Second) }
		clock.race(second, second)
		require.Equal(t, 3, r.Moved())
	})
}

func TestRaceSendsWithOneDeduplicationID(t *testing.T) {
	in := memsqs.SendInput{Body: "a", GroupID: "g", DeduplicationID: "1"}
	for name, sendOnce := range map[string]func(*testing.T, queue){
		"Send":      func(t *testing.T, q queue) { q.Send(t.Context(), in) },
		"SendBatch": func(t *testing.T, q queue) { q.SendBatch(t.Context(), []memsqs.SendInput{in}) },
	} {
		t.Run(name, func(t *testing.T) {
			atEachPoint(t, func(t *testing.T, clock *rivalClock) {
				q := newFIFOQueue(t, memsqs.Config{Clock: clock})
				both := func() { sendOnce(t, q) }
				clock.race(both, both)
				requireCounts(t, q, 1, 0, 0)
				require.EqualValues(t, 1, q.Stats().Deduplicated)
			})
		})
	}
}

// A spy is a journal that shows each change to a function.
type spy func(*memsqs.Change)

func (s spy) Write(c *memsqs.Change) error {
	s(c)
	return nil
}

// A moved message is in its new queue before the old queue is unlocked, or a caller could miss it in
// both. The journal looks into the new queue while the old one moves the next message.
func TestRaceMovedMessageIsAlwaysInAQueue(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		to := newQ(memsqs.Config{})
		var arrived []int
		from := newQ(memsqs.Config{Journals: []memsqs.Journal{spy(func(c *memsqs.Change) {
			if c.Event == memsqs.EventMoved {
				arrived = append(arrived, to.Stats().Messages)
			}
		})}})
		send(t, from, "a", "b", "c")
		_, err := from.Redrive(t.Context(), to, 0)
		require.NoError(t, err)
		require.Equal(t, []int{0, 1, 2}, arrived)
	})
}
