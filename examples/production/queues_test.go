package main

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/pubsub"
)

func TestUnknownQueueHasNoSender(t *testing.T) {
	require.PanicsWithValue(t, `there is no queue "josb"; add it to the list in jobs.go`, func() {
		newQueues().sender("josb")
	})
}

func TestAllConsumersShareOneGracePeriod(t *testing.T) {
	captureLog(t)
	memsqstest.Test(t, func(t *testing.T) {
		hang := func(ctx context.Context, _ memsqs.Message) error {
			<-ctx.Done()
			return ctx.Err()
		}
		queues := withDefaults(queueList{
			{name: "a", consumer: pubsub.Consumer{Handler: hang}},
			{name: "b", consumer: pubsub.Consumer{Handler: hang}},
		})
		openStore(t, t.TempDir(), queues)
		for _, q := range queues {
			require.NoError(t, mailJob.Send(t.Context(), q.sender, Mail{}))
		}
		signal := time.Now().Add(time.Second)
		ctx, cancel := context.WithDeadline(t.Context(), signal)
		defer cancel()
		require.NoError(t, queues.consume(ctx))
		require.Equal(t, jobGrace, time.Since(signal).Round(time.Second))
	})
}
