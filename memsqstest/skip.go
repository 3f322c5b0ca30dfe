package memsqstest

import (
	"context"
	"slices"
	"time"
)

// This file has the time of an Endpoint.

const (
	tick = 5 * time.Millisecond

	// grace is how long a program gets for its next call.
	grace = 50 * time.Millisecond

	// stall is how long a program can do nothing in real time. The SDKs pause for up to 20 seconds.
	stall = 25 * time.Second
)

// runClock moves the clock in real time, and skips the time in which the program only waits.
func (e *Endpoint) runClock(ctx context.Context) {
	var quiet time.Duration // since a message has changed
	changes := 0
	for last := time.Now(); sleep(ctx, tick); {
		passed := time.Since(last)
		last = last.Add(passed)
		e.clock.Advance(passed)
		quiet += min(passed, 4*tick) // on a busy machine, the program has not had that time either
		if n := e.changeCount(); n != changes || e.handlers.Load() > 0 || e.skip(quiet) {
			changes, quiet = n, 0
		}
	}
}

// skip moves the clock to the next message for which the program waits, if there is one and if the
// queues have been quiet for long enough. It reports whether it has moved the clock.
func (e *Endpoint) skip(quiet time.Duration) bool {
	handlerTime := time.Duration(e.handlerTime.Load())
	if quiet < handlerTime/4 {
		return false
	}
	var due []time.Time
	for _, q := range e.allQueues() {
		stats := q.Stats()
		if stats.InFlight > 0 && quiet < handlerTime {
			return false
		}
		if q.endpoint == e && (stats.Waiting > 0 || q.log.callSummary().asks) {
			if next := q.Explain().Next; next.ID != "" {
				due = append(due, next.InvisibleUntil)
			}
		}
	}
	if len(due) > 0 {
		e.clock.Advance(slices.MinFunc(due, time.Time.Compare).Sub(e.clock.Now()))
	}
	return len(due) > 0
}

// endPolls skips the wait time of all long polls, and reports whether there were any.
func (e *Endpoint) endPolls() bool {
	polls := slices.ContainsFunc(e.allQueues(), func(q *Queue) bool { return q.Stats().Waiting > 0 })
	if polls {
		e.clock.Advance(20 * time.Second)
	}
	return polls
}

func (e *Endpoint) changeCount() (n int) {
	for _, q := range e.allQueues() {
		n += q.log.changeCount()
	}
	return n
}

// wait waits until done returns true, and reports whether it did so in the given time on the clock.
func (e *Endpoint) wait(within time.Duration, done func() bool) bool {
	start, changed, changes := e.clock.Now(), time.Now(), 0
	for !done() {
		if n := e.changeCount(); n != changes || e.handlers.Load() > 0 {
			changes, changed = n, time.Now()
		}
		if e.clock.Now().Sub(start) > within {
			return false
		}
		if limit := stall + time.Duration(e.handlerTime.Load()); time.Since(changed) > limit {
			e.t.Logf("no message has changed for %v of real time, so the test does not wait any longer", limit)
			return false
		}
		time.Sleep(tick)
	}
	return true
}

// holdClock keeps the queue's clock from skipping until release is called.
func (q *Queue) holdClock() (release func()) {
	if q.endpoint == nil {
		return func() {}
	}
	q.endpoint.handlers.Add(1)
	return func() { q.endpoint.handlers.Add(-1) }
}

// sleep waits for d. It returns false if ctx is done first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
