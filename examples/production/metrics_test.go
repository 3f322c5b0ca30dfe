package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	sdk "go.opentelemetry.io/otel/sdk/metric"

	"github.com/memsqs/memsqs/pubsub"
)

func TestBucketsCoverTheSlowestQueue(t *testing.T) {
	view := durationView(withDefaults(queueList{
		{name: "slow", consumer: pubsub.Consumer{HandlerTimeout: time.Hour}},
		{name: "quick", consumer: pubsub.Consumer{HandlerTimeout: time.Second}},
	}))
	stream, applies := view(sdk.Instrument{Name: "messaging.process.duration"})
	require.True(t, applies)
	buckets := stream.Aggregation.(sdk.AggregationExplicitBucketHistogram).Boundaries
	require.IsIncreasing(t, buckets)
	require.Greater(t, buckets[len(buckets)-1], time.Hour.Seconds())
	require.Less(t, len(buckets), 40, "each bucket is a series in Prometheus")
}
