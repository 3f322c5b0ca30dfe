package pubsub

import (
	"cmp"
	"math"
	"time"
)

// A throttle says how many handlers Pause and Rate let start. All runs of a Consumer share it.
type throttle struct {
	pausedUntil time.Time
	starts      []time.Time // of the handlers that count for the Rate
}

func (t *throttle) paused(now time.Time) bool { return now.Before(t.pausedUntil) }

// allowance returns how many handlers can start now, and when that number grows.
func (t *throttle) allowance(rate Rate, now time.Time) (n int, more time.Time) {
	switch {
	case t.paused(now):
		return 0, t.pausedUntil
	case rate.Messages == 0:
		return math.MaxInt, time.Time{}
	}
	for ; len(t.starts) > 0; t.starts = t.starts[1:] {
		if more := t.starts[0].Add(cmp.Or(rate.Per, time.Second)); now.Before(more) {
			return rate.Messages - len(t.starts), more
		}
	}
	return rate.Messages, time.Time{}
}

// started notes that a handler starts.
func (t *throttle) started(rate Rate, now time.Time) {
	if rate.Messages > 0 {
		t.starts = append(t.starts, now)
	}
}
