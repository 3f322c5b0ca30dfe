package durable

import (
	"sync/atomic"
	"time"
)

// afterFunc is like time.AfterFunc, for a timer that Store.Close stops. A store can be closed after
// its synctest bubble has ended. The timer has then ended with the bubble, and stopping it from
// outside would crash the program.
func afterFunc(d time.Duration, f func()) (stop func()) {
	// The runtime can keep a stopped timer until it would have fired. So stop also drops f, which
	// refers to the store.
	var pending atomic.Pointer[func()]
	pending.Store(&f)
	timer := time.AfterFunc(d, func() {
		if f := pending.Load(); f != nil {
			(*f)()
		}
	})
	setInBubble := inBubble()
	return func() {
		pending.Store(nil)
		if !setInBubble || inBubble() {
			timer.Stop()
		}
	}
}

// inBubble reports whether the caller runs in a synctest bubble, where times have no monotonic
// reading.
func inBubble() bool {
	now := time.Now()
	return now == now.Round(0)
}
