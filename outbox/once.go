package outbox

import (
	"context"
	"database/sql"
	"errors"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// Once returns a Handler for a [pubsub.Consumer] with which each job changes the database once for
// each queue that gets it. The Handler calls handle in a transaction that also records the job, and
// commits if handle returns nil. For a recorded job it only returns nil, so the Consumer deletes
// the message.
//
// Use tx for all work in the database, and do not commit it. Effects outside of tx, such as a mail,
// can still happen twice. On SQLite, all other writers wait while handle runs.
//
// A job is its [IDAttribute], body, group and other attributes, also inside an envelope of Amazon
// SNS. In both cases, handle finds the IDAttribute in m.Attributes. A message without an
// IDAttribute is recognised by its ID. The package's documentation lists what is a duplicate.
//
// Records belong to the given name and to the name of the Consumer's queue, so keep both when you
// change the program. If the queue is not known, as without a Consumer, give each subscriber a name
// of its own. Envelopes from an unknown queue need no such names, because Once recognises them by
// the message's ID. But a job in an envelope can then take effect twice if it is sent twice or
// redriven.
//
// [Box.Run] removes a record after the OnceRetention of [Options], which is 45 days by default. A
// queue with the Retention [memsqs.Forever] can deliver a copy later than that. For such a queue,
// Once logs one warning unless you have set OnceRetention.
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
			b.opts.Logger.WarnContext(ctx, "outbox: skipped a duplicate from a queue without a name; if several queues get the job, name them, or use different names for Once", "handler", name)
		}
		return nil
	}
}

// RouteOnce combines [pubsub.Kind.Route] and [Box.Once]. The name of its records is "kind:" and
// the kind.
func RouteOnce[T any](b *Box, kind pubsub.Kind[T], handle func(ctx context.Context, tx *sql.Tx, m memsqs.Message, v T) error) pubsub.Route {
	return kind.Route(func(ctx context.Context, m memsqs.Message, v T) error {
		return b.Once("kind:"+string(kind), func(ctx context.Context, tx *sql.Tx, m memsqs.Message) error {
			return handle(ctx, tx, m, v)
		})(ctx, m)
	})
}

// warnOfForever warns, once, if the handler's queue or its dead-letter queue can keep a copy of a
// job for longer than the default OnceRetention.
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
