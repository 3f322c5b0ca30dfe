package memsqs

import (
	"cmp"
	"iter"
	"slices"
	"sync/atomic"
	"time"
)

// A Journal is told of each change to the messages of a queue. It can be a store, a log, or a source of metrics. See
// [Config].Journals.
type Journal interface {
	// Write is called while the queue is locked, so the changes come in the order in which they take effect. It
	// must be quick, and must not call a queue or keep c. If it returns an error, the queue is closed, and its
	// calls return that error.
	Write(c *Change) error
}

// A Syncer is a [Journal] that makes its queue durable. Each call to the queue calls Sync before it
// returns. So a crash cannot undo a change after a call has reported it.
//
// Messages can only move between queues that have the same Syncers.
type Syncer interface {
	Journal

	// Sync returns when everything written before the call is safe. Many goroutines call it at once, and the
	// queue is not locked. If it returns an error, the queue is closed, and its calls return that error.
	Sync() error
}

// A Change is a change to a message. When a delay or a visibility timeout ends, the message becomes
// visible without a Change.
type Change struct {
	Mark
	Event   Event
	Queue   string // the queue's Name
	Message Record // after the change, or the last state of a removed message

	// After EventMoved, the message belongs to another queue. The other queue reports EventArrived when it has stored the
	// message, or EventDeleted if the message is a duplicate.
	To    string  // that queue's Name
	Moved *Record // the message in that queue; a redriven message has a new ID
}

// A Mark is the time of a [Change]. A store keeps the latest Mark, with all its fields, for the
// [Snapshot].
type Mark struct {
	Time time.Time // of the change

	// A store keeps these for the queue, and does not need to understand them.
	Age     time.Duration // of the queue
	Counter uint64
}

// An Event is what happened to a message.
type Event string

const (
	EventSent              Event = "sent"
	EventReceived          Event = "received"
	EventVisibilityChanged Event = "visibility changed"
	EventDeleted           Event = "deleted"
	EventExpired           Event = "expired"
	EventMoved             Event = "moved"   // to another queue
	EventArrived           Event = "arrived" // from another queue
	EventPurged            Event = "purged"  // removes all messages and all deduplication ids; the Change has no Message
)

// A Record is everything that a queue knows of a message.
type Record struct {
	MessageState // has no receipt handle; do not change its Attributes
	Position     Position
}

// A Position is the place of a message in its queue. A store keeps it as it is.
type Position struct {
	// Number is the serial number of the message in its queue. In Change.Moved, it is 0.
	Number uint64

	// A store keeps these for the queue, and does not need to understand them.
	DueNumber             uint64
	Stored, Due, Received time.Duration
	EarlierReceives       int
}

// A Snapshot is the state in which a new queue starts. The example shows how a store keeps it.
type Snapshot struct {
	// Key has two random numbers, from which the queue makes its receipt handles. Use the same Key after each
	// restart, so that receipt handles stay valid.
	Key [2]uint64

	// Mark is that of the latest Change. The time since then counts for delays, timeouts and retention.
	Mark

	// Messages has the latest Record of each message, sorted by Position.Number. Nil means that there are no messages.
	//
	// The program can stop when another queue has reported EventMoved, and this one has not yet reported EventArrived. Then
	// the latest Record is in Change.Moved. Put such records first, in the order of their changes.
	Messages iter.Seq[Record]

	// Queue returns the open queue with the given name, or nil. Redrive uses it to find the queue from which a dead
	// letter came.
	Queue func(name string) AnyQueue

	// Removed has the messages of a FIFO queue that were sent or arrived in the last five minutes and are gone, so that
	// the queue knows their deduplication ids. Older messages have no effect.
	Removed iter.Seq[Record]
}

// report tells the journals of a change. m is the message after the change, or before its removal. q.mu must be held.
func (q *core) report(event Event, m *message) {
	if len(q.config().Journals) > 0 {
		q.write(Change{Event: event, Message: q.record(m)})
	}
}

// reportMove tells the journals that m becomes t in another queue. q.mu must be held.
func (q *core) reportMove(m *message, t transfer, to *core) {
	if len(q.config().Journals) > 0 {
		moved := q.record(t.message)
		moved.GroupID, moved.SequenceNumber = t.groupID, ""
		q.write(Change{Event: EventMoved, Message: q.record(m), To: to.config().Name, Moved: &moved})
	}
}

// record returns the record of m, which can be nil. q.mu must be held.
func (q *core) record(m *message) Record {
	if m == nil {
		return Record{}
	}
	return Record{q.peek(m), Position{
		m.stored.number, m.due.number,
		time.Duration(m.stored.at), time.Duration(m.due.at), time.Duration(m.receivedAt),
		int(m.earlierReceives()),
	}}
}

// write writes c to the journals, unless the queue is closed: another queue may have taken its place. q.mu must be held.
func (q *core) write(c Change) {
	if q.Err() != nil {
		return
	}
	c.Queue = q.config().Name
	c.Mark = Mark{q.showTime(q.epoch + q.now), time.Duration(q.now), q.lastNumber}
	q.change = c // so that c needs no memory of its own
	for _, j := range q.config().Journals {
		if err := j.Write(&q.change); err != nil {
			q.close(err)
		}
	}
}

// sync calls the Sync method of the journals. It returns err, unless the queue was closed with an error, for example
// that of a journal. The queue must not be locked.
func (q *core) sync(err error) error {
	for _, j := range q.config().Journals {
		if s, ok := j.(Syncer); ok {
			if failure := s.Sync(); failure != nil {
				q.CloseWithError(failure)
			}
		}
	}
	if !q.opened.Load() && q.failure != nil {
		return q.failure
	}
	return err
}

// sameSyncers reports whether messages can move between two configurations.
func sameSyncers(a, b *Config) bool {
	has := func(a, b *Config) bool { // each Syncer of a is one of b
		for _, j := range a.Journals {
			if _, ok := j.(Syncer); ok && !slices.Contains(b.Journals, j) {
				return false
			}
		}
		return true
	}
	return has(a, b) && has(b, a)
}

// age returns how old the queue of a snapshot is. A nil snapshot is that of a new queue.
func (s *Snapshot) age(now time.Time) time.Duration {
	switch {
	case s == nil:
		return 0
	case s.Time.IsZero():
		return s.Age
	}
	return s.Age + max(0, now.Round(0).Sub(s.Time.Round(0)))
}

// restore puts the messages of a snapshot into the queue, which is new. q.mu must be held.
func (q *core) restore(s *Snapshot) {
	if s.Key != [2]uint64{} {
		q.key = s.Key
	}
	q.findQueue = s.Queue
	q.lastNumber = s.Counter + 1<<36 // the earlier queue may have used numbers after its latest Change
	var ids []restoredID
	if s.Removed != nil && q.fifo {
		for r := range s.Removed {
			ids = q.appendID(ids, &r)
		}
	}
	defer func() { q.restoreIDs(ids) }()
	if s.Messages == nil {
		return
	}
	for r := range s.Messages {
		isNew := r.ReceiveCount == 0 && r.DeadLetterSource == "" // sent or redriven, and not received since
		m := &message{
			id: r.ID, body: r.Body, dedupID: r.DeduplicationID,
			sentAt: r.SentAt.UnixNano(), receives: uint32(r.ReceiveCount), receivedAt: int64(r.Position.Received),
		}
		if m.receives > 0 {
			m.firstReceivedAt = r.FirstReceivedAt.UnixNano()
		}
		if len(r.Attributes) > 0 || r.TraceHeader != "" || r.DeadLetterSource != "" || r.Position.EarlierReceives > 0 {
			m.extra = &extra{attributes: r.Attributes, traceHeader: r.TraceHeader, sourceName: r.DeadLetterSource, earlierReceives: uint32(r.Position.EarlierReceives)}
		}
		if r.Failure != (Failure{}) {
			m.needExtra().failure = new(r.Failure)
		}
		m.retrying = r.Retrying
		if r.Position.Number == 0 { // after EventMoved
			t := transfer{message: m, groupID: r.GroupID}
			if isNew {
				t.moved = new(atomic.Int64) // by a redrive
			} else if !q.fifo {
				t.age = max(0, q.showTime(q.epoch+q.now).Sub(r.SentAt))
			}
			q.inbox.transfers = append(q.inbox.transfers, t)
			continue
		}
		m.stored = moment{int64(r.Position.Stored), r.Position.Number}
		m.due = moment{int64(r.Position.Due), r.Position.DueNumber}
		if q.fifo {
			if isNew {
				m.due.at = m.stored.at + int64(q.config().Delay) // which may have changed (rule 5.6)
			}
			ids = q.appendID(ids, &r)
		}
		q.join(m, r.GroupID)
		q.all.insert(m.stored, m)
		q.account.change(m.usage())
		if m.due.at <= q.now {
			q.show(m)
			continue
		}
		m.state = Delayed
		if m.receives > 0 {
			m.state = InFlight
			q.countInFlight(m, 1)
		}
		q.hidden.insert(m.due, m)
	}
}

// A restoredID is an entry for core.sentIDs.
type restoredID struct {
	key string
	recentEntry[sentMessage]
}

// appendID appends the deduplication id of r, if it is still taken. q.mu must be held.
func (q *core) appendID(ids []restoredID, r *Record) []restoredID {
	stored := min(int64(r.Position.Stored), q.now)
	if !q.fifo || r.Position.Number == 0 || q.now-stored >= int64(rememberFor) {
		return ids
	}
	key := q.dedupKey(r.GroupID, r.DeduplicationID)
	return append(ids, restoredID{key, recentEntry[sentMessage]{sentMessage{r.ID, r.Position.Number}, stored}})
}

// restoreIDs remembers deduplication ids, in the order in which they were sent. q.mu must be held.
func (q *core) restoreIDs(ids []restoredID) {
	slices.SortStableFunc(ids, func(a, b restoredID) int { return cmp.Compare(a.added, b.added) })
	for _, id := range ids {
		q.sentIDs.remove(id.key)
		q.sentIDs.add(id.key, id.value, id.added)
	}
}
