package pubsub

import (
	"math"
	"time"
)

// An instant is a time on the monotonic clock. Zero means that there is none. A run compares many
// times for each message, and BenchmarkConsumer shows the cost of time.Time.
type instant int64

// origin is the instant of a clock's epoch. It keeps real instants far from zero.
const origin = instant(100 * 365 * 24 * time.Hour)

// A clock tells instants. It needs no lock.
type clock struct{ epoch time.Time }

func (c *clock) read() instant { return origin.add(time.Since(c.epoch)) }

// instantOf converts a result of time.Now.
func (c *clock) instantOf(t time.Time) instant { return origin.add(t.Sub(c.epoch)) }

// add does not overflow, because users write math.MaxInt64 for "forever".
func (t instant) add(d time.Duration) instant { return t + min(instant(d), math.MaxInt64-max(t, 0)) }

func (t instant) sub(u instant) time.Duration { return time.Duration(t - u) }

// earliest returns the earlier of the instants that are not zero.
func earliest(a, b instant) instant {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}
