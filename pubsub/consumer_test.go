package pubsub_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

func TestMessagesAreHandledAndDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a", "b")
		j := newJournal()
		stop := start(t, &pubsub.Consumer{Queue: q, Handler: j.sleeper(time.Second), Hooks: j.hooks(), Concurrency: 1})
		j.until(t, 10)
		send(t, q, "c")
		j.until(t, 20)
		require.NoError(t, stop())
		require.Equal(t, []string{
			"0 received a", "0 begins a", "1 handled a",
			"1 received b", "1 begins b", "2 handled b",
			"10 received c", "10 begins c", "11 handled c",
		}, j.of("received", "begins", "handled"))
		require.Equal(t, []string{"1 deleted a", "2 deleted b", "11 deleted c"}, j.of("deleted"))
		require.Zero(t, q.Stats().Messages)
	})
}

func TestDefaultBackoffGrowsFromOneSecondToFiveMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a")
		j := newJournal()
		var waits []time.Duration
		stop := start(t, &pubsub.Consumer{Queue: q, Handler: j.failing(12, errors.New("no")), Hooks: pubsub.Hooks{
			Released: func(_ memsqs.Message, after time.Duration) { waits = append(waits, after) },
		}})
		j.until(t, 3600)
		require.NoError(t, stop())
		require.Len(t, waits, 12)
		for i, wait := range waits {
			most := min(time.Second<<i, 5*time.Minute)
			require.LessOrEqual(t, wait, most)
			require.GreaterOrEqual(t, wait, most/2)
		}
	})
}

func TestBackoffIsAtMostTwelveHours(t *testing.T) {
	for backoff, want := range map[time.Duration]string{
		100 * time.Hour: "5 released a for 11h59m45s",
		-time.Second:    "5 released a for 0s",
	} {
		synctest.Test(t, func(t *testing.T) {
			q := newQueue(t, memsqs.Config{})
			send(t, q, "a")
			j := newJournal()
			stop := start(t, &pubsub.Consumer{Queue: q, Hooks: j.hooks(), Backoff: pubsub.Constant(backoff), Handler: func(context.Context, memsqs.Message) error {
				time.Sleep(5 * time.Second)
				return errors.New("no")
			}})
			j.until(t, 8)
			require.NoError(t, stop())
			require.Equal(t, want, j.of("released")[0])
		})
	}
}

func TestPanicIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "secret")
		j := newJournal()
		cause := errors.New("nil map")
		var logged bytes.Buffer
		hooks := j.hooks()
		hooks.Handled = func(m memsqs.Message, err error, _ time.Duration) {
			if m.ReceiveCount == 1 {
				p, ok := errors.AsType[*pubsub.PanicError](err)
				require.True(t, ok)
				require.ErrorIs(t, err, cause)
				require.Contains(t, string(p.Stack), "panicWith")
			}
		}
		stop := start(t, &pubsub.Consumer{
			Queue: q, Hooks: hooks, Backoff: pubsub.Constant(time.Minute), Logger: slog.New(slog.NewTextHandler(&logged, nil)),
			Handler: func(_ context.Context, m memsqs.Message) error {
				if m.ReceiveCount == 1 {
					panicWith(cause)
				}
				return nil
			},
		})
		j.until(t, 61)
		require.NoError(t, stop())
		require.Equal(t, []string{"0 released secret for 1m0s", "60 deleted secret"}, j.of("released", "deleted"))
		require.Contains(t, logged.String(), "level=ERROR")
		require.Contains(t, logged.String(), "panicWith")
		require.NotContains(t, logged.String(), "secret", "the body is never logged")
	})
}

func panicWith(v any) { panic(v) }

// As when a handler calls the FailNow of a test.
func TestHandlerThatEndsItsGoroutineHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a", "b")
		j := newJournal()
		stop := start(t, &pubsub.Consumer{
			Queue: q, Hooks: j.hooks(), Backoff: pubsub.Constant(time.Minute), Concurrency: 1,
			Handler: func(context.Context, memsqs.Message) error { runtime.Goexit(); return nil },
		})
		j.until(t, 1)
		require.NoError(t, stop())
		require.Equal(t, []string{
			"0 failed a: pubsub: the handler has ended its goroutine", "0 failed b: pubsub: the handler has ended its goroutine",
		}, j.of("failed"))
		require.Len(t, j.of("released"), 2)
	})
}

func TestNoMoreMessagesAreReceivedThanHandlersAreFree(t *testing.T) {
	for _, fifo := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var q memsqs.AnyQueue = newQueue(t, memsqs.Config{})
			if fifo {
				q = newFIFOQueue(t, memsqs.Config{})
			}
			for i := range 40 {
				if fifo {
					send(t, q, fmt.Sprint("g", i, ":m"))
				} else {
					send(t, q, "m")
				}
			}
			var running, most, mostInFlight atomic.Int64
			j := newJournal()
			stop := start(t, &pubsub.Consumer{Queue: q, Concurrency: 12, Handler: func(context.Context, memsqs.Message) error {
				most.Store(max(most.Load(), running.Add(1)))
				mostInFlight.Store(max(mostInFlight.Load(), int64(q.Stats().InFlight)))
				time.Sleep(time.Second)
				running.Add(-1)
				return nil
			}})
			j.until(t, 3.5)
			require.Equal(t, 4, q.Stats().InFlight, "40 messages, 12 per second")
			j.until(t, 4)
			require.NoError(t, stop())
			require.EqualValues(t, 12, most.Load())
			require.LessOrEqual(t, mostInFlight.Load(), int64(24), "12 that are handled and 12 that are being deleted")
			require.EqualValues(t, 40, q.Stats().Deleted)
		})
	}
}

func TestMessagesOfAGroupAreHandledInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newFIFOQueue(t, memsqs.Config{})
		send(t, q, "g:a", "g:b", "h:x", "g:c", "h:y")
		j := newJournal()
		stop := start(t, &pubsub.Consumer{Queue: q, Handler: j.sleeper(time.Second)})
		j.until(t, 5)
		require.NoError(t, stop())
		require.ElementsMatch(t, []string{
			"0 begins g:a", "1 begins g:b", "2 begins g:c", "0 begins h:x", "1 begins h:y",
		}, j.of("begins"), "one at a time, and other groups concurrently")
	})
}

// A consumer never has a message whose group is blocked. So none of these messages can use up
// its receives before it has been handled.
func TestFailureDoesNotAffectLaterMessagesOfTheGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dead := newFIFOQueue(t, memsqs.Config{})
		q := newFIFOQueue(t, memsqs.Config{DeadLetterQueue: dead, MaxReceiveCount: 2})
		send(t, q, "g:a", "g:b", "g:c", "g:d")
		j := newJournal()
		for range 3 {
			stop := start(t, &pubsub.Consumer{Queue: q, Hooks: j.hooks(), Backoff: pubsub.Constant(time.Second), Handler: j.failing(2, errors.New("no"))})
			synctest.Wait()
			require.NoError(t, stop())
			time.Sleep(time.Second)
		}
		require.Equal(t, []string{"g:a"}, bodies(dead))
		require.Equal(t, []string{"0 failed g:a: no", "1 failed g:a: no", "1 handled g:b", "1 handled g:c", "1 handled g:d"}, j.of("failed", "handled"))
	})
}

func TestGroupsOfAStandardQueueAreHandledConcurrently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		for _, body := range []string{"a", "b", "c"} {
			_, err := q.Send(t.Context(), memsqs.SendInput{Body: body, GroupID: "tenant"})
			require.NoError(t, err)
		}
		j := newJournal()
		stop := start(t, &pubsub.Consumer{Queue: q, Handler: j.sleeper(time.Second)})
		j.until(t, 2)
		require.NoError(t, stop())
		require.ElementsMatch(t, []string{"0 begins a", "0 begins b", "0 begins c"}, j.of("begins"))
	})
}

func TestVisibilityTimeoutIsExtendedWhileAHandlerRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{VisibilityTimeout: new(time.Second)})
		send(t, q, "a")
		j := newJournal()
		stop := start(t, &pubsub.Consumer{
			Queue: &tap{Receiver: q, onChange: func(changes []memsqs.VisibilityChange) error {
				j.add("extends to %v", changes[0].Timeout)
				return nil
			}},
			Handler: j.sleeper(35 * time.Second), Hooks: j.hooks(),
		})
		j.until(t, 60)
		require.NoError(t, stop())
		require.Equal(t, []string{"10 extends to 30s", "20 extends to 30s", "30 extends to 30s"}, j.of("extends"))
		require.Equal(t, []string{"35 deleted a"}, j.of("deleted"))
		require.EqualValues(t, 1, q.Stats().Received)
	})
}

// SQS hides a message for 12 hours after its receive, and no longer.
func TestMessageIsHiddenForAtMostTwelveHours(t *testing.T) {
	for _, timeout := range []time.Duration{time.Hour, 12 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			q := newQueue(t, memsqs.Config{})
			send(t, q, "a")
			j := newJournal()
			stop := start(t, &pubsub.Consumer{Queue: q, Handler: j.waiter(nil), Hooks: j.hooks(), VisibilityTimeout: timeout, Concurrency: 1})
			j.until(t, 12*3600-11)
			require.Equal(t, 1, q.Stats().InFlight)
			j.until(t, 12*3600+1)
			require.Len(t, j.of("ended"), 1)
			require.Contains(t, j.of("ended")[0], "another receiver may have the message")
			require.Zero(t, q.Stats().Deleted, "the result of the handler has no effect")
			require.Empty(t, j.of("queueError"), "the queue was never asked for more than it grants")
			require.NoError(t, stop())
		})
	}
}

func TestHandlersContextHasTheValuesOfRunsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a")
		type key struct{}
		var handlers context.Context
		ctx, cancel := context.WithCancel(context.WithValue(t.Context(), key{}, "value"))
		c := &pubsub.Consumer{Queue: q, Handler: func(ctx context.Context, _ memsqs.Message) error {
			handlers = ctx
			require.Equal(t, "value", ctx.Value(key{}))
			cancel()
			synctest.Wait()
			return ctx.Err()
		}}
		require.NoError(t, c.Run(ctx))
		require.EqualValues(t, 1, q.Stats().Deleted, "it continued when Run stopped")
		require.Error(t, handlers.Err(), "it is done when the handler has returned")
	})
}

func TestRunCanBeCalledSeveralTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a", "b", "c")
		j := newJournal()
		c := &pubsub.Consumer{Queue: q, Handler: j.sleeper(time.Second), Concurrency: 1}
		stop, stopOther := start(t, c), start(t, c)
		j.until(t, 1.5)
		c.Pause(time.Minute) // both
		send(t, q, "d")
		j.until(t, 30)
		require.NoError(t, stop())
		require.NoError(t, stopOther())
		require.Equal(t, []string{"0 begins a", "0 begins b", "1 begins c"}, sorted(j.of("begins")))
	})
}

func TestIdleConsumerMakesOneLongPoll(t *testing.T) {
	for _, fifo := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var q memsqs.AnyQueue = newQueue(t, memsqs.Config{})
			if fifo {
				q = newFIFOQueue(t, memsqs.Config{})
			}
			for i := range 1000 {
				if fifo {
					send(t, q, fmt.Sprint("g", i, ":m"))
				} else {
					send(t, q, "m")
				}
			}
			j := newJournal()
			stop := start(t, &pubsub.Consumer{
				Queue: &tap{Receiver: q, onReceive: func(in memsqs.ReceiveInput) error {
					j.add("receives %v", *in.WaitTime)
					time.Sleep(20 * time.Millisecond)
					return nil
				}},
				Concurrency: 1000, Handler: func(context.Context, memsqs.Message) error { return nil },
			})
			j.until(t, 9)
			require.Zero(t, q.Stats().Messages)
			require.Equal(t, 1, q.Stats().Waiting)
			polls := len(j.of("receives"))
			j.until(t, 60)
			require.LessOrEqual(t, len(j.of("receives"))-polls, 3)
			require.True(t, strings.HasSuffix(j.lines[len(j.lines)-1], " 20s"))
			require.NoError(t, stop())
		})
	}
}

func TestHandlerThatRunsFarLongerThanOthersIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a", "b", "c")
		var logged bytes.Buffer
		j := newJournal()
		stop := start(t, &pubsub.Consumer{
			Queue: q, Logger: slog.New(slog.NewTextHandler(&logged, nil)), Concurrency: 5,
			Handler: func(_ context.Context, m memsqs.Message) error {
				if m.Body != "c" {
					time.Sleep(time.Hour) // hangs
				}
				return nil
			},
		})
		j.until(t, 3600)
		require.NoError(t, stop())
		first, _, _ := strings.Cut(logged.String(), "\n")
		require.Contains(t, first, "age=1m0s busy=2 of=5")
		require.Equal(t, 6, strings.Count(logged.String(), "runs for a long time"), "less and less often")
	})
}

func TestFieldsOutOfRangeAreRefused(t *testing.T) {
	q := newQueue(t, memsqs.Config{})
	h := newJournal().sleeper(0)
	for says, c := range map[string]*pubsub.Consumer{
		"no Queue":                               {Handler: h},
		"no Handler":                             {Queue: q},
		"Concurrency is -1":                      {Queue: q, Handler: h, Concurrency: -1},
		"Rate is {Messages:-1":                   {Queue: q, Handler: h, Rate: pubsub.Rate{Messages: -1}},
		"VisibilityTimeout is 30ns":              {Queue: q, Handler: h, VisibilityTimeout: 30},
		"VisibilityTimeout is -1ns":              {Queue: q, Handler: h, VisibilityTimeout: -1},
		"VisibilityTimeout is 13h0m0s":           {Queue: q, Handler: h, VisibilityTimeout: 13 * time.Hour},
		"HandlerTimeout is -1ns":                 {Queue: q, Handler: h, HandlerTimeout: -1},
		"MaxReceiveCount is -1":                  {Queue: q, Handler: h, DeadLetterQueue: q, MaxReceiveCount: -1},
		"MaxReceiveCount is 3, but there is no ": {Queue: q, Handler: h, MaxReceiveCount: 3},
		"Prefetch is -1":                         {Queue: q, Handler: h, Prefetch: -1},
		"MaxCalls is -1":                         {Queue: q, Handler: h, MaxCalls: -1},
	} {
		err := c.Run(t.Context())
		require.ErrorContains(t, err, says)
		_, refused := errors.AsType[*memsqs.Error](err)
		require.True(t, refused)
	}
	//lint:ignore SA1012 a nil context is refused
	require.ErrorIs(t, (&pubsub.Consumer{Queue: q, Handler: h}).Run(nil), memsqs.ErrInvalidParameterValue)
}
