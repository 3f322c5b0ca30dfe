package simulation

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// A message has the events of one message. Its body is its number, padded to different lengths.
// A zero time means "not yet".
type message struct {
	number     int
	id, group  string
	sent       time.Duration
	sentIn     *life
	deliveries []*delivery

	left     time.Duration // the queue
	leftBy   memsqs.Event
	revived  time.Duration // by a start with a longer retention or another clock
	setAside bool          // it was past its retention at the latest start

	dead     time.Duration // when it first came into the dead-letter queue
	lastDead time.Duration // when the latest copy came
	reason   string
}

// A delivery has the events of one receive of a message.
type delivery struct {
	message  *message
	life     *life
	receives int

	// From the queue's journal.
	taken, hiddenUntil, expires time.Duration

	// From the handler.
	entered, exited time.Duration
	try             *try
	err             error
	result

	// From the hooks and the log.
	arrived, deadLettered, ended time.Duration
	ends                         []string // "deleted", "released" or "lost"
	releasedFor                  time.Duration
	errorLogged                  bool
	hookErr                      error // that DeadLettered has got
	discards                     []discard
}

func (d *delivery) String() string { return fmt.Sprintf("m%d#%d", d.message.number, d.receives) }

func (d *delivery) is(end string) bool { return slices.Contains(d.ends, end) }

func (m *message) latest() *delivery {
	if len(m.deliveries) == 0 {
		return nil
	}
	return m.deliveries[len(m.deliveries)-1]
}

func (w *world) deliveries() (all []*delivery) {
	for _, m := range w.messages {
		all = append(all, m.deliveries...)
	}
	return all
}

func numberOf(m memsqs.Message) int {
	n, _ := strconv.Atoi(m.Body)
	return n
}

// note adds a line for the flag -record. w.mu must be held while a life runs.
func (w *world) note(format string, args ...any) {
	if *printRecord {
		w.events = append(w.events, fmt.Sprintf("%v %.500s", w.now(), fmt.Sprintf(format, args...)))
	}
}

// meet notes a rare situation for the flag -tally. w.mu must be held while a life runs.
func (w *world) meet(format string, args ...any) {
	if *printTally {
		w.met[fmt.Sprintf(format, args...)] = true
	}
}

// record changes the record, unless the process has crashed.
func (l *life) record(change func()) {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	if l.crashed == 0 {
		change()
	}
}

// update changes the record of a received message.
func (l *life) update(m memsqs.Message, what string, change func(*delivery)) {
	l.record(func() {
		d := l.w.messages[numberOf(m)].deliveries[m.ReceiveCount-1]
		l.w.note("%v %s", d, what)
		change(d)
	})
}

// Write records what the queues have really done.
func (w *world) Write(c *memsqs.Change) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	l, now := w.lives[len(w.lives)-1], w.now()
	if l.crashed != 0 {
		return nil
	}
	if c.Event == memsqs.EventPurged {
		w.note("purge")
		for _, m := range w.messages {
			if m.sent != 0 && m.left == 0 {
				l.noteLeaving(m, c.Event)
			}
		}
		return nil
	}
	m := w.messages[numberOf(c.Message.Message)]
	hiddenUntil := now + max(0, c.Message.InvisibleUntil.Sub(c.Time))
	w.note("m%d#%d of %s: %s in %s, until %v", m.number, c.Message.ReceiveCount, m.group, c.Event, c.Queue, hiddenUntil)
	if string(c.Message.Attributes["key"].BinaryValue) != "k" && (c.Event == memsqs.EventSent || c.Event == memsqs.EventArrived) {
		w.broken(1, "m%d has come into %s with the attributes %v", m.number, c.Queue, c.Message.Attributes)
	}
	if c.Event == memsqs.EventExpired {
		w.checkAge(m, c.Queue)
		l.noteExpiry(m, c.Queue)
	}
	if c.Queue == w.name("dead") {
		if c.Event != memsqs.EventExpired {
			m.lastDead = now
		}
		if m.dead == 0 {
			m.dead, m.reason = now, c.Message.Attributes[pubsub.DeadLetterReason].StringValue
		}
		return nil
	}
	switch c.Event {
	case memsqs.EventSent:
		m.id, m.sent, m.sentIn = c.Message.ID, now, l
	case memsqs.EventReceived:
		l.checkTaken(m)
		if c.Message.ReceiveCount > len(m.deliveries) { // otherwise, a receive is repeated
			age := c.Age - c.Message.Position.Stored
			m.deliveries = append(m.deliveries, &delivery{message: m, life: l, receives: c.Message.ReceiveCount, taken: now, expires: now + l.retention - age})
		}
		m.latest().hiddenUntil = hiddenUntil
	case memsqs.EventVisibilityChanged:
		m.latest().hiddenUntil = hiddenUntil
	case memsqs.EventDeleted, memsqs.EventMoved, memsqs.EventExpired:
		l.noteLeaving(m, c.Event)
	}
	return nil
}

// noteLeaving records that m leaves the queue. w.mu must be held.
func (l *life) noteLeaving(m *message, how memsqs.Event) {
	now := l.w.now()
	m.left, m.leftBy, l.left[m] = now, how, now
}

func (l *life) hooks() pubsub.Hooks {
	w := l.w
	end := func(m memsqs.Message, how string, after time.Duration, err error) {
		l.update(m, fmt.Sprint("hook: ", how, " ", after, err), func(d *delivery) {
			d.ended, d.ends, d.releasedFor = w.now(), append(d.ends, how), after
		})
	}
	return pubsub.Hooks{
		Received: func(msgs []memsqs.Message, _ time.Duration) {
			for _, m := range msgs {
				l.update(m, "hook: received", func(d *delivery) { d.arrived = w.now() })
			}
		},
		DeadLettered: func(m memsqs.Message, err error) {
			l.update(m, "hook: dead letter", func(d *delivery) { d.deadLettered, d.hookErr = w.now(), err })
		},
		Deleted:   func(m memsqs.Message) { end(m, "deleted", 0, nil) },
		Released:  func(m memsqs.Message, after time.Duration) { end(m, "released", after, nil) },
		LeaseLost: func(m memsqs.Message, err error) { end(m, "lost", 0, err) },
		QueueError: func(err error, pause time.Duration) {
			l.record(func() { w.note("hook: pause of %v after %.60v", pause, err) })
		},
	}
}

// A logRecorder records what promise 3 requires of the log.
type logRecorder struct {
	slog.Handler
	life *life
}

func (l *life) logger() *slog.Logger { return slog.New(logRecorder{slog.DiscardHandler, l}) }

func (h logRecorder) WithAttrs([]slog.Attr) slog.Handler { return h }

func (logRecorder) Enabled(context.Context, slog.Level) bool { return true }

func (h logRecorder) Handle(_ context.Context, r slog.Record) error {
	l := h.life
	l.record(func() {
		if strings.Contains(r.Message, "dead-letter queue keeps") {
			l.warnings++
		}
		l.notePollWarning(r)
		if r.Level < slog.LevelError || strings.Contains(r.Message, "panicked") {
			return
		}
		l.w.note("log: %s", r.Message)
		l.noteExpiryReport(r)
		for _, m := range l.w.messages {
			if m.sent != 0 && attr(r, "message") == m.id {
				m.latest().errorLogged = true
				l.noteDiscard(m, r)
			}
		}
	})
	return nil
}

// attr returns the text of an attribute of a line, or "".
func attr(r slog.Record, key string) string {
	for a := range r.Attrs {
		if a.Key == key {
			return a.Value.String()
		}
	}
	return ""
}
