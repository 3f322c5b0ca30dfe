package memsqstest

import (
	"fmt"
	"os"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memsqs/memsqs/internal/fault"
)

const withoutBubble = "test it without a bubble: use memsqstest.Serve, or ConsumerOptions.Loopback"

// waitingTests has a set of logs for each running test that has called waitAtEnd, by the test's
// context. Package testing has no place for such a value.
var waitingTests sync.Map

// waitAtEnd lets the other goroutines of a bubble finish at the end of a test. After the test, the
// bubble's clock stops, and a goroutine that still sleeps makes Go panic.
//
// Only the first call for a test adds a cleanup.
func waitAtEnd(t testing.TB, logs ...*log) {
	if !fault.InBubble() {
		return
	}
	value, waits := waitingTests.LoadOrStore(t.Context(), new(sync.Map))
	all := value.(*sync.Map)
	for _, l := range logs {
		all.Store(l, true)
	}
	if waits {
		return
	}
	calls := func() (n int) {
		for l := range all.Range {
			n += l.(*log).callSummary().count
		}
		return n
	}
	cleanUpLast(t, func() {
		defer waitingTests.Delete(t.Context())
		if !fault.InBubble() {
			return // t is the test around the bubble
		}
		if left := waitForOthers(t.Name(), calls); len(left) > 0 {
			// This is no failure yet: a cleanup that runs later may stop them.
			t.Logf("memsqstest: the test has ended, but %d of its goroutines do not stop. Go panics or hangs if they remain.\n"+
				"Stop the consumer when t.Context() is done. If it never stops, %s.\n%s", len(left), withoutBubble, left[0].stack)
		}
	})
}

// cleanUpLast is t.Cleanup, but f runs after all other cleanups. Those may stop a consumer or check
// a mock, so no time must pass before them.
//
// Package testing has no call for this, so cleanUpLast reorders its private list. If t has no such
// list, f runs in the usual order.
func cleanUpLast(t testing.TB, f func()) {
	t.Cleanup(f)
	mu, cleanups := fieldOf[sync.RWMutex](t, "mu"), fieldOf[[]func()](t, "cleanups")
	if mu == nil || cleanups == nil {
		return
	}
	mu.Lock()
	defer mu.Unlock()
	if n := len(*cleanups) - 1; n > 0 {
		*cleanups = slices.Concat((*cleanups)[n:], (*cleanups)[:n])
	}
}

// fieldOf returns a field of a *testing.T, or nil unless it has one with that name and type.
func fieldOf[F any](tb testing.TB, name string) *F {
	if t, ok := tb.(*testing.T); ok {
		if f := reflect.ValueOf(t).Elem().FieldByName(name); f.IsValid() && f.Type() == reflect.TypeFor[F]() {
			return (*F)(f.Addr().UnsafePointer())
		}
	}
	return nil
}

// waitForOthers lets about an hour pass, or less if the other goroutines of the bubble end. It
// returns the remaining ones. It gives up after a minute if they keep making calls, because an hour
// of those can take long.
func waitForOthers(test string, calls func() int) []goroutine {
	before := calls()
	for step := time.Second; ; step *= 2 {
		// synctest.Wait would hang on a goroutine that only a later cleanup can wake.
		left := otherGoroutines()
		for try := 0; try < 200 && slices.ContainsFunc(left, goroutine.stopsClock); try++ {
			for range 10 * try {
				runtime.Gosched()
			}
			left = otherGoroutines()
		}
		if len(left) == 0 { // a dump can miss a goroutine that runs, but not one that waits
			synctest.Wait()
			left = otherGoroutines()
		}
		running := slices.ContainsFunc(left, goroutine.runs)
		hopeless := step > time.Hour || step > time.Minute && calls()-before > 1000
		if len(left) == 0 || hopeless || !running && slices.ContainsFunc(left, goroutine.stopsClock) {
			return left
		}
		if running && step == time.Second { // a test that hangs never prints its log
			fmt.Fprintf(os.Stderr, "memsqstest: %s has ended, and waits for a busy goroutine. If the consumer never stops, %s.\n", test, withoutBubble)
		}
		time.Sleep(step)
	}
}

// A goroutine is an entry of a stack dump.
type goroutine struct{ id, state, bubble, stack string }

func (g goroutine) stopsClock() bool { return !strings.Contains(g.state, "(durable)") }

// runs reports whether g goes on by itself, rather than waiting for something outside the bubble.
func (g goroutine) runs() bool {
	waits := func(prefix string) bool { return strings.HasPrefix(g.state, prefix) }
	return g.stopsClock() && !slices.ContainsFunc([]string{"IO wait", "chan ", "select"}, waits)
}

var (
	goroutineHeader  = regexp.MustCompile(`^goroutine (\d+)[^\[]*\[([^,\]]*)(?:.*synctest bubble (\d+))?`)
	goroutineCreator = regexp.MustCompile(`\ncreated by (\S+) in goroutine (\d+)`)
)

// otherGoroutines returns the goroutines that the test has started in the caller's bubble.
func otherGoroutines() []goroutine {
	dump := make([]byte, 16<<10)
	for {
		if n := runtime.Stack(dump, true); n < len(dump) {
			dump = dump[:n]
			break
		}
		dump = make([]byte, 8*len(dump))
	}
	var all []goroutine // the caller comes first
	inBubble := make(map[string]bool)
	for stack := range strings.SplitSeq(string(dump), "\n\n") {
		if h := goroutineHeader.FindStringSubmatch(stack); h != nil && !strings.Contains(stack, "\ntesting/synctest.Test") {
			all = append(all, goroutine{id: h[1], state: h[2], bubble: h[3], stack: stack})
			inBubble[h[1]] = h[3] != "" && h[3] == all[0].bubble
		}
	}
	return slices.DeleteFunc(all[min(1, len(all)):], func(g goroutine) bool {
		if g.bubble != "" {
			return !inBubble[g.id]
		}
		// While a goroutine helps the garbage collector, the dump omits its bubble.
		creator := goroutineCreator.FindStringSubmatch(g.stack)
		return creator == nil || strings.HasPrefix(creator[1], "runtime.") || !inBubble[creator[2]]
	})
}
