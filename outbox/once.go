package outbox

import (
	"context"
	"database/sql"
	"errors"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// Once returns an idempotent handler for a [pubsub.Consumer]: each job changes the database only
// once per queue, even if it is delivered again. The function handle runs in a transaction that
// also records the job, and the transaction commits if handle returns nil. If the job is already
// recorded, the returned handler returns nil without calling your function, so the Consumer deletes
// the message.
//
// Do all database work through tx, and do not commit it yourself. Effects outside tx, such as
// sending an email, can still happen twice. On SQLite, all other writers wait while handle runs.
//
// Once identifies a job by its [IDAttribute] together with its body, group and other attributes. It
// also looks inside an Amazon SNS envelope. With or without an envelope, your function finds the
// IDAttribute in m.Attributes. A message without an IDAttribute is identified by its ID. The
// package documentation has the exact rules under "What is a duplicate".
//
// The records are stored under the given name and the name of the Consumer's queue. Keep both names
// when you change your program, or Once may not recognise earlier jobs.
//
// [Box.Run] removes a record after the OnceRetention of [Options], which is 45 days by default. A
// queue with the Retention [memsqs.Forever] can deliver a duplicate later than that, so Once logs
// one warning for such a queue unless you have set OnceRetention.
//
// Without a Consumer, or behind a queue wrapper that has no Unwrap, Once cannot see which queue a
// message came from. In that case, if several queues get the same job, pass a different name for
// each queue. Jobs in SNS envelopes need no separate names, because Once then identifies them by
// the message's ID. However, such a job can take effect twice if it is sent twice or redriven.
func (b *Box) Once(name string, handle func(ctx context.Context, tx *sql.Tx, m memsqs.Message) error) func(context.Context, memsqs.Message) error {
	return func(ctx context.Context, m memsqs.Message) error {
		if err := checkName("the name for Once", name); err != nil {
			return err
		}
		q := pubsub.QueueOf(ctx)
		b.warnOfForever(ctx, q)
		e := effectOf(ctx, m, name, b.subscriberOf(q, name))
		if err := checkName("the id of the message", e.id); err != nil {
			return pubsub.Permanent(err)
		}
		err := transact(ctx, b.db, nil, func(tx *sql.Tx) error {
			for _, c := range e.chains {
				if err := b.record(ctx, tx, c); err != nil {
					return wrap("record the message", err)
				}
			}
			return handle(ctx, tx, e.labelled(m))
		})
		if !errors.Is(err, errDuplicate) {
			return err
		}
		b.opts.Logger.DebugContext(ctx, "outbox: skipped a duplicate", "handler", name, "queue", e.queue, "id", e.id)
		if e.queue == "" && e.label != "" && !b.warnedOfUnnamed.Swap(true) {
			cure := "set Config.Name"
			if q.Local == nil { // Without a Consumer, a name would not reach Once.
				cure = "make sure that each has its own name in Box.Once; RouteOnce has one name for all"
			}
			b.opts.Logger.WarnContext(ctx, "outbox: skipped a duplicate from an unknown or unnamed queue; if several queues get the job, "+cure, "handler", name)
		}
		return nil
	}
}

// RouteOnce returns a route for [pubsub.ByKind] that handles each job of the given kind only once.
// It combines [pubsub.Kind.Route] and [Box.Once]. The name that it passes to Once is "kind:"
// followed by the kind.
//
// That name is the same for all queues. So if several queues get a job and there is no Consumer to
// tell them apart, as in AWS Lambda, call Box.Once with a name for each queue instead.
func RouteOnce[T any](b *Box, kind pubsub.Kind[T], handle func(ctx context.Context, tx *sql.Tx, m memsqs.Message, v T) error) pubsub.Route {
	return kind.Route(func(ctx context.Context, m memsqs.Message, v T) error {
		return b.Once("kind:"+string(kind), func(ctx context.Context, tx *sql.Tx, m memsqs.Message) error {
			return handle(ctx, tx, m, v)
		})(ctx, m)
	})
}

// warnOfForever logs a warning if OnceRetention is not set, and q or its dead-letter queue keeps
// messages forever. A Box logs this warning only one time.
func (b *Box) warnOfForever(ctx context.Context, q pubsub.Description) {
	if !b.defaultRetention || b.warnedOfForever.Load() {
		return
	}
	cfg := q.Config()
	deadLetters := pubsub.Describe(cfg.DeadLetterQueue).Config()
	forever := cfg.Retention == memsqs.Forever || deadLetters.Retention == memsqs.Forever
	if forever && !b.warnedOfForever.Swap(true) {
		b.opts.Logger.WarnContext(ctx, "outbox: a queue keeps jobs forever, but Once forgets a job after 45 days, so a later copy takes effect again",
			"queue", cfg.Name, "cure", "set Options.OnceRetention to memsqs.Forever, or to a time that is long enough")
	}
}
