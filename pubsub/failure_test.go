package pubsub_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

func TestRetryAfterReplacesTheBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, _ := withDeadLetters(t, 5)
		send(t, q, "a")
		j := newJournal()
		err := fmt.Errorf("mail: %w", pubsub.RetryAfter(10*time.Minute, errThrottled))
		stop := start(t, &pubsub.Consumer{Queue: q, Handler: j.failing(1, err)})
		j.until(t, 1)
		require.True(t, q.Peek(1)[0].Retrying)
		require.Equal(t, memsqs.Failure{Error: "mail: throttled", MaxAttempts: 5}, q.Peek(1)[0].Failure)
		j.until(t, 700)
		require.NoError(t, stop())
		require.Equal(t, []string{"0 begins a", "600 begins a"}, j.lines)
		require.ErrorIs(t, err, errThrottled)
		require.ErrorContains(t, pubsub.RetryAfter(time.Minute, nil), "1m0s", "nil would delete the message")
	})
}

func TestMessageDoesNotExpireSilentlyDuringItsBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, dead := withDeadLetters(t, 25)
		run := func(q *memsqs.Queue) string {
			send(t, q, "a", "aa")
			var log strings.Builder
			runFor(t, &pubsub.Consumer{
				Queue: q, Handler: newJournal().failing(99, errThrottled), Backoff: pubsub.Exponential(time.Minute, 12*time.Hour),
				Logger: slog.New(slog.NewTextHandler(&log, nil)),
			}, 4*24*time.Hour-time.Millisecond)
			return log.String()
		}
		require.Equal(t, 1, strings.Count(run(q), "give it a longer retention"))
		require.Len(t, bodies(dead), 2)
		require.Equal(t, text("pubsub: the message would expire before its next attempt: throttled"), dead.Peek(1)[0].Attributes[pubsub.DeadLetterReason])
		require.Contains(t, run(newQueue(t, memsqs.Config{})), `level=ERROR msg="pubsub: the message will expire`)
	})
}

func TestInterruptedLastAttemptHasAReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, dead := withDeadLetters(t, 1)
		send(t, q, "a")
		runFor(t, &pubsub.Consumer{Queue: q, Handler: newJournal().waiter(context.Canceled)}, time.Second)
		require.Equal(t, "pubsub: the consumer stops: context canceled", reason(t, dead))
	})
}

func TestReceivesInAnotherQueueAreNoAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, inProcess := range []bool{true, false} {
			slow, dead := withDeadLetters(t, 3)
			q := newQueue(t, memsqs.Config{Name: "first", DeadLetterQueue: slow, MaxReceiveCount: 2})
			send(t, q, "a")
			j := newJournal()
			c := &pubsub.Consumer{Queue: q, Handler: j.failing(99, errThrottled)}
			runFor(t, c, time.Hour)
			if c.Queue, c.DeadLetterQueue, c.MaxReceiveCount = slow, dead, 3; !inProcess {
				c.Queue = &tap{Receiver: slow}
			}
			runFor(t, c, time.Hour)
			require.Len(t, j.lines, 2+3, "rule 15.14")
			require.Equal(t, "throttled", reason(t, dead))
		}
	})
}

func TestQueueThatAllowsFewerAttemptsThanTheConsumerGetsAReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, dead := withDeadLetters(t, 2)
		send(t, q, "a")
		runFor(t, &pubsub.Consumer{Queue: q, DeadLetterQueue: newQueue(t, memsqs.Config{}), MaxReceiveCount: 5, Handler: newJournal().failing(99, errThrottled)}, time.Hour)
		require.Equal(t, "throttled", reason(t, dead))
	})
}

// A secretive queue does not tell its retention, as without a permission.
type secretive struct {
	pubsub.Receiver
	asked int
}

func (q *secretive) Retention(context.Context) (time.Duration, error) {
	q.asked++
	return 0, verdict{errors.New("access denied"), false}
}

func TestConsumerWorksWithoutKnowingTheRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner := newQueue(t, memsqs.Config{})
		send(t, inner, "a")
		q, j := &secretive{Receiver: inner}, newJournal()
		runFor(t, &pubsub.Consumer{Queue: q, Handler: j.failing(5, errThrottled), Hooks: j.hooks(), Backoff: pubsub.Constant(time.Minute)}, time.Hour)
		require.Equal(t, []string{"300 deleted a"}, j.of("deleted", "queueError"))
		require.Equal(t, 1, q.asked)
	})
}

// A withPolicy is a distant queue that tells its redrive policy.
type withPolicy struct {
	pubsub.Receiver
	settings pubsub.Settings
}

func (q withPolicy) Settings(context.Context) (pubsub.Settings, error) { return q.settings, nil }

func (q withPolicy) Receive(ctx context.Context, in memsqs.ReceiveInput) ([]memsqs.Message, error) {
	msgs, err := q.Receiver.Receive(ctx, in)
	for _, m := range msgs {
		in.Copies <- m
	}
	return msgs, err
}

func TestCopyNeverBypassesTheDeadLetterQueueOfTheConsumer(t *testing.T) {
	for same, want := range map[bool]string{true: "throttled", false: ""} {
		synctest.Test(t, func(t *testing.T) {
			q, dead := withDeadLetters(t, 2)
			send(t, q, "a")
			wrapper := &flaky{Sender: dead}
			if !same {
				wrapper.Sender = newQueue(t, memsqs.Config{Name: "other"})
			}
			runFor(t, &pubsub.Consumer{
				Queue:           withPolicy{q, pubsub.Settings{DeadLetterQueue: dead, MaxReceiveCount: 2}},
				DeadLetterQueue: openFlaky{wrapper}, Handler: newJournal().failing(9, errThrottled),
			}, time.Minute)
			require.Equal(t, want, reason(t, dead))
			require.Equal(t, same, len(wrapper.calls) > 0)
		})
	}
}

func TestDistantPolicyDoesNotCountReceivesInAnotherQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow, dead := withDeadLetters(t, 3)
		q := newQueue(t, memsqs.Config{Name: "first", DeadLetterQueue: slow, MaxReceiveCount: 2})
		send(t, q, "a")
		for range 3 {
			receive(t, q, 0)
		}
		j := newJournal()
		runFor(t, &pubsub.Consumer{Queue: withPolicy{slow, pubsub.Settings{DeadLetterQueue: dead, MaxReceiveCount: 3}}, Handler: j.failing(9, errThrottled)}, time.Hour)
		require.Len(t, j.lines, 3)
	})
}

// A brokenError panics when a nil pointer to it is unwrapped.
type brokenError struct{ error }

func (e *brokenError) Unwrap() error { return e.error }

func TestIsPermanentAgreesWithTheConsumer(t *testing.T) {
	permanent, later := pubsub.Permanent(errThrottled), pubsub.RetryAfter(time.Hour, errThrottled)
	for name, tt := range map[string]struct {
		err  error
		want bool
	}{
		"nil":                  {nil, false},
		"ordinary":             {errThrottled, false},
		"Permanent":            {permanent, true},
		"RetryAfter":           {later, false},
		"wrapped":              {fmt.Errorf("mail: %w", permanent), true},
		"only its text":        {fmt.Errorf("mail: %v", permanent), false},
		"around RetryAfter":    {pubsub.Permanent(later), true},
		"inside RetryAfter":    {pubsub.RetryAfter(time.Hour, permanent), false},
		"joined":               {errors.Join(errThrottled, permanent), true},
		"before RetryAfter":    {errors.Join(permanent, later), true},
		"after RetryAfter":     {errors.Join(later, permanent), false},
		"in a panic":           {&pubsub.PanicError{Value: permanent}, true},
		"around a nil pointer": {pubsub.Permanent((*brokenError)(nil)), false},
		"a nil pointer":        {(*brokenError)(nil), false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q, dead := withDeadLetters(t, 5)
				send(t, q, "a")
				runFor(t, &pubsub.Consumer{Queue: q, Handler: newJournal().failing(1, tt.err)}, time.Millisecond)
				require.Equal(t, tt.want, dead.Stats().Messages == 1)
				require.Equal(t, tt.want, pubsub.IsPermanent(tt.err))
			})
		})
	}
}
