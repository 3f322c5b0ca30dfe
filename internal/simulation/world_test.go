package simulation

import (
	"cmp"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/durable"
)

type kind string

const (
	direct  kind = "direct"
	wrapped kind = "wrapped" // in process, behind the network
	sdk     kind = "SDK"
	file    kind = "file"
)

// A setup is what the lives of a seed have in common.
type setup struct {
	kind                 kind
	fifo                 bool
	queuePolicy          bool // the queue has a dead-letter queue
	consumerPolicy       bool // the Consumer has one
	discards             bool // the Consumer's is pubsub.Discard
	countless            bool // the Consumer that discards has no MaxReceiveCount
	extraAttempts        int  // otherwise, how much higher its MaxReceiveCount is than the queue's
	disk                 bool // can be slow, and in a file it can fail
	unwraps, deadUnwraps bool // the wrappers have a method Unwrap
	deadRetention        time.Duration
	limit                int
	groups               int
}

// A world is one seed.
type world struct {
	setup
	t     *testing.T
	seed  uint64
	dice  dice
	start time.Time
	net   *network

	queue, dead memsqs.AnyQueue
	store       *durable.Store
	path        string
	ahead       time.Duration // the latest start with a clock far ahead, which can end backoffs
	behind      bool          // a start has had a clock far behind, so messages can outlive their retention
	clock       shiftedClock

	mu       sync.Mutex // guards the record: the fields below, and all that they point to
	lives    []*life
	messages []*message
	expiries []expiry
	reports  []expiryReport
	events   []string
	met      map[string]bool
}

func newWorld(t *testing.T, seed uint64) *world {
	d := newDice(seed, 0)
	w := &world{t: t, seed: seed, dice: d, start: time.Now(), met: make(map[string]bool), setup: setup{
		kind: pick(d, direct, direct, wrapped, wrapped, wrapped, sdk, sdk, file),
		fifo: d.oneIn(2), queuePolicy: !d.oneIn(3), consumerPolicy: d.oneIn(3),
		deadRetention: pick(d, 4*day, 14*day, time.Minute), limit: pick(d, 0, 0, 1, 5), groups: pick(d, 1, 3, 50),
	}}
	w.disk, w.unwraps, w.deadUnwraps = w.kind != sdk && d.oneIn(2), d.oneIn(2), d.oneIn(2)
	if d.oneIn(4) {
		w.consumerPolicy, w.discards = true, true
		w.countless = d.oneIn(3)
		w.extraAttempts = pick(d, 0, 0, 1)
	}
	if w.drawsForever() {
		w.deadRetention = memsqs.Forever
	}
	w.net = newNetwork(w)
	w.note("%+v, latency %v, retries %t, cutter %v", w.setup, w.net.latency, w.net.retries, w.net.cutter)
	return w
}

// drawsForever draws whether a queue keeps its messages forever, which those of SQS cannot.
func (w *world) drawsForever() bool { return w.kind != sdk && w.dice.oneIn(4) }

const (
	day   = 24 * time.Hour
	year  = 365 * day
	never = 100 * year
)

// now returns the time of the record. It is never zero, which means "has not happened".
func (w *world) now() time.Duration { return time.Since(w.start) + time.Second }

func (w *world) run() {
	s := w.drawSettings(nil)
	for range 1 + w.dice.IntN(3) {
		w.live(s)
		time.Sleep(pick(w.dice, 0, w.dice.upTo(s.length)))
		if max(s.retention, w.deadRetention) == memsqs.Forever && w.dice.oneIn(2) {
			time.Sleep(w.dice.between(15*day, 10*year))
		}
		if w.kind == file {
			w.meddle(s)
		}
		s = w.drawSettings(&s)
	}
	// In the end, a healthy service must get all that is left.
	w.net.calm()
	hidden := w.now()
	for _, d := range w.deliveries() {
		if d.message.left == 0 {
			hidden = max(hidden, d.hiddenUntil)
		}
	}
	time.Sleep(hidden - w.now())
	w.live(settings{length: 13 * time.Hour, runs: 1, drain: true, healthy: true, retention: s.retention, attempts: s.attempts})
	w.net.calm()
}

func (w *world) name(base string) string {
	if w.fifo {
		return base + ".fifo"
	}
	return base
}

func (w *world) newQueue(cfg memsqs.Config) (q memsqs.AnyQueue) {
	var err error
	switch cfg.Name = w.name(cfg.Name); {
	case w.store != nil && w.fifo:
		q, err = w.store.FIFOQueue(cfg)
	case w.store != nil:
		q, err = w.store.Queue(cfg)
	case w.fifo:
		q, err = memsqs.NewFIFOQueue(cfg)
	default:
		q, err = memsqs.NewQueue(cfg)
	}
	require.NoError(w.t, err)
	return q
}

// open gives the queues the settings of a life.
func (w *world) open(l *life) {
	configure := func(cfg *memsqs.Config) {
		cfg.Retention = l.retention
		if w.queuePolicy {
			cfg.DeadLetterQueue, cfg.MaxReceiveCount = w.dead, l.attempts
		}
	}
	if w.kind == file {
		w.openStore(l.logger())
	} else if w.queue != nil {
		require.NoError(w.t, w.queue.Configure(configure))
		return
	}
	cfg := memsqs.Config{Name: "dead", Retention: w.deadRetention, Journals: []memsqs.Journal{w}}
	if w.disk {
		cfg.Journals = append(cfg.Journals, disk{w})
	}
	if w.clock != 0 {
		cfg.Clock = w.clock
	}
	w.dead = w.newQueue(cfg)
	if cfg.Name = "jobs"; w.limit > 0 {
		cfg.Limit = &memsqs.Limit{MaxMessages: w.limit, Wait: true}
	}
	configure(&cfg)
	w.queue = w.newQueue(cfg)
	if w.kind == file {
		w.checkRestart(l)
		w.checkKeptDeadLetters()
	}
}

func (w *world) openStore(logger *slog.Logger) {
	if w.path == "" {
		dir, err := os.MkdirTemp("/dev/shm", "simulation") // in memory, a sync takes no time
		if err != nil {
			dir = w.t.TempDir()
		}
		w.t.Cleanup(func() { os.RemoveAll(dir) })
		w.path = filepath.Join(dir, "queues.db")
	}
	var err error
	w.store, err = durable.Open(w.path, durable.Options{BodyCache: w.dice.Int64N(2), Logger: logger})
	require.NoError(w.t, err)
}

func (w *world) closeStore() {
	if w.store != nil {
		require.NoError(w.t, w.store.Close())
		w.store = nil
	}
}

// crash lets the next life start with the files as they are now.
func (w *world) crash() {
	next := w.path + "x"
	for _, suffix := range []string{"", "-wal"} {
		data, err := os.ReadFile(w.path + suffix)
		if !errors.Is(err, fs.ErrNotExist) {
			require.NoError(w.t, cmp.Or(err, os.WriteFile(next+suffix, data, 0o600)))
		}
	}
	w.path = next
}

// meddle does to the file what can happen between two starts.
func (w *world) meddle(s settings) {
	cfg := memsqs.Config{Name: "jobs", Retention: s.retention, Clock: w.clock}
	switch w.dice.IntN(8) {
	case 0:
		cfg.Retention = time.Minute // a script that does not know the settings
	case 1:
		cfg.Clock, w.ahead = w.clock+shiftedClock(year), w.now()
	case 2:
		cfg.Clock = w.clock - shiftedClock(year)
		w.behind = true
	case 3:
		step := pick[time.Duration](w.dice, -1, 1) * w.dice.upTo(s.length)
		w.clock += shiftedClock(step)
		w.lives[len(w.lives)-1].clockStep = step
		w.note("the clock is corrected by %v", step)
		return
	default:
		return
	}
	w.note("a short start with retention %v and clock %v", cfg.Retention, cfg.Clock.Now())
	w.openStore(nil)
	w.newQueue(cfg).Stats()
	w.closeStore()
}

// A shiftedClock is ahead of package time by its value.
type shiftedClock time.Duration

func (c shiftedClock) Now() time.Time { return time.Now().Add(time.Duration(c)) }

func (shiftedClock) AfterFunc(d time.Duration, f func()) memsqs.Timer { return time.AfterFunc(d, f) }
