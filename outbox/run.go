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
	soonestPoll = firstPoll / 16       // after the first look for a send
	firstPoll   = 4 * time.Millisecond // after a send, while Run is busy
	stepTime    = 30 * time.Second     // for each step of Run; far less than deduplication lasts
	sendTime    = 26 * time.Second     // for the calls of a round; ends before a default lease is given up
	maxBackoff  = 5 * time.Second
	stopTime    = 2 * time.Second // at a stop, for the last sends, and once more to record them
)

var backoff = pubsub.Exponential(50*time.Millisecond, maxBackoff)

// Run moves due messages to their queues, and removes old records of [Box.Once]. It logs the
// errors of the database and of the queues, and tries again. A queue that is down or full does not
// hold up the others. Rows for queues that are not in [Options] stay in the database, and Run
// logs them if no other process sends them.
//
// When ctx is done, Run takes up to four seconds to finish its sends, and returns nil. Close the
// queues and the database after that. Wait for Run before the process exits, or the next process
// may have to wait for the Lease to expire:
//
//	ctx, stop := context.WithCancel(ctx)
//	var running sync.WaitGroup
//	running.Go(func() { box.Run(ctx) })
//	defer running.Wait()
//	defer stop()
//
// Run deletes a row as soon as the queue has its message. So it logs a warning if it ends while a
// queue in memory still has messages.
//
// Several processes can call Run. One of them at a time sends to each queue. If Run has to wait for
// the lease of a queue at its start, it logs that once.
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
		r := &relay{Box: b, name: name, queue: q, owner: rand.Text(), due: make(signal, 1), turns: turns{depth: busyRows, nextSweep: time.Now().Add(time.Second)}}
		due[name] = r.due
		running.Go(func() { r.run(ctx) })
	}

	// Package database/sql does not tell us of a commit. So look soon after a send, and then less
	// and less often. While sends keep coming, look only every firstPoll, so that a round has many
	// rows. After a quiet time, look at once, and slow down to that pace.
	first := min(firstPoll, b.opts.PollInterval)
	var busySince, lastChange time.Time
	for pause, failures := first, 0; len(due) > 0 && ctx.Err() == nil; {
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

// warnOfMessagesInMemory logs each queue whose messages would be lost if the process exited.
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

// poll notifies the queues that have due rows, and returns the time until the next look.
func (b *Box) poll(ctx context.Context, due map[string]signal) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTime)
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

// A signal wakes one goroutine. It has a buffer of one.
type signal chan struct{}

func (s signal) notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// wait reports whether s was notified before d has passed and before ctx is done.
func wait(ctx context.Context, s signal, d time.Duration) bool {
	select {
	case <-s:
		return true
	case <-time.After(d):
	case <-ctx.Done():
	}
	return false
}

// outlive returns a context that ends d after ctx.
func outlive(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() {
		wait(longer, nil, d)
		cancel()
	})
	return longer, cancel
}
