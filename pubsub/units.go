package pubsub

import (
	"context"
	"fmt"
	"log/slog"
	"time"
)

// A positive duration below these limits is probably a number without a unit, such as 30 or 5000.
const (
	leastTimeout = time.Millisecond

	// leastInterval is lower, because a Rate's period or a random backoff can be very short.
	leastInterval = 10 * time.Microsecond
)

func lacksUnit(d, least time.Duration) bool { return 0 < d && d < least }

// unitAdvice returns the advice to add a unit, for a log line or an error. The result is empty
// unless 0 < d < least.
func unitAdvice(d, least time.Duration) string {
	if !lacksUnit(d, least) {
		return ""
	}
	return fmt.Sprintf("; add a unit, as in %d*time.Second", d)
}

// warnOfUnit warns that the named duration probably lacks a unit, if 0 < d < least. It warns only
// once for each name. The caller must not hold the Consumer's lock.
func (w *warnings) warnOfUnit(r *reporter, name string, d, least time.Duration) {
	advice := unitAdvice(d, least)
	if advice == "" {
		return
	}
	if w.firstUnitWarning(name) {
		r.log(slog.LevelWarn, fmt.Sprintf("%s is only %v%s", name, d, advice), nil)
	}
}

// firstUnitWarning records a warning about the named duration, and reports whether it is the first.
func (w *warnings) firstUnitWarning(name string) bool {
	w.unitsMu.Lock()
	defer w.unitsMu.Unlock()
	if w.units[name] {
		return false
	}
	if w.units == nil {
		w.units = make(map[string]bool)
	}
	w.units[name] = true
	return true
}

// warnOfUnits warns of durations in c that are valid, but so short that they probably lack a unit.
func (c *Consumer) warnOfUnits(ctx context.Context) {
	r := c.newReporter(ctx)
	c.warned.warnOfUnit(r, "HandlerTimeout", c.HandlerTimeout, leastTimeout)
	c.warned.warnOfUnit(r, "Grace", c.Grace, leastTimeout)
	c.warned.warnOfUnit(r, "WaitTime", c.WaitTime, leastTimeout)
	c.warned.warnOfUnit(r, "Rate.Per", c.Rate.Per, leastInterval)
}
