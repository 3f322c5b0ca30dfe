package page

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

const (
	// maxShown is how many bytes of a body the dashboard shows.
	maxShown = 64 << 10

	// maxLevels is the deepest nesting of JSON that the dashboard indents. With thousands of
	// levels, the indentation alone would fill the memory.
	maxLevels = 20
)

// The type message is a message as the dashboard shows it. Its body may be in a file, so the body
// is read only when needed.
type message struct {
	memsqs.Summary
	Queue   *queue
	Ahead   int             // how many messages are ahead of this one in its FIFO group
	Blocker *memsqs.Summary // the first of those messages that is not visible, or nil
}

// find returns the message with the given id, or nil.
func (q *queue) find(id string) *message {
	for m := range memsqs.Browse(q.AnyQueue) {
		if m.ID == id {
			return &message{Summary: m, Queue: q}
		}
	}
	return nil
}

// findBlockers sets Ahead and Blocker in the given messages, which must belong to q.
func (q *queue) findBlockers(messages ...*message) {
	if !q.FIFO() || len(messages) == 0 {
		return
	}
	type group struct {
		seen    int
		blocker *memsqs.Summary
	}
	groups := make(map[string]*group)
	pending := make(map[string]*message)
	for _, m := range messages {
		groups[m.GroupID] = new(group)
		pending[m.ID] = m
	}
	for s := range memsqs.Browse(q.AnyQueue) {
		g := groups[s.GroupID]
		if g == nil {
			continue
		}
		if m := pending[s.ID]; m != nil {
			m.Ahead = g.seen
			m.Blocker = g.blocker
			delete(pending, s.ID)
			if len(pending) == 0 {
				return
			}
		}
		g.seen++
		if g.blocker == nil && s.State != memsqs.Visible {
			g.blocker = new(s)
		}
	}
}

// Link returns the URL of the message's page.
func (m *message) Link() string {
	return "?queue=" + url.QueryEscape(m.Queue.Key) + "&message=" + url.QueryEscape(m.ID)
}

// Preview returns the first bytes of the body, or the message's id if the body is blank or cannot
// be read.
func (m *message) Preview(most int) string {
	body, err := m.Body()
	body = strings.TrimSpace(body)
	if err != nil || body == "" {
		return m.ID
	}
	return clip(most, body)
}

// Kind returns the kind of a typed message, or "".
func (m *message) Kind() string { return kindOf(&m.Summary) }

// Reason returns why the message is a dead letter, or "" if it is not one.
func (m *message) Reason() string { return m.Queue.reason(&m.Summary) }

// Source returns the name of the queue from which a dead letter came, or "".
func (m *message) Source() string { return m.Queue.sourceName(&m.Summary) }

// inBackoff reports whether m has failed, and is hidden until its next attempt.
func inBackoff(m *memsqs.Summary) bool { return m.Retrying && m.State == memsqs.InFlight }

// isHeld reports whether a receiver is working on m, that is, m is in flight but not in a backoff.
func isHeld(m *memsqs.Summary) bool { return !m.Retrying && m.State == memsqs.InFlight }

// InBackoff exports the function inBackoff to the template.
func (m *message) InBackoff() bool { return inBackoff(&m.Summary) }

// Attempt describes the attempt that caused the message's latest Failure, as in "Attempt 2 of 5".
func (m *message) Attempt() string {
	switch {
	case !m.Retrying:
		return "An earlier attempt"
	case m.ReceiveCount <= m.Failure.MaxAttempts:
		return fmt.Sprintf("Attempt %d of %d", m.ReceiveCount, m.Failure.MaxAttempts)
	}
	return fmt.Sprintf("Attempt %d", m.ReceiveCount)
}

// NextAttempt returns a sentence that says what happens when the message's backoff ends.
func (m *message) NextAttempt() string {
	switch kept := m.Queue.Config.Retention - m.Age(); {
	case kept <= m.Left() && m.DeadLetterSource == "":
		// Do not predict the expiry of a dead letter, because the move to the dead-letter queue may
		// have restarted the retention period.
		return fmt.Sprintf("The message expires in %s, before the next one.", duration(kept))
	case m.ReceivedTooOften:
		return fmt.Sprintf("In %s, a receive moves the message to %s.", duration(m.Left()), m.Queue.DeadLetters.Title())
	}
	return fmt.Sprintf("The next one is in %s.", duration(m.Left()))
}

// Status describes the state of the message and its next change.
func (m *message) Status() string {
	q := m.Queue
	left := duration(m.InvisibleUntil.Sub(q.Now))
	switch {
	case m.InBackoff():
		return m.Attempt() + " failed. " + m.NextAttempt()
	case m.State == memsqs.Delayed:
		return "The message is delayed. It becomes visible in " + left + "."
	case m.State == memsqs.InFlight && m.ReceivedTooOften:
		return fmt.Sprintf("A receiver has the message. If it does not delete it within %s, the next receive moves it to %s.", left, q.DeadLetters.Title())
	case m.State == memsqs.InFlight:
		return fmt.Sprintf("A receiver has the message. If it does not delete it within %s, the message becomes visible again.", left)
	case m.Blocker != nil:
		return fmt.Sprintf("The message waits for an earlier message of its group, which has been received %s and is hidden for %s more.", plural(m.Blocker.ReceiveCount, "time"), duration(m.Blocker.InvisibleUntil.Sub(q.Now)))
	case m.ReceivedTooOften:
		return fmt.Sprintf("The message has been received %s and was not deleted. The next receive moves it to %s.", plural(m.ReceiveCount, "time"), q.DeadLetters.Title())
	case m.Reason() != "":
		return "The message is a dead letter. Fix the cause, and then retry it."
	case m.Interrupted:
		return "A receiver had the message when the program crashed. The queue delivers such messages one at a time."
	case m.Ahead > 0:
		return fmt.Sprintf("The message is visible, behind %s of its group.", plural(m.Ahead, "message"))
	case q.Stats.Waiting == 0:
		return "The message is visible, but no receive is waiting for one."
	}
	return "The message is visible. The next receive can return it."
}

// Waits reports whether the message is visible, but blocked by an earlier message of its FIFO
// group.
func (m *message) Waits() bool { return m.State == memsqs.Visible && m.Blocker != nil }

// StateName returns the name of the message's state, for display.
func (m *message) StateName() string {
	switch {
	case m.InBackoff():
		return "Retrying"
	case m.State == memsqs.Visible && m.Reason() != "":
		return "Dead letter"
	}
	return map[memsqs.State]string{memsqs.Visible: "Visible", memsqs.Delayed: "Delayed", memsqs.InFlight: "In flight"}[m.State]
}

// Left returns how much longer the message stays hidden.
func (m *message) Left() time.Duration {
	if m.State == memsqs.Visible {
		return 0
	}
	return m.InvisibleUntil.Sub(m.Queue.Now)
}

// Age returns how long ago the message was sent.
func (m *message) Age() time.Duration { return m.Queue.Now.Sub(m.SentAt) }

// A detail holds the data for the page of a single message.
type detail struct {
	message
	Loaded  memsqs.MessageState
	Gone    bool      // the message is no longer in the queue
	Body    string    // the body; if the message is gone, only the recorded beginning
	Text    string    // the body for display, indented if it is JSON
	IsLong  bool      // Text has been cut short
	Target  *queue    // the queue that the link "Edit and send again" leads to
	History []step    // the steps, latest first
	Since   time.Time // History is complete from this time on
}

// detail returns the message of v.Queue with the given id, including its history.
func (v *view) detail(id string) *detail {
	q := v.Queue
	d := &detail{message: message{Summary: memsqs.Summary{ID: id}, Queue: q}, Gone: true}
	if m := q.find(id); m != nil {
		loaded, err := m.Load()
		if !errors.Is(err, memsqs.ErrMessageGone) {
			q.findBlockers(m)
			d = &detail{message: *m, Loaded: loaded, Body: loaded.Body, Target: v.source(m)}
			v.report(err)
		}
	}
	v.addHistory(d)
	text := d.Body
	var formatted bytes.Buffer
	if len(text) <= maxShown && levels(text) <= maxLevels && json.Indent(&formatted, []byte(text), "", "  ") == nil {
		text = formatted.String()
	}
	d.Text = clip(maxShown, text)
	d.IsLong = len(text) > maxShown
	return d
}

// The function levels returns how deeply a JSON text is nested.
func levels(text string) int {
	var level, most int
	quoted := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '[' || c == '{':
			level++
			most = max(most, level)
		case c == ']' || c == '}':
			level--
		}
	}
	return most
}

// An attribute is a message attribute, formatted for display.
type attribute struct {
	Name, Type, Value string
	Link              string // for the kind, the URL of all messages of that kind; otherwise ""
}

// AttributeList returns the attributes, sorted by name.
func (m *detail) AttributeList() []attribute {
	var all []attribute
	for _, name := range slices.Sorted(maps.Keys(m.Loaded.Attributes)) {
		a := m.Loaded.Attributes[name]
		value := clip(4096, a.StringValue)
		if n := len(a.BinaryValue); n > 0 {
			value = fmt.Sprintf("% x", a.BinaryValue[:min(n, 256)])
			if n > 256 {
				value += fmt.Sprintf(" … (%s bytes)", count(n))
			}
		}
		shown := attribute{Name: name, Type: a.DataType, Value: value}
		if name == pubsub.KindAttribute {
			shown.Link = new(filter).KindLink(m.Queue, a.StringValue)
		}
		all = append(all, shown)
	}
	return all
}
