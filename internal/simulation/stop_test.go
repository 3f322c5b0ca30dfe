package simulation

import (
	"context"
	"testing/synctest"
	"time"
)

// A stopRecord serves the check that a Consumer decides on no receive after its context is done.
//
// A receive that was decided on just before the cancel can reach the queue after it. So the check
// needs a quiet stop: one that begins when all goroutines are blocked, and all such receives have
// therefore reached the queue.
type stopRecord struct {
	cancels chan context.CancelFunc // a working handler takes the function from here, and calls it

	// w.mu guards the fields below.
	quiet      bool            // a quiet stop has begun
	waiting    int             // how many receives were waiting in the queue at that moment
	attemptIDs map[string]bool // of the receives so far
}

func newStopRecord() stopRecord {
	return stopRecord{cancels: make(chan context.CancelFunc), attemptIDs: make(map[string]bool)}
}

func (l *life) beginQuietStop() {
	synctest.Wait()
	waiting := l.w.queue.Stats().Waiting
	synctest.Wait() // Stats can have woken a receive.
	l.record(func() {
		l.stopping.quiet = true
		l.stopping.waiting = waiting
	})
}

// stop lets a handler call cancel, if the life has that setting and a handler is working.
// Otherwise it calls cancel itself.
func (l *life) stop(cancel context.CancelFunc) {
	if l.handlerStops {
		select {
		case l.stopping.cancels <- cancel:
			l.record(func() { l.w.meet("a handler cancels the context of Run (%s)", l.w.kind) })
			return
		default:
		}
	}
	cancel()
}

// work is like sleep, but it also ends after it has called a function from cancels, which stands for
// a handler that cancels the context of Run.
func work(done <-chan struct{}, cancels <-chan context.CancelFunc, d time.Duration) bool {
	if d <= 0 {
		return true
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-done:
		return false
	case cancel := <-cancels:
		cancel()
	case <-timer.C:
	}
	return true
}

// checkReceiveCall checks a receive that passes the network. After a quiet stop, it must be the
// repetition of a FIFO receive.
func (l *life) checkReceiveCall(attemptID string) {
	l.record(func() {
		s := &l.stopping
		repeats := attemptID != "" && s.attemptIDs[attemptID]
		s.attemptIDs[attemptID] = true
		switch {
		case s.quiet && repeats:
			l.w.meet("a FIFO receive is repeated after the stop")
		case s.quiet:
			l.w.broken(5, "a new receive began at %v, after the stop at %v", l.w.now(), l.stopped)
		}
	})
}

// checkTaken checks a receive of m from a queue without a wrapper, whose calls the record cannot
// see. After a quiet stop, only a receive that was already waiting may take m. w.mu must be held.
func (l *life) checkTaken(m *message) {
	unwrapped := l.w.kind == direct || l.w.kind == file
	if unwrapped && l.stopping.quiet && l.stopping.waiting == 0 {
		l.w.broken(5, "m%d was received at %v, after the stop at %v", m.number, l.w.now(), l.stopped)
	}
}
