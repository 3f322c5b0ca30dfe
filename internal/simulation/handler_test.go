package simulation

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// A try is a call of the user's handler, for one message or a batch.
type try struct {
	span
	deliveries []*delivery
	obeys      bool          // its context
	deadline   time.Duration // of its context
	cause      error         // if its context has ended it
	ctxErr     error
}

// A result is what a handler says about one message.
type result struct {
	succeeded, permanent bool
	retryAfter           time.Duration
}

// handler returns a middleware around the user's handler, as tracing would be.
func (l *life) handler() func(context.Context, memsqs.Message) error {
	next := func(ctx context.Context, m memsqs.Message) error { return l.handle(ctx, []memsqs.Message{m}) }
	if l.batchSize > 0 {
		next = pubsub.InBatches(l.batchSize, l.batchWait, l.handle)
	}
	return func(ctx context.Context, m memsqs.Message) error {
		l.update(m, "enters", func(d *delivery) { d.entered = l.w.now() })
		defer l.update(m, "leaves", func(d *delivery) { d.exited = l.w.now() })
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		if l.readsDeadline {
			before, _ := ctx.Deadline()
			defer func() {
				if after, _ := ctx.Deadline(); !after.Equal(before) {
					l.w.broken(4, "the deadline of m%d has moved by %v", numberOf(m), after.Sub(before))
				}
			}()
		}
		err := next(ctx, m)
		l.update(m, "returns", func(d *delivery) { d.err = err })
		return err
	}
}

func (l *life) handle(ctx context.Context, msgs []memsqs.Message) error {
	w := l.w
	slices.SortFunc(msgs, func(a, b memsqs.Message) int { return strings.Compare(b.Body, a.Body) })
	d := newDice(w.seed, uint64(numberOf(msgs[0])<<20+msgs[0].ReceiveCount))
	t := &try{span: span{w.now(), never}, obeys: !d.oneIn(5)}
	if deadline, ok := ctx.Deadline(); ok {
		t.deadline = w.now() + time.Until(deadline)
	}
	for _, m := range msgs {
		l.update(m, "is tried", func(d *delivery) { d.try, t.deliveries = t, append(t.deliveries, d) })
	}
	defer l.record(func() { t.to = w.now() })
	report := func(m memsqs.Message, r result) {
		l.update(m, fmt.Sprint("has the result ", r), func(d *delivery) { d.result = r })
	}
	if l.healthy {
		report(msgs[0], result{succeeded: true})
		return nil
	}

	if d.oneIn(3) {
		clear(msgs[0].Attributes["key"].BinaryValue)
		clear(msgs[0].Attributes)
	}
	takes := pick(d, 0, d.upTo(l.length/10), d.upTo(l.length))
	if !t.obeys {
		work(l.killed, l.stopping.cancels, takes)
	} else if ctx.Err() != nil || !work(ctx.Done(), l.stopping.cancels, takes) {
		l.record(func() { t.cause, t.ctxErr = context.Cause(ctx), ctx.Err() })
		return ctx.Err()
	}
	switch d.IntN(30) {
	case 0:
		panic("no")
	case 1:
		runtime.Goexit()
	}

	results := make([]result, len(msgs))
	batch := &memsqs.BatchError{Failed: make(map[int]error)}
	for i := range msgs {
		err := errors.New(pick(d, "no", "", "\x1b[31mred\x00", "\xff\uFFFF", strings.Repeat("é", 600)))
		switch d.IntN(8) {
		case 0:
			results[i].permanent = true
			batch.Failed[i] = fmt.Errorf("job: %w", pubsub.Permanent(err))
		case 1:
			results[i].retryAfter = d.upTo(l.length)
			batch.Failed[i] = pubsub.RetryAfter(results[i].retryAfter, err)
		case 2, 3:
			batch.Failed[i] = err
		default:
			results[i].succeeded = true
		}
	}
	if l.batchSize > 0 && len(batch.Failed) > 0 && d.oneIn(4) { // all fail, and no verdict counts
		return pick(d, error(batch), fmt.Errorf("insert: %w", pubsub.FailOnly(batch.Failed)), errors.Join(batch.Unwrap()...))
	}
	for i, m := range msgs {
		report(m, results[i])
	}
	if l.batchSize == 0 {
		return batch.Failed[0]
	}
	return pubsub.FailOnly(batch.Failed)
}
