package watch

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/memsqs/memsqs/internal/fault"
	"github.com/memsqs/memsqs/internal/rule"
)

// IgnoredFailures is the warning for a Lambda handler whose partial batch response has no effect.
const IgnoredFailures = "the Lambda handler reports failed messages, but ReportBatchItemFailures is off, so AWS deletes them; switch it on in the event source mapping"

// Warnings returns the warnings that memsqstest.Queue.CheckWarnings reports. The argument loop is
// the caller's warning about a busy loop, or "" if there was none.
func (q *Queue) Warnings(loop string) []string {
	late, overlap := q.Log.leases.warnings()
	all := []string{late, overlap, cmp.Or(q.polls.warning(), loop)}
	all = append(all, q.SlipWarnings()...)
	all = append(all, q.groupWarning())
	for _, operation := range q.Plan.Unused() {
		all = append(all, unusedWarning(operation))
	}
	if q.Plan.MissesDuplicate() && !q.FIFO() {
		all = append(all, "the test makes more calls of ReceiveMessage fail than there were with messages, so no Duplicate has occurred; call Fail before the message is sent")
	}
	all = append(all, q.retentionWarning())
	return slices.DeleteFunc(all, func(w string) bool { return w == "" })
}

// unusedWarning returns the warning for a failure of an operation that has never occurred.
func unusedWarning(operation string) string {
	warning := fmt.Sprintf("the test makes more calls of %s fail than there were; does the program use another operation?",
		cmp.Or(operation, "any operation"))
	if operation == "ReceiveMessage" || operation == "" {
		warning += " A long poll that was already waiting does not count, so call Fail before you start the program"
	}
	return warning
}

// groupWarning returns a warning if a FIFO queue has had many messages, all of one group.
func (q *Queue) groupWarning() string {
	n, group := q.Log.onlyGroup()
	if n < 10 || !q.FIFO() {
		return ""
	}
	return fmt.Sprintf("all %d messages have the message group %q, so only one of them can be handled at a time; use a group for each customer, order or account", n, group)
}

// retentionWarning returns a warning if dead letters can expire as soon as they arrive.
func (q *Queue) retentionWarning() string {
	cfg := q.Config()
	if cfg.DeadLetterQueue == nil || q.FIFO() { // a FIFO message's retention restarts when it moves
		return ""
	}
	retention := cfg.DeadLetterQueue.Config().Retention
	if retention >= cfg.Retention {
		return ""
	}
	return fmt.Sprintf("the dead-letter queue keeps messages for %s, and queue %s for %s; both count from the send, so dead letters are gone too soon",
		Short(retention), cfg.Name, Short(cfg.Retention))
}

// The type slips holds warnings about clear mistakes that the queue still accepts, such as a
// timeout in the wrong unit. A test prints these warnings even if it does not call CheckWarnings.
type slips struct {
	mu       sync.Mutex // guards warnings
	warnings []string
}

// Warn adds a warning to all logs of the queue, and to the result of [Queue.SlipWarnings].
func (q *Queue) Warn(warning string) {
	fault.Note(q, "%s", warning)
	q.slips.mu.Lock()
	defer q.slips.mu.Unlock()
	if !slices.Contains(q.slips.warnings, warning) {
		q.slips.warnings = append(q.slips.warnings, warning)
	}
}

// SlipWarnings returns the warnings that were passed to [Queue.Warn], without duplicates.
func (q *Queue) SlipWarnings() []string {
	q.slips.mu.Lock()
	defer q.slips.mu.Unlock()
	return slices.Clone(q.slips.warnings)
}

// checkUnit warns if d is so short that the program has probably forgotten to multiply a number by
// time.Second.
func (q *Queue) checkUnit(what string, d time.Duration) {
	if d > 0 && d <= rule.MaxVisibilityTimeout/time.Second {
		q.Warn(fmt.Sprintf("%s is %d nanoseconds; write %[2]d * time.Second", what, d))
	}
}

// pollLoop is how many consecutive empty short polls count as a loop. They must all occur within
// the longest wait time, so that a single long poll could have replaced them.
const pollLoop = 20

// shortPolls counts consecutive receives that had no wait time and returned no messages.
type shortPolls struct {
	mu     sync.Mutex // guards the fields below
	count  int
	first  time.Time
	looped bool // true once there has been a loop; see pollLoop
}

func (p *shortPolls) add(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.count == 0 {
		p.first = now
	}
	p.count++
	if p.count == pollLoop && now.Sub(p.first) < rule.MaxWaitTime {
		p.looped = true
	}
}

func (p *shortPolls) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.count = 0
}

// warning returns a warning if there has been a loop.
func (p *shortPolls) warning() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.looped {
		return ""
	}
	return fmt.Sprintf("%d receives in a row had no messages and no wait time; each call costs money on SQS, so let receives wait for 20 seconds", pollLoop)
}

// PollsInLoop reports whether the program has received in a loop without a wait time.
func (q *Queue) PollsInLoop() bool { return q.polls.warning() != "" }
