package durable

import (
	"cmp"
	"slices"
	"time"

	"github.com/memsqs/memsqs"
)

// A batch has the changes that one transaction writes. It has the latest state of each message, not its history. So a
// message that is sent and deleted between two transactions is never written.
type batch struct {
	rows      map[rowKey]*row // to insert or update
	spare     *row            // a removed row, for put to use again; with a SyncInterval, this saves 5 to 10 % of the time
	bytes     int             // of rows
	deleted   []deletedRow
	oldBodies []int64 // to delete
	freed     int     // bytes of deleted bodies and attributes
	cleared   []clearing
	removed   []removedMessage
	damaged   []damagedMessage
	forgotten []columns // the keys of damaged rows of the table removed
	queues    []*queue  // those that have changed
	tidy      bool      // give space back

	// seal sets these.
	states    []queue // copies of queues
	newBodies []*body
	started   time.Time

	malformed error // of the first try; see database.write

	timer bool          // a timer will write the batch
	done  chan struct{} // nil until the batch has a writer; closed when it is safe, or has failed
	err   error         // the result, when done is closed
}

// A rowKey is the key of a row in the table messages. Rows of messages that have not arrived yet have negative numbers.
type rowKey struct{ queue, number int64 }

func (k rowKey) compare(other rowKey) int {
	return cmp.Or(cmp.Compare(k.queue, other.queue), cmp.Compare(k.number, other.number))
}

// A row is a new or changed row of the table messages.
type row struct {
	message
	isNew bool
	bytes int // of its body and attributes, if they must be written
}

type deletedRow struct {
	key        rowKey
	attributes bool // it has a row in the table attributes
}

// A clearing removes the messages of a queue, or the whole queue.
type clearing struct {
	queue int64
	whole bool
}

// A removedMessage is a FIFO message that is gone, and whose deduplication id is still taken.
type removedMessage struct {
	key                          rowKey
	id, groupID, deduplicationID string
	stored                       time.Duration // when it was sent, on the queue's clock
}

func (m *removedMessage) columns() columns {
	return columns{m.key.queue, int64(m.stored), m.key.number, m.id, m.groupID, m.deduplicationID}.withChecksum()
}

// A damagedMessage goes to the table damaged.
type damagedMessage struct {
	key       rowKey
	queue, id string
}

func newBatch() *batch { return &batch{rows: make(map[rowKey]*row)} }

func (b *batch) empty() bool { return len(b.queues) == 0 && len(b.cleared) == 0 && !b.tidy }

// So many rows or bytes can wait for the end of a SyncInterval. Then calls wait for a write, so that
// the program cannot send faster than the disk writes, and the WAL stays small.
const (
	maxWaiting      = 10_000
	maxWaitingBytes = 8 << 20
)

func (b *batch) full() bool {
	return len(b.rows)+len(b.deleted)+len(b.removed) >= maxWaiting || b.bytes >= maxWaitingBytes
}

// put notes the latest state of a message.
func (b *batch) put(k rowKey, r *memsqs.Record) *row {
	changed := b.rows[k]
	if changed == nil {
		if changed, b.spare = b.spare, nil; changed == nil {
			changed = new(row)
		}
		changed.isNew, changed.bytes, changed.keptUntil = false, 0, 0
		b.rows[k] = changed
	}
	changed.Record = *r
	return changed
}

// insert notes a message that has no row yet.
func (b *batch) insert(k rowKey, r *memsqs.Record, storedAt time.Time) {
	row := b.put(k, r)
	row.isNew, row.storedAt, row.bytes = true, storedAt, len(r.Body)+attributesSize(r)
	if body := bodyOf(r); body != nil && !body.inFile {
		row.bytes += body.Len()
	}
	b.bytes += row.bytes
}

// remove removes the row of a message, but not its body.
func (b *batch) remove(k rowKey, r *memsqs.Record) {
	old := b.rows[k]
	if old != nil {
		delete(b.rows, k)
		b.spare, b.bytes = old, b.bytes-old.bytes
	}
	if old == nil || !old.isNew {
		size := attributesSize(r)
		b.deleted, b.freed = append(b.deleted, deletedRow{k, size > maxInline}), b.freed+size
	}
}

// removeBody removes the body of a message that no queue has any longer.
func (b *batch) removeBody(r *memsqs.Record) {
	if body := bodyOf(r); body != nil {
		body.cache.remove(body)
		if body.inFile {
			b.oldBodies, b.freed = append(b.oldBodies, body.id), b.freed+body.Len()
		}
	}
}

// clear removes the messages that are in the queue, or the whole queue with those that have not arrived yet.
func (b *batch) clear(q *queue, whole bool) {
	for k, row := range b.rows {
		if k.queue == q.id && (whole || k.number > 0) {
			b.removeBody(&row.Record)
			b.remove(k, &row.Record)
		}
	}
	b.removed = slices.DeleteFunc(b.removed, func(m removedMessage) bool { return m.key.queue == q.id })
	before := len(b.damaged)
	b.damaged = slices.DeleteFunc(b.damaged, func(m damagedMessage) bool {
		return m.key.queue == q.id && (whole || m.key.number > 0)
	})
	q.damaged -= int64(before - len(b.damaged))
	if whole {
		b.queues = slices.DeleteFunc(b.queues, func(other *queue) bool { return other == q })
	}
	b.cleared = append(b.cleared, clearing{q.id, whole})
}

// seal ends the batch: later changes go to the next one. Store.mu must be held.
func (b *batch) seal(lastBody int64) {
	b.started = time.Now()
	for _, q := range b.queues {
		q.lastBody = lastBody
		b.states = append(b.states, *q)
		q.changed, q.newMetadata = false, false
	}
	for _, row := range b.rows {
		if body := bodyOf(&row.Record); body != nil && !body.inFile {
			body.inFile = true
			b.newBodies = append(b.newBodies, body)
		}
	}
}
