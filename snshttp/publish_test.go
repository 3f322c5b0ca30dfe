package snshttp_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestPublishToTargetARN(t *testing.T) {
	c := newTopic(t, "t")
	c.subscribe("q")
	c.call("Publish", message("a", "TopicArn", "", "TargetArn", c.arn)...)
	c.refused("InvalidParameter: Invalid parameter: TopicArn Reason: Both TopicArn and TargetArn", "Publish", message("b", "TargetArn", c.arn)...)
	assert.Equal(t, []string{"a"}, c.bodies("q"))
}

func TestPublishBatch(t *testing.T) {
	c := newTopic(t, "t")
	c.subscribe("q")
	x := message("x")
	for want, parameters := range map[string][]string{
		"EmptyBatchRequest":     nil,
		"TooManyEntries":        batch(slices.Repeat([][]string{x}, 11)...),
		"InvalidBatchEntryId":   batch(x, message("x", "Id", "a.b")),
		"NotDistinct":           batch(x, message("x", "Id", "1")),
		"BatchRequestTooLong":   batch(x, message(strings.Repeat("x", 256<<10))),
		"ParameterValueInvalid": batch(x, withAttribute("x", "n", "Number", "x")),
	} {
		c.refused(want, "PublishBatch", parameters...)
	}
	r := c.call("PublishBatch", batch(message("a"), message(""), message("c"))...)
	assert.Subset(t, r, reply{"Id": {"1", "3", "2"}, "Code": {"InvalidParameter"}, "SenderFault": {"true"}})
	assert.Equal(t, []string{"a", "c"}, c.bodies("q"))
}
