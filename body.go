package memsqs

import (
	"context"
	"errors"
	"slices"

	"github.com/memsqs/memsqs/internal/option"
)

// A StoredBody is a body that a store keeps for a queue, so that a backlog can be larger than memory.
// See [Snapshot].StoreBody. A message that moves to another queue takes its StoredBody with it.
type StoredBody interface {
	// Len returns the size of the body in bytes. It must be quick.
	Len() int

	// Load returns the body. Many goroutines call it at once. It must not call a queue.
	//
	// If the message has been removed, or the body is damaged, the error must match [ErrMessageGone].
	// The queue then skips the message, and deletes it if it is still there. Any other error closes the
	// queue, as the error of a [Journal] does.
	Load() (string, error)
}

// storedBody returns the StoredBody of m, or nil if the body is in m.body.
func (m *message) storedBody() StoredBody {
	if m.extra == nil {
		return nil
	}
	return m.extra.storedBody
}

// setStoredBody replaces the body of m, unless b is nil.
func (m *message) setStoredBody(b StoredBody) {
	if b != nil {
		m.body, m.needExtra().storedBody = "", b
	}
}

func (m *message) bodySize() int {
	if b := m.storedBody(); b != nil {
		return b.Len()
	}
	return len(m.body)
}

// A bodyRef is what it takes to get the body of a message after the queue is unlocked.
type bodyRef struct {
	text    string
	stored  StoredBody // in place of text, or nil
	message moment     // the place in core.all
}

func (m *message) bodyRef() bodyRef { return bodyRef{m.body, m.storedBody(), m.stored} }

// load returns a body, and deals with errors as StoredBody says. The queue must not be locked.
func (q *core) load(b bodyRef) (string, error) {
	if b.stored == nil {
		return b.text, nil
	}
	body, err := b.stored.Load()
	if err == nil {
		return body, nil
	}
	q.lock()
	defer q.unlock()
	if !errors.Is(err, ErrMessageGone) {
		q.close(err)
	} else if m, ok := q.all.get(b.message); ok && q.Err() == nil {
		q.deleteMessage(m)
	}
	return "", err
}

// A delivery is the result of a receive, before its stored bodies are loaded.
type delivery struct {
	msgs   []Message
	bodies *[maxReceiveMessages]bodyRef // of msgs; nil if none is a StoredBody
}

// bodyRefs returns the bodies for a delivery.
func bodyRefs(batch []*message) *[maxReceiveMessages]bodyRef {
	if !slices.ContainsFunc(batch, func(m *message) bool { return m.storedBody() != nil }) {
		return nil
	}
	refs := new([maxReceiveMessages]bodyRef)
	for i, m := range batch {
		refs[i] = m.bodyRef()
	}
	return refs
}

// loadAll returns the messages of d with their bodies, except those that are gone. The queue must
// not be locked.
func (q *core) loadAll(ctx context.Context, d delivery) ([]Message, error) {
	if before := option.Get[option.BeforeLoad](ctx); before != nil {
		size := 0
		for _, b := range d.bodies[:len(d.msgs)] {
			if b.stored != nil {
				size += b.stored.Len()
			}
		}
		before(int64(size))
	}
	msgs := d.msgs[:0]
	for i, msg := range d.msgs {
		var err error
		if msg.Body, err = q.load(d.bodies[i]); err == nil {
			msgs = append(msgs, msg)
		} else if !errors.Is(err, ErrMessageGone) {
			return nil, err
		}
	}
	return msgs, nil
}
