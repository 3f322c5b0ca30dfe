package outbox

import (
	"slices"
	"time"
)

const (
	turnTime = 250 * time.Millisecond // for the calls of a round to a FIFO queue
	busyRows = 10                     // a group with more rows among the first ones is busy
)

// turns keeps busy FIFO groups from holding up the others. Each message of a group takes a call of
// its own, so a round takes only as many rows of a group as fit into turnTime.
//
// If busy groups fill the first rows, a sweep looks behind them: each of its rounds skips the busy
// groups of the rounds before. The database must read the skipped rows, so sweeps have pauses.
type turns struct {
	depth   int // the most rows of one group in a round
	deepest int // the most that the last round had

	skipped   []string      // the groups that have had their turn in this sweep
	reading   time.Duration // how long the queries of this sweep took
	nextSweep time.Time
}

// choose returns those of the first due rows whose turn it is. Reading them took the given time.
func (t *turns) choose(due []dueRow, reading time.Duration) []dueRow {
	var busy []string
	more, count := len(due) == maxRows, make(map[string]int)
	t.deepest = 0
	due = slices.DeleteFunc(due, func(d dueRow) bool {
		if d.afterRefusal { // needs no call
			return false
		}
		if count[d.group]++; count[d.group] == busyRows+1 {
			busy = append(busy, d.group)
		}
		t.deepest = max(t.deepest, min(count[d.group], t.depth))
		return count[d.group] > t.depth
	})

	switch now := time.Now(); {
	case more && len(busy) > 0 && len(t.skipped) < maxRows && now.After(t.nextSweep):
		t.skipped, t.reading = append(t.skipped, busy...), t.reading+reading
	case len(t.skipped) > 0:
		t.skipped, t.reading, t.nextSweep = nil, 0, now.Add(max(time.Second, 4*(t.reading+reading)))
	}
	return due
}

// sent adapts the depth to the time that the calls of the last round took.
func (t *turns) sent(took time.Duration) {
	t.depth = int(min(maxRows, 1+turnTime*time.Duration(t.deepest)/max(took, 1)))
}
