package durable

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

const day = 24 * time.Hour

// runAt opens a queue on a manual clock, calls f, and closes the store.
func runAt(t *testing.T, path string, now time.Time, cfg memsqs.Config, f func(*Store, memsqs.AnyQueue, *memsqs.ManualClock)) (log string) {
	t.Helper()
	var l logBuffer
	s, clock := openStore(t, path, Options{noSync: true, Logger: l.logger()}), memsqs.NewManualClock(now)
	cfg.Clock = clock
	f(s, openIn(t, s, cfg), clock)
	requireNoOrphans(t, s)
	require.NoError(t, s.Close())
	return l.String()
}

// Starts with a wrong clock or retention lose nothing, not even the messages that they send.
func TestWrongStart(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for i := range trials(4, 20) {
		path, now := newPath(t), []time.Time{sampleTime, time.Unix(0, 0)}[i/2%2]
		var sent []string
		var starts []time.Duration
		for start := range 9 {
			cfg, offset := memsqs.Config{Name: []string{"orders", "jobs.fifo"}[i%2]}, time.Duration(0)
			if start%2 == 1 {
				offset = []time.Duration{365 * day, -365 * day, 94 * time.Hour, -3 * day, 0}[random.IntN(5)]
				if offset == 0 {
					cfg.Retention = time.Minute
				}
			}
			starts = append(starts, offset)
			runAt(t, path, now.Add(offset), cfg, func(_ *Store, q memsqs.AnyQueue, _ *memsqs.ManualClock) {
				if start%2 == 0 && q.FIFO() {
					require.Equal(t, sent, bodies(receive(t, q)), "%v", starts)
				} else if start%2 == 0 {
					require.ElementsMatch(t, sent, bodies(receive(t, q)), "%v", starts)
				}
				if start == 0 || random.IntN(4) > 0 {
					in := memsqs.SendInput{Body: fmt.Sprint(start), GroupID: "g"}
					if q.FIFO() {
						in.DeduplicationID = in.Body
					}
					_, err := q.Send(t.Context(), in)
					require.NoError(t, err)
					sent = append(sent, in.Body)
				}
			})
			now = now.Add(time.Hour)
		}
	}
}

// Without a battery, a machine starts at the same wrong time again and again.
func TestSameWrongClockTwice(t *testing.T) {
	path, cfg := newPath(t), memsqs.Config{Name: "orders"}
	for i, offset := range []time.Duration{0, -365 * day, -365 * day, 4 * time.Hour} {
		runAt(t, path, sampleTime.Add(offset), cfg, func(_ *Store, q memsqs.AnyQueue, clock *memsqs.ManualClock) {
			require.Equal(t, i, q.Stats().Messages)
			clock.Advance(time.Hour)
			send(t, q, "a")
		})
	}
}

// A clock that was ahead by less than the retention does not shorten it.
func TestRetentionAfterClockAhead(t *testing.T) {
	for _, name := range []string{"orders", "jobs.fifo"} {
		path, cfg := newPath(t), memsqs.Config{Name: name}
		for _, offset := range []time.Duration{0, 95 * time.Hour} {
			runAt(t, path, sampleTime.Add(offset), cfg, func(_ *Store, q memsqs.AnyQueue, _ *memsqs.ManualClock) { send(t, q, "a") })
		}
		runAt(t, path, sampleTime.Add(time.Hour), cfg, func(_ *Store, q memsqs.AnyQueue, clock *memsqs.ManualClock) {
			require.Equal(t, 2, q.Stats().Visible)
			clock.Advance(95*time.Hour - time.Second)
			require.Equal(t, 2, q.Stats().Visible)
			clock.Advance(time.Second)
			require.Equal(t, 1, q.Stats().Visible)
		})
	}
}

// A dead letter that arrived while the clock was ahead is visible when it returns.
func TestDeadLetterAfterClockAhead(t *testing.T) {
	path, dead := newPath(t), memsqs.Config{Name: "dead"}
	for _, offset := range []time.Duration{0, 3 * day} {
		runAt(t, path, sampleTime.Add(offset), dead, func(s *Store, to memsqs.AnyQueue, clock *memsqs.ManualClock) {
			q := openIn(t, s, memsqs.Config{Name: "orders", Clock: clock})
			if offset == 0 {
				send(t, to, "a")
				send(t, q, "b")
			} else {
				require.NoError(t, q.MoveToDeadLetterQueue(t.Context(), receive(t, q)[0].ReceiptHandle, to, nil))
			}
		})
	}
	dead.Retention = 2 * day
	runAt(t, path, sampleTime.Add(time.Hour), dead, func(_ *Store, q memsqs.AnyQueue, _ *memsqs.ManualClock) {
		require.Equal(t, []string{"a", "b"}, bodies(receive(t, q)))
	})
}

// Expired messages stay until their queue has been open for a day, over all starts, or is purged.
func TestExpiredMessagesAreKeptForADay(t *testing.T) {
	path, cfg := newPath(t), memsqs.Config{Name: "orders"}
	runAt(t, path, sampleTime, cfg, func(_ *Store, q memsqs.AnyQueue, _ *memsqs.ManualClock) { send(t, q, "a", long("b")) })
	log := runAt(t, path, sampleTime.Add(5*day), cfg, func(s *Store, q memsqs.AnyQueue, clock *memsqs.ManualClock) {
		require.Empty(t, receive(t, q))
		require.EqualValues(t, 2, q.Stats().Expired)
		clock.Advance(22*time.Hour + 30*time.Minute)
	})
	require.Contains(t, log, "queue=orders messages=2")
	for name, test := range map[string]struct {
		open  time.Duration
		purge bool
		left  int
	}{"less": {time.Hour, false, 2}, "a day": {2 * time.Hour, false, 0}, "purge": {0, true, 0}} {
		path := crash(t, path)
		runAt(t, path, sampleTime.Add(8*day), cfg, func(s *Store, q memsqs.AnyQueue, clock *memsqs.ManualClock) {
			if clock.Advance(test.open); test.purge {
				require.NoError(t, q.Purge(t.Context()))
			}
			require.Equal(t, []QueueInfo{{Name: "orders", Open: true, Expired: test.left}}, s.Queues(), name)
		})
		runAt(t, path, sampleTime.Add(9*day), memsqs.Config{Name: "orders", Retention: 14 * day}, func(_ *Store, q memsqs.AnyQueue, _ *memsqs.ManualClock) {
			require.Len(t, receive(t, q), test.left, name)
		})
	}
}

// A message on its way to a dead-letter queue is kept too.
func TestWrongClockDuringMove(t *testing.T) {
	for _, purge := range []bool{false, true} {
		path, cfg := crash(t, "testdata/format1/killed.db"), memsqs.Config{Name: "dead"}
		runAt(t, path, sampleTime.Add(365*day), cfg, func(_ *Store, q memsqs.AnyQueue, _ *memsqs.ManualClock) {
			require.Zero(t, q.Stats().Messages)
			if purge {
				require.NoError(t, q.Purge(t.Context()))
			}
		})
		runAt(t, path, sampleTime.Add(time.Hour), cfg, func(_ *Store, q memsqs.AnyQueue, _ *memsqs.ManualClock) {
			require.EqualValues(t, 2*bit(!purge), q.Stats().Messages)
			require.Equal(t, defaultRetention, q.Config().Retention)
		})
	}
}

func TestExpiredMessageKeepsItsDeduplicationID(t *testing.T) {
	path, cfg := newPath(t), memsqs.Config{Name: "jobs.fifo", Retention: time.Minute}
	for i := range 2 {
		runAt(t, path, sampleTime.Add(time.Duration(i)*2*time.Minute), cfg, func(_ *Store, q memsqs.AnyQueue, _ *memsqs.ManualClock) {
			_, err := q.Send(t.Context(), memsqs.SendInput{Body: "a", GroupID: "g", DeduplicationID: "1"})
			require.NoError(t, err)
			require.EqualValues(t, i, q.Stats().Deduplicated)
		})
	}
}

// Messages that expire in an open queue leave the file without a call, and no retention revives them.
func TestIdleQueueDeletesExpiredMessages(t *testing.T) {
	for _, how := range []string{"wait", "close", "configure"} {
		path, clock := newPath(t), memsqs.NewManualClock(sampleTime)
		opts, cfg := Options{noSync: true, SyncInterval: time.Hour}, memsqs.Config{Name: "orders", Clock: clock, Retention: 90 * time.Second}
		s := openStore(t, path, opts)
		q := openIn(t, s, cfg)
		fill(t, q, 2100, 1) // more than two calls remove
		clock.Advance(cfg.Retention)
		switch cfg.Retention = day; how {
		case "wait":
			clock.Advance(sweepAfter)
			require.Zero(t, s.Queues()[0].Messages)
		case "configure":
			require.NoError(t, q.Configure(func(c *memsqs.Config) { c.Retention = day }))
		}
		require.NoError(t, s.Close())
		require.Zero(t, openIn(t, openStore(t, path, opts), cfg).Stats().Messages, how)
	}
}

// A store can outlive the bubbles of its queues, and the timers in them.
func TestSweepInBubbles(t *testing.T) {
	s := openStore(t, newPath(t), Options{noSync: true})
	for range 2 {
		synctest.Test(t, func(t *testing.T) {
			q := openIn(t, s, memsqs.Config{Name: "jobs.fifo"})
			defer q.Close()
			send(t, q, "a")
			time.Sleep(365 * 24 * time.Hour)
			require.Zero(t, s.Queues()[0].Messages)
			send(t, q, "b")
		})
	}
	require.NoError(t, s.Close())
}

func TestExpiryInAnIdleQueueIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		path, opts := newPath(t), Options{noSync: true, Logger: log.logger()}
		cfg := memsqs.Config{Name: "dead", Retention: 14 * day}
		s := openStore(t, path, opts)
		send(t, openIn(t, s, cfg), "a", "b")
		require.NoError(t, s.Close())

		s = openStore(t, path, opts)
		openIn(t, s, cfg)
		time.Sleep(cfg.Retention + time.Minute)
		require.Contains(t, log.String(), `level=ERROR msg="durable: messages have expired"`)
		require.Contains(t, log.String(), `queue=dead messages=2 retention=336h0m0s cure="give the queue a longer Retention, or memsqs.Forever"`)
		require.NoError(t, s.Close())
		openIn(t, openStore(t, path, opts), cfg)
		require.Equal(t, 1, strings.Count(log.String(), "\n"))
	})
}

func TestLastExpiryIsLoggedWhenTheQueueEnds(t *testing.T) {
	for how, end := range map[string]func(*Store, memsqs.AnyQueue) error{
		"Store.Close":  func(s *Store, _ memsqs.AnyQueue) error { return s.Close() },
		"Store.Remove": func(s *Store, _ memsqs.AnyQueue) error { return s.Remove("jobs") },
		"Queue.Close":  func(_ *Store, q memsqs.AnyQueue) error { return q.Close() },
	} {
		var log logBuffer
		clock := memsqs.NewManualClock(sampleTime)
		s := openStore(t, newPath(t), Options{noSync: true, Logger: log.logger()})
		q := openIn(t, s, memsqs.Config{Name: "jobs", Clock: clock, Retention: time.Minute})
		send(t, q, "a")
		clock.Advance(time.Minute)
		require.Empty(t, log.String(), how)
		require.NoError(t, end(s, q))
		require.Contains(t, log.String(), "messages=1", how)
	}
}

func TestStoreLeavesTheExpiryToARunningConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ofStore, ofConsumer logBuffer
		s := openStore(t, newPath(t), Options{noSync: true, Logger: ofStore.logger()})
		q := openIn(t, s, memsqs.Config{Name: "jobs", Retention: time.Minute})
		send(t, q, "a", "b")
		c := pubsub.Consumer{Queue: q, Logger: ofConsumer.logger(), Handler: func(context.Context, memsqs.Message) error { return nil }}
		c.Pause(day)
		require.NoError(t, c.Drain(t.Context()))
		send(t, q, "c")
		time.Sleep(time.Hour)
		require.Contains(t, ofConsumer.String(), "messages=2")
		require.Contains(t, ofStore.String(), "messages=1")
		require.Equal(t, 2, strings.Count(ofStore.String()+ofConsumer.String(), "\n"))
	})
}

// The runtime ends a program that stops the timer of a bubble from outside.
func TestStoreClosesAQueueOfAnEndedBubble(t *testing.T) {
	for _, clock := range []memsqs.Clock{nil, systemClock{}} {
		s := openStore(t, newPath(t), Options{noSync: true})
		synctest.Test(t, func(t *testing.T) {
			send(t, openIn(t, s, memsqs.Config{Name: "jobs", Clock: clock, Retention: memsqs.Forever}), "a")
		})
		require.NoError(t, s.Close())
	}
}
