package memsqs_test

import (
	"context"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// skipIfHeapDiffers skips a test that measures the heap if the race detector changes the result, or
// if the test would take too long.
func skipIfHeapDiffers(t *testing.T) {
	info, _ := debug.ReadBuildInfo()
	if testing.Short() || slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("with -short or -race, the heap is not measured")
	}
}

// A waiting message takes at most 300 bytes in a standard queue, and 512 in a FIFO queue if it is
// alone in its group. The texts that the sender provides are not included.
func TestMemoryOfWaitingMessages(t *testing.T) {
	skipIfHeapDiffers(t)
	const n = 125_000 // the maps of a FIFO queue take most memory per message at this size
	ids := make([]string, n)
	for i := range ids {
		ids[i] = strconv.Itoa(i)
	}
	for name, test := range map[string]struct {
		q     queue
		bytes int64
	}{
		"standard": {newQueue(t, memsqs.Config{}), 300},
		"FIFO":     {newFIFOQueue(t, memsqs.Config{}), 512},
	} {
		t.Run(name, func(t *testing.T) {
			before := heapInUse()
			sendIDs(t, test.q, ids)
			got := (heapInUse() - before) / n
			t.Logf("%d bytes per message", got)
			require.LessOrEqual(t, got, test.bytes)
		})
	}
}

func TestMemoryOfAttribute(t *testing.T) {
	skipIfHeapDiffers(t)
	const n = 50_000
	q := newQueue(t, memsqs.Config{})
	before := heapInUse()
	for range n {
		sendInput(t, q, memsqs.SendInput{Body: "a", Attributes: map[string]memsqs.Attribute{"kind": {DataType: "String", StringValue: "b"}}})
	}
	got := (heapInUse() - before) / n
	t.Logf("%d bytes per message", got)
	require.LessOrEqual(t, got, int64(500))
}

// Messages whose attributes repeat take little more memory than messages without any, even between
// messages with attributes of their own.
func TestMemoryOfRepeatedAttributes(t *testing.T) {
	skipIfHeapDiffers(t)
	const n = 50_000
	perMessage := func(tenant func(i int) string) int64 {
		q := newQueue(t, memsqs.Config{})
		before := heapInUse()
		for i := range n {
			sendInput(t, q, memsqs.SendInput{Body: "a", Attributes: map[string]memsqs.Attribute{
				"kind":   {DataType: "String", StringValue: "order"},
				"tenant": {DataType: "String", StringValue: tenant(i)},
			}})
		}
		defer runtime.KeepAlive(q)
		return (heapInUse() - before) / n
	}
	repeated := perMessage(func(int) string { return "acme" })
	unique := perMessage(strconv.Itoa)
	mixed := perMessage(func(i int) string { return strconv.Itoa(i % 2 * i) })
	t.Logf("bytes per message: %d repeated, %d unique, %d mixed", repeated, unique, mixed)
	require.LessOrEqual(t, repeated, int64(300))
	require.LessOrEqual(t, unique, int64(510))
	require.LessOrEqual(t, mixed, (repeated+unique)/2+20)
}

// The test prints the table of docs/performance.md.
func TestMemoryWithTwoAttributes(t *testing.T) {
	skipIfHeapDiffers(t)
	const n = 125_000 // as in TestMemoryOfWaitingMessages
	ids := make([]string, n)
	for i := range ids {
		ids[i] = strconv.Itoa(i)
	}
	for _, test := range []struct {
		name            string
		groups, tenants int // no groups means a standard queue
		bytes           int64
	}{
		{"standard, same attributes", 0, 1, 280},
		{"standard, own attributes", 0, n, 489},
		{"one group, same attributes", 1, 1, 354},
		{"one group, own attributes", 1, n, 563},
		{"own group, same attributes", n, 1, 499},
		{"own group, own attributes", n, n, 708},
	} {
		t.Run(test.name, func(t *testing.T) {
			var q queue = newQueue(t, memsqs.Config{})
			if test.groups > 0 {
				q = newFIFOQueue(t, memsqs.Config{})
			}
			before := heapInUse()
			for i, id := range ids {
				in := memsqs.SendInput{Body: "a", Attributes: map[string]memsqs.Attribute{
					"kind":   {DataType: "String", StringValue: "order"},
					"tenant": {DataType: "String", StringValue: ids[i%test.tenants]},
				}}
				if q.FIFO() {
					in.GroupID = ids[i%test.groups]
					in.DeduplicationID = id
				}
				if _, err := q.Send(t.Context(), in); err != nil {
					t.Fatal(err)
				}
			}
			got := (heapInUse() - before) / n
			t.Logf("%d bytes per message", got)
			require.LessOrEqual(t, got, test.bytes*105/100)
		})
	}
}

func TestAllocationsOfCycle(t *testing.T) {
	skipIfHeapDiffers(t)
	q, fifo := newQueue(t, memsqs.Config{}), newFIFOQueue(t, memsqs.Config{})
	require.LessOrEqual(t, testing.AllocsPerRun(1000, func() { cycle(t, q, memsqs.SendInput{Body: "a"}) }), 4.0)
	var ids []string
	for i := range 1001 {
		ids = append(ids, strconv.Itoa(i))
	}
	require.LessOrEqual(t, testing.AllocsPerRun(1000, func() {
		cycle(t, fifo, memsqs.SendInput{Body: "a", GroupID: ids[0], DeduplicationID: ids[0]})
		ids = ids[1:]
	}), 6.0)
}

// sendIDs sends a message for each id. In a FIFO queue, the id is also the message group.
func sendIDs(t testing.TB, q queue, ids []string) {
	for _, id := range ids {
		in := memsqs.SendInput{Body: "0123456789abcdef"}
		if q.FIFO() {
			in.GroupID, in.DeduplicationID = id, id
		}
		if _, err := q.Send(t.Context(), in); err != nil {
			t.Fatal(err)
		}
	}
}

// However messages leave a queue, it gives their memory back.
func TestMemoryIsFreed(t *testing.T) {
	skipIfHeapDiffers(t)
	const n = 50_000
	ids := make([]string, n)
	for i := range ids {
		ids[i] = strconv.Itoa(i)
	}
	receiveAllOf := func(t *testing.T, q queue, handle func(handles []string) error) {
		for range n / 10 {
			var handles []string
			for _, m := range receive(t, q, memsqs.ReceiveInput{MaxMessages: 10}) {
				handles = append(handles, m.ReceiptHandle)
			}
			require.NoError(t, handle(handles))
		}
	}
	for name, empty := range map[string]func(t *testing.T, q, other queue){
		"Delete": func(t *testing.T, q, other queue) {
			receiveAllOf(t, q, func(handles []string) error { return q.DeleteBatch(t.Context(), handles) })
		},
		"Retention": func(t *testing.T, q, other queue) {
			receiveAllOf(t, q, func([]string) error { return nil })
			time.Sleep(4 * 24 * time.Hour)
		},
		"Purge": func(t *testing.T, q, other queue) {
			receiveAllOf(t, q, func([]string) error { return nil })
			require.NoError(t, q.Purge(t.Context()))
		},
		"DeadLetter": func(t *testing.T, q, other queue) {
			receiveAllOf(t, q, func([]string) error { return nil })
			time.Sleep(time.Minute)
			require.Empty(t, receive(t, q, memsqs.ReceiveInput{}))
			require.NoError(t, other.Purge(t.Context()))
		},
		"Redrive": func(t *testing.T, q, other queue) {
			_, err := q.Redrive(t.Context(), other, 0)
			require.NoError(t, err)
			require.NoError(t, other.Purge(t.Context()))
		},
	} {
		runInBubble(t, name, func(t *testing.T) {
			other := newFIFOQueue(t, memsqs.Config{})
			q := newFIFOQueue(t, memsqs.Config{DeadLetterQueue: other, MaxReceiveCount: 1})
			before := heapInUse()
			sendIDs(t, q, ids)
			require.Greater(t, heapInUse()-before, int64(n*100))
			empty(t, q, other)
			for range 2 { // deduplication ids are forgotten after at most ten minutes
				time.Sleep(5 * time.Minute)
				require.Zero(t, q.Stats().Messages)
			}
			require.Less(t, heapInUse()-before, int64(n*10))
		})
	}
}

// While a queue gives the memory of message groups back, it loses none of the others.
func TestMemoryOfGroups(t *testing.T) {
	q := newFIFOQueue(t, memsqs.Config{})
	for i := range 1100 {
		send(t, q, strconv.Itoa(i))
	}
	for range 1100 {
		deleteAll(t, q, receiveOne(t, q))
		require.NoError(t, q.Check())
	}
}

// A queue that is no longer used is garbage, even if it has messages and was not closed.
func TestMemoryOfDroppedQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dropped := func() weak.Pointer[memsqs.Queue] {
			q, err := memsqs.NewQueue(memsqs.Config{})
			require.NoError(t, err)
			send(t, q, "a")
			receiveAll(t, q, "a")
			require.Empty(t, receive(t, q, memsqs.ReceiveInput{WaitTime: seconds(1)}))
			requireCounts(t, q, 0, 1, 0)
			return weak.Make(q)
		}()
		runtime.GC()
		require.Nil(t, dropped.Value())
	})
}

// A queue without waiting receives has no timer and no goroutine, whatever will happen to its
// messages.
func TestIdleQueueHasNoTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // which fails if a goroutine is left
		clock := new(modelClock)
		q := newQueue(t, memsqs.Config{Clock: clock})
		send(t, q, "a", "b")
		receive(t, q, memsqs.ReceiveInput{})
		_, err := q.Send(t.Context(), memsqs.SendInput{Body: "c", Delay: seconds(9)})
		require.NoError(t, err)
		requireCounts(t, q, 1, 1, 1)
		require.Empty(t, clock.timers)

		require.NoError(t, q.Purge(t.Context()))
		ctx, cancel := context.WithCancel(t.Context())
		go q.Receive(ctx, memsqs.ReceiveInput{WaitTime: seconds(20)})
		synctest.Wait()
		require.Len(t, clock.timers, 1)
		cancel()
		synctest.Wait()
		require.Empty(t, clock.timers)
	})
}
