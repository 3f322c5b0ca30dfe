package pubsub_test

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

func TestDrainReturnsWhenTheQueueIsEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a", "b", "c")
		require.Len(t, receive(t, q, 100*time.Second), 3) // in flight, elsewhere
		_, err := q.Send(t.Context(), memsqs.SendInput{Body: "delayed", Delay: new(200 * time.Second)})
		require.NoError(t, err)
		j := newJournal()
		c := &pubsub.Consumer{Queue: q, Handler: j.failing(2, errors.New("once more")), Backoff: pubsub.Constant(time.Minute)}
		require.NoError(t, c.Drain(t.Context()))
		require.Equal(t, []string{"100 begins a", "100 begins b", "100 begins c", "160 begins a", "200 begins delayed"}, sorted(j.of("begins")))
		require.Less(t, time.Since(j.start), 201*time.Second)
		require.Zero(t, q.Stats().Messages)
	})
}

func TestDrainReturnsTheErrorOfItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c := &pubsub.Consumer{Queue: q, Handler: newJournal().failing(math.MaxInt, errors.New("no"))}
		require.ErrorIs(t, c.Drain(ctx), context.DeadlineExceeded)
	})
}

// As awssqs.Queue: the count comes from a call that can fail, and can be behind.
type counted struct {
	pubsub.Receiver
	answers []any
}

func (q *counted) Stats(context.Context) (memsqs.Stats, error) {
	answer := q.answers[0]
	q.answers = q.answers[1:]
	if err, ok := answer.(error); ok {
		return memsqs.Stats{}, err
	}
	return memsqs.Stats{Messages: answer.(int)}, nil
}

func TestDrainCountsTheMessagesOfADistantQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &counted{newQueue(t, memsqs.Config{}), []any{2, errThrottled, 1, 0}}
		j := newJournal()
		c := &pubsub.Consumer{Queue: q, Handler: j.sleeper(0), Hooks: j.hooks()}
		require.NoError(t, c.Drain(t.Context()))
		require.Empty(t, q.answers)
		require.Len(t, j.of("queueError"), 1)
	})
}

// The numbers of Amazon SQS can be behind. A message that the Consumer has is not gone.
func TestDrainWaitsForItsOwnMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner := newQueue(t, memsqs.Config{})
		send(t, inner, "b", "a")
		q := &counted{inner, []any{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}}
		j := newJournal()
		c := &pubsub.Consumer{Queue: q, Backoff: pubsub.Constant(0), Handler: func(ctx context.Context, m memsqs.Message) error {
			time.Sleep(time.Second)
			return j.failing(1, errors.New("no"))(ctx, m)
		}}
		require.NoError(t, c.Drain(t.Context()))
		require.Len(t, j.of("begins"), 3)
	})
}

func TestDrainNeedsStats(t *testing.T) {
	c := &pubsub.Consumer{Queue: &tap{Receiver: newQueue(t, memsqs.Config{})}, Handler: newJournal().sleeper(0)}
	require.ErrorContains(t, c.Drain(t.Context()), "method Stats")
}

func TestDrainOfAClosedQueueFails(t *testing.T) {
	q := newQueue(t, memsqs.Config{})
	require.NoError(t, q.Close())
	c := &pubsub.Consumer{Queue: q, Handler: newJournal().sleeper(0)}
	c.Pause(math.MaxInt64) // so that no receive sees it
	require.ErrorIs(t, c.Drain(t.Context()), memsqs.ErrClosed)
}

// A lastMinute queue gets a message just after it has counted none.
type lastMinute struct {
	*memsqs.Queue
	t *testing.T
}

func (q lastMinute) Stats() memsqs.Stats {
	stats := q.Queue.Stats()
	if stats.Sent == 0 {
		time.Sleep(time.Second) // until a receive waits
		send(q.t, q.Queue, "a")
	}
	return stats
}

func TestDrainDoesNotInterruptALastMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		c := &pubsub.Consumer{Queue: lastMinute{q, t}, Handler: func(ctx context.Context, _ memsqs.Message) error {
			time.Sleep(time.Hour)
			return ctx.Err()
		}}
		require.NoError(t, c.Drain(t.Context()))
		require.EqualValues(t, 1, q.Stats().Deleted)
	})
}

// A tallied queue counts the calls of Stats.
type tallied struct {
	memsqs.AnyQueue
	counts atomic.Int64
}

func (q *tallied) Stats() memsqs.Stats {
	q.counts.Add(1)
	return q.AnyQueue.Stats()
}

func TestDrainCountsRarelyDuringABackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &tallied{AnyQueue: newQueue(t, memsqs.Config{})}
		send(t, q, "a")
		j := newJournal()
		c := &pubsub.Consumer{Queue: q, Handler: j.failing(1, errors.New("no")), Backoff: pubsub.Constant(time.Hour)}
		require.NoError(t, c.Drain(t.Context()))
		require.Equal(t, time.Hour, time.Since(j.start))
		require.Less(t, q.counts.Load(), int64(1000), "ten counts a second would be 36,000")
	})
}

func TestDrainNoticesEachWayOfTheLastMessage(t *testing.T) {
	ways := map[string]func(t *testing.T, q, other memsqs.AnyQueue, handle string) error{
		"delete": func(t *testing.T, q, _ memsqs.AnyQueue, handle string) error { return q.Delete(t.Context(), handle) },
		"purge":  func(t *testing.T, q, _ memsqs.AnyQueue, _ string) error { return q.Purge(t.Context()) },
		"dead letter": func(t *testing.T, q, other memsqs.AnyQueue, handle string) error {
			return q.MoveToDeadLetterQueue(t.Context(), handle, other, nil)
		},
		"redrive": func(t *testing.T, q, other memsqs.AnyQueue, handle string) error {
			require.NoError(t, q.ChangeVisibility(t.Context(), handle, 0))
			_, err := q.Redrive(t.Context(), other, 0)
			return err
		},
		"shorter retention": func(_ *testing.T, q, _ memsqs.AnyQueue, _ string) error {
			return q.Configure(func(cfg *memsqs.Config) { cfg.Retention = time.Minute })
		},
		"expiry": func(*testing.T, memsqs.AnyQueue, memsqs.AnyQueue, string) error {
			time.Sleep(time.Hour)
			return nil
		},
	}
	for name, remove := range ways {
		for wrapper := range waysToAQueue(nil) {
			t.Run(name+"/"+wrapper, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					q := newQueue(t, memsqs.Config{Retention: 2 * time.Hour})
					send(t, q, "a")
					m := receive(t, q, 12*time.Hour)[0]
					c := &pubsub.Consumer{Queue: waysToAQueue(q)[wrapper], Handler: newJournal().sleeper(0)}
					c.Pause(math.MaxInt64) // so that no receive touches the queue
					ended := make(chan error, 1)
					go func() { ended <- c.Drain(t.Context()) }()
					time.Sleep(time.Hour)
					require.Empty(t, ended)
					require.NoError(t, remove(t, q, newQueue(t, memsqs.Config{}), m.ReceiptHandle))
					synctest.Wait()
					require.Len(t, ended, 1)
					require.NoError(t, <-ended)
				})
			})
		}
	}
}

func TestDrainNoticesAnExpiryOnAManualClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := new(memsqs.ManualClock)
		q := newQueue(t, memsqs.Config{Retention: time.Hour, Clock: clock})
		send(t, q, "a")
		receive(t, q, 12*time.Hour)
		c := &pubsub.Consumer{Queue: q, Handler: newJournal().sleeper(0)}
		ended := make(chan error, 1)
		go func() { ended <- c.Drain(t.Context()) }()
		time.Sleep(2 * time.Hour)
		require.Empty(t, ended)
		clock.Advance(time.Hour)
		synctest.Wait()
		require.Len(t, ended, 1)
		require.NoError(t, <-ended)
	})
}

func TestDrainNoticesThatItsQueueIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a")
		j := newJournal()
		c := &pubsub.Consumer{Queue: q, Handler: j.sleeper(0)}
		c.Pause(math.MaxInt64)
		time.AfterFunc(time.Hour, func() { q.Close() })
		require.ErrorIs(t, c.Drain(t.Context()), memsqs.ErrClosed)
		require.Equal(t, time.Hour, time.Since(j.start))
	})
}

// A withOverflow queue also counts the messages of a second queue.
type withOverflow struct {
	*memsqs.Queue
	overflow *memsqs.Queue
}

func (q withOverflow) Stats() memsqs.Stats {
	return memsqs.Stats{Messages: q.Queue.Stats().Messages + q.overflow.Stats().Messages}
}

func TestDrainKeepsAskingAWrapperThatCountsInItsOwnWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := withOverflow{newQueue(t, memsqs.Config{}), newQueue(t, memsqs.Config{Retention: time.Minute})}
		send(t, q.overflow, "a")
		j := newJournal()
		c := &pubsub.Consumer{Queue: q, Handler: j.sleeper(0)}
		require.NoError(t, c.Drain(t.Context()))
		require.Equal(t, time.Minute, time.Since(j.start))
	})
}

// A dueOnly queue does not count the messages that wait for a retry.
type dueOnly struct{ *memsqs.Queue }

func (q dueOnly) Stats() memsqs.Stats {
	s := q.Queue.Stats()
	s.Messages -= s.Retrying
	return s
}

func TestDrainNoticesACountThatDropsWithoutARemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := dueOnly{newQueue(t, memsqs.Config{})}
		send(t, q, "a")
		j := newJournal()
		c := &pubsub.Consumer{Queue: q, Handler: func(context.Context, memsqs.Message) error {
			time.Sleep(time.Second)
			return pubsub.RetryAfter(time.Hour, nil)
		}}
		require.NoError(t, c.Drain(t.Context()))
		require.LessOrEqual(t, time.Since(j.start), time.Second+100*time.Millisecond)
		require.Equal(t, 1, q.Queue.Stats().Messages)
	})
}

// A rebuilding wrapper counts its receives, and drops their EndWait.
type rebuilding struct {
	unwrapper
	receives atomic.Int64
}

func (q *rebuilding) Receive(ctx context.Context, in memsqs.ReceiveInput) ([]memsqs.Message, error) {
	q.receives.Add(1)
	in.EndWait = nil
	return q.Queue.Receive(ctx, in)
}

func TestLongDrainOfAWrapperMakesFewReceives(t *testing.T) {
	for _, backoff := range []time.Duration{5 * time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			q := &rebuilding{unwrapper: unwrapper{newQueue(t, memsqs.Config{})}}
			send(t, q, "a")
			j := newJournal()
			c := &pubsub.Consumer{Queue: q, Handler: j.failing(1, errors.New("no")), Backoff: pubsub.Constant(backoff)}
			require.NoError(t, c.Drain(t.Context()))
			require.LessOrEqual(t, time.Since(j.start), backoff+max(100*time.Millisecond, backoff/100))
			require.Less(t, q.receives.Load(), int64(1000))
		})
	}
}
