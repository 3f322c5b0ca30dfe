package page

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"time"

	"github.com/memsqs/memsqs"
)

// A list is one page of messages or events. They come from one queue, or from a search across
// several queues.
type list struct {
	filter
	pager
	Queue    *queue // nil in a search across several queues
	Messages []*message
	Events   []queueEvent
	Since    time.Time // the recorded events of Queue are complete from this time on

	// Each of these columns is shown only if some row has a value for it.
	HasKinds, HasSources, HasGroups bool
}

// list returns the messages or events that a query asks for.
func (v *view) list(ctx context.Context, query url.Values, queues ...*queue) *list {
	l := &list{filter: newFilter(query), pager: newPager(query)}
	if len(queues) == 1 {
		l.Queue = queues[0]
	}
	if l.Show == "events" { // they have no kind and no reason, so the page must not claim such a filter
		l.Kind = ""
		l.Reason = ""
	}
	for _, q := range queues {
		if l.Show == "events" {
			l.addEvents(q)
		} else {
			v.report(l.addMessages(ctx, q))
		}
	}
	for _, m := range l.Messages {
		l.HasKinds = l.HasKinds || m.Kind() != ""
		l.HasSources = l.HasSources || m.Reason() != ""
		l.HasGroups = l.HasGroups || m.GroupID != ""
	}
	return l
}

func (l *list) addEvents(q *queue) {
	r := recorderOf(q.AnyQueue)
	if r == nil {
		return
	}
	// An event may lack the message's body. In that case, take the body from an older event of the
	// same message. noBody maps a message id to the indexes in l.Events that still need a body.
	noBody := make(map[string][]int)
	l.Since = r.each(func(e *event) bool {
		if l.matchesEvent(e) && l.add(0) {
			noBody[e.ID] = append(noBody[e.ID], len(l.Events))
			l.Events = append(l.Events, queueEvent{*e, q})
			l.HasGroups = l.HasGroups || e.GroupID != ""
		}
		if e.Body != "" {
			for _, i := range noBody[e.ID] {
				l.Events[i].Body = e.Body
			}
			delete(noBody, e.ID)
		}
		return true
	})
}

func (l *list) addMessages(ctx context.Context, q *queue) error {
	// If the queue's Stats already have the number of matches, stop reading at the end of this
	// page.
	total, known := q.counts()[l.Show]
	known = known && !l.Narrows()
	first := len(l.Messages)
	for m := range memsqs.Browse(q.AnyQueue) {
		if known && (l.next > 0 || l.Total == total) {
			l.Total = total
			break
		}
		matches, err := l.matches(q, &m)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if matches && l.add(q.bytesToRead(&m)) {
			l.Messages = append(l.Messages, &message{Summary: m, Queue: q})
		}
	}
	q.findBlockers(l.Messages[first:]...)
	return nil
}

// Example returns a real reason for the page to show when the list is filtered by a pattern of
// reasons. It takes that reason from the first message. For any other list, it returns "".
func (l *list) Example() string {
	if l.Reason == "" || len(l.Messages) == 0 || l.Messages[0].Reason() == l.Reason {
		return ""
	}
	return l.Messages[0].Reason()
}

// CanRetry reports whether the list has a message that can be retried.
func (l *list) CanRetry() bool {
	return l.HasSources || slices.ContainsFunc(l.Messages, (*message).InBackoff)
}

// A tab is a link to one of the lists of a queue, such as its delayed messages.
type tab struct {
	Name, Link string
	Count      string // the number of messages, or "" if the queue does not count them
	Current    bool
}

// Tab returns a tab with the given name. The tab links to the list that has the given value of
// filter.Show. It ends a search, but keeps the other filters if they apply to that list.
func (l *list) Tab(show, name string) tab {
	changes := []string{"show", show, "find", ""}
	if show == "events" {
		changes = append(changes, "kind", "", "reason", "")
	}
	t := tab{Name: name, Link: l.ListLink(l.Queue, changes...), Current: l.Show == show}
	n, counted := l.Queue.counts()[show]
	if counted && !l.HasChoice() { // the queue's counts are not those of a filtered list
		t.Count = count(n)
	}
	return t
}
