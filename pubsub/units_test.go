package pubsub_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

func TestDurationWithoutAUnitGetsOneWarning(t *testing.T) {
	for want, c := range map[string]*pubsub.Consumer{
		"HandlerTimeout is only 30ns; add a unit, as in 30*time.Second": {HandlerTimeout: 30},

		"HandlerTimeout is only 30µs":         {HandlerTimeout: 30000},
		"Grace is only 10ns":                  {Grace: 10},
		"WaitTime is only 20ns":               {WaitTime: 20},
		"Rate.Per is only 3.6µs":              {Rate: pubsub.Rate{Messages: 100, Per: 3600}},
		"the result of Backoff is only 5ns":   {Backoff: pubsub.Constant(5)},
		"the time of RetryAfter is only 60ns": {Handler: newJournal().failing(2, pubsub.RetryAfter(60, nil))},
	} {
		t.Run(want, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q, logs := newQueue(t, memsqs.Config{}), new(logbook)
				c.Queue, c.Logger = q, logs.logger()
				if c.Handler == nil {
					c.Handler = newJournal().failing(2, errThrottled)
				}
				for range 2 {
					send(t, q, "a")
					runFor(t, c, time.Microsecond)
				}
				warnings := logs.with("add a unit")
				require.Len(t, warnings, 1)
				require.Contains(t, warnings[0], `level=WARN msg="pubsub: `+want)
			})
		})
	}
}

func TestPauseWithoutAUnitGetsOneWarning(t *testing.T) {
	for d, want := range map[time.Duration]int{60: 1, 3600: 1, -1: 0, 0: 0, time.Millisecond: 0, time.Minute: 0} {
		t.Run(d.String(), func(t *testing.T) {
			var logs logbook
			c := &pubsub.Consumer{Logger: logs.logger()} // It needs no Queue yet.
			c.Pause(d)
			c.Pause(d)
			require.Len(t, logs.lines, want)
			require.Len(t, logs.with(`level=WARN msg="pubsub: the time of Pause is only `+d.String()+"; add a unit"), want)
		})
	}
}

func TestShortDurationsWithAUnitGetNoWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, logs := newQueue(t, memsqs.Config{}), new(logbook)
		send(t, q, "a")
		c := &pubsub.Consumer{
			Queue: q, Logger: logs.logger(), Handler: newJournal().failing(5, errThrottled),
			HandlerTimeout: time.Millisecond, WaitTime: time.Millisecond, Grace: -1,
			Rate: pubsub.Rate{Messages: 1, Per: time.Second / 5000}, Backoff: pubsub.Exponential(time.Millisecond, time.Millisecond),
		}
		require.NoError(t, c.Drain(t.Context()))
		require.Empty(t, logs.with("unit"))
	})
}

func TestErrorForAShortVisibilityNamesTheUnit(t *testing.T) {
	q, h := newQueue(t, memsqs.Config{}), newJournal().sleeper(0)
	for _, c := range []*pubsub.Consumer{{Queue: q, Handler: h, VisibilityTimeout: 30}, {Queue: q, Handler: h, MaxVisibility: 30}} {
		require.ErrorContains(t, c.Run(t.Context()), "add a unit, as in 30*time.Second")
	}
	err := (&pubsub.Consumer{Queue: q, Handler: h, VisibilityTimeout: time.Second / 2}).Run(t.Context())
	require.Error(t, err)
	require.NotContains(t, err.Error(), "unit")
}
