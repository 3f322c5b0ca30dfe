package pubsub

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"time"
)

// handlers starts a handler for each message, and passes its result on.
//
// A message that cannot start keeps its lease and waits. Giving it back would use up a receive.
type handlers struct {
	run     *run
	most    int // never changes
	busy    int
	waiting []*lease
	lastEnd instant // of an attempt

	typical time.Duration // how long handlers take
	warnAge time.Duration // warn of a handler that has run for so long
	watchAt instant       // when to look for one
}

// key returns what only one handler of a Consumer can have at a time.
func (l *lease) key() string {
	if l.GroupID != "" && (l.run.receiver.fifo || l.SequenceNumber != "") {
		return l.GroupID
	}
	return l.ID
}

func (h *handlers) advance(now instant) (next instant) {
	if len(h.waiting) > 0 {
		next = h.startWaiting(now)
	}
	if h.busy == 0 {
		return next
	}
	if now >= h.watchAt {
		h.watch(now)
	}
	return earliest(next, h.watchAt)
}

// startWaiting starts the handlers that can start, and returns when the throttle allows more.
func (h *handlers) startWaiting(now instant) (next instant) {
	r := h.run
	h.waiting = slices.DeleteFunc(h.waiting, func(l *lease) bool {
		if l.state != waiting {
			return true
		}
		if owner := r.owners[l.key()]; owner != nil {
			l.follow(owner)
			return true
		}
		allowed, more := r.throttle.allowance(r.Rate, now)
		if h.busy == h.most || allowed <= 0 && !l.urgent {
			next = more
			return false
		}
		h.start(l, now)
		return true
	})
	return next
}

// follow makes l wait until the handler of owner has returned.
func (l *lease) follow(owner *lease) {
	owner.followers = append(slices.DeleteFunc(owner.followers, func(f *lease) bool { return f.state != blocked }), l)
	l.owner, l.timeoutAt, l.overdue = owner, 0, false
	if l.ID == owner.ID && owner.state != collecting {
		l.timeoutAt = owner.timeoutAt // after that, other receivers get their chance
	}
	if l.ID == owner.ID {
		l.lateEnd = owner.lateEnd // or each duplicate would prolong a stop
	}
	l.enter(blocked)
}

func (h *handlers) start(l *lease, now instant) {
	r := h.run
	h.busy++
	if r.owners == nil {
		r.owners = make(map[string]*lease)
	}
	if key := l.key(); key != "" { // a user's own queue may have no ids
		r.owners[key] = l
	}
	r.throttle.started(r.Rate, now)
	l.startClock(now)
	r.pool.start(func() { h.handle(l) })
}

var errExit = errors.New("pubsub: the handler has ended its goroutine")

// handle calls the handler. The state must not be locked.
func (h *handlers) handle(l *lease) {
	r, began := h.run, l.began
	err := errExit
	var f *failure
	// Both run even if the handler or a hook calls runtime.Goexit.
	defer func() {
		l.cancel(nil)
		now := r.lock()
		defer r.unlock()
		h.returned(l, f, now)
	}()
	defer func() {
		if v := recover(); v != nil {
			err = &PanicError{Value: v, Stack: debug.Stack()}
		}
		if err != nil {
			err = unwrappable(err)
			f = &failure{err: err, stopped: errors.Is(context.Cause(l.ctx), ErrStopped)}
			if p, ok := errors.AsType[*PanicError](err); ok {
				r.log(slog.LevelError, "handler panicked", l, "panic", p.Value, "stack", string(p.Stack))
			} else {
				r.log(slog.LevelWarn, "handler failed", l, "error", err)
			}
			if r.Hooks.Failed != nil {
				r.Hooks.Failed(*l.Message, err, r.clock().sub(began))
			}
		}
		if r.Hooks.Handled != nil {
			r.Hooks.Handled(*l.Message, err, r.clock().sub(began))
		}
	}()
	err = r.Handler(l.ctx, *l.Message)
}

// unwrappable returns err, or the panic of package errors if err has a nil pointer at some depth.
func unwrappable(err error) (safe error) {
	defer func() {
		if v := recover(); v != nil {
			safe = &PanicError{Value: v, Stack: debug.Stack()}
		}
	}()
	_ = errors.Is(err, errExit) // visits all errors in err
	return err
}

// returned notes that a handler has returned. f is nil if it has succeeded.
func (h *handlers) returned(l *lease, f *failure, now instant) {
	r := h.run
	h.busy--
	h.lastEnd = now
	h.typical += (now.sub(l.began) - h.typical) / 16
	delete(r.owners, l.key())
	for _, next := range l.followers {
		if next.state == blocked {
			next.owner = nil
			next.enter(waiting)
			next.run.handlers.waiting = append(next.run.handlers.waiting, next)
		}
	}
	switch {
	case l.state != handling && l.state != collecting: // the result comes too late
	case f == nil:
		l.deleteLater()
	default:
		r.policy.fail(l, f)
	}
}

// watch warns of a handler that runs far longer than others, less and less often.
func (h *handlers) watch(now instant) {
	r := h.run
	h.watchAt = now.add(time.Minute)
	var oldest *lease
	var age time.Duration
	for _, l := range r.owners {
		if l.run == r && l.state != collecting && now.sub(l.began) > age {
			oldest, age = l, now.sub(l.began)
		}
	}
	switch busy := h.busy; {
	case age < time.Minute || age < 10*h.typical:
		h.warnAge = time.Minute
	case age >= h.warnAge:
		h.warnAge = 2 * age
		r.report(func() {
			r.log(slog.LevelWarn, "handler runs far longer than others", oldest, "age", age, "busy", busy, "of", h.most)
		})
	}
}

// A PanicError is the error of a handler that panicked.
type PanicError struct {
	Value any    // the value of the panic
	Stack []byte // as [debug.Stack] returns it
}

func (e *PanicError) Error() string { return fmt.Sprintf("pubsub: the handler panicked: %v", e.Value) }

// Unwrap returns Value if it is an error.
func (e *PanicError) Unwrap() error {
	err, _ := e.Value.(error)
	return err
}
