package page

import (
	"net/url"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// The first page says what is stuck, and nothing else.
func TestProblems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dead := newQueue(t, memsqs.Config{Name: "dead"})
		q := newQueue(t, memsqs.Config{Name: "orders", DeadLetterQueue: dead, MaxReceiveCount: 2})
		h := Handler{Queues: []memsqs.AnyQueue{q, struct{ *memsqs.Queue }{dead}}}
		require.Contains(t, read(t, h, "", nil), "Nothing is stuck")

		send(t, q, memsqs.SendInput{Body: "17"})
		time.Sleep(time.Minute)
		require.Contains(t, read(t, h, "", nil), "Needs attention orders 1 visible message, but nothing has ever received from this queue.")
		receive(t, q)
		require.Contains(t, read(t, h, "", nil), "Nothing is stuck")
		time.Sleep(90 * time.Second)
		require.Contains(t, read(t, h, "", nil), "Needs attention orders 1 visible message, but nothing has received one for 1 min 30 s.")
		receive(t, q)
		require.Contains(t, read(t, h, "", nil), "Needs attention orders Receivers fail: in the last 5 minutes, messages were received again 1 time, and none was deleted.")
		time.Sleep(6 * time.Minute)
		msgs, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
		require.NoError(t, err)
		require.Empty(t, msgs)
		require.Contains(t, read(t, h, "", nil), "Needs attention dead 1 dead letter. The oldest was sent 8 min 30 s ago.")

		for range 13 {
			for range 10 {
				send(t, q, memsqs.SendInput{Body: "17"})
			}
			require.NoError(t, q.Delete(t.Context(), receive(t, q)))
			time.Sleep(6 * time.Second)
		}
		text := read(t, h, "", nil)
		require.Contains(t, text, "orders Receivers fall behind: 116 more messages than 5 min ago.")
		require.Contains(t, text, "130 in 14 out")
		q.Close()
		require.Contains(t, read(t, h, "", nil), "orders The queue is closed.")
	})
}

// Only receives in the dead-letter queue itself show that its receivers fail.
func TestReceivedDeadLetter(t *testing.T) {
	for _, most := range []int{1, 3} {
		dead := newQueue(t, memsqs.Config{Name: "dead"})
		q := newQueue(t, memsqs.Config{DeadLetterQueue: dead, MaxReceiveCount: most, VisibilityTimeout: new(time.Duration)})
		h := Handler{Queues: []memsqs.AnyQueue{dead}}
		read(t, h, "", nil) // starts to record
		send(t, q, memsqs.SendInput{Body: "17"})
		for range most {
			receive(t, q)
		}
		_, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
		require.NoError(t, err)
		receive(t, dead)
		require.Contains(t, read(t, h, "", nil), "Nothing is stuck")
	}
}

// The page names messages that are received again and again, and how many messages they block.
func TestFailingMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		orders, err := memsqs.NewFIFOQueue(memsqs.Config{Name: "orders.fifo"})
		require.NoError(t, err)
		emails := newQueue(t, memsqs.Config{Name: "emails"})
		h := Handler{Queues: []memsqs.AnyQueue{orders, emails}}
		fail := func(q memsqs.AnyQueue, times int) (handle string) {
			for range times {
				time.Sleep(time.Minute)
				handle = receive(t, q)
			}
			return handle
		}
		read(t, h, "", nil) // starts to record

		id := send(t, orders, memsqs.SendInput{Body: "gift\u202e", GroupID: "ben", DeduplicationID: "1"})
		for i := range 10 {
			send(t, orders, memsqs.SendInput{Body: "book", GroupID: "ben", DeduplicationID: strconv.Itoa(i + 2)})
		}
		send(t, orders, memsqs.SendInput{Body: "book", GroupID: "ada", DeduplicationID: "0"})
		fail(orders, 1)
		require.NoError(t, orders.Delete(t.Context(), receive(t, orders))) // that of ada
		fail(orders, 1)
		require.NotContains(t, read(t, h, "", nil), "gift")
		handle := fail(orders, 1)
		const want = "Message gift‹U+202E› (group ben) has been received 3 times and never deleted. It blocks 10 messages of its group."
		require.Contains(t, read(t, h, "", nil), "Needs attention orders.fifo "+want)
		require.Contains(t, read(t, h, "queue=orders.fifo", nil), want)
		require.Contains(t, serve(h, "", nil).Body.String(), "?queue=orders.fifo&amp;message="+id)
		time.Sleep(time.Hour) // the worker has stopped
		require.Contains(t, read(t, h, "", nil), want)
		require.ErrorIs(t, orders.Delete(t.Context(), handle), memsqs.ErrReceiptHandleExpired)
		require.NoError(t, orders.Delete(t.Context(), receive(t, orders)))
		require.NotContains(t, read(t, h, "", nil), "never deleted")
		require.NoError(t, orders.Purge(t.Context()))

		for i := range 4 {
			send(t, emails, memsqs.SendInput{Body: strconv.Itoa(i)})
		}
		fail(emails, 4*manyReceives)
		text := read(t, h, "", nil)
		require.Equal(t, 3, strings.Count(text, "has been received 3 times and never deleted."))
		require.Contains(t, text, "Also failing: 1 message")
		require.Contains(t, serve(h, "", nil).Body.String(), `<a href="?queue=emails&amp;show=failing">1 message</a>`)
		send(t, emails, memsqs.SendInput{Body: "new"})
		require.Equal(t, 4, strings.Count(serve(h, "queue=emails&show=failing", nil).Body.String(), `<td class="body">`))
		require.NoError(t, emails.Purge(t.Context()))
		require.Contains(t, read(t, h, "", nil), "Nothing is stuck")
	})
}

func TestExpiredMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{Name: "q", Retention: time.Hour})
		h := Handler{Queues: []memsqs.AnyQueue{q}}
		send(t, q, memsqs.SendInput{Body: "before the recording"})
		time.Sleep(2 * time.Hour)
		require.Contains(t, read(t, h, "", nil), "Needs attention q 1 message expired unhandled. The retention is 1 h.")
		time.Sleep(expiryWarningTime)
		require.Contains(t, read(t, h, "", nil), "Nothing is stuck")
		send(t, q, memsqs.SendInput{Body: "order 17"})
		time.Sleep(2 * time.Hour)
		require.Contains(t, read(t, h, "queue=q", nil), "2 messages expired unhandled. The retention is 1 h. Show the events")
		require.Contains(t, read(t, h, "queue=q&show=events&find=expired", nil), "order 17 expired")
	})
}

// A job that waits for its next attempt shows its error wherever it appears.
func TestFailedAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{Name: "q", Retention: 3 * time.Hour})
		h := Handler{Queues: []memsqs.AnyQueue{q}}
		message := "queue=q&message=" + send(t, q, memsqs.SendInput{Body: "17"})
		fail(t, q, receive(t, q), time.Minute, "no route")
		require.Contains(t, read(t, h, "", nil), "attempt 1 of 5 failed with “no route”", "before the recording")
		time.Sleep(time.Minute)
		handle := receive(t, q)
		require.Contains(t, read(t, h, "", nil), "an earlier attempt failed with “no route”")
		require.Contains(t, read(t, h, message, nil), "A receiver has the message.")
		fail(t, q, handle, time.Hour, "no <b>stock")
		time.Sleep(6 * time.Minute)

		require.Contains(t, read(t, h, "", nil), "Message 17 – attempt 2 of 5 failed with “no <b>stock”. The next one is in 54 min.")
		require.Contains(t, read(t, h, message, nil), "Attempt 2 of 5 failed. The next one is in 54 min. Error no <b>stock Retry now")
		for _, query := range []string{"", "&show=retrying", "&show=failing", "&find=stock"} {
			require.Contains(t, read(t, h, "queue=q"+query, nil), "Retrying in 54 min 17 Attempt 2 of 5 failed: no <b>stock")
		}
		require.Contains(t, read(t, h, "queue=q&show=inflight", nil), "In flight 0 Retrying 1 Delayed 0 Failing Events There are no messages here.")

		text := read(t, h, message, url.Values{"action": {"retry"}})
		require.Contains(t, text, "Made visible 2000-01-01 00:01:00.000 UTC Attempt 2 failed with “no <b>stock”: hidden for 1 h")
		handle = receive(t, q)
		require.Contains(t, read(t, h, message, url.Values{"action": {"retry"}}), "1 message not retried", "a handler runs")
		fail(t, q, handle, 3*time.Hour, "no stock")
		require.Contains(t, read(t, h, message, nil), "The message expires in 2 h 53 min, before the next one.")
	})
}
