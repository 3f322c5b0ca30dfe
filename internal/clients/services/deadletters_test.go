// This file runs the recipes on a dead-letter queue.

package services_test

import (
	"context"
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

// A deadLetter describes how a mail gets into a dead-letter queue, after five attempts.
type deadLetter struct {
	fifo    bool
	unnamed bool // the source queue has no name
	byQueue bool // the queue moves the mail, as after five crashes; otherwise a Consumer gives up
	sdk     bool // all calls go through the AWS SDK, so a Consumer copies the mail
}

// deadLetters are the ways in which a dead letter can arise.
var deadLetters = map[string]deadLetter{
	"moved by a Consumer":          {},
	"moved by the queue":           {byQueue: true},
	"unnamed, moved by a Consumer": {unnamed: true},
	"unnamed, moved by the queue":  {unnamed: true, byQueue: true},
	"FIFO, moved by a Consumer":    {fifo: true},
	"FIFO, moved by the queue":     {fifo: true, byQueue: true},
	"copied on SQS":                {sdk: true},
	"moved by SQS":                 {sdk: true, byQueue: true},
	"FIFO, copied on SQS":          {fifo: true, sdk: true},
	"FIFO, moved by SQS":           {fifo: true, sdk: true, byQueue: true},
}

// movedBySQS reports whether nothing tells the earlier attempts of the mail from its new ones.
func (d deadLetter) movedBySQS() bool { return d.sdk && d.byQueue }

// queue returns a dead-letter queue that has the mail.
func (d deadLetter) queue(t *testing.T) pubsub.Queue {
	open := func(cfg memsqs.Config) memsqs.AnyQueue {
		if !d.fifo {
			q, err := memsqs.NewQueue(cfg)
			require.NoError(t, err)
			return q
		}
		cfg.Name += ".fifo"
		q, err := memsqs.NewFIFOQueue(cfg)
		require.NoError(t, err)
		return q
	}
	storedDead := open(memsqs.Config{Name: "dead", Retention: 14 * 24 * time.Hour})
	cfg := memsqs.Config{Name: "jobs", DeadLetterQueue: storedDead, MaxReceiveCount: 5}
	if d.unnamed {
		cfg.Name = ""
	}
	storedJobs := open(cfg)
	var jobs, dead pubsub.Queue = storedJobs, storedDead
	if d.sdk {
		client := awssqstest.ClientOf(t, storedJobs, storedDead)
		jobs = awssqs.NewQueue(client, storedJobs.Config().Name)
		dead = awssqs.NewQueue(client, storedDead.Config().Name)
	}

	require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{To: "ann@example.com"}, pubsub.WithGroup("ann")))
	if d.byQueue {
		crash(t, jobs, 6) // The sixth receive moves the mail.
	} else {
		c := newConsumer(jobs)
		c.Handler = func(context.Context, memsqs.Message) error { return errDown }
		require.NoError(t, c.Drain(t.Context()))
	}
	require.Equal(t, 1, storedDead.Stats().Messages)
	return dead
}

// crash does to a job what n crashes do: it receives the job n times, and never answers.
func crash(t *testing.T, q pubsub.Receiver, n int) {
	for range n {
		_, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
		require.NoError(t, err)
		time.Sleep(time.Minute)
	}
}

// forEachDeadLetter runs a test on a new dead-letter queue for each way.
func forEachDeadLetter(t *testing.T, test func(t *testing.T, d deadLetter, dead pubsub.Queue)) {
	for name, d := range deadLetters {
		t.Run(name, func(t *testing.T) {
			memsqstest.Test(t, func(t *testing.T) { test(t, d, d.queue(t)) })
		})
	}
}

// discards drains the queue of c, and reports whether c has given up on a job.
func discards(t *testing.T, c *pubsub.Consumer) (discarded bool) {
	c.Hooks.DeadLettered = func(memsqs.Message, error) { discarded = true }
	require.NoError(t, c.Drain(t.Context()))
	return discarded
}

func TestBestEffortTriesADeadLetter(t *testing.T) {
	forEachDeadLetter(t, func(t *testing.T, _ deadLetter, dead pubsub.Queue) {
		assert.False(t, discards(t, newBestEffortConsumer(dead)))
	})
}

func TestBestEffortGivesAFailingDeadLetterNewAttempts(t *testing.T) {
	forEachDeadLetter(t, func(t *testing.T, d deadLetter, dead pubsub.Queue) {
		c := newBestEffortConsumer(dead)
		handle := c.Handler
		attempts := 0
		c.Handler = func(ctx context.Context, m memsqs.Message) error {
			if err := handle(ctx, m); err != nil {
				return err
			}
			attempts++
			return errDown
		}
		require.True(t, discards(t, c))
		if d.movedBySQS() {
			assert.Equal(t, 1, attempts)
		} else {
			assert.Equal(t, 3, attempts)
		}
	})
}

func TestBestEffortGivesUpOnADeadLetterThatKillsTheProcess(t *testing.T) {
	forEachDeadLetter(t, func(t *testing.T, d deadLetter, dead pubsub.Queue) {
		crash(t, dead, 3)
		assert.Equal(t, !d.movedBySQS(), discards(t, newBestEffortConsumer(dead)))
	})
}

func TestLimitOfOneKindStartsAgainForADeadLetter(t *testing.T) {
	forEachDeadLetter(t, func(t *testing.T, d deadLetter, dead pubsub.Queue) {
		attempts := 0
		route := mailJob.Route(func(context.Context, memsqs.Message, Mail) error {
			attempts++
			return errDown
		})
		c := newConsumer(dead)
		c.Handler = pubsub.ByKind(withLimits(route, 2, time.Minute))
		c.DeadLetterQueue = pubsub.Discard
		c.MaxReceiveCount = 10
		require.True(t, discards(t, c))
		if d.movedBySQS() {
			assert.Equal(t, 5, attempts, "only the Consumer's limit applies, less the five earlier attempts")
		} else {
			assert.Equal(t, 2, attempts)
		}
	})
}

func TestRetryForFailsAMovedDeadLetterUntried(t *testing.T) {
	forEachDeadLetter(t, func(t *testing.T, d deadLetter, dead pubsub.Queue) {
		c := newConsumer(dead)
		c.Handler = retryFor(time.Minute, c.Handler)
		c.DeadLetterQueue = pubsub.Discard
		copied := d.sdk && !d.byQueue
		assert.Equal(t, !copied, discards(t, c))
	})
}

func TestRedriveDoesNotRenewTheDeadlineOfASnooze(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		jobs, dead := inMemory(t)
		require.NoError(t, exportJob.Send(t.Context(), jobs, Export{Customer: "ann", Deadline: time.Now().Add(time.Hour)}))
		c := newConsumer(jobs)
		c.Handler = pubsub.ByKind(exportRoute(jobs, func(context.Context, string) error { return errNotReady }))
		require.NoError(t, c.Drain(t.Context()))
		before := jobs.Stats().Received

		require.NoError(t, redriveAll(t.Context(), dead))
		require.NoError(t, c.Drain(t.Context()))
		assert.Equal(t, before+1, jobs.Stats().Received)
		assert.Equal(t, 1, dead.Stats().Messages)
	})
}

func TestRedriveReturnsEachJobToItsOwnQueue(t *testing.T) {
	t.Chdir(t.TempDir())
	memsqstest.Test(t, func(t *testing.T) {
		open := func(store *durable.Store) (sources []*memsqs.Queue, dead *memsqs.Queue) {
			jobs, dead, err := openQueues(store.Queue)
			require.NoError(t, err)
			reports, err := store.Queue(memsqs.Config{Name: "reports", DeadLetterQueue: dead, MaxReceiveCount: 5})
			require.NoError(t, err)
			return []*memsqs.Queue{jobs, reports}, dead
		}
		store := openStore(t)
		sources, _ := open(store)
		for _, q := range sources {
			require.NoError(t, mailJob.Send(t.Context(), q, Mail{To: q.Config().Name})) // not an address
			require.NoError(t, newConsumer(q).Drain(t.Context()))
		}

		store, _ = afterCrash(t, store)
		sources, dead := open(store)
		require.Equal(t, 2, dead.Stats().Messages)
		require.NoError(t, redriveAll(t.Context(), dead))
		for _, q := range sources {
			require.Equal(t, 1, q.Stats().Messages)
			assert.Contains(t, q.Peek(1)[0].Body, q.Config().Name)
		}
	})
}

func TestRedriveIgnoresTheLimit(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		jobs, err := newBoundedQueue()
		require.NoError(t, err)
		dead := jobs.Config().DeadLetterQueue
		require.NoError(t, mailJob.Send(t.Context(), dead, Mail{}))
		for range 10_000 {
			require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{}))
		}
		_, err = dead.Redrive(t.Context(), jobs, 0)
		require.NoError(t, err)
		assert.Equal(t, 10_001, jobs.Stats().Messages)
	})
}
