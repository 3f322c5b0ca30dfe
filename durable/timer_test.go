package durable

import (
	"log/slog"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// openUnowned opens a store that the test's cleanup does not keep in memory.
func openUnowned(t *testing.T, path string, opts Options) *Store {
	opts.Logger = slog.New(slog.DiscardHandler)
	s, err := Open(path, opts)
	require.NoError(t, err)
	return s
}

func TestStoppedTimerKeepsNoStore(t *testing.T) {
	s := new(Store)
	store := weak.Make(s)
	stop := afterFunc(time.Hour, s.logSlowWrite)
	stop()
	runtime.GC()
	require.Nil(t, store.Value())
	runtime.KeepAlive(stop) // keeps the stopped timer, as the runtime sometimes does
}

// The bubble's clock stands still, so no timer can free the store by firing.
func TestNoTimerKeepsAClosedStore(t *testing.T) {
	for name, tt := range map[string]struct {
		opts     Options
		setTimer func(*testing.T, *Store, memsqs.AnyQueue)
	}{
		"kept messages": {Options{}, func(t *testing.T, s *Store, _ memsqs.AnyQueue) {
			require.Equal(t, 1, s.Queues()[0].Expired)
		}},
		"SyncInterval": {Options{SyncInterval: time.Hour}, func(t *testing.T, s *Store, q memsqs.AnyQueue) {
			send(t, q, "a")
			require.NotNil(t, s.stopSync)
		}},
		"shrinking": {Options{}, func(t *testing.T, s *Store, q memsqs.AnyQueue) {
			fill(t, q, 8, 1<<20)
			drain(t, q)
			require.NotNil(t, s.stopTidy)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				path := oldBacklog(t, 1)
				time.Sleep(time.Until(sampleTime.Add(5 * day)))
				s := openUnowned(t, path, tt.opts)
				tt.setTimer(t, s, openIn(t, s, memsqs.Config{Name: "jobs"}))
				store := weak.Make(s)
				queue := weak.Make(s.queues["jobs"])
				keeper := weak.Make(s.queues["jobs"].keeper)
				require.NoError(t, s.Close())
				synctest.Wait()
				runtime.GC()
				require.True(t, store.Value() == nil, "the store is in memory")
				require.True(t, queue.Value() == nil, "the backlog is in memory")
				require.True(t, keeper.Value() == nil, "the list of kept messages is in memory")
				time.Sleep(day) // lets the remaining timers fire
			})
		})
	}
}

func TestDroppedStoreWritesItsLastChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := newPath(t)
		s := openUnowned(t, path, Options{SyncInterval: time.Second})
		q := openIn(t, s, memsqs.Config{Name: "jobs"})
		time.Sleep(time.Minute) // the watchdog's timer holds the store for slowAfter
		send(t, q, "a")
		dropped := weak.Make(s)
		runtime.GC()

		s = dropped.Value()
		require.NotNil(t, s, "nothing has kept the store until its write")
		defer s.Close()
		time.Sleep(2 * time.Second)
		require.Equal(t, []QueueInfo{{Name: "jobs", Messages: 1}}, openStore(t, crash(t, path), Options{}).Queues())
	})
}

func TestEachSyncIntervalWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := newPath(t)
		_, q := openOrders(t, path, Options{SyncInterval: time.Second})
		for sent := 1; sent <= 3; sent++ {
			send(t, q, "a")
			time.Sleep(2 * time.Second)
			_, found := openOrders(t, crash(t, path), Options{})
			require.Equal(t, sent, found.Stats().Messages)
		}
	})
}

// After a purge, the timer for kept messages finds its store and its queue, but not its keeper.
func TestTimerOfPurgedKeptMessagesDoesNothing(t *testing.T) {
	clock := memsqs.NewManualClock(sampleTime.Add(5 * day))
	s := openStore(t, oldBacklog(t, 1), Options{noSync: true})
	q := openIn(t, s, memsqs.Config{Name: "jobs", Clock: clock})
	require.Equal(t, 1, s.Queues()[0].Expired)
	keeper := weak.Make(s.queues["jobs"].keeper)
	require.NoError(t, q.Purge(t.Context()))
	runtime.GC()
	require.True(t, keeper.Value() == nil, "the list of kept messages is in memory")
	clock.Advance(2 * uptimeStep)
	require.NoError(t, s.Err())
}

// A queue keeps its store in memory, so the store goes on counting the uptime.
func TestKeptMessageEndsIfTheProgramKeepsOnlyTheQueue(t *testing.T) {
	clock := memsqs.NewManualClock(sampleTime.Add(5 * day))
	s := openUnowned(t, oldBacklog(t, 1), Options{noSync: true})
	q := openIn(t, s, memsqs.Config{Name: "jobs", Clock: clock})
	require.Equal(t, 1, s.Queues()[0].Expired)
	runtime.GC()
	clock.Advance(keepExpired)
	s = q.Config().Journals[0].(journal).Store
	require.Zero(t, s.Queues()[0].Expired)
	require.NoError(t, s.Close())
}

// Close cannot stop a timer of a bubble from outside, so that timer still fires.
func TestTimerThatFiresAfterCloseDoesNothing(t *testing.T) {
	stores, closed := make(chan *Store), make(chan error)
	go func() { closed <- (<-stores).Close() }()
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		s := openStore(t, newPath(t), Options{Logger: log.logger()})
		require.NoError(t, s.SetMetadata("jobs", "a write"))
		stores <- s
		require.NoError(t, <-closed)
		time.Sleep(time.Minute)
		require.NoError(t, s.Err())
		require.Empty(t, log.String())
	})
}

func TestCloseAfterTheBubbleOfTheSyncTimer(t *testing.T) {
	for name, where := range map[string]func(*testing.T, func(*testing.T)){
		"in another bubble": synctest.Test,
		"outside":           func(t *testing.T, f func(*testing.T)) { f(t) },
	} {
		t.Run(name, func(t *testing.T) {
			s := openStore(t, newPath(t), Options{SyncInterval: time.Hour})
			synctest.Test(t, func(t *testing.T) { require.NoError(t, s.SetMetadata("jobs", "a write")) })
			where(t, func(t *testing.T) { require.NoError(t, s.Close()) })
		})
	}
}
