package page

import (
	"fmt"
	"strings"
	"time"

	"github.com/memsqs/memsqs"
)

const (
	expiryWarningTime = 7 * 24 * time.Hour // after the latest expiry
	maxNamed          = 3                  // failing messages of a queue
	minCounted        = 10_000             // messages among which to count blocked ones, at each update
)

// A problem is something that an operator should look at.
type problem struct {
	Queue   *queue
	Message *message // that has the problem, or nil
	Others  string   // how many other messages fail, or ""
	Text    string
	Lost    bool // messages have expired
}

// Name returns a short text for the problem's message. It is not worth reading a large body.
func (p problem) Name() string {
	if p.Queue.bytesToRead(&p.Message.Summary) > bytesPerPage/perPage {
		return p.Message.ID
	}
	return p.Message.Preview(40)
}

// Problems returns the problems of the queue.
func (q *queue) Problems() []problem {
	var problems []problem
	add := func(format string, args ...any) {
		problems = append(problems, problem{Queue: q, Text: fmt.Sprintf(format, args...)})
	}
	s, a := q.Stats, q.Activity
	if err := q.Err(); err != nil {
		add("The queue is closed. Its calls return: %v", err)
		return problems
	}
	if s.Expired > 0 && q.Now.Sub(latest(a.LastExpired, a.Since)) < expiryWarningTime {
		text := fmt.Sprintf("%s expired unhandled. The retention is %s.", plural(int(s.Expired), "message"), duration(q.Config.Retention))
		problems = append(problems, problem{Queue: q, Text: text, Lost: true})
	}
	if q.IsDead && s.Messages > 0 {
		add("%s. The oldest was sent %s ago.", plural(s.Messages, "dead letter"), duration(s.OldestAge))
	}
	if s.InFlight >= q.Config.MaxInFlight {
		add("%s in flight, which is the limit.", plural(s.InFlight, "message"))
	}
	if !q.IsDead {
		problems = append(problems, q.failing()...)
	}
	switch idle := q.Now.Sub(latest(a.LastReceived, a.Since)); {
	case q.IsDead || s.Visible == 0 || s.Waiting > 0:
	case s.Received == 0 && s.OldestAge > 10*time.Second:
		add("%s, but nothing has ever received from this queue.", plural(s.Visible, "visible message"))
	case idle > time.Minute:
		add("%s, but nothing has received one for %s.", plural(s.Visible, "visible message"), duration(idle))
	}
	if a.ReceivedAgain > 0 && a.Deleted == 0 && len(a.Failing) == 0 && s.Messages > 0 {
		add("Receivers fail: in the last 5 minutes, messages were received again %s, and none was deleted.", plural(a.ReceivedAgain, "time"))
	}
	if n := len(a.Levels); n > 12 && s.OldestAge > time.Minute && a.Deleted > 0 {
		if growth := a.Levels[n-1] - a.Levels[0]; growth >= 100 && growth > a.Levels[0]/10 {
			add("Receivers fall behind: %s more messages than %s ago.", count(growth), duration(time.Duration(n)*intervalTime))
		}
	}
	return problems
}

// failing returns the oldest messages that have failed, or that have many receives. In a FIFO
// group, only the first such message matters.
func (q *queue) failing() []problem {
	recorded, retrying := len(q.Activity.Failing), q.Stats.Retrying // that are still to find
	if recorded+retrying == 0 {
		return nil
	}
	var named []*message
	blocked := make(map[string]int) // messages behind the named ones, by FIFO group
	seen, others, atLeast := 0, 0, ""
	for m := range memsqs.Browse(q.AnyQueue) {
		if seen++; seen > minCounted && (others > 0 || recorded <= 0 && retrying <= 0) {
			atLeast = "at least "
			break
		}
		if q.Activity.Failing[m.ID] {
			recorded--
		}
		if inBackoff(&m) {
			retrying--
		}
		switch _, isBlocked := blocked[m.GroupID]; {
		case isBlocked:
			blocked[m.GroupID]++
		case m.Failure.Error == "" && m.ReceiveCount < manyReceives:
		case len(named) == maxNamed:
			others++
		default:
			named = append(named, &message{Summary: m, Queue: q})
			if q.FIFO() {
				blocked[m.GroupID] = 0
			}
		}
	}

	var problems []problem
	for _, m := range named {
		text := fmt.Sprintf("has been received %s and never deleted.", plural(m.ReceiveCount, "time"))
		if m.Failure.Error != "" {
			text = fmt.Sprintf("– %s failed with “%s”.", strings.ToLower(m.Attempt()), clip(100, m.Failure.Error))
		}
		if m.InBackoff() {
			text += " " + m.NextAttempt()
		}
		if m.GroupID != "" {
			text = fmt.Sprintf("(group %s) %s", m.GroupID, text)
		}
		if n := blocked[m.GroupID]; n > 0 {
			text += fmt.Sprintf(" It blocks %s%s of its group.", atLeast, plural(n, "message"))
		}
		problems = append(problems, problem{Queue: q, Message: m, Text: text})
	}
	if others > 0 {
		problems = append(problems, problem{Queue: q, Others: atLeast + plural(others, "message")})
	}
	return problems
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
