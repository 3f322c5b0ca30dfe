package outbox

import (
	"context"
)

// Cancel removes the waiting message that [Box.SendAt] has stored with the given key, and reports
// whether it has removed a message. If Cancel returns true and tx commits, no queue ever gets the
// message. Cancel returns false if there is no such message, or if [Box.Run] has begun to send it.
//
// Cancel locks the key until tx ends, even if there is no message. So if two transactions
// reschedule a message by calling Cancel and then SendAt, the later one wins.
func (b *Box) Cancel(ctx context.Context, tx Tx, key string) (bool, error) {
	if err := checkName("the key", key); err != nil {
		return false, err
	}
	for {
		n, err := b.exec(ctx, tx, `DELETE FROM memsqs_outbox`+withKey, key)
		if n > 0 || err != nil || b.dialect != postgres {
			return n > 0, wrap("cancel", err)
		}
		// The DELETE cannot see a row that another transaction committed after the DELETE began. So
		// lock the key, and then check for such a row.
		if err = b.lockKey(ctx, tx, key); err == nil {
			n, err = b.exec(ctx, tx, `SELECT FROM memsqs_outbox`+withKey, key)
		}
		if n == 0 {
			return false, wrap("cancel", err)
		}
	}
}

// lockKey locks a key on PostgreSQL until tx ends. It waits for other transactions that use the
// key.
//
// It takes the lock by inserting a row with the key and deleting the row again. The deleted row
// keeps its place in the unique index until tx ends. Advisory locks are not used, because they
// would limit the number of keys in a transaction.
//
// A DO block makes the two statements atomic. The block cannot have parameters, so it reads the key
// from a transaction-local setting. If tx is a *sql.DB, each statement is its own transaction, so
// the block finds no key and does nothing.
func (b *Box) lockKey(ctx context.Context, tx Tx, key string) error {
	if _, err := b.exec(ctx, tx, `SELECT set_config('memsqs.key', $1, TRUE)`, key); err != nil {
		return err
	}
	_, err := b.exec(ctx, tx, `DO $lock$ DECLARE k TEXT := current_setting('memsqs.key', TRUE); BEGIN
		`+insertRow+` SELECT '', 0, 0, k, `+noMessage+` WHERE k <> ''`+onKeyConflict+` WHERE FALSE;
		DELETE FROM memsqs_outbox WHERE unique_key = k AND NOT taken AND queue = '';
		END $lock$`)
	return err
}

// takeLocked handles due rows that a relay has skipped because their key was locked. It waits for
// the lock, and marks the row as taken so that the relay can send it. Without this wait,
// overlapping transactions could keep a key locked forever. It returns when ctx is done.
func (b *Box) takeLocked(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case row := <-b.locked:
			if n := b.db.Stats().MaxOpenConnections; n == 1 || n == 2 {
				continue // the pool cannot spare a connection
			}
			ctx, cancel := b.startStep(ctx, stepTime)
			// Ignore an error, because the relay then passes the row to takeLocked again.
			b.exec(ctx, b.db, `UPDATE memsqs_outbox SET taken = TRUE WHERE `+b.dialect.idIn(row))
			cancel()
			b.changed.notify()
		}
	}
}
