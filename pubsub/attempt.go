package pubsub

import (
	"context"
	"sync/atomic"
	"time"
)

// An attempt is the part of a lease that belongs to the call of its handler.
type attempt struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	parent attemptContext // of ctx

	began     instant       // when the handler began, or went on after collecting
	timeoutAt instant       // zero without a HandlerTimeout
	timeLeft  time.Duration // of the HandlerTimeout, at began
	lateEnd   instant       // replaces the end of the Grace if the handler began after it
	hurried   chan struct{} // closed when the lease is urgent; nil until a Batch needs it
	owner     *lease        // while blocked: whose handler still runs
	followers []*lease      // blocked by this handler
	overdue   bool          // timeoutAt has passed
}

func (a *attempt) init(l *lease) {
	a.parent.lease = l
	if a.timeLeft = l.run.HandlerTimeout; a.timeLeft > 0 {
		a.parent.done = make(chan struct{})
	}
	a.ctx, a.cancel = context.WithCancelCause(&a.parent)
}

// startClock starts the times of the handler.
func (l *lease) startClock(now instant) {
	l.began, l.overdue = now, false
	if l.run.HandlerTimeout > 0 {
		l.timeoutAt = now.add(l.timeLeft)
		wall := time.Now()
		l.parent.deadline.Store(new(wall.Add(l.timeoutAt.sub(l.run.instantOf(wall)))))
	}
	if stop := &l.run.stop; stop.begun && now >= stop.graceEnd && l.lateEnd == 0 {
		l.lateEnd = now.add(lateGrace)
	}
	l.enter(handling)
}

// collect stops the times of the handler while the message waits in a Batch. The result is closed
// when the message cannot wait any longer. The state must not be locked.
func (l *lease) collect() <-chan struct{} {
	now := l.run.lock()
	defer l.run.unlock()
	if l.hurried == nil {
		if l.hurried = make(chan struct{}); l.urgent {
			close(l.hurried)
		}
	}
	if !l.urgent && l.state == handling && l.ctx.Err() == nil {
		l.timeLeft -= now.sub(l.began)
		l.enter(collecting)
	}
	return l.hurried
}

// resume ends what collect has begun.
func (l *lease) resume(now instant) {
	if l.state == collecting {
		l.startClock(now)
	}
}

// leaseKey is the key of the *lease in a handler's context. A Batch finds its run through it, even
// inside other handlers.
type leaseKey struct{}

// An attemptContext ends with the HandlerTimeout. It differs from [context.WithTimeout] in that its
// deadline moves by the time that the message waits in a Batch. Its only child is attempt.ctx.
type attemptContext struct {
	lease    *lease
	deadline atomic.Pointer[time.Time]
	done     chan struct{} // nil without a HandlerTimeout
	child    func()
}

func (c *attemptContext) Deadline() (time.Time, bool) {
	if t := c.deadline.Load(); t != nil {
		return *t, true
	}
	return time.Time{}, false
}

func (c *attemptContext) Done() <-chan struct{} { return c.done }

func (c *attemptContext) Err() error {
	select {
	case <-c.done:
		return context.DeadlineExceeded
	default:
		return nil
	}
}

func (c *attemptContext) Value(key any) any {
	if key == (leaseKey{}) {
		return c.lease
	}
	return c.lease.run.ctx.Value(key)
}

// AfterFunc lets package context end the child without a goroutine for each handler.
func (c *attemptContext) AfterFunc(f func()) (stop func() bool) {
	c.child = f
	return func() bool { return false }
}

func (c *attemptContext) expire() {
	close(c.done)
	c.child()
}

// QueueName returns the name of the queue whose message a handler has. The context must be that of
// the handler, or a child of it. Otherwise, or if the queue has no name, the result is empty.
func QueueName(ctx context.Context) string {
	if l, ok := ctx.Value(leaseKey{}).(*lease); ok {
		return Describe(l.run.Queue).Name()
	}
	return ""
}
