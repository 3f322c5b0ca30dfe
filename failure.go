package memsqs

import (
	"strings"
	"time"
	"unicode/utf8"

	"github.com/memsqs/memsqs/internal/text"
)

// A Failure says why a receiver gives a message back: see [VisibilityChange]. The zero Failure
// means that there is none. Amazon SQS does not keep failures, so receivers never see them.
type Failure struct {
	// Error is the text of the error. A queue keeps up to 1,024 bytes of it, with U+FFFD in place of
	// each character that a body cannot contain.
	Error string

	// MaxAttempts is how many attempts the receiver allows, or 0 if that is not known. It is for
	// people who look at the queue, and has no effect.
	MaxAttempts int
}

// Progress tells a receiver whether a message of q can have another attempt. It returns the number
// of receives that count towards MaxReceiveCount, and the time until the retention ends. Unlike
// ReceiveCount and SentAt, these are also right for dead letters and for a queue with a [Clock].
//
// Progress refuses the same receipt handles as [Queue.ChangeVisibility].
func Progress(q AnyQueue, receiptHandle string) (receives int, retention time.Duration, err error) {
	c := coreOrClosed(q)
	if err := c.Err(); err != nil {
		return 0, 0, err
	}
	c.lock()
	defer c.unlock()
	m, _, err := c.find(receiptHandle)
	if err != nil {
		return 0, 0, err
	}
	return int(m.receives - m.earlierReceives()), c.config().Retention - time.Duration(c.now-m.stored.at), nil
}

const maxFailureSize = 1024

// fail notes that the latest attempt to handle m has failed.
func (m *message) fail(f Failure) {
	var b strings.Builder
	for _, r := range f.Error {
		if !text.IsAllowed(r) {
			r = utf8.RuneError
		}
		if b.Len()+utf8.RuneLen(r) > maxFailureSize {
			break
		}
		b.WriteRune(r)
	}
	m.needExtra().failure = &Failure{b.String(), max(0, f.MaxAttempts)}
	m.retrying = true
}

// failure returns the latest Failure of m.
func (m *message) failure() Failure {
	if m.extra == nil || m.extra.failure == nil {
		return Failure{}
	}
	return *m.extra.failure
}
