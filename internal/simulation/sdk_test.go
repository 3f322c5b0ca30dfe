package simulation

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
	"github.com/memsqs/memsqs/sqshttp"
)

// These tests are fixed cases on the simulation's network, with the retries of the SDK.

// throughSDK returns a queue and a Consumer for it. The outages count from now.
func throughSDK(t *testing.T, fifo bool, outages ...outage) (memsqs.AnyQueue, *pubsub.Consumer) {
	w := &world{t: t, start: time.Now().Add(time.Second), setup: setup{kind: sdk, fifo: fifo}}
	w.net = &network{w: w, retries: true, outages: outages}
	w.dead, w.queue = w.newQueue(memsqs.Config{Name: "dead"}), w.newQueue(memsqs.Config{Name: "jobs"})
	t.Cleanup(func() { time.Sleep(longestPoll + time.Second) })
	q, _ := w.net.connect(&life{w: w, settings: settings{countsLag: true}, stopping: newStopRecord()})
	return w.queue, &pubsub.Consumer{Queue: q, Handler: func(context.Context, memsqs.Message) error { return nil }}
}

func put(t *testing.T, q pubsub.Sender) {
	_, err := (&pubsub.Publisher{Queue: q}).Publish(t.Context(), memsqs.SendInput{Body: "a"})
	require.NoError(t, err)
}

func runFor(t *testing.T, c *pubsub.Consumer, d time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	require.NoError(t, c.Run(ctx))
}

func requireHandledOnce(t *testing.T, q memsqs.AnyQueue) {
	t.Helper()
	require.EqualValues(t, 1, q.Stats().Received)
	require.EqualValues(t, 1, q.Stats().Deleted)
}

func TestPauseDoesNotAbandonALongPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, c := throughSDK(t, false)
		time.AfterFunc(2*time.Second, func() { c.Pause(time.Second) })
		time.AfterFunc(15*time.Second, func() { put(t, q) })
		runFor(t, c, 2*time.Minute)
		requireHandledOnce(t, q)
	})
}

func TestFIFOReceiveWithALostAnswerIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, length := range []time.Duration{time.Millisecond, 15 * time.Second} {
			q, c := throughSDK(t, true, outage{span{0, length}, "Receive", lost, nil})
			put(t, q)
			runFor(t, c, length+10*time.Second)
			requireHandledOnce(t, q)
		}
	})
}

func TestLeaseSurvivesAnOutageThatEndsBeforeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for range 10 {
			for _, f := range []fault{refused, hangs} {
				q, c := throughSDK(t, false, outage{span{0, 27 * time.Second}, "Change", f, nil})
				c.Handler = func(context.Context, memsqs.Message) error { time.Sleep(35 * time.Second); return nil }
				put(t, q)
				runFor(t, c, 40*time.Second)
				requireHandledOnce(t, q)
			}
		}
	})
}

func TestStopDuringAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, visibility := range []time.Duration{0, time.Hour} {
			q, c := throughSDK(t, false, outage{span{0, never}, "Delete", refused, nil})
			c.VisibilityTimeout, c.Grace = visibility, time.Second
			put(t, q)
			began := time.Now()
			runFor(t, c, time.Second)
			require.Equal(t, 5*time.Second, time.Since(began))
		}
	})
}

func TestDrainWaitsForItsOwnRetryWhileCountsLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, c := throughSDK(t, false)
		c.Backoff = pubsub.Constant(5 * time.Second)
		c.Handler = func(_ context.Context, m memsqs.Message) error {
			if m.ReceiveCount == 1 {
				return errors.New("no")
			}
			return nil
		}
		put(t, q)
		require.NoError(t, c.Drain(t.Context()))
		require.EqualValues(t, 1, q.Stats().Deleted)
	})
}

func TestConsumerFollowsTheRedrivePolicyIfItMay(t *testing.T) {
	for denied, want := range map[string]struct {
		receives, warnings int
		reason             string
	}{"nothing": {2, 0, "no"}, "GetQueueAttributes": {6, 0, ""}, "SendMessage": {6, 1, ""}} {
		t.Run(denied, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &world{t: t}
				dead := w.newQueue(memsqs.Config{Name: "dead"})
				q := w.newQueue(memsqs.Config{Name: "jobs", DeadLetterQueue: dead, MaxReceiveCount: 3})
				client := w.client(false, func(server *sqshttp.Server, r *http.Request) (*http.Response, error) {
					if r.Header.Get("X-Amz-Target") == "AmazonSQS."+denied {
						return denial.to(r, server)
					}
					return server.Do(r)
				}, dead, q)
				put(t, q)
				put(t, q)
				var log strings.Builder
				runFor(t, &pubsub.Consumer{
					Queue: client("jobs"), Logger: slog.New(slog.NewTextHandler(&log, nil)),
					Handler: func(context.Context, memsqs.Message) error { return pubsub.Permanent(errors.New("no")) },
					Hooks:   pubsub.Hooks{QueueError: func(err error, _ time.Duration) { t.Error(err) }},
				}, time.Minute)
				require.EqualValues(t, want.receives, q.Stats().Received)
				require.Equal(t, 2, dead.Stats().Messages)
				require.Equal(t, want.reason, dead.Peek(1)[0].Attributes[pubsub.DeadLetterReason].StringValue)
				require.Equal(t, want.warnings, strings.Count(log.String(), "cannot send"))
				require.NotContains(t, log.String(), "ERROR")
			})
		})
	}
}
