package pubsub_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

type wrappedReceiver struct{ pubsub.Receiver }

func (q wrappedReceiver) Unwrap() pubsub.Receiver { return q.Receiver }

type wrappedQueue struct{ pubsub.Queue }

func (q wrappedQueue) Unwrap() pubsub.Queue { return q.Queue }

func TestDescribeFollowsWrappers(t *testing.T) {
	q := newFIFOQueue(t, memsqs.Config{Name: "a.fifo"})
	q.Close()
	for _, way := range []any{q, struct{ *memsqs.FIFOQueue }{q}, traced{traced{q}}, wrappedReceiver{q}, wrappedQueue{q}} {
		d := pubsub.Describe(way)
		require.True(t, d.FIFO)
		require.Equal(t, "a.fifo", d.Name())
		require.NotNil(t, d.Local)
		require.ErrorIs(t, d.Err(), memsqs.ErrClosed)
	}
	circle := new(traced)
	circle.Sender = circle
	for _, opaque := range []any{struct{ pubsub.Sender }{q}, traced{}, circle} {
		d := pubsub.Describe(opaque)
		require.False(t, d.FIFO)
		require.Nil(t, d.Local)
		require.NoError(t, d.Err())
		settings, err := d.Settings(t.Context())
		require.NoError(t, err)
		require.Zero(t, settings)
	}
}

func TestSendingToANilQueue(t *testing.T) {
	var none *memsqs.FIFOQueue
	bad := memsqs.SendInput{Body: "\x00"}
	for _, q := range []pubsub.Sender{nil, none, struct{ *memsqs.Queue }{}, struct{ memsqs.AnyQueue }{}, traced{none}, (*traced)(nil)} {
		_, err := (&pubsub.Publisher{Queue: q}).Publish(t.Context(), bad)
		require.ErrorIs(t, err, memsqs.ErrMissingParameter)
		topic := pubsub.Topic{Subscriptions: []pubsub.Subscription{{Queue: q}}}
		require.ErrorIs(t, topic.Publish(t.Context(), bad), memsqs.ErrMissingParameter)
		topic.Subscriptions[0] = pubsub.Subscription{Queue: newQueue(t, memsqs.Config{}), DeadLetter: q}
		require.ErrorIs(t, topic.Publish(t.Context(), bad), memsqs.ErrInvalidMessageContents)
	}
	topic := pubsub.FIFOTopic{Subscriptions: []pubsub.FIFOSubscription{{Queue: none, DeadLetter: none}}}
	require.ErrorIs(t, topic.Publish(t.Context(), bad), memsqs.ErrMissingParameter)
}

func TestJudge(t *testing.T) {
	q, other := newQueue(t, memsqs.Config{}), errors.New("other")
	invalid := &memsqs.Error{Code: memsqs.ErrInvalidParameterValue}
	for want, errs := range map[pubsub.Verdict][]error{
		0:                 {nil},
		pubsub.TryAgain:   {other, verdict{invalid, true}, &memsqs.Error{Code: memsqs.ErrQueueFull}, &memsqs.Error{Code: memsqs.ErrTooManyInFlight}},
		pubsub.BadMessage: {invalid, verdict{invalid, false}, fmt.Errorf("schema: %w", memsqs.ErrInvalidMessageContents)},
		pubsub.Denied:     {verdict{other, false}},
		pubsub.QueueGone:  {&memsqs.Error{Code: memsqs.ErrClosed}},
	} {
		for _, err := range errs {
			require.Equal(t, want, pubsub.Describe(q).Judge(err), err)
		}
	}
	q.CloseWithError(other)
	require.Equal(t, pubsub.QueueGone, pubsub.Describe(traced{q}).Judge(other))
}

// A telling queue answers after a second, with the number of the request as its MaxReceiveCount.
type telling struct {
	requests int
	err      error
}

func (q *telling) Settings(context.Context) (pubsub.Settings, error) {
	time.Sleep(time.Second)
	q.requests++
	return pubsub.Settings{Retention: time.Minute, MaxReceiveCount: q.requests}, q.err
}

type ownRetention struct{ *telling }

func (ownRetention) Retention(context.Context) (time.Duration, error) { return time.Hour, nil }

func TestSettingsOfADistantQueueAreRemembered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := new(telling)
		d := pubsub.Describe(ownRetention{q})
		expect := func(after time.Duration, request int, failure error) {
			time.Sleep(after)
			s, err := d.Settings(t.Context())
			assert.Equal(t, failure, err)
			assert.Equal(t, pubsub.Settings{Retention: time.Hour, MaxReceiveCount: request}, s)
		}
		var all sync.WaitGroup
		for range 5 {
			all.Go(func() { expect(0, 1, nil) })
		}
		all.Wait()
		q.err = errThrottled
		expect(9*time.Minute, 1, nil)
		expect(time.Minute, 1, q.err)
		q.err = verdict{errors.New("denied"), false}
		expect(10*time.Second, 1, q.err)
		q.err = nil
		expect(9*time.Minute, 1, nil)
		expect(time.Minute, 4, nil)
	})
}

// A Consumer accepts any Receiver, so the compiler would not notice if such a struct were no AnyQueue.
func TestStructWithTwoQueuesIsInProcess(t *testing.T) {
	type wrapper struct{ memsqs.AnyQueue }
	type fixture struct{ wrapper }
	synctest.Test(t, func(t *testing.T) {
		q, dead := withDeadLetters(t, 5)
		send(t, q, "a")
		both := struct {
			*memsqs.Queue
			fixture
		}{q, fixture{wrapper{dead}}}
		runFor(t, &pubsub.Consumer{Queue: both, Handler: failWith(pubsub.Permanent(errThrottled))}, time.Hour)
		require.EqualValues(t, 1, q.Stats().Received)
		require.Equal(t, "throttled", reason(t, dead))
	})
}

// A mock embeds a nil AnyQueue, and has only the methods that a Consumer calls.
type mock struct {
	memsqs.AnyQueue
	queue  *memsqs.Queue
	config memsqs.Config
}

func newMock(t *testing.T) *mock { return &mock{queue: newQueue(t, memsqs.Config{})} }

func (*mock) FIFO() bool              { return false }
func (*mock) Err() error              { return nil }
func (m *mock) Config() memsqs.Config { return m.config }

func (m *mock) Send(ctx context.Context, in memsqs.SendInput) (memsqs.SendResult, error) {
	return m.queue.Send(ctx, in)
}

func (m *mock) Receive(ctx context.Context, in memsqs.ReceiveInput) ([]memsqs.Message, error) {
	return m.queue.Receive(ctx, in)
}

func (m *mock) DeleteBatch(ctx context.Context, handles []string) error {
	return m.queue.DeleteBatch(ctx, handles)
}

func (m *mock) ChangeVisibilityBatch(ctx context.Context, changes []memsqs.VisibilityChange) error {
	return m.queue.ChangeVisibilityBatch(ctx, changes)
}

func TestConsumerRunsOnAMockThatEmbedsANilQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, j := newMock(t), newJournal()
		send(t, q, "a")
		runFor(t, &pubsub.Consumer{Queue: q, Backoff: pubsub.Constant(time.Second), Handler: j.failing(1, errThrottled)}, time.Minute)
		require.Equal(t, []string{"0 begins a", "1 begins a"}, j.lines)
		require.Empty(t, bodies(q.queue))
	})
}

func TestMockThatEmbedsANilQueueGetsDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, plain := newMock(t), newQueue(t, memsqs.Config{})
		for q, inner := range map[pubsub.Receiver]*memsqs.Queue{source: source.queue, plain: plain} {
			dead := newMock(t)
			send(t, inner, "a")
			runFor(t, &pubsub.Consumer{Queue: q, DeadLetterQueue: dead, MaxReceiveCount: 2, Handler: failWith(errThrottled)}, time.Minute)
			require.Empty(t, bodies(inner), "%T", q)
			require.Equal(t, "throttled", reason(t, dead.queue), "%T", q)
		}
	})
}

// After the queue's own limit, a dead letter belongs in the queue's own dead-letter queue. The
// Consumer's gets it only if it is a wrapper of that queue.
func TestTwoMocksAreTwoDeadLetterQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, own, chosen := newMock(t), newMock(t), newMock(t)
		q.config = memsqs.Config{DeadLetterQueue: own, MaxReceiveCount: 2}
		send(t, q, "a")
		runFor(t, &pubsub.Consumer{Queue: q, DeadLetterQueue: chosen, Handler: failWith(errThrottled)}, time.Minute)
		require.Equal(t, []string{"a"}, bodies(own.queue))
		require.Empty(t, bodies(chosen.queue))
	})
}
