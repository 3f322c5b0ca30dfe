package simulation

import (
	"cmp"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

var (
	seeds       = flag.Uint64("seeds", 0, "how many seeds to run; 0 means 100, or 500 with MEMSQS_CI")
	firstSeed   = flag.Uint64("first", 0, "the first seed")
	kinds       = flag.String("kinds", "direct,wrapped,SDK,file", "skip seeds with other kinds of queue")
	printTally  = flag.Bool("tally", false, "print how many seeds have met each rare situation")
	printRecord = flag.Bool("record", false, "print the record of a seed that fails")
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	m.Run()
}

func TestSimulation(t *testing.T) {
	n := cmp.Or(*seeds, 100)
	if os.Getenv("MEMSQS_CI") != "" && !testing.Short() {
		n = cmp.Or(*seeds, 500)
	}
	tally := make(map[string]int)
	for seed := *firstSeed; seed < *firstSeed+n; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, seed)
				if !strings.Contains(*kinds, string(w.kind)) {
					t.SkipNow()
				}
				w.run()
				w.check()
				w.publish()
				for situation := range w.met {
					tally[situation]++
				}
				if t.Failed() && *printRecord {
					t.Log("\n" + strings.Join(w.events, "\n"))
				}
			})
		})
	}
	if *printTally {
		for _, situation := range slices.Sorted(maps.Keys(tally)) {
			fmt.Printf("%6d %s\n", tally[situation], situation)
		}
	}
}

// dice draws values. Each goroutine needs its own.
type dice struct{ *rand.Rand }

func newDice(seed, stream uint64) dice { return dice{rand.New(rand.NewPCG(seed, stream))} }

func (d dice) oneIn(n int) bool { return d.IntN(n) == 0 }

// between draws whole milliseconds. Each order of magnitude is equally likely, and so is each end.
func (d dice) between(least, most time.Duration) time.Duration {
	x := min(max(d.Float64()*1.2-0.1, 0), 1)
	return time.Duration(float64(least) * math.Pow(float64(max(least, most))/float64(least), x)).Round(time.Millisecond)
}

// upTo draws a time from a millisecond. Half of the times are long enough to meet each other.
func (d dice) upTo(most time.Duration) time.Duration {
	if d.oneIn(2) {
		return d.between(time.Millisecond, most)
	}
	return d.moment(most) + time.Millisecond
}

// moment draws whole milliseconds evenly.
func (d dice) moment(most time.Duration) time.Duration {
	return time.Duration(d.Float64() * float64(most)).Truncate(time.Millisecond)
}

func pick[T any](d dice, values ...T) T { return values[d.IntN(len(values))] }

// sleep waits for d, and returns false if done is closed first.
func sleep(done <-chan struct{}, d time.Duration) bool { return work(done, nil, d) }
