package outbox

import (
	"cmp"
	"context"
	"errors"
	"math"
	"strings"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// A relay moves the rows for one queue, in rounds. It holds no transaction or connection while it
// calls the queue, so a slow queue never blocks the application.
//
// Each round starts at the first due row. There is no cursor, because PostgreSQL commits ids out
// of order. The lease only avoids duplicates: if two relays work at once, each still sends a FIFO
// group from its first row on, so the first copies arrive in order.
type relay struct {
	*Box
	name       string
	queue      pubsub.Description
	turns      turns // of FIFO groups
	due        signal
	fullRounds uint // in a row

	owner   string    // of the lease
	renewed time.Time // zero without the lease

	// sent are the rows that the queue has accepted. They are kept until they are deleted, so a
	// database that refuses writes does not flood the queue with copies.
	sent []rowID
}

func (r *relay) run(ctx context.Context) {
	sendCtx, cancel := outlive(ctx, stopTime)
	defer cancel()
	dbCtx, cancel := outlive(ctx, 2*stopTime)
	defer cancel()
	defer r.release(dbCtx)

	// A process that has exited without waiting for Run keeps its lease until it expires. Any later
	// wait is for a process that is at work, and needs no log line.
	logWaitUntil := time.Now().Add(r.opts.Lease)
	for failures := 0; ctx.Err() == nil; {
		if !wait(ctx, r.due, r.opts.Lease/10) { // keep the lease while more rows may follow
			r.release(dbCtx)
			if !wait(ctx, r.due, math.MaxInt64) {
				return
			}
		}
		start := time.Now()
		switch err := r.round(dbCtx, sendCtx); err {
		case nil:
			failures = 0
			logWaitUntil = time.Time{}
		case errLeased:
			if start.Before(logWaitUntil) {
				r.opts.Logger.Info("outbox: waiting for the lease of a queue; another process is sending to it, or has exited without waiting for Run",
					"queue", r.name, "lease", r.opts.Lease)
				logWaitUntil = time.Time{}
			}
			wait(ctx, nil, r.opts.Lease/10)
			r.changed.notify()
		default:
			r.opts.Logger.Warn("outbox: cannot move messages now", "queue", r.name, "error", err)
			r.release(dbCtx) // another process may be able to reach the queue
			failures++
			pause := backoff(failures)
			if time.Since(start) >= min(r.opts.Lease/10, sendTime) {
				pause += r.opts.Lease / 5 // the others have found the lease taken, so let them look again
			}
			wait(ctx, nil, pause)
			r.due.notify()
		}
	}
}

// maxLeases is how long calls to the queue can keep the lease. It leaves another process the time
// to take over within three leases.
const maxLeases = 2.7

// round moves the first due rows. An error of the queue counts only if it has accepted none.
func (r *relay) round(ctx, sendCtx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*stepTime)
	defer cancel()
	if err := r.deleteSent(ctx); err != nil {
		return err
	}
	if err := r.renew(ctx); err != nil {
		return err
	}
	rows, err := r.next(ctx)
	if err != nil || len(rows) == 0 {
		return err
	}
	for i := range rows {
		if err := rows[i].decode(); err != nil {
			return r.refuse(ctx, rows[i].rowID, err)
		}
		switch r.opts.Queues[r.name].(type) {
		case *memsqs.Queue, *memsqs.FIFOQueue: // nothing can change the attributes
		default:
			markSend(r.queue, rows[i].in)
		}
	}

	sendCtx, cancel = context.WithTimeout(sendCtx, sendTime)
	defer cancel()
	var errs []error
	done, start := make(signal), time.Now()
	go func() {
		defer close(done)
		errs = publish(sendCtx, r.opts.Queues[r.name], r.queue, rows)
	}()
	for !wait(context.Background(), done, r.opts.Lease/10) {
		if time.Since(start).Seconds() < maxLeases*r.opts.Lease.Seconds() {
			r.renew(ctx) // the next round notices a failure
		} else {
			r.release(ctx)
		}
	}
	r.turns.sent(time.Since(start))

	var failure error
	for i, err := range errs {
		switch {
		case err == nil:
			r.sent = append(r.sent, rows[i].rowID)
		case errors.Is(err, pubsub.ErrHeldBack):
		case r.queue.Judge(err) == pubsub.BadMessage:
			failure = cmp.Or(failure, r.refuse(ctx, rows[i].rowID, err))
		default:
			failure = err
		}
	}
	if len(r.sent) == 0 {
		return failure
	}
	return r.deleteSent(ctx)
}

// deleteSent deletes the rows that the queue has accepted, as soon as their messages are safe.
func (r *relay) deleteSent(ctx context.Context) error {
	if len(r.sent) == 0 {
		return nil
	}
	if err := r.queue.Flush(ctx); err != nil {
		r.sent = nil // the queue may have lost them
		return err
	}
	// A row that another relay has marked as refused must stay, because rows may wait behind it.
	if _, err := r.exec(ctx, r.db, `DELETE FROM memsqs_outbox WHERE `+r.dialect.idIn(r.sent...)+` AND state <> 'refused'`); err != nil {
		return err
	}
	r.sent = nil
	r.changed.notify() // to find the time of the next row
	return nil
}

// refuse sets a row aside until an operator retries or discards it.
func (r *relay) refuse(ctx context.Context, row rowID, reason error) error {
	r.opts.Logger.Error("outbox: a message is refused; it waits for Retry or Discard", "queue", r.name, "id", row.id, "error", reason)
	text := strings.ToValidUTF8(strings.ReplaceAll(reason.Error(), "\x00", "?"), "?")
	_, err := r.exec(ctx, r.db, `UPDATE memsqs_outbox SET state = 'refused', error = $1 WHERE `+r.dialect.idIn(row), text)
	r.changed.notify()
	return err
}

var errLeased = errors.New("another process has the lease")

// renew takes or extends the lease. A lease from the future has expired, too: a clock was wrong.
func (r *relay) renew(ctx context.Context) error {
	now := time.Now()
	if now.Sub(r.renewed) < r.opts.Lease/5 {
		return nil
	}
	n, err := r.exec(ctx, r.db, `
		INSERT INTO memsqs_outbox_leases AS l (queue, owner, renewed_at, duration) VALUES ($1, $2, $3, $4)
		ON CONFLICT (queue) DO UPDATE SET owner = $2, renewed_at = $3, duration = $4
		WHERE l.owner = $2 OR abs($3 - l.renewed_at) > l.duration`,
		r.name, r.owner, now.UnixMicro(), r.opts.Lease.Microseconds())
	if n == 0 {
		return cmp.Or(err, errLeased)
	}
	r.renewed = now
	return nil
}

// release gives up the lease. If that fails, the lease expires.
func (r *relay) release(ctx context.Context) {
	if r.renewed.IsZero() {
		return
	}
	r.renewed = time.Time{}
	ctx, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	r.exec(ctx, r.db, `DELETE FROM memsqs_outbox_leases WHERE queue = $1 AND owner = $2`, r.name, r.owner)
}
