package durable

import (
	"sync"
	"time"
)

// slowAfter is how long a write can run before the store logs a warning.
const slowAfter = 10 * time.Second

// A watchdog calls warn once for each write that runs for slowAfter. Many writes share one timer,
// because a timer for each would add 1% to the instructions of a job.
type watchdog struct {
	warn func()

	// mu guards the fields below. Store.mu would not do, because its holder may be waiting for the
	// disk too.
	mu        sync.Mutex
	started   time.Time // when the running write began; zero if there is none
	stopTimer func()    // nil if no timer is set
}

// begin notes that a write has begun at the given time.
func (w *watchdog) begin(now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.started = now
	if w.stopTimer == nil {
		w.stopTimer = afterFunc(slowAfter, w.check)
	}
}

// end notes that the write has ended.
func (w *watchdog) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.started = time.Time{}
}

// check warns of a slow write, or sets the timer for the moment when the running write will be slow.
func (w *watchdog) check() {
	w.mu.Lock()
	w.stopTimer = nil
	running := !w.started.IsZero()
	left := slowAfter - time.Since(w.started)
	if running && left > 0 {
		w.stopTimer = afterFunc(left, w.check)
	}
	w.mu.Unlock()
	if running && left <= 0 {
		w.warn()
	}
}

// stop stops the timer, which would keep a closed store in memory. No write may be running.
func (w *watchdog) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopTimer != nil {
		w.stopTimer()
		w.stopTimer = nil
	}
}
