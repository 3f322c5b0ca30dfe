package snshttp

import (
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/memsqs/memsqs/internal/text"
)

type tag struct {
	Key string
	// Value is a pointer so that a reply includes it even when it is empty. Package query omits a
	// plain empty string.
	Value *string
}

type tagInput struct {
	ResourceArn string
	Tags        []tag
	TagKeys     []string
}

// resourceError converts errNoTopic to the error that the tagging operations return for a missing
// topic. Other errors pass through unchanged.
func resourceError(err error) error {
	if err == errNoTopic {
		return resourceNotFound.errorf("Resource does not exist")
	}
	return err
}

func (c *call) listTags(in *tagInput) (any, error) {
	t, err := c.findTopic(in.ResourceArn)
	if err != nil {
		return nil, resourceError(err)
	}
	tags := []tag{}
	for _, key := range slices.Sorted(maps.Keys(t.Tags)) {
		tags = append(tags, tag{key, new(t.Tags[key])})
	}
	return struct{ Tags []tag }{tags}, nil
}

func (c *call) tag(in *tagInput) (any, error) {
	return struct{}{}, resourceError(c.changeTopic(in.ResourceArn, func(t *topic) error { return t.addTags(in.Tags) }))
}

func (c *call) untag(in *tagInput) (any, error) {
	return struct{}{}, resourceError(c.changeTopic(in.ResourceArn, func(t *topic) error {
		t.Tags = maps.Clone(t.Tags)
		for _, key := range in.TagKeys {
			delete(t.Tags, key)
		}
		return nil
	}))
}

// addTags validates the tags and adds them to t, which must be a copy of the topic.
func (t *topic) addTags(tags []tag) error {
	all := make(map[string]string)
	maps.Copy(all, t.Tags)
	for i, added := range tags {
		key, value := added.Key, orEmpty(added.Value)
		all[key] = value
		switch {
		case slices.ContainsFunc(tags[:i], func(earlier tag) bool { return earlier.Key == key }):
			return invalid("Duplicated keys are not allowed.")
		case utf8.RuneCountInString(key) > 128:
			return validationError.errorf("1 validation error detected: Value '%.300s' at 'tags.%d.member.key' failed to satisfy constraint: Member must have length less than or equal to 128", key, i+1)
		case key == "", utf8.RuneCountInString(value) > 256, text.IndexDisallowed(key+" "+value) >= 0:
			return invalid("Tags Reason: The key %.130q must have 1 to 128 printable characters, and its value up to 256.", key)
		case strings.HasPrefix(strings.ToLower(key), "aws:"):
			return invalid("Tags Reason: Keys that begin with aws: are reserved.")
		case len(all) > 50:
			return tagLimitExceeded.errorf("A topic can have at most 50 tags.")
		}
	}
	t.Tags = all
	return nil
}
