package durable

import (
	"context"
	"log/slog"
	"slices"
	"time"
)

// retentionCure is the advice in every log line about expired messages. The memsqs server replaces
// any advice that names memsqs.Forever, because its users cannot set that value. So word each log
// line so that it also makes sense with the server's advice.
const retentionCure = "give the queue a longer Retention, or memsqs.Forever"

// A startReport holds the facts that the store logs after it has opened a queue. See keptMessage
// for the term "kept".
type startReport struct {
	queue     string
	retention time.Duration
	now       time.Time

	kept        int           // expired messages that stay in the file for now
	newlyKept   bool          // this start is the first to find some of the kept messages expired
	timeLeft    time.Duration // the uptime that remains until the first kept message is deleted
	deleted     int           // kept messages that were deleted at once, because they had no time left
	returned    int           // messages that an earlier start found expired, but that are valid again
	interrupted int           // messages that the queue delivers one at a time because of a crash

	// These messages were in flight during the latest crash, and may have caused it.
	deadLetters []suspect // messages that have no attempt left
	retried     []suspect // messages that the queue delivers again
}

// A suspect is a message whose attempt the latest crash has interrupted.
type suspect struct {
	id      string
	attempt int
	last    bool // the message has no attempt left
}

// noteCrash records an interrupted attempt, if it deserves a line in the log. Every kill interrupts
// some first attempts, so those deserve one only if the message becomes a dead letter.
func (r *startReport) noteCrash(m suspect) {
	switch {
	case m.last:
		r.deadLetters = append(r.deadLetters, m)
	case m.attempt > 1:
		r.retried = append(r.retried, m)
	}
}

// logStart logs the facts of r that an operator should know. No lock of the store may be held,
// because the logger is the user's code.
//
// Only LogExpiry uses the words "have expired". Kept messages can appear in several log lines, so
// if those lines used the same words, a search of the log would count the messages more than once.
func (s *Store) logStart(r *startReport) {
	s.logKeptDeleted(r.queue, r.deleted)
	if r.kept > 0 {
		// A program that runs only briefly keeps the same messages for many starts.
		level := slog.LevelWarn
		if r.newlyKept {
			level = slog.LevelError
		}
		s.logger().Log(context.Background(), level, "durable: messages are past their retention and will be deleted; "+
			"if the retention or the clock is wrong, correct it and restart in the time that is left",
			"queue", r.queue, "messages", r.kept, "left", r.timeLeft.Truncate(time.Second),
			"retention", r.retention, "now", r.now, "cure", retentionCure)
	}
	if r.returned > 0 {
		s.logger().Info("durable: messages that an earlier start found expired are back",
			"queue", r.queue, "messages", r.returned)
	}
	if r.interrupted > 1 { // a single interrupted message causes no delay
		s.logger().Warn("durable: messages that were in flight during a crash are delivered one at a time, "+
			"because one of them may have caused it", "queue", r.queue, "messages", r.interrupted)
	}
	s.logSuspects(r)
}

// mostNamed is how many suspects or unopened queues the log names at a time.
const mostNamed = 10

// logSuspects names the messages that may have caused the latest crash. If there are too many, it
// prefers dead letters, and then the messages with the most attempts. No lock of the store may be
// held.
func (s *Store) logSuspects(r *startReport) {
	slices.SortStableFunc(r.retried, func(a, b suspect) int { return b.attempt - a.attempt })
	all := slices.Concat(r.deadLetters, r.retried)
	for _, m := range all[:min(len(all), mostNamed)] {
		what := "durable: a message was in flight during a crash, and may have caused it"
		if m.last {
			what += "; it has no attempt left, and becomes a dead letter"
		}
		s.logger().Warn(what, "queue", r.queue, "message", m.id, "attempt", m.attempt)
	}
	if len(all) > mostNamed {
		s.logger().Warn("durable: more messages may have caused the crash than the log names",
			"queue", r.queue, "messages", len(all)-mostNamed, "dead_letters", max(0, len(r.deadLetters)-mostNamed))
	}
}

// unopenedAfter is how long a program has to open its queues before logUnopened runs.
const unopenedAfter = time.Minute

// logUnopenedLater sets the timer for logUnopened, unless the file has no messages.
func (s *Store) logUnopenedLater() (stop func()) {
	if _, messages := s.unopened(); messages == 0 {
		return func() {}
	}
	return afterFunc(unopenedAfter, s.logUnopened)
}

// unopened returns the sorted names of the queues that have messages and that this Store has never
// opened, and the number of those messages. A closed store has no such queues.
func (s *Store) unopened() (names []string, messages int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, 0
	}
	for _, q := range s.queues {
		if q.open == nil && q.messages > 0 {
			names = append(names, q.name)
			messages += q.messages
		}
	}
	slices.Sort(names)
	return names, messages
}

// logUnopened warns of messages that a rename or a rollback has left behind. The memsqs server has
// a warning of its own, and drops this one by its text. No lock of the store may be held.
func (s *Store) logUnopened() {
	names, messages := s.unopened()
	if messages > 0 {
		s.logger().Warn("durable: messages wait in queues that the program has not opened",
			"names", names[:min(len(names), mostNamed)], "queues", len(names), "messages", messages,
			"cure", "open these queues, and handle or move their messages")
	}
}

func (s *Store) logSlowWrite() {
	s.logger().Warn("durable: a write has not ended; the disk is slow or hangs, or the write waits for another user of the file",
		"after", slowAfter)
}

// logKeptDeleted logs that the store has deleted the given number of kept messages (see
// keptMessage). It logs nothing for zero. No lock of the store may be held.
func (s *Store) logKeptDeleted(queue string, messages int) {
	if messages > 0 {
		s.logger().Error("durable: messages that were past their retention at startup are now deleted",
			"queue", queue, "messages", messages, "cure", retentionCure)
	}
}

// LogExpiry logs that messages have expired in an open queue. The queue does not call it while a
// Consumer is running, because the Consumer then logs the expiry.
//
// The presence of this method also makes the queue remove expired messages on a timer, even if the
// program makes no calls to the queue.
func (s journal) LogExpiry(queue string, messages int, retention time.Duration) {
	s.logger().Error("durable: messages have expired",
		"queue", queue, "messages", messages, "retention", retention, "cure", retentionCure)
}
