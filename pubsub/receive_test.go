package pubsub_test

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

func TestHandlersThatReturnTogetherShareAReceive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &distant{newBacklog(t, false, 0, 10000), 10 * time.Millisecond, 10 * time.Millisecond}
		j := newJournal()
		stop := start(t, &pubsub.Consumer{Queue: q, Handler: j.sleeper(0)})
		time.Sleep(10 * time.Second)
		require.NoError(t, stop())
		require.Greater(t, len(j.of("begins")), 2000, "10 in 20 ms is the most; one receive for each would make 500")
	})
}

// More receives than that would only wait for the same groups.
func TestFewReceivesWhenThereAreFewGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var receives atomic.Int64
		q := &tap{
			Receiver:  &distant{newBacklog(t, true, 5, 5000), 10 * time.Millisecond, 10 * time.Millisecond},
			onReceive: func(memsqs.ReceiveInput) error { receives.Add(1); return nil },
		}
		j := newJournal()
		stop := start(t, &pubsub.Consumer{Queue: q, Concurrency: 200, Handler: j.sleeper(50 * time.Millisecond)})
		time.Sleep(10 * time.Second)
		require.NoError(t, stop())
		handled := len(j.of("begins"))
		require.Greater(t, handled, 500, "one per group in 90 ms")
		require.Less(t, int(receives.Load()), 2*handled)
	})
}

func TestOneReceivePerMessageWhenMessagesAreRare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		var receives atomic.Int64
		stop := start(t, &pubsub.Consumer{
			Queue: &tap{
				Receiver:  &distant{q, 10 * time.Millisecond, 10 * time.Millisecond},
				onReceive: func(memsqs.ReceiveInput) error { receives.Add(1); return nil },
			},
			Handler: newJournal().sleeper(50 * time.Millisecond), Concurrency: 200,
		})
		for range 100 {
			send(t, q, "m")
			time.Sleep(300 * time.Millisecond)
		}
		require.NoError(t, stop())
		require.LessOrEqual(t, receives.Load(), int64(105))
	})
}

func TestNoMessagesAreReceivedThatCannotBeDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newBacklog(t, false, 0, 1000)
		j := newJournal()
		stop := start(t, &pubsub.Consumer{
			Queue:   &tap{Receiver: q, onDelete: func([]string) error { return errors.New("no permission") }},
			Handler: j.sleeper(0), Concurrency: 20,
		})
		j.until(t, 600)
		require.LessOrEqual(t, len(j.of("begins")), 50)
		require.NoError(t, stop())
		require.Less(t, time.Since(j.start), 626*time.Second)
	})
}

func TestFailedReceivesAreRepeatedAfterPausesThatGrow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		j := newJournal()
		hooks := j.hooks()
		var pauses []time.Duration
		hooks.QueueError = func(err error, pause time.Duration) {
			require.Equal(t, errThrottled, err)
			pauses = append(pauses, pause)
		}
		stop := start(t, &pubsub.Consumer{
			Queue: &tap{Receiver: q, onReceive: func(memsqs.ReceiveInput) error {
				if len(pauses) < 10 {
					return errThrottled
				}
				return nil
			}},
			Handler: j.sleeper(0), Hooks: hooks,
		})
		send(t, q, "a")
		j.until(t, 120)
		require.NoError(t, stop())
		require.Len(t, pauses, 10)
		for i, pause := range pauses {
			most := min(200*time.Millisecond<<i, 20*time.Second)
			require.LessOrEqual(t, pause, most)
			require.GreaterOrEqual(t, pause, most/2)
		}
		require.Len(t, j.of("deleted"), 1)
	})
}

func TestQueueThatDoesNotWaitIsAskedOncePerSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJournal()
		receives := 0
		stop := start(t, &pubsub.Consumer{
			Queue: &tap{Receiver: newQueue(t, memsqs.Config{}), onReceive: func(in memsqs.ReceiveInput) error {
				receives++
				*in.WaitTime = 0
				return nil
			}},
			Handler: j.sleeper(0),
		})
		j.until(t, 59.5)
		require.NoError(t, stop())
		require.Equal(t, 60, receives)
	})
}

func TestInFlightLimitOfTheQueueIsNoError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{MaxInFlight: 2})
		send(t, q, "a", "b", "c")
		j := newJournal()
		stop := start(t, &pubsub.Consumer{Queue: q, Handler: j.sleeper(30 * time.Second), Hooks: j.hooks()})
		j.until(t, 100)
		require.NoError(t, stop())
		require.Equal(t, []string{"60 deleted c"}, j.of("deleted")[2:])
		require.Empty(t, j.of("queueError"))
	})
}

// A stalling queue does not answer its third receive.
type stalling struct {
	tap
	receives int
}

func (q *stalling) Receive(ctx context.Context, in memsqs.ReceiveInput) ([]memsqs.Message, error) {
	if q.receives++; q.receives == 3 {
		return nil, hang(ctx)
	}
	return q.tap.Receive(ctx, in)
}

func TestMessageDoesNotWaitForTheNextReceive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newFIFOQueue(t, memsqs.Config{})
		send(t, q, "a:1", "b:2", "c:3")
		j := newJournal()
		stop := start(t, &pubsub.Consumer{Queue: &stalling{tap: tap{Receiver: q}}, Handler: j.sleeper(0)})
		j.until(t, 1)
		require.Equal(t, []string{"0 begins a:1", "0 begins b:2"}, j.of("begins"))
		require.NoError(t, stop())
	})
}

// A slowDisk takes five seconds for a sync, unless its caller leaves.
type slowDisk struct{}

func (slowDisk) Write(*memsqs.Change) error { return nil }
func (d slowDisk) Sync() error              { return d.SyncContext(context.Background()) }
func (slowDisk) SyncContext(ctx context.Context) error {
	wait, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	<-wait.Done()
	return ctx.Err()
}

func TestPauseAndStopLetAReceiveReachASlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{Journals: []memsqs.Journal{slowDisk{}}})
		for _, way := range []pubsub.Receiver{q, struct{ *memsqs.Queue }{q}} {
			for stop, want := range map[time.Duration]string{time.Second: "5 begins a", time.Minute: "12 begins a"} {
				send(t, q, "a")
				j := newJournal()
				c := &pubsub.Consumer{Queue: way, Handler: j.sleeper(0)}
				time.AfterFunc(2*time.Second, func() { c.Pause(10 * time.Second) })
				runFor(t, c, stop)
				require.Equal(t, []string{want}, j.lines)
				require.LessOrEqual(t, time.Since(j.start), stop+10*time.Second, "the stop does not wait for a long poll")
			}
		}
		require.EqualValues(t, 4, q.Stats().Received)
	})
}

func TestPrefetchTakesOnlyWhatHandlersStartSoon(t *testing.T) {
	for name, tt := range map[string]struct {
		prefetch, waiting int
		work              time.Duration
		inProcess         bool
	}{
		"quick handlers": {5, 5, time.Millisecond, false},
		"no limit":       {math.MaxInt, 20, 50 * time.Millisecond, false},
		"slow handlers":  {20, 0, time.Minute, false},
		"in process":     {20, 0, time.Millisecond, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newQueue(t, memsqs.Config{})
				send(t, q, numbered(100)...)
				most := 0
				c := &pubsub.Consumer{Queue: q, Concurrency: 1, Prefetch: tt.prefetch, Handler: func(context.Context, memsqs.Message) error {
					time.Sleep(tt.work)
					most = max(most, q.Stats().InFlight-1)
					return nil
				}}
				if !tt.inProcess {
					c.Queue = &tap{Receiver: q}
				}
				runFor(t, c, 30*tt.work)
				require.Equal(t, tt.waiting, most)
				require.Equal(t, q.Stats().Received, q.Stats().Deleted, "the stop leaves none behind")
			})
		})
	}
}

func TestStopTriesAllPrefetchedMessagesInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, numbered(100)...)
		began, tried := time.Now(), 0
		runFor(t, &pubsub.Consumer{Queue: &tap{Receiver: q}, Concurrency: 1, Prefetch: 50, Handler: func(ctx context.Context, _ memsqs.Message) error {
			require.NoError(t, ctx.Err())
			if tried++; tried == 1 {
				return nil
			}
			return hang(ctx)
		}}, time.Hour)
		require.Greater(t, tried, 50)
		require.EqualValues(t, tried, q.Stats().Received)
		require.LessOrEqual(t, time.Since(began), time.Hour+21*time.Second)
	})
}

func TestOnlyAPassingFailureOfAReceiveIsQuiet(t *testing.T) {
	for name, tt := range map[string]struct {
		errs     []error
		takes    time.Duration
		warnings int
	}{
		"one":       {errs: []error{errThrottled}},
		"two":       {errs: []error{errThrottled, errThrottled}, warnings: 1},
		"denied":    {errs: []error{verdict{error: errors.New("access denied")}}, warnings: 1},
		"no answer": {errs: []error{context.DeadlineExceeded}, takes: 80 * time.Second, warnings: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newJournal()
				errs := tt.errs
				var log strings.Builder
				c := &pubsub.Consumer{
					Queue: &tap{Receiver: newQueue(t, memsqs.Config{}), onReceive: func(memsqs.ReceiveInput) (err error) {
						if len(errs) > 0 {
							time.Sleep(tt.takes)
							err, errs = errs[0], errs[1:]
						}
						return err
					}},
					Handler: j.sleeper(0), Hooks: j.hooks(), Logger: slog.New(slog.NewTextHandler(&log, nil)),
				}
				stop := start(t, c)
				time.Sleep(tt.takes + time.Second)
				require.Equal(t, tt.warnings > 0, c.Health().Err != nil)
				require.NoError(t, stop())
				require.Equal(t, tt.warnings, strings.Count(log.String(), "WARN"))
				require.Len(t, j.of("queueError"), len(tt.errs), "the hook sees each failure")
			})
		})
	}
}
