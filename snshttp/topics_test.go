package snshttp_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTopicNames(t *testing.T) {
	c := newTopic(t, strings.Repeat("a", 256))
	for _, name := range []string{"", "a:b", "a.b", ".fifo", strings.Repeat("a", 257)} {
		c.refused("Topic Name", "CreateTopic", named(name)...)
	}
	c.refused("Topic Name", "CreateTopic", "Name", "a.fifo")
	c.refused("Topic Name", "CreateTopic", named("a", "FifoTopic", "true")...)
}

func TestCreateTopicAgain(t *testing.T) {
	c := newTopic(t, "t", "DisplayName", "News")
	c.subscribe("q")
	assert.Equal(t, topicARN+"t", c.topic("t", "SignatureVersion", "1").arn)
	c.refused("different attributes", "CreateTopic", named("t", "DisplayName", "Other")...)
	c.refused("different tags", "CreateTopic", "Name", "t", "Tags.member.1.Key", "k")
	assert.Subset(t, c.call("GetTopicAttributes").attributes(), map[string]string{"DisplayName": "News", "SubscriptionsConfirmed": "1"})

	c.call("DeleteTopic")
	c.call("DeleteTopic")
	c.refused("404 NotFound", "GetTopicAttributes")
	assert.Subset(t, c.topic("t").call("GetTopicAttributes").attributes(), map[string]string{"DisplayName": "", "SubscriptionsConfirmed": "0"})
}

func TestTopicAttributes(t *testing.T) {
	c := newTopic(t, "t.fifo")
	for _, a := range []struct{ name, good, bad string }{
		{"DisplayName", "<&>", strings.Repeat("a", 101)},
		{"KmsMasterKeyId", "key", "\xff"},
		{"SQSSuccessFeedbackRoleArn", "role", strings.Repeat("a", 2049)},
		{"ContentBasedDeduplication", "true", "yes"},
		{"FifoTopic", "true", "false"},
		{"FifoThroughputScope", "MessageGroup", "Topic"},
		{"SignatureVersion", "2", "3"},
		{"TracingConfig", "Active", ""},
		{"Policy", `{"Statement": [{"Action": "sns:Publish"}]}`, "null"},
	} {
		c.call("SetTopicAttributes", "AttributeName", a.name, "AttributeValue", a.good)
		c.refused(a.name, "SetTopicAttributes", "AttributeName", a.name, "AttributeValue", a.bad)
		assert.Equal(t, a.good, c.call("GetTopicAttributes").attributes()[a.name])
	}
	c.refused("AttributeName", "SetTopicAttributes", "AttributeName", "Owner")
	c.refused("Unknown attribute Color", "CreateTopic", named("u", "Color", "red")...)
	c.refused("only be set for FIFO", "CreateTopic", named("u", "ContentBasedDeduplication", "true")...)
}
