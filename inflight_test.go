package memsqs_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// handleCalls are the calls that take a receipt handle.
var handleCalls = map[string]func(q queue, ctx context.Context, handle string) error{
	"Delete": queue.Delete,
	"DeleteBatch": func(q queue, ctx context.Context, handle string) error {
		return firstOfBatch(q.DeleteBatch(ctx, []string{handle}))
	},
	"ChangeVisibility": func(q queue, ctx context.Context, handle string) error {
		return q.ChangeVisibility(ctx, handle, time.Minute)
	},
	"ChangeVisibilityBatch": func(q queue, ctx context.Context, handle string) error {
		return firstOfBatch(q.ChangeVisibilityBatch(ctx, []memsqs.VisibilityChange{{ReceiptHandle: handle, Timeout: time.Minute}}))
	},
}

// firstOfBatch returns the error of the first entry.
func firstOfBatch(err error) error {
	if batch, ok := err.(*memsqs.BatchError); ok {
		return batch.Failed[0]
	}
	return err
}

// Rules 8.1, 8.2.
func TestNewHandleForEachReceive(t *testing.T) {
	q := newQueue(t, memsqs.Config{VisibilityTimeout: seconds(0)})
	send(t, q, "a", "b", "c")
	handles := make(map[string]bool)
	for range 10 {
		for _, m := range receiveAll(t, q, "a", "b", "c") {
			require.LessOrEqual(t, len(m.ReceiptHandle), 1024)
			handles[m.ReceiptHandle] = true
		}
	}
	require.Len(t, handles, 30)
}

func TestDelete(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		q := newQ(memsqs.Config{})
		send(t, q, "a", "b", "c")
		deleteAll(t, q, receiveAll(t, q, "a", "b", "c")[1])
		require.Equal(t, []string{"a", "c"}, contents(q))
		requireVisibleAfter(t, q, 30*time.Second)
		receiveAll(t, q, "a", "c")
	})
}

// Rules 8.3, 8.4.
func TestDeleteAfterVisibilityTimeout(t *testing.T) {
	for _, wait := range []time.Duration{30 * time.Second, 12*time.Hour + 1, 3 * 24 * time.Hour} {
		for _, receivedAgain := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				q := newQueue(t, memsqs.Config{})
				send(t, q, "a")
				m := receiveOne(t, q)
				time.Sleep(wait)
				if receivedAgain {
					receiveOne(t, q)
				}
				deleteAll(t, q, m)
				require.Empty(t, contents(q))
			})
		}
	}
}

// Rules 8.7, 8.5, 7.10.
func TestFIFOHandleExpiresWithTimeout(t *testing.T) {
	for _, timeout := range []time.Duration{5 * time.Second, 20 * time.Second, time.Minute} { // shorter, same, longer
		for name, call := range handleCalls {
			runInBubble(t, name, func(t *testing.T) {
				q := newFIFOQueue(t, memsqs.Config{})
				send(t, q, "a", "b")
				msgs := receiveAll(t, q, "a", "b")
				time.Sleep(10 * time.Second)
				changeVisibility(t, q, msgs[0], timeout)
				changeVisibility(t, q, msgs[1], timeout)
				time.Sleep(timeout - 1)
				require.NoError(t, call(q, t.Context(), msgs[0].ReceiptHandle))
				time.Sleep(1 * time.Nanosecond)
				err := call(q, t.Context(), msgs[1].ReceiptHandle)
				requireRefused(t, err, memsqs.ErrReceiptHandleExpired, "has ended")
				receiveAll(t, q, "b")
				requireRefused(t, call(q, t.Context(), msgs[1].ReceiptHandle), memsqs.ErrReceiptHandleExpired)
			})
		}
	}
}

// Rule 7.10.
func TestFIFOHandleExpiresWithATimeoutOfZero(t *testing.T) {
	q := newFIFOQueue(t, memsqs.Config{})
	send(t, q, "a")
	m := receiveOne(t, q)
	changeVisibility(t, q, m, 0)
	requireRefused(t, q.ChangeVisibility(t.Context(), m.ReceiptHandle, time.Minute), memsqs.ErrReceiptHandleExpired)
	receiveAll(t, q, "a")
}

// Rule 8.6.
func TestFIFOHandleExpiresAtOnce(t *testing.T) {
	for name, call := range handleCalls {
		t.Run(name, func(t *testing.T) {
			q := newFIFOQueue(t, memsqs.Config{VisibilityTimeout: seconds(0)})
			send(t, q, "a")
			m := receiveOne(t, q)
			requireRefused(t, call(q, t.Context(), m.ReceiptHandle), memsqs.ErrReceiptHandleExpired)
			requireCounts(t, q, 1, 0, 0)
		})
	}
}

// Rules 8.8, 8.13.
func TestDeleteAgain(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		q := newQ(memsqs.Config{})
		send(t, q, "a")
		first := receiveOne(t, q)
		time.Sleep(30 * time.Second)
		second := receiveOne(t, q)
		send(t, q, "b")
		for range 3 {
			deleteAll(t, q, second, first)
			time.Sleep(time.Hour)
		}
		require.Equal(t, []string{"b"}, contents(q))
		require.EqualValues(t, 1, q.Stats().Deleted)
	})
}

// Rule 8.9.
func TestDeleteExpiredMessage(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		q := newQ(memsqs.Config{Retention: time.Minute, VisibilityTimeout: seconds(600)})
		send(t, q, "a")
		m := receiveOne(t, q)
		time.Sleep(time.Minute)
		deleteAll(t, q, m)
		require.Zero(t, q.Stats().Deleted)
	})
}

// Rule 8.11.
func TestReceiptHandleIsRequired(t *testing.T) {
	q := newQueue(t, memsqs.Config{})
	for _, call := range handleCalls {
		requireRefused(t, call(q, t.Context(), ""), memsqs.ErrMissingParameter, "receipt handle is empty")
	}
}

// Rules 8.10, 8.13.
func TestInvalidReceiptHandle(t *testing.T) {
	q := newQueue(t, memsqs.Config{Name: "q"})
	other := newQueue(t, memsqs.Config{Name: "q"})
	send(t, q, "a")
	send(t, other, "a")
	m := receiveOne(t, q)
	handle, n := m.ReceiptHandle, len(m.ReceiptHandle)
	for _, invalid := range []string{
		"garbage", m.ID, receiveOne(t, other).ReceiptHandle,
		" " + handle, handle + "\n", handle + "=", handle + handle, handle[1:], handle[:n-1], strings.ToLower(handle),
		strings.Repeat("A", n), strings.Repeat("\n", n), strings.Repeat("\xff", n), strings.Repeat(handle, 10_000),
	} {
		for _, call := range handleCalls {
			requireRefused(t, call(q, t.Context(), invalid), memsqs.ErrReceiptHandleIsInvalid, "not a receipt handle of this queue")
		}
	}
	for i := range handle { // no character is without effect
		for _, c := range []byte("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_+/=\n\r ") {
			if c != handle[i] {
				err := q.Delete(t.Context(), handle[:i]+string(c)+handle[i+1:])
				require.ErrorIs(t, err, memsqs.ErrReceiptHandleIsInvalid)
			}
		}
	}
	deleteAll(t, q, m)
	require.Empty(t, contents(q))

	for range 3000 { // one handle in 256 ends with a zero byte
		send(t, q, "a")
	}
	for _, m := range q.Peek(3000) {
		require.ErrorIs(t, q.Delete(t.Context(), m.ReceiptHandle[:n-1]+"\n"), memsqs.ErrReceiptHandleIsInvalid)
	}
}

// Rules 9.1, 9.2.
func TestStandardQueueAtInFlightLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{MaxInFlight: 2})
		send(t, q, "a", "b", "c")
		receiveAll(t, q, "a", "b")
		_, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
		requireRefused(t, err, memsqs.ErrTooManyInFlight, "2 messages are in flight; there can be at most 2")
		requireAnswer(t, startReceive(t.Context(), q, longPoll), 20*time.Second)
		requireCounts(t, q, 1, 2, 0)
	})
}

// Rules 9.3, 9.4.
func TestFIFOQueueAtInFlightLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newFIFOQueue(t, memsqs.Config{MaxInFlight: 2})
		send(t, q, "a", "b", "c")
		receiveAll(t, q, "a", "b")
		receiveNone(t, q)
		requireAnswer(t, startReceive(t.Context(), q, longPoll), 20*time.Second)
		requireCounts(t, q, 1, 2, 0)
	})
}

// Rule 9.7.
func TestLongGroupDoesNotHideOthers(t *testing.T) {
	q := newFIFOQueue(t, memsqs.Config{MaxInFlight: 2})
	send(t, q, "a-1", "a-2", "a-3", "a-4", "a-5", "b-1")
	receiveNext(t, q, "a-1")
	receiveAll(t, q, "b-1")
}

// A limit below the number of messages in flight leaves these messages alone.
func TestLowerInFlightLimit(t *testing.T) {
	q := newFIFOQueue(t, memsqs.Config{})
	send(t, q, "a", "b", "c", "d")
	msgs := receiveNext(t, q, "a", "b", "c")
	configure(t, q, func(cfg *memsqs.Config) { cfg.MaxInFlight = 1 })
	for _, m := range msgs {
		receiveNone(t, q)
		deleteAll(t, q, m)
	}
	receiveAll(t, q, "d")
}

// FuzzReceiptHandle tries any text as a receipt handle, and a valid handle with a part replaced by
// any text. Only the handle itself is valid.
func FuzzReceiptHandle(f *testing.F) {
	for _, seed := range []string{"", "A", "garbage", "\n", "=", "AAAA", "é", "\xff", strings.Repeat("A", 38)} {
		f.Add(seed, uint(0), uint(0))
		f.Add(seed, uint(7), uint(len(seed)))
		f.Add(seed, uint(37), uint(1))
	}
	f.Fuzz(func(t *testing.T, text string, from, length uint) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a")
		m := receiveOne(t, q)
		handle := m.ReceiptHandle
		from = min(from, uint(len(handle)))
		to := from + min(length, uint(len(handle))-from)
		for _, tried := range []string{text, handle[:from] + text + handle[to:]} {
			if tried != handle && tried != "" {
				requireRefused(t, q.Delete(t.Context(), tried), memsqs.ErrReceiptHandleIsInvalid)
				requireRefused(t, q.ChangeVisibility(t.Context(), tried, 0), memsqs.ErrReceiptHandleIsInvalid)
			}
		}
		requireCounts(t, q, 0, 1, 0)
		deleteAll(t, q, m)
		requireCounts(t, q, 0, 0, 0)
	})
}
