package pubsub_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// A redriving queue is a distant queue that tells its current redrive policy.
type redriving struct {
	withPolicy
	queue *memsqs.Queue
	dead  pubsub.Sender
	asked atomic.Int64
}

func newRedriving(q *memsqs.Queue, dead pubsub.Sender) *redriving {
	return &redriving{withPolicy: withPolicy{Receiver: q}, queue: q, dead: dead}
}

func (q *redriving) Settings(context.Context) (pubsub.Settings, error) {
	q.asked.Add(1)
	cfg := q.queue.Config()
	return pubsub.Settings{Retention: cfg.Retention, MaxMessageSize: cfg.MaxMessageSize, DeadLetterQueue: q.dead, MaxReceiveCount: cfg.MaxReceiveCount}, nil
}

func TestChangedRedrivePolicyCountsWithinAMinute(t *testing.T) {
	for _, attempts := range []int{2, 8} {
		synctest.Test(t, func(t *testing.T) {
			q, dead := withDeadLetters(t, 4)
			far := newRedriving(q, &flaky{Sender: dead})
			stop := start(t, &pubsub.Consumer{Queue: far, Handler: newJournal().failing(99, errThrottled), Backoff: pubsub.Constant(time.Second)})
			send(t, q, "a")
			time.Sleep(10 * time.Second)
			require.NoError(t, q.Configure(func(cfg *memsqs.Config) { cfg.MaxReceiveCount = attempts }))
			time.Sleep(time.Minute)
			send(t, q, "aa")
			time.Sleep(time.Hour)
			require.NoError(t, stop())
			require.EqualValues(t, 4+attempts, q.Stats().Received)
			require.Equal(t, text("throttled"), dead.Peek(2)[1].Attributes[pubsub.DeadLetterReason])
			require.EqualValues(t, 2, far.asked.Load(), "only while messages fail, and once a minute")
		})
	}
}

func TestRefusedDeadLettersEndWithTheRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, dead := withDeadLetters(t, 2)
		var denied atomic.Bool
		guarded := &flaky{Sender: dead, fault: func(int, []memsqs.SendInput) fault {
			if denied.Load() {
				return fault{err: verdict{errors.New("access denied"), false}}
			}
			return fault{}
		}}
		var log strings.Builder
		j := newJournal()
		stop := start(t, &pubsub.Consumer{
			Queue: newRedriving(q, guarded), Handler: j.failing(99, pubsub.Permanent(errThrottled)),
			Hooks: j.hooks(), Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		for _, deny := range []bool{true, true, false, true} {
			denied.Store(deny)
			send(t, q, "a")
			time.Sleep(10 * time.Second)
		}
		require.NoError(t, stop())
		require.Len(t, bodies(dead), 4)
		require.Equal(t, []string{"20 deadLettered a: throttled"}, j.of("deadLettered", "queueError"))
		require.Equal(t, 2, strings.Count(log.String(), "cannot send"), "once for each time of refusals")
	})
}

// A decrypting wrapper changes the bodies of a queue.
type decrypting struct{ pubsub.Receiver }

func (q decrypting) Unwrap() pubsub.Receiver { return q.Receiver }

func (q decrypting) Receive(ctx context.Context, in memsqs.ReceiveInput) ([]memsqs.Message, error) {
	msgs, err := q.Receiver.Receive(ctx, in)
	for i := range msgs {
		msgs[i].Body = strings.ToLower(msgs[i].Body)
	}
	return msgs, err
}

func TestLogSaysWhyAMessageIsNoDeadLetter(t *testing.T) {
	for _, err := range []error{pubsub.Permanent(errThrottled), pubsub.RetryAfter(time.Hour, errThrottled)} {
		synctest.Test(t, func(t *testing.T) {
			dead := newQueue(t, memsqs.Config{})
			q := newQueue(t, memsqs.Config{Retention: time.Minute, DeadLetterQueue: dead, MaxReceiveCount: 3})
			plain := newQueue(t, memsqs.Config{Retention: time.Minute})
			for want, way := range map[string]pubsub.Receiver{
				"there is no dead-letter queue": newRedriving(plain, nil),
				"a wrapper keeps the Consumer":  decrypting{newRedriving(q, dead)},
				"knows of no dead-letter queue": decrypting{withPolicy{q, pubsub.Settings{Retention: time.Minute}}},
			} {
				send(t, q, "A")
				send(t, plain, "A")
				var log strings.Builder
				runFor(t, &pubsub.Consumer{
					Queue: way, Logger: slog.New(slog.NewTextHandler(&log, nil)),
					Handler: func(context.Context, memsqs.Message) error { return err },
				}, time.Millisecond)
				require.Contains(t, log.String(), want)
				require.Equal(t, strings.Count(log.String(), want), strings.Count(log.String(), "dead-letter queue"), log.String())
			}
		})
	}
}

// A configured queue tells its Config, and nothing else.
type configured struct {
	pubsub.Receiver
	config memsqs.Config
}

func (q configured) Config() memsqs.Config { return q.config }

func TestSettingsComeFromTheConfigOfAWrapper(t *testing.T) {
	s, err := pubsub.Describe(configured{config: memsqs.Config{Retention: time.Hour, MaxReceiveCount: 3}}).Settings(t.Context())
	require.NoError(t, err)
	require.Equal(t, pubsub.Settings{Retention: time.Hour, MaxReceiveCount: 3}, s)
}

// Amazon SQS counts the 12 hours from the start of the poll.
func TestLongestBackoffAllowsForTheWaitOfADistantPoll(t *testing.T) {
	for maxVisibility, want := range map[time.Duration]string{0: "15 released a for 11h59m35s", time.Hour: "15 released a for 1h0m0s"} {
		synctest.Test(t, func(t *testing.T) {
			q, j := newQueue(t, memsqs.Config{}), newJournal()
			time.AfterFunc(15*time.Second, func() { send(t, q, "a") })
			runFor(t, &pubsub.Consumer{
				Queue: newRedriving(q, nil), Hooks: j.hooks(), MaxVisibility: maxVisibility,
				Handler: j.failing(1, pubsub.RetryAfter(12*time.Hour, nil)),
			}, time.Minute)
			require.Equal(t, []string{want}, j.of("released"))
		})
	}
}

func TestAdviceForAPermanentErrorComesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, logs := newQueue(t, memsqs.Config{Retention: time.Hour}), new(logbook)
		send(t, q, "a", "aa")
		c := &pubsub.Consumer{
			Queue: q, Logger: logs.logger(), Backoff: pubsub.Constant(7 * time.Minute),
			Handler: newJournal().failing(99, pubsub.Permanent(errThrottled)),
		}
		runFor(t, c, 30*time.Minute)
		runFor(t, c, 29*time.Minute)
		require.Len(t, logs.with("handler failed"), 2*9)
		require.Len(t, logs.with("for a Permanent error"), 1)
		require.Len(t, logs.with("will expire"), 2)
		require.Len(t, logs.with("pubsub.Discard"), 1+2)
		require.Empty(t, logs.with("longer retention"), "more attempts would not help")
	})
}

const (
	day            = 24 * time.Hour
	endlessRetries = "may be retried forever" // a part of the warning
)

func failWith(err error) func(context.Context, memsqs.Message) error {
	return func(context.Context, memsqs.Message) error { return err }
}

func TestEndlessRetriesAreNamedOnceAfterFourDays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{Retention: memsqs.Forever})
		send(t, q, "a", "b")
		var logs logbook
		c := &pubsub.Consumer{Queue: q, Handler: failWith(errors.New("no")), Backoff: pubsub.Constant(time.Hour), Logger: logs.logger()}
		runFor(t, c, 4*day-time.Second)
		require.Empty(t, logs.with(endlessRetries))

		stopFirst := start(t, c)
		runFor(t, c, day)
		require.NoError(t, stopFirst())
		runFor(t, c, day)
		lines := logs.with(endlessRetries)
		require.Len(t, lines, 1)
		require.Regexp(t, `^level=WARN .* error=no age=96h0m0s cure="set MaxReceiveCount and a DeadLetterQueue .*pubsub.Discard" message=`, lines[0])
		require.Equal(t, []string{"a", "b"}, bodies(q))
	})
}

func TestOnlyEndlessRetriesAreNamed(t *testing.T) {
	errNo := errors.New("no")
	failBatch := func(context.Context, []memsqs.Message) error { return errNo }
	for name, tt := range map[string]struct {
		change func(cfg *memsqs.Config, c *pubsub.Consumer, dead *memsqs.Queue)
		lines  int
	}{
		"limit of the queue": {func(cfg *memsqs.Config, _ *pubsub.Consumer, dead *memsqs.Queue) {
			cfg.DeadLetterQueue = dead
			cfg.MaxReceiveCount = 1000
		}, 0},
		"limit of the Consumer": {func(_ *memsqs.Config, c *pubsub.Consumer, dead *memsqs.Queue) {
			c.DeadLetterQueue = dead
			c.MaxReceiveCount = 1000
		}, 0},
		"limit with Discard": {func(_ *memsqs.Config, c *pubsub.Consumer, _ *memsqs.Queue) {
			c.DeadLetterQueue = pubsub.Discard
			c.MaxReceiveCount = 1000
		}, 0},
		"retention of 14 days": {func(cfg *memsqs.Config, _ *pubsub.Consumer, _ *memsqs.Queue) {
			cfg.Retention = 14 * day
		}, 0},
		"dead-letter queue without a limit": {func(_ *memsqs.Config, c *pubsub.Consumer, dead *memsqs.Queue) {
			c.DeadLetterQueue = dead
		}, 1},
		"Discard without a limit": {func(_ *memsqs.Config, c *pubsub.Consumer, _ *memsqs.Queue) {
			c.DeadLetterQueue = pubsub.Discard
		}, 1},
		"Permanent": {func(_ *memsqs.Config, c *pubsub.Consumer, _ *memsqs.Queue) {
			c.Handler = failWith(pubsub.Permanent(errNo))
		}, 1},
		"Permanent with a dead-letter queue": {func(_ *memsqs.Config, c *pubsub.Consumer, dead *memsqs.Queue) {
			c.Handler = failWith(pubsub.Permanent(errNo))
			c.DeadLetterQueue = dead
		}, 0},
		"RetryAfter": {func(_ *memsqs.Config, c *pubsub.Consumer, _ *memsqs.Queue) {
			c.Handler = failWith(pubsub.RetryAfter(time.Hour, nil))
		}, 1},
		"InBatches": {func(_ *memsqs.Config, c *pubsub.Consumer, _ *memsqs.Queue) {
			c.Handler = pubsub.InBatches(10, time.Second, failBatch)
		}, 1},
		"interrupted by a stop": {func(_ *memsqs.Config, c *pubsub.Consumer, _ *memsqs.Queue) {
			c.Handler = newJournal().waiter(errNo)
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var logs logbook
				cfg := memsqs.Config{Retention: memsqs.Forever}
				c := &pubsub.Consumer{Handler: failWith(errNo), Logger: logs.logger()}
				tt.change(&cfg, c, newQueue(t, memsqs.Config{Name: "dead", Retention: memsqs.Forever}))
				q := newQueue(t, cfg)
				c.Queue = q
				send(t, q, "a")
				time.Sleep(5 * day)
				runFor(t, c, time.Minute)
				require.NotEmpty(t, logs.with("handler failed"))
				require.Len(t, logs.with(endlessRetries), tt.lines)
			})
		})
	}
}

func TestRedrivenMessageIsTooYoungForEndlessRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{Name: "jobs", Retention: memsqs.Forever})
		dead := newQueue(t, memsqs.Config{Name: "dead", Retention: memsqs.Forever})
		send(t, dead, "a")
		time.Sleep(5 * day)
		_, err := dead.Redrive(t.Context(), q, 0)
		require.NoError(t, err)
		var logs logbook
		runFor(t, &pubsub.Consumer{Queue: q, Handler: failWith(errors.New("no")), Logger: logs.logger()}, time.Minute)
		require.NotEmpty(t, logs.with("handler failed"))
		require.Empty(t, logs.with(endlessRetries))
	})
}

// Five attempts have four waits between them, so this table looks right.
func TestBackoffThatPanicsAfterTheLastAttemptLeavesADeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, dead := withDeadLetters(t, 5)
		send(t, q, "a")
		waits := []time.Duration{time.Second, time.Minute, time.Minute, time.Hour}
		var logs logbook
		c := &pubsub.Consumer{Queue: q, Handler: failWith(errThrottled), Logger: logs.logger()}
		c.Backoff = func(failures int) time.Duration { return waits[failures-1] }
		require.NoError(t, c.Drain(t.Context()))

		require.Equal(t, "throttled", reason(t, dead))
		lines := logs.with(`level=ERROR msg="pubsub: Backoff panicked`)
		require.Len(t, lines, 1)
		require.Contains(t, lines[0], "index out of range [4]")
		require.Contains(t, lines[0], "policy_test.go", "the stack shows the function")
	})
}

func TestMessageWaitsFiveMinutesIfBackoffPanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, j := newQueue(t, memsqs.Config{}), newJournal()
		send(t, q, "a")
		c := &pubsub.Consumer{Queue: q, Handler: j.failing(2, errThrottled), Backoff: func(int) time.Duration { panic("no") }}
		require.NoError(t, c.Drain(t.Context()))
		require.Equal(t, []string{"0 begins a", "300 begins a", "600 begins a"}, j.lines)
	})
}
