package watch

import (
	"slices"
	"time"

	"github.com/memsqs/memsqs"
)

// This file answers questions about the messages in a log.

// ChangeCount returns a number that grows with each change to a message.
func (l *Log) ChangeCount() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changes
}

// EventsOf returns the events of the message with the given id or body.
func (l *Log) EventsOf(message string) []memsqs.Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []memsqs.Event
	for _, e := range l.events {
		matches := e.id == message || e.body == message
		if e.id == "" || !matches || e.Event == eventReordered { // tests count only what the program does
			continue
		}
		if e.Event == eventExtended || e.Event == eventReleased {
			e.Event = memsqs.EventVisibilityChanged
		}
		all = append(all, e.Event)
	}
	return all
}

// Count returns how often an event has happened to the message with the given id or body.
func (l *Log) Count(message string, event memsqs.Event) int {
	n := 0
	for _, e := range l.EventsOf(message) {
		if e == event {
			n++
		}
	}
	return n
}

// SentMessages returns the bodies and attributes of the messages that the queue has accepted.
func (l *Log) SentMessages() []memsqs.Message {
	l.mu.Lock()
	defer l.mu.Unlock()
	var messages []memsqs.Message
	for _, e := range l.events {
		if e.Event == memsqs.EventSent {
			messages = append(messages, memsqs.Message{Body: e.body, Attributes: e.attributes})
		}
	}
	return messages
}

// onlyGroup returns the number of sent messages and their message group, if all are in the same
// group. Otherwise n is 0.
func (l *Log) onlyGroup() (n int, group string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.events {
		if e.Event != memsqs.EventSent {
			continue
		}
		if n > 0 && e.group != group {
			return 0, ""
		}
		n++
		group = e.group
	}
	return n, group
}

// WasVisible reports whether a message has been visible at any moment after the given time.
func (l *Log) WasVisible(id string, since time.Duration) bool {
	now := l.Elapsed()
	l.mu.Lock()
	defer l.mu.Unlock()
	var due time.Duration
	for _, e := range l.events {
		switch {
		case e.id != id || e.Event == eventDuplicate:
		case e.at > since && e.at >= due:
			return true
		case e.Event == memsqs.EventDeleted:
			return false
		default:
			due = e.due
		}
	}
	return now >= due
}

// WasDeleted reports whether a message had been deleted at the given time.
func (l *Log) WasDeleted(id string, at time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.events, func(e event) bool {
		return e.id == id && e.Event == memsqs.EventDeleted && e.at <= at
	})
}

// FirstLease returns when a message stopped being in flight after its first receive, and whether
// that was because it was deleted. If the message is still in flight, end is in the future.
func (l *Log) FirstLease(id string) (end time.Duration, deleted bool) {
	end, cause := l.firstLease(id)
	return end, cause == memsqs.EventDeleted
}

// FirstTimeout is like FirstLease, but reports whether the lease ends with the visibility timeout,
// and not with a call of the program, such as a release.
func (l *Log) FirstTimeout(id string) (end time.Duration, timedOut bool) {
	end, cause := l.firstLease(id)
	return end, cause == eventTimedOut
}

// firstLease is like FirstLease, but returns the event that ends the lease.
func (l *Log) firstLease(id string) (end time.Duration, cause memsqs.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.events {
		switch {
		case e.id != id || e.Event == memsqs.EventSent || e.Event == eventDuplicate:
		case end > 0 && e.at >= end:
			return end, eventTimedOut
		case e.due == 0:
			return e.at, e.Event
		default:
			end = e.due
		}
	}
	return end, eventTimedOut
}
