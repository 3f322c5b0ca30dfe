package pubsub

import (
	"errors"
	"log/slog"
	"time"
)

const (
	// shortestPoll is the shortest wait time of SQS, and the step by which a waitLimit grows.
	shortestPoll = time.Second

	// lateAnswer is how long after its wait time an answer shows that the client has repeated a poll.
	lateAnswer = 2 * time.Second

	// pollHold is how long polls stay short when something is known to cut longer ones.
	pollHold = time.Hour
)

// A waitLimit learns how long a poll over a network can wait.
//
// The timeout of an HTTP client or of a proxy abandons every poll that is too long. So the limit
// drops when a poll breaks off. Then it grows again, because the cause may have been an outage, or
// may have been repaired. It grows by a second at a time: a poll that is too long by a second is
// abandoned for only a second.
type waitLimit struct {
	wait   time.Duration
	proven time.Duration // the longest wait that has come to its end since a poll last broke off
	growAt instant       // the limit does not grow earlier
}

func newWaitLimit() waitLimit { return waitLimit{wait: maxWaitTime} }

// A pollResult says how a poll has ended.
type pollResult struct {
	wait         time.Duration
	patience     time.Duration // how long after the wait this package gives up the call
	began, ended instant
	gotMessages  bool
	err          error
}

func (r pollResult) took() time.Duration { return r.ended.sub(r.began) }

// brokeOff reports whether something may have cut the poll while it waited.
func (r pollResult) brokeOff() bool {
	if r.gotMessages {
		// The AWS SDK repeats a poll that has timed out, and hides that if a repetition succeeds.
		return r.took() > r.wait+lateAnswer
	}
	return r.err != nil && r.took() >= shortestPoll
}

// waitedInFull reports whether the poll shows that its wait time gets through.
func (r pollResult) waitedInFull() bool { return !r.gotMessages && r.err == nil && r.took() >= r.wait }

// clientTimedOut reports whether the poll has met a timeout other than that of this package.
func (r pollResult) clientTimedOut() bool {
	e, ok := errors.AsType[interface {
		error
		Timeout() bool
	}](r.err)
	return ok && e.Timeout() && r.took() < r.wait+r.patience
}

// learn adapts the limit to a poll. It reports whether something is now known to cut long polls.
func (w *waitLimit) learn(r pollResult) (cut bool) {
	switch {
	case r.waitedInFull():
		w.proven = max(w.proven, r.wait)
		if r.wait >= w.wait && r.ended >= w.growAt {
			w.wait = min(w.wait+shortestPoll, maxWaitTime)
		}
	case r.brokeOff() && r.wait > shortestPoll:
		// The AWS SDK makes three tries, so a quarter of the time is less than one of them.
		shorter := max(min(r.wait/2, r.took()/4).Truncate(time.Second), shortestPoll)
		onlyShorterWork := 0 < w.proven && w.proven < r.wait
		if onlyShorterWork {
			shorter = max(shorter, w.proven)
		}
		w.wait = min(w.wait, shorter)
		w.proven = 0
		cut = onlyShorterWork || r.clientTimedOut()
		if cut {
			w.growAt = r.ended.add(pollHold)
		}
	}
	return cut
}

// ofCutPolls warns once that long polls do not get through.
func (w *warnings) ofCutPolls(r *reporter, wait time.Duration) {
	if w.cutPolls.Swap(true) {
		return
	}
	r.later(func() {
		r.log(slog.LevelWarn, "long polls break off, so the Consumer polls for less; set WaitTime below the timeout of the HTTP client or proxy", nil, "wait", wait)
	})
}
