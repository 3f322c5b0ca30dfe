package snshttp_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/snshttp"
	"github.com/memsqs/memsqs/sqshttp"
)

func TestServeOnce(t *testing.T) {
	c := newTopic(t, "t")
	for _, server := range []*sqshttp.Server{nil, c.Server} {
		_, err := snshttp.Serve(server)
		assert.Error(t, err)
	}
	assert.Equal(t, c.arn, c.call("ListTopics").get("TopicArn"))
}

func TestTopicsOf(t *testing.T) {
	b := newTopic(t, "b")
	b.subscribe("q")
	arn := b.topic("a").subscribe("q")
	b.topic("c")
	assert.Equal(t, []string{"a", "b", "c"}, b.topics.Topics())
	assert.Equal(t, []string{"a", "b"}, b.topics.TopicsOf("q"))
	b.call("Unsubscribe", "SubscriptionArn", arn)
	assert.Equal(t, []string{"b"}, b.topics.TopicsOf("q"))
	b.call("DeleteTopic")
	assert.Empty(t, b.topics.TopicsOf("q"))
}

func TestErrorsSayWhatIsServed(t *testing.T) {
	c := newTopic(t, "t")
	for _, protocol := range []string{"http", "https", "email", "sms", "lambda"} {
		c.refused("It serves topics that deliver to SQS queues", "Subscribe", "Protocol", protocol, "Endpoint", "x")
	}
	c.refused("does not serve SMS", "Publish", message("a", "PhoneNumber", "+1")...)
	c.refused("does not serve archives", "CreateTopic", named("a.fifo", "ArchivePolicy", `{"MessageRetentionPeriod":1}`)...)
	c.refused("It serves Amazon SQS", "CreatePlatformApplication")
}

func TestFailuresOnDemand(t *testing.T) {
	c := newTopic(t, "t")
	c.subscribe("q")
	c.Fail(1, "DeleteTopic", memsqstest.Code("InternalError"))
	c.refused("500 InternalError", "DeleteTopic")
	c.Fail(2, "Publish", memsqstest.Code("Throttled"))
	c.refused("Throttled", "Publish", message("a")...)
	r := c.call("PublishBatch", batch(message("b"), message("c"))...)
	assert.Equal(t, "Throttled", r.get("Code"))
	c.Fail(1, "PublishBatch", memsqstest.Code("Throttled"))
	c.refused("Throttled", "PublishBatch", batch(message("d"))...)
	c.Fail(1, "Publish", memsqstest.LostAnswer)
	c.refused("LostAnswer", "Publish", message("e")...)
	assert.Equal(t, []string{"c", "e"}, c.bodies("q"))
}

func TestInjectedBatchErrorLetsOtherEntriesBePublished(t *testing.T) {
	c := newTopic(t, "t")
	c.subscribe("q", "RawMessageDelivery", "true")
	c.Fail(2, "PublishBatch", &memsqs.BatchError{Failed: map[int]error{1: memsqstest.Code("Throttled")}})
	r := c.call("PublishBatch", batch(message("a"), message("b"), message("c"))...)
	assert.Equal(t, "Throttled", r.get("Code"))
	assert.Equal(t, []string{"a", "c"}, c.bodies("q"))

	r = c.call("PublishBatch", batch(message("b"))...) // the retry has no entry with index 1
	assert.Empty(t, r.get("Code"))
	assert.Contains(t, c.bodies("q"), "b")
}

// Each request gets well-formed XML, a refused one changes nothing, and the store always opens.
func FuzzRequest(f *testing.F) {
	const topic = "&TopicArn=" + topicARN + "t"
	for _, form := range []string{
		`CreateTopic&Name=n&Tags.member.1.Key=k&Attributes.entry.1.key=Policy&Attributes.entry.1.value={}`,
		`Subscribe&Protocol=sqs&Endpoint=` + queueARN + `r&Attributes.entry.1.key=FilterPolicy&Attributes.entry.1.value={"a":[1]}` + topic,
		`Publish&MessageStructure=json&Message={"default":"a"}&Subject=s` + topic,
		`Publish&Message=a&MessageAttributes.entry.1.Name=a&MessageAttributes.entry.1.Value.DataType=String.Array&MessageAttributes.entry.1.Value.StringValue=[1]` + topic,
		`PublishBatch&PublishBatchRequestEntries.member.1.Id=1&PublishBatchRequestEntries.member.1.Message=a` + topic,
		`AddPermission&Label=l&AWSAccountId.member.1=1&ActionName.member.1=Publish` + topic,
		`ListSubscriptions&NextToken=dA==`,
		`Unsubscribe&SubscriptionArn=` + topicARN + "t:1",
	} {
		f.Add(form)
	}
	f.Fuzz(func(t *testing.T, form string) {
		s := &store{texts: make(map[string]string)}
		c := s.open(t).topic("t")
		c.subscribe("q", "FilterPolicy", `{"a":[1]}`)
		before := s.Metadata()
		r, err := c.post("Version=2010-03-31&Action=" + form)
		require.NotNil(t, r, err)
		if err != nil {
			require.Equal(t, before, s.Metadata())
			require.Empty(t, c.bodies("q"))
		}
		require.Equal(t, c.topics.Topics(), s.open(t).topics.Topics())
	})
}
