package services_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/pubsub"
)

func TestReceiveLoopRetriesAFailedMessage(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		q.Put("order 17")
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		start := time.Now()
		err := receiveLoop(ctx, q, func(_ context.Context, m memsqs.Message) error {
			if m.ReceiveCount == 1 {
				return errors.New("down")
			}
			stop()
			return nil
		})
		require.ErrorIs(t, err, context.Canceled)
		assert.Equal(t, 30*time.Second, time.Since(start))
		assert.Zero(t, q.Stats().Messages)
	})
}

func TestReceiveLoopEndsWhenItsQueueCloses(t *testing.T) {
	q := newFIFOQueue(t)
	require.NoError(t, mailJob.Send(t.Context(), q, Mail{}, pubsub.WithGroup("ann")))
	err := receiveLoop(t.Context(), q, func(context.Context, memsqs.Message) error { return q.Close() })
	assert.ErrorIs(t, err, memsqs.ErrClosed)
}

// receiveOne returns a queue and its only message, which is in flight.
func receiveOne(t *testing.T) (*memsqstest.Queue, memsqs.Message) {
	q := memsqstest.NewQueue(t, memsqs.Config{})
	q.Put("order 17")
	msgs, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
	require.NoError(t, err)
	return q, msgs[0]
}

func TestHeartbeatKeepsASlowMessageHidden(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		q, m := receiveOne(t)
		require.NoError(t, withHeartbeat(t.Context(), q, m, func(ctx context.Context) error {
			time.Sleep(time.Hour)
			return ctx.Err()
		}))
		assert.Zero(t, q.Stats().Returned)
	})
}

func TestHeartbeatOutlastsAFailureAndAShutdown(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		q, m := receiveOne(t)
		q.Fail(1, "ChangeMessageVisibility", memsqstest.Code("InternalError"))
		ctx, stop := context.WithCancel(t.Context())
		stop()
		require.NoError(t, withHeartbeat(ctx, q, m, func(context.Context) error {
			time.Sleep(time.Minute)
			return nil
		}))
		assert.Zero(t, q.Stats().Returned)
	})
}

func TestRetryLaterHidesTheMessageWithItsError(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		q, m := receiveOne(t)
		require.NoError(t, retryLater(t.Context(), q, m, errors.New("down")))
		state := q.Peek(1)[0]
		assert.Equal(t, time.Minute, time.Until(state.InvisibleUntil))
		assert.Equal(t, "down", state.Failure.Error)
	})
}

func Example_deduplication() {
	fifo, err := memsqs.NewFIFOQueue(memsqs.Config{})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(sendTwice(context.Background(), fifo))
	// Output:
	// 1
	// <nil>
}
