package page

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// The recorder keeps the latest events, and knows how many messages there were.
func TestRecorder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		Record(q)
		Record(q)
		require.Len(t, q.Config().Journals, 1)
		r := recorderOf(q)
		levels := func() []int { return r.activity(time.Now(), q.Stats().Messages).Levels }
		require.Equal(t, []int{0}, levels())
		for range maxEvents / 2 {
			send(t, q, memsqs.SendInput{Body: "1"})
			time.Sleep(time.Millisecond)
		}
		require.Equal(t, []int{5000, 5000}, levels())
		require.NoError(t, q.Delete(t.Context(), receive(t, q)))
		time.Sleep(intervalTime)
		require.Equal(t, []int{5000, 4999, 4999}, levels())
		require.NoError(t, q.Purge(t.Context()))
		send(t, q, memsqs.SendInput{Body: "1"})
		time.Sleep(intervalTime)
		require.Equal(t, []int{1, 1}, levels())

		all := func(*event) bool { return true }
		events, since := r.recorded(maxEvents, all)
		require.Len(t, events, maxEvents/2+4)
		require.Equal(t, events[0].At, since)
		first := events[0].ID
		for range maxEvents / 2 {
			send(t, q, memsqs.SendInput{Body: "1"})
		}
		events, since = r.recorded(maxEvents, all)
		require.Len(t, events, maxEvents)
		require.NotEqual(t, first, events[0].ID)
		require.Equal(t, events[0].At, since)
		time.Sleep(intervals * intervalTime)
		require.Len(t, levels(), intervals)
	})
}

func TestCountsNameTheTimeThatTheyCover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		early, late := newQueue(t, memsqs.Config{Name: "early"}), newQueue(t, memsqs.Config{Name: "late"})
		h := Handler{Queues: []memsqs.AnyQueue{early, late}}
		Record(early)
		time.Sleep(10 * time.Minute)
		send(t, early, memsqs.SendInput{Body: "1"})
		send(t, late, memsqs.SendInput{Body: "1"})
		require.Contains(t, read(t, h, "queue=early", nil), "Messages, last 5 minutes: 1 in, 0 out")
		require.Contains(t, read(t, h, "queue=late", nil), "Messages, last 0 ms: 0 in, 0 out")

		time.Sleep(80 * time.Second)
		send(t, late, memsqs.SendInput{Body: "2"})
		require.Contains(t, read(t, h, "queue=late", nil), "Messages, last 1 min 20 s: 1 in, 0 out")
		require.Contains(t, serve(h, "queue=late", nil).Body.String(), `aria-label="Messages in the last 1 min 20 s"`)
		overview := read(t, h, "", nil)
		require.NotContains(t, overview, "Last 5 minutes")
		require.Regexp(t, `early .* 1 in 0 out last 5 minutes .* late .* 1 in 0 out last 1 min 20 s`, overview)

		time.Sleep(220 * time.Second)
		require.Contains(t, read(t, h, "queue=late", nil), "Messages, last 5 minutes: 1 in, 0 out")
		overview = read(t, h, "", nil)
		require.Contains(t, overview, "Last 5 minutes")
		require.NotContains(t, overview, "out last")

		closed := newQueue(t, memsqs.Config{Name: "closed"})
		closed.Close()
		h.Queues = append(h.Queues, closed)
		overview = read(t, h, "", nil)
		require.Contains(t, overview, "Last 5 minutes", "a queue that is never recorded does not change the heading")
		require.Regexp(t, `closed .* 0 in 0 out last 0 ms`, overview)
	})
}

// New queues take their shares from the older ones, which keep their latest events.
func TestRecordWithin(t *testing.T) {
	record := RecordWithin(100 * eventSize)
	var queues []memsqs.AnyQueue
	for range 20 {
		q := newQueue(t, memsqs.Config{})
		record(q)
		for i := range 111 {
			send(t, q, memsqs.SendInput{Body: strconv.Itoa(i)})
		}
		queues = append(queues, q)
		total := 0
		for _, q := range queues {
			events, since := recorderOf(q).recorded(maxEvents, func(*event) bool { return true })
			for i, e := range events {
				require.Equal(t, strconv.Itoa(111-len(events)+i), e.Body)
			}
			require.Equal(t, events[0].At, since)
			total += len(events)
		}
		require.InDelta(t, 70, total, 30)
	}
}

// A syncer is a store of the user's own. It has the methods by which other packages find durable's.
type syncer struct{ sync func() }

func (*syncer) Write(*memsqs.Change) error  { return nil }
func (*syncer) Flush(context.Context) error { return nil }
func (*syncer) DiskIsFull() bool            { return false }

func (s *syncer) Sync() error {
	s.sync()
	return nil
}

func dashboardWithSyncer(t *testing.T, sync func()) Handler {
	q := newQueue(t, memsqs.Config{Journals: []memsqs.Journal{&syncer{sync}}})
	return Handler{Queues: []memsqs.AnyQueue{q}}
}

// A sync that outlived the visit would deadlock the bubble at its end.
func TestFirstVisitWaitsForASyncerOfTheUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := dashboardWithSyncer(t, func() { time.Sleep(time.Minute) })
		start := time.Now()
		require.Contains(t, read(t, h, "", nil), "Nothing is stuck")
		require.Equal(t, time.Minute, time.Since(start))
	})
}

func TestPanicOfASyncerEndsOnlyTheRequest(t *testing.T) {
	h := dashboardWithSyncer(t, func() { panic("a bug in the store") })
	require.PanicsWithValue(t, "a bug in the store", func() { serve(h, "", nil) })
	require.Contains(t, read(t, h, "", nil), "Nothing is stuck")
}

// A configurer is a wrapper with its own Configure.
type configurer struct {
	*memsqs.Queue
	configure func(change func(*memsqs.Config)) error
}

func (c configurer) Configure(change func(*memsqs.Config)) error { return c.configure(change) }

func TestTwoFirstVisitsAddOneRecorder(t *testing.T) {
	q := newQueue(t, memsqs.Config{})
	Record(configurer{q, func(change func(*memsqs.Config)) error {
		Record(q) // the other visit
		return q.Configure(change)
	}})
	require.Len(t, q.Config().Journals, 1)
}

func TestDashboardUsesTheConfigureOfAWrapper(t *testing.T) {
	q := newQueue(t, memsqs.Config{Name: "orders"})
	frozen := &configurer{q, func(func(*memsqs.Config)) error { return errors.New("read only") }}
	require.Contains(t, read(t, Handler{Queues: []memsqs.AnyQueue{frozen}}, "", nil), "orders")
	require.Empty(t, q.Config().Journals)
}
