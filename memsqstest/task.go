package memsqstest

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/text"
)

// A task is a message of a scenario, and what its handler does.
type task struct {
	failures  int           // attempts that fail
	takes     time.Duration // for the first attempt; zero means a moment
	outlasts  bool          // the first attempt takes longer than the visibility timeout
	group     string        // in a FIFO queue; empty means a group of its own
	overtakes *task         // must not hold this task back
	change    func(*memsqs.SendInput)

	// trial.mu guards these.
	id, body, messageID string
	attempts, failed    int
	successes           int
	resting             bool // the latest attempt has failed on purpose
}

const always = math.MaxInt

// put sends n messages like the given one, and returns the last.
func (r *trial) put(n int, like task) (last *task) {
	for range n {
		last = new(like)
		last.id = text.NewUUID()
		in := memsqs.SendInput{Body: `{"id":"` + last.id + `"}`, Attributes: make(map[string]memsqs.Attribute)}
		if r.Body != nil {
			in.Body = r.Body(last.id)
		}
		maps.Copy(in.Attributes, r.Attributes)
		if r.queue.FIFO() {
			last.group = cmp.Or(last.group, last.id[:8])
			in.GroupID, in.DeduplicationID = last.group, last.id
		}
		if last.change != nil {
			last.change(&in)
		}
		r.mu.Lock()
		sent, err := r.queue.inner.Send(context.Background(), in)
		if err != nil {
			r.foundLocked(badSetUp, "the message cannot be sent: %v", err)
		} else {
			last.body, last.messageID = in.Body, sent.MessageID
			r.tasks = append(r.tasks, last)
		}
		r.mu.Unlock()
	}
	return last
}

// Handle is the handler that a scenario wants: it succeeds, fails or takes its time. Let the
// consumer call it for each message, with the body or with a part of the body that has the id. If
// ctx is done first, Handle fails.
func (e *Env) Handle(ctx context.Context, body string) error {
	r := e.trial
	defer r.queue.holdClock()()
	t, first := e.begin(body)
	if t == nil {
		return errors.New("memsqstest: the scenario has no such message")
	}
	takes := 10 * time.Millisecond
	if first { // later attempts must fit into a consumer's time limit
		takes = max(takes, t.takes)
	}
	outlasts := t.outlasts && first
	if outlasts {
		lease := min(r.queue.log.callSummary().longestLease, 10*time.Minute)
		if takes = 4 * lease; r.Loopback {
			takes = lease * 3 / 2
		}
	}
	var err error
	if !sleep(ctx, takes) {
		time.Sleep(busyTime / 2) // a real handler does not end at once either
		err = ctx.Err()
	} else if outlasts && r.Heartbeats && r.queue.Stats().Returned > 0 {
		r.found(noHeartbeat, "message %.8s became visible while its handler ran for %s", t.messageID, short(takes))
	}
	return e.end(t, err)
}

// begin notes the start of an attempt, and returns its task, or nil.
func (e *Env) begin(body string) (t *task, first bool) {
	r := e.trial
	r.mu.Lock()
	defer r.mu.Unlock()
	r.handles = true
	matches := func(t *task) bool { return body == t.body || strings.Contains(body, t.id) }
	i := slices.IndexFunc(r.tasks, matches)
	if i < 0 || slices.ContainsFunc(r.tasks[i+1:], matches) {
		r.foundLocked(badSetUp, "env.Handle got %s, which does not identify one message", quote(body, 100))
		return nil, false
	}
	t = r.tasks[i]
	t.attempts, t.resting = t.attempts+1, false
	e.running++
	if t.attempts == 1000 {
		r.foundLocked(stuckQueue, "message %.8s has had 1,000 attempts, and still is no dead letter", t.messageID)
	}
	if r.Concurrent && t.overtakes != nil && t.overtakes.successes > 0 {
		r.foundLocked(blockedGroups, "message %.8s had to wait for message %.8s of another group", t.messageID, t.overtakes.messageID)
	}
	for _, earlier := range r.tasks[:i] {
		if r.Order && r.queue.FIFO() && earlier.group == t.group && earlier.successes == 0 {
			r.foundLocked(outOfOrder, "message %.8s was handled before the earlier message %.8s had succeeded", t.messageID, earlier.messageID)
		}
	}
	return t, t.attempts == 1
}

// end notes the end of an attempt, and returns its result.
func (e *Env) end(t *task, interrupted error) error {
	r := e.trial
	r.mu.Lock()
	defer r.mu.Unlock()
	e.running--
	e.overlaps = e.overlaps || e.returned
	err := interrupted
	if err == nil && t.failed < t.failures {
		t.failed, t.resting = t.failed+1, true
		err = errors.New("the test makes this handler fail")
	}
	if err != nil {
		r.queue.log.note("%.8s is not handled: %v", t.messageID, err)
		return err
	}
	r.queue.log.note("%.8s is handled", t.messageID)
	if t.successes++; t.successes > 1 && r.Once {
		r.foundLocked(handledTwice, "the handler has succeeded twice for message %.8s", t.messageID)
	}
	return nil
}

func (r *trial) stateOf(t *task) task {
	r.mu.Lock()
	defer r.mu.Unlock()
	return *t
}

// account checks where each message has ended.
func (r *trial) account() {
	dead := r.dead.Peek(1000)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.tasks {
		// A consumer can also send a copy to the dead-letter queue itself.
		isDead := slices.ContainsFunc(dead, func(m memsqs.MessageState) bool {
			return m.ID == t.messageID || m.Body == t.body || strings.Contains(m.Body, t.id)
		})
		switch {
		case isDead && t.failed == 0:
			r.foundLocked(healthyDeadLetter, "message %.8s is in the dead-letter queue, although nothing is wrong with it%s", t.messageID, r.hints())
		case !isDead && r.handles && t.successes == 0:
			r.foundLocked(lostMessage, "message %.8s was deleted, but its handler has never succeeded%s", t.messageID, r.hints())
		}
	}
}
