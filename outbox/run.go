package outbox

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/memsqs/memsqs/pubsub"
)

const (
	// soonestPoll is the shortest pause between the first and the second poll after a send.
	soonestPoll = firstPoll / 16

	// firstPoll is the pause between a send and the first poll, when sends are frequent.
	firstPoll = 4 * time.Millisecond

	// stepTime is the timeout for one step of Run, such as a poll or advancing a series. A relay
	// gets twice as long for a round, in which it reads, sends and deletes some rows. Both timeouts
	// are far shorter than the five minutes for which a FIFO queue remembers a deduplication id.
	stepTime = 30 * time.Second

	// sendTime is the timeout for a relay's calls to the queue in one round. With the default
	// Lease, a hanging call times out before the relay gives up its lease; see maxLeases.
	sendTime = 26 * time.Second

	// hungAfter is how long a step may outlive its timeout before Run logs that it hangs.
	hungAfter = 5 * time.Second

	maxBackoff = 5 * time.Second

	// stopTime is how long the last sends may take at shutdown. Deleting their rows may take the
	// same time again.
	stopTime = 2 * time.Second
)

var backoff = pubsub.Exponential(50*time.Millisecond, maxBackoff)

// Run moves due messages to their queues until ctx is done. It also sends the messages of
// [Box.Repeat], and removes old records of [Box.Once]. If the database or a queue fails, Run logs
// the error and tries again. A queue that is down or full does not hold up the others.
//
// When ctx is done, Run takes up to four seconds to finish its sends, and then returns nil. Close
// the queues and the database only after that. Always wait for Run before the process exits, or the
// next process may have to wait for the Lease to expire:
//
//	ctx, stop := context.WithCancel(ctx)
//	var running sync.WaitGroup
//	running.Go(func() { box.Run(ctx) })
//	defer running.Wait()
//	defer stop()
//
// The four seconds hold only if the driver and the queues obey their contexts. On a dead
// connection, lib/pq does not, so Run stays in that call until the operating system gives up, even
// during a shutdown. If such a call holds up messages, Run logs a warning.
//
// Several processes can call Run, but only one at a time sends to each queue: the one that holds
// the queue's lease. If Run has to wait for a lease when it starts, it logs that once.
//
// Run deletes a row as soon as the queue has its message, so a queue in memory then holds the only
// copy. Run logs a warning if it ends while such a queue still has messages.
//
// Rows for a queue that is not in [Options] stay in the database. Run warns about them if no other
// process sends them.
func (b *Box) Run(ctx context.Context) error {
	defer b.warnOfMessagesInMemory()
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { b.prune(ctx) })
	running.Go(func() { b.runSeries(ctx) })
	running.Go(func() { b.takeLocked(ctx) })
	running.Go(func() { b.watchUnserved(ctx) })
	due := make(map[string]signal)
	for name, q := range b.queues {
		r := &relay{
			Box:   b,
			name:  name,
			queue: q,
			owner: rand.Text(),
			due:   make(signal, 1),
			turns: turns{depth: busyRows, nextSweep: time.Now().Add(time.Second)},
		}
		due[name] = r.due
		running.Go(func() { r.run(ctx) })
	}

	// Package database/sql does not tell us when the sender's transaction commits. So poll soon
	// after a send, and then double the pause between polls, up to PollInterval. After a quiet
	// period, there is no pause before the first poll. While sends keep coming, that first pause
	// grows to firstPoll, so that a relay can move many rows at once.
	first := min(firstPoll, b.opts.PollInterval)
	var busySince, lastChange time.Time
	pause := first
	failures := 0
	for len(due) > 0 && ctx.Err() == nil {
		next, err := b.poll(ctx, due)
		if err != nil && ctx.Err() == nil {
			b.opts.Logger.Warn("outbox: cannot read the database", "error", err)
			failures++
			wait(ctx, nil, backoff(failures))
			continue
		}
		failures = 0
		if wait(ctx, b.changed, min(pause, next)) {
			now := time.Now()
			if now.Sub(lastChange) > 4*first {
				busySince = now
			}
			lastChange = now
			pause = min(now.Sub(busySince), first)
			wait(ctx, nil, pause)
			pause = max(pause, min(soonestPoll, first))
		} else {
			pause += min(pause, b.opts.PollInterval-pause)
		}
	}
	return nil
}

// warnOfMessagesInMemory logs a warning for each queue in memory that still has messages, because
// they are lost when the process exits.
func (b *Box) warnOfMessagesInMemory() {
	for _, name := range slices.Sorted(maps.Keys(b.queues)) {
		q := b.queues[name]
		if !isInMemory(q) {
			continue
		}
		stats := q.Local.Stats()
		if stats.Messages > 0 {
			b.opts.Logger.Warn("outbox: Run has ended, and a queue in memory still has messages; they are lost unless they are handled before the process exits",
				"queue", name, "messages", stats.Messages, "in_flight", stats.InFlight-stats.Retrying, "cure", "use a queue of package durable or Amazon SQS")
		}
	}
}

// poll wakes the relay of each queue that has due rows. It returns the time until the next row is
// due, but at most PollInterval.
func (b *Box) poll(ctx context.Context, due map[string]signal) (time.Duration, error) {
	ctx, cancel := b.startStep(ctx, stepTime)
	defer cancel()
	var names []any
	var values []string
	for name := range due {
		names = append(names, name)
		values = append(values, fmt.Sprintf("($%d)", len(names)))
	}
	type first struct {
		queue  string
		sendAt sql.NullInt64
	}
	firsts, err := query(ctx, b, func(f *first) []any { return []any{&f.queue, &f.sendAt} }, `
		SELECT column1, (SELECT send_at FROM memsqs_outbox WHERE queue = column1 AND state = 'waiting' ORDER BY send_at LIMIT 1)
		FROM (VALUES `+strings.Join(values, ", ")+`) AS queues`, names...)
	next := b.opts.PollInterval
	for _, f := range firsts {
		if d := time.Until(time.UnixMicro(f.sendAt.Int64)); d > 0 {
			next = min(next, d)
		} else if f.sendAt.Valid {
			due[f.queue].notify()
		}
	}
	return next, err
}

// startStep returns the context for one step of Run. It is like context.WithTimeout, but logs a
// warning if the caller has not called cancel soon after the timeout. Run does not abandon a call
// that hangs, because that would need a goroutine for each statement.
//
// The statements of prune and watchUnserved hold up no message, so they have neither a timeout nor
// this warning.
func (b *Box) startStep(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	warning := time.AfterFunc(timeout+hungAfter, func() {
		b.opts.Logger.Warn("outbox: a call to the database or a queue has outlived its timeout; its connection may be dead",
			"timeout", timeout, "cure", "use a driver that obeys contexts, such as pgx instead of lib/pq")
	})
	return ctx, func() {
		warning.Stop()
		cancel()
	}
}

// A signal wakes one goroutine. Give it a buffer of one, so that a notification is kept until the
// goroutine waits.
type signal chan struct{}

func (s signal) notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// wait blocks until s is notified, d has passed, or ctx is done. It reports whether s was notified.
// With a nil s, it just sleeps.
func wait(ctx context.Context, s signal, d time.Duration) bool {
	select {
	case <-s:
		return true
	case <-time.After(d):
	case <-ctx.Done():
	}
	return false
}

// outlive returns a context that is cancelled d after ctx is done.
func outlive(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() {
		wait(longer, nil, d)
		cancel()
	})
	return longer, cancel
}
