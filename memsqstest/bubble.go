package memsqstest

import (
	"fmt"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/memsqs/memsqs/internal/fault"
)

const withoutBubble = "test it without a bubble: use memsqstest.Serve, or ConsumerOptions.Loopback"

// waitingTests has the running tests for which waitAtEnd was called, by their contexts. Package
// testing has no place for such a mark.
var waitingTests sync.Map

// waitAtEnd lets the other goroutines of a bubble finish at the end of a test. After the test, the
// bubble's clock stops, and a goroutine that still sleeps makes Go panic.
//
// Only the first call for a test counts, because its cleanup runs last.
func waitAtEnd(t testing.TB) {
	if !fault.InBubble() {
		return
	}
	if _, done := waitingTests.LoadOrStore(t.Context(), true); done {
		return
	}
	t.Cleanup(func() {
		defer waitingTests.Delete(t.Context())
		if left := waitForOthers(t.Name()); len(left) > 0 {
			// This is no failure yet: a cleanup that runs later may stop them.
			t.Logf("memsqstest: the test has ended, but %d of its goroutines do not stop. Go panics or hangs if they remain.\n"+
				"Stop the consumer when t.Context() is done. If it never stops, %s.\n%s", len(left), withoutBubble, left[0].stack)
		}
	})
}

// waitForOthers lets about an hour pass, or less if the other goroutines of the bubble end. It
// returns those that remain.
func waitForOthers(test string) []goroutine {
	for step := time.Second; ; step *= 2 {
		// synctest.Wait would hang on a goroutine that only a later cleanup can wake.
		left := otherGoroutines()
		for try := 0; try < 200 && slices.ContainsFunc(left, goroutine.stopsClock); try++ {
			for range 10 * try {
				runtime.Gosched()
			}
			left = otherGoroutines()
		}
		running := slices.ContainsFunc(left, goroutine.runs)
		if len(left) == 0 || step > time.Hour || !running && slices.ContainsFunc(left, goroutine.stopsClock) {
			return left
		}
		if running && step == time.Second { // a test that hangs never prints its log
			fmt.Fprintf(os.Stderr, "memsqstest: %s has ended, and waits for a busy goroutine. If the consumer never stops, %s.\n", test, withoutBubble)
		}
		time.Sleep(step)
	}
}

// A goroutine is an entry of a stack dump.
type goroutine struct{ state, stack string }

func (g goroutine) stopsClock() bool { return !strings.Contains(g.state, "(durable)") }

// runs reports whether g goes on by itself, rather than waiting for a lock or for the outside.
func (g goroutine) runs() bool {
	waits := func(prefix string) bool { return strings.HasPrefix(g.state, prefix) }
	return g.stopsClock() && !slices.ContainsFunc([]string{"IO wait", "syscall", "chan ", "select", "sync."}, waits)
}

var goroutineHeader = regexp.MustCompile(`^goroutine [^\[]*\[(.*), synctest bubble (\d+)`)

// otherGoroutines returns the goroutines that the test has started in the caller's bubble.
func otherGoroutines() []goroutine {
	if !fault.InBubble() {
		return nil
	}
	dump := make([]byte, 16<<10)
	for {
		if n := runtime.Stack(dump, true); n < len(dump) {
			dump = dump[:n]
			break
		}
		dump = make([]byte, 8*len(dump))
	}
	var others []goroutine
	bubble := ""
	for stack := range strings.SplitSeq(string(dump), "\n\n") {
		switch header := goroutineHeader.FindStringSubmatch(stack); {
		case header == nil:
		case bubble == "": // the caller comes first
			bubble = header[2]
		case header[2] == bubble && !strings.Contains(stack, "\ntesting/synctest.Test"):
			others = append(others, goroutine{header[1], stack})
		}
	}
	return others
}
