package pubsub_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

func TestRunsShareTheRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a", "b", "c")
		j := newJournal()
		c := &pubsub.Consumer{Queue: q, Handler: j.sleeper(0), Rate: pubsub.Rate{Messages: 1, Per: time.Hour}}
		stop := start(t, c)
		runFor(t, c, 90*time.Minute)
		require.NoError(t, stop())
		require.Equal(t, []string{"0 begins a", "3600 begins b"}, j.lines)
	})
}

func TestRateLimitsReceives(t *testing.T) {
	for _, fifo := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var q memsqs.AnyQueue = newQueue(t, memsqs.Config{})
			if fifo {
				q = newFIFOQueue(t, memsqs.Config{})
			}
			for i := range 100 {
				if fifo {
					send(t, q, fmt.Sprint("g", i, ":m"))
				} else {
					send(t, q, "m")
				}
			}
			var mu sync.Mutex
			var begins []time.Time
			j := newJournal()
			stop := start(t, &pubsub.Consumer{
				Queue: q, Concurrency: 50, Rate: pubsub.Rate{Messages: 12, Per: time.Minute},
				Handler: func(context.Context, memsqs.Message) error {
					mu.Lock()
					defer mu.Unlock()
					begins = append(begins, time.Now())
					return nil
				},
			})
			for minute := range 5 {
				j.until(t, float64(minute)*60+59)
				require.EqualValues(t, 12*(minute+1), q.Stats().Received, "no message is received before it can start")
			}
			require.NoError(t, stop())
			for i := range begins[12:] {
				require.GreaterOrEqual(t, begins[i+12].Sub(begins[i]), time.Minute)
			}
		})
	}
}

func TestPause(t *testing.T) {
	for name, wrap := range map[string]func(*memsqs.Queue) pubsub.Receiver{
		"in process": func(q *memsqs.Queue) pubsub.Receiver { return q },
		"distant":    func(q *memsqs.Queue) pubsub.Receiver { return &tap{Receiver: q} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newQueue(t, memsqs.Config{})
				j := newJournal()
				c := &pubsub.Consumer{Queue: wrap(q), Handler: j.sleeper(time.Second)}
				c.Pause(10 * time.Second)
				send(t, q, "a")
				stop := start(t, c)
				j.until(t, 20)
				c.Pause(time.Hour)
				c.Pause(time.Second) // is shorter
				j.until(t, 30)
				send(t, q, "b")
				j.until(t, 40)
				c.Resume()
				j.until(t, 50)
				c.Resume()
				j.until(t, 60)
				send(t, q, "c")
				j.until(t, 65)
				require.Equal(t, []string{"10 begins a", "40 begins b", "60 begins c"}, j.of("begins"))
				c.Pause(time.Hour)
				began := time.Now()
				require.NoError(t, stop())
				require.LessOrEqual(t, time.Since(began), time.Second, "a pause does not hold up the end")
			})
		})
	}
}

func TestHandlerCanPauseItsConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a", "b", "c")
		j := newJournal()
		c := &pubsub.Consumer{Queue: q, Concurrency: 1}
		c.Handler = func(_ context.Context, m memsqs.Message) error {
			j.add("begins %s", m.Body)
			c.Pause(time.Minute)
			return nil
		}
		stop := start(t, c)
		j.until(t, 150)
		require.NoError(t, stop())
		require.Equal(t, []string{"0 begins a", "60 begins b", "120 begins c"}, j.of("begins"))
	})
}

func TestHookCanPauseItsConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a", "b")
		j := newJournal()
		c := &pubsub.Consumer{Queue: q, Handler: j.failing(1, errors.New("no")), Concurrency: 1}
		c.Hooks.Released = func(memsqs.Message, time.Duration) { c.Pause(time.Minute); c.Resume(); c.Pause(time.Minute) }
		stop := start(t, c)
		j.until(t, 61)
		require.NoError(t, stop())
		require.Equal(t, "0 begins a", j.lines[0])
		require.Equal(t, []string{"60 begins a"}, j.lines[2:])
	})
}
