package durable

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/memsqs/memsqs"
)

// A batch has the changes that one transaction writes. It has the latest state of each message, not its history. So a
// message that is sent and deleted between two transactions is never written.
type batch struct {
	rows    map[rowKey]*row
	spare   *row // a removed row, for put to use again; with a SyncInterval, this saves 5 to 10 % of the time
	cleared []clearing
	removed []removedMessage
	queues  []*queue // those that have changed
	states  []queue  // copies of them, at the end of the batch

	writer bool          // a goroutine will write the batch, or writes it
	timer  bool          // a timer will write the batch
	done   chan struct{} // closed when the batch is safe, or has failed
	err    error         // the result, when done is closed
}

// A rowKey is the key of a row in the table messages. Rows of messages that have not arrived yet have negative numbers.
type rowKey struct{ queue, number int64 }

// A row is a change to a row of the table messages.
type row struct {
	op     operation
	record memsqs.Record
}

type operation int

const (
	insertRow operation = iota
	updateRow
	deleteRow
)

// A clearing removes the messages of a queue, or the whole queue. It takes place before all other changes of its batch.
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

func newBatch() *batch {
	return &batch{rows: make(map[rowKey]*row), done: make(chan struct{})}
}

func (b *batch) put(k rowKey, op operation, r *memsqs.Record) {
	if old := b.rows[k]; old != nil {
		old.record = *r // and an insert stays an insert
		return
	}
	if b.spare == nil {
		b.spare = new(row)
	}
	b.spare.op, b.spare.record = op, *r
	b.rows[k], b.spare = b.spare, nil
}

func (b *batch) remove(k rowKey) {
	if old := b.rows[k]; old != nil && old.op == insertRow {
		delete(b.rows, k)
		b.spare = old
		return
	}
	b.rows[k] = &row{op: deleteRow}
}

// clear removes the messages that are in the queue, or the whole queue with those that have not arrived yet.
func (b *batch) clear(q *queue, whole bool) {
	for k := range b.rows {
		if k.queue == q.id && (whole || k.number > 0) {
			delete(b.rows, k)
		}
	}
	b.removed = slices.DeleteFunc(b.removed, func(m removedMessage) bool { return m.key.queue == q.id })
	if whole {
		b.queues = slices.DeleteFunc(b.queues, func(other *queue) bool { return other == q })
	}
	b.cleared = append(b.cleared, clearing{q.id, whole})
}

// A journal is the memsqs.Syncer of a store.
type journal struct{ *Store }

var _ memsqs.Syncer = journal{}

// rememberFor is how long the deduplication id of a FIFO message is taken.
const rememberFor = 5 * time.Minute

// Write adds a change to the next batch.
//
// A message that moves to another queue is in that queue's rows at once, under a negative number, so that a crash cannot lose
// it. When that queue reports EventArrived, the message gets a row with its real number.
func (s journal) Write(c *memsqs.Change) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure != nil {
		return s.failure
	}
	q := s.queues[c.Queue]
	if q == nil || c.Counter < q.latest.Counter { // as when memsqs.NewQueue gets the Config of a queue of the store
		return s.wrap(fmt.Errorf("queue %q does not belong to the store; use Store.Queue or Store.FIFOQueue to open it", c.Queue))
	}
	q.latest = c.Mark
	s.markChanged(q)
	m := &c.Message
	k := rowKey{q.id, int64(m.Position.Number)}
	if number, ok := q.arriving[m.ID]; ok {
		delete(q.arriving, m.ID)
		q.messages--
		s.next.remove(rowKey{q.id, number})
		if c.Event == memsqs.EventDeleted { // a duplicate, which does not arrive
			return nil
		}
	}
	switch c.Event {
	case memsqs.EventSent, memsqs.EventArrived:
		q.messages++
		s.next.put(k, insertRow, m)
	case memsqs.EventReceived, memsqs.EventVisibilityChanged:
		s.next.put(k, updateRow, m)
	case memsqs.EventPurged:
		q.messages = int64(len(q.arriving))
		s.next.clear(q, false)
	case memsqs.EventDeleted, memsqs.EventExpired, memsqs.EventMoved:
		q.messages--
		s.next.remove(k)
		if q.kind == kindFIFO && c.Age-m.Position.Stored < rememberFor {
			s.next.removed = append(s.next.removed, removedMessage{k, m.ID, m.GroupID, m.DeduplicationID, m.Position.Stored})
		}
		if to := s.queues[c.To]; c.Event == memsqs.EventMoved && to != nil {
			s.markChanged(to)
			if to.arriving == nil {
				to.arriving = make(map[string]int64)
			}
			to.messages++
			to.lastArrival++
			to.arriving[c.Moved.ID] = to.lastArrival
			s.next.put(rowKey{to.id, to.lastArrival}, insertRow, c.Moved)
		}
	}
	return nil
}

// maxWaiting is how many rows can wait for the end of a SyncInterval. Then calls wait for a write, so that the program
// cannot send faster than the disk writes.
const maxWaiting = 10_000

func (s journal) Sync() error {
	if s.opts.SyncInterval > 0 {
		s.mu.Lock()
		waiting, err := len(s.next.rows)+len(s.next.removed), s.failure
		s.mu.Unlock()
		if waiting < maxWaiting {
			return err
		}
	}
	return s.flush()
}

// markChanged notes that q has changed, so that the next transaction writes it. s.mu must be held.
func (s *Store) markChanged(q *queue) {
	if !q.changed {
		q.changed = true
		s.next.queues = append(s.next.queues, q)
	}
	if s.opts.SyncInterval > 0 && !s.next.timer {
		s.next.timer = true
		time.AfterFunc(s.opts.SyncInterval, func() { s.flush() })
	}
}

// flush returns when all changes that were made before the call are safe.
//
// There is no goroutine for this. The first caller that needs a batch writes it, after the batch before it. Meanwhile,
// the other callers wait, and new changes go to the next batch.
func (s *Store) flush() error {
	s.mu.Lock()
	b := s.next
	if len(b.queues) == 0 && len(b.cleared) == 0 {
		b = s.running // nothing is new: wait for this batch
	}
	if b == nil {
		defer s.mu.Unlock()
		return s.failure
	}
	if b.writer {
		s.mu.Unlock()
		<-b.done
		return b.err
	}
	b.writer = true
	if earlier := s.running; earlier != nil {
		s.mu.Unlock()
		<-earlier.done
		s.mu.Lock()
	}
	for _, q := range b.queues {
		q.changed = false
		b.states = append(b.states, *q)
	}
	s.next, s.running = newBatch(), b
	b.err = s.failure
	s.mu.Unlock()

	if b.err == nil {
		if err := s.db.write(b); err != nil {
			b.err = s.wrap(fmt.Errorf("%w: %w", ErrFailed, err))
		}
	}
	s.mu.Lock()
	s.running = nil
	first := b.err != nil && s.failure == nil
	s.failure = b.err // an earlier failure stays, because b.err began with it
	s.mu.Unlock()
	close(b.done)
	if first {
		s.closeQueues(b.err) // ends waiting receives
	}
	return b.err
}

// Sync returns when all changes that were made before the call are on disk.
func (s *Store) Sync(ctx context.Context) error { return s.flush() }

// Flush is Store.Sync for code that only has a queue.
func (s journal) Flush(ctx context.Context) error { return s.Store.Sync(ctx) }
