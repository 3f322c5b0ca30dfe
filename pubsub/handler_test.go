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
			if j.add("begins %s", m.Body); m.Body == "g:a" {
				time.Sleep(time.Hour)
			}
			return nil
		}})
		j.until(t, 1000)
		require.Contains(t, reason(t, dead), "has not returned")
		send(t, q, "h:c")
		j.until(t, 4000)
		require.NoError(t, stop())
		require.Equal(t, []string{"0 begins g:a", "1000 begins h:c", "3600 begins g:b"}, j.lines)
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
