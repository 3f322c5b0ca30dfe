package outbox

import (
	"cmp"
	"context"
	"database/sql"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// keepHandled is how long Once remembers a message.
const keepHandled = 45 * 24 * time.Hour

// Once returns a Handler for a [pubsub.Consumer] with which each message changes the database
// once. The Handler calls handle in a transaction that also records the message, and commits if
// handle returns nil. For a recorded message it only returns nil, so the Consumer deletes it.
//
// Use tx for all work in the database, and do not commit it. Effects outside of tx, such as a mail,
// can still happen twice. On SQLite, all other writers wait while handle runs.
//
// Each name has its own records, so keep the name when you change the program. A message is
// recognised by its [IDAttribute], or else by its ID. [Box.Run] removes a record after 45 days.
// That covers the longest retention three times: in the queue, as a dead letter, and after a redrive.
func (b *Box) Once(name string, handle func(ctx context.Context, tx *sql.Tx, m memsqs.Message) error) func(context.Context, memsqs.Message) error {
	return func(ctx context.Context, m memsqs.Message) error {
		if err := checkName("the name for Once", name); err != nil {
			return err
		}
		id := cmp.Or(m.Attributes[IDAttribute].StringValue, m.ID)
		if err := checkName("the id of the message", id); err != nil {
			return pubsub.Permanent(err)
		}
		return b.transact(ctx, nil, func(tx *sql.Tx) error {
			// A concurrent delivery waits here until the first one commits or rolls back.
			n, err := b.exec(ctx, tx, `INSERT INTO memsqs_outbox_handled (handler, message, handled_at)
				VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`, name, id, time.Now().UnixMicro())
			if n == 0 {
				return wrap("record the message", err)
			}
			return handle(ctx, tx, m)
		})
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

// prune removes old records of Once until ctx is done. It takes small steps, and leaves the
// database to other writers for at least half of the time.
func (b *Box) prune(ctx context.Context) {
	for ctx.Err() == nil {
		start := time.Now()
		n, err := b.exec(ctx, b.db, `DELETE FROM memsqs_outbox_handled WHERE (handler, message) IN (
			SELECT handler, message FROM memsqs_outbox_handled WHERE handled_at < $1
			ORDER BY handled_at LIMIT $2 FOR UPDATE SKIP LOCKED)`, start.Add(-keepHandled).UnixMicro(), maxRows)
		if err != nil && ctx.Err() == nil {
			b.opts.Logger.Warn("outbox: cannot remove old records of Once", "error", err)
		}
		pause := 10 * time.Minute
		if n == maxRows {
			pause = time.Since(start)
		}
		wait(ctx, nil, pause)
	}
}
