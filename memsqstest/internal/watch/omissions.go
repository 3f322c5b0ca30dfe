package watch

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/memsqs/memsqs"
)

// This file finds the things that a program has never done, because no row of the table can show
// them. A line that is beside the point misleads the reader, so each has narrow conditions.

// omissions returns a closing line of the log for each thing that the program may have forgotten.
func (l *Log) omissions() []string {
	entries, complete := l.History()
	if !complete || l.Lambda.Load() { // RunLambda makes the calls itself
		return nil
	}
	lines := l.unrequested(entries)
	if l.neverDeletes(entries) {
		lines = append(lines, "the program has received messages, but the queue has never had a call to delete one")
	}
	return lines
}

// neverDeletes reports whether the program has received a message that is still in the queue, and
// has never tried to delete any. The entries omit Take, and have no messages for a lost answer.
func (l *Log) neverDeletes(entries []Entry) bool {
	if l.CallSummary().triedDelete { // This includes requests with a wrong queue URL.
		return false
	}
	received := make(map[string]bool) // by message id
	for _, e := range entries {
		if isDelete(e.Operation) {
			return false
		}
		for _, m := range e.Received {
			received[m.ID] = true
		}
	}
	stats := l.queue.Stats()
	wasReceived := func(m memsqs.MessageState) bool { return received[m.ID] }
	return !l.hasDeleted() && slices.ContainsFunc(l.queue.Peek(stats.Messages), wasReceived)
}

// hasDeleted reports whether any message has been deleted, even by a call that the log has not seen.
func (l *Log) hasDeleted() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.events, func(e event) bool { return e.Event == memsqs.EventDeleted })
}

func isDelete(operation string) bool { return strings.HasPrefix(operation, "DeleteMessage") }

// unrequested returns lines about the attributes that received messages had, but that the program
// did not get because none of its requests asked for them. A mock returns attributes regardless.
func (l *Log) unrequested(entries []Entry) (lines []string) {
	const count = "ApproximateReceiveCount"
	seeded := l.seededIDs()
	names := make(map[string]bool)
	var hadCount, askedNames, askedCount bool
	for _, e := range entries {
		if e.Operation != "ReceiveMessage" || e.Parameters == nil { // a method returns all attributes
			continue
		}
		own, system := e.requestedAttributes()
		askedNames = askedNames || len(own) > 0
		askedCount = askedCount || slices.Contains(system, "All") || slices.Contains(system, count)
		for _, m := range e.Received {
			hadCount = hadCount || seeded[m.ID]
			for name := range m.Attributes {
				names[name] = true
			}
		}
	}
	if len(names) > 0 && !askedNames {
		lines = append(lines, fmt.Sprintf("no receive has set MessageAttributeNames, so the program has not seen the attributes %q", slices.Sorted(maps.Keys(names))))
	}
	if hadCount && !askedCount {
		lines = append(lines, "no receive has asked for the system attribute "+count+", so the program has not seen the count that PutMessage has set")
	}
	return lines
}

// requestedAttributes returns the names of the message attributes and of the system attributes that
// a ReceiveMessage request has asked for.
func (e Entry) requestedAttributes() (own, system []string) {
	var in struct{ MessageAttributeNames, MessageSystemAttributeNames, AttributeNames []string }
	data, _ := json.Marshal(e.Parameters) // The parameters are those of the SQS API; see fault.List.
	json.Unmarshal(data, &in)
	return in.MessageAttributeNames, slices.Concat(in.MessageSystemAttributeNames, in.AttributeNames)
}

// seededIDs returns the ids of the messages whose receive count PutMessage has set.
func (l *Log) seededIDs() map[string]bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	ids := make(map[string]bool)
	for _, e := range l.events {
		if e.seeded {
			ids[e.id] = true
		}
	}
	return ids
}
