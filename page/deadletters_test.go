package page

import (
	"fmt"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

func TestDeadLettersDiffer(t *testing.T) {
	dead := newQueue(t, memsqs.Config{Name: "dead"})
	q := newQueue(t, memsqs.Config{Name: "orders", DeadLetterQueue: dead, MaxReceiveCount: 1})
	id := deadLetter(t, q, dead, "17", "no <b>stock")
	deadLetter(t, q, dead, "18", "no <b>stock")
	send(t, q, memsqs.SendInput{Body: "19"})
	fail(t, q, receive(t, q), 0, "no route")
	send(t, q, memsqs.SendInput{Body: "20"})
	require.NoError(t, q.ChangeVisibility(t.Context(), receive(t, q), 0))
	_, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
	require.NoError(t, err)

	for _, queues := range [][]memsqs.AnyQueue{{q, dead}, {dead}} {
		h := Handler{Queues: queues}
		text := read(t, h, "queue=dead", nil)
		require.Contains(t, text, "Reasons 2 no <b>stock 1 no route 1 received, but not deleted")
		require.Contains(t, text, "Dead letter 17 no <b>stock "+id+" invoice orders")
		require.Equal(t, 2, rows(h, "queue=dead&reason="+url.QueryEscape("no <b>stock")))
		require.Equal(t, 0, rows(h, "queue=dead&reason=no"))
		require.Contains(t, read(t, h, "queue=dead&message="+id, nil), "Reason no <b>stock")
	}

	_, err = dead.Redrive(t.Context(), nil, 0) // keeps the attributes
	require.NoError(t, err)
	require.NotContains(t, read(t, Handler{Queues: []memsqs.AnyQueue{q}}, "queue=orders", nil), "stock")
}

// Thousands of different reasons do not hide a frequent one that comes after them.
func TestManyReasons(t *testing.T) {
	dead := newQueue(t, memsqs.Config{Name: "dead"})
	for i := range 3000 {
		reason := fmt.Sprint("no order ", i)
		if i >= 2000 && i%10 == 0 {
			reason = "timeout"
		}
		send(t, dead, memsqs.SendInput{Body: "17", Attributes: withReason(reason)})
	}
	reasons := Handler{Queues: []memsqs.AnyQueue{dead}}.load()[0].Reasons()
	require.Equal(t, reasonCount{"timeout", 100}, reasons[0])
	require.Equal(t, []reasonCount{{"", 2893}}, reasons[maxReasons:])
}
