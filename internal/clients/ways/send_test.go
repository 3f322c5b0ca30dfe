package ways

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace"
	_ "modernc.org/sqlite"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/otelmemsqs"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

var large = strings.Repeat("x", 2000)

func TestPublisher(t *testing.T) {
	onEachWay(t, func(t *testing.T, e *env) {
		q := e.create(memsqs.Config{Name: "jobs", MaxMessageSize: 1024})
		p, began := pubsub.Publisher{Queue: e.sender(q), Backoff: pubsub.Constant(time.Hour)}, time.Now()
		_, err := p.PublishAll(t.Context(), messages("same", "same", large))
		var batch *memsqs.BatchError
		require.ErrorAs(t, err, &batch)
		require.Len(t, batch.Failed, 1)
		require.Equal(t, pubsub.BadMessage, pubsub.Describe(p.Queue).Judge(batch.Failed[2]))
		require.Equal(t, []string{"same", "same"}, bodies(q))

		q.Close()
		_, err = p.Publish(t.Context(), messages("a")[0])
		require.Equal(t, pubsub.QueueGone, pubsub.Describe(p.Queue).Judge(err))
		require.Less(t, time.Since(began), time.Hour, "neither error is tried again")
	})
}

func TestEqualValuesOfTwoKindsAreTwoMessages(t *testing.T) {
	onEachWay(t, func(t *testing.T, e *env) {
		q := e.create(memsqs.Config{Name: "jobs"})
		var in []memsqs.SendInput
		for _, kind := range []pubsub.Kind[int]{"paid", "shipped"} {
			m, err := kind.Message(17)
			require.NoError(t, err)
			m.GroupID = "g"
			_, err = e.sender(q).Send(t.Context(), m)
			require.NoError(t, err)
			in = append(in, m)
		}
		require.Equal(t, []string{"17", "17"}, bodies(q))
		if !e.fifo {
			return
		}
		for _, s := range []pubsub.Sender{e.sender(q), q} {
			_, err := s.SendBatch(t.Context(), in)
			require.NoError(t, err)
			require.Len(t, bodies(q), 2, "the same kind is a duplicate")
		}
		require.NoError(t, q.Configure(func(c *memsqs.Config) { c.ContentBasedDeduplication = false }))
		_, err := e.sender(q).Send(t.Context(), in[0])
		require.ErrorIs(t, err, memsqs.ErrInvalidParameterValue)
	})
}

func TestTopicDeadLettersOnlyBadMessages(t *testing.T) {
	onEachWay(t, func(t *testing.T, e *env) {
		q, dead := e.create(memsqs.Config{Name: "jobs", MaxMessageSize: 1024}), e.create(memsqs.Config{Name: "dead"})
		topic := pubsub.Topic{Subscriptions: []pubsub.Subscription{{Queue: e.sender(q), DeadLetter: e.sender(dead)}}}
		var batch *memsqs.BatchError
		require.ErrorAs(t, topic.PublishAll(t.Context(), messages(large, "a", "\x00", "a", large, "b")), &batch)
		require.Len(t, batch.Failed, 1)
		require.ErrorIs(t, batch.Failed[2], memsqs.ErrInvalidMessageContents)
		require.Equal(t, []string{"a", "a", "b"}, bodies(q))
		require.Equal(t, []string{large, large}, bodies(dead))
	})
}

// withEmptyBody returns four messages of three groups. The second has no body, and the fourth is in
// its group.
func withEmptyBody() []memsqs.SendInput {
	return []memsqs.SendInput{{Body: "a", GroupID: "1"}, {GroupID: "2"}, {Body: "b", GroupID: "3"}, {Body: "behind", GroupID: "2"}}
}

// Through the SDK, an empty body has a code of its own, or fails a whole FIFO batch (rules 11.5, 11.12).
func TestPublisherFailsOnlyTheMessageWithAnEmptyBody(t *testing.T) {
	onEachWay(t, func(t *testing.T, e *env) {
		q := e.create(memsqs.Config{Name: "jobs"})
		p, began := pubsub.Publisher{Queue: e.sender(q), Backoff: pubsub.Constant(time.Hour)}, time.Now()
		_, err := p.PublishAll(t.Context(), withEmptyBody())
		var batch *memsqs.BatchError
		require.ErrorAs(t, err, &batch)
		require.ErrorIs(t, batch.Failed[1], memsqs.ErrMissingParameter)
		require.Less(t, time.Since(began), time.Hour, "the error is not tried again")
		if e.fifo {
			require.ErrorIs(t, batch.Failed[3], pubsub.ErrHeldBack)
			require.Len(t, batch.Failed, 2)
			require.Equal(t, []string{"a", "b"}, bodies(q))
		} else {
			require.Len(t, batch.Failed, 1)
			require.Equal(t, []string{"a", "b", "behind"}, bodies(q))
		}
	})
}

func TestTopicFailsOnlyTheMessageWithAnEmptyBody(t *testing.T) {
	onEachWay(t, func(t *testing.T, e *env) {
		q, dead := e.create(memsqs.Config{Name: "jobs"}), e.create(memsqs.Config{Name: "dead"})
		topic := pubsub.Topic{Subscriptions: []pubsub.Subscription{{Queue: e.sender(q), DeadLetter: e.sender(dead)}}}
		var batch *memsqs.BatchError
		require.ErrorAs(t, topic.PublishAll(t.Context(), withEmptyBody()), &batch)
		require.Len(t, batch.Failed, 1)
		require.ErrorIs(t, batch.Failed[1], memsqs.ErrMissingParameter)
		require.Equal(t, []string{"a", "b", "behind"}, bodies(q))
		require.Empty(t, bodies(dead))
	})
}

// relay sends messages through an outbox that runs for ten seconds, with another context.
func relay(ctx context.Context, t *testing.T, q pubsub.Sender, bodies ...string) outbox.Stats {
	db, err := sql.Open("sqlite", ":memory:")
	require.NoError(t, err)
	defer db.Close()
	db.SetMaxOpenConns(1)
	box, err := outbox.New(ctx, db, outbox.Options{Queues: map[string]pubsub.Sender{"q": q}, Logger: quiet})
	require.NoError(t, err)
	for _, in := range messages(bodies...) {
		require.NoError(t, box.Send(ctx, db, "q", in))
	}
	running, stop := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- box.Run(running) }()
	defer func() { stop(); <-done }()
	time.Sleep(10 * time.Second)
	stats, err := box.Stats(ctx)
	require.NoError(t, err)
	return stats["q"]
}

func TestOutbox(t *testing.T) {
	onEachWay(t, func(t *testing.T, e *env) {
		q := e.create(memsqs.Config{Name: "jobs"})
		s, id := e.sender(q), trace.TraceID{17}
		ctx := trace.ContextWithSpanContext(t.Context(), trace.NewSpanContext(trace.SpanContextConfig{TraceID: id, SpanID: trace.SpanID{1}}))
		require.Zero(t, relay(ctx, t, s, "same", "same", "b").Waiting)
		require.Equal(t, []string{"same", "same", "b"}, bodies(q))
		carried := trace.SpanContextFromContext(otelmemsqs.Extract(t.Context(), q.Peek(1)[0].Message))
		require.Equal(t, e.telemetry, carried.TraceID() == id)

		q.Close()
		require.Equal(t, 1, relay(ctx, t, s, "a").Waiting)
	})
}

func TestNoCopyIsGivenUpBeforeTheFlush(t *testing.T) {
	onEachWay(t, func(t *testing.T, e *env) {
		if e.sdk {
			t.Skip("a message is safe when SQS answers")
		}
		disk := lateDisk{errors.New("no space left")}
		target := e.sender(e.create(memsqs.Config{Name: "target", Journals: []memsqs.Journal{disk}}))
		require.Equal(t, 1, relay(t.Context(), t, target, "a").Waiting)

		e.fifo = !e.fifo // so that the dead letter is a copy
		q := e.create(memsqs.Config{Name: "jobs", MaxMessageSize: 1024})
		topic := pubsub.Topic{Subscriptions: []pubsub.Subscription{{Queue: q, DeadLetter: target}}}
		require.ErrorIs(t, topic.PublishAll(t.Context(), messages(large)), disk.err)

		e.put(q, "a")
		require.Error(t, e.drain(q, &pubsub.Consumer{DeadLetterQueue: target, Handler: hopeless, Backoff: pubsub.Constant(time.Hour)}))
		require.Equal(t, []string{"a"}, bodies(q))
	})
}
