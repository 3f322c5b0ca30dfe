package pubsub

import (
	"log/slog"
	"time"
)

const (
	// shortestPoll is the shortest wait time of SQS, and the step by which a waitLimit grows.
	shortestPoll = time.Second

	// lateAnswer is how long after its wait time an answer shows that the client has repeated a poll.
	lateAnswer = 2 * time.Second

	// pollHold is how long polls stay short when something seems to cut longer ones.
	pollHold = time.Hour
)

// A waitLimit learns how long a poll over a network can wait.
//
// The timeout of an HTTP client or of a proxy abandons every poll that is too long. So the limit
// drops when a poll breaks off. Then it grows again, because the cause may have been an outage, or
// may have been repaired. It grows by a second at a time: a poll that is too long by a second is
// abandoned for only a second.
//
// One failure proves nothing. A timeout gets the blame when a poll breaks off again, in the second
// that the growing limit has just gained. The limit then stays below that time for pollHold.
type waitLimit struct {
	wait    time.Duration
	proven  time.Duration // the longest wait that has come to its end since a poll last broke off
	suspect time.Duration // the wait at which a poll last broke off; zero once a longer one succeeds

	// The limit does not grow beyond ceiling before holdEnd.
	ceiling time.Duration
	holdEnd instant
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
		// A Receiver can repeat a poll that has timed out, and hide that if a repetition succeeds.
		return r.took() > r.wait+lateAnswer
	}
	return r.err != nil && r.took() >= shortestPoll
}

// waitedInFull reports whether the poll shows that its wait time gets through.
func (r pollResult) waitedInFull() bool { return !r.gotMessages && r.err == nil && r.took() >= r.wait }

// gaveUp reports whether this package has ended a call that got no answer in time.
func (r pollResult) gaveUp() bool { return r.err != nil && r.took() >= r.wait+r.patience }

// learn adapts the limit to a poll. It reports whether something seems to cut long polls.
func (w *waitLimit) learn(r pollResult) (cut bool) {
	switch {
	case r.waitedInFull():
		w.grow(r)
	case r.brokeOff() && r.wait > shortestPoll:
		return w.shrink(r)
	}
	return false
}

// grow notes a poll that has waited in full.
func (w *waitLimit) grow(r pollResult) {
	w.proven = max(w.proven, r.wait)
	if w.proven > w.suspect { // a wait that equals the timeout can get through by chance
		w.suspect = 0
	}
	held := r.ended < w.holdEnd && w.wait >= w.ceiling
	if r.wait >= w.wait && !held {
		w.wait = min(w.wait+shortestPoll, maxWaitTime)
	}
}

// shrink notes a poll that has broken off. It reports whether a timeout gets the blame.
func (w *waitLimit) shrink(r pollResult) (cut bool) {
	proven := w.proven
	w.proven = 0
	if r.took() < proven {
		return false // longer polls have got through, so only a second failure counts
	}
	justBeyondProven := 0 < proven && proven < r.wait && r.wait <= proven+shortestPoll
	cut = w.suspect > 0 && justBeyondProven
	w.suspect = min(r.wait, r.took())
	if cut {
		w.wait = min(w.wait, max(proven, shortestPoll))
		w.ceiling = w.wait
		w.holdEnd = r.ended.add(pollHold)
		return true
	}
	// If the Receiver has made three tries, a quarter of the time is less than one of them.
	shorter := min(r.wait/2, r.took()/4).Truncate(time.Second)
	w.wait = min(w.wait, max(shorter, shortestPoll))
	return false
}

// ofCutPolls warns once that long polls seem not to get through.
func (w *warnings) ofCutPolls(r *reporter, wait time.Duration) {
	if w.cutPolls.Swap(true) {
		return
	}
	r.later(func() {
		r.log(slog.LevelWarn, "a timeout may be cutting long polls, so the Consumer polls for less; set WaitTime below the timeout of the HTTP client or proxy", nil, "wait", wait)
	})
}
