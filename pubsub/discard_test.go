package pubsub_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// The Consumer tries a job three times, and then gives up.
func ExampleDiscard() {
	ctx := context.Background()
	queue, err := memsqs.NewQueue(memsqs.Config{Name: "jobs"})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := queue.Send(ctx, memsqs.SendInput{Body: "ping"}); err != nil {
		log.Fatal(err)
	}
	consumer := pubsub.Consumer{
		Queue: queue,
		Handler: func(_ context.Context, m memsqs.Message) error {
			fmt.Println("attempt", m.ReceiveCount)
			return errors.New("no answer")
		},
		Backoff:         pubsub.Constant(time.Millisecond),
		DeadLetterQueue: pubsub.Discard,
		MaxReceiveCount: 3,
		Hooks: pubsub.Hooks{DeadLettered: func(m memsqs.Message, err error) {
			fmt.Printf("gave up on %s: %v\n", m.Body, err)
		}},
	}
	if err := consumer.Drain(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// attempt 1
	// attempt 2
	// attempt 3
	// gave up on ping: no answer
}

const discardLine = `level=ERROR msg="pubsub: the message is discarded"`

// discarding returns a Consumer that discards a message whose body ends with "a" after some attempts.
func discarding(q pubsub.Receiver, attempts int) (*pubsub.Consumer, *journal, *logbook) {
	j, logs := newJournal(), new(logbook)
	return &pubsub.Consumer{
		Queue: q, DeadLetterQueue: pubsub.Discard, MaxReceiveCount: attempts, Backoff: pubsub.Constant(time.Second),
		Handler: j.failing(1000, errThrottled), Hooks: j.hooks(), Logger: logs.logger(),
	}, j, logs
}

func TestDiscardGivesUpAndTheGroupGoesOn(t *testing.T) {
	for name, change := range map[string]func(*pubsub.Consumer){
		"in process":       func(*pubsub.Consumer) {},
		"unknown queue":    func(c *pubsub.Consumer) { c.Queue = &tap{Receiver: c.Queue} },
		"deprecated field": func(c *pubsub.Consumer) { c.DeadLetterQueue, c.DeadLetter = nil, pubsub.Discard },
		"closed wrapper":   func(c *pubsub.Consumer) { c.DeadLetterQueue = &flaky{Sender: pubsub.Discard} },
		"open wrapper":     func(c *pubsub.Consumer) { c.DeadLetterQueue = openFlaky{&flaky{Sender: pubsub.Discard}} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newFIFOQueue(t, memsqs.Config{})
				send(t, q, "g:a", "g:b")
				id := q.Peek(1)[0].ID
				c, j, logs := discarding(q, 3)
				change(c)
				runFor(t, c, time.Minute)
				require.Equal(t, []string{"0 begins g:a", "1 begins g:a", "2 begins g:a", "2 begins g:b"}, j.of("begins"))
				require.Equal(t, "2 deadLettered g:a: throttled", j.of("deadLettered", "deleted")[0])
				require.ElementsMatch(t, []string{"2 deleted g:a", "2 deleted g:b"}, j.of("deleted", "lost", "queueError"))
				require.Equal(t, []string{discardLine + " error=throttled message=" + id + ` group=g receives=3 kind="" queue=""`}, logs.with("ERROR"))
				require.Empty(t, logs.with("dead"))
				require.Empty(t, bodies(q))
			})
		})
	}
}

func TestDiscardNeedsNoRoomForTheReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		attributes := make(map[string]memsqs.Attribute)
		for _, name := range numbered(10) {
			attributes[name] = text("x")
		}
		for _, in := range []memsqs.SendInput{{Body: strings.Repeat("a", 1<<20)}, {Body: "a", Attributes: attributes}} {
			_, err := q.Send(t.Context(), in)
			require.NoError(t, err)
		}
		c, _, logs := discarding(q, 1)
		runFor(t, c, time.Minute)
		require.Len(t, logs.with(discardLine+" error=throttled"), 2)
		require.Zero(t, q.Stats().Messages)
	})
}

func TestDiscardTakesOnlyTheFailedMessagesOfABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a", "b", "c")
		c, j, _ := discarding(q, 2)
		c.Handler = pubsub.InBatches(3, time.Second, func(_ context.Context, msgs []memsqs.Message) error {
			errs := map[string]error{"a": pubsub.Permanent(errThrottled), "b": errThrottled}
			failed := make(map[int]error)
			for i, m := range msgs {
				failed[i] = errs[m.Body]
			}
			return pubsub.FailOnly(failed)
		})
		runFor(t, c, time.Minute)
		require.Equal(t, []string{"0 deadLettered a: throttled", "2 deadLettered b: throttled"}, j.of("deadLettered"))
		require.Empty(t, bodies(q))
	})
}

func TestDiscardWithoutMaxReceiveCountTakesOnlyPermanentAndExpiringMessages(t *testing.T) {
	for err, want := range map[error]string{
		pubsub.Permanent(errThrottled): "0 deadLettered a: throttled",
		errThrottled:                   "58 deadLettered a: pubsub: the message would expire before its next attempt: throttled",
	} {
		synctest.Test(t, func(t *testing.T) {
			q := newQueue(t, memsqs.Config{Retention: time.Minute})
			send(t, q, "a")
			c, j, logs := discarding(q, 0)
			c.Handler = j.failing(1000, err)
			runFor(t, c, time.Hour)
			require.Equal(t, []string{want}, j.of("deadLettered"))
			require.Len(t, logs.with("ERROR"), 1)
			require.EqualValues(t, 1, q.Stats().Deleted)
		})
	}
}

func TestDiscardBesideTheDeadLetterQueueOfTheQueue(t *testing.T) {
	for _, tt := range []struct {
		attempts int // of the Consumer; the queue allows 3
		err      error
		receives int
		kept     bool
	}{
		{2, errThrottled, 2, false},
		{3, errThrottled, 3, false},
		{4, errThrottled, 3, true},
		{0, errThrottled, 3, true},
		{0, pubsub.Permanent(errThrottled), 1, false},
	} {
		for _, remote := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				q, dead := withDeadLetters(t, 3)
				send(t, q, "a")
				c, j, logs := discarding(q, tt.attempts)
				c.Handler = j.failing(1000, tt.err)
				if remote {
					c.Queue = newRedriving(q, &flaky{Sender: dead})
				}
				runFor(t, c, time.Minute)
				require.Len(t, j.of("begins"), tt.receives, "%+v", tt)
				require.Len(t, j.of("deadLettered"), 1, "%+v", tt)
				if tt.kept {
					require.Equal(t, "throttled", reason(t, dead))
					require.Empty(t, logs.with(discardLine))
				} else {
					require.Empty(t, bodies(dead))
					require.Len(t, logs.with(discardLine), 1)
				}
			})
		}
	}
}

func TestDiscardTakesAStalledLastAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a")
		c, j, logs := discarding(q, 1)
		c.Handler, c.HandlerTimeout = j.sleeper(time.Hour), time.Second
		runFor(t, c, 2*time.Hour)
		require.Equal(t, []string{"25 deadLettered a: a handler has not returned in time", "25 deleted a"}, j.of("deadLettered", "deleted", "lost"))
		require.Len(t, logs.with(discardLine), 1)
	})
}

func TestStopDiscardsOnlyAnInterruptedLastAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a")
		c, j, logs := discarding(q, 2)
		c.Handler = j.waiter(pubsub.Permanent(context.Canceled))
		runFor(t, c, time.Second)
		require.Equal(t, []string{"a"}, bodies(q))
		runFor(t, c, time.Second)
		require.Empty(t, bodies(q))
		require.Len(t, logs.with(discardLine+` error="pubsub: the consumer stops: context canceled"`), 1)
	})
}

func TestDiscardedMessageComesBackOnlyIfAllItsDeletesFail(t *testing.T) {
	for outage, receives := range map[time.Duration]int{10 * time.Second: 1, 40 * time.Second: 2} {
		synctest.Test(t, func(t *testing.T) {
			q, repaired := newQueue(t, memsqs.Config{}), time.Now().Add(outage)
			fail := func() error {
				if time.Now().Before(repaired) {
					return errThrottled
				}
				return nil
			}
			send(t, q, "a")
			c, j, logs := discarding(&tap{
				Receiver: q,
				onDelete: func([]string) error { return fail() },
				onChange: func([]memsqs.VisibilityChange) error { return fail() },
			}, 1)
			runFor(t, c, time.Hour)
			require.Len(t, j.of("begins"), receives)
			require.Len(t, logs.with(discardLine), receives)
			require.Len(t, j.of("lost"), receives-1)
			require.Len(t, j.of("deleted"), 1)
		})
	}
}

// A choosing Sender passes each message to the Sender that a function returns, in a batch.
type choosing struct {
	pubsub.Sender
	choose func(context.Context, memsqs.SendInput) (context.Context, pubsub.Sender)
}

func (q choosing) Send(ctx context.Context, in memsqs.SendInput) (memsqs.SendResult, error) {
	ctx, to := q.choose(ctx, in)
	results, err := to.SendBatch(ctx, []memsqs.SendInput{in})
	if err != nil {
		return memsqs.SendResult{}, err
	}
	return results[0], nil
}

func TestWrapperCanDiscardSomeMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, dead := newQueue(t, memsqs.Config{}), newQueue(t, memsqs.Config{})
		send(t, q, "drop a", "keep a", "lose the context of a")
		c, _, logs := discarding(q, 1)
		c.DeadLetterQueue = choosing{choose: func(ctx context.Context, in memsqs.SendInput) (context.Context, pubsub.Sender) {
			switch in.Body {
			case "drop a":
				return ctx, pubsub.Discard
			case "keep a":
				return ctx, dead
			}
			return context.Background(), pubsub.Discard
		}}
		runFor(t, c, time.Millisecond)
		require.Len(t, logs.with(discardLine), 1)
		require.Len(t, logs.with("is a dead letter"), 1)
		require.Len(t, logs.with("must pass on its context"), 1)
		require.Equal(t, []string{"keep a"}, bodies(dead))
		require.Equal(t, []string{"lose the context of a"}, bodies(q))
	})
}

func TestDiscardRefusesOtherSenders(t *testing.T) {
	ctx, in, q := t.Context(), memsqs.SendInput{Body: "a"}, newQueue(t, memsqs.Config{})
	publisher := pubsub.Publisher{Queue: pubsub.Discard}
	_, one := publisher.Publish(ctx, in)
	_, all := publisher.PublishAll(ctx, []memsqs.SendInput{in, in})
	publish := func(s pubsub.Subscription) error {
		return (&pubsub.Topic{Subscriptions: []pubsub.Subscription{s}}).Publish(ctx, in)
	}
	for _, err := range []error{
		one,
		failures(t, all)[1],
		pubsub.Kind[int]("n").Send(ctx, pubsub.Discard, 1),
		publish(pubsub.Subscription{Queue: pubsub.Discard}),
		publish(pubsub.Subscription{Queue: q, DeadLetter: pubsub.Discard}),
		publish(pubsub.Subscription{Queue: pubsub.Discard, DeadLetter: &flaky{Sender: pubsub.Discard}}),
	} {
		require.ErrorIs(t, err, memsqs.ErrInvalidParameterValue)
		require.ErrorContains(t, err, "pubsub.Discard")
	}
	require.Empty(t, bodies(q))
}
