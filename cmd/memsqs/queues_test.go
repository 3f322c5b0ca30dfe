package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func writeConfig(t *testing.T, text string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "queues.json")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// The example in the manual works.
func TestConfigurationFile(t *testing.T) {
	c := start(t, "-region", "eu-west-3", "-account", "123456789012", "-queue", "more", "-config", writeConfig(t, `{
		"orders": {
			"VisibilityTimeout": 60,
			"RedrivePolicy": { "deadLetterTargetArn": "orders-dead", "maxReceiveCount": 3 },
			"Tags": { "team": "shop" }
		},
		"orders-dead": {},
		"jobs.fifo": { "ContentBasedDeduplication": true, "DelaySeconds": "5" }
	}`))
	_, body := c.call(t, "GetQueueAttributes", `{"QueueUrl":"orders","AttributeNames":["VisibilityTimeout","RedrivePolicy"]}`)
	require.Equal(t, `{"Attributes":{"RedrivePolicy":"{\"deadLetterTargetArn\":\"arn:aws:sqs:eu-west-3:123456789012:orders-dead\",\"maxReceiveCount\":3}","VisibilityTimeout":"60"}}`, body)
	_, body = c.call(t, "ListQueueTags", `{"QueueUrl":"orders"}`)
	require.Equal(t, `{"Tags":{"team":"shop"}}`, body)
	_, body = c.call(t, "GetQueueAttributes", `{"QueueUrl":"jobs.fifo","AttributeNames":["ContentBasedDeduplication","DelaySeconds"]}`)
	require.Equal(t, `{"Attributes":{"ContentBasedDeduplication":"true","DelaySeconds":"5"}}`, body)
}

func TestBadConfigurationFiles(t *testing.T) {
	for text, want := range map[string]string{
		"{\n\"a\": {},\n}":                    `:2: remove the comma before '}'`,
		"[]":                                  `:1: it must be an object of queues, as in {"orders": {}}`,
		"{\n\"a\": 1}":                        `:2: queue "a" must be an object`,
		"{\n\"a\": {}, \"a\": {}}":            `:2: queue "a" is there twice`,
		`{"a b": {}}`:                         `:1: queue "a b": Can only include alphanumeric characters`,
		`{"a": {"FifoQueue": true}}`:          `:1: queue "a": The name of a FIFO queue can only include alphanumeric characters, hyphens, or underscores, must end with .fifo suffix and be 1 to 80 in length, as in`,
		`{"a": {"VisibilityTimeout": 43201}}`: `:1: queue "a": Invalid value for the parameter VisibilityTimeout.` + "\nVisibilityTimeout must be 0 to 43200",
		`{"a": {"RedrivePolicy": {"deadLetterTargetArn": "none", "maxReceiveCount": 1}}}`: `:1: queue "a": Value`,
	} {
		path := writeConfig(t, text)
		require.Contains(t, fail(t, 2, "-config", path), "memsqs: "+path+want)
	}
	require.Contains(t, fail(t, 2, "-queue", "a", "-queue", "a"), `memsqs: -queue: queue "a" is there twice`)
	require.Contains(t, fail(t, 2, "-config", "/none"), "/none")
}
