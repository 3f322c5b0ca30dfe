package sqshttp

import (
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

type tags struct {
	Tags map[string]string `json:",omitempty"`
}

func (c *call) listQueueTags(in *queueInput) (any, error) {
	q, err := c.find(in.QueueUrl)
	if err != nil {
		return nil, err
	}
	return tags{maps.Clone(q.tags)}, nil
}

type tagQueueInput struct {
	QueueUrl string
	Tags     map[string]string
}

func (c *call) tagQueue(in *tagQueueInput) (any, error) {
	q, err := c.find(in.QueueUrl)
	if err != nil {
		return nil, err
	}
	if len(in.Tags) == 0 {
		return nil, missing("Tags")
	}
	all := make(map[string]string)
	maps.Copy(all, q.tags)
	maps.Copy(all, in.Tags)
	if err := checkTags(q.name, in.Tags, len(all)); err != nil {
		return nil, err
	}
	q.tags = all
	return nil, c.save(q)
}

// checkTags refuses tags that are invalid, or that would give the queue too many tags (rule 21.2).
// The parameter total is the number of tags that the queue would have.
func checkTags(queue string, tags map[string]string, total int) error {
	if total > 50 {
		return invalidParameterValue.errorf("Too many tags added for queue %s.", queue)
	}
	for key, value := range tags {
		switch {
		case key == "" || isLongKey(key):
			return invalidParameterValue.errorf(invalidKey)
		case utf8.RuneCountInString(value) > 256:
			return invalidParameterValue.errorf("Tag values must be between 0 and 256 characters in length.")
		case strings.HasPrefix(strings.ToLower(key), "aws:"):
			return invalidParameterValue.errorf("Caller is an end user and not allowed to mutate system tags. Tag keys that begin with aws: are reserved.")
		}
	}
	return nil
}

const invalidKey = "Tag keys must be between 1 and 128 characters in length."

func isLongKey(key string) bool { return utf8.RuneCountInString(key) > 128 }

// hasOtherTagValue reports whether the queue has one of the tags, but with another value (rule
// 19.4).
func (q *queue) hasOtherTagValue(tags map[string]string) bool {
	for key, value := range tags {
		if old, ok := q.tags[key]; ok && old != value {
			return true
		}
	}
	return false
}

type untagQueueInput struct {
	QueueUrl string
	TagKeys  []string
}

func (c *call) untagQueue(in *untagQueueInput) (any, error) {
	q, err := c.find(in.QueueUrl)
	if err != nil {
		return nil, err
	}
	if len(in.TagKeys) == 0 {
		return nil, missing("TagKeys") // rule 21.4
	}
	if slices.ContainsFunc(in.TagKeys, isLongKey) {
		return nil, invalidParameterValue.errorf(invalidKey)
	}
	for _, key := range in.TagKeys {
		delete(q.tags, key)
	}
	return nil, c.save(q)
}
