package pubsub

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"
)

// These times can follow each other after the Grace. The documentation promises their sum.
const (
	answerTime = time.Second     // for a new receive, whose answer may be on its way
	lateGrace  = time.Second     // for a handler that starts when the Grace is over
	settleTime = 3 * time.Second // for the last deletes, releases and dead letters
	cancelTime = time.Second     // for cancelled calls to return
)

// A stopper ends a run: it waits for the handlers, but only a limited time for the queues.
type stopper struct {
	run         *run
	calls       context.Context // of all calls to queues; done when the run has finished
	cancelCalls context.CancelFunc

	begun    bool
	began    instant
	graceEnd instant
	finished bool
	err      error // the refusal that ended the run
}

func (s *stopper) init(r *run) {
	s.run = r
	s.calls, s.cancelCalls = context.WithCancel(r.ctx)
}

// begin makes the run finish as soon as its messages have been handled.
func (s *stopper) begin(now instant) {
	if !s.begun {
		s.begun, s.began = true, now
		s.graceEnd = now.add(max(0, cmp.Or(s.run.Grace, 20*time.Second)))
		for _, l := range s.run.leases.list {
			l.schedule()
		}
	}
}

// abort ends a run whose queue refuses calls.
func (s *stopper) abort(err error, now instant) {
	if s.err != nil || s.finished {
		return
	}
	s.err = err
	s.begin(now)
	s.run.reportQueueError(slog.LevelError, "the queue refuses calls, so the Consumer stops", err, 0)
	s.run.leases.loseAll(err)
}

// deadline returns when the run gives up its calls, or zero if that is not known yet.
func (s *stopper) deadline() instant {
	if !s.begun || s.run.handlers.busy > 0 {
		return 0
	}
	return max(s.graceEnd, s.run.handlers.lastEnd).add(settleTime)
}

var errOutOfTime = errors.New("the Consumer has stopped before it could delete or release the message")

func (s *stopper) advance(now instant) instant {
	r, end := s.run, s.deadline()
	if end == 0 || now < end && (len(r.leases.list) > 0 || r.receiver.asked > 0) {
		return end
	}
	// A handler of another run can ignore its context, too.
	if slices.ContainsFunc(r.leases.list, func(l *lease) bool { return l.state == blocked && l.owner.ctx.Err() != nil }) {
		return 0
	}
	r.leases.loseAll(errOutOfTime)
	s.finished = true
	s.cancelCalls()
	return 0
}

// wait waits for the goroutines of a finished run. It leaves them behind if a queue ignores the
// context of a call. The state must not be locked.
func (s *stopper) wait() {
	r := s.run
	closed, cancel := context.WithTimeout(r.ctx, cancelTime)
	go func() {
		r.pool.close()
		cancel()
	}()
	<-closed.Done()
	r.mu.Lock()
	stuck := r.receiver.running+r.deletes.running+r.changes.running+r.deadLetters.running+r.policy.running > 0 ||
		r.drain != nil && r.drain.counting
	r.mu.Unlock()
	if !stuck {
		r.pool.close() // only hooks can be left
	}
}
