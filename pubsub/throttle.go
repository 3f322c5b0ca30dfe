package pubsub

import (
	"cmp"
	"math"
	"time"
)

// A Rate is a rate limit for a [Consumer]: a number of messages per period. For example,
// Rate{Messages: 100, Per: time.Minute} lets 100 handlers start in any minute. A Rate counts
// messages, even if [InBatches] handles many of them in one call.
type Rate struct {
	Messages int
	Per      time.Duration // the length of the period; zero means one second
}

// A throttle decides how many handlers may start, given Pause and Rate. All runs of a Consumer
// share one.
type throttle struct {
	pausedUntil instant
	starts      []instant // the start times of the handlers within the Rate's current period
	claimed     int       // the part of the Rate that runs have reserved; see handlers.claim
}

func (t *throttle) paused(now instant) bool { return now < t.pausedUntil }

// allowance returns how many handlers can start now, and when that number grows.
func (t *throttle) allowance(rate Rate, now instant) (n int, more instant) {
	switch {
	case t.paused(now):
		return 0, t.pausedUntil
	case rate.Messages == 0:
		return math.MaxInt, 0
	}
	for ; len(t.starts) > 0; t.starts = t.starts[1:] {
		if more := t.starts[0].add(cmp.Or(rate.Per, time.Second)); now < more {
			return rate.Messages - len(t.starts), more
		}
	}
	return rate.Messages, 0
}

// started notes that a handler starts.
func (t *throttle) started(rate Rate, now instant) {
	if rate.Messages > 0 {
		t.starts = append(t.starts, now)
	}
}
