package pubsub_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

func TestDeprecatedFieldsOfAConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, dead := newQueue(t, memsqs.Config{}), newQueue(t, memsqs.Config{})
		send(t, q, "a", "hangs")
		j := newJournal()
		c := &pubsub.Consumer{
			Queue: &tap{Receiver: q, onReceive: func(in memsqs.ReceiveInput) error {
				if in.MaxMessages > 2 || *in.WaitTime > 3*time.Second {
					j.add("receives %d for %v", in.MaxMessages, *in.WaitTime)
				}
				return nil
			}},
			DeadLetter: dead, MaxMessages: 2, WaitTime: 3 * time.Second, MaxVisibility: 100 * time.Second,
			Hooks: pubsub.Hooks{Failed: func(m memsqs.Message, err error, _ time.Duration) { j.add("failed %s: %v", m.Body, err) }},
			Handler: func(ctx context.Context, m memsqs.Message) error {
				if m.Body == "a" {
					return pubsub.Permanent(errThrottled)
				} else if m.ReceiveCount == 1 {
					return hang(ctx)
				}
				return nil
			},
		}
		runFor(t, c, time.Hour)
		require.Equal(t, []string{"0 failed a: throttled", "100 failed hangs: context canceled"}, j.lines)
		require.Equal(t, []string{"a"}, bodies(dead))

		c.MaxVisibility = -1
		require.ErrorContains(t, c.Run(t.Context()), "MaxVisibility is -1ns")
		c.WaitTime = time.Minute
		require.ErrorContains(t, c.Run(t.Context()), "WaitTime is 1m0s")
		c.MaxMessages = 11
		require.ErrorContains(t, c.Run(t.Context()), "MaxMessages is 11")
	})
}

func TestFillCalls(t *testing.T) {
	inner := newFIFOQueue(t, memsqs.Config{})
	q := &flaky{Sender: inner, fault: ofBody("m8", errThrottled, 1)}
	_, err := (&pubsub.Publisher{Queue: q, FillCalls: true, Backoff: pubsub.Constant(0)}).PublishAll(t.Context(), inGroup("g", numbered(12)...))
	require.NoError(t, err)
	require.Equal(t, []int{10, 3}, q.sizes())
	require.Equal(t, append(numbered(8), "m9", "m8", "m10", "m11"), bodies(inner))
}

func TestDeprecatedBatchReadsTheIndexesOfABatchError(t *testing.T) {
	second := &memsqs.BatchError{Failed: map[int]error{1: errThrottled}}
	wrapped := fmt.Errorf("forwarding: %w", second)
	for name, tt := range map[string]struct{ result, first, second error }{
		"success":              {nil, nil, nil},
		"a plain error":        {errThrottled, errThrottled, errThrottled},
		"a BatchError":         {second, nil, errThrottled},
		"a wrapped BatchError": {wrapped, wrapped, wrapped},
		"an empty BatchError":  {new(memsqs.BatchError), nil, nil},
		"a nil BatchError":     {(*memsqs.BatchError)(nil), nil, nil},
		"FailOnly":             {pubsub.FailOnly(second.Failed), nil, errThrottled},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				handler := pubsub.Batch(2, time.Hour, func(context.Context, []memsqs.Message) error { return tt.result })
				first := make(chan error, 1)
				go func() { first <- handler(t.Context(), memsqs.Message{}) }()
				synctest.Wait()
				require.Equal(t, tt.second, handler(t.Context(), memsqs.Message{}))
				require.Equal(t, tt.first, <-first)
			})
		})
	}
}
