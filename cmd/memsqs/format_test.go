package main

import (
	"encoding/json"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/durable"
	"github.com/memsqs/memsqs/snshttp"
	"github.com/memsqs/memsqs/sqshttp"
)

// The files of -data open whole in each format. calls.json has the answers that the command that
// wrote a file gave after a restart, without the fields that depend on the time of the call.
func TestDataFormats(t *testing.T) {
	samples, _ := filepath.Glob("testdata/format*")
	require.NotEmpty(t, samples)
	for _, sample := range samples {
		t.Run(filepath.Base(sample), func(t *testing.T) {
			dir := t.TempDir()
			require.NoError(t, os.CopyFS(dir, os.DirFS(sample)))
			text, err := os.ReadFile(filepath.Join(dir, "calls.json"))
			require.NoError(t, err)
			var recording struct {
				Time  time.Time
				Calls []struct {
					Operation string
					Input     json.RawMessage
					Output    any
				}
			}
			require.NoError(t, json.Unmarshal(text, &recording))
			require.NotEmpty(t, recording.Calls)

			store, err := durable.Open(filepath.Join(dir, "queues.db"), durable.Options{KeepInFlight: true})
			require.NoError(t, err)
			defer store.Close()
			server := sqshttp.NewServer(sqshttp.Options{Clock: memsqs.NewManualClock(recording.Time)})
			require.NoError(t, server.Restore(store))
			for _, c := range recording.Calls {
				r := httptest.NewRequest("POST", "http://localhost:9324/", strings.NewReader(string(c.Input)))
				r.Header.Set("X-Amz-Target", "AmazonSQS."+c.Operation)
				w := httptest.NewRecorder()
				server.ServeHTTP(w, r)
				require.Equal(t, 200, w.Code, "%s: %s", c.Operation, w.Body)
				var got any
				if c.Output != nil {
					require.NoError(t, json.Unmarshal(w.Body.Bytes(), &got))
				}
				requireFields(t, c.Operation, c.Output, got)
			}
		})
	}
}

// requireFields compares two values of JSON. Objects in got can have more fields.
func requireFields(t *testing.T, where string, want, got any) {
	t.Helper()
	require.IsType(t, want, got, where)
	switch want := want.(type) {
	case map[string]any:
		for name, field := range want {
			requireFields(t, where+"/"+name, field, got.(map[string]any)[name])
		}
	case []any:
		require.Len(t, got, len(want), where)
		for i := range want {
			requireFields(t, where, want[i], got.([]any)[i])
		}
	default:
		require.Equal(t, want, got, where)
	}
}

// The command of release a900f03 wrote testdata/topics/queues.db, from config.json and calls of a
// client. calls.json has its answers after a restart. Amazon SNS refuses three of the policies.
func TestStoredTopics(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS("testdata/topics")))
	text, err := os.ReadFile(filepath.Join(dir, "calls.json"))
	require.NoError(t, err)
	var recording struct {
		Time    time.Time
		Answers map[string]string
	}
	require.NoError(t, json.Unmarshal(text, &recording))
	require.Len(t, recording.Answers, 13)

	store, err := durable.Open(filepath.Join(dir, "queues.db"), durable.Options{KeepInFlight: true})
	require.NoError(t, err)
	defer store.Close()
	server := sqshttp.NewServer(sqshttp.Options{Clock: memsqs.NewManualClock(recording.Time), Control: true})
	require.NoError(t, server.Restore(store))
	_, err = snshttp.Serve(server)
	require.NoError(t, err)
	for form, want := range recording.Answers {
		w := httptest.NewRecorder()
		server.ServeHTTP(w, httptest.NewRequest("POST", "http://localhost/", strings.NewReader(form)))
		require.Contains(t, w.Body.String(), want)
	}
	listener := httptest.NewServer(server)
	defer listener.Close()
	c := &command{endpoint: listener.URL}
	requireSampleTopicsDeliver(t, c)
	_, body := c.call(t, "ReceiveMessage", `{"QueueUrl": "numbers", "MessageAttributeNames": ["All"]}`)
	require.Regexp(t, `"a":.*"1e126".*"b":.*"0".*"c":.*"7"`, body) // a send refuses all three as they are stored
}

func TestConfigurationOfStoredTopics(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS("testdata/topics")))
	for _, file := range []string{"queues.db", "new.db"} {
		c := start(t, "-control", "-config", "testdata/topics/config.json", "-data", filepath.Join(dir, file))
		for _, place := range []string{":7: topic events", ":9: topic events", ":21: topic payments.fifo"} {
			require.Contains(t, c.output, "config.json"+place+": Amazon SNS would refuse this")
		}
		requireSampleTopicsDeliver(t, c)
	}
}

func requireSampleTopicsDeliver(t *testing.T, c *command) {
	t.Helper()
	bodies := []string{`{"kind": "c", "v": 3}`, `{"kind": "c", "v": 4}`}
	for _, body := range bodies {
		require.NoError(t, c.publish("events", body))
		require.NoError(t, c.publish("payments.fifo", "paid"))
	}
	require.Equal(t, bodies[:1], c.delivered(t, "orders"))
	require.Equal(t, bodies[1:], c.delivered(t, "large"))
	require.Equal(t, bodies, c.delivered(t, "dead"))
	require.Equal(t, []string{"paid"}, c.delivered(t, "ledger.fifo"))
	require.Len(t, c.delivered(t, "audit"), 1)
	require.Regexp(t, `"Message" ?: ?"paid"`, c.delivered(t, "audit")[0])
}
