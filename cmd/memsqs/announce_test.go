package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStartTextShowsRestoredQueues(t *testing.T) {
	file := filepath.Join(t.TempDir(), "queues.db")
	c := start(t, "-data", file, "-config", writeConfig(t, `{"topic:t": {}, "a.fifo": {}, "b": {"DelaySeconds": 1, "MessageRetentionPeriod": 1209600}}`))
	require.NotRegexp(t, "restored|warning", c.output)
	c.call(t, "SendMessage", `{"QueueUrl":"b","MessageBody":"m"}`)
	c.stop()
	require.Zero(t, <-c.status)

	c = start(t, "-data", file, "-config", writeConfig(t, `{"b": {"DelaySeconds": 2}}`))
	require.Contains(t, strings.ReplaceAll(c.output, file, "FILE"), `
queue     ENDPOINT/000000000000/b
          restored from FILE, messages: 1
queue     ENDPOINT/000000000000/a.fifo
          restored from FILE, messages: 0
topic     arn:aws:sns:us-east-1:000000000000:t
warning   queue b keeps attributes from FILE that are not in the configuration: MessageRetentionPeriod=1209600
AWS CLI`)
}
