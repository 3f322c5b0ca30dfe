package pubsub_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

func TestTopicSendsToAllSubscriptions(t *testing.T) {
	a, b, c := newQueue(t, memsqs.Config{}), newQueue(t, memsqs.Config{}), newFIFOQueue(t, memsqs.Config{})
	topic := pubsub.Topic{Subscriptions: []pubsub.Subscription{{Queue: a}, {Queue: b}, {Queue: c}}}
	require.NoError(t, topic.Publish(t.Context(), memsqs.SendInput{Body: "m0"}))
	require.NoError(t, topic.PublishAll(t.Context(), inGroup("", numbered(25)[1:]...)))
	for _, q := range []memsqs.AnyQueue{a, b, c} {
		require.Equal(t, numbered(25), bodies(q))
	}
	require.NoError(t, new(pubsub.Topic).Publish(t.Context(), memsqs.SendInput{Body: "m"}), "without subscriptions")
}

func TestSubscriptionGetsMessagesThatMatchItsFilter(t *testing.T) {
	orders, ann := newQueue(t, memsqs.Config{}), newFIFOQueue(t, memsqs.Config{})
	topic := pubsub.Topic{Subscriptions: []pubsub.Subscription{
		{Queue: orders, Filter: func(m memsqs.SendInput) bool { return m.Attributes["kind"].StringValue == "order" }},
		{Queue: ann, Filter: func(m memsqs.SendInput) bool { return m.Attributes["customer"].StringValue == "ann" }},
	}}
	in := inGroup("g", "a", "b", "c")
	in[0].Attributes = map[string]memsqs.Attribute{"kind": text("order"), "customer": text("ann")}
	in[1].Attributes = map[string]memsqs.Attribute{"kind": text("invoice"), "customer": text("ann")}
	in[2].Attributes = map[string]memsqs.Attribute{"kind": text("invoice")}
	require.NoError(t, topic.PublishAll(t.Context(), in))
	require.Equal(t, []string{"a"}, bodies(orders))
	require.Equal(t, []string{"a", "b"}, bodies(ann))
}

func TestFiltersSeeTheGroupOfTheTopic(t *testing.T) {
	standard, fifo := newQueue(t, memsqs.Config{}), newFIFOQueue(t, memsqs.Config{})
	isAnn := func(m memsqs.SendInput) bool { return m.GroupID == "ann" }
	topic := pubsub.Topic{Group: "ann", Subscriptions: []pubsub.Subscription{{Queue: standard, Filter: isAnn}, {Queue: fifo, Filter: isAnn}}}
	require.NoError(t, topic.PublishAll(t.Context(), append(inGroup("", "a"), inGroup("bob", "b")...)))
	require.Equal(t, []string{"a"}, bodies(standard))
	require.Equal(t, []string{"a"}, bodies(fifo))
}

func TestFIFOQueuesOfATopicHaveTheSameGroupsOrderAndDeduplicationIDs(t *testing.T) {
	queues := []*memsqs.FIFOQueue{newFIFOQueue(t, memsqs.Config{}), newFIFOQueue(t, memsqs.Config{})}
	topic := pubsub.Topic{Subscriptions: []pubsub.Subscription{{Queue: queues[0]}, {Queue: queues[1]}}}
	var in []memsqs.SendInput
	want := map[string][]string{"default": {"last"}}
	for i, body := range numbered(100) {
		group := fmt.Sprint("g", i%7)
		in = append(in, memsqs.SendInput{Body: body, GroupID: group})
		want[group] = append(want[group], body)
	}
	require.NoError(t, topic.PublishAll(t.Context(), in))
	require.NoError(t, topic.Publish(t.Context(), memsqs.SendInput{Body: "last"}))
	ids := make(map[string]string)
	for _, q := range queues {
		got := make(map[string][]string)
		for _, m := range q.Peek(200) {
			got[m.GroupID] = append(got[m.GroupID], m.Body)
			if ids[m.Body] == "" {
				ids[m.Body] = m.DeduplicationID
			}
			require.Equal(t, ids[m.Body], m.DeduplicationID)
		}
		require.Equal(t, want, got)
	}
}

// So the caller can publish a message again after an error.
func TestMessageThatIsPublishedAgainIsInNoFIFOQueueTwice(t *testing.T) {
	good, inner, standard := newFIFOQueue(t, memsqs.Config{}), newFIFOQueue(t, memsqs.Config{}), newQueue(t, memsqs.Config{})
	bad := &flaky{Sender: inner, fault: inCalls(fault{err: errThrottled})}
	topic := pubsub.Topic{Subscriptions: []pubsub.Subscription{{Queue: good}, {Queue: bad, Attempts: 1}, {Queue: standard}}}
	m := memsqs.SendInput{Body: "m", DeduplicationID: "d"}
	require.ErrorIs(t, topic.Publish(t.Context(), m), errThrottled)
	require.NoError(t, topic.Publish(t.Context(), m))
	require.Equal(t, []string{"m"}, bodies(good))
	require.Equal(t, []string{"m"}, bodies(inner))
	require.Equal(t, []string{"m", "m"}, bodies(standard))
}

func TestSubscriptionsDoNotAffectEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		good := newQueue(t, memsqs.Config{})
		var meanwhile [][]string
		slow := &flaky{Sender: newQueue(t, memsqs.Config{}), fault: func(int, []memsqs.SendInput) fault {
			time.Sleep(time.Hour)
			meanwhile = append(meanwhile, bodies(good))
			return fault{err: errThrottled}
		}}
		topic := pubsub.Topic{Subscriptions: []pubsub.Subscription{{Queue: slow, Attempts: 2, Backoff: pubsub.Constant(0)}, {Queue: good}}}
		began := time.Now()
		require.ErrorIs(t, topic.Publish(t.Context(), memsqs.SendInput{Body: "m"}), errThrottled)
		require.Equal(t, 2*time.Hour, time.Since(began), "Publish returns when all deliveries have ended")
		require.Equal(t, [][]string{{"m"}, {"m"}}, meanwhile)
	})
}

func TestFailedDeliveriesAreReported(t *testing.T) {
	small, closed := newQueue(t, memsqs.Config{MaxMessageSize: 1 << 10}), newQueue(t, memsqs.Config{})
	require.NoError(t, closed.Close())
	topic := pubsub.Topic{Subscriptions: []pubsub.Subscription{
		{Name: "small", Queue: small, Filter: func(m memsqs.SendInput) bool { return m.Attributes == nil }},
		{Name: "closed", Queue: closed},
		{Name: "good", Queue: newQueue(t, memsqs.Config{})},
	}}
	in := inGroup("", "skipped", "a", strings.Repeat("x", 2<<10), "b")
	in[0].Attributes = map[string]memsqs.Attribute{"skip": text("yes")}
	err := topic.PublishAll(t.Context(), in)

	failed := make(map[string]map[int]error)
	for _, err := range err.(interface{ Unwrap() []error }).Unwrap() {
		delivery, ok := errors.AsType[*pubsub.DeliveryError](err)
		require.True(t, ok)
		require.ErrorContains(t, err, delivery.Subscription)
		failed[delivery.Subscription] = failures(t, delivery)
	}
	require.Len(t, failed, 2)
	require.Len(t, failed["small"], 1)
	require.ErrorContains(t, failed["small"][2], "2048 bytes")
	require.Len(t, failed["closed"], 4)
	require.ErrorIs(t, failed["closed"][3], memsqs.ErrClosed)
	require.Equal(t, []string{"a", "b"}, bodies(small))
}

func TestTopicSendsNothingIfSomethingIsWrong(t *testing.T) {
	q := newFIFOQueue(t, memsqs.Config{})
	for says, tt := range map[string]struct {
		ctx context.Context
		s   pubsub.Subscription
		in  []memsqs.SendInput
	}{
		`subscription "mail": memsqs: missing parameter`: {t.Context(), pubsub.Subscription{Name: "mail"}, inGroup("", "a")},
		"Attempts is -1":     {t.Context(), pubsub.Subscription{Queue: q, Attempts: -1}, inGroup("", "a")},
		"the context is nil": {nil, pubsub.Subscription{Queue: q}, inGroup("", "a")},
	} {
		topic := pubsub.Topic{Subscriptions: []pubsub.Subscription{{Queue: q}, tt.s}}
		require.ErrorContains(t, topic.PublishAll(tt.ctx, tt.in), says)
		require.Empty(t, bodies(q))
	}
}

func TestConcurrentCallsHaveTheSameOrderInAllFIFOQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newFIFOQueue(t, memsqs.Config{}), newFIFOQueue(t, memsqs.Config{})
		slow := pubsub.Subscription{Queue: &flaky{Sender: b, fault: inCalls(fault{err: errThrottled})}, Backoff: pubsub.Constant(time.Minute)}
		topic := pubsub.Topic{Subscriptions: []pubsub.Subscription{{Queue: a}, slow}}
		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		errs := make(chan error)
		for i, ctx := range []context.Context{t.Context(), impatient, t.Context()} {
			go func() { errs <- topic.PublishAll(ctx, inGroup("g", fmt.Sprint(i))) }()
			synctest.Wait()
		}
		require.Equal(t, []string{"0", "1", "2"}, bodies(a), "the slow queue does not hold up the other")
		require.NoError(t, topic.PublishAll(t.Context(), inGroup("h", "other group")))
		require.ErrorIs(t, <-errs, context.DeadlineExceeded)
		require.NoError(t, errors.Join(<-errs, <-errs))
		require.Equal(t, []string{"other group", "0", "2"}, bodies(b))
	})
}

func TestGroupGoesOnOnlyAfterAMessageThatCanNeverFit(t *testing.T) {
	for size, want := range map[int][]string{101: {"a", "b"}, 100: {"a"}} {
		q := newFIFOQueue(t, memsqs.Config{Limit: &memsqs.Limit{MaxBytes: 100}})
		dead := newFIFOQueue(t, memsqs.Config{})
		topic := pubsub.Topic{Subscriptions: []pubsub.Subscription{{Queue: q, DeadLetter: dead, Attempts: 1}}}
		require.NoError(t, topic.PublishAll(t.Context(), inGroup("g", "a", strings.Repeat("x", size), "b")))
		require.Equal(t, want, bodies(q))
		require.Len(t, bodies(dead), 3-len(want))
	}
}
