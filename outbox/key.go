package outbox

import (
	"context"
)

// Cancel removes the waiting message with the given key, and reports whether it was in time. If
// Cancel returns true and tx commits, no queue ever gets the message. It returns false if there is
// no such message, or if [Box.Run] has begun to send it.
//
// Cancel locks the key until tx ends, even if there is no message. So if two transactions each call
// Cancel and then [Box.SendAt], the later one wins.
func (b *Box) Cancel(ctx context.Context, tx Tx, key string) (bool, error) {
	if err := checkName("the key", key); err != nil {
		return false, err
	}
	for {
		n, err := b.exec(ctx, tx, `DELETE FROM memsqs_outbox`+withKey, key)
		if n > 0 || err != nil || b.dialect != postgres {
			return n > 0, wrap("cancel", err)
		}
		// A statement does not see a row that was committed after it began, so look again.
		if err = b.lockKey(ctx, tx, key); err == nil {
			n, err = b.exec(ctx, tx, `SELECT FROM memsqs_outbox`+withKey, key)
		}
		if n == 0 {
			return false, wrap("cancel", err)
		}
	}
}

// lockKey waits for the transactions that use a key on PostgreSQL, and makes later ones wait for tx.
//
// A row that is inserted and deleted holds its place in the unique index until tx ends. Advisory
// locks would limit the number of keys in a transaction. The block is atomic, but has no
// parameters, so a setting carries the key. If tx commits by itself, the block does nothing.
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

// takeLocked takes rows that the relays have skipped, until ctx is done. While transactions with
// one key overlap, its row is never free, so someone must wait in line for it.
func (b *Box) takeLocked(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case row := <-b.locked:
			if n := b.db.Stats().MaxOpenConnections; n == 1 || n == 2 {
				continue // the pool cannot spare a connection
			}
			ctx, cancel := context.WithTimeout(ctx, stepTime)
			b.exec(ctx, b.db, `UPDATE memsqs_outbox SET taken = TRUE WHERE `+b.dialect.idIn(row)) // a later round tries again
			cancel()
			b.changed.notify()
		}
	}
}
