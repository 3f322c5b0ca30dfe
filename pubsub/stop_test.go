package pubsub_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

func TestGraceIsHowLongHandlersCanContinue(t *testing.T) {
	for name, tt := range map[string]struct {
		grace, takes time.Duration
		want         []string
	}{
		"in time":  {0, 20 * time.Second, []string{"20 handled a", "20 deleted a"}},
		"too long": {0, time.Hour, []string{"21 interrupted a: pubsub: the consumer stops", "21 failed a: interrupted", "21 released a for 0s"}},
		"no grace": {-1, time.Hour, []string{"1 interrupted a: pubsub: the consumer stops", "1 failed a: interrupted", "1 released a for 0s"}},
		"longer":   {time.Minute, 40 * time.Second, []string{"40 handled a", "40 deleted a"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newQueue(t, memsqs.Config{})
				send(t, q, "a")
				j := newJournal()
				stop := start(t, &pubsub.Consumer{Queue: q, Hooks: j.hooks(), Grace: tt.grace, Handler: func(ctx context.Context, m memsqs.Message) error {
					select {
					case <-time.After(tt.takes):
						return nil
					case <-ctx.Done():
						j.add("interrupted %s: %v", m.Body, context.Cause(ctx))
						return errors.New("interrupted")
					}
				}})
				j.until(t, 1)
				require.NoError(t, stop())
				require.Equal(t, tt.want, j.lines[1:])
			})
		})
	}
}

func TestRunWaitsForHandlersThatIgnoreTheirContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a")
		j := newJournal()
		stop := start(t, &pubsub.Consumer{Queue: q, Handler: j.sleeper(10 * time.Minute), Hooks: j.hooks()})
		j.until(t, 1)
		require.NoError(t, stop())
		require.Equal(t, []string{"600 deleted a"}, j.of("deleted"))
		require.EqualValues(t, 1, q.Stats().Received, "and extends their visibility timeouts")
	})
}

// Each message can be received only once here. So a message that was given back unhandled, or whose
// receive was cancelled, would become a dead letter.
func TestStopLosesNoMessage(t *testing.T) {
	for _, fifo := range []bool{false, true} {
		for _, latency := range []time.Duration{0, time.Millisecond, 50 * time.Millisecond} {
			synctest.Test(t, func(t *testing.T) {
				var q, dead memsqs.AnyQueue = newQueue(t, memsqs.Config{}), newQueue(t, memsqs.Config{})
				if fifo {
					q, dead = newFIFOQueue(t, memsqs.Config{}), newFIFOQueue(t, memsqs.Config{})
				}
				require.NoError(t, q.Configure(func(cfg *memsqs.Config) {
					cfg.DeadLetterQueue, cfg.MaxReceiveCount = dead, 1
				}))
				var handled atomic.Int64
				c := &pubsub.Consumer{Queue: q, Concurrency: 5, Handler: func(context.Context, memsqs.Message) error {
					time.Sleep(3 * time.Millisecond)
					handled.Add(1)
					return nil
				}}
				if latency > 0 {
					c.Queue = &distant{q, latency, latency}
				}
				for i := range trials(100, 1000) {
					for g := range 3 {
						if fifo {
							send(t, q, fmt.Sprint("g", g, ":m"))
						} else {
							send(t, q, "m")
						}
					}
					stop := start(t, c)
					time.Sleep(time.Duration(i%100) * (100*time.Microsecond + latency/20))
					require.NoError(t, stop())
				}
				c.Queue = q
				require.NoError(t, c.Drain(t.Context()))
				require.Zero(t, dead.Stats().Messages)
				require.EqualValues(t, 3*trials(100, 1000), handled.Load())
			})
		}
	}
}

func TestStoppedRunReceivesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		stop := start(t, &pubsub.Consumer{Queue: q, Handler: newJournal().sleeper(0)})
		time.Sleep(2 * time.Second)
		began := time.Now()
		require.NoError(t, stop())
		require.Zero(t, time.Since(began), "a long poll does not hold it up")
		send(t, q, "a")

		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		c := &pubsub.Consumer{Queue: q, Handler: newJournal().sleeper(0)}
		for range 100 {
			require.NoError(t, c.Run(ctx))
			require.ErrorIs(t, c.Drain(ctx), context.Canceled)
		}
		require.Zero(t, q.Stats().Received)
	})
}

// onEachBacklog runs test on several kinds of queue, each with the given number of messages. It
// repeats the test, because the order of goroutines varies.
func onEachBacklog(t *testing.T, messages int, test func(t *testing.T, q memsqs.AnyQueue, c *pubsub.Consumer)) {
	for _, kind := range []string{"standard", "FIFO", "wrapped"} {
		t.Run(kind, func(t *testing.T) {
			for range 20 {
				synctest.Test(t, func(t *testing.T) {
					var q memsqs.AnyQueue = newQueue(t, memsqs.Config{})
					if kind == "FIFO" {
						q = newFIFOQueue(t, memsqs.Config{ContentBasedDeduplication: true})
					}
					for _, body := range numbered(messages) {
						_, err := q.Send(t.Context(), memsqs.SendInput{Body: body, GroupID: body})
						require.NoError(t, err)
					}
					c := &pubsub.Consumer{Queue: q}
					if kind == "wrapped" {
						c.Queue = wrappedReceiver{q}
					}
					test(t, q, c)
				})
			}
		})
	}
}

func TestNoReceiveStartsAfterAHandlerHasCancelled(t *testing.T) {
	onEachBacklog(t, 10, func(t *testing.T, q memsqs.AnyQueue, c *pubsub.Consumer) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		c.Concurrency = 1
		c.Handler = func(context.Context, memsqs.Message) error {
			time.Sleep(time.Minute)
			cancel()
			return nil
		}
		require.NoError(t, c.Run(ctx))
		require.EqualValues(t, 1, q.Stats().Received)
		require.EqualValues(t, 1, q.Stats().Deleted)
	})
}

// The handler wrongly uses the context of Run, so each job that it gets after the deadline fails.
func TestNoReceiveStartsAfterTheDeadline(t *testing.T) {
	onEachBacklog(t, 50, func(t *testing.T, q memsqs.AnyQueue, c *pubsub.Consumer) {
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		c.Concurrency = 1
		c.Handler = func(context.Context, memsqs.Message) error { return hang(ctx) }
		require.NoError(t, c.Run(ctx))
		require.EqualValues(t, 1, q.Stats().Received)
	})
}

// From a FIFO queue, the second call is the first of several that would fill one receive.
func TestNoReceiveStartsAfterAHookHasCancelled(t *testing.T) {
	for _, last := range []int64{1, 2} {
		t.Run(fmt.Sprint("in call ", last), func(t *testing.T) {
			onEachBacklog(t, 30, func(t *testing.T, q memsqs.AnyQueue, c *pubsub.Consumer) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				var calls atomic.Int64
				c.Handler = newJournal().sleeper(time.Second)
				c.Hooks.Received = func([]memsqs.Message, time.Duration) {
					if calls.Add(1) == last {
						cancel()
					}
				}
				require.NoError(t, c.Run(ctx))
				require.Equal(t, last, calls.Load())
				require.Equal(t, q.Stats().Received, q.Stats().Deleted, "the messages of the last call are handled")
			})
		})
	}
}

func TestDrainReturnsTheErrorIfItsLastHandlerCancels(t *testing.T) {
	onEachBacklog(t, 1, func(t *testing.T, q memsqs.AnyQueue, c *pubsub.Consumer) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		c.Handler = func(context.Context, memsqs.Message) error {
			time.Sleep(time.Second)
			cancel()
			return nil
		}
		require.ErrorIs(t, c.Drain(ctx), context.Canceled)
		require.Empty(t, bodies(q))
	})
}

func TestQueueThatRefusesCallsEndsRun(t *testing.T) {
	t.Run("closed", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			q := newFIFOQueue(t, memsqs.Config{})
			send(t, q, "g:a", "g:b")
			j := newJournal()
			ended := make(chan error, 1)
			c := &pubsub.Consumer{Queue: q, Hooks: j.hooks(), Handler: func(ctx context.Context, m memsqs.Message) error {
				<-ctx.Done()
				require.ErrorIs(t, context.Cause(ctx), pubsub.ErrLeaseLost)
				require.ErrorIs(t, context.Cause(ctx), memsqs.ErrClosed)
				time.Sleep(time.Second)
				return nil
			}}
			go func() { ended <- c.Run(t.Context()) }()
			j.until(t, 5)
			require.NoError(t, q.Close())
			require.ErrorIs(t, <-ended, memsqs.ErrClosed)
			require.Equal(t, []string{"5 queueError memsqs: queue is closed", "6 handled g:a"}, j.of("queueError", "handled"))
		})
	})
	t.Run("outside of its bubble", func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		synctest.Test(t, func(t *testing.T) {
			err := (&pubsub.Consumer{Queue: q, Handler: newJournal().sleeper(0)}).Run(t.Context())
			require.ErrorContains(t, err, "synctest bubble")
		})
	})
	t.Run("deletes", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			q := newQueue(t, memsqs.Config{})
			send(t, q, "a")
			gone := &memsqs.Error{Code: memsqs.ErrClosed}
			began := time.Now()
			err := (&pubsub.Consumer{
				Queue:   &tap{Receiver: q, onDelete: func([]string) error { return gone }},
				Handler: newJournal().sleeper(time.Second),
			}).Run(t.Context())
			require.ErrorIs(t, err, gone)
			require.Equal(t, time.Second, time.Since(began))
		})
	})
}

func TestStopDoesNotWaitForAFullDeadLetterQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, dead := newQueue(t, memsqs.Config{}), newFIFOQueue(t, memsqs.Config{Limit: &memsqs.Limit{MaxMessages: 1, Wait: true}})
		send(t, q, "a")
		send(t, dead, "g:full")
		j := newJournal()
		runFor(t, &pubsub.Consumer{Queue: q, DeadLetterQueue: dead, MaxReceiveCount: 1, Grace: time.Second, VisibilityTimeout: time.Hour, Handler: j.failing(1, errThrottled)}, time.Second)
		require.Equal(t, 5*time.Second, time.Since(j.start))
		require.Equal(t, []string{"a"}, bodies(q))
	})
}

func TestDuplicatesDoNotProlongTheStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := memsqs.NewManualClock(time.Now())
		q := newQueue(t, memsqs.Config{Clock: clock})
		send(t, q, "a")
		j := newJournal()
		stop := start(t, &pubsub.Consumer{Queue: q, Grace: time.Second, Hooks: j.hooks(), Handler: j.waiter(errThrottled)})
		for i := range 9 {
			j.until(t, float64(2*i)) // a poll that ends empty is followed by a pause
			clock.Advance(30 * time.Second)
		}
		j.until(t, 18)
		require.GreaterOrEqual(t, len(j.of("received")), 9)
		require.NoError(t, stop())
		require.LessOrEqual(t, time.Since(j.start), (18+1+6)*time.Second)
	})
}

func TestStopDuringAPauseTriesTheMessageOfAStalledHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, _ := withDeadLetters(t, 2)
		send(t, q, "a")
		j := newJournal()
		c := &pubsub.Consumer{Queue: q, Concurrency: 1, HandlerTimeout: time.Second, Handler: j.sleeper(2 * time.Minute)}
		time.AfterFunc(40*time.Second, func() { c.Pause(time.Hour) })
		stop := start(t, c)
		j.until(t, 1)
		runFor(t, c, time.Minute)
		require.NoError(t, stop())
		require.Equal(t, []string{"0 begins a", "120 begins a"}, j.lines)
	})
}

// Each message expires in flight, so the queue hands out the next one of the group.
func TestMessagesOfOneGroupDoNotProlongTheStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newFIFOQueue(t, memsqs.Config{Retention: time.Minute})
		go func() {
			for _, body := range numbered(11) {
				send(t, q, "g:"+body)
				time.Sleep(61 * time.Second)
			}
		}()
		var times []time.Duration
		c := &pubsub.Consumer{Queue: q, VisibilityTimeout: 12 * time.Hour, Grace: -1, Handler: func(ctx context.Context, _ memsqs.Message) error {
			began := time.Now()
			<-ctx.Done()
			times = append(times, time.Since(began))
			return ctx.Err()
		}}
		runFor(t, c, time.Hour)
		require.Equal(t, append([]time.Duration{time.Hour}, slices.Repeat([]time.Duration{time.Second / 10}, 10)...), times)
	})
}
