package page

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

func TestManyQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := Handler{Topics: func(queue string) []string {
			return map[string][]string{"q007": {"<b>news", "sales"}, "q150": {"sales"}}[queue]
		}}
		for i := range 200 {
			q := newQueue(t, memsqs.Config{Name: fmt.Sprintf("q%03d", i), Retention: time.Duration(200-i) * time.Minute})
			for range 1 + i%7 {
				send(t, q, memsqs.SendInput{Body: "17"})
			}
			h.Queues = append(h.Queues, q)
		}
		time.Sleep(90 * time.Second)
		names := func(query string) (all []string) {
			for _, match := range regexp.MustCompile(`"row"><a href="\?queue=(\w+)`).FindAllStringSubmatch(serve(h, query, nil).Body.String(), -1) {
				all = append(all, match[1])
			}
			return all
		}
		for query, first := range map[string]string{"": "q000", "from=100": "q100", "sort=-name": "q199", "sort=visible": "q006", "sort=-visible": "q199", "sort=x": "q000", "sort=visible&name=Q1+": "q104"} {
			found := names(query)
			require.Len(t, found, 100, query)
			require.Equal(t, first, found[0], query)
		}
		require.Equal(t, []string{"q007", "q150"}, names("name=sales"))
		require.Contains(t, read(t, h, "name=none", nil), "No queue matches")
		require.Contains(t, read(t, h, "queue=q007", nil), "Fed by <b>news , sales")

		text := read(t, h, "", nil)
		require.Contains(t, text, "q007 Fed by <b>news , sales")
		require.Contains(t, text, "Needs attention q199 4 messages expired")
		require.Contains(t, text, "195 more warnings")
		require.Equal(t, 100, strings.Count(read(t, h, "show=warnings&from=100", nil), "nothing has ever received"))
		for _, q := range h.Queues {
			for range 100 {
				send(t, q, memsqs.SendInput{Body: "17"})
			}
			fail(t, q, receive(t, q), time.Hour, "no stock")
		}
		time.Sleep(5 * time.Minute) // for whole charts
		requireSmall(t, h, "")
		requireSmall(t, h, "find=17")
	})
}
