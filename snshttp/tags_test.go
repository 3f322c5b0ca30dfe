package snshttp_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestLongTagKey(t *testing.T) {
	c := newTopic(t, "t")
	longest := strings.Repeat("ä", 128)
	tags := []string{"Tags.member.1.Key", "a", "Tags.member.2.Key", longest + "k"}
	want := "400 ValidationError: 1 validation error detected: Value '" + longest + "k' at 'tags.2.member.key' " +
		"failed to satisfy constraint: Member must have length less than or equal to 128"
	c.refused(want, "TagResource", tags...)
	c.refused(want, "CreateTopic", append(named("u"), tags...)...)
	c.call("TagResource", "Tags.member.1.Key", longest)
	assert.Equal(t, []string{longest}, c.call("ListTagsForResource")["Key"])
}

func TestTags(t *testing.T) {
	c := newTopic(t, "t")
	const key = "Tags.member.1.Key"
	c.call("TagResource", key, "a", "Tags.member.1.Value", "<1>", "Tags.member.2.Key", "b", "Tags.member.3.Key", "c")
	c.call("UntagResource", "TagKeys.member.1", "c")
	c.refused("Duplicated keys", "TagResource", key, "d", "Tags.member.2.Key", "d")
	c.refused("1 to 128", "TagResource", key, "")
	c.refused("reserved", "TagResource", key, "aws:x")
	c.refused("ResourceNotFound", "ListTagsForResource", "ResourceArn", topicARN+"none")
	assert.Subset(t, c.call("ListTagsForResource"), reply{"Key": {"a", "b"}, "Value": {"<1>", ""}})
	for i := range 48 {
		c.call("TagResource", key, fmt.Sprint(i))
	}
	c.refused("TagLimitExceeded", "TagResource", key, "more")
}
