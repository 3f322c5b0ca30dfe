package pubsub

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Health reports whether a [Consumer] is running and can reach its queues.
//
// It does not show whether the work gets done. A Consumer looks healthy even if all its handlers
// fail or are stuck, if the backlog grows, if messages expire or become dead letters, or if
// messages that wait for a retry fill the queue's MaxInFlight. To notice these problems, set a
// HandlerTimeout, and watch the age of the oldest message and the length of the dead-letter queue.
type Health struct {
	// Running is true while a call of Run or Drain is under way and has not begun to shut down.
	Running bool

	// Paused is true during a [Consumer.Pause].
	Paused bool

	// LastAnswer is the time of the latest successful receive, delete or change of visibility
	// timeouts. An idle Consumer gets an answer once per WaitTime. A Consumer that is paused or
	// waiting for its Rate may make no calls at all.
	//
	// LastAnswer is zero until the first answer, which takes a whole WaitTime if the queue is
	// empty. While it is zero, a nil Err does not prove that the queue can be reached.
	LastAnswer time.Time

	// Err is the Consumer's current problem with its queue or dead-letter queue, or nil if there is
	// none. It is set in three cases:
	//   - A call has failed, and the Consumer is retrying it. Err is cleared when such a call
	//     succeeds, which for a receive can take a whole WaitTime.
	//   - The latest Run has ended because of the queue or an invalid field. Err is the error that
	//     Run returned.
	//   - The Consumer has returned a message to its queue because the dead-letter queue is closed,
	//     denies access or keeps failing. Err is cleared when a dead letter is delivered. Otherwise
	//     it is cleared a minute after the returned message's backoff has ended, but no later than
	//     six minutes after the last failure.
	//
	// These failures leave Err nil:
	//   - A single receive fails with a temporary error. The same goes for a few in a row, as long
	//     as the AWS SDK would have retried them.
	//   - The dead-letter queue refuses a message for its content, such as its size.
	//   - The Consumer is not allowed to send to the dead-letter queue, and Amazon SQS moves the
	//     message instead.
	//
	// A Pause clears the error of a receive as soon as the Consumer has stopped retrying it.
	Err error
}

// Health returns the current state of c, for example for a readiness probe. It never calls the
// queue, and never waits for a call that is under way.
func (c *Consumer) Health() Health {
	m := &c.monitor
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.read()
	h := Health{Err: c.runs.err, Paused: c.throttle.paused(now)}
	answered := c.runs.answered
	for _, r := range c.runs.active {
		h.Running = h.Running || !r.stop.begun
		h.Err = cmp.Or(h.Err, r.trouble(now))
		answered = max(answered, r.queue.answered)
	}
	if answered != 0 {
		h.LastAnswer = time.Now().Add(answered.sub(now))
	}
	return h
}

// runs holds the information that Health needs about a Consumer's calls of Run and Drain.
type runs struct {
	active   []*run
	answered instant // the time of the latest successful call by a run that has ended
	err      error   // the error that ended a run; the start of another run clears it
}

func (s *runs) add(r *run) {
	s.active = append(s.active, r)
	s.err = nil
}

func (s *runs) remove(r *run) {
	s.active = slices.DeleteFunc(s.active, func(other *run) bool { return other == r })
	s.answered = max(s.answered, r.queue.answered)
	s.err = cmp.Or(r.stop.err, s.err)
}

// trouble returns the run's error for Health. In order of preference, that is the error that is
// ending the run, the error of a call that the run is still retrying, or a recent refusal by the
// dead-letter queue.
func (r *run) trouble(now instant) error {
	return cmp.Or(
		r.stop.err, r.receiveTrouble(now), r.deletes.retry.err, r.changes.retry.err,
		r.deadLetters.retry.err, r.policy.refusal.trouble(now), r.drain.retry.err,
	)
}

// receiveTrouble returns the error of the latest receive, unless a Pause has ended the retries. The
// error then stays hidden even after the pause, because it is too old to say anything about the
// queue.
func (r *run) receiveTrouble(now instant) error {
	retry := r.receiver.retry
	throttle := r.handlers.throttle
	pausedSince := retry.failedAt < throttle.pausedUntil
	triesInPause := throttle.paused(now) && r.pace.asked > 0
	if pausedSince && !triesInPause {
		return nil
	}
	return retry.err
}

// A refusal records that the dead-letter queue has failed, and that the Consumer has returned the
// message to the source queue. This run may never receive the message again, so there may be no
// retry that clears the error. Health therefore shows the error only for a limited time.
type refusal struct {
	err      error
	until    instant
	failures int // the number of failures since a dead letter was last delivered
}

// note records a failure of the dead-letter queue. The backoff is how long the message stays hidden
// before its next attempt. If the failure is the first and may be temporary, Health does not show
// it.
func (r *refusal) note(err error, verdict Verdict, backoff time.Duration, now instant) {
	if verdict == BadMessage { // One bad message must not fail the readiness probe of a whole service.
		return
	}
	r.failures++
	mayPass := verdict == TryAgain && r.failures == 1
	if !mayPass {
		r.err = fmt.Errorf("pubsub: dead-letter queue: %w", err)
		r.until = max(r.until, now.add(min(backoff, longestDefaultBackoff)+time.Minute))
	}
}

func (r *refusal) trouble(now instant) error {
	if now >= r.until {
		return nil
	}
	return r.err
}
