package ways

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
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

func TestDeadLettersOfAPolicyGoBackToTheirSources(t *testing.T) {
	onEachWay(t, func(t *testing.T, e *env) {
		dead := e.create(memsqs.Config{Name: "dead"})
		var sources []memsqs.AnyQueue
		for _, name := range []string{"a", "b"} {
			q := e.create(memsqs.Config{Name: name, DeadLetterQueue: dead, MaxReceiveCount: 2})
			in := messages(name+"1", name+"2", name+"3")
			in[2].Attributes = make(map[string]memsqs.Attribute)
			for i := range 10 {
				in[2].Attributes[fmt.Sprint("n", i)] = memsqs.Attribute{DataType: "String", StringValue: "v"}
			}
			_, err := q.SendBatch(t.Context(), in)
			require.NoError(t, err)
			require.NoError(t, e.drain(q, &pubsub.Consumer{Handler: hopeless}))
			sources = append(sources, q)
		}
		var moved int
		var err error
		if e.sdk {
			moved, err = awssqs.NewQueue(awssqstest.NewClient(e.server), dead.Config().Name).Redrive(t.Context(), nil, 0)
		} else {
			moved, err = dead.Redrive(t.Context(), nil, 0)
		}
		require.NoError(t, err)
		require.Equal(t, 6, moved)
		require.Empty(t, bodies(dead))
		require.ElementsMatch(t, []string{"a1", "a2", "a3"}, bodies(sources[0]))
		require.ElementsMatch(t, []string{"b1", "b2", "b3"}, bodies(sources[1]))
	})
}

type decoding struct{ unwrapping }

func (q decoding) Receive(ctx context.Context, in memsqs.ReceiveInput) ([]memsqs.Message, error) {
	msgs, err := q.queue.Receive(ctx, in)
	for i, m := range msgs {
		msgs[i].Body = strings.ToLower(m.Body)
		delete(m.Attributes, "encoding")
	}
	return msgs, err
}

func TestDeadLetterOfAPolicyStaysEncoded(t *testing.T) {
	onEachWay(t, func(t *testing.T, e *env) {
		dead := e.create(memsqs.Config{Name: "dead"})
		q := e.create(memsqs.Config{Name: "jobs", DeadLetterQueue: dead, MaxReceiveCount: 2})
		encoding := memsqs.Attribute{DataType: "String", StringValue: "upper"}
		_, err := q.Send(t.Context(), memsqs.SendInput{Body: "SECRET", GroupID: "g", Attributes: map[string]memsqs.Attribute{"encoding": encoding}})
		require.NoError(t, err)
		c := pubsub.Consumer{Queue: decoding{unwrapping{e.reach(q)}}, Handler: hopeless, Logger: quiet}
		require.NoError(t, c.Drain(t.Context()))
		require.Equal(t, []string{"SECRET"}, bodies(dead))
		require.Equal(t, encoding, dead.Peek(1)[0].Attributes["encoding"])
	})
}
