package pubsub_test

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

func TestConsumerRelabelsOnlyASourceThatNamesItsQueue(t *testing.T) {
	for source, wantType := range map[string]string{"orders": "String.parent", "other": "String"} {
		synctest.Test(t, func(t *testing.T) {
			dead := newQueue(t, memsqs.Config{})
			q := newQueue(t, memsqs.Config{Name: "orders", DeadLetterQueue: dead, MaxReceiveCount: 1})
			_, err := q.Send(t.Context(), memsqs.SendInput{Body: "x", Attributes: map[string]memsqs.Attribute{pubsub.DeadLetterSource: text(source)}})
			require.NoError(t, err)
			var handled, received memsqs.Message
			c := pubsub.Consumer{
				Queue:   q,
				Handler: func(_ context.Context, m memsqs.Message) error { handled = m; return io.EOF },
				Hooks:   pubsub.Hooks{Received: func(msgs []memsqs.Message, _ time.Duration) { received = msgs[0] }},
			}
			require.NoError(t, c.Drain(t.Context()))
			require.Equal(t, memsqs.Attribute{DataType: wantType, StringValue: source}, handled.Attributes[pubsub.DeadLetterSource])
			require.Equal(t, text(source), received.Attributes[pubsub.DeadLetterSource], "a hook or a wrapper can keep the map")
			require.Equal(t, text(source), dead.Peek(1)[0].Attributes[pubsub.DeadLetterSource], "the next dead letter")
		})
	}
}

func TestTopicRelabelsTheSourceOfADeadLetter(t *testing.T) {
	standard, fifo := newQueue(t, memsqs.Config{}), newFIFOQueue(t, memsqs.Config{})
	topic := pubsub.Topic{Subscriptions: []pubsub.Subscription{{Queue: standard}, {Queue: fifo}}}
	attributes := map[string]memsqs.Attribute{pubsub.DeadLetterSource: text("orders")}
	require.NoError(t, topic.Publish(t.Context(), memsqs.SendInput{Body: "x", Attributes: attributes}))
	for _, q := range []memsqs.AnyQueue{standard, fifo} {
		require.Equal(t, memsqs.Attribute{DataType: "String.parent", StringValue: "orders"}, q.Peek(1)[0].Attributes[pubsub.DeadLetterSource])
	}
	require.Equal(t, text("orders"), attributes[pubsub.DeadLetterSource], "the caller's map")
}
