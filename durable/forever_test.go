package durable

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

const tenYears = 10 * 365 * day

func TestForeverSurvivesARestartTenYearsLater(t *testing.T) {
	for _, name := range []string{"jobs", "jobs.fifo"} {
		synctest.Test(t, func(t *testing.T) {
			var log logBuffer
			path, opts := newPath(t), Options{noSync: true, Logger: log.logger()}
			open := func(path string) (s *Store, q, dead memsqs.AnyQueue) {
				s = openStore(t, path, opts)
				dead = openIn(t, s, memsqs.Config{Name: "dead-" + name, Retention: memsqs.Forever})
				q = openIn(t, s, memsqs.Config{Name: name, Retention: memsqs.Forever, DeadLetterQueue: dead, MaxReceiveCount: 3})
				return s, q, dead
			}
			s, q, _ := open(path)
			send(t, q, "dead", "in-flight")
			require.NoError(t, q.MoveToDeadLetterQueue(t.Context(), receive(t, q)[0].ReceiptHandle, nil, nil))
			send(t, q, "waiting")
			crashed := crash(t, path)
			require.NoError(t, s.Close())

			time.Sleep(tenYears)
			for _, path := range []string{path, crashed} {
				_, q, dead := open(path)
				require.Equal(t, tenYears, q.Stats().OldestAge)
				_, err := dead.Redrive(t.Context(), nil, 0)
				require.NoError(t, err)
				var handled []string
				c := pubsub.Consumer{Queue: q, Concurrency: 1, Handler: func(_ context.Context, m memsqs.Message) error {
					handled = append(handled, m.Body)
					return nil
				}}
				require.NoError(t, c.Drain(t.Context()))
				require.ElementsMatch(t, []string{"dead", "in-flight", "waiting"}, handled)
			}
			require.Empty(t, log.String())
		})
	}
}

func TestStartWithoutForeverDestroysNothing(t *testing.T) {
	path, clock := newPath(t), memsqs.NewManualClock(sampleTime)
	for i, retention := range []time.Duration{memsqs.Forever, 0, memsqs.Forever} {
		s := openStore(t, path, Options{noSync: true})
		q := openIn(t, s, memsqs.Config{Name: "jobs", Clock: clock, Retention: retention})
		if i == 0 {
			send(t, q, "a")
		}
		require.Equal(t, retention == memsqs.Forever, q.Stats().Messages == 1)
		require.NoError(t, s.Close())
		clock.Advance(tenYears)
	}
}

// A timerCounter is a clock that counts its timers.
type timerCounter struct {
	memsqs.ManualClock
	timers int
}

func (c *timerCounter) AfterFunc(d time.Duration, f func()) memsqs.Timer {
	c.timers++
	return c.ManualClock.AfterFunc(d, f)
}

func TestIdleQueueWithForeverSleeps(t *testing.T) {
	for _, name := range []string{"jobs", "jobs.fifo"} {
		clock := new(timerCounter)
		q := openIn(t, openStore(t, newPath(t), Options{noSync: true}), memsqs.Config{Name: name, Clock: clock, Retention: memsqs.Forever})
		send(t, q, "a")
		clock.Advance(tenYears)
		require.Less(t, clock.timers, 20)
	}
}
