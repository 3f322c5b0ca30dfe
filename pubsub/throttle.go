package pubsub

import (
	"cmp"
	"math"
	"time"
)

// A Rate is a number of messages in a time: Rate{Messages: 100, Per: time.Minute}.
type Rate struct {
	Messages int
	Per      time.Duration // zero means a second
}

// A throttle says how many handlers Pause and Rate let start. All runs of a Consumer share it.
type throttle struct {
	pausedUntil instant
	starts      []instant // of the handlers that count for the Rate
	claimed     int       // messages that the runs have asked for, or are about to start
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
