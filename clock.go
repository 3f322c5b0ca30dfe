package memsqs

import (
	"sync"
	"time"
)

// A Clock tells a queue the time. Without one, a queue uses package time, also in a
// [testing/synctest] bubble. [ManualClock] is for tests that cannot run in a bubble.
//
// A queue calls its clock from many goroutines, and sometimes while it is locked. So a clock
// must not use the queue.
//
// If Now goes back, the queue's time stands still until Now has caught up.
type Clock interface {
	// Now returns the current time.
	Now() time.Time
	// AfterFunc returns a timer that calls f after d. Even if d is 0, AfterFunc returns before f is called.
	AfterFunc(d time.Duration, f func()) Timer
}

// A Timer is the result of [Clock].AfterFunc. A [*time.Timer] is a Timer.
type Timer interface {
	// Stop prevents the call of the timer's function. It returns false if the
	// function has already been called, or the timer stopped.
	Stop() bool
}

// clockTime returns the time on the queue's clock.
func (q *core) clockTime() time.Time {
	if q.clock == nil {
		return time.Now()
	}
	return q.clock.Now()
}

// instant returns t as the queue uses it: in nanoseconds since the queue was created. Package
// time has a monotonic reading, so a change of the system's clock does not matter.
func (q *core) instant(t time.Time) int64 {
	return max(min(int64(t.Sub(q.created)), maxInstant), -maxInstant)
}

// maxInstant is 146 years. The sum of two such values does not overflow.
const maxInstant = 1<<62 - 1

// hasMonotonic reports whether t has a monotonic reading. Package time's has one, except in a
// synctest bubble.
func hasMonotonic(t time.Time) bool { return t != t.Round(0) }

// age returns how long ago the queue was created. Unlike instant, it does not read the wall clock, which would take as
// long again.
func (q *core) age() int64 {
	if q.clock == nil {
		return int64(time.Since(q.created))
	}
	return q.instant(q.clock.Now())
}

// setTime sets q.now to the given age of the queue, unless q.now is later. Timeouts depend on q.now, which the monotonic clock
// gives. Users see the wall clock, which can be corrected while the queue exists, or go on while the machine sleeps. So setTime
// looks at it every millisecond, and sets q.epoch.
//
// In the wrong synctest bubble, now is years away from q.checkedAt, so setTime notices. q.mu must be held.
func (q *core) setTime(now int64) {
	if passed := now - q.checkedAt; passed < 0 || passed >= int64(time.Millisecond) || q.wrongBubble {
		t := q.clockTime()
		q.wrongBubble = q.clock == nil && hasMonotonic(t) != hasMonotonic(q.created)
		if q.wrongBubble {
			return
		}
		now = q.instant(t)
		q.checkedAt = now
		epoch := t.UnixNano() - now
		if diff := time.Duration(epoch - q.epoch); diff.Abs() > time.Millisecond { // two clocks never quite agree
			q.epoch = epoch
		}
	}
	q.now = max(q.now, now)
}

// showTime returns a Unix time in nanoseconds as users see it.
func (q *core) showTime(unix int64) time.Time {
	return time.Unix(0, unix).In(q.created.Location())
}

func (q *core) afterFunc(d time.Duration, f func()) Timer {
	if q.clock == nil {
		return time.AfterFunc(d, f)
	}
	return q.clock.AfterFunc(d, f)
}

// A ManualClock is a [Clock] that only moves when [ManualClock.Advance] is called. A zero
// ManualClock starts at midnight UTC on 2000-01-01, like the time in a [testing/synctest] bubble.
// All methods are safe for concurrent use.
type ManualClock struct {
	start time.Time // if not zero

	mu         sync.Mutex // guards the fields below
	now        int64      // nanoseconds since start
	target     int64      // where the calls of Advance will end
	timers     timeline[*manualTimer]
	lastNumber uint64 // of the latest timer
}

type manualTimer struct {
	clock *ManualClock
	due   moment
	f     func()
}

// NewManualClock returns a clock that starts at the given time.
func NewManualClock(start time.Time) *ManualClock {
	return &ManualClock{start: start.Round(0)}
}

// Now returns the clock's time.
func (c *ManualClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	start := c.start
	if start.IsZero() {
		start = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	}
	return start.Add(time.Duration(c.now))
}

// AfterFunc returns a timer that calls f once the clock has advanced by d. If d is zero or
// negative, the next call of Advance calls f.
func (c *ManualClock) AfterFunc(d time.Duration, f func()) Timer {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastNumber++
	t := &manualTimer{c, moment{c.now + max(0, min(int64(d), maxInstant)), c.lastNumber}, f}
	c.timers.insert(t.due, t)
	return t
}

// Advance moves the clock forward by d. It returns once everything due has happened, including
// delivery to waiting receives and the end of their wait times. A negative d counts as zero.
// If messages expire, Advance also calls the Logger of their Consumer or store.
//
// If you start a receive in another goroutine, first make sure that it waits: call [Queue.Stats]
// until Waiting is 1.
//
// The clock stops 146 years after its start.
func (c *ManualClock) Advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.target = min(c.target+max(0, min(int64(d), maxInstant)), maxInstant)
	for {
		next, ok := c.timers.first()
		if !ok || next.at > c.target {
			break
		}
		c.timers.remove(next.moment)
		c.now = max(c.now, next.at) // another call of Advance may be further
		c.mu.Unlock()
		next.value.f()
		c.mu.Lock()
	}
	c.now = max(c.now, c.target)
}

func (t *manualTimer) Stop() bool {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	_, pending := t.clock.timers.get(t.due)
	t.clock.timers.remove(t.due)
	return pending
}
