package memsqstest_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/memsqs/memsqs/memsqstest"
)

// This file generates a family of correct consumers, none of which may get a warning. The file
// designrun_test.go runs one of them. After a change of the checker, try a larger sample too:
//
//	go test ./memsqstest -run TestFamily -family.size 1000 -family.seed 2

var (
	familySize = flag.Int("family.size", 0, "how many designs TestFamily draws")
	familySeed = flag.Uint64("family.seed", 1, "chooses the designs of TestFamily")
)

// A design is one combination of the choices that the author of a consumer makes.
type design struct {
	seed uint64 // for the jitter, and for the choice of lanes

	fifo       bool
	visibility time.Duration
	batch      int           // the most messages in one receive
	wait       time.Duration // the wait time of a receive
	pause      backoff       // after a failed receive

	layout  layout
	workers int

	grace        time.Duration // how long handlers go on after the stop
	finishesPoll bool          // a stop waits for the end of the long poll

	heartbeat time.Duration // the time between two extensions of a message; zero means none
	recovers  bool          // a panic counts as an error of the handler
	skipsBusy bool          // it ignores a message that one of its handlers is working on
	retry     backoff       // after a failed handler; the zero value waits for the visibility timeout
	copies    int           // it retries by sending at most this many delayed copies
}

// A layout says how messages get to the workers.
type layout string

const (
	ownLoops   layout = "own loops"   // each worker receives for itself
	sharedPool layout = "shared pool" // one loop passes each job to any free worker
	fixedLanes layout = "fixed lanes" // one loop passes each job to the worker for its key
)

// A backoff doubles from first up to most, and then takes off a random part.
type backoff struct {
	first, most time.Duration
	jitter      float64 // the largest part to take off; 1 is full jitter
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// drawDesign returns a random design that is correct.
func drawDesign(r *rand.Rand) design {
	const second, minute = time.Second, time.Minute
	jitter := oneOf(r, 0, 0.5, 1)
	d := design{
		seed:       r.Uint64(),
		fifo:       oneOf(r, false, true),
		visibility: oneOf(r, 30*second, 30*second, minute, 5*minute),
		batch:      oneOf(r, 1, 10),
		wait:       oneOf(r, 10*second, 20*second, 20*second),
		pause:      oneOf(r, backoff{second, second, 0}, backoff{5 * second, 5 * second, jitter}, backoff{second, 30 * second, jitter}),
		layout:     oneOf(r, ownLoops, sharedPool, fixedLanes),
		workers:    oneOf(r, 1, 4, 32),
		grace:      oneOf(r, second, 25*second, 30*second, minute, time.Hour),
		recovers:   oneOf(r, false, true),
		skipsBusy:  oneOf(r, false, true),
		retry:      oneOf(r, backoff{}, backoff{2 * second, 5 * minute, jitter}, backoff{30 * second, 15 * minute, jitter}),
	}
	d.heartbeat = oneOf(r, 0, 0, d.visibility/3, d.visibility*5/6)
	// After a shorter grace period, the last polls would take what other loops have released.
	if d.grace > d.wait {
		d.finishesPoll = oneOf(r, false, true)
	}
	// A copy needs a delay, and would lose its place in a FIFO group.
	if d.retry.first > 0 && !d.fifo {
		d.copies = oneOf(r, 0, 3, 10)
	}
	return d
}

// options sets Strict, and makes the promises that the design keeps.
func (d design) options() options {
	opts := options{
		RequireHandle:     true,
		Strict:            true,
		Seeds:             2,
		VisibilityTimeout: d.visibility,
		GracefulStop:      true,
		Heartbeats:        d.heartbeat > 0,
		Recovers:          d.recovers,
	}
	if d.fifo {
		opts.QueueName = "orders.fifo"
		opts.Order = true
		opts.Concurrent = d.workers > 1 && d.layout != fixedLanes
	}
	if d.fifo && d.batch > 1 {
		opts.Skip = []string{"poisoned group"} // its warning is true of such a design
	}
	return opts
}

func (d design) check(t *testing.T) {
	t.Logf("%+v", d)
	memsqstest.CheckConsumer(t, d.options(), d.consumer())
}

func TestFamilyPassesStrict(t *testing.T) {
	t.Parallel()
	size := 10
	switch {
	case *familySize > 0:
		size = *familySize
	case fullSize():
		size = 200
	case testing.Short():
		size = 3
	}
	r := rand.New(rand.NewPCG(*familySeed, 0))
	for i := range size {
		t.Run(fmt.Sprint("design ", i), drawDesign(r).check)
	}
}

// These members of the family are too rare for a small sample.
func TestRareDesignsPassStrict(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*design){
		"a grace period that outlasts the visibility timeout": func(d *design) {
			d.fifo = true
			d.grace = time.Minute
		},
		"several loops with a fixed pause": func(d *design) { d.workers = 4 },
		"many loops that finish their polls": func(d *design) {
			d.workers = 32
			d.pause.jitter = 1 // spreads the polls over time
			d.finishesPoll = true
		},
	} {
		d := design{
			seed:       1,
			visibility: 30 * time.Second,
			batch:      1,
			wait:       20 * time.Second,
			pause:      backoff{5 * time.Second, 5 * time.Second, 0},
			layout:     ownLoops,
			workers:    1,
			grace:      25 * time.Second,
		}
		change(&d)
		t.Run(name, d.check)
	}
}
