package pubsub_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

func TestLeasesThatAreDueSoonShareACall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		j := newJournal()
		stop := start(t, &pubsub.Consumer{
			Queue: &tap{Receiver: q, onChange: func(changes []memsqs.VisibilityChange) error {
				j.add("renews %d", len(changes))
				return nil
			}},
			Handler: j.sleeper(26 * time.Second),
		})
		for range 4 {
			send(t, q, "a")
			time.Sleep(time.Second)
		}
		j.until(t, 40)
		require.NoError(t, stop())
		require.Equal(t, []string{"10 renews 4", "20 renews 4"}, j.of("renews"))
	})
}

func TestLeaseIsLostWhenItCannotBeRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a")
		j := newJournal()
		first := ""
		stop := start(t, &pubsub.Consumer{
			Queue: &tap{Receiver: q, onChange: func(changes []memsqs.VisibilityChange) error {
				if first == "" {
					first = changes[0].ReceiptHandle
				}
				if changes[0].ReceiptHandle == first {
					require.Less(t, time.Since(j.start), 30*time.Second, "another receiver may have the message")
				}
				return errors.New("no route")
			}},
			Handler: j.waiter(nil), Hooks: j.hooks(), Concurrency: 1,
		})
		j.until(t, 55)
		require.Greater(t, len(j.of("queueError")), 3)
		require.Equal(t, []string{"30 ended a: pubsub: another receiver may have the message: its visibility timeout has ended"}, j.of("ended"))
		require.Equal(t, []string{"0 received a", "30 received a"}, j.of("received"))
		require.Zero(t, q.Stats().Deleted)
		require.NoError(t, stop())
	})
}

func TestLeaseIsLostWhenTheMessageIsDeletedElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a")
		j := newJournal()
		stop := start(t, &pubsub.Consumer{Queue: q, Hooks: j.hooks(), Handler: func(ctx context.Context, m memsqs.Message) error {
			require.NoError(t, q.Delete(ctx, m.ReceiptHandle))
			return j.waiter(nil)(ctx, m)
		}})
		j.until(t, 20)
		require.NoError(t, stop())
		require.Len(t, j.of("ended"), 1)
		require.Contains(t, j.of("ended")[0], "10 ended a: pubsub: another receiver may have the message: memsqs: ", "at the first renewal")
		require.Len(t, j.of("lost"), 1)
	})
}

// On a standard queue, an old receipt handle would still delete the message.
func TestLateResultHasNoEffect(t *testing.T) {
	for _, result := range []error{nil, errors.New("late"), pubsub.Permanent(errors.New("late"))} {
		t.Run(fmt.Sprint(result), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q, dead := newQueue(t, memsqs.Config{}), newQueue(t, memsqs.Config{})
				send(t, q, "a")
				j := newJournal()
				stop := start(t, &pubsub.Consumer{
					Queue:   &tap{Receiver: q, onChange: func([]memsqs.VisibilityChange) error { return errors.New("no route") }},
					Handler: func(context.Context, memsqs.Message) error { time.Sleep(time.Minute); return result },
					Hooks:   j.hooks(), Concurrency: 1, DeadLetterQueue: dead,
				})
				j.until(t, 31)
				require.Len(t, receive(t, q, time.Hour), 1)
				j.until(t, 90)
				require.NoError(t, stop())
				require.Equal(t, 1, q.Stats().InFlight, "the other receiver has it")
				require.Empty(t, j.of("deleted", "released", "deadLettered"))
				require.Len(t, j.of("lost"), 1)
				require.Zero(t, dead.Stats().Sent)
			})
		})
	}
}

// A receive can take long, and the message is hidden since its beginning. Two consumers must not
// have the same group.
func TestLeaseCountsFromWhenTheQueueSentTheMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newFIFOQueue(t, memsqs.Config{})
		send(t, q, "g:a", "g:b")
		j := newJournal()
		stop := start(t, &pubsub.Consumer{
			Queue:   &distant{&tap{Receiver: q, onChange: func([]memsqs.VisibilityChange) error { return errors.New("no route") }}, 0, 15 * time.Second},
			Handler: j.waiter(nil), Hooks: j.hooks(), Concurrency: 1,
		})
		j.until(t, 31)
		require.Equal(t, []string{"15 received g:a"}, j.of("received"))
		require.Len(t, j.of("ended"), 1)
		require.Contains(t, j.of("ended")[0], "30 ended g:a")
		require.NoError(t, stop())
	})
}

// A queue on a ManualClock has other times than the Consumer.
func TestQueueCanHaveAnotherClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, year := range []int{1990, 2100} {
			q := newQueue(t, memsqs.Config{Clock: memsqs.NewManualClock(time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC))})
			j := newJournal()
			stop := start(t, &pubsub.Consumer{Queue: q, Handler: j.sleeper(100 * time.Second), Hooks: j.hooks()})
			j.until(t, 10)
			send(t, q, "a")
			j.until(t, 120)
			require.NoError(t, stop())
			require.Equal(t, []string{"110 deleted a"}, j.of("deleted"))
		}
	})
}

func TestVisibilityTimeoutNearTheTimeOfACall(t *testing.T) {
	for _, fifo := range []bool{false, true} {
		for _, call := range []time.Duration{300 * time.Millisecond, 600 * time.Millisecond, 900 * time.Millisecond, 2 * time.Second} {
			t.Run(fmt.Sprint(fifo, call), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var q memsqs.AnyQueue = newQueue(t, memsqs.Config{})
					body := "a"
					if fifo {
						q, body = newFIFOQueue(t, memsqs.Config{}), "g:a"
					}
					send(t, q, body)
					j := newJournal()
					stop := start(t, &pubsub.Consumer{
						Queue: &distant{q, call / 2, call / 2}, VisibilityTimeout: time.Second,
						Handler: j.sleeper(0), Hooks: j.hooks(),
					})
					j.until(t, 60)
					require.NoError(t, stop())
					require.Zero(t, q.Stats().Messages)
					require.LessOrEqual(t, len(j.of("begins")), 5, "until the timeout is long enough")
				})
			})
		}
	}
}

// While a ManualClock stands still, a poll can last longer than the visibility timeout.
func TestLongPollOnAnotherClockLeavesTheWholeLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{Clock: memsqs.NewManualClock(time.Now())})
		j := newJournal()
		time.AfterFunc(time.Minute, func() { send(t, q, "a") })
		runFor(t, &pubsub.Consumer{Queue: q, Hooks: j.hooks(), Handler: j.sleeper(time.Second)}, 2*time.Minute)
		require.Equal(t, []string{"61 deleted a"}, j.of("deleted", "lost"))
	})
}
