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

// This file has the clock of an Endpoint, which skips idle time, and the functions that wait on
// that clock.

const (
	// tick is how often the clock advances, and how often a wait checks its condition.
	tick = 5 * time.Millisecond

	// grace is how long a closing endpoint waits for the program's last calls.
	grace = 50 * time.Millisecond

	// stall is how much real time may pass without progress before a wait gives up. It is longer
	// than the SDKs' pause between retries, which is up to 20 seconds.
	stall = 25 * time.Second
)

// queueClock returns the Clock for the endpoint's queues, or nil if they use real time.
func (e *Endpoint) queueClock() memsqs.Clock {
	if e.clock == nil {
		return nil
	}
	return e.clock
}

// runClock advances the clock along with real time until ctx is done. It also skips ahead when the
// program is only waiting for a hidden message.
func (e *Endpoint) runClock(ctx context.Context) {
	var quiet time.Duration // how long no message has changed, no handler has run and no skip has occurred
	changes := 0
	for last := time.Now(); bubble.Sleep(ctx, tick); {
		passed := time.Since(last)
		last = last.Add(passed)
		e.clock.Advance(passed)
		// Count only part of a late tick: if the machine was too busy to run this loop, the program
		// has probably not run either.
		quiet += min(passed, 4*tick)
		n := e.changeCount()
		if n != changes || e.handlerRuns() || e.skip(quiet) {
			changes = n
			quiet = 0
		}
	}
}

// skip advances the clock to the time when the next hidden message becomes visible, if the program
// is polling that message's queue. It reports whether there was such a message.
//
// The parameter quiet is the time since the last activity. The clock skips only once that time
// reaches a quarter of HandlerTime, or the whole HandlerTime if a message is in flight.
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

// advance moves the clock forward by d, and notes the skip and its reason in the queues' logs.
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

// endPolls ends all long polls by advancing the clock by the longest possible wait time. It reports
// whether it has ended any. On an endpoint that uses real time, it does nothing.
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

// waitForProgram first calls e.wait with the limit onClock. If that gives up, it keeps waiting
// until realTime has passed in real time. Use it to wait for the program's own work, because a skip
// of the clock does not speed that work up.
func (e *Endpoint) waitForProgram(t testing.TB, onClock, realTime time.Duration, done func() bool) bool {
	start := time.Now()
	return e.wait(t, onClock, done) || waitInRealTime(realTime-time.Since(start), done)
}

// wait waits until done returns true, and reports whether that happened within the given time on
// the endpoint's clock. If that clock can skip, wait also gives up when the program stalls.
func (e *Endpoint) wait(t testing.TB, within time.Duration, done func() bool) bool {
	if e.clock == nil {
		return waitInRealTime(within, done)
	}
	start := e.clock.Now()
	changed := time.Now()
	changes := 0
	for !done() {
		n := e.changeCount()
		if n != changes || e.handlerRuns() {
			changes = n
			changed = time.Now()
		}
		if e.clock.Now().Sub(start) > within {
			return false
		}
		limit := stall + time.Duration(e.handlerTime.Load())
		if time.Since(changed) > limit {
			t.Logf("no message has changed for %v of real time, so the test does not wait any longer; "+
				"if a handler is slow, or stops at a breakpoint, raise ServeOptions.HandlerTime", limit)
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

// holdClock keeps an endpoint from skipping time on the queue's clock until release is called.
func (q *Queue) holdClock() (release func()) {
	q.watch.Log.Handlers.Add(1)
	return func() { q.watch.Log.Handlers.Add(-1) }
}
