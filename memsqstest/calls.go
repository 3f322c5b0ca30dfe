package memsqstest

import (
	"fmt"
	"strings"
	"time"

	"github.com/memsqs/memsqs/internal/fault"
)

// calls is what a log knows about the calls of the program.
type calls struct {
	count        int
	received     bool          // there has been a receive
	receivedAt   time.Duration // the end of the latest one, since the start of the log
	polledAt     int           // log.changes at that time
	asks         bool          // nothing has changed between the last two receives
	lastError    string        // if the latest call has failed, not counting look-ups
	longestLease time.Duration // the longest visibility timeout of a receive
	longestWait  time.Duration // the same, but changes of the timeout count too
	invalid      string        // the first invalid call
	loop         string        // a warning, if the brake has slowed a call
	loopAt       time.Duration // the end of that call
	flood        string        // a warning, if a second had floodCalls fruitless calls

	extensionFailed bool // the latest change of a visibility timeout has failed on demand

	second    time.Time // the start of the second in which fruitless counts
	fruitless int
}

// floodCalls returns how many fruitless calls in a second are a busy loop, even with tiny pauses.
// Outside a bubble, the machine limits the speed of a loop.
func floodCalls() int {
	if fault.InBubble() {
		return 1000
	}
	return 200
}

// Called is called after each call of the program.
func (l *log) Called(call fault.Call) {
	at := l.elapsed()
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &l.calls
	c.count++
	if call.Operation == "ReceiveMessage" {
		c.received, c.receivedAt = true, at
		c.asks, c.polledAt = c.polledAt == l.changes, l.changes
	}
	if strings.HasPrefix(call.Operation, "ChangeMessageVisibility") {
		c.extensionFailed = call.OnDemand
	}
	if call.Fruitless == fault.NoChange && c.lastError != "" {
		call.Fruitless = c.lastError // the loop has several calls, and the error explains it
	} else {
		c.lastError = ""
	}
	if call.Error != "" {
		c.lastError = call.Operation + ": " + call.Error
	}
	if call.Invalid != "" && c.invalid == "" {
		c.invalid = call.Operation + ": " + call.Invalid
	}
	if call.Fruitless == "" {
		return
	}
	if time.Since(c.second) >= time.Second {
		c.second, c.fruitless = time.Now(), 0
	}
	if c.fruitless++; c.fruitless == floodCalls() {
		c.flood = fmt.Sprintf("the program makes %d fruitless calls within a second; the last result of %s was: %s", c.fruitless, call.Operation, call.Fruitless)
	}
	if call.Slowed {
		c.loop, c.loopAt = fmt.Sprintf("the program calls %s in a loop without a pause; the last result was: %s", call.Operation, call.Fruitless), at
	}
}

func (l *log) callSummary() calls {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.calls
}

// diagnosis says why the program may not get on with the messages.
func (l *log) diagnosis() []string {
	c, stats := l.callSummary(), l.queue.Stats()
	if c.loop != "" && l.elapsed()-c.loopAt <= time.Minute {
		return []string{c.loop}
	}
	var lines []string
	switch idle := l.elapsed() - c.receivedAt; {
	case stats.Messages == 0 || stats.Waiting > 0:
	case !c.received:
		lines = append(lines, "nobody receives: the queue has never had a receive")
	case idle >= 5*time.Second:
		lines = append(lines, fmt.Sprintf("nobody receives since %s, which was %s ago", short(c.receivedAt), short(idle)))
	}
	if c.lastError != "" {
		lines = append(lines, "the last call failed: "+c.lastError)
	}
	return lines
}
