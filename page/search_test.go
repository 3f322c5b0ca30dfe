package page

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// A search finds what people copy from the page, in one queue and in all.
func TestSearch(t *testing.T) {
	q, other := newQueue(t, memsqs.Config{Name: "q"}), newQueue(t, memsqs.Config{Name: "other"})
	h := Handler{Queues: []memsqs.AnyQueue{q, other}}
	Record(q)
	id := send(t, q, memsqs.SendInput{Body: "{\"order\":17,\"to\":[\"Émile  Z\u200b\"]}"})
	send(t, q, memsqs.SendInput{Body: "{ \"order\" : 18 }\r\nnext line"})
	for find, want := range map[string]int{
		id + " ": 1, "\t" + strings.ToUpper(id) + "\u00a0\n": 1, clip(8, id): 1,
		`{   "order": 17,   "to": [     "Émile  Z‹U+200B›"   ] }`: 1,
		`"order": 1`: 2, `"order":18} next`: 1, "émile z": 1,
		id[9:13]: 0, "émilez": 0, `"order": 1 7`: 0, "…": 0, "\xff": 0,
	} {
		for _, query := range []string{"queue=q", "queue=q&show=events", "", "show=events", "name=q"} {
			require.Equal(t, want, rows(h, query+"&find="+url.QueryEscape(find)), "%s %q", query, find)
		}
	}
	require.Equal(t, 0, rows(h, "name=other&find=order"))
	require.Contains(t, read(t, h, "queue=q&message="+id+"+", nil), "The message is visible")
}
