package pubsub_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// A message that can never be handled and one that has failed too often take the same way.
func TestDeadLettersGoToTheDeadLetterQueueOfTheQueue(t *testing.T) {
	for name, tt := range map[string]struct {
		err  error
		want []string
	}{
		"permanent error":   {pubsub.Permanent(errors.New("no such order")), []string{"0 begins g:a", "0 deadLettered g:a: no such order", "0 begins g:b"}},
		"too many receives": {errors.New("no such order"), []string{"0 begins g:a", "1 begins g:a", "2 begins g:a", "2 deadLettered g:a: no such order", "2 begins g:b"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dead := newFIFOQueue(t, memsqs.Config{Name: "dead"})
				q := newFIFOQueue(t, memsqs.Config{Name: "orders", DeadLetterQueue: dead, MaxReceiveCount: 3})
				_, err := q.Send(t.Context(), memsqs.SendInput{
					Body: "g:a", GroupID: "g", DeduplicationID: "1", TraceHeader: "Root=1",
					Attributes: map[string]memsqs.Attribute{"kind": text("order")},
				})
				require.NoError(t, err)
				id := q.Peek(1)[0].ID
				send(t, q, "g:b")
				j := newJournal()
				stop := start(t, &pubsub.Consumer{Queue: q, Hooks: j.hooks(), Handler: j.failing(9, tt.err), Backoff: pubsub.Constant(time.Second)})
				j.until(t, 10)
				require.NoError(t, stop())
				require.ElementsMatch(t, tt.want, j.of("begins", "deadLettered"), "and the group goes on")

				m := receive(t, dead, time.Minute)[0]
				require.Equal(t, []string{id, "g:a", "g", "Root=1", "orders"}, []string{m.ID, m.Body, m.GroupID, m.TraceHeader, m.DeadLetterSource})
				require.Equal(t, map[string]memsqs.Attribute{
					"kind":                        text("order"),
					pubsub.DeadLetterReason:       text("no such order"),
					pubsub.DeadLetterReceiveCount: {DataType: "Number", StringValue: fmt.Sprint(m.ReceiveCount - 1)},
				}, m.Attributes)

				time.Sleep(time.Minute)
				moved, err := dead.Redrive(t.Context(), nil, 0)
				require.NoError(t, err)
				require.Equal(t, 1, moved, "Redrive knows where it came from")
				require.Equal(t, []string{"g:a"}, bodies(q))
			})
		})
	}
}

// As on Amazon SQS, where a consumer can only send and delete. The kinds of the queues can differ.
func TestDeadLettersGoToTheDeadLetterQueueOfTheConsumer(t *testing.T) {
	for _, fromFIFO := range []bool{false, true} {
		for _, toFIFO := range []bool{false, true} {
			t.Run(fmt.Sprintf("FIFO %t to FIFO %t", fromFIFO, toFIFO), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var q, dead memsqs.AnyQueue = newQueue(t, memsqs.Config{}), newQueue(t, memsqs.Config{})
					body := "a"
					if fromFIFO {
						q, body = newFIFOQueue(t, memsqs.Config{}), "g:a"
					}
					if toFIFO {
						dead = newFIFOQueue(t, memsqs.Config{})
					}
					send(t, q, body)
					id := q.Peek(1)[0].ID
					j := newJournal()
					stop := start(t, &pubsub.Consumer{
						Queue: &tap{Receiver: q}, DeadLetterQueue: &flaky{Sender: dead}, MaxReceiveCount: 2,
						Hooks: j.hooks(), Handler: j.failing(9, errors.New("no")), Backoff: pubsub.Constant(time.Second),
					})
					j.until(t, 5)
					require.NoError(t, stop())
					require.Equal(t, []string{"0 released " + body + " for 1s", "1 deadLettered " + body + ": no", "1 deleted " + body}, j.of("deadLettered", "deleted", "released"))
					m := receive(t, dead, time.Minute)[0]
					require.Equal(t, body, m.Body)
					require.Equal(t, "2", m.Attributes[pubsub.DeadLetterReceiveCount].StringValue)
					if toFIFO {
						require.Equal(t, id, m.DeduplicationID)
						require.Equal(t, map[bool]string{true: "g", false: "default"}[fromFIFO], m.GroupID)
					}
				})
			})
		}
	}
}

// The queue of the Consumer takes precedence over that of the queue.
func TestDeadLetterOfAQueueInProcessKnowsItsSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own, dead := newQueue(t, memsqs.Config{}), newQueue(t, memsqs.Config{})
		q := newQueue(t, memsqs.Config{Name: "orders", DeadLetterQueue: own, MaxReceiveCount: 5})
		send(t, q, "a")
		c := &pubsub.Consumer{Queue: q, DeadLetterQueue: dead, Handler: newJournal().failing(9, pubsub.Permanent(errors.New("no")))}
		require.NoError(t, c.Drain(t.Context()))
		require.Equal(t, "orders", dead.Peek(1)[0].DeadLetterSource)
		require.Zero(t, own.Stats().Messages)
	})
}

// Otherwise, nobody would notice that a Permanent error has no effect.
func TestPermanentErrorWithoutDeadLetterQueueIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a")
		var log strings.Builder
		c := &pubsub.Consumer{Queue: q, Handler: newJournal().failing(1, pubsub.Permanent(errors.New("no"))), Logger: slog.New(slog.NewTextHandler(&log, nil))}
		require.NoError(t, c.Drain(t.Context()))
		require.Contains(t, log.String(), "there is no dead-letter queue for a Permanent error")
	})
}

// A queue in process cannot move a message to a queue of another kind. The Consumer sends a copy.
func TestDeadLetterQueueCanBeOfAnotherKind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, dead := newQueue(t, memsqs.Config{}), newFIFOQueue(t, memsqs.Config{})
		send(t, q, "a")
		c := &pubsub.Consumer{Queue: q, DeadLetterQueue: dead, Handler: newJournal().failing(9, pubsub.Permanent(errors.New("no")))}
		require.NoError(t, c.Drain(t.Context()))
		require.Equal(t, []string{"a"}, bodies(dead))
		require.Equal(t, text("no"), dead.Peek(1)[0].Attributes[pubsub.DeadLetterReason])
	})
}

// The receives in another queue do not count, as when the queue moves the message itself.
func TestDeadLetterQueueCanHaveAConsumerAndADeadLetterQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		last := newQueue(t, memsqs.Config{})
		dead := newQueue(t, memsqs.Config{DeadLetterQueue: last, MaxReceiveCount: 2})
		q := newQueue(t, memsqs.Config{Name: "orders", DeadLetterQueue: dead, MaxReceiveCount: 5})
		send(t, q, "a")
		j := newJournal()
		for _, queue := range []*memsqs.Queue{q, dead} {
			c := &pubsub.Consumer{Queue: queue, Handler: j.failing(99, errors.New("no")), Backoff: pubsub.Constant(0)}
			require.NoError(t, c.Drain(t.Context()))
		}
		require.Len(t, j.of("begins"), 5+2)
		require.Equal(t, []string{"a"}, bodies(last))
	})
}

func TestPermanentErrorIsLikeOthersWithoutADeadLetterQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, "a")
		j := newJournal()
		stop := start(t, &pubsub.Consumer{Queue: q, Handler: j.failing(2, pubsub.Permanent(errors.New("no"))), Backoff: pubsub.Constant(time.Second)})
		j.until(t, 10)
		require.NoError(t, stop())
		require.Equal(t, []string{"0 begins a", "1 begins a", "2 begins a"}, j.of("begins"))
	})
}

func TestMessageStaysWhenTheDeadLetterQueueFails(t *testing.T) {
	closed := newQueue(t, memsqs.Config{})
	require.NoError(t, closed.Close())
	for name, tt := range map[string]struct {
		dead pubsub.Sender
		at   int
	}{
		"refuses": {closed, 0},
		"hangs":   {hungSender{}, 10},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newQueue(t, memsqs.Config{})
				send(t, q, "a")
				j := newJournal()
				stop := start(t, &pubsub.Consumer{
					Queue: &tap{Receiver: q}, DeadLetterQueue: tt.dead, Hooks: j.hooks(), Backoff: pubsub.Constant(time.Minute),
					Handler: j.failing(1, pubsub.Permanent(errors.New("no"))),
				})
				j.until(t, 30)
				require.Equal(t, []string{fmt.Sprint(tt.at, " released a for 1m0s")}, j.of("released"))
				require.Len(t, j.of("queueError"), 1)
				require.Contains(t, j.of("queueError")[0], "dead-letter queue")
				j.until(t, 100)
				require.NoError(t, stop())
				require.Len(t, j.of("deleted"), 1)
			})
		})
	}
}

func TestMessageBecomesOneDeadLetterEvenIfItsLeaseEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, dead := newQueue(t, memsqs.Config{}), newQueue(t, memsqs.Config{})
		send(t, q, "a")
		j := newJournal()
		stop := start(t, &pubsub.Consumer{
			Queue:           &tap{Receiver: q, onChange: func([]memsqs.VisibilityChange) error { return errors.New("no route") }},
			DeadLetterQueue: &flaky{Sender: dead, fault: func(int, []memsqs.SendInput) fault { time.Sleep(9 * time.Second); return fault{} }},
			Hooks:           j.hooks(), Concurrency: 1,
			Handler: func(context.Context, memsqs.Message) error {
				time.Sleep(25 * time.Second)
				return pubsub.Permanent(errors.New("no"))
			},
		})
		j.until(t, 28) // so that the message is not received again at 30
		require.NoError(t, stop())
		require.Equal(t, []string{"34 deadLettered a: no", "34 deleted a"}, j.of("deadLettered", "deleted", "lost"))
		require.Equal(t, 1, dead.Stats().Messages)
	})
}

type hungSender struct{}

func (hungSender) Send(ctx context.Context, _ memsqs.SendInput) (memsqs.SendResult, error) {
	return memsqs.SendResult{}, hang(ctx)
}

func (hungSender) SendBatch(ctx context.Context, _ []memsqs.SendInput) ([]memsqs.SendResult, error) {
	return nil, hang(ctx)
}

func TestReasonIsLeftOutWhenThereIsNoRoomForIt(t *testing.T) {
	attributes := func(n int) map[string]memsqs.Attribute {
		all := make(map[string]memsqs.Attribute)
		for i := range n {
			all[fmt.Sprint("a", i)] = text("x")
		}
		return all
	}
	for name, tt := range map[string]struct {
		in    memsqs.SendInput
		err   string
		added []string
	}{
		"nine attributes":       {memsqs.SendInput{Body: "a", Attributes: attributes(9)}, "no", []string{"no", ""}},
		"ten attributes":        {memsqs.SendInput{Body: "a", Attributes: attributes(10)}, "no", []string{"", ""}},
		"a full body":           {memsqs.SendInput{Body: strings.Repeat("x", 1<<20)}, "no", []string{"", ""}},
		"a bad character":       {memsqs.SendInput{Body: "a"}, "\x1b[31mred\xff", []string{"\uFFFD[31mred\uFFFD", "1"}},
		"little room":           {memsqs.SendInput{Body: strings.Repeat("x", 1<<20-200)}, strings.Repeat("e", 500), []string{strings.Repeat("e", 50), "1"}},
		"a long text is cut":    {memsqs.SendInput{Body: "a"}, strings.Repeat("é", 1000), []string{strings.Repeat("é", 500), "1"}},
		"an error says nothing": {memsqs.SendInput{Body: "a"}, "", []string{"unknown", "1"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dead := newQueue(t, memsqs.Config{})
				q := newQueue(t, memsqs.Config{})
				_, err := q.Send(t.Context(), tt.in)
				require.NoError(t, err)
				c := &pubsub.Consumer{
					Queue: q, DeadLetterQueue: &flaky{Sender: dead}, MaxReceiveCount: 1,
					Handler: func(context.Context, memsqs.Message) error { return errors.New(tt.err) },
				}
				require.NoError(t, c.Drain(t.Context()))
				m := dead.Peek(1)[0]
				require.Equal(t, tt.added, []string{m.Attributes[pubsub.DeadLetterReason].StringValue, m.Attributes[pubsub.DeadLetterReceiveCount].StringValue})
			})
		})
	}
}

// A message that is purged while its handler runs does not come back as a dead letter.
func TestPurgedMessageIsNoDeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dead := newQueue(t, memsqs.Config{})
		q := newQueue(t, memsqs.Config{DeadLetterQueue: dead, MaxReceiveCount: 3})
		send(t, q, "a")
		j := newJournal()
		c := &pubsub.Consumer{Queue: q, Hooks: j.hooks(), Handler: func(ctx context.Context, m memsqs.Message) error {
			return pubsub.Permanent(errors.Join(q.Purge(ctx), errors.New("no")))
		}}
		require.NoError(t, c.Drain(t.Context()))
		require.Empty(t, bodies(dead))
		require.Empty(t, j.of("deadLettered", "queueError"))
	})
}

func TestPermanentOfNilIsNil(t *testing.T) {
	require.NoError(t, pubsub.Permanent(nil))
	err := errors.New("no")
	require.ErrorIs(t, pubsub.Permanent(err), err)
	require.EqualError(t, pubsub.Permanent(err), "no")
}

func TestLastAttemptWaitsForTheDeadLetterQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, dead := withDeadLetters(t, 1)
		send(t, q, "a", "b")
		j := newJournal()
		down := &flaky{Sender: dead, fault: inCalls(slices.Repeat([]fault{{err: errThrottled}}, 50)...)}
		runFor(t, &pubsub.Consumer{Queue: q, DeadLetterQueue: down, MaxReceiveCount: 1, Concurrency: 1, Handler: j.failing(1, errors.New("no"))}, time.Hour)
		require.Equal(t, []string{"0 begins a", "0 begins b"}, j.lines)
		require.Equal(t, "no", reason(t, dead))
	})
}

// A lazyDisk takes a minute to flush, and then returns its error.
type lazyDisk struct{ err error }

func (lazyDisk) Write(*memsqs.Change) error { return nil }
func (lazyDisk) Sync() error                { return nil }
func (d lazyDisk) Flush(context.Context) error {
	time.Sleep(time.Minute)
	return d.err
}

func TestCopyIsFlushedBeforeTheDelete(t *testing.T) {
	for disk, want := range map[lazyDisk]string{{}: "60 deleted a", {errors.New("no space")}: "60 released a for 1h0m0s"} {
		synctest.Test(t, func(t *testing.T) {
			q, dead := newQueue(t, memsqs.Config{}), newQueue(t, memsqs.Config{Journals: []memsqs.Journal{disk}})
			send(t, q, "a")
			j := newJournal()
			runFor(t, &pubsub.Consumer{
				Queue: q, DeadLetterQueue: dead, Hooks: j.hooks(), Backoff: pubsub.Constant(time.Hour),
				Handler: j.failing(1, pubsub.Permanent(errThrottled)),
			}, 5*time.Minute)
			require.Equal(t, []string{want}, j.of("deleted", "released", "lost"))
		})
	}
}

type openFlaky struct{ *flaky }

func (q openFlaky) Unwrap() pubsub.Sender { return q.Sender }

func TestDeadLetterPassesThroughItsWrapperAndKnowsItsSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, dead := withDeadLetters(t, 1)
		send(t, q, "a")
		j, wrapper := newJournal(), &flaky{Sender: dead, fault: inCalls(fault{err: errThrottled, lost: true})}
		runFor(t, &pubsub.Consumer{Queue: q, DeadLetterQueue: openFlaky{wrapper}, Hooks: j.hooks(), Handler: j.failing(1, errors.New("no"))}, time.Minute)
		require.Len(t, wrapper.calls, 2)
		require.Len(t, j.of("deadLettered"), 1)
		require.Equal(t, "no", reason(t, dead))
		require.Equal(t, "jobs", dead.Peek(1)[0].DeadLetterSource)
	})
}

func TestConsumersOwnLimitNeedsItsOwnDeadLetterQueue(t *testing.T) {
	q, _ := withDeadLetters(t, 3)
	c := &pubsub.Consumer{Queue: q, Handler: newJournal().failing(1, errThrottled), MaxReceiveCount: 2}
	err := c.Drain(t.Context())
	require.ErrorIs(t, err, memsqs.ErrMissingParameter)
	require.ErrorContains(t, err, "there is no DeadLetterQueue on the Consumer")
	require.ErrorContains(t, err, "leave MaxReceiveCount at 0")
}

func TestNilQueuesOfAConsumerCountAsUnset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, none := range []memsqs.AnyQueue{(*memsqs.Queue)(nil), (*memsqs.FIFOQueue)(nil), struct{ memsqs.AnyQueue }{}} {
			q, dead := withDeadLetters(t, 3)
			send(t, q, "a")
			h := newJournal().failing(1, pubsub.Permanent(errThrottled))
			require.ErrorContains(t, (&pubsub.Consumer{Queue: none, Handler: h}).Drain(t.Context()), "no Queue")
			require.ErrorContains(t, (&pubsub.Consumer{Queue: q, Handler: h, DeadLetterQueue: none, MaxReceiveCount: 1}).Run(t.Context()), "no DeadLetterQueue")
			require.NoError(t, (&pubsub.Consumer{Queue: q, Handler: h, DeadLetterQueue: none}).Drain(t.Context()))
			require.Equal(t, "throttled", reason(t, dead))
		}
	})
}

func TestLogOfDeadLetters(t *testing.T) {
	for _, tt := range []struct {
		err      error
		backoff  pubsub.Backoff
		warnings int
	}{
		{errThrottled, nil, 1},
		{errThrottled, pubsub.Constant(0), 0},
		{pubsub.Permanent(errThrottled), nil, 0},
		{pubsub.RetryAfter(0, errThrottled), nil, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			q, _ := withDeadLetters(t, 3)
			for range 2 {
				_, err := q.Send(t.Context(), memsqs.SendInput{Body: "a", Attributes: map[string]memsqs.Attribute{"kind": text("mail")}})
				require.NoError(t, err)
			}
			var log strings.Builder
			runFor(t, &pubsub.Consumer{Queue: q, Backoff: tt.backoff, Handler: newJournal().failing(9, tt.err), Logger: slog.New(slog.NewTextHandler(&log, nil))}, time.Minute)
			require.Equal(t, 2, strings.Count(log.String(), `is a dead letter" error=throttled dead_letter_queue=dead`))
			require.Equal(t, tt.warnings, strings.Count(log.String(), "set Backoff"))
			for line := range strings.Lines(log.String()) {
				require.Contains(t, line, " queue=jobs")
				require.Equal(t, strings.Contains(line, " message="), strings.Contains(line, " kind=mail"), line)
			}
		})
	}
}

type tee struct {
	pubsub.Sender
	second pubsub.Sender
}

func (q tee) Send(ctx context.Context, in memsqs.SendInput) (memsqs.SendResult, error) {
	if _, err := q.Sender.Send(ctx, in); err != nil {
		return memsqs.SendResult{}, err
	}
	return q.second.Send(ctx, in)
}

type openTee struct{ tee }

func (q openTee) Unwrap() pubsub.Sender { return q.Sender }

func TestDeadLetterForTwoQueuesReachesBoth(t *testing.T) {
	for _, open := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			q, dead, audit := newQueue(t, memsqs.Config{}), newQueue(t, memsqs.Config{}), newQueue(t, memsqs.Config{})
			send(t, q, "a")
			j, both := newJournal(), tee{dead, &flaky{Sender: audit, fault: inCalls(slices.Repeat([]fault{{err: errThrottled}}, 40)...)}}
			c := &pubsub.Consumer{Queue: q, DeadLetterQueue: both, Hooks: j.hooks(), Backoff: pubsub.Constant(time.Second), Handler: j.failing(99, pubsub.Permanent(errThrottled))}
			if open {
				c.DeadLetterQueue = openTee{both}
			}
			runFor(t, c, time.Hour)
			require.Equal(t, []string{"a"}, bodies(audit))
			require.Equal(t, open, dead.Stats().Messages == 1, "a move happens once")
			require.Empty(t, bodies(q))
			require.Empty(t, j.of("lost"))
			require.Len(t, j.of("deadLettered", "deleted"), 2)
		})
	}
}

func TestStoredNumberThatASendRefusesBecomesADeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for dataType, dead := range map[string]memsqs.AnyQueue{"Number": newQueue(t, memsqs.Config{}), "String": newFIFOQueue(t, memsqs.Config{})} {
			r := memsqs.Record{Position: memsqs.Position{Number: 1, DueNumber: 1}}
			r.State, r.Message = memsqs.Visible, memsqs.Message{
				ID: "00000000-0000-4000-8000-000000000000", Body: "a", SentAt: time.Now(),
				Attributes: map[string]memsqs.Attribute{"n": {DataType: "Number", StringValue: "1e126"}},
			}
			q := newQueue(t, memsqs.Config{Snapshot: &memsqs.Snapshot{Key: [2]uint64{1, 2}, Messages: slices.Values([]memsqs.Record{r})}})
			runFor(t, &pubsub.Consumer{Queue: q, DeadLetterQueue: dead, Handler: newJournal().failing(9, pubsub.Permanent(errThrottled))}, time.Second)
			require.Equal(t, "throttled", reason(t, dead))
			require.Equal(t, memsqs.Attribute{DataType: dataType, StringValue: "1e126"}, dead.Peek(1)[0].Attributes["n"])
		}
	})
}

func TestWarningOfAShortRetentionKnowsForever(t *testing.T) {
	const day = 24 * time.Hour
	for _, tt := range []struct {
		own, dead time.Duration
		cure      string // empty for no warning
	}{
		{day, day, "give it a longer retention"},
		{day, memsqs.Forever, ""},
		{memsqs.Forever, memsqs.Forever, ""},
		{memsqs.Forever, 14 * day, "use one with the Retention memsqs.Forever"},
	} {
		for _, copies := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				q, logs := newQueue(t, memsqs.Config{Retention: tt.own}), new(logbook)
				var dead memsqs.AnyQueue = newQueue(t, memsqs.Config{Retention: tt.dead})
				if copies {
					dead = newFIFOQueue(t, memsqs.Config{Retention: tt.dead})
				}
				send(t, q, "a")
				runFor(t, &pubsub.Consumer{
					Queue: q, DeadLetterQueue: dead, Logger: logs.logger(),
					Handler: newJournal().failing(1, pubsub.Permanent(errThrottled)),
				}, time.Second)
				warnings := logs.with("keeps messages no longer")
				if tt.cure == "" || copies && tt.own == tt.dead { // a copy starts its retention anew
					require.Empty(t, warnings, "%+v", tt)
					return
				}
				require.Len(t, warnings, 1, "%+v", tt)
				require.Contains(t, warnings[0], tt.cure)
			})
		}
	}
}

const (
	queueMoveLine   = `msg="pubsub: the last attempt has failed, so the queue will make the message a dead letter"`
	expiresLastLine = `level=ERROR msg="pubsub: the last attempt has failed, and the message will expire before the queue can move it"`
)

// denying returns a Sender for q that lacks the permission to send.
func denying(q pubsub.Sender) pubsub.Sender {
	return &flaky{Sender: q, fault: always(fault{err: verdict{errors.New("access denied"), false}})}
}

// leavingToQueue holds Consumers that cannot make a dead letter, although they know the redrive policy.
var leavingToQueue = map[string]func(q, dead *memsqs.Queue) *pubsub.Consumer{
	"send is denied": func(q, dead *memsqs.Queue) *pubsub.Consumer {
		return &pubsub.Consumer{Queue: newRedriving(q, denying(dead))}
	},
	"wrapper decodes": func(q, dead *memsqs.Queue) *pubsub.Consumer {
		return &pubsub.Consumer{Queue: decrypting{newRedriving(q, dead)}}
	},
	"dead-letter queue is unknown": func(q, _ *memsqs.Queue) *pubsub.Consumer {
		return &pubsub.Consumer{Queue: newRedriving(q, nil)}
	},
}

func TestDeadLetterThatTheQueueMovesIsLoggedOnce(t *testing.T) {
	for name, newConsumer := range leavingToQueue {
		for kind, err := range map[string]error{"ordinary": errThrottled, "Permanent": pubsub.Permanent(errThrottled)} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					q, dead := withDeadLetters(t, 3)
					send(t, q, "A", "B")
					var logs logbook
					j := newJournal()
					c := newConsumer(q, dead)
					c.Handler = failWith(err)
					c.Hooks = j.hooks()
					c.Logger = logs.logger()
					runFor(t, c, time.Hour)

					require.Len(t, bodies(dead), 2)
					require.Len(t, logs.with("a dead letter"), 2)
					for _, m := range dead.Peek(2) {
						require.Regexp(t, `level=WARN `+queueMoveLine+` error=throttled backoff=\S+ message=`+m.ID+` group="" receives=3`, logs.lines)
					}
					require.Empty(t, logs.with("level=ERROR"))
					require.Empty(t, j.of("deadLettered", "queueError"))
					require.Len(t, j.of("released"), 6)
				})
			})
		}
	}
}

func TestExpiryDuringTheLastBackoffIsAnError(t *testing.T) {
	for name, newConsumer := range leavingToQueue {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q, dead := withDeadLetters(t, 3)
				require.NoError(t, q.Configure(func(cfg *memsqs.Config) { cfg.Retention = 25 * time.Minute }))
				send(t, q, "A")
				id := q.Peek(1)[0].ID
				var logs logbook
				c := newConsumer(q, dead)
				c.Handler = failWith(errThrottled)
				c.Backoff = pubsub.Constant(10 * time.Minute)
				c.Logger = logs.logger()
				runFor(t, c, time.Hour)

				require.Empty(t, bodies(dead))
				require.Empty(t, logs.with("a dead letter"))
				lines := logs.with("level=ERROR")
				require.Len(t, lines, 1)
				require.Regexp(t, expiresLastLine+` error=.*throttled"? backoff=10m0s expires_in=5m0s cure=.* message=`+id, lines[0])
			})
		})
	}
}

func TestWhenTheLogPromisesAMove(t *testing.T) {
	for name, tt := range map[string]struct {
		set   func(c *pubsub.Consumer, q, dead *memsqs.Queue)
		moved bool
		line  string // the start of the line that promises the move, or empty if there is none
	}{
		"Consumer allows more attempts": {func(c *pubsub.Consumer, q, dead *memsqs.Queue) {
			c.Queue = newRedriving(q, dead)
			c.DeadLetterQueue = hungSender{}
			c.MaxReceiveCount = 5
		}, true, "level=WARN " + queueMoveLine},
		"Consumer's own send is denied": {func(c *pubsub.Consumer, q, dead *memsqs.Queue) {
			c.Queue = newRedriving(q, dead)
			c.DeadLetterQueue = denying(dead)
			c.MaxReceiveCount = 2
		}, true, "level=ERROR " + queueMoveLine},
		"redrive policy is unknown": {func(c *pubsub.Consumer, q, _ *memsqs.Queue) {
			c.Queue = &secretive{Receiver: q}
		}, true, ""},
		"dead-letter queue is closed": {func(c *pubsub.Consumer, q, dead *memsqs.Queue) {
			c.Queue = q
			dead.Close()
		}, false, ""},
		"remote dead-letter queue is deleted": {func(c *pubsub.Consumer, q, dead *memsqs.Queue) {
			c.Queue = newRedriving(q, &flaky{Sender: dead})
			dead.Close()
		}, false, ""},
		"last attempt succeeds": {func(c *pubsub.Consumer, q, dead *memsqs.Queue) {
			c.Queue = newRedriving(q, denying(dead))
			c.Handler = newJournal().failing(1, errThrottled)
		}, false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q, dead := withDeadLetters(t, 2)
				send(t, q, "a")
				var logs logbook
				c := &pubsub.Consumer{Handler: failWith(errThrottled), Backoff: pubsub.Constant(time.Minute), Logger: logs.logger()}
				tt.set(c, q, dead)
				runFor(t, c, 10*time.Minute)

				require.Equal(t, tt.moved, q.Stats().DeadLettered == 1)
				lines := logs.with("a dead letter")
				if tt.line == "" {
					require.Empty(t, lines)
					return
				}
				require.Len(t, lines, 1)
				require.Contains(t, lines[0], tt.line)
				require.Empty(t, logs.with("there is no dead letter"))
			})
		})
	}
}

func TestLastAttemptThatAShutdownInterruptsIsLogged(t *testing.T) {
	for name, newConsumer := range leavingToQueue {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q, dead := withDeadLetters(t, 2)
				send(t, q, "A")
				var logs logbook
				c := newConsumer(q, dead)
				c.Handler = newJournal().waiter(context.Canceled)
				c.Logger = logs.logger()
				for _, lines := range []int{0, 1, 1} {
					runFor(t, c, time.Minute)
					require.Len(t, logs.with(queueMoveLine), lines)
				}
				require.Len(t, bodies(dead), 1)
			})
		})
	}
}

func TestLastAttemptThatHangsIsLoggedOnce(t *testing.T) {
	for name, newConsumer := range leavingToQueue {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q, dead := withDeadLetters(t, 2)
				send(t, q, "A")
				var logs logbook
				c := newConsumer(q, dead)
				c.Handler = func(_ context.Context, m memsqs.Message) error {
					if m.ReceiveCount == 2 {
						time.Sleep(20 * time.Minute)
					}
					return errThrottled
				}
				c.HandlerTimeout = time.Minute
				c.Logger = logs.logger()
				runFor(t, c, time.Hour)

				require.Len(t, bodies(dead), 1)
				lines := logs.with("the queue will make the message a dead letter")
				require.Len(t, lines, 1)
				require.Contains(t, lines[0], "message="+dead.Peek(1)[0].ID)
			})
		})
	}
}

func TestEarlierAttemptThatHangsIsNoDeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, dead := withDeadLetters(t, 3)
		send(t, q, "a")
		var logs logbook
		c := &pubsub.Consumer{Queue: q, HandlerTimeout: time.Minute, Logger: logs.logger()}
		c.Handler = func(_ context.Context, m memsqs.Message) error {
			if m.ReceiveCount == 1 {
				time.Sleep(2 * time.Minute)
			}
			return nil
		}
		runFor(t, c, time.Hour)

		require.Empty(t, bodies(dead))
		require.Len(t, logs.with("lease lost"), 1)
		require.Empty(t, logs.with("a dead letter"))
	})
}

// An unchangeable queue fails every change of a visibility timeout.
type unchangeable struct{ pubsub.Receiver }

func (q unchangeable) Unwrap() pubsub.Receiver { return q.Receiver }

func (unchangeable) ChangeVisibilityBatch(context.Context, []memsqs.VisibilityChange) error {
	return errors.New("access denied")
}

func TestLastAttemptWhoseReleaseFailsIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, dead := withDeadLetters(t, 2)
		send(t, q, "a")
		var logs logbook
		c := &pubsub.Consumer{Queue: unchangeable{newRedriving(q, denying(dead))}, Handler: failWith(errThrottled), Logger: logs.logger()}
		runFor(t, c, time.Hour)

		require.Len(t, bodies(dead), 1)
		require.Len(t, logs.with("a dead letter"), 1)
	})
}
