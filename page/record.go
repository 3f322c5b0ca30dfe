package page

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/memsqs/memsqs"
)

const (
	maxEvents    = 10_000 // for each queue
	eventSize    = 512    // bytes, with its texts
	maxFailing   = 100    // likewise
	manyReceives = 3      // of a message that fails
	maxKept      = 100    // bytes of a body
	intervals    = 60     // of a chart
	intervalTime = 5 * time.Second
)

// Record starts to record what happens to the messages of a queue, so that a page can show it. Without Record, the recording
// starts when a page shows the queue for the first time. Record adds a [memsqs.Journal] to the queue's configuration. The
// latest 10,000 events are kept, with the first 100 bytes of each message.
func Record(q memsqs.AnyQueue) {
	recorderOf(q)
}

// RecordWithin returns a function like [Record] for a program with many queues. The events of all
// queues that you pass to the function take about maxBytes at most, in equal shares.
func RecordWithin(maxBytes int64) func(memsqs.AnyQueue) {
	var (
		mu        sync.Mutex
		recorders []weak.Pointer[recorder] // weak, so that deleted queues give their shares back
		shares    int                      // up to twice as many, so that the shares seldom change
	)
	return func(q memsqs.AnyQueue) {
		changed := []weak.Pointer[recorder]{weak.Make(recorderOf(q))}
		mu.Lock()
		defer mu.Unlock()
		if recorders = append(recorders, changed...); len(recorders) > shares {
			recorders = slices.DeleteFunc(recorders, func(p weak.Pointer[recorder]) bool { return p.Value() == nil })
			changed, shares = recorders, 2*len(recorders)
		}
		for _, p := range changed {
			if r := p.Value(); r != nil {
				r.resize(int(max(1, min(maxEvents, maxBytes/eventSize/int64(shares)))))
			}
		}
	}
}

// recorderOf returns the recorder of a queue, and adds one if the queue has none. If the queue is closed, the result can be nil.
func recorderOf(q memsqs.AnyQueue) *recorder {
	find := func(cfg *memsqs.Config) *recorder {
		for _, j := range cfg.Journals {
			if r, ok := j.(*recorder); ok {
				return r
			}
		}
		return nil
	}
	cfg := q.Config()
	r := find(&cfg)
	if r == nil && q.Err() == nil {
		q.Configure(func(cfg *memsqs.Config) {
			if r = find(cfg); r == nil { // another request can have added one
				r = &recorder{since: now(cfg), most: maxEvents, failing: make(map[string]bool)}
				cfg.Journals = append(cfg.Journals, r)
			}
		})
	}
	return r
}

// now returns the time on the clock of a queue.
func now(cfg *memsqs.Config) time.Time {
	if cfg.Clock == nil {
		return time.Now()
	}
	return cfg.Clock.Now()
}

// A recorder is a journal that keeps the latest events of a queue.
type recorder struct {
	mu           sync.Mutex      // guards the fields below
	since        time.Time       // when the recording began
	events       []event         // a ring when it is full
	most         int             // events to keep
	oldest       int             // index in events
	dropped      bool            // events are missing
	failing      map[string]bool // ids of messages with a failure or with many receives
	lastReceived time.Time
	lastExpired  time.Time
	chart        [intervals]interval // a ring
}

// lastEvent numbers the events of all queues. Their clocks can differ, and a message must leave a queue before it arrives in
// another.
var lastEvent atomic.Uint64

// An event is something that happened to a message.
type event struct {
	number         uint64
	Kind           memsqs.Event
	ID             string // of the message; empty if all were purged
	GroupID        string
	Body           string // its beginning; if a store keeps the body, only EventSent has it
	Error          string // the beginning of the failure for which the message waits, or ""
	At             time.Time
	InvisibleUntil time.Time // when the message becomes visible; zero if it is
	Receives       int
	To             string // after a move, the name of the other queue
	NewID          string // and the id that the message has there
}

// An interval has what happened in a short time.
type interval struct {
	number        int64 // of the interval, counted from 1970
	in, out       int   // messages that came into the queue and left it
	receivedAgain int
	deleted       int
	purged        bool
}

// LoadsBodies implements [memsqs.LazyJournal], so that the recording reads no large bodies from a file.
func (r *recorder) LoadsBodies() {}

// Write implements [memsqs.Journal].
func (r *recorder) Write(c *memsqs.Change) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	m := &c.Message
	e := event{number: lastEvent.Add(1), Kind: c.Event, ID: m.ID, At: c.Time, InvisibleUntil: m.InvisibleUntil, Receives: m.ReceiveCount, To: c.To}
	body := m.Body
	if m.StoredBody != nil && c.Event == memsqs.EventSent { // then it is still in memory
		body, _ = m.StoredBody.Load() // without a body, the page shows the id
	}
	e.GroupID, e.Body = strings.Clone(m.GroupID), strings.Clone(clip(maxKept, body)) // they can be parts of a long text
	if c.Moved != nil {
		e.NewID = c.Moved.ID
	}
	if c.Event == memsqs.EventVisibilityChanged && m.Retrying {
		e.Error = clip(maxKept, m.Failure.Error)
	}
	if len(r.events) < r.most {
		r.events = append(r.events, e)
	} else {
		r.events[r.oldest] = e
		r.oldest, r.dropped = (r.oldest+1)%r.most, true
	}

	number := intervalNumber(c.Time)
	i := &r.chart[number%intervals]
	if i.number != number {
		*i = interval{number: number}
	}
	switch c.Event {
	case memsqs.EventSent, memsqs.EventArrived:
		i.in++
	case memsqs.EventReceived:
		receives := m.ReceiveCount - m.Position.EarlierReceives // in this queue
		if receives > 1 {
			i.receivedAgain++
		}
		r.lastReceived = c.Time
		if (receives >= manyReceives || receives > 1 && m.Failure.Error != "") && len(r.failing) < maxFailing {
			r.failing[e.ID] = true
		}
	case memsqs.EventDeleted:
		i.out++
		i.deleted++
		delete(r.failing, e.ID)
	case memsqs.EventExpired:
		r.lastExpired = c.Time
		fallthrough
	case memsqs.EventMoved:
		i.out++
		delete(r.failing, e.ID)
	case memsqs.EventPurged:
		i.purged = true
		clear(r.failing)
	}
	return nil
}

// resize sets how many events r keeps.
func (r *recorder) resize(most int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	events := slices.Concat(r.events[r.oldest:], r.events[:r.oldest])
	if len(events) > most {
		events, r.dropped = slices.Clone(events[len(events)-most:]), true
	}
	r.events, r.oldest, r.most = events, 0, most
}

func intervalNumber(t time.Time) int64 { return max(0, t.UnixNano()/int64(intervalTime)) }

// each calls visit for the events, latest first, until it returns false. It returns the time since
// when visit has seen all events. visit must be quick, because the queue waits for it.
func (r *recorder) each(visit func(*event) bool) (since time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := len(r.events) - 1; i >= 0; i-- {
		if e := &r.events[(r.oldest+i)%len(r.events)]; !visit(e) {
			return e.At
		}
	}
	if r.dropped {
		return r.events[r.oldest].At
	}
	return r.since
}

// recorded returns up to most of the latest events that match, oldest first, and the time since
// when all such events are there.
func (r *recorder) recorded(most int, match func(*event) bool) (events []event, since time.Time) {
	since = r.each(func(e *event) bool {
		if match(e) {
			events = append(events, *e)
		}
		return len(events) < most
	})
	slices.Reverse(events)
	return events, since
}

// An activity is what a queue has done in the time of a chart.
type activity struct {
	Since         time.Time // when the recording began
	LastReceived  time.Time
	LastExpired   time.Time
	In, Out       int // messages that came into the queue and left it, without purges
	ReceivedAgain int
	Deleted       int
	Failing       map[string]bool // ids of messages with a failure or with many receives

	// Levels are how many messages the queue had at the end of each interval, oldest first. The levels before a purge are
	// unknown, and missing.
	Levels []int
}

// activity returns the activity until now of a queue that has the given number of messages.
func (r *recorder) activity(now time.Time, messages int) activity {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := activity{Since: r.since, LastReceived: r.lastReceived, LastExpired: r.lastExpired, Failing: maps.Clone(r.failing)}
	known := true
	latest := intervalNumber(now)
	for number := latest; number > latest-intervals && number >= intervalNumber(r.since); number-- {
		if known {
			a.Levels = append(a.Levels, max(0, messages))
		}
		i := r.chart[number%intervals]
		if i.number != number {
			continue
		}
		a.In += i.in
		a.Out += i.out
		a.ReceivedAgain += i.receivedAgain
		a.Deleted += i.deleted
		messages -= i.in - i.out
		known = known && !i.purged
	}
	slices.Reverse(a.Levels)
	return a
}
