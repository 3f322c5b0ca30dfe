package watch

import (
	"fmt"
	"sync"
	"time"

	"github.com/memsqs/memsqs"
)

// A lease is the right to handle a message, from a receive to the end of the visibility timeout.
type lease struct {
	memsqs.Message
	subject    subject
	start, end time.Time
}

// A subject is what only one receiver may handle at a time: a FIFO group, or else a message. One
// of the fields is empty.
type subject struct{ group, messageID string }

// leases finds receipt handles that are used after their visibility timeout. The zero value is
// ready to use.
type leases struct {
	mu       sync.Mutex // guards the fields below
	byHandle map[string]lease
	latest   map[subject]lease
	late     string // a warning, if a handle was used too late
	overlap  string // a warning, if another receiver had the subject by then
}

// start records the result of a receive.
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

// use checks a receipt handle that the program passes to a call.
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
	receivedAgain := latest.ReceiptHandle != receiptHandle && !latest.start.Before(l.end)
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
	l, ok := s.byHandle[receiptHandle]
	if !ok || timeout == 0 { // the program has given the message back
		delete(s.byHandle, receiptHandle)
		return
	}
	l.end = now.Add(timeout)
	s.byHandle[receiptHandle] = l
}

// warnings returns the two warnings, each of which can be empty.
func (s *leases) warnings() (late, overlap string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.late, s.overlap
}

// WasLate reports whether the program has used a receipt handle after its visibility timeout.
func (q *Queue) WasLate() bool {
	late, _ := q.leases.warnings()
	return late != ""
}

// LatestHandle returns the latest receipt handle of a message, or "" if it is not known. Of a FIFO
// group, only the message that was received last is known.
func (q *Queue) LatestHandle(id string) string {
	q.leases.mu.Lock()
	defer q.leases.mu.Unlock()
	for _, l := range q.leases.latest {
		if l.ID == id {
			return l.ReceiptHandle
		}
	}
	return ""
}
