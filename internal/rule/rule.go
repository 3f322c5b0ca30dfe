// Package rule checks messages and batches against the rules of Amazon SQS. In-process queues and
// the server of package sqshttp both use it, so they accept the same calls.
//
// Rule numbers refer to docs/sqs-behaviour.md.
package rule

import (
	"cmp"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/memsqs/memsqs/internal/text"
)

// The limits of Amazon SQS.
const (
	MaxAttributes        = 10
	MaxBatchEntries      = 10
	MaxBatchSize         = 1 << 20 // the total size of a batch's messages, in bytes
	MaxDelay             = 15 * time.Minute
	MaxWaitTime          = 20 * time.Second
	MaxVisibilityTimeout = 12 * time.Hour // counts from the receive, and includes all extensions
	MaxRetention         = 14 * 24 * time.Hour
)

// A Broken value describes a rule that a call breaks. The checks of this package return a nil
// *Broken if the call is valid.
type Broken struct {
	Code Code

	// Detail is the error text for callers of package memsqs.
	Detail string

	// SQS is the error text that Amazon SQS returns, or "" if we do not know that text. For the
	// code Missing, this field holds only the name of the missing parameter.
	SQS string
}

// A Code is a kind of error. Packages memsqs and sqshttp each map it to one of their own errors.
type Code int

const (
	Invalid Code = iota
	Missing
	NotFIFO
	Contents
	BatchEmpty
	BatchTooMany
	BatchTooLong
)

// A Queue holds the queue settings on which the rules depend.
type Queue struct {
	FIFO, ContentBasedDeduplication bool
	MaxMessageSize                  int
}

// A Message is a message to send, without its attributes.
type Message struct {
	Body, TraceHeader string

	// The ids are nil if they are absent. They are pointers because SQS treats an empty id in a
	// request differently from a missing one.
	GroupID, DeduplicationID *string

	Delay *time.Duration
	Size  int // the size in bytes, including the attributes
}

// Given returns the pointer id, or nil if it points to an empty string. Package memsqs uses an
// empty string for an absent id, whereas the checks here expect nil.
func Given(id *string) *string {
	if *id == "" {
		return nil
	}
	return id
}

// Entries checks that a batch has 1 to 10 entries (rule 11.1). The name of the operation appears
// only in the error text of SQS.
func Entries(operation string, n int) *Broken {
	switch {
	case n == 0:
		return &Broken{BatchEmpty, "it must have 1 to 10 entries", "There should be at least one " + operation + "RequestEntry in the request."}
	case n > MaxBatchEntries:
		return &Broken{BatchTooMany, fmt.Sprintf("the batch has %d; it must have 1 to 10", n),
			fmt.Sprintf("Maximum number of entries per request are 10. You have sent %d.", n)}
	}
	return nil
}

// HandleSize is the length of a receipt handle of memsqs. It must equal handleSize in the root
// package's inflight.go. TestReceiptHandleIsNoBatchID in package sqshttp fails if the two differ.
const HandleSize = 48

// IsHandleAsID reports whether a batch entry uses its receipt handle as its id (rule 11.1). Amazon
// SQS refuses such a batch because its receipt handles are too long for an id. Our handles are
// short enough for an id, so this separate check refuses them. It applies only to handles of our
// length, because Amazon SQS would accept a short made-up handle as an id.
func IsHandleAsID(id, handle string) bool { return id == handle && len(handle) == HandleSize }

// Batch checks a batch of n messages for the mistakes that fail the whole batch and not just one
// entry (rules 11.3, 11.8, 11.9). It leaves the number of messages to [Entries].
func (q Queue) Batch(n int, message func(i int) Message) *Broken {
	size := 0
	for i := range n {
		m := message(i)
		size += m.Size
		if b := q.ids(&m); b != nil {
			return &Broken{Invalid, fmt.Sprintf("message %d %s", i, b.Detail), b.Text("")}
		}
		if b := q.delay(m.Delay); b != nil && q.FIFO {
			return &Broken{Invalid, fmt.Sprintf("message %d: %s", i, b.Detail), b.SQS}
		}
	}
	if size > MaxBatchSize {
		return &Broken{BatchTooLong, fmt.Sprintf("the messages have %d bytes with their attributes; they can have at most %d", size, MaxBatchSize),
			fmt.Sprintf("Batch requests cannot be longer than %d bytes. You have sent %d bytes.", MaxBatchSize, size)}
	}
	return nil
}

// Message checks one message. It leaves the attributes to [Attributes] and [Attribute.Check].
func (q Queue) Message(m *Message) *Broken {
	if b := q.ids(m); b != nil {
		return &Broken{b.Code, "the message " + b.Detail, b.SQS}
	}
	if id := m.DeduplicationID; id != nil && !q.FIFO { // rule 1.4
		return &Broken{NotFIFO, "DeduplicationID is " + Clip(*id) + "; only a FIFO queue accepts one", badValue("MessageDeduplicationId", *id, notForThisType)}
	}
	switch b := cmp.Or(groupID(m.GroupID), ID("DeduplicationID", "MessageDeduplicationId", m.DeduplicationID), q.delay(m.Delay)); {
	case b != nil:
		return b
	case m.Body == "": // rule 1.1
		return &Broken{Missing, "Body is empty", "MessageBody"}
	case m.Size > q.MaxMessageSize: // rule 2.1
		return &Broken{Invalid, fmt.Sprintf("the message has %d bytes with its attributes; it can have at most %d", m.Size, q.MaxMessageSize),
			fmt.Sprintf("One or more parameters are invalid. Reason: Message must be shorter than %d bytes.", q.MaxMessageSize)}
	}
	if bad := describeDisallowed(m.Body); bad != "" {
		detail := "Body contains " + bad + "; to send binary data, encode it in base64 or put it into a Binary attribute"
		return &Broken{Contents, detail, invalidCharacter(m.Body) + detail}
	}
	if bad := describeDisallowed(m.TraceHeader); bad != "" {
		return &Broken{Detail: "TraceHeader contains " + bad}
	}
	return nil
}

// ids checks that a message for a FIFO queue has the group id and deduplication id that it needs
// (rules 12.1, 13.1). The Detail of the result is a sentence without a subject, so the caller must
// prepend one, such as "the message".
func (q Queue) ids(m *Message) *Broken {
	switch {
	case !q.FIFO:
	case m.GroupID == nil:
		return &Broken{Missing, "has no GroupID; a FIFO queue needs one, which pubsub.WithGroup gives to a typed job", "MessageGroupId"}
	case m.DeduplicationID == nil && !q.ContentBasedDeduplication:
		return &Broken{Invalid, "has no DeduplicationID, and the queue has no ContentBasedDeduplication",
			"The queue should either have ContentBasedDeduplication enabled or MessageDeduplicationId provided explicitly"}
	}
	return nil
}

// UseOutbox is the advice in errors about a delay that a queue cannot provide.
const UseOutbox = "to send a message at any later time, use package github.com/memsqs/memsqs/outbox"

const notForThisType = "The request include parameter that is not valid for this queue type."

// delay checks the delay of a message (rules 5.2, 5.3).
func (q Queue) delay(d *time.Duration) *Broken {
	inRange := d == nil || 0 <= *d && *d <= MaxDelay
	if d == nil || *d == 0 || inRange && !q.FIFO {
		return nil
	}
	problem := "it must be 0 to " + MaxDelay.String()
	reason := "DelaySeconds must be >= 0 and <= 900."
	if q.FIFO {
		problem = "a FIFO queue has one Delay for all messages"
	}
	if inRange {
		reason = notForThisType
	}
	return &Broken{Invalid, fmt.Sprintf("Delay is %v; %s; %s", *d, problem, UseOutbox), badValue("DelaySeconds", fmt.Sprint(int64(*d/time.Second)), reason)}
}

// ID checks the length and characters of an id, such as a group id (rule 12.2). A nil id is valid.
// The first two arguments are for the error texts: they are the names of the id in Go and in SQS.
func ID(field, parameter string, id *string) *Broken {
	if id == nil || text.IsID(*id) {
		return nil
	}
	return &Broken{Invalid, field + " is " + Clip(*id) + "; it must have 1 to 128 letters, digits and punctuation characters of ASCII",
		badValue(parameter, *id, parameter+" can only include alphanumeric and punctuation characters. 1 to 128 in length.")}
}

// groupID checks a message group id, which can be nil. It adds advice to Detail but not to the text
// for SQS clients, because the advice names a Go function.
func groupID(id *string) *Broken {
	b := ID("GroupID", "MessageGroupId", id)
	if b != nil {
		b.Detail += "; to make a valid group of any text, use pubsub.GroupID(text)"
	}
	return b
}

// Text returns the error text for an SQS client. For an entry of a batch, prefix names the entry,
// as in "SendMessageBatchRequestEntry.1." (rule 11.7). Otherwise prefix is empty.
func (b *Broken) Text(prefix string) string {
	switch {
	case b.Code == Missing:
		return "The request must contain the parameter " + prefix + b.SQS + "."
	case b.SQS == "":
		return "One or more parameters are invalid. Reason: " + b.Detail
	case prefix != "":
		return strings.Replace(b.SQS, "parameters are invalid", "parameters cannot be validated", 1)
	}
	return b.SQS
}

func badValue(parameter, value, reason string) string {
	return fmt.Sprintf("Value %.2000s for parameter %s is invalid. Reason: %s", value, parameter, reason)
}

// Clip quotes s for an error, and shortens it if it is long.
func Clip(s string) string {
	if len(s) <= 64 {
		return fmt.Sprintf("%q", s)
	}
	return fmt.Sprintf("%q... of %d bytes", s[:64], len(s))
}

// describeDisallowed describes the first character of s that a message cannot contain, or
// returns "" if there is none (rule 2.5).
func describeDisallowed(s string) string {
	i := text.IndexDisallowed(s)
	if i < 0 {
		return ""
	}
	r, _ := utf8.DecodeRuneInString(s[i:])
	if r == utf8.RuneError { // a real U+FFFD is allowed, so this is invalid UTF-8
		return fmt.Sprintf("the byte 0x%02x at %d; it must be valid UTF-8", s[i], i)
	}
	return fmt.Sprintf("%U at %d; it can contain U+0009, U+000A, U+000D, U+0020 to U+D7FF, U+E000 to U+FFFD and U+10000 to U+10FFFF", r, i)
}

// invalidCharacter returns the sentence with which SQS refuses the first forbidden character of a
// body, and a space. It returns "" for invalid UTF-8, because that text is not known.
func invalidCharacter(body string) string {
	r, _ := utf8.DecodeRuneInString(body[text.IndexDisallowed(body):])
	if r == utf8.RuneError {
		return ""
	}
	return fmt.Sprintf("Invalid binary character '#x%X' was found in the message body, the set of allowed characters is "+
		"#x9 | #xA | #xD | [#x20-#xD7FF] | [#xE000-#xFFFD] | [#x10000-#x10FFFF]. ", r)
}
