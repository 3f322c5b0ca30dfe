package snshttp_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/sqshttp"
)

func TestEnvelopeAndRawDelivery(t *testing.T) {
	c := newTopic(t, "t", "SignatureVersion", "2")
	c.subscribe("raw")
	c.subscribe("wrapped", "RawMessageDelivery", "false")
	id := c.call("Publish", append(withAttribute("a", "n", "Number", "1"), "Subject", "s", "MessageGroupId", "tenant")...).get("MessageId")
	raw, wrapped := c.Queue("raw").Peek(1)[0], c.Queue("wrapped").Peek(1)[0]
	assert.Equal(t, []string{"a", "tenant", "tenant"}, []string{raw.Body, raw.GroupID, wrapped.GroupID})
	assert.Equal(t, map[string]memsqs.Attribute{"n": {DataType: "Number", StringValue: "1"}}, raw.Attributes)
	assert.Empty(t, wrapped.Attributes)
	var e map[string]any
	require.NoError(t, json.Unmarshal([]byte(wrapped.Body), &e))
	assert.Subset(t, e, map[string]any{"MessageId": id, "TopicArn": c.arn, "Subject": "s", "Message": "a", "SignatureVersion": "2"})
	assert.Contains(t, e["MessageAttributes"], "n")

	_, err := c.post(strings.TrimPrefix(e["UnsubscribeURL"].(string), "http://localhost/?"))
	require.NoError(t, err)
	assert.Equal(t, queueARN+"raw", c.call("ListSubscriptions").get("Endpoint"))
}

func TestEnvelopeCarriesCharactersThatSQSRefuses(t *testing.T) {
	c := newTopic(t, "t")
	c.subscribe("q", "RawMessageDelivery", "false")
	body := strings.Repeat("\x01", 100<<10) + "\uFFFE\uFFFF" // two envelopes are too large for a batch
	c.call("PublishBatch", batch(message(body), message(body))...)
	require.Equal(t, 2, c.Queue("q").Stats().Messages)
	var e struct{ Message string }
	require.NoError(t, json.Unmarshal([]byte(c.bodies("q")[1]), &e))
	assert.True(t, e.Message == body)
}

func TestLogSaysWhyAFilterDropsAMessage(t *testing.T) {
	c := newTopic(t, "t")
	c.subscribe("q", "FilterPolicy", `{"price": [5]}`)
	id := c.call("Publish", withAttribute("a", "price", "Number", "7")...).get("MessageId")
	assert.Empty(t, c.bodies("q"))
	assert.Contains(t, c.log.String(), `level=DEBUG msg="a filter dropped a message" topic=t queue=q id=`+id+
		` scope=MessageAttributes reason="price is 7, and must match [5]"`)
}

func TestDeadLetterQueue(t *testing.T) {
	c := newTopic(t, "t")
	c.addQueue(memsqs.Config{Name: "dead"})
	c.addQueue(memsqs.Config{Name: "q", MaxMessageSize: 1024})
	c.subscribe("q", "RedrivePolicy", redriveTo("dead"))
	large := strings.Repeat("a", 1025)
	c.call("PublishBatch", batch(message("a"), message(large), message("b"))...)
	assert.Equal(t, []string{"a", "b"}, c.bodies("q"))
	c.Queue("q").Close()
	c.call("Publish", message("no queue")...)

	q := memsqstest.NewQueue(t, memsqs.Config{Name: "q", Limit: &memsqs.Limit{MaxBytes: 8}})
	require.NoError(t, c.Add(q))
	q.Fail(1, "SendMessage", memsqstest.Code("AccessDenied"))
	c.call("PublishBatch", batch(message("denied"), message("never fits"), message("c"))...)
	assert.Equal(t, []string{"c"}, c.bodies("q"))
	assert.Equal(t, []string{large, "no queue", "denied", "never fits"}, c.bodies("dead"))
	assert.NotContains(t, c.log.String(), "WARN")

	c.Queue("dead").Close()
	c.call("Publish", message("never fits")...)
	assert.Contains(t, c.log.String(), `level=WARN msg="a message could not be delivered, and is dropped" topic=t queue=q`)
}

func TestMalformedAttributeIsDroppedWithAWarning(t *testing.T) {
	c := newTopic(t, "t")
	c.subscribe("all")
	c.subscribe("q", "FilterPolicy", `{"other": [{"exists": false}]}`)
	numbers := []string{"0.5", "5e-1", ".5", "5.", "-.5", "5.e1"}
	for _, n := range numbers {
		c.call("Publish", withAttribute(n, "n", "Number", n)...)
	}
	assert.Equal(t, numbers, c.bodies("all"))
	c.call("Publish", withAttribute("a", "l", "String.Array", "not-json")...)
	assert.Equal(t, numbers[:2], c.bodies("q"))
	assert.Equal(t, 5, strings.Count(c.log.String(), `level=WARN msg="a filter dropped a message"`))
}

// A failingQueue overrides only Send.
type failingQueue struct {
	memsqs.AnyQueue
	err error
}

func (q *failingQueue) Send(ctx context.Context, in memsqs.SendInput) (memsqs.SendResult, error) {
	if q.err != nil {
		return memsqs.SendResult{}, q.err
	}
	return q.AnyQueue.Send(ctx, in)
}

type temporary struct{ error }

func (e temporary) Unwrap() error { return e.error }
func (temporary) Retryable() bool { return true }

// A publish fails if the queue or the dead-letter queue fails, and a retry delivers. Only a
// message that can never arrive is dropped, with a warning.
func TestNoMessageIsLostSilently(t *testing.T) {
	for failure, final := range map[error]bool{
		errors.New("disk"):                                                false,
		context.DeadlineExceeded:                                          false,
		fmt.Errorf("wrapped: %w", memsqs.ErrQueueFull):                    false,
		&memsqs.Error{Code: fmt.Errorf("quota: %w", memsqs.ErrQueueFull)}: false,
		&memsqs.Error{Code: memsqs.ErrTooManyInFlight}:                    false,
		temporary{&memsqs.Error{Code: memsqs.ErrInvalidParameterValue}}:   false,
		fmt.Errorf("schema: %w", memsqs.ErrInvalidMessageContents):        true,
		fmt.Errorf("wrapped: %w", memsqs.ErrClosed):                       true,
	} {
		for topic, message := range map[string]func(string) []string{"t": func(s string) []string { return message(s) }, "t.fifo": ordered} {
			for _, subscription := range [][]string{to("q"), to("missing", "RedrivePolicy", redriveTo("q"))} {
				c := newTopic(t, topic)
				q := &failingQueue{memsqstest.NewQueue(t, memsqs.Config{Name: "q"}), failure}
				require.NoError(t, c.Add(q))
				c.call("Subscribe", subscription...)
				messages := batch(message("a"), message("b"))
				_, err := c.try("PublishBatch", messages...)
				require.Equal(t, final, err == nil, failure)
				if q.err = nil; final {
					assert.Equal(t, 2, strings.Count(c.log.String(), `level=WARN msg="a message could not be delivered`), failure)
				} else {
					c.call("PublishBatch", messages...)
					assert.Len(t, c.bodies("q"), 2, failure)
				}
			}
		}
	}
}

func TestQueueClosedByAFailureFailsThePublish(t *testing.T) {
	c := newTopic(t, "t")
	c.subscribe("q")
	c.Queue("q").(*memsqs.Queue).CloseWithError(errors.New("disk on fire"))
	c.refused("disk on fire", "Publish", message("a")...)
}

func TestFullQueueFailsThePublish(t *testing.T) {
	c := newTopic(t, "t")
	c.addQueue(memsqs.Config{Name: "q", Limit: &memsqs.Limit{MaxMessages: 1}})
	c.subscribe("q")
	c.call("Publish", message("a")...)
	c.refused("Throttling: A queue of the topic is full", "Publish", message("b")...)
}

func TestMemoryLimitCountsEachCopy(t *testing.T) {
	c := newClient(t, sqshttp.Options{MaxMemory: 100 << 20}).topic("t")
	for i := range 500 {
		c.subscribe(fmt.Sprint(i), "RawMessageDelivery", "false")
	}
	c.refused("memory limit", "Publish", message(strings.Repeat("a", 256<<10))...)
	c.call("Publish", message("a")...)
	for _, q := range c.Queues() {
		require.Equal(t, 1, q.Stats().Messages)
	}
}
