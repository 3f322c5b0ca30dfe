package snshttp_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestARNs(t *testing.T) {
	c := newTopic(t, "t")
	c.call("GetTopicAttributes", "TopicArn", "arn:aws:sns:us-east-1:123456789012:t")
	c.refused("at least 6 elements, not 1", "GetTopicAttributes", "TopicArn", "t")
	c.refused("not an ARN of SNS", "DeleteTopic", "TopicArn", queueARN+"t")
	c.refused("Invalid parameter: TopicArn", "GetTopicAttributes", "TopicArn", "arn:aws:sns:eu-west-1:000000000000:t")
	assert.Contains(t, c.log.String(), "must have the region of the client")
	c.refused("SubscriptionId", "Unsubscribe", "SubscriptionArn", c.arn)
}

func TestPages(t *testing.T) {
	c := newTopic(t, "0")
	var topics, subscriptions []string
	for i := range 200 {
		topics, subscriptions = append(topics, c.topic(fmt.Sprint(i)).arn), append(subscriptions, c.subscribe(fmt.Sprint(i)))
	}
	for _, list := range []struct {
		action, element string
		want            []string
	}{
		{"ListTopics", "TopicArn", topics},
		{"ListSubscriptions", "SubscriptionArn", subscriptions},
		{"ListSubscriptionsByTopic", "SubscriptionArn", subscriptions},
	} {
		first := c.call(list.action)
		second := c.call(list.action, "NextToken", first.get("NextToken"))
		assert.ElementsMatch(t, list.want, append(first[list.element], second[list.element]...))
		assert.Empty(t, second["NextToken"])
		c.refused("NextToken", list.action, "NextToken", "?")
		c.refused("InvalidParameter: Invalid parameter: NextToken", list.action, "NextToken", "aW52ZW50ZWQ=")
	}
	assert.Empty(t, c.topic("1").call("ListSubscriptionsByTopic")["SubscriptionArn"])
}
