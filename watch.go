package memsqs

import (
	"context"
	"slices"
	"sync"
	"time"
	"weak"

	"github.com/memsqs/memsqs/internal/engine"
)

// With these names, an embedded field is not exported.
type (
	link   = engine.Link
	linked = engine.Linked
)

const (
	reportDelay    = time.Second // so that one report covers messages that were sent together
	reportInterval = time.Minute // the least time between two reports
)

// A watch has what packages pubsub and durable want to know of a queue. While it is active, a timer
// removes expired messages and reports them.
type watch struct {
	reporters []*expiryReporter // the last one gets the reports
	store     *expiryReporter   // the first of them, if the queue has an expiryLogger
	removals  []chan struct{}   // closed when a message leaves the queue

	unreported int   // expired messages
	reportAt   int64 // the earliest time of the next report

	timer    Timer // or nil
	timerAt  int64
	inBubble bool // the timer was set in a synctest bubble
}

func (w *watch) active() bool { return len(w.reporters) > 0 || len(w.removals) > 0 }

// noteRemoval ends the calls of AwaitRemoval.
func (w *watch) noteRemoval() {
	if len(w.removals) == 0 {
		return
	}
	for _, removed := range w.removals {
		close(removed)
	}
	w.removals = nil
}

// noteExpiry counts an expired message for the next report.
func (w *watch) noteExpiry(now int64) {
	if w.unreported == 0 {
		w.reportAt = max(w.reportAt, now+int64(reportDelay))
	}
	w.unreported++
}

func (w *watch) stopTimer() {
	// A store can outlive the bubble of its queue. Stopping the timer would then end the program.
	if w.timer != nil && (!w.inBubble || inBubble()) {
		w.timer.Stop()
	}
	w.timer = nil
}

func inBubble() bool { return !hasMonotonic(time.Now()) }

// An expiryReporter gets the number of expired messages.
type expiryReporter struct {
	report  func(messages int, retention time.Duration)
	calling sync.RWMutex // held for reading during a call of report
}

// A watcher is the [engine.Watcher] of a queue. Methods of core would become part of the public API.
type watcher struct{ q *core }

func (w watcher) ReportExpiry(report func(messages int, retention time.Duration)) (stop func()) {
	q, r := w.q, &expiryReporter{report: report}
	q.lock()
	q.watch.reporters = append(q.watch.reporters, r)
	q.setWatchTimer()
	q.unlock()

	return func() {
		q.lockUpToDate()
		q.endReportsAndUnlock(r)
	}
}

func (w watcher) AwaitRemoval(ctx context.Context, messages int) {
	q := w.q
	if q.lockOpen(ctx) != nil {
		return
	}
	if q.all.len() != messages {
		q.unlock()
		return
	}
	removed := make(chan struct{})
	q.watch.removals = append(q.watch.removals, removed)
	q.setWatchTimer()
	q.unlock()

	select {
	case <-removed:
	case <-ctx.Done():
		q.lock()
		q.watch.removals = slices.DeleteFunc(q.watch.removals, func(other chan struct{}) bool { return other == removed })
		q.setWatchTimer()
		q.unlock()
	}
}

// An expiryLogger is the journal of package durable. Package durable is a module of its own, so it
// must not import package engine.
type expiryLogger interface {
	Syncer
	LogExpiry(queue string, messages int, retention time.Duration)
}

// reportToStore makes a new queue report to its expiryLogger, if it has one, until the queue is
// closed. q.mu must be held.
func (q *core) reportToStore() {
	name := q.config().Name
	for _, j := range q.config().Journals {
		if store, ok := j.(expiryLogger); ok {
			report := func(messages int, retention time.Duration) { store.LogExpiry(name, messages, retention) }
			q.watch.store = &expiryReporter{report: report}
			q.watch.reporters = append(q.watch.reporters, q.watch.store)
			q.setWatchTimer()
			return
		}
	}
}

// endReportsAndUnlock gives r its last report, after any that is under way. It removes r
// before it unlocks the queue, so no further report can start. q.mu must be held.
func (q *core) endReportsAndUnlock(r *expiryReporter) {
	q.watch.reporters = slices.DeleteFunc(q.watch.reporters, func(other *expiryReporter) bool { return other == r })
	rest := q.takeUnreported()
	q.setWatchTimer()
	q.unlock()

	r.calling.Lock()
	defer r.calling.Unlock()
	if rest > 0 {
		r.report(rest, q.config().Retention)
	}
}

// takeUnreported returns the number of expired messages for a report. q.mu must be held.
func (q *core) takeUnreported() int {
	n := q.watch.unreported
	if n > 0 {
		q.watch.unreported = 0
		q.watch.reportAt = q.now + int64(reportInterval)
	}
	return n
}

// setWatchTimer makes sure that the timer fires when the next message expires or a report is due.
// Without watchers, there is no timer. q.mu must be held.
func (q *core) setWatchTimer() {
	w := &q.watch
	if !w.active() {
		w.stopTimer()
		return
	}
	if oldest, ok := q.all.first(); ok && q.opened.Load() {
		q.watchBy(oldest.at + int64(q.config().Retention))
	}
	if w.unreported > 0 && len(w.reporters) > 0 {
		q.watchBy(w.reportAt)
	}
}

// watchBy makes the timer fire at the given time or earlier. A timer that fires too early does no
// harm, so a busy queue rarely sets one. q.mu must be held.
func (q *core) watchBy(at int64) {
	w := &q.watch
	soonEnough := w.timer != nil && w.timerAt <= at
	if soonEnough || q.wrongBubble {
		return
	}
	queue := weak.Make(q) // the timer must not keep a forgotten store in memory
	fire := func() {
		if q := queue.Value(); q != nil {
			q.onWatchTimer()
		}
	}
	for range 2 { // once more if a test has moved the clock meanwhile; see setTimer
		w.stopTimer()
		before := q.age()
		w.timer = q.afterFunc(time.Duration(at-before), fire)
		w.timerAt = at
		w.inBubble = inBubble()
		if q.age()-before < int64(time.Millisecond) {
			return
		}
	}
}

// onWatchTimer removes expired messages, and reports them if that is due.
func (q *core) onWatchTimer() {
	w := &q.watch
	q.lockUpToDate()
	var r *expiryReporter
	expired := 0
	if len(w.reporters) > 0 && w.reportAt <= q.now {
		r = w.reporters[len(w.reporters)-1]
		r.calling.RLock()
		defer r.calling.RUnlock()
		expired = q.takeUnreported()
	}
	w.stopTimer()
	q.setWatchTimer()
	q.unlock()
	if expired > 0 {
		r.report(expired, q.config().Retention)
	}
}
