package durable

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	sqlite3 "modernc.org/sqlite/lib"
)

const (
	insertQueue   = "INSERT OR REPLACE INTO queues VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)"
	insertRemoved = "INSERT OR REPLACE INTO removed VALUES (?, ?, ?, ?, ?, ?, ?)"
	stateValues   = "?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?"
	whereKey      = " WHERE queue = ? AND number = ?"
)

// write writes a batch and syncs the file.
//
// SQLite can neither delete nor move a body with a broken page. So that such a body does not stop
// the store at each start, a second try leaves the bodies and the free pages where they are.
func (d *database) write(b *batch) error {
	err := d.tryWrite(b)
	if !hasCode(err, sqlite3.SQLITE_CORRUPT) {
		return err
	}
	d.exec("ROLLBACK") // fails if SQLite has done it
	d.begun, b.malformed, b.oldBodies = time.Time{}, err, nil
	return d.tryWrite(b)
}

func (d *database) tryWrite(b *batch) error {
	if err := d.begin(); err != nil {
		return err
	}
	for _, step := range []func(*batch) error{d.deleteMessages, d.putMessages, d.setAside, d.putQueues} {
		if err := step(b); err != nil {
			return err
		}
	}
	if d.freed += b.freed + maxInline*len(b.deleted); b.tidy || d.freed > measureAfter {
		if err := d.measure(); err != nil {
			return err
		}
	}
	if len(b.cleared) > 0 || b.tidy && (d.sparse || d.shrinking) {
		step := d.shrink
		if b.malformed != nil {
			step = d.skipShrink
		}
		if err := step(); err != nil {
			return err
		}
	}
	return d.commit(b.tidy || len(b.cleared) > 0)
}

// deleteMessages deletes single rows before it clears queues. The body of such a row may have moved
// to another queue, and must stay.
func (d *database) deleteMessages(b *batch) error {
	for _, row := range b.deleted {
		if err := d.delete(row); err != nil {
			return err
		}
	}
	for _, id := range b.oldBodies {
		if err := d.exec("DELETE FROM bodies WHERE id = ?", id); err != nil {
			return err
		}
	}
	for _, c := range b.cleared {
		if err := d.clear(c); err != nil {
			return err
		}
	}
	return nil
}

func (d *database) delete(row deletedRow) error {
	k := row.key
	if err := d.changeOne(k, "DELETE FROM messages"+whereKey, nil); err != nil || !row.attributes {
		return err
	}
	return d.exec("DELETE FROM attributes"+whereKey, k.queue, k.number)
}

// changeOne executes a statement that ends with whereKey.
func (d *database) changeOne(k rowKey, statement string, args columns) error {
	changed, err := d.change(statement, append(args, k.queue, k.number)...)
	if err == nil && changed != 1 {
		return fmt.Errorf("the table messages is damaged: message %d of queue %d is missing", k.number, k.queue)
	}
	return err
}

// clear leaves the bodies to shrink. Deleting them at once could need a WAL as large as they are.
func (d *database) clear(c clearing) error {
	first := int64(1)
	if c.whole {
		first = math.MinInt64
		delete(d.written, c.queue)
		if err := d.exec(`DELETE FROM queues WHERE id = ?1; DELETE FROM metadata WHERE queue = ?1;
			INSERT OR IGNORE INTO purged_bodies SELECT bodies.id FROM damaged JOIN bodies ON bodies.id = body_id
				WHERE queue = ?1 AND body_id NOT IN (SELECT body_id FROM messages);
			DELETE FROM damaged WHERE queue = ?1`, c.queue); err != nil {
			return err
		}
	}
	return d.exec(`INSERT OR IGNORE INTO purged_bodies SELECT body_id FROM messages WHERE queue = ?1 AND number >= ?2 AND body_id > 0;
		DELETE FROM messages WHERE queue = ?1 AND number >= ?2;
		DELETE FROM attributes WHERE queue = ?1 AND number >= ?2;
		DELETE FROM removed WHERE queue = ?1`, c.queue, first)
}

// putMessages writes in the order of the keys, for which SQLite needs the least time and space.
func (d *database) putMessages(b *batch) error {
	slices.SortFunc(b.newBodies, func(x, y *body) int { return cmp.Compare(x.id, y.id) })
	for _, body := range b.newBodies {
		if err := d.insertBody(body); err != nil {
			return err
		}
	}
	state := make(columns, 0, messageColumns)
	for _, k := range slices.SortedFunc(maps.Keys(b.rows), rowKey.compare) {
		var err error
		if row := b.rows[k]; row.isNew {
			err = d.insert(k, &row.message)
		} else {
			err = d.changeOne(k, "UPDATE messages SET ("+stateColumns+") = ("+stateValues+")"+whereKey, row.appendState(state))
		}
		if err != nil {
			return err
		}
	}
	for _, m := range b.removed {
		if err := d.exec(insertRemoved, m.columns()...); err != nil {
			return err
		}
	}
	return nil
}

func (d *database) insert(k rowKey, m *message) error {
	c := m.columns(k)
	if attributesSize(&m.Record) > maxInline {
		long := c[attributesColumn:][:2]
		if err := d.exec("INSERT OR REPLACE INTO attributes VALUES (?, ?, ?, ?)", k.queue, k.number, long[0], long[1]); err != nil {
			return err
		}
		clear(long)
	}
	return d.exec("INSERT INTO messages VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, "+stateValues+")", c...)
}

// setAside moves rows to the table damaged. It does not touch their bodies, whose pages may be broken.
func (d *database) setAside(b *batch) error {
	for _, m := range b.damaged {
		if err := d.changeOne(m.key, "INSERT INTO damaged "+selectMessages+fromMessages+whereKey, nil); err != nil {
			return err
		}
		if err := d.delete(deletedRow{m.key, true}); err != nil {
			return err
		}
	}
	for _, key := range b.forgotten {
		if err := d.exec("DELETE FROM removed WHERE (queue, stored, number) = (?, ?, ?)", key...); err != nil {
			return err
		}
	}
	return nil
}

func (d *database) putQueues(b *batch) error {
	for _, q := range b.states {
		d.written[q.id] = q.columns()
		err := d.exec(insertQueue, d.written[q.id]...)
		if err == nil && q.newMetadata {
			err = d.putMetadata(q.id, q.metadata)
		}
		if err == nil && q.kind == kindFIFO && len(b.removed) > 0 {
			err = d.exec("DELETE FROM removed WHERE queue = ? AND stored < ?", q.id, int64(q.latest.Age-rememberFor))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *database) putMetadata(queue int64, text string) error {
	return d.exec("INSERT OR REPLACE INTO metadata VALUES (?, ?, ?)", columns{queue, text}.withChecksum()...)
}
