package memsqs

import (
	"sync"
	"time"
)

// A Clock tells a queue the time. A queue without a Clock uses package time, which also works in a
// [testing/synctest] bubble. Use a [ManualClock] for tests that cannot run in a bubble.
//
// A queue calls its clock from many goroutines, and sometimes while the queue is locked. So a clock
// must be safe for concurrent use, and must not call the queue.
//
// If Now goes back, the queue's time stands still until Now has caught up.
type Clock interface {
	// Now returns the current time.
	Now() time.Time
	// AfterFunc returns a timer that calls f after d. Even if d is 0, AfterFunc must return before
	// f is called.
	AfterFunc(d time.Duration, f func()) Timer
}

// A Timer is the result of [Clock].AfterFunc. A [*time.Timer] is a Timer.
type Timer interface {
	// Stop prevents the call of the timer's function. It returns false if the function has already
	// been called, or if the timer was already stopped.
	Stop() bool
}

// clockTime returns the time on the queue's clock.
func (q *core) clockTime() time.Time {
	if q.clock == nil {
		return time.Now()
	}
	return q.clock.Now()
}

// instant converts t to the queue's own time, which is in nanoseconds since the queue was created.
// Times from package time have a monotonic reading, so a change of the system's clock does not
// affect the result.
func (q *core) instant(t time.Time) int64 {
	return max(min(int64(t.Sub(q.created)), maxInstant), -maxInstant)
}

// maxInstant is the largest instant, about 146 years. The sum of two instants cannot overflow.
const maxInstant = 1<<62 - 1

// hasMonotonic reports whether t has a monotonic reading. The result of time.Now has one, except in
// a synctest bubble.
func hasMonotonic(t time.Time) bool { return t != t.Round(0) }

// age returns how long ago the queue was created. With package time, it reads only the monotonic
// clock, so the call takes half as long as q.instant(time.Now()).
func (q *core) age() int64 {
	if q.clock == nil {
		return int64(time.Since(q.created))
	}
	return q.instant(q.clock.Now())
}

// setTime advances q.now to the given result of q.age. q.now never goes back.
//
// Timeouts depend on q.now, which follows the monotonic clock. But users see times on the wall
// clock, which can be corrected, and which keeps running while the machine sleeps. So setTime reads
// the wall clock and adjusts q.epoch, unless it has done so in the last millisecond.
//
// Reading the wall clock also updates q.wrongBubble. A call from the wrong side of a synctest
// bubble always causes that read, because the caller's time is years away from q.checkedAt. q.mu
// must be held.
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
		// Ignore jitter between the wall clock and the monotonic clock.
		if diff := time.Duration(epoch - q.epoch); diff.Abs() > time.Millisecond {
			q.epoch = epoch
		}
	}
	q.now = max(q.now, now)
}

// showTime converts a Unix time in nanoseconds to a time.Time in the location of the queue's clock.
func (q *core) showTime(unix int64) time.Time {
	return time.Unix(0, unix).In(q.created.Location())
}

func (q *core) afterFunc(d time.Duration, f func()) Timer {
	if q.clock == nil {
		return time.AfterFunc(d, f)
	}
	return q.clock.AfterFunc(d, f)
}

// clockJitter is how far the clock may move while a timer is being set. A clock that follows real
// time always moves a little, so only a larger step counts as a test's call of Advance.
const clockJitter = int64(time.Millisecond)

// overdue reports whether the queue's Clock has reached the time at between the two readings seen
// and now. A timer for that time would not fire until the next call of ManualClock.Advance.
func (q *core) overdue(at, seen, now int64) bool { return q.clock != nil && seen < at && at <= now }

// afterFuncAt returns a timer that calls f at the given time, even if a test advances the clock
// meanwhile. The parameter seen is the reading of the clock on which the caller has based that time.
func (q *core) afterFuncAt(at, seen int64, f func()) Timer {
	for retried := false; ; retried = true {
		before := q.age()
		timer := q.afterFunc(time.Duration(at-before), f)
		now := q.age()
		overdue := q.overdue(at, seen, now)
		late := now-before >= clockJitter // the duration counts from the call of afterFunc
		replace := overdue || late && !retried
		if !replace || !timer.Stop() {
			return timer
		}
		if overdue {
			return time.AfterFunc(0, f)
		}
	}
}

// A ManualClock is a [Clock] that only moves when [ManualClock.Advance] is called. A zero
// ManualClock starts at midnight UTC on 2000-01-01, like the time in a [testing/synctest] bubble.
// All methods are safe for concurrent use.
type ManualClock struct {
	start time.Time // zero means 2000-01-01

	mu         sync.Mutex // guards the fields below
	now        int64      // nanoseconds since start
	target     int64      // the value that c.now will have when all running calls of Advance have returned
	timers     timeline[*manualTimer]
	lastNumber uint64 // the serial number of the latest timer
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

// Advance moves the clock forward by d; a negative d counts as zero. It returns when everything
// that is due has happened: for example, waiting receives have got their messages or have timed
// out. If messages expire, Advance also calls the Logger of their Consumer or store.
//
// If you start a receive in another goroutine, make sure that it is waiting before you call
// Advance: poll [Queue.Stats] until Waiting is 1.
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
		c.now = max(c.now, next.at) // a concurrent Advance may have moved the clock further already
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
