package services_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/pubsub"
)

var errTooMany = errors.New("429 Too Many Requests")

func isTooMany(err error) bool { return errors.Is(err, errTooMany) }

// A limit says how many calls another service accepts.
type limit struct {
	calls         int
	per           time.Duration // any period of this length; zero limits the concurrent calls instead
	refusalsCount bool          // a refused call uses up the limit too
}

// handler returns a handler that calls a service with this limit. An accepted call takes 200 ms.
func (l limit) handler() func(context.Context, memsqs.Message) error {
	var mu sync.Mutex
	var counted []time.Time // when each call stops counting against the limit
	const callTime = 200 * time.Millisecond
	admit := func() bool {
		mu.Lock()
		defer mu.Unlock()
		for len(counted) > 0 && !counted[0].After(time.Now()) {
			counted = counted[1:]
		}
		ok := len(counted) < l.calls
		if ok || l.refusalsCount {
			counted = append(counted, time.Now().Add(max(l.per, callTime)))
		}
		return ok
	}
	return func(context.Context, memsqs.Message) error {
		if !admit() {
			return errTooMany
		}
		time.Sleep(callTime)
		return nil
	}
}

// drainThrough handles a backlog of good jobs with the first service, whose handler calls a service
// with the given limit. It returns the number of dead letters, and how long the backlog took.
func drainThrough(t *testing.T, l limit, backlog int, setUp func(*pubsub.Consumer)) (deadLetters int, took time.Duration) {
	memsqstest.Test(t, func(t *testing.T) {
		jobs, dead := inMemory(t)
		for range backlog {
			require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{}))
		}
		c := newConsumer(jobs)
		c.Handler = l.handler()
		setUp(c)
		start := time.Now()
		require.NoError(t, c.Drain(t.Context()))
		deadLetters = dead.Stats().Messages
		took = time.Since(start)
	})
	return deadLetters, took
}

func TestWaitSavesABacklogFromEachKindOfLimit(t *testing.T) {
	for name, tt := range map[string]struct {
		limit  limit
		within time.Duration
	}{
		"one call a second":    {limit{calls: 1, per: time.Second}, 20 * time.Minute},
		"two calls a second":   {limit{calls: 2, per: time.Second}, 20 * time.Minute},
		"fourteen a second":    {limit{calls: 14, per: time.Second}, 3 * time.Minute},
		"a hundred a minute":   {limit{calls: 100, per: time.Minute}, 8 * time.Minute},
		"refusals count too":   {limit{calls: 100, per: time.Minute, refusalsCount: true}, 10 * time.Minute},
		"two concurrent calls": {limit{calls: 2}, 5 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			deadLetters, took := drainThrough(t, tt.limit, 500, func(c *pubsub.Consumer) { waitWhenThrottled(c, isTooMany) })
			assert.Zero(t, deadLetters)
			assert.Less(t, took, tt.within)
		})
	}
}

func TestSettingsBelowALimitAvoidEveryRefusal(t *testing.T) {
	for name, tt := range map[string]struct {
		limit       limit
		rate        pubsub.Rate
		concurrency int
	}{
		"a rate":           {limit: limit{calls: 100, per: time.Minute}, rate: pubsub.Rate{Messages: 9, Per: 6 * time.Second}},
		"a daily quota":    {limit: limit{calls: 100, per: 24 * time.Hour}, rate: pubsub.Rate{Messages: 4, Per: time.Hour}},
		"concurrent calls": {limit: limit{calls: 2}, concurrency: 2},
	} {
		t.Run(name, func(t *testing.T) {
			drainThrough(t, tt.limit, 300, func(c *pubsub.Consumer) {
				c.Rate = tt.rate
				c.Concurrency = tt.concurrency
				c.Hooks.Handled = func(_ memsqs.Message, err error, _ time.Duration) { assert.NoError(t, err) }
			})
		})
	}
}

func TestWaitOutlastsADailyQuotaOnlyWithAPause(t *testing.T) {
	quota := limit{calls: 100, per: 24 * time.Hour}
	deadLetters, _ := drainThrough(t, quota, 250, func(c *pubsub.Consumer) { waitWhenThrottled(c, isTooMany) })
	assert.Equal(t, 150, deadLetters)

	deadLetters, _ = drainThrough(t, quota, 250, func(c *pubsub.Consumer) {
		waitWhenThrottled(c, func(err error) bool {
			c.Pause(quota.per)
			return isTooMany(err)
		})
	})
	assert.Zero(t, deadLetters)
}

func TestRestartForgetsTheCountOfARate(t *testing.T) {
	callsInADay := func(t *testing.T, rate pubsub.Rate) (calls int) {
		memsqstest.Test(t, func(t *testing.T) {
			jobs, _ := inMemory(t)
			for range 300 {
				require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{}))
			}
			for _, untilStop := range []time.Duration{90 * time.Minute, 22 * time.Hour} {
				c := newConsumer(jobs)
				c.Handler = func(context.Context, memsqs.Message) error { return nil }
				c.Rate = rate
				ctx, cancel := context.WithTimeout(t.Context(), untilStop)
				require.NoError(t, c.Run(ctx))
				cancel()
			}
			calls = 300 - jobs.Stats().Messages
		})
		return calls
	}
	assert.Equal(t, 2*95, callsInADay(t, pubsub.Rate{Messages: 95, Per: 24 * time.Hour}))
	assert.Equal(t, 89, callsInADay(t, pubsub.Rate{Messages: 1, Per: 16 * time.Minute}))
}

// The service refuses a job for five seconds. Then it accepts a call, and answers five seconds later.
func TestOnlyAHandlerTimeoutCancelsAnAcceptedCall(t *testing.T) {
	const timeout = 10 * time.Second
	acceptedCalls := func(t *testing.T, handlerTimeout time.Duration) (accepted int) {
		memsqstest.Test(t, func(t *testing.T) {
			jobs, _ := inMemory(t)
			require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{}))
			start := time.Now()
			c := newConsumer(jobs)
			c.HandlerTimeout = handlerTimeout
			c.Handler = func(ctx context.Context, _ memsqs.Message) error {
				ctx, cancel := context.WithTimeout(ctx, timeout)
				defer cancel()
				if time.Since(start) < 5*time.Second {
					return errTooMany
				}
				accepted++
				select {
				case <-time.After(timeout / 2):
					return nil
				case <-ctx.Done():
					return ctx.Err()
				}
			}
			waitWhenThrottled(c, isTooMany)
			require.NoError(t, c.Drain(t.Context()))
		})
		return accepted
	}
	assert.Equal(t, 2, acceptedCalls(t, timeout))
	assert.Equal(t, 1, acceptedCalls(t, 0), "each call has only its own timeout")
}

func TestRetryAfterLosesABacklogToALimit(t *testing.T) {
	deadLetters, _ := drainThrough(t, limit{calls: 100, per: time.Minute}, 1000, func(c *pubsub.Consumer) {
		handle := c.Handler
		c.Handler = func(ctx context.Context, m memsqs.Message) error {
			if err := handle(ctx, m); err != nil {
				return pubsub.RetryAfter(time.Minute, err)
			}
			return nil
		}
	})
	assert.GreaterOrEqual(t, deadLetters, 400)
}

func TestJobThatIsAlwaysRefusedDelaysNoOther(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		jobs, dead := inMemory(t)
		refusals := 0
		c := newConsumer(jobs)
		c.Handler = func(_ context.Context, m memsqs.Message) error {
			if m.Body == "refused" {
				refusals++
				return errTooMany
			}
			assert.Zero(t, time.Since(m.SentAt))
			return nil
		}
		waitWhenThrottled(c, isTooMany)
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { assert.NoError(t, c.Run(ctx)) })
		for body := "refused"; dead.Stats().Messages == 0; body = "good" {
			_, err := jobs.Send(ctx, memsqs.SendInput{Body: body})
			require.NoError(t, err)
			time.Sleep(time.Second)
		}
		stop()
		running.Wait()
		assert.Equal(t, 5*6, refusals, "each of the five attempts has six tries")
		assert.Equal(t, "refused", dead.Peek(1)[0].Body)
		assert.Zero(t, jobs.Stats().Messages)
	})
}

func TestShutdownEndsTheWaitOfARefusedJob(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		jobs, _ := inMemory(t)
		require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{}))
		c := newConsumer(jobs)
		c.Grace = 3 * time.Second
		c.Handler = limit{}.handler()
		waitWhenThrottled(c, isTooMany)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		require.NoError(t, c.Run(ctx))
		assert.Equal(t, time.Second+c.Grace, time.Since(start))
		assert.Equal(t, 1, jobs.Stats().Messages)
	})
}
