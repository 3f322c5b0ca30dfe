package pubsub_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// Calls have a price on Amazon SQS.
func TestCallsAreFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var receives, deletes atomic.Int64
		q := &tap{
			Receiver:  &distant{newBacklog(t, false, 0, 10000), 10 * time.Millisecond, 10 * time.Millisecond},
			onReceive: func(memsqs.ReceiveInput) error { receives.Add(1); return nil },
			onDelete:  func([]string) error { deletes.Add(1); return nil },
		}
		var handled atomic.Int64
		stop := start(t, &pubsub.Consumer{Queue: q, Concurrency: 100, Handler: func(_ context.Context, m memsqs.Message) error {
			time.Sleep(time.Duration(40+handled.Add(1)%20) * time.Millisecond)
			return nil
		}})
		time.Sleep(5 * time.Second)
		require.NoError(t, stop())
		require.Greater(t, handled.Load(), int64(5000))
		require.Less(t, receives.Load(), handled.Load()/7)
		require.Less(t, deletes.Load(), handled.Load()/5)
	})
}

func TestMaxCallsLimitsConcurrentCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var receives, deletes, mostReceives, mostDeletes atomic.Int64
		q := &tap{Receiver: newBacklog(t, false, 0, 5000)}
		count := func(n, most *atomic.Int64) {
			most.Store(max(most.Load(), n.Add(1)))
			time.Sleep(20 * time.Millisecond)
			n.Add(-1)
		}
		q.onReceive = func(memsqs.ReceiveInput) error { count(&receives, &mostReceives); return nil }
		q.onDelete = func([]string) error { count(&deletes, &mostDeletes); return nil }
		stop := start(t, &pubsub.Consumer{Queue: q, Concurrency: 200, MaxCalls: 3, Handler: newJournal().sleeper(0)})
		time.Sleep(2 * time.Second)
		require.NoError(t, stop())
		require.EqualValues(t, 3, mostReceives.Load())
		require.EqualValues(t, 3, mostDeletes.Load())
	})
}

func TestConcurrentCallsThatFailCountAsOneFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var broken atomic.Bool
		var mu sync.Mutex
		var pauses []time.Duration
		fail := func() error {
			time.Sleep(20 * time.Millisecond)
			if broken.Load() {
				return errThrottled
			}
			return nil
		}
		stop := start(t, &pubsub.Consumer{
			Queue: &tap{
				Receiver:  newBacklog(t, false, 0, 10000),
				onReceive: func(memsqs.ReceiveInput) error { return fail() },
				onDelete:  func([]string) error { return fail() },
			},
			Concurrency: 200, Handler: newJournal().sleeper(20 * time.Millisecond),
			Hooks: pubsub.Hooks{QueueError: func(_ error, pause time.Duration) {
				mu.Lock()
				defer mu.Unlock()
				pauses = append(pauses, pause)
			}},
		})
		time.Sleep(time.Second)
		broken.Store(true)
		time.Sleep(30 * time.Millisecond)
		broken.Store(false)
		time.Sleep(time.Second)
		require.NoError(t, stop())
		require.Greater(t, len(pauses), 5)
		require.LessOrEqual(t, slices.Max(pauses), 200*time.Millisecond)
	})
}

func TestCallsThatHangAreRepeated(t *testing.T) {
	for name, tt := range map[string]struct {
		queue   hanging
		timeout time.Duration
		after   float64 // seconds
	}{
		"renewal":                   {hanging{changes: 1}, 0, 20},
		"delete":                    {hanging{deletes: 1}, 0, 55},
		"delete, for a minute":      {hanging{deletes: 1}, 12 * time.Hour, 105},
		"receive, beyond its wait":  {hanging{receives: 1}, 0, 80},
		"receive, of a short lease": {hanging{receives: 1}, 15 * time.Second, 70},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newQueue(t, memsqs.Config{})
				send(t, q, "a")
				j := newJournal()
				tt.queue.Receiver = q
				stop := start(t, &pubsub.Consumer{Queue: &tt.queue, VisibilityTimeout: tt.timeout, Handler: j.sleeper(45 * time.Second), Hooks: j.hooks()})
				j.until(t, 200)
				require.NoError(t, stop())
				require.Equal(t, []string{fmt.Sprint(tt.after, " queueError context deadline exceeded")}, j.of("queueError"))
				require.EqualValues(t, 1, q.Stats().Received)
				require.EqualValues(t, 1, q.Stats().Deleted)
			})
		})
	}
}

// Some queues refuse a whole batch because of one message.
func TestRefusedBatchIsRepeatedMessageByMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "first", "a", "b", "c")
		j := newJournal()
		var bad atomic.Value
		bad.Store("")
		refuse := func(handles []string) error {
			if slices.Contains(handles, bad.Load().(string)) {
				return &memsqs.Error{Code: memsqs.ErrReceiptHandleIsInvalid}
			}
			return nil
		}
		stop := start(t, &pubsub.Consumer{
			Queue: &tap{Receiver: q, onDelete: refuse, onChange: func(changes []memsqs.VisibilityChange) error {
				var handles []string
				for _, c := range changes {
					handles = append(handles, c.ReceiptHandle)
				}
				return refuse(handles)
			}},
			Hooks: j.hooks(), Handler: func(_ context.Context, m memsqs.Message) error {
				if m.Body == "a" && m.ReceiveCount == 1 {
					bad.Store(m.ReceiptHandle)
				}
				time.Sleep(15 * time.Second)
				return nil
			},
		})
		j.until(t, 60)
		require.NoError(t, stop())
		require.Len(t, j.of("lost"), 1)
		require.Contains(t, j.of("lost")[0], "10 lost a")
		require.Len(t, j.of("deleted"), 4)
	})
}
