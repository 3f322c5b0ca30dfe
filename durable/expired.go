package durable

import (
	"cmp"
	"slices"
	"time"
	"weak"

	"github.com/memsqs/memsqs"
)

// Opening a queue does not delete messages that look expired, because the retention or the wall
// clock may be wrong. The store keeps them in the file until the queue's uptime has grown by
// keepExpired.
//
// A queue's uptime is the time from the opening of the queue until the store is closed. Only time
// during which the queue has such messages counts, and the total carries over to the next start. A
// timer saves the uptime after each uptimeStep.
const (
	keepExpired = 24 * time.Hour
	uptimeStep  = time.Hour
)

// A keptMessage is a message that looked expired when its queue was opened. It stays in the file
// for a while, but is not loaded into the memsqs queue.
type keptMessage struct {
	number, bodyID int64
	until          time.Duration // the queue's uptime at which the message is deleted
}

// A keeper holds the kept messages of an open queue. Store.mu guards it.
type keeper struct {
	clock    memsqs.Clock
	messages []keptMessage // sorted by until
	since    time.Time     // when the queue's uptime was last brought up to date
}

type systemClock struct{}

func (systemClock) Now() time.Time                                   { return time.Now() }
func (systemClock) AfterFunc(d time.Duration, f func()) memsqs.Timer { return time.AfterFunc(d, f) }

// ageAt returns the time on the queue's own clock, which measures the age of the queue. The
// parameter now is the wall-clock time at which the queue is opened. ageAt also returns the new
// value for q.zeroAt.
//
// The queue's clock advances by the downtime since the latest change, but it never goes back. If
// the wall clock has gone back, zeroAt records how the two clocks were related before: it is the
// wall-clock time, in Unix nanoseconds, at which the queue's clock was zero. A later start that
// finds the wall clock corrected uses zeroAt, so that the correction does not count as downtime.
func (q *queue) ageAt(now time.Time) (age time.Duration, zeroAt int64) {
	last := q.latest
	if last.Counter == 0 { // the queue has never changed
		return 0, 0
	}
	pause := now.Round(0).Sub(last.Time)
	if pause < 0 {
		zero := last.Time.Add(-last.Age)
		// The wall clock has gone back. If q.zeroAt already records a much larger step back, keep
		// q.zeroAt unchanged.
		if q.zeroAt != 0 && -pause < time.Unix(0, q.zeroAt).Sub(zero)/2 {
			return last.Age, q.zeroAt
		}
		return last.Age, cmp.Or(zero.UnixNano(), -1) // a zeroAt of 0 would mean that it is not set
	}
	corrected := now.Sub(time.Unix(0, q.zeroAt))
	if q.zeroAt != 0 && corrected >= last.Age {
		return min(corrected, last.Age+pause), 0
	}
	return last.Age + pause, q.zeroAt
}

// clockTolerance is how far the wall clock and the queue's clock may disagree about the age of a
// message. If they differ by more, opening the queue corrects the message's row.
const clockTolerance = time.Hour

// alive reports whether m has not expired yet.
//
// An earlier start with a wrong wall clock may have pushed the queue's clock ahead permanently, so
// m counts as expired only if both clocks say so. If m is too old only on the queue's clock, this
// method moves the times in m.Position forward until they match the wall clock.
func (l *loader) alive(m *message) bool {
	p := &m.Position
	// A message without a number is still moving here from another queue. Its retention starts
	// anew, unless it is a dead letter for a standard queue (rule 15.6).
	if p.Number == 0 {
		return l.fifo || m.DeadLetterSource == "" || l.now.Sub(m.SentAt) < l.retention
	}
	age := l.now.Sub(m.storedAt)
	shift := l.age - max(0, age) - p.Stored
	switch expired := l.age-p.Stored >= l.retention; {
	case expired && age >= l.retention:
		return false
	case expired:
		p.Stored += shift
		p.Due += shift
		p.Received += shift
		// Make the message visible now in two cases:
		//   - It was stored or received in the future, which means that a clock was wrong.
		//   - It is a dead letter that nobody has received from this queue yet. Such dead letters
		//     are never hidden.
		inFuture := age < 0 || m.ReceiveCount > 0 && p.Received > l.age
		newDeadLetter := m.ReceiveCount > 0 && m.ReceiveCount == p.EarlierReceives
		if inFuture || newDeadLetter {
			p.Due = min(p.Due, l.age)
			p.Received = min(p.Received, l.age)
		}
	case age > 0 && shift > clockTolerance: // the queue's clock would expire the message too early
		p.Stored += shift
	}
	if l.fifo { // in a FIFO queue, Stored must not decrease from one message to the next
		p.Stored = max(p.Stored, l.lastStored)
		l.lastStored = p.Stored
	}
	return true
}

// keep attaches k to the open queue q, and deletes the kept messages that have no time left. It
// records in r how many messages it has deleted, how many remain, and when the next deletion is
// due.
func (s *Store) keep(q *queue, k *keeper, r *startReport) {
	slices.SortStableFunc(k.messages, func(a, b keptMessage) int { return cmp.Compare(a.until, b.until) })
	s.mu.Lock()
	q.keeper = k
	s.mu.Unlock()
	r.deleted = s.countUptime(q, k, 0)

	s.mu.Lock()
	defer s.mu.Unlock()
	r.kept = len(k.messages)
	if r.kept > 0 {
		r.timeLeft = k.messages[0].until - q.uptime
	}
}

// countUptime adds the given duration to the uptime of q, deletes the kept messages whose time is
// over, and returns how many it has deleted. As long as kept messages remain, a timer calls
// countUptime again after each uptimeStep.
func (s *Store) countUptime(q *queue, k *keeper, passed time.Duration) (deleted int) {
	now := k.clock.Now()
	for more := true; more; passed = 0 {
		s.mu.Lock()
		if s.closed || s.queues[q.name] != q || q.keeper != k || len(k.messages) == 0 {
			s.mu.Unlock()
			return deleted
		}
		q.uptime += passed
		k.since = now
		inBatch := 0
		for len(k.messages) > 0 && k.messages[0].until <= q.uptime && !s.next.full() {
			s.cutIfLarge()
			s.markChanged(q)
			s.deleteKept(q, k.messages[0])
			k.messages = k.messages[1:]
			inBatch++
		}
		more = len(k.messages) > 0 && k.messages[0].until <= q.uptime
		s.markChanged(q)
		s.mu.Unlock()
		if s.flush() != nil {
			return deleted
		}
		deleted += inBatch
	}
	s.countUptimeLater(q, k)
	return deleted
}

// countUptimeLater sets the timer for the next call of countUptime. The timer has only weak pointers,
// so that it does not keep a closed store or its messages in memory.
func (s *Store) countUptimeLater(q *queue, k *keeper) {
	store := weak.Make(s)
	queue := weak.Make(q)
	keeper := weak.Make(k)
	k.clock.AfterFunc(uptimeStep, func() {
		s, q, k := store.Value(), queue.Value(), keeper.Value()
		if s != nil && q != nil && k != nil {
			s.logKeptDeleted(q.name, s.countUptime(q, k, uptimeStep))
		}
	})
}

// stopKeeping detaches the keeper of q. If q still has kept messages, stopKeeping first updates the
// uptime with the time that has passed since the last call of countUptime. s.mu must be held.
func (s *Store) stopKeeping(q *queue) {
	if k := q.keeper; k != nil && len(k.messages) > 0 {
		q.uptime += min(max(0, k.clock.Now().Sub(k.since)), uptimeStep)
		s.markChanged(q)
	}
	q.keeper = nil
}

// deleteKept makes the next batch delete a kept message. s.mu must be held.
func (s *Store) deleteKept(q *queue, m keptMessage) {
	k := rowKey{q.id, m.number}
	delete(s.next.rows, k)
	s.next.deleted = append(s.next.deleted, deletedRow{k, true})
	s.next.oldBodies = append(s.next.oldBodies, m.bodyID)
	s.next.tidy = true
	s.count(q, -1)
	q.expired--
}

// purgeKept drops the kept messages of a queue that is being purged. s.mu must be held.
func (s *Store) purgeKept(q *queue) {
	if q.keeper == nil {
		return
	}
	for _, m := range q.keeper.messages {
		if m.number < 0 { // the purge itself deletes only rows with positive numbers
			s.deleteKept(q, m)
		}
	}
	q.keeper = nil
	q.expired = 0
}

// sweepAfter is the interval between two calls of Store.sweep for a queue. It limits how long an
// expired message or an expired deduplication id stays in the file while the queue is open.
const sweepAfter = time.Minute

// sweepLater sets a timer for the next sweep of q, unless one is already set. s.mu must be held.
func (s *Store) sweepLater(q *queue) {
	if q.sweeping || q.clock == nil {
		return
	}
	q.sweeping = true
	store := weak.Make(s) // the timer must not keep a closed store in memory
	name, opened := q.name, q.opened
	q.clock.AfterFunc(sweepAfter, func() {
		if s := store.Value(); s != nil {
			s.sweep(name, opened)
		}
	})
}

// sweep deletes old deduplication ids from the file, and writes the changes that no call has waited
// for, such as the deletion of expired messages. The parameter opened is the value that
// queue.opened had when the timer was set. If the two differ, the queue has been reopened since.
func (s *Store) sweep(name string, opened int) {
	open := s.opened(name)
	if open == nil || open.Err() != nil {
		return
	}
	// A crash may have interrupted the move of messages to this queue. Any call to the queue
	// completes such moves, so call Stats and ignore its result.
	open.Stats()
	if s.lockOpen() != nil {
		return
	}
	if q := s.queues[name]; q != nil && q.opened == opened {
		hasIDs := q.kind == kindFIFO && q.idle <= rememberFor+sweepAfter
		if hasIDs {
			q.forgetBefore = q.latest.Age + q.idle - rememberFor
			s.markChanged(q)
		}
		q.sweeping = false
		q.idle += sweepAfter
		if hasIDs {
			s.sweepLater(q)
		}
	}
	s.mu.Unlock()
	journal{s}.Sync()
}
