package snshttp_test

import (
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/snshttp"
	"github.com/memsqs/memsqs/sqshttp"
)

// A store is a sqshttp.Store without messages.
type store struct {
	texts   map[string]string
	failure error
}

func (s *store) Queue(cfg memsqs.Config) (*memsqs.Queue, error) { return memsqs.NewQueue(cfg) }
func (s *store) FIFOQueue(cfg memsqs.Config) (*memsqs.FIFOQueue, error) {
	return memsqs.NewFIFOQueue(cfg)
}
func (s *store) Metadata() map[string]string { return maps.Clone(s.texts) }
func (s *store) Err() error                  { return s.failure }

func (s *store) Remove(name string) error {
	if s.failure == nil {
		delete(s.texts, name)
	}
	return s.failure
}

func (s *store) SetMetadata(name, text string) error {
	if s.failure == nil {
		s.texts[name] = text
	}
	return s.failure
}

func (s *store) open(t *testing.T) client {
	c := newClient(t, sqshttp.Options{})
	require.NoError(t, c.Restore(s))
	c.arn = topicARN + "t"
	return c
}

// firstFormat returns texts as files have them. They must always open, so do not change them.
func firstFormat() *store {
	return &store{texts: map[string]string{
		"sns:t": `{"Settings":{"DisplayName":"News"},"Tags":{"team":"shop"},"DataProtectionPolicy":"{}"}`,
		"sns:t:1": `{"Endpoint":"arn:aws:sqs:us-east-1:000000000000:q","Settings":{"FilterPolicy":"{\"a\":[1]}",` +
			`"FilterPolicyScope":"MessageBody","RawMessageDelivery":"true",` +
			`"RedrivePolicy":"{\"deadLetterTargetArn\":\"arn:aws:sqs:us-east-1:000000000000:dead\"}"}}`,
		"sns:t.fifo": `{"Settings":{"ContentBasedDeduplication":"true","FifoTopic":"true"}}`,
	}}
}

func TestFirstFormatOpens(t *testing.T) {
	c := firstFormat().open(t)
	assert.Equal(t, "News", c.call("GetTopicAttributes").attributes()["DisplayName"])
	assert.Equal(t, "shop", c.call("ListTagsForResource").get("Value"))
	assert.Equal(t, "{}", c.call("GetDataProtectionPolicy").get("DataProtectionPolicy"))
	assert.Subset(t, c.call("ListSubscriptions"), reply{"SubscriptionArn": {c.arn + ":1"}, "Endpoint": {queueARN + "q"}})
	c.addQueue(memsqs.Config{Name: "dead"})
	c.call("PublishBatch", batch(message(`{"a":1}`), message(`{"a":2}`))...)
	assert.Equal(t, []string{`{"a":1}`}, c.bodies("dead"))
	assert.Len(t, c.call("Publish", message("a", "TopicArn", c.arn+".fifo", "MessageGroupId", "g")...).get("SequenceNumber"), 20)
}

func TestStoredPoliciesThatAWSRefuses(t *testing.T) {
	filter := `{"$or":[` + strings.Repeat(`{"a":[1]},`, 5) + `{"a":[2]}]}`
	for _, policy := range []string{`{}`, `{"Statement":{"Action":"*"}}`} {
		s := &store{texts: map[string]string{
			"sns:t":   fmt.Sprintf(`{"Settings":{"Policy":%q}}`, policy),
			"sns:t:1": fmt.Sprintf(`{"Endpoint":"%sq","Settings":{"FilterPolicy":%q}}`, queueARN, filter),
		}}
		c := s.open(t)
		assert.Contains(t, c.log.String(), `level=WARN msg="Amazon SNS would refuse a stored Policy" topic=t`)
		assert.Contains(t, c.log.String(), `level=WARN msg="Amazon SNS would refuse a stored FilterPolicy" topic=t queue=q`)
		set := func(name, value string) []string {
			return []string{"SubscriptionArn", c.arn + ":1", "AttributeName", name, "AttributeValue", value}
		}
		c.topic("t").call("Subscribe", to("q")...)
		c.call("SetTopicAttributes", set("DisplayName", "News")...)
		c.call("AddPermission", "Label", "l", "AWSAccountId.member.1", "1", "ActionName.member.1", "Publish")
		c.call("SetSubscriptionAttributes", set("RawMessageDelivery", "true")...)
		c.refused("Attributes Reason: FilterPolicy: Filter policy can not have more than 5 keys", "Subscribe", to("r", "FilterPolicy", filter)...)
		c.refused("5 keys", "SetSubscriptionAttributes", set("FilterPolicy", filter)...)

		c.call("SetTopicAttributes", set("Policy", "")...)
		c.call("SetSubscriptionAttributes", set("FilterPolicy", `{"a":[1,2]}`)...)
		assert.NotContains(t, s.open(t).log.String(), "WARN")
	}
}

func TestStoredValuesThatClientsCanNoLongerSet(t *testing.T) {
	const policy = `{"Statement":[{"Sid":"old","Principal":{"AWS":"arn:aws:iam::not-an-account:root"},"Action":"SNS:Publish"}]}`
	s := &store{texts: map[string]string{
		"sns:t":   fmt.Sprintf(`{"Settings":{"Policy":%q}}`, policy),
		"sns:t:1": fmt.Sprintf(`{"Endpoint":"%smissing","Settings":{"RedrivePolicy":%q}}`, queueARN, redriveOfAQueue),
	}}
	c := s.open(t)
	c.addQueue(memsqs.Config{Name: "dead"})
	subscription := []string{"SubscriptionArn", c.arn + ":1"}
	c.call("Subscribe", to("missing")...)
	c.call("SetSubscriptionAttributes", append(subscription, "AttributeName", "RawMessageDelivery", "AttributeValue", "true")...)
	c.call("Publish", message("a")...)
	assert.Equal(t, []string{"a"}, c.bodies("dead"))
	assert.Equal(t, redriveOfAQueue, s.open(t).call("GetSubscriptionAttributes", subscription...).attributes()["RedrivePolicy"])

	c.call("AddPermission", "Label", "new", "AWSAccountId.member.1", "1", "ActionName.member.1", "Publish")
	c.call("RemovePermission", "Label", "old")
	c.call("SetSubscriptionAttributes", append(subscription, "AttributeName", "RedrivePolicy", "AttributeValue", redriveTo("dead"))...)
	assert.NotRegexp(t, "not-an-account|maxReceiveCount", fmt.Sprint(s.texts))
}

func TestChangesAreStored(t *testing.T) {
	s := firstFormat()
	c := s.open(t)
	arn := c.subscribe("r")
	c.call("SetSubscriptionAttributes", "SubscriptionArn", arn, "AttributeName", "FilterPolicy", "AttributeValue", `{"b":[1]}`)
	c.call("Unsubscribe", "SubscriptionArn", c.arn+":1")
	c.call("UntagResource", "TagKeys.member.1", "team")
	c.call("SetTopicAttributes", "AttributeName", "DisplayName", "AttributeValue", "Other")
	c.topic("t.fifo").call("DeleteTopic")
	c.topic("new")
	for _, action := range []string{"ListTopics", "ListSubscriptions", "ListTagsForResource", "GetTopicAttributes", "GetSubscriptionAttributes"} {
		want, got := c.call(action, "SubscriptionArn", arn), s.open(t).call(action, "SubscriptionArn", arn)
		got["RequestId"] = want["RequestId"]
		assert.Equal(t, want, got)
	}
	c.Reset()
	assert.Empty(t, c.topics.Topics())
	assert.Empty(t, s.texts)
}

func TestServerWithoutTopicsLeavesThemAlone(t *testing.T) {
	s, server := firstFormat(), sqshttp.NewServer(sqshttp.Options{})
	require.NoError(t, server.Restore(s))
	assert.Empty(t, server.Queues())
	server.Reset()
	topics, err := snshttp.Serve(server)
	require.NoError(t, err)
	assert.Equal(t, []string{"t"}, topics.TopicsOf("q"))
}

func TestKillDuringDeleteTopic(t *testing.T) {
	s := firstFormat()
	delete(s.texts, "sns:t")
	s.open(t).topic("t")
	assert.Empty(t, s.open(t).topics.TopicsOf("q"))
}

func TestDamagedTopicIsAnError(t *testing.T) {
	for _, key := range []string{"t", "t:1"} {
		s := firstFormat()
		s.texts["sns:"+key] = "{"
		assert.ErrorContains(t, newClient(t, sqshttp.Options{}).Restore(s), "restoring topic "+key+": ")
		assert.Len(t, s.texts, 3)
	}
}

func TestClosedStoreAcknowledgesNothing(t *testing.T) {
	s := firstFormat()
	c := s.open(t)
	s.failure = os.ErrClosed
	c.refused("closed", "CreateTopic", named("u")...)
	c.refused("closed", "DeleteTopic")
	c.refused("closed", "Subscribe", to("r")...)
	c.refused("closed", "Unsubscribe", "SubscriptionArn", c.arn+":1")
	c.refused("closed", "Publish", message(`{"a":1}`)...)
	assert.Equal(t, []string{"t", "t.fifo"}, c.topics.Topics())
	assert.Equal(t, c.arn+":1", c.call("ListSubscriptions").get("SubscriptionArn"))
}

// The server is always full, and has the smallest limits.
func TestLimitsOfAFullServer(t *testing.T) {
	c := newClient(t, sqshttp.Options{MaxMemory: 1}).topic("0")
	c.refused("memory limit", "Subscribe", to("q", "FilterPolicy", `{"a":["`+strings.Repeat("a", 300)+`"]}`)...)
	for i := range 100 {
		c.topic(fmt.Sprint(i)).subscribe("q")
	}
	c.refused("memory limit", "Publish", message("a")...)
	c.refused("403 TopicLimitExceeded: The server has reached its limit of 100", "CreateTopic", named("more")...)
	c.refused("403 SubscriptionLimitExceeded", "Subscribe", to("more")...)
	c.topic("0").subscribe("q")
	c.call("DeleteTopic")
	c.topic("more").subscribe("more")
}
