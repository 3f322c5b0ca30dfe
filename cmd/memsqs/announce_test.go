package main

import (
	"database/sql"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/durable"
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

func TestDefaultsOfAKMSKeyCauseNoWarning(t *testing.T) {
	file := filepath.Join(t.TempDir(), "queues.db")
	startWith := func(settings string) (output string) {
		c := start(t, "-data", file, "-config", writeConfig(t, `{"q": {`+settings+`}}`))
		c.stop()
		require.Zero(t, <-c.status)
		return c.output
	}
	const key = `"KmsMasterKeyId": "key"`
	for range 3 {
		require.NotContains(t, startWith(key), "warning")
	}
	require.Contains(t, startWith(""), "configuration: KmsMasterKeyId=key, SqsManagedSseEnabled=false\n")
	startWith(key + `, "KmsDataKeyReusePeriodSeconds": 600`)
	require.Contains(t, startWith(key), "configuration: KmsDataKeyReusePeriodSeconds=600\n")
}

func TestCommandsForPowerShell(t *testing.T) {
	var out strings.Builder
	c := config{region: "eu-west-3", manualClock: true, verifyFile: "keys.json"}
	c.printCommands(&out, "http://h:1", true)
	require.Equal(t, `AWS CLI   aws --endpoint-url http://h:1 --region eu-west-3 sqs list-queues
AWS SDKs  $env:AWS_ENDPOINT_URL_SQS='http://h:1'; $env:AWS_ENDPOINT_URL_SNS='http://h:1'; $env:AWS_REGION='eu-west-3'; $env:AWS_DEFAULT_REGION='eu-west-3'
clock     curl.exe -X POST 'http://h:1/_memsqs/advance?duration=1h'
`, out.String())
}

func TestStartTextSuitsTheSystem(t *testing.T) {
	t.Setenv("MSYSTEM", "")
	require.Equal(t, runtime.GOOS == "windows", strings.Contains(start(t).output, "$env:AWS_ACCESS_KEY_ID='any'"))
}

// restart runs the program once, and returns its start text.
func restart(t *testing.T, args ...string) string {
	t.Helper()
	c := start(t, args...)
	c.stop()
	require.Zero(t, <-c.status)
	return c.output
}

// writeQueue returns a file in which a Go program has sent two messages to the queue q.
func writeQueue(t *testing.T, at time.Time) (file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "queues.db")
	store, err := durable.Open(file, durable.Options{})
	require.NoError(t, err)
	q, err := store.Queue(memsqs.Config{Name: "q", Retention: 14 * 24 * time.Hour, Clock: memsqs.NewManualClock(at)})
	require.NoError(t, err)
	_, err = q.SendBatch(t.Context(), []memsqs.SendInput{{Body: "a"}, {Body: "b"}})
	require.NoError(t, err)
	require.NoError(t, store.Close())
	return file
}

func TestWrongRetentionLosesNothing(t *testing.T) {
	file := writeQueue(t, time.Now().AddDate(0, 0, -5))
	require.Contains(t, restart(t, "-data", file), `also has the queue "q", messages: 2`)
	require.Contains(t, restart(t, "-data", file, "-queue", "q"), "queue q, expired messages: 2")
	output := restart(t, "-data", file, "-config", writeConfig(t, `{"q": {"MessageRetentionPeriod": 1209600}}`))
	require.Contains(t, output, file+", messages: 2")
	require.NotContains(t, output, "warning")
}

func TestSetAsideDamaged(t *testing.T) {
	file := writeQueue(t, time.Now())
	restart(t, "-data", file, "-queue", "q")
	db, err := sql.Open("sqlite", file)
	require.NoError(t, err)
	_, err = db.Exec("UPDATE messages SET id = 'changed' WHERE body = 'a'")
	require.NoError(t, err)
	require.NoError(t, db.Close())
	require.Contains(t, fail(t, 1, "-data", file), "start memsqs with -set-aside-damaged")
	output := restart(t, "-data", file, "-set-aside-damaged")
	require.Contains(t, output, file+", messages: 1")
	require.Contains(t, output, "queue q, damaged messages: 1")
}
