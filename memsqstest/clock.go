package memsqstest

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/rule"
	"github.com/memsqs/memsqs/memsqstest/internal/bubble"
	"github.com/memsqs/memsqs/memsqstest/internal/watch"
)

// This file has the clock of an Endpoint, which skips time, and the waits that use it.

const (
	tick = 5 * time.Millisecond

	// grace is how long a program gets for its next call.
	grace = 50 * time.Millisecond

	// stall is how long a program can do nothing in real time. The SDKs pause for up to 20 seconds.
	stall = 25 * time.Second
)

// queueClock returns the Clock of the endpoint's queues, which is nil in real time.
func (e *Endpoint) queueClock() memsqs.Clock {
	if e.clock == nil {
		return nil
	}
	return e.clock
}

// runClock moves the clock in real time, and skips the time in which the program only waits.
func (e *Endpoint) runClock(ctx context.Context) {
	var quiet time.Duration // since a message has changed
	changes := 0
	for last := time.Now(); bubble.Sleep(ctx, tick); {
		passed := time.Since(last)
		last = last.Add(passed)
		e.clock.Advance(passed)
		quiet += min(passed, 4*tick) // on a busy machine, the program has not had that time either
		n := e.changeCount()
		if n != changes || e.handlerRuns() || e.skip(quiet) {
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
		if q.endpoint == e && (stats.Waiting > 0 || q.watch.Log.CallSummary().Asks) {
			if next := q.Explain().Next; next.ID != "" {
				due = append(due, next.InvisibleUntil)
			}
		}
	}
	if len(due) > 0 {
		e.advance(slices.MinFunc(due, time.Time.Compare).Sub(e.clock.Now()), "the program waits for a hidden message")
	}
	return len(due) > 0
}

// advance skips time, and says so in the logs.
func (e *Endpoint) advance(d time.Duration, reason string) {
	if d <= 0 {
		return
	}
	for _, q := range e.allQueues() {
		if q.endpoint != e {
			continue
		}
		for _, l := range watch.Logs(q) {
			l.Skipped.Store(true)
			l.Note("the clock skips %s, because %s", watch.Short(d), reason)
		}
	}
	e.clock.Advance(d)
}

// endPolls skips the wait time of all long polls, and reports whether it has ended any.
func (e *Endpoint) endPolls() bool {
	if e.clock == nil {
		return false
	}
	polls := slices.ContainsFunc(e.allQueues(), func(q *Queue) bool { return q.Stats().Waiting > 0 })
	if polls {
		e.advance(rule.MaxWaitTime, "the program must get out of its long poll")
	}
	return polls
}

func (e *Endpoint) changeCount() (n int) {
	for _, q := range e.allQueues() {
		n += q.watch.Log.ChangeCount()
	}
	return n
}

// handlerRuns reports whether a handler of the checker or of RunLambda is running.
func (e *Endpoint) handlerRuns() bool {
	if e.handlers.Load() > 0 {
		return true
	}
	hasHandlers := func(l *watch.Log) bool { return l.Handlers.Load() > 0 }
	return slices.ContainsFunc(e.allQueues(), func(q *Queue) bool {
		return q.endpoint == e && slices.ContainsFunc(watch.Logs(q), hasHandlers)
	})
}

// waitForProgram is wait for work that the program does in real time. A skip of the clock does not
// bring that work nearer, so waitForProgram does not give up before realTime has passed too.
func (e *Endpoint) waitForProgram(t testing.TB, onClock, realTime time.Duration, done func() bool) bool {
	start := time.Now()
	return e.wait(t, onClock, done) || waitInRealTime(realTime-time.Since(start), done)
}

// wait waits until done returns true, and reports whether it did so in the given time on the clock.
func (e *Endpoint) wait(t testing.TB, within time.Duration, done func() bool) bool {
	if e.clock == nil {
		return waitInRealTime(within, done)
	}
	start, changed, changes := e.clock.Now(), time.Now(), 0
	for !done() {
		n := e.changeCount()
		if n != changes || e.handlerRuns() {
			changes, changed = n, time.Now()
		}
		if e.clock.Now().Sub(start) > within {
			return false
		}
		limit := stall + time.Duration(e.handlerTime.Load())
		if time.Since(changed) > limit {
			t.Logf("no message has changed for %v of real time, so the test does not wait any longer", limit)
			return false
		}
		time.Sleep(tick)
	}
	return true
}

func waitInRealTime(within time.Duration, done func() bool) bool {
	for start := time.Now(); !done(); time.Sleep(tick) {
		if time.Since(start) > within {
			return done()
		}
	}
	return true
}

// holdClock keeps the queue's clock from skipping until release is called.
func (q *Queue) holdClock() (release func()) {
	q.watch.Log.Handlers.Add(1)
	return func() { q.watch.Log.Handlers.Add(-1) }
}
