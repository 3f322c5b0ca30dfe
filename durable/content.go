package durable

import (
	"cmp"
	"slices"

	"github.com/memsqs/memsqs"
)

// With a BodyCache, a queue holds the content of its messages up to maxHeld bytes, and all queues
// together up to half of the cache. So a short queue never reads rows. The content of other messages
// is only in their rows.
const maxHeld = 1 << 20

// heldSize returns the memory that a content of the given size takes, roughly.
func heldSize(size int) int64 { return int64(size + 256*min(1, size)) }

func (s journal) TakeContent(name string, size int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.takeContent(s.queues[name], size)
}

// takeContent is TakeContent with s.mu held.
func (s *Store) takeContent(q *queue, size int) bool {
	n := heldSize(size)
	if n > 0 && (q.held+n > maxHeld || s.bodies.held.Load()+n > s.bodies.limit/2) {
		return true
	}
	s.hold(q, n)
	return false
}

// hold adds n to the bytes of content that q holds. s.mu must be held.
func (s *Store) hold(q *queue, n int64) {
	q.held += n
	s.bodies.held.Add(n)
}

func (s journal) LoadContent(name string, number uint64, id string) (none memsqs.Message, err error) {
	s.mu.Lock()
	q := s.queues[name]
	if q == nil {
		s.mu.Unlock()
		return none, memsqs.ErrMessageGone
	}
	k := rowKey{q.id, int64(number)}
	if row := cmp.Or(s.next.newRow(k), s.running.newRow(k)); row != nil && row.ID == id {
		defer s.mu.Unlock()
		return row.Message, nil
	}
	s.mu.Unlock()
	rows, err := s.db.read(selectMessages+fromMessages+whereKey, k.queue, k.number)
	if err != nil {
		return none, s.readFailed(err)
	}
	for _, c := range rows {
		if _, m, intact := readMessage(c); !intact {
			s.mu.Lock()
			s.unreadable[k] = true
			s.mu.Unlock()
		} else if m.ID == id {
			m.Attributes = m.encoded.decode()
			return m.Message, nil
		}
	}
	return none, memsqs.ErrMessageGone
}

// newRow returns a row that b inserts, or nil. b can be nil. Store.mu must be held.
func (b *batch) newRow(k rowKey) *row {
	if b != nil {
		for _, t := range append(slices.Clip(b.sealed), b.transaction) {
			if row := t.rows[k]; row != nil && row.isNew {
				return row
			}
		}
	}
	return nil
}
