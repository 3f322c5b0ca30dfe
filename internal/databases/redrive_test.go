package databases

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"io"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

// A shop has queues on SQS that share one dead-letter queue. All their handlers use one name for Once.
type shop struct {
	env
	box     *outbox.Box
	queues  map[string]*awssqs.Queue
	effects map[string]int // by queue
}

// inShop runs a test with one job in the queue "events". As a dead letter, it has ten attributes.
func inShop(t *testing.T, test func(*shop)) {
	memsqstest.Test(t, func(t *testing.T) {
		s := &shop{env: open(t, "sqlite", ":memory:"), queues: make(map[string]*awssqs.Queue), effects: make(map[string]int)}
		s.db.SetMaxOpenConns(1)
		all := []memsqs.AnyQueue{memsqstest.NewQueue(t, memsqs.Config{Name: "dead"})}
		for _, name := range []string{"events", "billing", "shipping"} {
			all = append(all, memsqstest.NewQueue(t, memsqs.Config{Name: name, DeadLetterQueue: all[0], MaxReceiveCount: 5}))
		}
		client, senders := awssqstest.ClientOf(t, all...), make(queues)
		for _, q := range all {
			name := q.Config().Name
			s.queues[name] = awssqs.NewQueue(client, name)
			senders[name] = s.queues[name]
		}
		s.box = s.boxWith(outbox.Options{Queues: senders})

		in := memsqs.SendInput{Body: "order 17", Attributes: make(map[string]memsqs.Attribute)}
		for i := range 8 {
			in.Attributes[fmt.Sprint("a", i)] = text("x")
		}
		require.NoError(t, s.box.Send(ctx, s.db, "events", in))
		s.relay()
		test(s)
	})
}

func (s *shop) relay() {
	stop := s.run(s.box)
	s.awaitRows(0)
	stop()
}

func (s *shop) drain(queue string, handler func(context.Context, memsqs.Message) error) {
	c := pubsub.Consumer{Queue: s.queues[queue], Handler: handler, Concurrency: 1, Logger: slog.New(slog.DiscardHandler)}
	require.NoError(s, c.Drain(ctx))
}

func (s *shop) once(ctx context.Context, m memsqs.Message) error {
	return s.box.Once("h", func(ctx context.Context, _ *sql.Tx, _ memsqs.Message) error {
		s.effects[pubsub.QueueOf(ctx).Name()]++
		return nil
	})(ctx, m)
}

func (s *shop) onceAndFail(ctx context.Context, m memsqs.Message) error {
	return cmp.Or(s.once(ctx, m), reject(ctx, m))
}

func reject(context.Context, memsqs.Message) error { return pubsub.Permanent(io.EOF) }

// forward sends m to both subscribers, outside Once.
func (s *shop) forward(ctx context.Context, m memsqs.Message) error {
	for _, name := range []string{"billing", "shipping"} {
		publisher := pubsub.Publisher{Queue: s.queues[name]}
		if _, err := publisher.Publish(ctx, memsqs.SendInput{Body: m.Body, Attributes: m.Attributes}); err != nil {
			return err
		}
	}
	return nil
}

// publish is like forward, but uses a Topic.
func (s *shop) publish(ctx context.Context, m memsqs.Message) error {
	topic := pubsub.Topic{Subscriptions: []pubsub.Subscription{{Queue: s.queues["billing"]}, {Queue: s.queues["shipping"]}}}
	return topic.Publish(ctx, memsqs.SendInput{Body: m.Body, Attributes: m.Attributes})
}

func TestRedrivenJobTakesEffectInEachSubscriber(t *testing.T) {
	for _, target := range []string{"events", "the source"} {
		for _, failures := range []int{1, 2} {
			for _, way := range []func(*shop, context.Context, memsqs.Message) error{(*shop).forward, (*shop).publish} {
				inShop(t, func(s *shop) {
					for range failures {
						s.drain("events", s.onceAndFail)
						require.Equal(s, 1, must(s.queues["dead"].Redrive(ctx, s.queues[target], 0)))
					}
					s.drain("events", func(ctx context.Context, m memsqs.Message) error { return way(s, ctx, m) })
					s.drain("billing", s.once)
					s.drain("shipping", s.once)
					require.Equal(s, map[string]int{"events": 1, "billing": 1, "shipping": 1}, s.effects, "to %s, %d times", target, failures)
				})
			}
		}
	}
}

func TestRedrivenJobThatIsForwardedWithoutAConsumer(t *testing.T) {
	inShop(t, func(s *shop) {
		s.drain("events", reject)
		must(s.queues["dead"].Redrive(ctx, s.queues["events"], 0))
		require.NoError(s, s.forward(ctx, must(s.queues["events"].Receive(ctx, memsqs.ReceiveInput{}))[0]))
		s.drain("billing", s.once)
		s.drain("shipping", s.once)
		require.Equal(s, map[string]int{"billing": 1, "shipping": 1}, s.effects)
	})
}

func TestForwardedJobIsADeadLetterOfItsSubscriber(t *testing.T) {
	inShop(t, func(s *shop) {
		s.drain("events", s.onceAndFail)
		must(s.queues["dead"].Redrive(ctx, s.queues["events"], 0))
		s.drain("events", s.forward)
		s.drain("billing", s.onceAndFail)
		s.drain("shipping", reject)
		var sources []memsqs.Attribute
		s.drain("dead", func(ctx context.Context, m memsqs.Message) error {
			sources = append(sources, m.Attributes[pubsub.DeadLetterSource])
			return s.once(ctx, m)
		})
		require.Equal(s, []memsqs.Attribute{text("billing"), text("shipping")}, sources)
		require.Equal(s, map[string]int{"events": 1, "billing": 1, "dead": 1}, s.effects)
	})
}

func TestPublishedDeadLetterTakesEffectInEachSubscriber(t *testing.T) {
	inShop(t, func(s *shop) {
		s.drain("events", s.onceAndFail)
		s.drain("dead", s.publish)
		s.drain("billing", reject)
		s.drain("dead", s.publish) // shipping has the job twice
		s.drain("shipping", s.once)
		s.drain("billing", s.once)
		require.Equal(s, map[string]int{"events": 1, "billing": 1, "shipping": 1}, s.effects)
	})
}
