package sqshttp

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Tags with the same key are replaced, and keys that a queue does not have are ignored (rule 21.1).
func TestTags(t *testing.T) {
	s := newServer(t, Options{})
	list := func() map[string]string { return mustCall[tags](t, s, "ListQueueTags", in{"QueueUrl": "tagged"}).Tags }
	mustCall[any](t, s, "CreateQueue", in{"QueueName": "tagged", "tags": in{"Team": "a", "empty": ""}})
	mustCall[any](t, s, "CreateQueue", in{"QueueName": "tagged", "tags": in{"ignored": "x"}})
	mustCall[any](t, s, "TagQueue", in{"QueueUrl": "tagged", "Tags": in{"Team": "b", "team": "c"}})
	mustCall[any](t, s, "UntagQueue", in{"QueueUrl": "tagged", "TagKeys": []string{"TEAM", "none", strings.Repeat("ü", 128)}})
	require.Equal(t, map[string]string{"Team": "b", "team": "c", "empty": ""}, list())

	const badKey = "Tag keys must be between 1 and 128 characters in length."
	requireRefused(t, s, map[string]refused{ // rule 21.2
		"no tags":          {"TagQueue", in{"QueueUrl": "tagged"}, "MissingParameter", "The request must contain the parameter Tags."},
		"no keys":          {"UntagQueue", in{"QueueUrl": "tagged"}, "MissingParameter", "The request must contain the parameter TagKeys."}, // rule 21.4
		"untag a long key": {"UntagQueue", in{"QueueUrl": "tagged", "TagKeys": []string{"team", strings.Repeat("ü", 129)}}, "InvalidParameterValue", badKey},
		"empty key":        {"TagQueue", in{"QueueUrl": "tagged", "Tags": in{"": "v"}}, "InvalidParameterValue", badKey},
		"long key":         {"TagQueue", in{"QueueUrl": "tagged", "Tags": in{strings.Repeat("ü", 129): "v"}}, "InvalidParameterValue", badKey},
		"long value":       {"TagQueue", in{"QueueUrl": "tagged", "Tags": in{"k": strings.Repeat("ü", 257)}}, "InvalidParameterValue", "Tag values must be between 0 and 256 characters in length."},
		"no such one":      {"TagQueue", in{"QueueUrl": "none", "Tags": in{"k": "v"}}, "AWS.SimpleQueueService.NonExistentQueue", "does not exist"},
	})

	mustCall[any](t, s, "UntagQueue", in{"QueueUrl": "tagged", "TagKeys": []string{"Team", "team", "empty"}})
	require.Empty(t, list())
}

// CreateQueue refuses only another value for a tag that the queue has, and never changes the tags
// (rule 19.4).
func TestCreateQueueComparesTags(t *testing.T) {
	create := func(tags in) in { return in{"QueueName": "tagged", "tags": tags} }
	for name, relaxed := range map[string]bool{"strict": false, "relaxed": true} {
		t.Run(name, func(t *testing.T) {
			s := newServer(t, Options{Relaxed: relaxed})
			for _, tags := range []in{{"team": "a", "empty": ""}, {"team": "a"}, {"new": "x"}, nil} {
				mustCall[any](t, s, "CreateQueue", create(tags))
			}
			for _, tags := range []in{{"team": "b"}, {"team": ""}, {"team": "a", "empty": "x"}} {
				if relaxed {
					mustCall[any](t, s, "CreateQueue", create(tags))
					continue
				}
				code, text := refusal(t, s, "CreateQueue", create(tags))
				require.Equal(t, "QueueAlreadyExists", code)
				require.Equal(t, "A queue already exists with the same name and a different value for tags ", text)
			}
			require.Equal(t, map[string]string{"team": "a", "empty": ""}, mustCall[tags](t, s, "ListQueueTags", in{"QueueUrl": "tagged"}).Tags)
		})
	}
}
