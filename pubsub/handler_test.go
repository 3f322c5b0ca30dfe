package pubsub_test

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

func TestMessageOfAHandlerThatIgnoresItsTimeoutGoesToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a")
		j := newJournal()
		stop := start(t, &pubsub.Consumer{Queue: q, Handler: j.sleeper(200 * time.Second), HandlerTimeout: 70 * time.Second})
		j.until(t, 100) // the Consumer has received it again
		runFor(t, &pubsub.Consumer{Queue: q, Handler: j.sleeper(0)}, 90*time.Second)
		require.NoError(t, stop())
		require.Len(t, j.of("begins"), 2)
		require.EqualValues(t, 1, q.Stats().Deleted)
	})
}

func TestHandlerThatHangsBlocksOnlyItselfAndItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dead := newFIFOQueue(t, memsqs.Config{})
		q := newFIFOQueue(t, memsqs.Config{DeadLetterQueue: dead, MaxReceiveCount: 3})
		send(t, q, "g:a", "g:b")
		j := newJournal()
		stop := start(t, &pubsub.Consumer{Queue: q, Concurrency: 2, HandlerTimeout: time.Second, Handler: func(_ context.Context, m memsqs.Message) error {
			if j.add("begins %s", m.Body); m.Body == "g:a" && m.ReceiveCount == 1 {
				time.Sleep(time.Hour)
			}
			return nil
		}})
		j.until(t, 1000)
		send(t, q, "h:c")
		j.until(t, 4000)
		require.NoError(t, stop())
		require.Equal(t, []string{"0 begins g:a", "1000 begins h:c", "3600 begins g:a", "3600 begins g:b"}, j.lines)
		require.Empty(t, bodies(dead))
		require.EqualValues(t, 4, q.Stats().Received, "the stall costs one attempt")
	})
}

func TestNilPointerAsAnErrorFailsOnlyItsMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, err := range []error{(*memsqs.BatchError)(nil), (*memsqs.Error)(nil), (*pubsub.PanicError)(nil)} {
			for _, handler := range []func(context.Context, memsqs.Message) error{
				newJournal().failing(1, err),
				newJournal().failing(1, pubsub.RetryAfter(time.Second, err)),
				func(context.Context, memsqs.Message) error { panic(err) },
			} {
				q, dead := withDeadLetters(t, 1)
				send(t, q, "a")
				require.NoError(t, (&pubsub.Consumer{Queue: q, Handler: handler}).Drain(t.Context()))
				require.NotEmpty(t, reason(t, dead))
			}
		}
	})
}

// That is what t.Fatal does in a hook.
func TestHookThatEndsItsGoroutineDoesNotBlockTheStop(t *testing.T) {
	for name, hooks := range map[string]pubsub.Hooks{
		"Received":     {Received: func([]memsqs.Message, time.Duration) { runtime.Goexit() }},
		"Handled":      {Handled: func(memsqs.Message, error, time.Duration) { runtime.Goexit() }},
		"Released":     {Released: func(memsqs.Message, time.Duration) { runtime.Goexit() }},
		"DeadLettered": {DeadLettered: func(memsqs.Message, error) { runtime.Goexit() }},
		"Deleted":      {Deleted: func(memsqs.Message) { runtime.Goexit() }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q, _ := withDeadLetters(t, 2)
				send(t, q, "a", "b")
				j := newJournal()
				runFor(t, &pubsub.Consumer{Queue: q, Hooks: hooks, Handler: j.failing(2, errThrottled)}, 4*time.Second)
				require.LessOrEqual(t, time.Since(j.start), 30*time.Second)
			})
		})
	}
}

func TestMessageOfAStalledHandlerDoesNotLeaveSilently(t *testing.T) {
	for name, tt := range map[string]struct {
		attempts        int
		retention, want time.Duration
	}{
		"its only attempt":     {1, 0, 25 * time.Second},
		"the end of 12 hours":  {2, 0, 12*time.Hour + 15*time.Second},
		"the end of retention": {5, time.Hour, time.Hour - time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dead := newQueue(t, memsqs.Config{})
				q := newQueue(t, memsqs.Config{DeadLetterQueue: dead, MaxReceiveCount: tt.attempts, Retention: tt.retention})
				send(t, q, "a")
				j := newJournal()
				stop := start(t, &pubsub.Consumer{Queue: q, HandlerTimeout: time.Second, Handler: j.sleeper(13 * time.Hour)})
				j.until(t, tt.want.Seconds()-1)
				require.Empty(t, bodies(dead))
				j.until(t, tt.want.Seconds())
				require.Contains(t, reason(t, dead), "has not returned")
				require.NoError(t, stop())
			})
		})
	}
}

func TestStallCostsOneAttemptIfThePolicyIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, dead := withDeadLetters(t, 2)
		send(t, q, "a")
		runFor(t, &pubsub.Consumer{Queue: &tap{Receiver: q}, HandlerTimeout: time.Second, Handler: func(_ context.Context, m memsqs.Message) error {
			if m.ReceiveCount == 1 {
				time.Sleep(10 * time.Minute)
			}
			return nil
		}}, time.Hour)
		require.Empty(t, bodies(dead))
		require.EqualValues(t, 1, q.Stats().Deleted)
	})
}

func TestHandlerCannotChangeItsDeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, dead := withDeadLetters(t, 1)
		sent := map[string]memsqs.Attribute{"kind": text("charge"), "key": {DataType: "Binary", BinaryValue: []byte("k")}}
		_, err := q.Send(t.Context(), memsqs.SendInput{Body: "a", Attributes: sent})
		require.NoError(t, err)
		runFor(t, &pubsub.Consumer{Queue: q, Handler: func(_ context.Context, m memsqs.Message) error {
			clear(m.Attributes["key"].BinaryValue)
			clear(m.Attributes)
			return errThrottled
		}}, time.Minute)
		require.Subset(t, dead.Peek(1)[0].Attributes, sent)
	})
}
