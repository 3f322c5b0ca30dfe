package memsqs_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/engine"
)

// An expiryReports has one line for each report of expired messages, as in "1m1s: 2".
type expiryReports struct {
	stop  func()
	mu    sync.Mutex
	lines []string
}

func reportExpiry(q memsqs.AnyQueue) *expiryReports {
	r, start := new(expiryReports), time.Now()
	r.stop = engine.WatcherOf(q).ReportExpiry(func(messages int, _ time.Duration) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.lines = append(r.lines, fmt.Sprintf("%v: %d", time.Since(start), messages))
	})
	return r
}

func (r *expiryReports) all() []string {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lines
}

func TestExpiryIsReportedOnceAMinuteAndAtTheStop(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		q := newQ(memsqs.Config{Retention: time.Hour})
		r := reportExpiry(q)
		for i := range 10 {
			send(t, q, fmt.Sprint(i))
			time.Sleep(10 * time.Second)
		}
		time.Sleep(time.Hour - 5*time.Second)
		r.stop()
		send(t, q, "unwatched")
		time.Sleep(2 * time.Hour)
		require.Equal(t, []string{"1h0m1s: 1", "1h1m1s: 6", "1h1m35s: 3"}, r.all())
	})
}

func TestNewestReporterGetsTheExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{Retention: time.Minute})
		older, newer := reportExpiry(q), reportExpiry(q)
		send(t, q, "a")
		time.Sleep(time.Hour)
		newer.stop()
		send(t, q, "b", "c")
		time.Sleep(time.Hour)
		require.Equal(t, []string{"1m1s: 1"}, newer.all())
		require.Equal(t, []string{"1h1m1s: 2"}, older.all())
	})
}

func TestExpiryReportFollowsAShorterRetention(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		q := newQ(memsqs.Config{Retention: memsqs.Forever})
		r := reportExpiry(q)
		send(t, q, "a", "b")
		time.Sleep(2 * time.Hour)
		send(t, q, "c")
		configure(t, q, func(cfg *memsqs.Config) { cfg.Retention = time.Hour })
		time.Sleep(2 * time.Hour)
		require.Equal(t, []string{"2h0m1s: 2", "3h0m1s: 1"}, r.all())
	})
}

func TestExpiryOfAnOldDeadLetterIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dead := newQueue(t, memsqs.Config{Retention: 3 * time.Hour})
		q := newQueue(t, memsqs.Config{Retention: memsqs.Forever})
		r := reportExpiry(dead)
		send(t, q, "old")
		time.Sleep(4 * time.Hour)
		send(t, dead, "new")
		require.NoError(t, q.MoveToDeadLetterQueue(t.Context(), receiveOne(t, q).ReceiptHandle, dead, nil))
		time.Sleep(time.Hour)
		require.Equal(t, []string{"4h0m1s: 1"}, r.all())
	})
}

// The store of a closed queue keeps the messages, and decides about them at its next start.
func TestClosedQueueReportsNoLaterExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{Retention: time.Minute})
		r := reportExpiry(q)
		send(t, q, "a")
		require.NoError(t, q.Close())
		time.Sleep(time.Hour)
		r.stop()
		require.Empty(t, r.all())
	})
}

// A countingClock counts its timers.
type countingClock struct {
	memsqs.ManualClock
	timers int
}

func (c *countingClock) AfterFunc(d time.Duration, f func()) memsqs.Timer {
	c.timers++
	return c.ManualClock.AfterFunc(d, f)
}

func TestWatchedQueueSetsNoTimerForEachMessage(t *testing.T) {
	clock := new(countingClock)
	q := newQueue(t, memsqs.Config{Clock: clock, Retention: memsqs.Forever})
	defer reportExpiry(q).stop()
	for range 100 {
		send(t, q, "a")
		deleteAll(t, q, receiveOne(t, q))
		clock.Advance(time.Second)
	}
	send(t, q, "a")
	clock.Advance(memsqs.Forever / 10)
	require.Equal(t, 1, clock.timers)
}

// A jumpingClock advances just before it sets its first timer, as a test can in another goroutine.
type jumpingClock struct {
	memsqs.ManualClock
	jump sync.Once
}

func (c *jumpingClock) AfterFunc(d time.Duration, f func()) memsqs.Timer {
	c.jump.Do(func() { c.Advance(d / 2) })
	return c.ManualClock.AfterFunc(d, f)
}

func TestExpiryIsOnTimeIfTheClockMovesWhileItsTimerIsSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := new(jumpingClock)
		q := newQueue(t, memsqs.Config{Clock: clock, Retention: time.Hour})
		r := reportExpiry(q)
		send(t, q, "a")
		clock.Advance(30*time.Minute + time.Second)
		require.Len(t, r.all(), 1)
	})
}

func TestAwaitRemovalReturnsAtOnceForAnotherNumber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a", "b")
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		engine.WatcherOf(q).AwaitRemoval(ctx, 1)
		require.NoError(t, ctx.Err())
		engine.WatcherOf(q).AwaitRemoval(ctx, 2)
		require.Error(t, ctx.Err())
	})
}
