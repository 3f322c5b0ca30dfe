package watch

import (
	"fmt"
	"sync"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/engine"
)

// A lease is the period in which a receiver may handle a message: from the receive to the end of
// the visibility timeout.
type lease struct {
	memsqs.Message
	subject    subject
	start, end time.Time
}

// A subject identifies the unit that only one receiver may handle at a time: a message group in a
// FIFO queue, or a single message in a standard queue. Only one of the fields is set.
type subject struct{ group, messageID string }

// The type leases detects receipt handles that the program uses after their visibility timeout has
// ended.
type leases struct {
	queue memsqs.AnyQueue

	mu       sync.Mutex       // guards the fields below
	byHandle map[string]lease // by receipt handle
	latest   map[subject]lease

	// late is a warning that the program has used a handle after its lease ended, or "".
	late string

	// overlap is a warning that a second receiver got the same message or group before the first
	// had finished, or "".
	overlap string
}

// twin returns the receipt handle of the other delivery, in case the message has been duplicated.
func (s *leases) twin(receiptHandle string) string { return engine.TwinHandle(s.queue, receiptHandle) }

// start records a lease for each message that a receive has returned.
func (s *leases) start(msgs []memsqs.Message, fifo bool, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byHandle == nil {
		s.byHandle = make(map[string]lease)
		s.latest = make(map[subject]lease)
	}
	for _, m := range msgs {
		l := lease{Message: m, subject: subject{messageID: m.ID}, start: now, end: m.InvisibleUntil}
		if fifo {
			l.subject = subject{group: m.GroupID}
		}
		s.byHandle[m.ReceiptHandle] = l
		s.latest[l.subject] = l
	}
}

// duplicate records a lease for the copy of a message, if the first delivery has one.
func (s *leases) duplicate(m memsqs.Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if first, ok := s.byHandle[s.twin(m.ReceiptHandle)]; ok {
		s.setEnd(m.ReceiptHandle, first, m.InvisibleUntil)
	}
}

// use checks a receipt handle that the program has passed to a call. It records warnings if the
// handle's lease has already ended.
func (s *leases) use(receiptHandle string, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l, ok := s.byHandle[receiptHandle]
	if !ok || !now.After(l.end) {
		return
	}
	what := "message " + Quote(l.Body, 100)
	s.late = fmt.Sprintf("%s was still being handled %s after its visibility timeout had ended; extend the timeout while the handler runs",
		what, Short(now.Sub(l.end)))

	latest := s.latest[l.subject]
	isSameReceive := latest.ReceiptHandle == receiptHandle || latest.ReceiptHandle == s.twin(receiptHandle)
	receivedAgain := !isSameReceive && !latest.start.Before(l.end)
	if !receivedAgain {
		return
	}
	if l.subject.group != "" {
		what = fmt.Sprintf("message group %q", l.subject.group)
	}
	s.overlap = what + " was handled by two receivers at the same time, because a visibility timeout had ended"
}

// change records a new visibility timeout.
func (s *leases) change(receiptHandle string, timeout time.Duration, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if timeout == 0 { // a timeout of zero releases the message, which ends the lease
		delete(s.byHandle, receiptHandle)
		delete(s.byHandle, s.twin(receiptHandle))
	} else if l, ok := s.byHandle[receiptHandle]; ok {
		s.setEnd(receiptHandle, l, now.Add(timeout))
	}
}

// setEnd stores l with a new end. A later end also applies to the other delivery of a duplicated
// message, because a program can extend the timeout with one handle and delete with the other. An
// earlier end does not, because the other receiver cannot know about that backoff. s.mu must be held.
func (s *leases) setEnd(receiptHandle string, l lease, end time.Time) {
	l.end = end
	s.byHandle[receiptHandle] = l
	twin := s.twin(receiptHandle)
	if other, ok := s.byHandle[twin]; ok && end.After(other.end) {
		other.end = end
		s.byHandle[twin] = other
	}
}

// purge ends all leases, because the program can no longer extend them.
func (s *leases) purge() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.byHandle)
}

// warnings returns the two warnings that [leases.use] records. Either can be empty.
func (s *leases) warnings() (late, overlap string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.late, s.overlap
}

// WasLate reports whether the program has used a receipt handle after its visibility timeout.
func (q *Queue) WasLate() bool {
	late, _ := q.Log.leases.warnings()
	return late != ""
}

// LatestHandle returns the latest receipt handle of the message with the given id, or "" if it is
// unknown. In a FIFO queue, it knows only the most recently received message of each group.
func (q *Queue) LatestHandle(id string) string {
	q.Log.leases.mu.Lock()
	defer q.Log.leases.mu.Unlock()
	for _, l := range q.Log.leases.latest {
		if l.ID == id {
			return l.ReceiptHandle
		}
	}
	return ""
}
