package pubsub_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

func TestHealthFollowsARun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, j := newQueue(t, memsqs.Config{}), newJournal()
		c := &pubsub.Consumer{Queue: q, Handler: j.sleeper(5 * time.Second)}
		require.Zero(t, c.Health())

		ctx, stop := context.WithCancel(t.Context())
		go c.Run(ctx)
		j.until(t, 1)
		require.Equal(t, pubsub.Health{Running: true}, c.Health())
		j.until(t, 50)
		require.Equal(t, 10*time.Second, time.Since(c.Health().LastAnswer), "the second empty poll")

		c.Pause(time.Minute)
		require.True(t, c.Health().Paused)
		j.until(t, 110)
		require.False(t, c.Health().Paused)

		send(t, q, "a")
		j.until(t, 111)
		stop()
		j.until(t, 112)
		require.False(t, c.Health().Running, "a stop has begun")
		j.until(t, 120)
		require.Equal(t, 5*time.Second, time.Since(c.Health().LastAnswer), "the delete")
		require.NoError(t, c.Health().Err)
	})
}

func TestHealthHasTheErrorOfEachKindOfCallUntilItSucceeds(t *testing.T) {
	for _, call := range []string{"receive", "delete", "change", "send"} {
		t.Run(call, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var repaired atomic.Bool
				fail := func(name string) error {
					if name == call && !repaired.Load() {
						return errThrottled
					}
					return nil
				}
				q, j := newQueue(t, memsqs.Config{}), newJournal()
				send(t, q, "a", "b")
				c := &pubsub.Consumer{
					Queue: &tap{
						Receiver:  q,
						onReceive: func(memsqs.ReceiveInput) error { return fail("receive") },
						onDelete:  func([]string) error { return fail("delete") },
						onChange:  func([]memsqs.VisibilityChange) error { return fail("change") },
					},
					DeadLetterQueue: &flaky{
						Sender: newQueue(t, memsqs.Config{}),
						fault:  func(int, []memsqs.SendInput) fault { return fault{err: fail("send")} },
					},
					Backoff: pubsub.Constant(time.Minute), Handler: j.failing(9, errors.New("no")),
				}
				if call == "send" {
					c.MaxReceiveCount = 1
				}
				stop := start(t, c)
				j.until(t, 25)
				require.ErrorIs(t, c.Health().Err, errThrottled)
				require.True(t, c.Health().Running)
				repaired.Store(true)
				j.until(t, 70)
				require.NoError(t, c.Health().Err)
				require.NoError(t, stop())
			})
		})
	}
}

func TestHealthForgetsAnErrorWhenNoMessageNeedsTheCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, j := newQueue(t, memsqs.Config{}), newJournal()
		send(t, q, "a")
		c := &pubsub.Consumer{
			Queue:   &tap{Receiver: q, onChange: func([]memsqs.VisibilityChange) error { return errThrottled }},
			Handler: j.sleeper(15 * time.Second),
		}
		stop := start(t, c)
		j.until(t, 14)
		require.ErrorIs(t, c.Health().Err, errThrottled)
		j.until(t, 40)
		require.NoError(t, c.Health().Err)
		require.NoError(t, stop())
	})
}

func TestHealthSaysWhyRunHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		c := &pubsub.Consumer{Queue: q}
		require.Equal(t, c.Run(t.Context()), c.Health().Err)

		c.Handler = newJournal().sleeper(0)
		stop := start(t, c)
		runFor(t, c, time.Second)
		require.True(t, c.Health().Running, "the other run")
		require.NoError(t, c.Health().Err)

		require.NoError(t, q.Close())
		synctest.Wait()
		require.False(t, c.Health().Running)
		require.ErrorIs(t, c.Health().Err, memsqs.ErrClosed)
		require.ErrorIs(t, stop(), memsqs.ErrClosed)
	})
}

func TestRunningFollowsEachRun(t *testing.T) {
	for first := range 2 {
		synctest.Test(t, func(t *testing.T) {
			q, j := newQueue(t, memsqs.Config{}), newJournal()
			c := &pubsub.Consumer{Queue: q, Handler: j.sleeper(10 * time.Second), Concurrency: 1}
			send(t, q, "a", "b") // so that each stop has a handler to wait for
			var stops [2]context.CancelFunc
			for i := range stops {
				ctx, stop := context.WithCancel(t.Context())
				stops[i] = stop
				go c.Run(ctx)
				synctest.Wait()
			}
			stops[first]()
			j.until(t, 1)
			running := c.Health().Running
			stops[1-first]()
			j.until(t, 2)
			stillRunning := c.Health().Running
			j.until(t, 20)
			require.True(t, running, "only run %d stops", first)
			require.False(t, stillRunning)
		})
	}
}

func TestFailedCallsAreNoAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, j := newQueue(t, memsqs.Config{}), newJournal()
		send(t, q, "a")
		fail := func() error {
			if time.Since(j.start) > 0 {
				return errThrottled
			}
			return nil
		}
		c := &pubsub.Consumer{
			Queue: &tap{
				Receiver:  q,
				onReceive: func(memsqs.ReceiveInput) error { return fail() },
				onDelete:  func([]string) error { return fail() },
				onChange:  func([]memsqs.VisibilityChange) error { return fail() },
			},
			Handler: j.sleeper(time.Second), Concurrency: 1,
		}
		runFor(t, c, time.Minute)
		require.Zero(t, c.Health().LastAnswer.Sub(j.start))
	})
}

func TestPauseClearsTheErrorOfAReceive(t *testing.T) {
	for _, resume := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var down atomic.Bool
			j := newJournal()
			c := &pubsub.Consumer{Handler: j.sleeper(0), Queue: &tap{Receiver: newQueue(t, memsqs.Config{}), onReceive: func(memsqs.ReceiveInput) error {
				if down.Load() {
					return errThrottled
				}
				return nil
			}}}
			down.Store(true)
			defer start(t, c)()
			j.until(t, 10)
			c.Resume() // without a pause, it has no effect
			require.ErrorIs(t, c.Health().Err, errThrottled)

			c.Pause(90 * time.Second)
			j.until(t, 11)
			require.NoError(t, c.Health().Err)
			down.Store(false)
			if resume {
				c.Resume()
				require.NoError(t, c.Health().Err)
			}
			j.until(t, 101)
			require.NoError(t, c.Health().Err, "a poll is under way")

			down.Store(true)
			j.until(t, 150)
			require.ErrorIs(t, c.Health().Err, errThrottled)
		})
	}
}

// The Consumer repeats a failed receive from a FIFO queue even during a pause.
func TestPauseKeepsTheErrorOfARepeatedReceive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJournal()
		c := &pubsub.Consumer{Handler: j.sleeper(0), Queue: &tap{Receiver: newFIFOQueue(t, memsqs.Config{}), onReceive: func(memsqs.ReceiveInput) error {
			if time.Since(j.start) < time.Minute {
				return errThrottled
			}
			return nil
		}}}
		defer start(t, c)()
		j.until(t, 10)
		c.Pause(time.Hour)
		j.until(t, 50)
		require.ErrorIs(t, c.Health().Err, errThrottled)
		j.until(t, 90)
		require.NoError(t, c.Health().Err)
	})
}

// probes returns what some probes see, one each minute: "x" for an error, and "." for none.
func probes(c *pubsub.Consumer, n int) string {
	var seen strings.Builder
	for range n {
		time.Sleep(time.Minute)
		synctest.Wait()
		if c.Health().Err != nil {
			seen.WriteString("x")
		} else {
			seen.WriteString(".")
		}
	}
	return seen.String()
}

func TestHealthShowsADeadLetterQueueThatRefuses(t *testing.T) {
	denied := verdict{errors.New("access denied"), false}
	for name, tt := range map[string]struct {
		err     error
		calls   int // that fail
		backoff time.Duration
		want    string
	}{
		"denies":                      {denied, 99, 150 * time.Second, "xxxxxxxxxx"},
		"is closed":                   {memsqs.ErrClosed, 99, 150 * time.Second, "xxxxxxxxxx"},
		"is down":                     {errThrottled, 99, 150 * time.Second, "..xxxxxxxx"},
		"is repaired":                 {denied, 1, 150 * time.Second, "xx........"},
		"fails once":                  {errThrottled, 1, 150 * time.Second, ".........."},
		"refuses one message":         {memsqs.ErrInvalidMessageContents, 999, 150 * time.Second, ".........."},
		"gets no other try for hours": {denied, 99, 12 * time.Hour, "xxxxx....."},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newQueue(t, memsqs.Config{})
				send(t, q, "a")
				c := &pubsub.Consumer{
					Queue: q, Handler: newJournal().failing(99, pubsub.Permanent(errors.New("no"))), Backoff: pubsub.Constant(tt.backoff),
					DeadLetterQueue: &flaky{Sender: newQueue(t, memsqs.Config{}), fault: ofBody("a", tt.err, tt.calls)},
				}
				defer start(t, c)()
				require.Equal(t, tt.want, probes(c, 10))
				if strings.HasSuffix(tt.want, "x") {
					require.ErrorIs(t, c.Health().Err, tt.err)
					require.NoError(t, q.Purge(t.Context()))
					require.Equal(t, "xxx..", probes(c, 5), "no message needs the dead-letter queue")
				}
			})
		})
	}
}

// Many programs may not send to the dead-letter queue of their redrive policy, and leave that to SQS.
func TestHealthShowsADeniedCopyOnlyIfTheQueueCannotMoveTheMessage(t *testing.T) {
	for closed, want := range map[bool]string{false: ".....", true: "...xx"} {
		synctest.Test(t, func(t *testing.T) {
			q, dead := withDeadLetters(t, 2)
			send(t, q, "a")
			if closed {
				require.NoError(t, dead.Close())
			}
			c := &pubsub.Consumer{
				Queue:   newRedriving(q, &flaky{Sender: dead, fault: always(fault{err: verdict{errors.New("access denied"), false}})}),
				Handler: newJournal().failing(99, errThrottled), Backoff: pubsub.Constant(100 * time.Second),
			}
			defer start(t, c)()
			require.Equal(t, want, probes(c, 5))
		})
	}
}
