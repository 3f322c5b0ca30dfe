package memsqstest_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

var errNotNow = errors.New("not now")

// failing returns a BatchError that lists the given entries.
func failing(indexes ...int) *memsqs.BatchError {
	failed := make(map[int]error)
	for _, i := range indexes {
		failed[i] = errNotNow
	}
	return &memsqs.BatchError{Failed: failed}
}

// failedEntries returns the indexes that err lists. It must be nil or have a BatchError.
func failedEntries(t *testing.T, err error) []int {
	t.Helper()
	if err == nil {
		return nil
	}
	var batch *memsqs.BatchError
	require.ErrorAs(t, err, &batch)
	return slices.Sorted(maps.Keys(batch.Failed))
}

// stored returns the bodies of the messages that have the given state.
func stored(q *memsqstest.Queue, state memsqs.State) (all []string) {
	for _, m := range q.Peek(100) {
		if m.State == state {
			all = append(all, m.Body)
		}
	}
	return all
}

func TestInjectedBatchErrorLetsOtherSendsTakeEffect(t *testing.T) {
	for name, tt := range map[string]struct {
		injected error
		send     []string
		failed   []int
		stored   []string
		isSame   bool // the program gets the injected value
	}{
		"one entry":        {failing(1), []string{"a", "b", "c"}, []int{1}, []string{"a", "c"}, true},
		"all entries":      {failing(0, 1), []string{"a", "b"}, []int{0, 1}, nil, true},
		"no entry":         {failing(), []string{"a"}, nil, []string{"a"}, true},
		"wrapped":          {fmt.Errorf("mock: %w", failing(0)), []string{"a", "b"}, []int{0}, []string{"b"}, true},
		"a refused entry":  {failing(0), []string{"a", "b", ""}, []int{0, 2}, []string{"b"}, false},
		"beyond the batch": {failing(1), []string{"a"}, nil, []string{"a"}, false},
		"partly beyond":    {failing(-1, 0, 2), []string{"a", "b"}, []int{0}, []string{"b"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			q.Fail(1, "SendMessageBatch", tt.injected)
			var in []memsqs.SendInput
			for _, body := range tt.send {
				in = append(in, memsqs.SendInput{Body: body})
			}
			results, err := q.SendBatch(t.Context(), in)
			require.Equal(t, tt.failed, failedEntries(t, err))
			require.Equal(t, tt.isSame, err == tt.injected)
			require.Equal(t, tt.stored, stored(q, memsqs.Visible))
			for i := range in {
				require.Equal(t, slices.Contains(tt.failed, i), results[i].MessageID == "", "entry %d", i)
			}
		})
	}
}

func TestInjectedBatchErrorLetsOtherDeletesAndChangesTakeEffect(t *testing.T) {
	q := memsqstest.NewQueue(t, memsqs.Config{})
	q.Put("a", "b", "c", "d")
	msgs := receive(t, q)
	second := failing(1)
	q.Fail(-1, "DeleteMessageBatch", second)
	q.Fail(-1, "ChangeMessageVisibilityBatch", second)

	require.Same(t, second, q.DeleteBatch(t.Context(), []string{msgs[0].ReceiptHandle, msgs[1].ReceiptHandle}))
	releases := []memsqs.VisibilityChange{{ReceiptHandle: msgs[2].ReceiptHandle}, {ReceiptHandle: msgs[3].ReceiptHandle}}
	require.Same(t, second, q.ChangeVisibilityBatch(t.Context(), releases))
	require.Equal(t, []string{"b", "d"}, stored(q, memsqs.InFlight))
	require.Equal(t, []string{"c"}, stored(q, memsqs.Visible))

	err := q.DeleteBatch(t.Context(), []string{"made up", "listed"})
	require.ErrorIs(t, err, memsqs.ErrReceiptHandleIsInvalid)
	require.ErrorIs(t, err, errNotNow)
}

func TestInjectedBatchErrorReachesAClient(t *testing.T) {
	q := memsqstest.NewQueue(t, memsqs.Config{})
	q.Fail(1, "SendMessageBatch", &memsqs.BatchError{Failed: map[int]error{0: memsqstest.Code("InternalError")}})
	answer := get(t.Context(), memsqstest.HTTPClient(t, q), "http://localhost/queue?Action=SendMessageBatch"+
		"&SendMessageBatchRequestEntry.1.Id=a&SendMessageBatchRequestEntry.1.MessageBody=a"+
		"&SendMessageBatchRequestEntry.2.Id=b&SendMessageBatchRequestEntry.2.MessageBody=b")
	require.Equal(t, []string{"b"}, stored(q, memsqs.Visible))
	require.Contains(t, answer, q.Peek(1)[0].ID)
	require.Contains(t, answer, "<Code>InternalError</Code>")
}

// A BatchError would report the other entries as successful.
func TestInjectedBatchErrorDoesNotHideAnErrorOfTheWholeBatch(t *testing.T) {
	q := memsqstest.NewQueue(t, memsqs.Config{})
	q.Fail(-1, "SendMessageBatch", failing(0))
	in := slices.Repeat([]memsqs.SendInput{{Body: "a"}}, 11)
	_, err := q.SendBatch(t.Context(), in)
	require.ErrorIs(t, err, memsqs.ErrBatchTooMany)
	_, err = q.SendBatch(t.Context(), nil)
	require.ErrorIs(t, err, memsqs.ErrBatchEmpty)
	require.Zero(t, q.Stats().Messages)

	q.Close()
	_, err = q.SendBatch(t.Context(), in[:2])
	require.ErrorIs(t, err, memsqs.ErrClosed)
}

func TestInjectedBatchErrorFailsASingleCall(t *testing.T) {
	q := memsqstest.NewQueue(t, memsqs.Config{})
	q.Fail(1, "", failing(1))
	_, err := q.Send(t.Context(), memsqs.SendInput{Body: "a"})
	require.ErrorIs(t, err, errNotNow)
	require.Zero(t, q.Stats().Messages)
}
