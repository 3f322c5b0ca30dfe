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
	byHandle map[string]lease // by the result of key
	latest   map[subject]lease

	// late is a warning that the program has used a handle after its lease ended, or "".
	late string

	// overlap is a warning that a second receiver got the same message or group before the first
	// had finished, or "".
	overlap string
}

// key returns the same text for both receipt handles of a duplicated message. They share one lease,
// because a program can extend the timeout with one handle and delete the message with the other.
func (s *leases) key(receiptHandle string) string {
	return min(receiptHandle, engine.TwinHandle(s.queue, receiptHandle))
}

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
		s.byHandle[s.key(m.ReceiptHandle)] = l
		s.latest[l.subject] = l
	}
}

// use checks a receipt handle that the program has passed to a call. It records warnings if the
// handle's lease has already ended.
func (s *leases) use(receiptHandle string, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := s.key(receiptHandle)
	l, ok := s.byHandle[key]
	if !ok || !now.After(l.end) {
		return
	}
	what := "message " + Quote(l.Body, 100)
	s.late = fmt.Sprintf("%s was still being handled %s after its visibility timeout had ended; extend the timeout while the handler runs",
		what, Short(now.Sub(l.end)))

	latest := s.latest[l.subject]
	receivedAgain := s.key(latest.ReceiptHandle) != key && !latest.start.Before(l.end)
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
	key := s.key(receiptHandle)
	l, ok := s.byHandle[key]
	if !ok || timeout == 0 { // a timeout of zero releases the message, which ends the lease
		delete(s.byHandle, key)
		return
	}
	l.end = now.Add(timeout)
	s.byHandle[key] = l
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
