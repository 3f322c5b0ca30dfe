package fault

import (
	"context"
	"sync"
	"time"
)

// A brake slows busy loops in a synctest bubble. There, calls take no time, so a loop without a
// pause would stop the clock for ever.
//
// A loop is a long run of fruitless calls with the same key, each of which starts at the very
// instant at which an earlier one ended. A program that pauses, however briefly, is never slowed.
type brake struct {
	mu       sync.Mutex // guards the fields below
	runs     map[callKey]*run
	progress int // counts the calls that were not fruitless
	sleepers map[context.Context]context.CancelFunc
}

// A callKey is equal for a call and its repetitions. It has the receipt handle or other input, so
// that thousands of handlers can each make a call at the same instant.
type callKey struct{ queue, operation, input string }

// A run is a series of fruitless calls.
type run struct {
	calls      int
	start, end time.Time
	result     string // of the latest call
	progress   int    // of the brake, at the latest call
	looped     bool   // this run or an earlier one was a loop
}

// The length from which a run is a loop. The first two are as many calls as take a fraction of a
// real second, so that a test's own loops stay exact.
const (
	directLoop  = 20_000 // calls of a queue's methods
	requestLoop = 2_000  // requests of a client
	knownLoop   = 10     // after the first loop
)

// maxRuns bounds the memory for keys.
const maxRuns = 4096

// InBubble reports whether the goroutine is in a synctest bubble, where times have no monotonic
// reading.
func InBubble() bool {
	now := time.Now()
	return now == now.Round(0)
}

// delay returns how long a call must take, which is zero unless it continues a loop. It also
// returns the result of the loop's latest call.
func (b *brake) delay(ctx context.Context, key callKey, start time.Time, loop int) (time.Duration, string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	r := b.runs[key]
	if r == nil {
		return 0, ""
	}
	if start.After(r.end) || !r.looped && r.progress != b.progress {
		r.calls = 0
	}
	if r.looped {
		loop = knownLoop
	}
	if r.calls < loop {
		return 0, ""
	}
	r.looped = true
	d := min(start.Sub(r.start)/2, time.Minute)
	if deadline, ok := ctx.Deadline(); ok && ctx.Err() == nil {
		d = min(d, time.Until(deadline)*3/4) // the call must not fail because of the brake
	}
	return max(d, time.Millisecond), r.result
}

// count notes the end of a call. An empty result means that the call was not fruitless.
func (b *brake) count(key callKey, result string) {
	if !InBubble() {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	r := b.runs[key]
	if result == "" {
		b.progress++
		if r != nil {
			r.calls = 0
		}
		return
	}
	if r == nil {
		if b.runs == nil || len(b.runs) >= maxRuns {
			b.runs = make(map[callKey]*run)
		}
		r = new(run)
		b.runs[key] = r
	}
	r.end, r.result, r.progress = time.Now(), result, b.progress
	if r.calls++; r.calls == 1 {
		r.start = r.end
	}
}

// pause waits for d, or until one of the brakes is released. It also waits if ctx was done before:
// a loop that ignores its context needs the brake most.
func pause(ctx context.Context, d time.Duration, brakes ...*brake) {
	if ctx.Err() != nil {
		ctx = context.Background()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, b := range brakes {
		b.mu.Lock()
		if b.sleepers == nil {
			b.sleepers = make(map[context.Context]context.CancelFunc)
		}
		b.sleepers[ctx] = cancel
		b.mu.Unlock()
	}
	sleep(ctx, d)
	for _, b := range brakes {
		b.mu.Lock()
		delete(b.sleepers, ctx)
		b.mu.Unlock()
	}
}

// release ends all pauses, because the next call may succeed.
func (b *brake) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, cancel := range b.sleepers {
		cancel()
	}
}
