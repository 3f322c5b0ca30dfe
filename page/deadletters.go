package page

import (
	"cmp"
	"slices"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

const (
	maxReasons        = 8   // that the page shows
	maxCountedReasons = 500 // at a time; errors with an id in their text are all different
)

// deadLetterAttributes describe an old failure, so a message loses them when it is sent again.
var deadLetterAttributes = []string{pubsub.DeadLetterReason, pubsub.DeadLetterReceiveCount}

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
		// Queue.Redrive keeps the attribute, so it means nothing in a queue whose receivers are at work.
		_, hasReason := m.Attribute(pubsub.DeadLetterReason)
		return m.DeadLetterSource != "" || hasReason && q.Stats.Waiting == 0 && q.Stats.InFlight == 0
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

// source returns the queue to which people send a corrected copy of m.
func (v *view) source(m *message) *queue {
	if sources := m.Queue.Sources; m.DeadLetterSource == "" && len(sources) == 1 {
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
	Reason string
	Count  int
}

// Reasons returns the most frequent reasons of the dead letters, with exact counts.
func (q *queue) Reasons() []reasonCount {
	// The algorithm of Misra and Gries finds the frequent reasons in constant memory.
	counts, spare := make(map[string]int), make(map[string]int)
	total, exact := 0, true
	for m := range memsqs.Browse(q.AnyQueue) {
		total++
		if counts[q.reason(&m)]++; len(counts) > maxCountedReasons {
			clear(spare)
			for reason, n := range counts {
				if n > 1 {
					spare[reason] = n - 1
				}
			}
			counts, spare, exact = spare, counts, false
		}
	}
	if !exact {
		frequent := counts
		counts, total = make(map[string]int), 0
		for m := range memsqs.Browse(q.AnyQueue) {
			total++
			if reason := q.reason(&m); frequent[reason] > 0 {
				counts[reason]++
			}
		}
	}

	var top []reasonCount
	for reason, n := range counts {
		top = append(top, reasonCount{reason, n})
	}
	slices.SortFunc(top, func(a, b reasonCount) int { return cmp.Or(b.Count-a.Count, cmp.Compare(a.Reason, b.Reason)) })
	top = top[:min(len(top), maxReasons)]
	for _, r := range top {
		total -= r.Count
	}
	if total > 0 {
		top = append(top, reasonCount{Count: total})
	}
	return top
}
