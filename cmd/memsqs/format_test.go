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
