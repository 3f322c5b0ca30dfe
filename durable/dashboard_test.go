package durable

import (
	"context"
	"errors"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/page"
)

// This file tests journal.DiskIsFull through its only caller, the dashboard.

const diskWarning = "The disk is nearly full"

func overview(q memsqs.AnyQueue) string {
	w := httptest.NewRecorder()
	page.Handler{Queues: []memsqs.AnyQueue{q}}.ServeHTTP(w, httptest.NewRequest("GET", "http://127.0.0.1/", nil))
	return w.Body.String()
}

// leaveSpare imitates a volume on which s has the given space for new data.
func leaveSpare(s *Store, spare int64) {
	v := &s.db.volume
	setFree := func(free int64) {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.latest = room{}
		v.diskSpace = func(*os.File) (int64, int64) { return 1 << 30, free }
	}
	setFree(maxReserve)
	setFree(maxReserve + spare - v.room().spare)
}

func TestDashboardWarnsWhileTheDiskRefusesSends(t *testing.T) {
	s, q := openOrders(t, newPath(t), Options{})
	leaveSpare(s, 1000)
	require.Contains(t, overview(q), diskWarning, "before any send")
	require.ErrorIs(t, errorOf(q.Send(t.Context(), memsqs.SendInput{Body: "a"})), memsqs.ErrQueueFull)

	leaveSpare(s, 1<<20)
	require.Error(t, s.admit(0, maxReserve)) // new attributes are no send
	require.Contains(t, overview(q), "Nothing is stuck")

	large := memsqs.SendInput{Body: strings.Repeat("x", 1<<20)}
	require.ErrorIs(t, errorOf(q.Send(t.Context(), large)), memsqs.ErrQueueFull)
	send(t, q, "small")
	require.Contains(t, overview(q), diskWarning, "large sends still fail")

	leaveSpare(s, 4<<20)
	require.NotContains(t, overview(q), diskWarning)

	send(t, q, "small")
	leaveSpare(s, 1<<20)
	require.NotContains(t, overview(q), diskWarning, "no send has failed since there was room")
}

func TestDashboardReservesAndLogsNothing(t *testing.T) {
	var log logBuffer
	s, q := openOrders(t, newPath(t), Options{Logger: log.logger()})
	leaveSpare(s, 0)
	require.Contains(t, overview(q), diskWarning)
	leaveSpare(s, spaceFor(1, 1))
	require.NotContains(t, overview(q), diskWarning)
	send(t, q, "a")
	require.Empty(t, log.String())
}

func TestDashboardStopsWarningAfterADrain(t *testing.T) {
	onVolume(t, 4, func(path string) {
		_, q := openOrders(t, path, Options{})
		for errorOf(q.Send(t.Context(), memsqs.SendInput{Body: strings.Repeat("x", 50_000)})) == nil {
		}
		require.Contains(t, overview(q), diskWarning)
		drain(t, q)
		require.Contains(t, overview(q), "Nothing is stuck")
	})
}

// This is the first visit, at which the dashboard also adds its journal to the queue.
func TestDashboardAnswersWhileTheFileIsLocked(t *testing.T) {
	s, q := openOrders(t, newPath(t), Options{})
	leaveSpare(s, 2*spaceFor(1, 1)-1) // room for only one send
	unlock := lockFile(t, s)
	sent := make(chan error)
	go func() { sent <- errorOf(q.Send(context.Background(), memsqs.SendInput{Body: "a"})) }()
	require.Eventually(t, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.running != nil
	}, time.Minute, time.Millisecond)
	require.Contains(t, overview(q), diskWarning, "the waiting send has taken the last room")
	unlock()
	require.NoError(t, <-sent)
}

func TestDashboardAnswersAfterTheStoreHasEnded(t *testing.T) {
	t.Run("closed", func(t *testing.T) {
		s, q := openOrders(t, newPath(t), Options{})
		leaveSpare(s, -1<<20)
		require.NoError(t, s.Close())
		require.Contains(t, overview(q), "The queue is closed")
		require.False(t, journal{s}.DiskIsFull(), "a visit can overlap with Close")
	})
	t.Run("failed", func(t *testing.T) {
		s, q := openOrders(t, newPath(t), Options{})
		leaveSpare(s, 0)
		s.fail(errors.New("bad sector"))
		require.Eventually(t, func() bool { return strings.Contains(overview(q), "bad sector") }, time.Minute, time.Millisecond)
	})
}

// A slowSyncer is a store of the user's own.
type slowSyncer struct{}

func (slowSyncer) Write(*memsqs.Change) error { return nil }

func (slowSyncer) Sync() error {
	time.Sleep(time.Minute)
	return nil
}

func TestFirstVisitWaitsForASecondSyncer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The wrapper's type belongs to no package, so the dashboard does not take it for the store's.
		second := struct{ slowSyncer }{}
		q := openIn(t, openStore(t, newPath(t), Options{}), memsqs.Config{Name: "orders", Journals: []memsqs.Journal{second}})
		start := time.Now()
		require.Contains(t, overview(q), "Nothing is stuck")
		require.Equal(t, time.Minute, time.Since(start))
	})
}
