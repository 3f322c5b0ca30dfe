package memsqs_test

import (
	"maps"
	"math"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// Rule 28.6.
func TestPeek(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		start := time.Now()
		send(t, q, "in flight", "returned", "visible")
		sendInput(t, q, memsqs.SendInput{Body: "delayed", Delay: seconds(9)})
		changeVisibility(t, q, receiveNext(t, q, "in flight", "returned")[1], 0)

		stats, got := q.Stats(), q.Peek(10)
		ids := make([]string, 4)
		handles := make([]string, 4)
		for i := range got {
			ids[i], handles[i] = got[i].ID, got[i].ReceiptHandle
		}
		require.Equal(t, []memsqs.MessageState{
			{
				Message: memsqs.Message{ID: ids[0], ReceiptHandle: handles[0], Body: "in flight", SentAt: start, FirstReceivedAt: start, ReceiveCount: 1, InvisibleUntil: start.Add(30 * time.Second)},
				State:   memsqs.InFlight,
				DueAt:   start.Add(30 * time.Second),
			},
			{Message: memsqs.Message{ID: ids[1], ReceiptHandle: handles[1], Body: "returned", SentAt: start, FirstReceivedAt: start, ReceiveCount: 1}, State: memsqs.Visible},
			{Message: memsqs.Message{ID: ids[2], ReceiptHandle: handles[2], Body: "visible", SentAt: start}, State: memsqs.Visible},
			{Message: memsqs.Message{ID: ids[3], ReceiptHandle: handles[3], Body: "delayed", SentAt: start, InvisibleUntil: start.Add(9 * time.Second)}, State: memsqs.Delayed, DueAt: start.Add(9 * time.Second)},
		}, got)
		require.Equal(t, stats, q.Stats())
		require.Equal(t, got, q.Peek(math.MaxInt))
		require.Equal(t, got[:3], q.Peek(3))
		require.Empty(t, q.Peek(0))
		require.Empty(t, q.Peek(-1))
	})
}

func TestBrowseAgreesWithPeek(t *testing.T) {
	onDeadLetterPair(t, memsqs.Config{Name: "source"}, memsqs.Config{}, func(t *testing.T, q, dead queue) {
		attrs := map[string]memsqs.Attribute{"s": {DataType: "String", StringValue: "x"}, "b": {DataType: "Binary", BinaryValue: []byte{0}}}
		for i := range 200 {
			sendInput(t, q, memsqs.SendInput{Body: strconv.Itoa(i), GroupID: strconv.Itoa(i % 7), Attributes: attrs, TraceHeader: "t"})
		}
		giveBack(t, q, receiveOne(t, q), time.Hour, memsqs.Failure{Error: "failed"})
		require.NoError(t, q.MoveToDeadLetterQueue(t.Context(), receiveOne(t, q).ReceiptHandle, nil, nil))
		q.Close()
		for _, q := range []queue{q, dead} {
			peeked, browsed := q.Peek(200), slices.Collect(memsqs.Browse(q))
			require.Len(t, browsed, q.Stats().Messages)
			for i, s := range browsed {
				p := peeked[i]
				require.EqualExportedValues(t, memsqs.Summary{
					ID: p.ID, GroupID: p.GroupID, DeduplicationID: p.DeduplicationID, DeadLetterSource: p.DeadLetterSource,
					Size: len(p.Body) + 16, ReceiveCount: p.ReceiveCount, State: p.State,
					ReceivedTooOften: p.ReceivedTooOften, Retrying: p.Retrying, Failure: p.Failure,
				}, s)
				body, err := s.Body()
				require.NoError(t, err)
				require.Equal(t, []any{p.Body, p.ReceiptHandle, p.SentAt, p.InvisibleUntil}, []any{body, s.ReceiptHandle(), s.SentAt, s.InvisibleUntil})
				a, _ := s.Attribute("b")
				require.Equal(t, attrs["b"], a)
				a.BinaryValue[0]++ // of a copy
				_, ok := s.Attribute("missing")
				require.False(t, ok)
				require.Equal(t, map[string]memsqs.Attribute{"s": attrs["s"], "b": {DataType: "Binary"}}, maps.Collect(s.Attributes()))
				whole, err := s.Load()
				require.NoError(t, err)
				require.Equal(t, p, whole)
			}
		}
	})
	require.Empty(t, slices.Collect(memsqs.Browse(nil)))
}

// The loop can use the queue, and ends although messages keep arriving.
func TestBrowseWhileQueueChanges(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		q := newQ(memsqs.Config{})
		send(t, q, slices.Repeat([]string{"old"}, 200)...)
		for s := range memsqs.Browse(q) {
			send(t, q, "new")
			require.NoError(t, q.Delete(t.Context(), s.ReceiptHandle()))
			_, err := s.Load()
			require.ErrorIs(t, err, memsqs.ErrMessageGone)
		}
		require.Equal(t, slices.Repeat([]string{"new"}, 200), contents(q))
	})
}

func TestBrowseAndExplainNeedConstantMemory(t *testing.T) {
	skipIfHeapDiffers(t)
	const n = 100_000
	q := newFIFOQueue(t, memsqs.Config{Delay: 15 * time.Minute})
	attrs := map[string]memsqs.Attribute{"s": {DataType: "String", StringValue: "x"}}
	for i := range n {
		sendInput(t, q, memsqs.SendInput{Body: "a", GroupID: strconv.Itoa(i), DeduplicationID: strconv.Itoa(i), Attributes: attrs})
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	size := 0
	for s := range memsqs.Browse(q) {
		body, _ := s.Body()
		for _, a := range s.Attributes() {
			size += len(body) + len(a.StringValue)
		}
	}
	reason := q.Explain().Reason
	runtime.ReadMemStats(&after)
	require.Equal(t, 2*n, size)
	require.Equal(t, memsqs.ReasonHidden, reason)
	t.Logf("%d bytes", after.TotalAlloc-before.TotalAlloc)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(n))

	// A page of many queues starts many loops.
	for range 1000 {
		for range memsqs.Browse(q) {
			break
		}
	}
	runtime.ReadMemStats(&before)
	require.Less(t, before.TotalAlloc-after.TotalAlloc, uint64(1<<20))
}

func TestSummarySaysSinceWhenAMessageHasItsState(t *testing.T) {
	clock := new(memsqs.ManualClock)
	q, err := memsqs.NewQueue(memsqs.Config{Clock: clock, Delay: time.Minute})
	require.NoError(t, err)
	after := func(d time.Duration, state memsqs.State, lasts time.Duration) {
		t.Helper()
		clock.Advance(d)
		m := slices.Collect(memsqs.Browse(q))[0]
		require.Equal(t, state, m.State)
		require.Equal(t, lasts, clock.Now().Sub(m.Since))
	}
	clock.Advance(time.Hour)
	_, err = q.Send(t.Context(), memsqs.SendInput{Body: "17"})
	require.NoError(t, err)
	after(time.Second, memsqs.Delayed, time.Second)
	after(time.Minute, memsqs.Visible, time.Second)
	for range 2 {
		msgs, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
		require.NoError(t, err)
		clock.Advance(time.Second)
		require.NoError(t, q.ChangeVisibility(t.Context(), msgs[0].ReceiptHandle, time.Minute))
		after(time.Second, memsqs.InFlight, 2*time.Second)
		after(time.Minute, memsqs.Visible, time.Second)
	}
}
