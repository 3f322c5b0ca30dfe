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
