package memsqs

import (
	"context"
	"errors"
	"slices"
	"time"
)

// A Journal is notified of each change to the messages of a queue. It can be a store, a log, or a
// source of metrics. See [Config].Journals.
type Journal interface {
	// Write records a change. It is called while the queue is locked, so changes arrive in the
	// order in which they take effect. Write must be quick, must not call a queue, and must not
	// keep c. It must not panic, because the queue would stay locked. If Write returns an error,
	// the queue closes, and calls to the queue return that error.
	Write(c *Change) error
}

// A Syncer is a [Journal] that makes its queue durable. Methods that change messages, such as Send,
// Receive and Delete, call Sync before they return, so a crash cannot undo a call that has
// succeeded.
//
// Messages can only move between queues that have the same Syncers.
type Syncer interface {
	Journal

	// Sync returns when all changes written before the call are durable. It is called from many
	// goroutines at once, while the queue is not locked. If Sync returns an error, the queue
	// closes, and calls to the queue return that error.
	Sync() error
}

// A ContextSyncer is a [Syncer] whose sync can be abandoned when a context ends, for example
// because the disk hangs.
type ContextSyncer interface {
	Syncer

	// SyncContext is called in place of Sync, with the context that was passed to the queue's
	// method, such as Send. If SyncContext returns an error that matches ctx.Err(), that method
	// returns the error, and the queue stays open. The method's change has then taken effect, but a
	// crash can undo it.
	//
	// If the abandoned call is a receive, its messages stay in flight although no receiver has
	// them. So SyncContext should keep waiting for a sync that is about to finish.
	SyncContext(ctx context.Context) error
}

// A LazyJournal is a [Journal] that does not need bodies, or loads them itself. If a message has a
// [StoredBody], the [Record] that a LazyJournal gets has the StoredBody and an empty Body.
//
// Other journals always get the Body, unless it is damaged. The queue stays locked while it loads
// the body for them, so all calls to the queue wait for the disk.
//
// A LazyJournal still gets the attributes, and bodies that are too small to become a StoredBody. If
// a [ContentStore] keeps those out of memory, each change costs one small read.
type LazyJournal interface {
	Journal

	// LoadsBodies marks the type. It is never called.
	LoadsBodies()
}

// A Change is a change to a message. When a delay or a visibility timeout ends, the message becomes
// visible without a Change.
type Change struct {
	Mark
	Event   Event
	Queue   string // the queue's Name
	Message Record // the message after the change, or its last state if it was removed

	// The To and Moved fields are set for EventMoved, after which the message belongs to another
	// queue. That queue reports EventArrived when it has stored the message, or EventDeleted if the
	// message is a duplicate.
	To    string  // that queue's Name
	Moved *Record // the message in that queue; a redriven message has a new ID
}

// A Mark is the time of a [Change]. A store keeps the latest Mark, with all its fields, for the
// [Snapshot].
type Mark struct {
	Time time.Time // when the change happened

	// A store keeps these for the queue, and does not need to understand them.
	Age     time.Duration // the age of the queue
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
	EventMoved             Event = "moved"   // the message has moved to another queue
	EventArrived           Event = "arrived" // the message has arrived from another queue
	EventPurged            Event = "purged"  // all messages and deduplication ids are gone; the Change has no Message
)

// A Record is the complete state of a message, from which a queue can restore it.
type Record struct {
	MessageState // has no receipt handle; do not change its Attributes
	Position     Position

	// StoredBody, unless it is nil, holds the message body. The Body field is then empty. See
	// [LazyJournal].
	StoredBody StoredBody `json:"-"`

	// Omitted is the size of the Body and Attributes if this record leaves them out, and otherwise
	// 0. A record leaves them out only if it goes to a [ContentStore] that has taken the content.
	Omitted int `json:",omitzero"`
}

// A Position is the place of a message in its queue. A store must keep it unchanged.
type Position struct {
	// Number is the serial number of the message in its queue. In Change.Moved, it is 0.
	Number uint64

	// A store keeps these for the queue, and does not need to understand them.
	DueNumber             uint64
	Stored, Due, Received time.Duration
	EarlierReceives       int
}

// report notifies the journals of a change to m. Call it after the change, or just before m is
// removed. q.mu must be held.
func (q *core) report(event Event, m *message) {
	if len(q.config().Journals) > 0 {
		q.write(Change{Event: event, Message: q.record(m)})
	}
}

// reportMove notifies the journals that m is moving to another queue. t.message is the message as
// that queue will get it. q.mu must be held.
func (q *core) reportMove(m *message, t transfer, to *core) {
	if len(q.config().Journals) > 0 {
		moved := q.record(t.message)
		moved.GroupID, moved.SequenceNumber = t.groupID, ""
		q.write(Change{Event: EventMoved, Message: q.record(m), To: to.config().Name, Moved: &moved})
	}
}

// A duplicateJournal is a journal that wants to know of dropped duplicates, as the log of package
// memsqstest does. Other journals are not notified, because a duplicate changes no message.
type duplicateJournal interface {
	DroppedDuplicate(m Message, firstID string)
}

// reportDuplicate notifies each duplicateJournal that m was dropped as a duplicate. q.mu must be
// held.
func (q *core) reportDuplicate(m *message, groupID, firstID string) {
	for _, j := range q.config().Journals {
		if log, ok := j.(duplicateJournal); ok {
			dropped := Message{Body: m.body, GroupID: groupID, DeduplicationID: m.dedupID(), SentAt: q.showTime(m.sentAt)}
			log.DroppedDuplicate(dropped, firstID)
		}
	}
}

// record returns the Record of m, or a zero Record if m is nil. q.mu must be held.
func (q *core) record(m *message) Record {
	if m == nil {
		return Record{}
	}
	return Record{q.state(m), Position{
		m.stored.number, m.due.number,
		time.Duration(m.stored.at), time.Duration(m.due.at), time.Duration(m.receivedAt),
		int(m.earlierReceives()),
	}, m.storedBody(), m.omitted()}
}

// write writes c to the journals. A closed queue writes nothing, because another queue may have
// taken its place in the store. q.mu must be held.
func (q *core) write(c Change) {
	if q.Err() != nil {
		return
	}
	c.Queue = q.config().Name
	c.Mark = Mark{q.showTime(q.epoch + q.now), time.Duration(q.now), q.lastNumber}
	q.change = c // passing &c to the journals would allocate
	var whole *Change
	lazy, err := q.withContent(&q.change)
	if err == nil {
		whole, err = q.withBody(lazy)
	}
	if err != nil {
		// Do not return: if c is a move, the other queue still gets the message, so the store must
		// record it.
		q.close(err)
	}
	for _, j := range q.config().Journals {
		change := lazy
		if j == Journal(q.contents) {
			change = &q.change
		} else if needsBodies(j) {
			change = whole
		}
		if change == nil {
			continue
		}
		if err := j.Write(change); err != nil {
			q.close(err)
		}
	}
}

func needsBodies(j Journal) bool {
	_, lazy := j.(LazyJournal)
	return !lazy
}

// withContent returns c with its omitted content loaded, for the journals other than the
// ContentStore.
func (q *core) withContent(c *Change) (*Change, error) {
	if c.Message.Omitted == 0 || len(q.config().Journals) == 1 {
		return c, nil
	}
	content, err := q.loadContent(c.Message.Position.Number, c.Message.ID)
	if err != nil && !errors.Is(err, ErrMessageGone) {
		return nil, err
	}
	whole := *c
	whole.Message.Omitted = 0
	content.copyTo(&whole.Message.Message)
	return &whole, nil
}

// withBody returns c with its stored body loaded, if a journal needs bodies. Call it before c is
// written to the store, because the store can then drop the body.
func (q *core) withBody(c *Change) (*Change, error) {
	if c.Message.StoredBody == nil || !slices.ContainsFunc(q.config().Journals, needsBodies) {
		return c, nil
	}
	body, err := c.Message.StoredBody.Load()
	if err != nil && !errors.Is(err, ErrMessageGone) {
		return nil, err
	}
	whole := *c
	whole.Message.Body, whole.Message.StoredBody = body, nil
	if c.Moved != nil {
		whole.Moved = new(*c.Moved)
		whole.Moved.Body, whole.Moved.StoredBody = body, nil
	}
	return &whole, nil
}

// sync waits until the changes of a call are durable, and returns the error that the call should
// return. Normally that is err. It is another error if a journal has failed or has given up
// waiting, or if the queue was closed with an error. The queue must not be locked.
func (q *core) sync(ctx context.Context, err error) error {
	for _, j := range q.config().Journals {
		var failure error
		switch s := j.(type) {
		case ContextSyncer:
			failure = s.SyncContext(ctx)
			if failure != nil && errors.Is(failure, ctx.Err()) {
				return failure
			}
		case Syncer:
			failure = s.Sync()
		}
		if failure != nil {
			q.CloseWithError(failure)
			// Keep the error here too: q.failure stays nil if Close has already closed the queue.
			err = failure
		}
	}
	if !q.opened.Load() && q.failure != nil {
		return q.failure
	}
	return err
}

// sameSyncers reports whether two configurations have the same Syncers. Messages can only move
// between such queues.
func sameSyncers(a, b *Config) bool {
	has := func(a, b *Config) bool { // reports whether b has every Syncer of a
		for _, j := range a.Journals {
			if _, ok := j.(Syncer); ok && !slices.Contains(b.Journals, j) {
				return false
			}
		}
		return true
	}
	return has(a, b) && has(b, a)
}
