package page

import (
	"bytes"
	"cmp"
	"hash/maphash"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

const (
	maxReasons        = 8    // that the page shows
	maxCountedReasons = 500  // at a time; errors with a name in their text are all different
	maxQuoted         = 1000 // bytes of a quoted value, so that open quotes take linear time
)

// deadLetterAttributes describe an old failure, so a message loses them when it is sent again.
var deadLetterAttributes = []string{pubsub.DeadLetterReason, pubsub.DeadLetterReceiveCount, pubsub.DeadLetterSource}

// hasDeadLetters reports whether q is a dead-letter queue. If only a Consumer names it as one, no
// configuration says so, and its oldest message decides.
func (q *queue) hasDeadLetters() bool {
	if len(q.Sources) > 0 {
		return true
	}
	if q.Config.DeadLetterQueue != nil {
		return false
	}
	for m := range memsqs.Browse(q.AnyQueue) {
		// Queue.Redrive keeps the attributes, so they mean nothing in a queue whose receivers are at work.
		_, hasReason := m.Attribute(pubsub.DeadLetterReason)
		_, hasSource := m.Attribute(pubsub.DeadLetterSource)
		unread := q.Stats.Waiting == 0 && q.Stats.InFlight == 0
		return m.DeadLetterSource != "" || (hasReason || hasSource) && unread
	}
	return false
}

// reason returns why a message of q is a dead letter, or "" if it is none.
func (q *queue) reason(m *memsqs.Summary) string {
	if !q.IsDead && m.DeadLetterSource == "" {
		return ""
	}
	unknown := "no reason given"
	if m.DeadLetterSource != "" {
		unknown = "received, but not deleted"
	}
	reason, _ := m.Attribute(pubsub.DeadLetterReason)
	return cmp.Or(reason.StringValue, m.Failure.Error, unknown)
}

// sourceName returns the name of the queue whose dead letter m is, or "". On Amazon SQS and on an
// endpoint, a Consumer cannot move a message. It sends a copy, with that name in an attribute.
func (q *queue) sourceName(m *memsqs.Summary) string {
	if m.DeadLetterSource != "" || !q.IsDead {
		return m.DeadLetterSource
	}
	source, _ := m.Attribute(pubsub.DeadLetterSource)
	return source.StringValue
}

// copiedFrom returns the source of m if m is a copy, or else nil. Any sender can set the attribute,
// so it must name exactly one of the queues whose dead letters come to q.
func (q *queue) copiedFrom(m *memsqs.Summary) (source *queue) {
	name := q.sourceName(m)
	if name == "" || m.DeadLetterSource != "" {
		return nil
	}
	for _, s := range q.Sources {
		if s.Name != name {
			continue
		}
		if source != nil {
			return nil
		}
		source = s
	}
	return source
}

// redriveTarget returns the target of a redrive that takes each message back to its source. A
// redrive does not read attributes, so copies only move if all messages have the same source.
func (q *queue) redriveTarget() (to memsqs.AnyQueue, copiesStay bool) {
	hasCopies, oneSource := false, len(q.Sources) == 1
	for m := range memsqs.Browse(q.AnyQueue) {
		hasCopies = hasCopies || q.copiedFrom(&m) != nil
		oneSource = oneSource && q.sourceName(&m) == q.Sources[0].Name
	}
	if hasCopies && oneSource {
		return q.Sources[0].AnyQueue, false
	}
	return nil, hasCopies
}

// source returns the queue to which people send a corrected copy of m, or else the queue of m.
func (v *view) source(m *message) *queue {
	if source := m.Queue.copiedFrom(&m.Summary); source != nil {
		return source
	}
	if sources := m.Queue.Sources; m.Source() == "" && len(sources) == 1 {
		return sources[0]
	}
	for _, q := range slices.Concat(m.Queue.Sources, v.Queues) {
		if q.Name != "" && q.Name == m.DeadLetterSource {
			return q
		}
	}
	return m.Queue
}

// Targets returns the queues to which messages of q can move.
func (v *view) Targets(q *queue) []*queue {
	return slices.DeleteFunc(slices.Clone(v.Queues), func(to *queue) bool { return to == q || to.FIFO() != q.FIFO() })
}

// A reasonCount says how many dead letters have a reason. An empty Reason stands for all others.
type reasonCount struct {
	Reason  string // the reason of the oldest of these dead letters
	Pattern string // set if their reasons differ in values
	Count   int
}

// pattern returns a reason with "…" in place of each value: a quoted text, a word with a digit, a
// mail address or a path. It overwrites buffer, because a view can look at millions of reasons.
func pattern(buffer []byte, reason string) []byte {
	p := buffer[:0]
	for rest := reason; rest != ""; {
		n := quotedLen(rest)
		isValue := n > 0
		if !isValue {
			if n = strings.IndexFunc(rest, endsWord); n < 0 {
				n = len(rest)
			} else if n == 0 {
				_, n = utf8.DecodeRuneInString(rest)
			}
			isValue = rest[0] == '/' || strings.ContainsFunc(rest[:n], func(r rune) bool { return '0' <= r && r <= '9' || r == '@' })
		}
		if isValue {
			p = append(p, "…"...)
		} else {
			p = append(p, rest[:n]...)
		}
		rest = rest[n:]
	}
	if !bytes.ContainsFunc(p, unicode.IsLetter) { // the value is the reason, for example a code
		return append(p[:0], reason...)
	}
	return p
}

// endsWord also reports the letters of Chinese, Japanese and Korean, which need no spaces.
func endsWord(r rune) bool {
	switch r {
	case ',', ':', ';', '=', '(', ')', '[', ']', '{', '}', '"':
		return true
	}
	return r <= ' ' || r >= 0x2e80
}

// quotedLen returns the length of the quoted text at the start of s, or 0.
func quotedLen(s string) int {
	for i := 1; i < min(len(s), maxQuoted) && (s[0] == '"' || s[0] == '\'' || s[0] == '`'); i++ {
		switch s[i] {
		case '\\':
			i++
		case s[0]:
			return i + 1
		}
	}
	return 0
}

// Reasons returns the most frequent reasons of the dead letters, with exact counts. Reasons that
// differ only in values count as one.
func (q *queue) Reasons() []reasonCount {
	var buffer []byte
	seed := maphash.MakeSeed()
	keyOf := func(reason string) uint64 {
		buffer = pattern(buffer, reason)
		return maphash.Bytes(seed, buffer)
	}
	// The algorithm of Misra and Gries finds the frequent patterns in constant memory.
	frequent, spare := make(map[uint64]int), make(map[uint64]int)
	for m := range memsqs.Browse(q.AnyQueue) {
		if frequent[keyOf(q.reason(&m))]++; len(frequent) > maxCountedReasons {
			clear(spare)
			for key, n := range frequent {
				if n > 1 {
					spare[key] = n - 1
				}
			}
			frequent, spare = spare, frequent
		}
	}
	counts, total := make(map[uint64]reasonCount), 0
	for m := range memsqs.Browse(q.AnyQueue) {
		total++
		reason := q.reason(&m)
		if key := keyOf(reason); frequent[key] > 0 {
			c := counts[key]
			c.Count++
			c.Reason = cmp.Or(c.Reason, reason)
			if c.Pattern == "" && c.Reason != reason {
				c.Pattern = string(buffer)
			}
			counts[key] = c
		}
	}

	top := slices.SortedFunc(maps.Values(counts), func(a, b reasonCount) int { return cmp.Or(b.Count-a.Count, cmp.Compare(a.Reason, b.Reason)) })
	top = top[:min(len(top), maxReasons)]
	for _, r := range top {
		total -= r.Count
	}
	if total > 0 {
		top = append(top, reasonCount{Count: total})
	}
	return top
}
