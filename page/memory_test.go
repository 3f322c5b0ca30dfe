package page

import (
	"fmt"
	"maps"
	"net/http/httptest"
	"net/url"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// requireSmall checks that a view allocates less than 5 MiB.
func requireSmall(t *testing.T, h Handler, query string) {
	t.Helper()
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		return // the race detector makes the program allocate more
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	w := serve(h, query, nil)
	runtime.ReadMemStats(&after)
	require.Contains(t, w.Body.String(), "</html>")
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(5<<20), query)
}

// backlog returns a page with n dead letters, each with its own group and reason, and the views of it.
func backlog(t testing.TB, n int) (h Handler, views map[string]string) {
	q, err := memsqs.NewFIFOQueue(memsqs.Config{Name: "q.fifo", Delay: 15 * time.Minute})
	require.NoError(t, err)
	Record(q)
	var last memsqs.SendResult
	for i := range n {
		id := strconv.Itoa(i)
		in := memsqs.SendInput{Body: `{"Order": ` + id + `}`, GroupID: id, DeduplicationID: id, Attributes: withReason("No order " + id + " of " + letters(i))}
		in.Attributes["key"] = memsqs.Attribute{DataType: "Binary", BinaryValue: make([]byte, 64)}
		last, err = q.Send(t.Context(), in)
		require.NoError(t, err)
	}
	return Handler{Queues: []memsqs.AnyQueue{q}}, map[string]string{
		"overview":  "",
		"queue":     "queue=q.fifo",
		"last page": "queue=q.fifo&show=delayed&from=" + strconv.Itoa(n-perPage),
		"failing":   "queue=q.fifo&show=failing",
		"reason":    "queue=q.fifo&reason=none",
		"kind":      "queue=q.fifo&kind=invoice",
		"group":     "queue=q.fifo&group=99",
		"events":    "queue=q.fifo&show=events",
		"search":    "find=99%7D",
		"message":   "queue=q.fifo&message=" + last.MessageID,
		"copy":      "queue=q.fifo&copy=" + last.MessageID,
	}
}

func TestViewsOfBacklog(t *testing.T) {
	n := 12_000
	if os.Getenv("MEMSQS_CI") != "" && !testing.Short() {
		n = 250_000
	}
	h, views := backlog(t, n)
	require.Equal(t, perPage, rows(h, views["last page"]))
	require.Contains(t, read(t, h, views["message"], nil), `"Order": `+strconv.Itoa(n-1))
	for _, query := range views {
		requireSmall(t, h, query)
	}
}

// BenchmarkView shows the time and the memory of each view of a million messages.
func BenchmarkView(b *testing.B) {
	h, views := backlog(b, 1_000_000)
	for _, name := range slices.Sorted(maps.Keys(views)) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				serve(h, views[name], nil)
			}
		})
	}
}

// A countedBody is a stored body that counts how often it is read.
type countedBody struct {
	text  string
	reads *int
}

func (b countedBody) Len() int { return len(b.text) }

func (b countedBody) Load() (string, error) {
	*b.reads++
	return b.text, nil
}

func TestRefreshReadsOnlyShownBodies(t *testing.T) {
	reads := 0
	q := newQueue(t, memsqs.Config{Name: "q", Snapshot: &memsqs.Snapshot{
		StoreBody: func(body string) memsqs.StoredBody { return countedBody{body, &reads} },
	}})
	Record(q)
	h := Handler{Queues: []memsqs.AnyQueue{q}}
	var id string
	for i := range 250 {
		id = send(t, q, memsqs.SendInput{Body: fmt.Sprint("order ", i), Attributes: withReason("no stock")})
	}
	for query, want := range map[string]int{
		"": 100, "queue=q&from=200": 50, "queue=q&reason=no+stock": 100, "queue=q&message=" + id: 1,
		"queue=q&show=failing&copy=" + id: 0, "queue=q&show=events": 0, "queue=q&find=order": 0, "find=order": 0,
	} {
		reads = 0
		r, w := httptest.NewRequest("GET", "/?"+query, nil), httptest.NewRecorder()
		r.Header.Set(refreshHeader, "1")
		h.ServeHTTP(w, r)
		require.Contains(t, w.Body.String(), "</html>")
		require.Equal(t, want, reads, query)
	}

	reads = 0
	require.Contains(t, read(t, h, "queue=q", url.Values{"action": {"delete-all"}}), "250 messages deleted.")
	require.Contains(t, read(t, h, "queue=q&show=events&find="+id, nil), "order 249 deleted")
	require.Zero(t, reads)
}
