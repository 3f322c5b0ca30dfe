// This file checks the recipe "Fair tenants".

package services_test

import (
	"context"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/durable"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/pubsub"
)

// runConsumer runs c until the test ends or stop is called.
func runConsumer(t *testing.T, c *pubsub.Consumer) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, c.Run(ctx)) })
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// A flood is a test in which one tenant sends 1,000 jobs of half a second each. Five seconds later,
// the tenant "ann" sends two jobs.
type flood struct {
	threshold int
	rate      pubsub.Rate
	waiting   string // the step of 500 earlier jobs, which still wait: "fail", "retry after" or "snooze"
	ofAnn     int    // how many of those jobs belong to ann
	restart   bool   // the program restarts before the flood
	sdk       bool   // the Consumer reaches the queue through the AWS SDK
}

// delay returns how long the second job of ann waits.
func (f flood) delay(t *testing.T) (delay time.Duration) {
	path := filepath.Join(t.TempDir(), "queues.db")
	memsqstest.Test(t, func(t *testing.T) {
		delays := make(chan time.Duration)
		var jobs pubsub.Queue
		send := func(step, tenant string, options ...pubsub.SendOption) error {
			return stepJob.Send(t.Context(), jobs, step, append(options, pubsub.WithGroup(tenant))...)
		}
		route := stepJob.Route(func(_ context.Context, m memsqs.Message, step string) error {
			switch step {
			case "fail":
				return errDown
			case "retry after":
				return pubsub.RetryAfter(time.Hour, errDown)
			case "snooze":
				return send(step, m.GroupID, pubsub.WithDelay(15*time.Minute))
			case "measure":
				delays <- time.Since(m.SentAt)
			}
			time.Sleep(500 * time.Millisecond)
			return nil
		})
		open := func() (stop func()) {
			store, err := durable.Open(path, durable.Options{SyncInterval: time.Hour})
			require.NoError(t, err)
			q, err := store.Queue(memsqs.Config{Name: "jobs", NoisyThreshold: f.threshold})
			require.NoError(t, err)
			jobs = q
			if f.sdk {
				jobs = awssqs.NewQueue(awssqstest.ClientOf(t, q), "jobs")
			}
			stopConsumer := runConsumer(t, &pubsub.Consumer{Queue: jobs, Handler: route.Handler, Backoff: pubsub.Constant(time.Hour), Rate: f.rate})
			return func() {
				stopConsumer()
				assert.NoError(t, store.Close())
			}
		}

		stop := open()
		defer func() { stop() }()
		if f.waiting != "" {
			for range f.ofAnn {
				require.NoError(t, send(f.waiting, "ann"))
			}
			for range 500 - f.ofAnn {
				require.NoError(t, send(f.waiting, "broken"))
			}
			time.Sleep(10 * time.Minute)
		}
		if f.restart {
			stop()
			stop = open()
		}
		for range 1000 {
			require.NoError(t, send("work", "flood"))
		}
		time.Sleep(5250 * time.Millisecond) // All handlers are busy now, so no receive comes between the sends.
		require.NoError(t, send("work", "ann"))
		require.NoError(t, send("measure", "ann"))
		delay = <-delays
	})
	return delay
}

func TestFloodDelaysAnotherTenantOnlyAsTheRecipeSays(t *testing.T) {
	fast := pubsub.Rate{Messages: 10, Per: time.Second}
	oneAtATime := pubsub.Rate{Messages: 1, Per: time.Second}
	for name, tt := range map[string]struct {
		flood
		delayed bool
	}{
		"the default threshold":     {flood{}, true},
		"a low threshold":           {flood{threshold: 2}, false},
		"failed jobs":               {flood{threshold: 2, waiting: "fail"}, false},
		"RetryAfter":                {flood{threshold: 2, waiting: "retry after"}, false},
		"snoozed jobs":              {flood{threshold: 2, waiting: "snooze"}, false},
		"a restart":                 {flood{threshold: 2, waiting: "fail", restart: true}, false},
		"a Rate":                    {flood{threshold: 2, waiting: "fail", rate: fast}, false},
		"one job at a time":         {flood{threshold: 2, rate: oneAtATime}, true},
		"one job, threshold 1":      {flood{threshold: 1, waiting: "fail", rate: oneAtATime}, false},
		"the tenant's own failures": {flood{threshold: 2, waiting: "fail", ofAnn: 20}, true},
		"the SDK":                   {flood{threshold: 2, sdk: true}, false},
		"the SDK, with failed jobs": {flood{threshold: 2, waiting: "fail", sdk: true}, true},
	} {
		t.Run(name, func(t *testing.T) {
			delay := tt.delay(t)
			if tt.delayed {
				assert.Greater(t, delay, 30*time.Second)
			} else {
				assert.Less(t, delay, 10*time.Second)
			}
		})
	}
}

func TestFailedJobsOfOneTenantCanUseUpMaxInFlight(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		jobs, err := memsqs.NewQueue(memsqs.Config{NoisyThreshold: 2, MaxInFlight: 100})
		require.NoError(t, err)
		for range 100 {
			require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{To: "nobody"}, pubsub.WithGroup("broken")))
		}
		c := newConsumer(jobs)
		c.Backoff = pubsub.Constant(time.Hour)
		runConsumer(t, c)
		time.Sleep(time.Minute)
		require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{To: "ann@example.com"}, pubsub.WithGroup("ann")))
		time.Sleep(time.Minute)
		require.Zero(t, jobs.Stats().Deleted)

		require.NoError(t, jobs.Configure(func(cfg *memsqs.Config) { cfg.MaxInFlight = 1000 }))
		time.Sleep(time.Minute)
		assert.EqualValues(t, 1, jobs.Stats().Deleted)
	})
}
