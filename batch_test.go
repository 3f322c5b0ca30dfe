package memsqs_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// handlesOf returns the receipt handles of messages.
func handlesOf(msgs ...memsqs.Message) []string {
	var all []string
	for _, m := range msgs {
		all = append(all, m.ReceiptHandle)
	}
	return all
}

// Rule 11.1.
func TestBatchHasOneToTenEntries(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		q := newQ(memsqs.Config{})
		for n, code := range map[int]error{0: memsqs.ErrBatchEmpty, 11: memsqs.ErrBatchTooMany} {
			_, err := q.SendBatch(t.Context(), slices.Repeat([]memsqs.SendInput{{Body: "a", GroupID: "g"}}, n))
			requireRefused(t, err, code, "1 to 10")
			requireRefused(t, q.DeleteBatch(t.Context(), make([]string, n)), code, "1 to 10")
			requireRefused(t, q.ChangeVisibilityBatch(t.Context(), make([]memsqs.VisibilityChange, n)), code, "1 to 10")
		}
		require.Empty(t, contents(q))

		var in []memsqs.SendInput
		for _, body := range []string{"1", "2", "3", "4", "5", "6", "7", "8", "9", "10"} {
			in = append(in, memsqs.SendInput{Body: body, GroupID: "g"})
		}
		results, err := q.SendBatch(t.Context(), in)
		require.NoError(t, err)
		require.Len(t, results, 10)
		msgs := receive(t, q, longPoll)
		var changes []memsqs.VisibilityChange
		for _, m := range msgs {
			changes = append(changes, memsqs.VisibilityChange{ReceiptHandle: m.ReceiptHandle, Timeout: time.Hour})
		}
		require.NoError(t, q.ChangeVisibilityBatch(t.Context(), changes))
		require.NoError(t, q.DeleteBatch(t.Context(), handlesOf(msgs...)))
		require.Empty(t, contents(q))
	})
}

// Rule 11.3.
func TestBatchSize(t *testing.T) {
	body := func(size int) memsqs.SendInput { return memsqs.SendInput{Body: strings.Repeat("x", size)} }
	withAttribute := body(1<<19 - 10)
	withAttribute.Attributes = map[string]memsqs.Attribute{"a": {DataType: "String", StringValue: "123"}}
	for _, limit := range []int{1024, 1 << 20} { // the queue's limit does not matter
		q := newQueue(t, memsqs.Config{MaxMessageSize: limit})
		for _, in := range [][]memsqs.SendInput{{body(1<<20 + 1)}, {body(1<<19 + 1), withAttribute}} {
			results, err := q.SendBatch(t.Context(), in)
			requireRefused(t, err, memsqs.ErrBatchTooLong, "1048577 bytes", "at most 1048576")
			require.Nil(t, results)
		}
		require.Empty(t, contents(q))
	}
	q := newQueue(t, memsqs.Config{})
	_, err := q.SendBatch(t.Context(), []memsqs.SendInput{body(1 << 19), withAttribute})
	require.NoError(t, err)
}

// Rule 11.4.
func TestMessageSizeInBatch(t *testing.T) {
	q := newQueue(t, memsqs.Config{MaxMessageSize: 1024})
	in := slices.Repeat([]memsqs.SendInput{{Body: strings.Repeat("x", 1024)}}, 10)
	in[3].Body += "x"
	_, err := q.SendBatch(t.Context(), in)
	requireFailed(t, err, map[int]error{3: memsqs.ErrInvalidParameterValue})
	requireCounts(t, q, 9, 0, 0)
}

// Rules 11.2, 11.9, 11.10, 11.11.
func TestSendBatchEntryFailsAlone(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		q := newQ(memsqs.Config{MaxMessageSize: 1024})
		in := []memsqs.SendInput{
			{Body: "first"},
			{},
			{Body: strings.Repeat("x", 1025)},
			{Body: "\x00"},
			{Body: "a", DeduplicationID: "not valid"},
			{Body: "second"},
			{Body: "a", Attributes: map[string]memsqs.Attribute{"n": {}}},
			{Body: "a", Delay: seconds(901)},
			{Body: "third"},
		}
		for i := range in {
			in[i].GroupID = "g"
		}
		codes := map[int]error{
			1: memsqs.ErrMissingParameter,
			2: memsqs.ErrInvalidParameterValue,
			3: memsqs.ErrInvalidMessageContents,
			4: memsqs.ErrNotFIFO,
			6: memsqs.ErrInvalidParameterValue,
			7: memsqs.ErrInvalidParameterValue,
		}
		if q.FIFO() {
			codes[4] = memsqs.ErrInvalidParameterValue
			_, err := q.SendBatch(t.Context(), in) // rule 11.9
			requireRefused(t, err, memsqs.ErrInvalidParameterValue, "message 7: Delay is 15m1s")
			in[7] = in[6]
		}
		results, err := q.SendBatch(t.Context(), in)
		requireFailed(t, err, codes)
		require.Len(t, results, len(in))
		msgs := receiveAll(t, q, "first", "second", "third")
		for i, m := range map[int]memsqs.Message{0: msgs[0], 5: msgs[1], 8: msgs[2]} {
			require.Equal(t, memsqs.SendResult{MessageID: m.ID, SequenceNumber: m.SequenceNumber}, results[i])
			results[i] = memsqs.SendResult{}
		}
		require.Equal(t, make([]memsqs.SendResult, len(in)), results)
	})
}

// Rule 11.8.
func TestFIFOBatchNeedsAllIDs(t *testing.T) {
	q := newFIFOQueue(t, memsqs.Config{})
	valid := memsqs.SendInput{Body: "a", GroupID: "g", DeduplicationID: "d"}
	for missing, in := range map[string]memsqs.SendInput{
		"GroupID":         {Body: "b", DeduplicationID: "e"},
		"DeduplicationID": {Body: "b", GroupID: "g"},
	} {
		results, err := q.SendBatch(t.Context(), []memsqs.SendInput{valid, in})
		requireRefused(t, err, memsqs.ErrInvalidParameterValue, "message 1 has no "+missing)
		require.Nil(t, results)
	}
	require.Empty(t, contents(q))
}

// Rule 13.6.
func TestDuplicatesInBatch(t *testing.T) {
	q := newFIFOQueue(t, memsqs.Config{})
	results, err := q.SendBatch(t.Context(), []memsqs.SendInput{
		{Body: "a", GroupID: "g", DeduplicationID: "1"},
		{Body: "b", GroupID: "g", DeduplicationID: "1"},
		{Body: "c", GroupID: "g", DeduplicationID: "2"},
	})
	require.NoError(t, err)
	requireDuplicate(t, true, results[0], results[1])
	receiveAll(t, q, "a", "c")
}

// Rules 11.2, 11.5.
func TestDeleteBatchEntryFailsAlone(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		q := newQ(memsqs.Config{})
		send(t, q, "a", "b", "c")
		expired := receiveNext(t, q, "a")[0]
		time.Sleep(30 * time.Second)
		msgs := receiveAll(t, q, "b", "c", "a")
		err := q.DeleteBatch(t.Context(), []string{msgs[0].ReceiptHandle, "garbage", "", msgs[0].ReceiptHandle, expired.ReceiptHandle})
		codes := map[int]error{1: memsqs.ErrReceiptHandleIsInvalid, 2: memsqs.ErrMissingParameter}
		want := []string{"c"}
		if q.FIFO() {
			codes[4] = memsqs.ErrReceiptHandleExpired
			want = []string{"a", "c"}
		}
		requireFailed(t, err, codes)
		require.Equal(t, want, contents(q))
	})
}

// Rule 11.5.
func TestChangeVisibilityBatchEntryFailsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a", "b", "c", "d")
		msgs := receiveAll(t, q, "a", "b", "c", "d")
		deleteAll(t, q, msgs[3])
		change := func(i int, timeout time.Duration) memsqs.VisibilityChange {
			return memsqs.VisibilityChange{ReceiptHandle: msgs[i].ReceiptHandle, Timeout: timeout}
		}
		err := q.ChangeVisibilityBatch(t.Context(), []memsqs.VisibilityChange{
			change(2, time.Hour), {ReceiptHandle: "garbage"}, change(1, -1), {}, change(3, 0), change(2, 0), change(0, 0),
		})
		requireFailed(t, err, map[int]error{
			1: memsqs.ErrReceiptHandleIsInvalid,
			2: memsqs.ErrInvalidParameterValue,
			3: memsqs.ErrMissingParameter,
			4: memsqs.ErrMessageGone,
		})
		receiveAll(t, q, "c", "a") // in the order of the batch
	})
}

// Rule 27.5.
func TestWholeBatchIsCheckedFirst(t *testing.T) {
	q := newQueue(t, memsqs.Config{})
	long := memsqs.SendInput{Body: strings.Repeat("\x00", 1<<20)}
	_, err := q.SendBatch(t.Context(), slices.Repeat([]memsqs.SendInput{long}, 11))
	requireRefused(t, err, memsqs.ErrBatchTooMany)
	_, err = q.SendBatch(t.Context(), []memsqs.SendInput{long, {Body: "x", DeduplicationID: "d"}})
	requireRefused(t, err, memsqs.ErrBatchTooLong)
}

func TestBatchError(t *testing.T) {
	third := &memsqs.Error{Code: memsqs.ErrMissingParameter, Queue: "q", Detail: "third"}
	eighth := &memsqs.Error{Code: memsqs.ErrNotFIFO, Detail: "eighth"}
	err := &memsqs.BatchError{Failed: map[int]error{7: eighth, 2: third}}
	require.EqualError(t, err, "memsqs: 2 of the batch failed; entry 2: "+third.Error()+"; entry 7: "+eighth.Error())
	require.Equal(t, []error{third, eighth}, err.Unwrap())
	require.ErrorIs(t, err, memsqs.ErrNotFIFO)
	require.NotErrorIs(t, err, memsqs.ErrClosed)
	first, _ := errors.AsType[*memsqs.Error](err)
	require.Same(t, third, first)

	for i := range 12 {
		err.Failed[i] = memsqs.ErrClosed
	}
	require.ErrorContains(t, err, "; entry 9: queue is closed; and 2 more")
}
