// This file checks what docs/amazon-sqs.md says about a queue on Amazon SQS.

package services_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/pubsub"
)

// existingQueue returns a queue with one job, whose loop has retried a job every five minutes, and
// the Consumer that replaces the loop.
func existingQueue(t *testing.T, handle handler) (jobs, dead *memsqstest.Queue, c *pubsub.Consumer) {
	dead = memsqstest.NewQueue(t, memsqs.Config{Name: "dead", Retention: 14 * 24 * time.Hour})
	jobs = memsqstest.NewQueue(t, memsqs.Config{Name: "jobs", VisibilityTimeout: new(5 * time.Minute), DeadLetterQueue: dead, MaxReceiveCount: 3})
	jobs.Put("order 17")
	return jobs, dead, replaceLoop(awssqstest.ClientOf(t, jobs, dead), "jobs", handle)
}

func TestReplacedLoopKeepsItsTimeBetweenRetries(t *testing.T) {
	lastAttempt := func(change func(*memsqstest.Queue, *pubsub.Consumer)) (after time.Duration) {
		memsqstest.Test(t, func(t *testing.T) {
			start := time.Now()
			jobs, dead, c := existingQueue(t, func(context.Context, memsqs.Message) error {
				after = time.Since(start)
				return errDown
			})
			change(jobs, c)
			require.NoError(t, c.Drain(t.Context()))
			assert.Equal(t, 1, dead.Stats().Messages)
		})
		return after
	}
	assert.Equal(t, 10*time.Minute, lastAttempt(func(*memsqstest.Queue, *pubsub.Consumer) {}))
	assert.LessOrEqual(t, lastAttempt(func(_ *memsqstest.Queue, c *pubsub.Consumer) { c.Backoff = nil }), 3*time.Second)
	assert.Equal(t, 10*time.Minute, lastAttempt(func(jobs *memsqstest.Queue, c *pubsub.Consumer) {
		jobs.Fail(-1, "ChangeMessageVisibility", memsqstest.Code("AccessDenied"))
		c.Backoff = nil // Without the permission, only the VisibilityTimeout counts.
	}))
}

func TestHandlerHasTheVisibilityTimeoutIfItCannotBeExtended(t *testing.T) {
	for takes, deadLetters := range map[time.Duration]int{4 * time.Minute: 0, 6 * time.Minute: 1} {
		memsqstest.Test(t, func(t *testing.T) {
			jobs, dead, c := existingQueue(t, func(ctx context.Context, _ memsqs.Message) error {
				select {
				case <-time.After(takes):
					return nil
				case <-ctx.Done():
					return ctx.Err()
				}
			})
			jobs.Fail(-1, "ChangeMessageVisibility", memsqstest.Code("AccessDenied"))
			require.NoError(t, c.Drain(t.Context()))
			assert.Equal(t, deadLetters, dead.Stats().Messages)
		})
	}
}

// A killable queue stops renewing and releasing messages when its process has been killed.
type killable struct {
	pubsub.Queue
	alive context.Context
}

func (q killable) Unwrap() pubsub.Queue { return q.Queue }

func (q killable) ChangeVisibilityBatch(ctx context.Context, changes []memsqs.VisibilityChange) error {
	if q.alive.Err() != nil {
		return errDown
	}
	return q.Queue.ChangeVisibilityBatch(ctx, changes)
}

// A rolling deploy replaces three replicas in the unlucky order: each one that has the job is next.
func TestReplacedLoopKeepsASlowJobThroughADeploy(t *testing.T) {
	for name, tt := range map[string]struct {
		defaultGrace bool
		killAfter    time.Duration
		deadLetters  int
	}{
		"platform waits":     {killAfter: time.Hour},
		"platform kills":     {killAfter: 30 * time.Second},
		"with default Grace": {defaultGrace: true, killAfter: time.Hour, deadLetters: 1},
	} {
		t.Run(name, func(t *testing.T) {
			memsqstest.Test(t, func(t *testing.T) {
				jobs, dead, _ := existingQueue(t, nil)
				client := awssqstest.ClientOf(t, jobs, dead)
				start := func() (stop func()) {
					alive, kill := context.WithCancel(t.Context())
					c := replaceLoop(client, "jobs", func(ctx context.Context, _ memsqs.Message) error {
						select {
						case <-time.After(4 * time.Minute):
							return nil
						case <-ctx.Done():
						case <-alive.Done():
						}
						return errDown
					})
					c.Queue = killable{awssqs.NewQueue(client, "jobs"), alive}
					if tt.defaultGrace {
						c.Grace = 0
					}
					ctx, terminate := context.WithCancel(t.Context())
					go func() {
						defer kill()
						c.Run(ctx)
					}()
					return func() {
						terminate()
						time.AfterFunc(tt.killAfter, kill)
						<-alive.Done()
					}
				}
				for range 3 {
					stop := start()
					time.Sleep(10 * time.Second)
					stop()
				}
				start()
				jobs.WaitEmpty(time.Hour)
				assert.Equal(t, tt.deadLetters, dead.Stats().Messages)
			})
		})
	}
}

func TestReplacedLoopKeepsAHangingJobUntilItsHandlerTimeout(t *testing.T) {
	for timeout, receives := range map[time.Duration]uint64{0: 1, 30 * time.Minute: 3} {
		t.Run(timeout.String(), func(t *testing.T) {
			memsqstest.Test(t, func(t *testing.T) {
				jobs, _, c := existingQueue(t, hang)
				c.HandlerTimeout = timeout
				go c.Run(t.Context())
				time.Sleep(11 * time.Hour)
				assert.Equal(t, receives, jobs.Stats().Received)
			})
		})
	}
}

func TestOnlyTheDeadlineEndsADrainThatMayNotCount(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		jobs, _, c := existingQueue(t, func(context.Context, memsqs.Message) error { return nil })
		jobs.Fail(-1, "GetQueueAttributes", memsqstest.Code("AccessDenied"))
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		assert.ErrorIs(t, c.Drain(ctx), context.DeadlineExceeded)
		assert.Zero(t, jobs.Stats().Messages)
	})
}

func TestProbeOnSQSWaitsForTheFirstAnswer(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		jobs := memsqstest.NewQueue(t, memsqs.Config{Name: "jobs"})
		repair := jobs.Fail(-1, "", memsqstest.NoAnswer)
		c := newConsumer(awssqs.NewQueue(awssqstest.ClientOf(t, jobs), "jobs"))
		go c.Run(t.Context())
		for range 120 {
			time.Sleep(time.Second)
			require.Equal(t, http.StatusServiceUnavailable, status(readyOnSQS(c)))
		}
		repair()
		time.Sleep(2 * time.Minute)
		assert.Equal(t, http.StatusOK, status(readyOnSQS(c)))
	})
}

func TestProbeOnSQSPassesIfTheServiceStartsPaused(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		jobs := memsqstest.NewQueue(t, memsqs.Config{Name: "jobs"})
		c := newConsumer(awssqs.NewQueue(awssqstest.ClientOf(t, jobs), "jobs"))
		go pauseWhileDown(t.Context(), c, func(context.Context) error { return errDown })
		time.Sleep(time.Second)
		go c.Run(t.Context())
		for range 120 {
			time.Sleep(time.Second)
			require.Equal(t, http.StatusOK, status(readyOnSQS(c)))
		}
	})
}
