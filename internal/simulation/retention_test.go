package simulation

import (
	"slices"

	"github.com/memsqs/memsqs"
)

// longestOnSQS is the longest retention other than memsqs.Forever.
const longestOnSQS = 14 * day

// checkAge checks that a message which expires now has had its whole retention. w.mu must be held.
func (w *world) checkAge(m *message, queue string) {
	n := len(w.lives)
	retention := w.lives[n-1].retention
	if n > 1 && w.now() == w.lives[n-1].began { // the queue may still have its earlier settings
		retention = min(retention, w.lives[n-2].retention)
	}
	if queue == w.name("dead") {
		retention = w.deadRetention
	}
	if age := w.now() - m.sent; age+w.clockSteps() < retention {
		w.broken(1, "m%d has expired in %s after %v of %v", m.number, queue, age, retention)
	}
}

// checkKeptDeadLetters checks that a file which has just been opened has all its dead letters, if
// it keeps them forever.
func (w *world) checkKeptDeadLetters() {
	if w.deadRetention != memsqs.Forever {
		return
	}
	kept := w.dead.Peek(1000)
	for _, m := range w.messages {
		if m.dead == 0 {
			continue
		}
		if !slices.ContainsFunc(kept, func(k memsqs.MessageState) bool { return numberOf(k.Message) == m.number }) {
			w.broken(1, "the dead letter of m%d is missing after a restart", m.number)
		}
		if w.now()-m.dead > longestOnSQS {
			w.meet("Forever: a dead letter is in the file after more than 14 days")
		}
	}
}
