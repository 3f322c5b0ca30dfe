package pubsub_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

func TestFIFOTopic(t *testing.T) {
	all, ann, closed, dead := newFIFOQueue(t, memsqs.Config{}), newFIFOQueue(t, memsqs.Config{}), newFIFOQueue(t, memsqs.Config{}), newFIFOQueue(t, memsqs.Config{})
	require.NoError(t, closed.Close())
	topic := pubsub.FIFOTopic{Subscriptions: []pubsub.FIFOSubscription{
		{Queue: all},
		{Queue: ann, Filter: pubsub.Filter{pubsub.DefaultPartitionKeyHeader: {pubsub.Equal("ann")}}},
		{Queue: closed, DeadLetter: dead},
		{Queue: closed, DeadLetter: dead},
	}}
	require.NoError(t, topic.PublishAll(t.Context(), append(inGroup("ann", "a"), inGroup("bob", "b")...)))
	require.Equal(t, []string{"a"}, bodies(ann))
	require.ElementsMatch(t, []string{"a", "a", "b", "b"}, bodies(dead))

	standard := newQueue(t, memsqs.Config{})
	for _, s := range []pubsub.FIFOSubscription{{Queue: standard}, {Queue: ann, DeadLetter: standard}} {
		topic.Subscriptions[3] = s
		require.ErrorIs(t, topic.Publish(t.Context(), memsqs.SendInput{Body: "c"}), memsqs.ErrNotFIFO)
	}
	require.Equal(t, []string{"a", "b"}, bodies(all))

	topic.Subscriptions = []pubsub.FIFOSubscription{{Queue: closed, DeadLetter: closed}}
	require.ErrorContains(t, topic.Publish(t.Context(), memsqs.SendInput{Body: "c"}), "dead-letter queue")
}
