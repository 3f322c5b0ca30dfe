package simulation

import (
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/memsqs/memsqs/pubsub"
)

// A discard is an error in the log that says that a message is dropped.
type discard struct {
	at     time.Duration
	reason string
}

// discard returns pubsub.Discard, in a wrapper if the queues have one.
func (w *world) discard() pubsub.Sender {
	switch {
	case w.kind != wrapped:
		return pubsub.Discard
	case w.deadUnwraps:
		return openSender{pubsub.Discard, pubsub.Discard}
	}
	return struct{ pubsub.Sender }{pubsub.Discard}
}

// noteDiscard records an error about m if it says that m is discarded. w.mu must be held.
func (l *life) noteDiscard(m *message, r slog.Record) {
	if !strings.Contains(r.Message, "discarded") {
		return
	}
	receives, _ := strconv.Atoi(attr(r, "receives"))
	d := m.deliveries[receives-1]
	d.discards = append(d.discards, discard{l.w.now(), attr(r, "error")})
}

// discardedBy reports whether the log and the hook have both told of a discard of m until a time.
func (m *message) discardedBy(t time.Duration) bool {
	return slices.ContainsFunc(m.deliveries, func(d *delivery) bool {
		return d.discards != nil && d.discards[0].at <= t && d.deadLettered != 0 && d.deadLettered <= t
	})
}

// checkDiscard checks the cause of a discard, and its reason in the log and the hook. checkDelete
// checks that no message is dropped without them.
func (w *world) checkDiscard(d *delivery) {
	if w.discards && d.deadLettered != 0 && d.discards == nil {
		w.meet("Discard: the queue's dead-letter queue comes first")
		if d.message.dead == 0 {
			w.broken(3, "the hook was called for %v, but there is neither a dead letter nor an error in the log", d)
		}
	}
	if d.discards == nil {
		return
	}
	line := d.discards[0]
	if !w.discards || len(d.discards) > 1 || d.hookErr == nil {
		w.broken(3, "%v is logged %d times as discarded, and the hook has got %v", d, len(d.discards), d.hookErr)
		return
	}

	// The Consumer can give up on a handler before it returns, and then has a reason of its own.
	returned := d.exited != 0 && d.exited <= line.at
	stalled := !returned || d.try == nil || !d.try.obeys || d.try.cause != nil
	own := d.err != nil && !stalled
	if line.reason != d.hookErr.Error() || own && !strings.Contains(line.reason, d.err.Error()) {
		w.broken(3, "%v has failed with %v, but the log says %q and the hook %q", d, d.err, line.reason, d.hookErr)
	}

	attempts := d.life.consumerAttempts() // the count of the queue must never drop a message
	switch {
	case d.succeeded && !stalled:
		w.broken(1, "%v was discarded, although it has succeeded", d)
	case d.permanent:
		w.meet("Discard: after a Permanent error")
	case attempts > 0 && d.receives >= attempts:
		w.meet("Discard: after the last attempt")
	case d.expiresFirst():
		w.meet("Discard: before it would expire")
	default:
		w.broken(1, "%v was discarded, although the Consumer's MaxReceiveCount is %d", d, attempts)
	}
	w.meet("Discard: %s, FIFO %t", w.kind, w.fifo)
	if !d.is("deleted") {
		w.meet("Discard: the delete fails")
	}
}
