package page

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

func TestRetryAndDelete(t *testing.T) {
	q, err := memsqs.NewFIFOQueue(memsqs.Config{Name: "q.fifo", ContentBasedDeduplication: true})
	require.NoError(t, err)
	dead, err := memsqs.NewFIFOQueue(memsqs.Config{Name: "dead.fifo"})
	require.NoError(t, err)
	h := Handler{Queues: []memsqs.AnyQueue{q, dead}}
	var ids []string
	for i := range 2400 {
		ids = append(ids, deadLetter(t, q, dead, fmt.Sprintf("<%d>", i), []string{"no stock", "timeout"}[i%2]))
	}
	do := func(query, action string, ids []string, want string, retried, left int) {
		t.Helper()
		require.Contains(t, read(t, h, "queue=dead.fifo"+query, url.Values{"action": {action}, "id": ids}), want)
		require.Equal(t, []int{retried, left}, []int{q.Stats().Messages, dead.Stats().Messages})
	}
	h.ReadOnly = true
	do("", "delete-all", nil, "this page is read-only", 0, 2400)
	require.NotContains(t, read(t, h, "queue=dead.fifo", nil), "selected")
	h.ReadOnly = false
	do("", "delete-selected", nil, "no message is selected", 0, 2400)
	do("", "retry", nil, "the message is gone", 0, 2400)
	do("&find=nothing", "delete-all", nil, "0 messages deleted.", 0, 2400)
	do("&message="+ids[0], "retry", nil, "1 message retried.", 1, 2399)
	do("", "retry-selected", []string{ids[4], ids[2], ids[0]}, "2 messages retried. That did not work: 1 message not retried: the message is gone", 3, 2397)
	do("", "delete-selected", []string{ids[1], ids[2399]}, "2 messages deleted.", 3, 2395)
	do("&reason=timeout&find=%3C99", "delete-all", nil, "6 messages deleted.", 3, 2389)
	do("&find=STOCK+&from=100", "retry-all", nil, "1 197 messages retried.", 1200, 1192)
	do("", "delete-all", nil, "1 192 messages deleted.", 1200, 0)
	for i, m := range q.Peek(1200) {
		require.Equal(t, fmt.Sprintf("<%d>", 2*i), m.Body)
		require.Equal(t, []string{"kind"}, slices.Collect(maps.Keys(m.Attributes)))
	}
}

// blockedGroups returns a FIFO queue in which a failed job blocks each group, and the ids of all
// its messages. A receive waits for the next message. Call blockedGroups in a bubble.
func blockedGroups(t *testing.T, groups, size int) (q *memsqstest.Queue, ids []string) {
	t.Helper()
	q = memsqstest.NewFIFOQueue(t, memsqs.Config{Name: "q.fifo", ContentBasedDeduplication: true})
	for i := range groups * size {
		ids = append(ids, send(t, q, memsqs.SendInput{Body: fmt.Sprint(i), GroupID: fmt.Sprint(i % groups)}))
	}
	for range groups {
		fail(t, q, receive(t, q), time.Hour, "bad address")
	}
	go q.Receive(t.Context(), memsqs.ReceiveInput{WaitTime: new(20 * time.Second)})
	synctest.Wait()
	return q, ids
}

func TestDeletingBlockedGroupsDeliversNoneOfTheirMessages(t *testing.T) {
	for name, tt := range map[string]struct {
		action       string
		groups, size int
	}{
		"one group":    {"delete-all", 1, 30},
		"a selection":  {"delete-selected", 2, 30},
		"a long group": {"delete-all", 1, chunkSize + 1},
		"many groups":  {"delete-all", chunkSize + 1, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q, ids := blockedGroups(t, tt.groups, tt.size)
				h := Handler{Queues: []memsqs.AnyQueue{q}}
				w := serve(h, "queue=q.fifo", url.Values{"action": {tt.action}, "id": ids})
				require.Contains(t, w.Body.String(), plural(len(ids), "message")+" deleted.")
				require.Zero(t, q.Stats().Messages)
				require.EqualValues(t, tt.groups, q.Stats().Received)
			})
		})
	}
}

func TestGroupStaysBlockedAfterAFailedDelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, _ := blockedGroups(t, 1, 30)
		q.Fail(1, "DeleteMessage", memsqstest.Code("InternalError"))
		h := Handler{Queues: []memsqs.AnyQueue{q}}
		form := url.Values{"action": {"delete-all"}}
		require.Contains(t, read(t, h, "queue=q.fifo", form), "28 messages deleted. That did not work: 2 messages not deleted")
		require.Contains(t, read(t, h, "queue=q.fifo", form), "2 messages deleted.")
		require.EqualValues(t, 1, q.Stats().Received)
	})
}

func TestDeletingADelayedGroupDeliversNoneOfItsMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memsqstest.NewFIFOQueue(t, memsqs.Config{Name: "q.fifo", Delay: time.Minute})
		send(t, q, memsqs.SendInput{Body: "delayed", GroupID: "g", DeduplicationID: "delayed"})
		// Dead letters skip the Delay, so only the delayed message holds them back.
		source := memsqstest.NewFIFOQueue(t, memsqs.Config{ContentBasedDeduplication: true})
		for i := range chunkSize {
			deadLetter(t, source, q, fmt.Sprint(i), "timeout")
		}
		go q.Receive(t.Context(), memsqs.ReceiveInput{WaitTime: new(20 * time.Second)})
		synctest.Wait()
		require.Equal(t, 1, q.Stats().Delayed)

		read(t, Handler{Queues: []memsqs.AnyQueue{q}}, "queue=q.fifo", url.Values{"action": {"delete-all"}})
		require.Zero(t, q.Stats().Messages)
		require.Zero(t, q.Stats().Received)
	})
}

// An interrupting queue cancels the request at its first delete, but still performs each delete.
type interrupting struct {
	*memsqstest.Queue
	cancel context.CancelFunc
}

func (q interrupting) DeleteBatch(ctx context.Context, receiptHandles []string) error {
	q.cancel()
	return q.Queue.DeleteBatch(context.WithoutCancel(ctx), receiptHandles)
}

func TestGroupStaysBlockedAfterAnInterruptedDelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, _ := blockedGroups(t, 1, chunkSize+1)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		h := Handler{Queues: []memsqs.AnyQueue{interrupting{q, cancel}}}
		withContext := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { h.ServeHTTP(w, r.WithContext(ctx)) })
		serve(withContext, "queue=q.fifo", url.Values{"action": {"delete-all"}})
		require.Equal(t, 2, q.Stats().Messages, "the failed job, and the message after the first chunk")
		require.EqualValues(t, 1, q.Stats().Received)
	})
}

func TestRetryOfAFailedFIFOJobDeliversIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, ids := blockedGroups(t, 1, 2)
		h := Handler{Queues: []memsqs.AnyQueue{q}}
		require.Contains(t, read(t, h, "queue=q.fifo&message="+ids[0], url.Values{"action": {"retry"}}), "1 message retried.")
		require.Equal(t, 2, q.Stats().Messages)
		require.Equal(t, 2, q.Count(ids[0], memsqs.EventReceived))
	})
}

// Through awssqs, a Consumer sends a copy, which does not know its source.
func TestRetryWithoutSource(t *testing.T) {
	q, dead := newQueue(t, memsqs.Config{Name: "q"}), newQueue(t, memsqs.Config{Name: "dead"})
	h := Handler{Queues: []memsqs.AnyQueue{q, dead}}
	send(t, dead, memsqs.SendInput{Body: "17", Attributes: withReason("no stock")})
	require.Contains(t, read(t, h, "queue=dead", url.Values{"action": {"retry-all"}}), "1 message not retried: the source queue is unknown or closed; choose a queue")
	require.Contains(t, read(t, h, "queue=dead", url.Values{"action": {"retry-all"}, "to": {"q"}}), "1 message retried.")
	require.Equal(t, 1, q.Stats().Visible)
}

func TestRetryAfterSourceIsClosed(t *testing.T) {
	q, dead := newQueue(t, memsqs.Config{Name: "q"}), newQueue(t, memsqs.Config{Name: "dead"})
	deadLetter(t, q, dead, "17", "no stock")
	q.Close()
	h := Handler{Queues: []memsqs.AnyQueue{dead}}
	require.Contains(t, read(t, h, "queue=dead", url.Values{"action": {"retry-all"}}), "choose a queue under")
	require.Equal(t, 1, dead.Stats().Messages)
}

// A refresh would put the list and its buttons under the heading of the deleted queue.
func TestDeletedQueueShowsNoOtherMessages(t *testing.T) {
	other := newQueue(t, memsqs.Config{Name: "other"})
	send(t, other, memsqs.SendInput{Body: "17"})
	h := Handler{Queues: []memsqs.AnyQueue{other}}
	for _, query := range []string{"queue=gone", "queue=gone&find=17"} {
		text := read(t, h, query, nil)
		require.Contains(t, text, `there is no queue "gone"`)
		require.NotContains(t, text, "Delete")
	}
}

// A FIFO queue remembers the id of a dead letter that has passed through it.
func TestRetryIsNoDuplicateAndHasNoReason(t *testing.T) {
	for _, action := range []string{"retry-all", "redrive"} {
		t.Run(action, func(t *testing.T) {
			var h Handler
			for _, name := range []string{"q.fifo", "slow.fifo", "dead.fifo"} {
				q, err := memsqs.NewFIFOQueue(memsqs.Config{Name: name, ContentBasedDeduplication: true})
				require.NoError(t, err)
				h.Queues = append(h.Queues, q)
			}
			q, slow, dead := h.Queues[0], h.Queues[1], h.Queues[2]
			deadLetter(t, q, slow, "17", "no stock")
			require.NoError(t, slow.MoveToDeadLetterQueue(t.Context(), receive(t, slow), dead, nil))

			require.Regexp(t, "1 message (retried|moved)", read(t, h, "queue=dead.fifo", url.Values{"action": {action}}))
			back := slow.Peek(10)
			require.Len(t, back, 1)
			require.Equal(t, []string{"kind"}, slices.Collect(maps.Keys(back[0].Attributes)))
		})
	}
}
