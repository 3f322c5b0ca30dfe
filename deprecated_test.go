package memsqs_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

func TestDeprecatedDeadLetter(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.FIFOConfig) queue) {
		dead := newQ(memsqs.Config{})
		q := newQ(memsqs.Config{VisibilityTimeout: seconds(0), DeadLetter: &memsqs.FIFODeadLetter{Queue: dead, MaxReceiveCount: 1}})
		send(t, q, "a")
		receiveAll(t, q, "a")
		receiveNone(t, q)
		receiveAll(t, dead, "a")

		q.Config().DeadLetter.MaxReceiveCount = 9 // of a copy
		for i, step := range []struct {
			change func(*memsqs.Config)
			count  int
		}{
			{func(c *memsqs.Config) { c.Delay = time.Second }, 1},
			{func(c *memsqs.Config) { c.DeadLetter.MaxReceiveCount = 5 }, 5},
			{func(c *memsqs.Config) { c.MaxReceiveCount = 6 }, 6},
			{func(c *memsqs.Config) { *c = memsqs.Config{DeadLetter: new(*c.DeadLetter)} }, 6},
			{func(c *memsqs.Config) { c.DeadLetter = nil }, 0},
			{func(c *memsqs.Config) { c.DeadLetter = &memsqs.DeadLetter{Queue: dead, MaxReceiveCount: 2} }, 2},
			{func(c *memsqs.Config) { c.DeadLetterQueue, c.MaxReceiveCount = nil, 0 }, 0},
		} {
			configure(t, q, step.change)
			c := q.Config()
			require.Equal(t, step.count, c.MaxReceiveCount, "step %d", i)
			if step.count == 0 {
				require.True(t, c.DeadLetter == nil && c.DeadLetterQueue == nil, "step %d", i)
			} else {
				require.True(t, c.DeadLetterQueue == dead && *c.DeadLetter == memsqs.DeadLetter{Queue: dead, MaxReceiveCount: step.count}, "step %d", i)
			}
		}
		requireRefused(t, q.Configure(func(c *memsqs.Config) { c.DeadLetter = new(memsqs.DeadLetter) }), memsqs.ErrInvalidAttributeValue, "nil")
	})
}

func TestDeprecatedDeduplicationWindow(t *testing.T) {
	for _, window := range []time.Duration{time.Second, time.Hour} {
		runInBubble(t, window.String(), func(t *testing.T) {
			q := newFIFOQueue(t, memsqs.FIFOConfig{DeduplicationWindow: window})
			time.Sleep(window / 2)
			in := memsqs.SendInput{Body: "a", GroupID: "g", DeduplicationID: "d"}
			first := sendInput(t, q, in)
			time.Sleep(window - 1)
			require.Equal(t, first, sendInput(t, q, in))
			require.Equal(t, 1, q.Stats().Deduplications)
			time.Sleep(time.Nanosecond)
			configure(t, q, func(c *memsqs.Config) { c.DeduplicationWindow *= 2 }) // too late for this id
			require.Zero(t, q.Stats().Deduplications)
			require.NotEqual(t, first, sendInput(t, q, in))
		})
	}
	_, err := memsqs.NewFIFOQueue(memsqs.Config{DeduplicationWindow: -1})
	requireRefused(t, err, memsqs.ErrInvalidConfig, "positive")
	_, err = memsqs.NewQueue(memsqs.Config{DeduplicationWindow: time.Minute})
	requireRefused(t, err, memsqs.ErrInvalidConfig, "FIFO")
	_, err = memsqs.NewFIFOQueue(memsqs.Config{DeduplicationWindow: time.Hour, Journals: []memsqs.Journal{new(memoryStore)}})
	requireRefused(t, err, memsqs.ErrInvalidConfig, "durable")
}

func TestDeprecatedClosedAndOverLimit(t *testing.T) {
	q := newQueue(t, memsqs.Config{MaxInFlight: 1})
	send(t, q, "a")
	receiveOne(t, q)
	_, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
	require.ErrorIs(t, err, memsqs.ErrOverLimit)
	require.False(t, q.Closed())
	q.Close()
	require.True(t, q.Closed())
}
