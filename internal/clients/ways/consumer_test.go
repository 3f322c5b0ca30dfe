package ways

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

var errStock = errors.New("no stock")

func hopeless(context.Context, memsqs.Message) error { return pubsub.Permanent(errStock) }

func TestSourceIsDrained(t *testing.T) {
	onEachWay(t, func(t *testing.T, e *env) {
		q := e.create(memsqs.Config{Name: "jobs"})
		e.put(q, "a", "b", "c")
		var handled, name string
		require.NoError(t, e.drain(q, &pubsub.Consumer{Concurrency: 1, Handler: func(ctx context.Context, m memsqs.Message) error {
			handled, name = handled+m.Body, pubsub.QueueOf(ctx).Name()
			time.Sleep(time.Minute) // longer than the visibility timeout
			return nil
		}}))
		require.Equal(t, "abc", handled)
		require.Equal(t, q.Config().Name, name)
		require.Empty(t, bodies(q))
	})
}

func TestSourceTellsItsPolicy(t *testing.T) {
	onEachWay(t, func(t *testing.T, e *env) {
		dead := e.create(memsqs.Config{Name: "dead"})
		q := e.create(memsqs.Config{Name: "jobs", Retention: time.Hour, DeadLetterQueue: dead, MaxReceiveCount: 3})
		errs := map[string]error{"permanent": pubsub.Permanent(errStock), "failing": errStock, "expiring": pubsub.RetryAfter(2*time.Hour, errStock)}
		e.put(q, "permanent", "failing", "expiring")
		require.NoError(t, e.drain(q, &pubsub.Consumer{Handler: func(_ context.Context, m memsqs.Message) error { return errs[m.Body] }}))
		receives := make(map[string]string)
		for _, m := range dead.Peek(10) {
			require.Contains(t, m.Attributes[pubsub.DeadLetterReason].StringValue, "no stock", m.Body)
			receives[m.Body] += m.Attributes[pubsub.DeadLetterReceiveCount].StringValue
		}
		require.Equal(t, map[string]string{"permanent": "1", "failing": "3", "expiring": "1"}, receives)
	})
}

func TestClosedSourceEndsTheConsumer(t *testing.T) {
	onEachWay(t, func(t *testing.T, e *env) {
		q := e.create(memsqs.Config{Name: "jobs"})
		e.put(q, "a")
		err := e.drain(q, &pubsub.Consumer{Handler: func(context.Context, memsqs.Message) error { return q.Close() }})
		require.ErrorIs(t, err, memsqs.ErrClosed)
	})
}

func TestDeadLetterHasItsReasonAndItsSource(t *testing.T) {
	onEachWay(t, func(t *testing.T, e *env) {
		q, dead := e.create(memsqs.Config{Name: "jobs"}), e.create(memsqs.Config{Name: "dead"})
		e.put(q, "same", "same")
		require.NoError(t, e.drain(q, &pubsub.Consumer{DeadLetterQueue: e.sender(dead), Handler: hopeless}))
		require.Equal(t, []string{"same", "same"}, bodies(dead))
		require.Equal(t, "no stock", dead.Peek(1)[0].Attributes[pubsub.DeadLetterReason].StringValue)
		if !e.sdk { // SQS knows the source only of messages that it has moved itself
			_, err := dead.Redrive(t.Context(), nil, 0)
			require.NoError(t, err)
			require.Equal(t, []string{"same", "same"}, bodies(q))
		}
	})
}

func TestMessageStaysIfTheDeadLetterQueueIsClosed(t *testing.T) {
	onEachWay(t, func(t *testing.T, e *env) {
		q, dead := e.create(memsqs.Config{Name: "jobs"}), e.create(memsqs.Config{Name: "dead"})
		e.put(q, "a")
		c := &pubsub.Consumer{DeadLetterQueue: e.sender(dead), Handler: hopeless, Backoff: pubsub.Constant(time.Hour)}
		dead.Close()
		require.ErrorIs(t, e.drain(q, c), context.DeadlineExceeded)
		require.Equal(t, []string{"a"}, bodies(q))
	})
}
