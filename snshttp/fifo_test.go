package snshttp_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

func ordered(body string) []string {
	return message(body, "MessageGroupId", "g", "MessageDeduplicationId", body)
}

func TestFIFOTopicNeedsIDs(t *testing.T) {
	c := newTopic(t, "t.fifo")
	c.subscribe("q.fifo")
	c.refused("MessageGroupId parameter is required", "PublishBatch", batch(ordered("a"), message("b"))...)
	c.refused("ContentBasedDeduplication", "Publish", message("a", "MessageGroupId", "g")...)
	c.refused("The MessageDeduplicationId parameter can only", "Publish", ordered("a b")...)
	c.refused("The MessageGroupId parameter can only", "Publish", append(ordered("a"), "MessageGroupId", "a b")...)
	c.call("Publish", ordered("c")...)
	m := c.Queue("q.fifo").Peek(1)[0]
	assert.Equal(t, []string{"c", "g", "c"}, []string{m.Body, m.GroupID, m.DeduplicationID})
}

func TestAllQueuesHaveOneOrder(t *testing.T) {
	c := newTopic(t, "t.fifo")
	queues := []string{"a.fifo", "b.fifo", "c"}
	for _, q := range queues {
		c.subscribe(q)
	}
	numbers := make([]string, 300)
	var wg sync.WaitGroup
	for i := range numbers {
		wg.Go(func() { numbers[i] = c.call("Publish", ordered(fmt.Sprint(i))...).get("SequenceNumber") })
	}
	wg.Wait()
	var want []string
	for _, number := range slices.Sorted(slices.Values(numbers)) {
		want = append(want, fmt.Sprint(slices.Index(numbers, number)))
	}
	for _, q := range queues {
		assert.Equal(t, want, c.bodies(q))
	}
}

// The queue is a standard one, so only the topic can drop duplicates.
func TestDeduplicationAtTheTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTopic(t, "t.fifo", "ContentBasedDeduplication", "true")
		c.subscribe("q")
		publish := func(group string) string {
			r := c.call("Publish", message("a", "MessageGroupId", group)...)
			return r.get("MessageId") + r.get("SequenceNumber")
		}
		first := publish("g")
		time.Sleep(5*time.Minute - time.Nanosecond)
		assert.Equal(t, first, publish("h"))
		time.Sleep(time.Nanosecond)
		second := publish("g")
		assert.NotEqual(t, first, second)
		c.call("PublishBatch", batch(ordered("b"), ordered("b"))...)
		assert.Equal(t, []string{"a", "a", "b"}, c.bodies("q"))

		c.call("DeleteTopic")
		c.topic("t.fifo", "ContentBasedDeduplication", "true")
		assert.NotEqual(t, second, publish("g"))
		c.call("SetTopicAttributes", "AttributeName", "FifoThroughputScope", "AttributeValue", "MessageGroup")
		first = publish("g")
		assert.NotEqual(t, first, publish("h"))
		assert.Equal(t, first, publish("g"))
	})
}

func TestFailedPublishIsNotOvertaken(t *testing.T) {
	c := newTopic(t, "t.fifo")
	flaky := memsqstest.NewFIFOQueue(t, memsqs.Config{Name: "flaky.fifo"})
	require.NoError(t, c.Add(flaky))
	c.subscribe("flaky.fifo")
	c.subscribe("q")
	flaky.Fail(2, "SendMessage", memsqstest.Code("InternalError"))
	c.refused("InternalError", "Publish", ordered("a")...)
	c.refused("InternalError", "Publish", ordered("b")...)
	for _, body := range []string{"c", "b", "a"} {
		c.call("Publish", ordered(body)...)
	}
	assert.Equal(t, []string{"a", "c", "b"}, c.bodies("q"))
	assert.Equal(t, c.bodies("q"), c.bodies("flaky.fifo"))
}

func TestPublishesThatWaitCanGiveUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTopic(t, "t.fifo")
		c.addQueue(memsqs.Config{Name: "full.fifo", Limit: &memsqs.Limit{MaxMessages: 1, Wait: true}})
		full := c.subscribe("full.fifo")
		c.subscribe("q")
		c.call("Publish", ordered("a")...)
		giveUp := func(c client, body string, after time.Duration) {
			ctx, cancel := context.WithTimeout(c.ctx, after)
			defer cancel()
			c.ctx = ctx
			c.refused("deadline exceeded", "Publish", ordered(body)...)
		}
		go giveUp(c, "b", time.Hour)
		synctest.Wait()
		giveUp(c, "c", time.Second)
		c.call("Unsubscribe", "SubscriptionArn", full)
		c.call("Publish", ordered("d")...)
		assert.Equal(t, []string{"a", "b", "d"}, c.bodies("q"))
	})
}
