package pubsub

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"
)

// A run is a call of Run or Drain. Its parts own their state, and each has its own file:
//
//	receive.go     when to receive, and how much       promises 2 and 7
//	lease.go       a message and all its deadlines     promise 4
//	handler.go     starts and ends handlers            promises 1, 2 and 6
//	attempt.go     the context and times of a handler  promise 4
//	throttle.go    Pause and Rate
//	batch.go       one call for many messages          promise 1
//	failure.go     what follows a failed attempt       promise 3
//	deadletter.go  makes dead letters                  promise 3
//	settle.go      deletes, renews and releases
//	calls.go       batches and repeats those calls     promise 7
//	stop.go        ends a run                          promise 5
//	drain.go       knows when nothing is left          promise 5
//
// Promise 8 is in send.go and order.go.
//
// Consumer.mu guards all parts, and their methods need it unless they say otherwise. Handlers,
// hooks and calls to a queue run without it.
//
// Each change of the state ends with unlock, which calls advance. So no part sets a timer or needs
// to know what follows from a change.
type run struct {
	*Consumer
	ctx  context.Context // has the values of Run's context; never done
	pool *pool

	receiver                      receiver
	leases                        leases
	handlers                      handlers
	policy                        policy
	deletes, changes, deadLetters caller
	stop                          stopper
	drain                         *drainer // nil unless Drain

	timer   *time.Timer
	wakeAt  instant  // when timer fires; zero if it is not set
	reports []func() // calls of hooks and the logger, for unlock
}

func (c *Consumer) run(ctx context.Context, drain *drainer) error {
	if err := c.check(ctx); err != nil {
		return err
	}
	r := &run{Consumer: c, ctx: context.WithoutCancel(ctx), pool: newPool(), drain: drain, timer: time.NewTimer(time.Hour)}
	defer r.timer.Stop()
	r.stop.init(r)
	r.receiver.init(r)
	r.leases.init(c)
	r.handlers = handlers{run: r, most: cmp.Or(c.Concurrency, 10), warnAge: time.Minute}
	r.policy.run = r
	r.deletes.init(r, maxBatchEntries, r.delete)
	r.changes.init(r, maxBatchEntries, r.change)
	r.deadLetters.init(r, 1, r.deadLetter)

	c.mu.Lock()
	now := c.readClock()
	c.runs = append(c.runs, r)
	for done := ctx.Done(); !r.stop.finished; now = r.lock() {
		if ctx.Err() != nil {
			done = nil
			r.stop.begin(now)
		}
		r.wakeAt = 0
		r.wake(now)
		r.wakeOthers(now)
		c.mu.Unlock()
		select {
		case <-done:
		case <-r.timer.C:
		case <-r.stop.calls.Done():
		}
	}
	c.runs = slices.DeleteFunc(c.runs, func(other *run) bool { return other == r })
	r.wakeOthers(now)
	c.mu.Unlock()

	r.stop.wait()
	if r.stop.err == nil && drain != nil && !drain.done {
		return ctx.Err()
	}
	return r.stop.err
}

// advance lets each part do what has become possible or due. Each part returns when it next has
// something to do, and advance sets the timer.
func (r *run) advance(now instant) {
	if r.stop.finished {
		return
	}
	r.leases.advance(now) // no handler may start with a lease that has ended
	next := r.drain.advance(r, now)
	next = earliest(next, r.handlers.advance(now))
	next = earliest(next, r.leases.advance(now))
	next = earliest(next, r.receiver.advance(now))
	next = earliest(next, r.deletes.advance(now))
	next = earliest(next, r.changes.advance(now))
	next = earliest(next, r.deadLetters.advance(now))
	next = earliest(next, r.stop.advance(now))
	if next != 0 && (r.wakeAt == 0 || next < r.wakeAt) {
		r.wakeAt = next
		r.timer.Reset(next.sub(now))
	}
}

// lock locks the state and returns the time.
func (r *run) lock() instant {
	now := r.clock()
	r.mu.Lock()
	r.now = max(r.now, now)
	return r.now
}

// unlock advances the run, unlocks the state, and then calls hooks.
func (r *run) unlock() {
	r.advance(r.now)
	r.wakeOthers(r.now)
	reports := r.reports
	r.reports = nil
	r.mu.Unlock()
	for _, report := range reports {
		report()
	}
}

// wake advances the run for a goroutine that must not wait for its hooks.
func (r *run) wake(now instant) {
	r.advance(now)
	for _, report := range r.reports {
		r.pool.start(report)
	}
	r.reports = nil
}

// wakeOthers advances the runs of the same Consumer that may have waited for this one.
func (r *run) wakeOthers(now instant) {
	for _, other := range r.runs {
		if other != r && (r.Rate.Messages > 0 || len(other.handlers.waiting) > 0) {
			other.wake(now)
		}
	}
}

// report calls f when the state is unlocked. A run that has finished reports nothing.
func (r *run) report(f func()) {
	if !r.stop.finished {
		r.reports = append(r.reports, f)
	}
}

// reportQueueError reports a failed call.
func (r *run) reportQueueError(level slog.Level, what string, err error, pause time.Duration) {
	r.report(func() {
		r.logger().Log(r.ctx, level, "pubsub: "+what, "error", err, "pause", pause)
		if r.Hooks.QueueError != nil {
			r.Hooks.QueueError(err, pause)
		}
	})
}

func (r *run) maxCalls() int { return cmp.Or(r.MaxCalls, 100) }

func (r *run) logger() *slog.Logger { return cmp.Or(r.Logger, slog.Default()) }

// log logs something about a message, but never its body. The state must not be locked.
func (r *run) log(level slog.Level, what string, l *lease, args ...any) {
	args = append(args, "message", l.ID, "group", l.GroupID, "receives", l.ReceiveCount)
	r.logger().Log(r.ctx, level, "pubsub: "+what, args...)
}
