package durable

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// The files of each format open whole. want.json is what the code that wrote them saw in them.
func TestFormats(t *testing.T) {
	for format := 1; format <= schemaVersion; format++ {
		for _, name := range []string{"closed", "killed"} {
			t.Run(fmt.Sprint(format, "/", name), func(t *testing.T) {
				dir := fmt.Sprint("testdata/format", format)
				checkSample(t, dir, name, crash(t, filepath.Join(dir, name+".db")), Options{})
				checkSample(t, dir, name, crash(t, filepath.Join(dir, name+".db")), Options{BodyCache: 1})
			})
		}
	}
}

var sampleTime = time.Date(2026, 3, 1, 12, 0, 0, 123456789, time.UTC)

// A sample describes the files of one format.
type sample struct {
	Handles map[string]string          // by queue: of a message in flight
	Seen    map[string]json.RawMessage // by file: the result of observe
}

// checkSample checks that the file at path has all that the sample with the given name has.
func checkSample(t *testing.T, dir, name, path string, opts Options) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "want.json"))
	require.NoError(t, err)
	var s sample
	require.NoError(t, json.Unmarshal(text, &s))
	var want, got any
	require.NoError(t, json.Unmarshal(s.Seen[name], &want))
	require.NoError(t, json.Unmarshal(observe(t, path, s.Handles, opts), &got))
	requireFields(t, name, want, got)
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
			requireFields(t, fmt.Sprint(where, "/", i), want[i], got.([]any)[i])
		}
	default:
		if at, err := time.Parse(time.RFC3339, fmt.Sprint(got)); err == nil {
			got = at.UTC().Format(time.RFC3339Nano)
		}
		require.Equal(t, want, got, where)
	}
}

// sampleQueues opens a queue and its dead-letter queue.
func sampleQueues(t *testing.T, s *Store, suffix string, cfg memsqs.Config) (q, dead memsqs.AnyQueue) {
	cfg.Name, cfg.VisibilityTimeout = "dead"+suffix, new(time.Hour)
	dead = openIn(t, s, cfg)
	cfg.Name, cfg.DeadLetterQueue, cfg.MaxReceiveCount = "orders"+suffix, dead, 2
	return openIn(t, s, cfg), dead
}

// observe uses the queues of a sample, and returns all that it sees.
func observe(t *testing.T, path string, handles map[string]string, opts Options) []byte {
	opts.KeepInFlight, opts.noSync = true, true
	s := openStore(t, path, opts)
	defer s.Close()
	seen := map[string]any{"metadata": s.Metadata(), "queues": s.Queues()}
	seen["earlier"] = openIn(t, s, memsqs.Config{Name: "earlier", Clock: memsqs.NewManualClock(sampleTime)}).Peek(100)
	for _, suffix := range []string{".fifo", ""} {
		clock := memsqs.NewManualClock(sampleTime.Add(time.Minute))
		q, dead := sampleQueues(t, s, suffix, memsqs.Config{Clock: clock})
		name := q.Config().Name
		seen[name], seen["dead"+suffix] = q.Peek(100), dead.Peek(100)
		before := q.Stats().Messages
		if q.FIFO() {
			for _, id := range []string{"deleted", "visible"} {
				sent, err := q.Send(t.Context(), memsqs.SendInput{Body: "x", GroupID: "x", DeduplicationID: id})
				require.NoError(t, err)
				seen["duplicate of "+id] = sent
			}
		}
		require.Error(t, q.ChangeVisibility(t.Context(), handles[name], 12*time.Hour), "12 hours count from the receive")
		require.NoError(t, q.Delete(t.Context(), handles[name]))
		require.Equal(t, before-1, q.Stats().Messages)
		_, err := dead.Redrive(t.Context(), nil, 0)
		require.NoError(t, err)
		clock.Advance(2 * time.Hour)
		var order []string
		for _, m := range receive(t, q) {
			order = append(order, fmt.Sprintf("%.20s, receive %d", m.Body, m.ReceiveCount))
		}
		seen["order of "+name] = order
	}
	text, err := json.Marshal(seen)
	require.NoError(t, err)
	return text
}

// With DURABLE_WRITE_SAMPLE=1 and TZ=UTC, the test writes the files of a new format.
func TestWriteSample(t *testing.T) {
	if os.Getenv("DURABLE_WRITE_SAMPLE") == "" {
		t.Skip("DURABLE_WRITE_SAMPLE is not set")
	}
	dir := fmt.Sprint("testdata/format", schemaVersion)
	require.NoError(t, os.Mkdir(dir, 0o755), "the files of a format never change")
	ctx, clock := t.Context(), memsqs.NewManualClock(sampleTime)
	path := filepath.Join(t.TempDir(), "queues.db")
	// The queue earlier has an expired, an interrupted and a damaged message.
	earlier := memsqs.Config{Name: "earlier", Clock: memsqs.NewManualClock(sampleTime.Add(-time.Hour)), Retention: 30 * time.Minute}
	s := openStore(t, path, Options{})
	send(t, openIn(t, s, earlier), long("expired"))
	require.NoError(t, s.opened("earlier").Close())
	earlier.Clock = clock
	send(t, openIn(t, s, earlier), "interrupted", "damaged")
	receive(t, s.opened("earlier"))
	path = crash(t, path)
	execute(t, path, "UPDATE messages SET body = 'DAMAGED' WHERE body = 'damaged'")
	s = openStore(t, path, Options{SyncInterval: time.Hour, SetAsideDamaged: true})
	openIn(t, s, earlier)
	require.NoError(t, s.SetMetadata("orders", `{"team": "café"}`))
	require.NoError(t, s.SetMetadata("never opened", "text"))
	files := map[string]string{"closed": path}
	killOnArrival := journalFunc(func(c *memsqs.Change) error {
		if c.Event == memsqs.EventArrived && c.Message.Body == "moving" {
			require.NoError(t, s.flush())
			files["killed"] = crash(t, path)
		}
		return nil
	})
	out := sample{make(map[string]string), make(map[string]json.RawMessage)}
	for _, suffix := range []string{".fifo", ""} {
		q, _ := sampleQueues(t, s, suffix, memsqs.Config{Clock: clock, Journals: []memsqs.Journal{killOnArrival}})
		put := func(in memsqs.SendInput) {
			clock.Advance(time.Second)
			if q.FIFO() {
				in.DeduplicationID = strings.Fields(in.Body)[0]
				if in.GroupID == "" {
					in.GroupID = in.DeduplicationID
				}
			}
			_, err := q.Send(ctx, in)
			require.NoError(t, err)
		}
		take := func(body string) string {
			put(memsqs.SendInput{Body: body})
			clock.Advance(time.Millisecond)
			return receive(t, q)[0].ReceiptHandle
		}
		require.NoError(t, q.Delete(ctx, take("deleted")))
		require.NoError(t, q.ChangeVisibility(ctx, take("dead "+strings.Repeat("letter ", 50)), 0))
		require.NoError(t, q.ChangeVisibility(ctx, receive(t, q)[0].ReceiptHandle, 0))
		out.Handles[q.Config().Name] = take("in flight")
		require.NoError(t, q.ChangeVisibility(ctx, take("extended"), 90*time.Minute))
		require.NoError(t, giveBack(q, take("retrying"), 10*time.Minute, "no answer from 'café'"))
		moving := take("moving")
		require.NoError(t, q.ChangeVisibility(ctx, take("returned"), 0))
		put(memsqs.SendInput{Body: "visible <é> '😀'\r\n", GroupID: "group", TraceHeader: "Root=1", Attributes: map[string]memsqs.Attribute{
			"text":   {DataType: "String", StringValue: `<é> "x"`},
			"number": {DataType: "Number.float", StringValue: "1.5"},
			"binary": {DataType: "Binary", BinaryValue: []byte{0, 255}},
		}})
		put(memsqs.SendInput{Body: strings.Repeat("long ", 900), GroupID: "group", TraceHeader: "Root=2", Attributes: map[string]memsqs.Attribute{
			"long": {DataType: "String", StringValue: strings.Repeat("value ", 200)},
		}})
		if !q.FIFO() {
			put(memsqs.SendInput{Body: "delayed", Delay: new(15 * time.Minute)})
		}
		require.NoError(t, q.MoveToDeadLetterQueue(ctx, moving, nil, nil))
	}
	require.NoError(t, s.Close())
	for name, path := range files {
		for _, suffix := range []string{"", "-wal"} {
			if content, err := os.ReadFile(path + suffix); err == nil {
				require.NoError(t, os.WriteFile(filepath.Join(dir, name+".db"+suffix), content, 0o644))
			}
		}
		out.Seen[name] = observe(t, path, out.Handles, Options{})
	}
	text, err := json.MarshalIndent(out, "", "\t")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "want.json"), append(text, '\n'), 0o644))
}
