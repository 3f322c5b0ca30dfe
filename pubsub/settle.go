package pubsub

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/memsqs/memsqs"
)

// A settler makes the calls that delete messages, renew their leases and release them.
type settler struct {
	queue  *source
	leases *leases
	warned *warnings
}

func (s settler) delete(batch line, _ instant) error {
	handles := make([]string, len(batch))
	for i, l := range batch {
		handles[i] = l.ReceiptHandle
		l.setSettling(true)
	}
	errs, trouble := callBatch(s.queue, s.leases.callTime(), handles, s.queue.calls.DeleteBatch)
	for i, l := range batch {
		l.deleted(errs[i], s.queue.loop.now)
	}
	return trouble
}

func (s settler) change(batch line, began instant) error {
	// Skip expired leases, because a change could affect another receiver that has the message now.
	batch = slices.DeleteFunc(batch, func(l *lease) bool { return began >= l.deadline })
	changes := make([]memsqs.VisibilityChange, len(batch))
	for i, l := range batch {
		changes[i] = l.change(began)
	}
	// Limit the call to half of the remaining time, so that there is time for a retry if it hangs.
	left := s.queue.deadline(began, batch, s.leases.changes).sub(began)
	errs, trouble := callBatch(s.queue, min(s.leases.callTime(), max(left/2, time.Second)), changes, s.queue.calls.ChangeVisibilityBatch)
	for i, l := range batch {
		l.changed(changes[i], errs[i], began, s.queue.loop.now)
	}
	if s.queue.Judge(trouble) == Denied {
		s.explainDenial(trouble)
	}
	return trouble
}

// explainDenial logs that the queue denies changes of visibility timeouts, with the consequences
// and the cure. It does so once for each Consumer. Renewals and releases need the same permission,
// so the log line covers both. The factor of three in the cure follows from lease.renewAt.
func (s settler) explainDenial(err error) {
	const (
		what = "the queue denies changes of visibility timeouts, so a slow handler loses its message, and backoffs have no effect"
		cure = "grant sqs:ChangeMessageVisibility, or set the Consumer's VisibilityTimeout above three times the time of the slowest handler"
	)
	r := s.queue.loop.report
	timeout := s.leases.length
	r.later(func() {
		if !s.warned.deniedChanges.Swap(true) {
			r.log(slog.LevelError, what, nil, "error", err, "visibility_timeout", timeout, "cure", cure)
		}
	})
}

// callBatch passes the entries to the batch call f, and returns an error for each entry. An entry
// that should be retried gets errTryAgain, and the second result is then the queue's actual error.
// If the queue refuses the batch as a whole, callBatch makes a separate call for each entry. It
// releases the Consumer's lock during the calls.
func callBatch[E any](q *source, limit time.Duration, entries []E, f func(context.Context, []E) error) (errs [maxBatchEntries]error, trouble error) {
	send := func(from, to int) (refused bool) {
		ctx, cancel := q.callContext(q.stop.calls, limit)
		defer cancel()
		err := f(ctx, entries[from:to])
		batch, partly := errors.AsType[*memsqs.BatchError](err)
		for i := from; i < to; i++ {
			errs[i] = err
			if partly {
				errs[i] = batch.Failed[i-from]
			}
			if errs[i] != nil && q.Judge(errs[i]) != BadMessage {
				trouble = errs[i]
				errs[i] = errTryAgain
			}
		}
		return err != nil && !partly && trouble == nil
	}
	q.loop.unlock()
	n := len(entries)
	refused := n > 0 && send(0, n)
	if refused && n > 1 {
		for i := range n {
			send(i, i+1)
		}
	}
	now := q.loop.lock()
	if len(entries) > 0 && trouble == nil {
		q.answered = now
	}
	return errs, trouble
}
