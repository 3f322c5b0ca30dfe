package pubsub_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

func TestHandlerTimeoutIsTheDeadlineOfTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, timeout := range []time.Duration{time.Millisecond, time.Second, 5 * time.Hour} {
			for _, visibility := range []time.Duration{0, 5 * time.Minute} {
				q := newQueue(t, memsqs.Config{})
				send(t, q, "a")
				began := time.Now()
				var handlers context.Context
				c := &pubsub.Consumer{Queue: q, HandlerTimeout: timeout, VisibilityTimeout: visibility, Handler: func(ctx context.Context, _ memsqs.Message) error {
					handlers = ctx
					<-ctx.Done()
					return nil
				}}
				require.NoError(t, c.Drain(t.Context()))
				require.Equal(t, timeout, time.Since(began))
				deadline, _ := handlers.Deadline()
				require.Equal(t, timeout, deadline.Sub(began))
				require.Equal(t, context.DeadlineExceeded, handlers.Err())
				require.Equal(t, context.DeadlineExceeded, context.Cause(handlers))
			}
		}
	})
}

func TestDeadlineDoesNotMoveInABatch(t *testing.T) {
	for own, want := range map[time.Duration][]string{
		5 * time.Second:  {"5 begins", "5 ends"},
		30 * time.Second: {"10 begins", "20 ends"}, // with the whole HandlerTimeout
	} {
		synctest.Test(t, func(t *testing.T) {
			q := newQueue(t, memsqs.Config{})
			send(t, q, "a")
			j := newJournal()
			batch := pubsub.InBatches(10, time.Hour, func(ctx context.Context, _ []memsqs.Message) error {
				j.add("begins")
				<-ctx.Done()
				j.add("ends")
				return nil
			})
			runFor(t, &pubsub.Consumer{Queue: q, HandlerTimeout: 10 * time.Second, Handler: func(ctx context.Context, m memsqs.Message) error {
				limited, cancel := context.WithTimeout(ctx, own)
				defer cancel()
				err := batch(limited, m)
				deadline, _ := ctx.Deadline()
				require.Equal(t, 10*time.Second, deadline.Sub(j.start))
				return err
			}}, time.Minute)
			require.Equal(t, want, j.lines)
			require.EqualValues(t, 1, q.Stats().Deleted)
		})
	}
}

func TestHandlerKnowsItsQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, _ := withDeadLetters(t, 1)
		send(t, q, "a", "b")
		name := pubsub.QueueOf(t.Context()).Name()
		require.Empty(t, name)
		runFor(t, &pubsub.Consumer{Queue: q, Handler: pubsub.InBatches(2, time.Second, func(ctx context.Context, _ []memsqs.Message) error {
			name = pubsub.QueueOf(ctx).Name()
			return nil
		})}, time.Minute)
		require.Equal(t, "jobs", name)
	})
}
