package services_test

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-lambda-go/events"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

const stepJob pubsub.Kind[string] = "step"

// runSteps sends a job for each step, whose first letter is its group, and runs the Lambda recipe
// until the queue is empty. It returns the steps that have succeeded, with their receive counts.
func runSteps(t *testing.T, q *memsqstest.Queue, batchSize int, handle func(context.Context, memsqs.Message, string) error, steps ...string) (done []string) {
	for _, step := range steps {
		require.NoError(t, stepJob.Send(t.Context(), q, step, pubsub.WithGroup(step[:1])))
	}
	route := stepJob.Route(func(ctx context.Context, m memsqs.Message, step string) error {
		if err := handle(ctx, m, step); err != nil {
			return err
		}
		done = append(done, fmt.Sprint(step, ":", m.ReceiveCount))
		return nil
	})
	options := memsqstest.LambdaOptions{ReportBatchItemFailures: true, Concurrency: 1, BatchSize: batchSize}
	go q.RunLambda(t.Context(), lambdaHandler(pubsub.ByKind(route)), options)
	q.WaitEmpty(time.Hour)
	q.CheckWarnings()
	return done
}

func TestLambdaRetriesOnlyAFailedJobAndTheRestOfItsFIFOGroup(t *testing.T) {
	for name, fail := range map[string]func() error{
		"error": func() error { return errDown },
		"panic": func() error { panic("bad job") },
	} {
		handle := func(_ context.Context, m memsqs.Message, step string) error {
			if step == "a2" && m.ReceiveCount == 1 {
				return fail()
			}
			return nil
		}
		t.Run(name, func(t *testing.T) {
			memsqstest.Test(t, func(t *testing.T) {
				done := runSteps(t, memsqstest.NewQueue(t, memsqs.Config{}), 10, handle, "a1", "a2", "a3", "b1")
				assert.Equal(t, []string{"a1:1", "a3:1", "b1:1", "a2:2"}, done)

				done = runSteps(t, memsqstest.NewFIFOQueue(t, memsqs.Config{}), 10, handle, "a1", "a2", "a3", "b1")
				assert.Equal(t, []string{"a1:1", "b1:1", "a2:2", "a3:2"}, done)
			})
		})
	}
}

func TestLambdaRespondsBeforeItsTimeout(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		slow := func(ctx context.Context, _ memsqs.Message, _ string) error {
			select {
			case <-time.After(time.Second):
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		done := runSteps(t, memsqstest.NewQueue(t, memsqs.Config{}), 10, slow, "a", "b", "c", "d")
		assert.Equal(t, []string{"a:1", "b:1", "c:2", "d:2"}, done)
	})
}

func TestLambdaBatchOfOneSparesTheRestOfAFIFOGroup(t *testing.T) {
	failFirst := func(_ context.Context, _ memsqs.Message, step string) error {
		if step == "a1" {
			return pubsub.Permanent(errDown)
		}
		return nil
	}
	for batchSize, deadLetters := range map[int]int{10: 2, 1: 1} {
		memsqstest.Test(t, func(t *testing.T) {
			dead := memsqstest.NewFIFOQueue(t, memsqs.Config{Name: "dead.fifo", Retention: memsqs.Forever})
			q := memsqstest.NewFIFOQueue(t, memsqs.Config{DeadLetterQueue: dead, MaxReceiveCount: 3})
			runSteps(t, q, batchSize, failFirst, "a1", "a2", "b1")
			assert.Equal(t, deadLetters, dead.Stats().Messages)
			assert.GreaterOrEqual(t, dead.Peek(1)[0].ReceiveCount, 3, "Permanent has no effect")
		})
	}
}

func TestLambdaPassesTheMessageOn(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		q := memsqstest.NewFIFOQueue(t, memsqs.Config{})
		in := memsqs.SendInput{Body: "order 17", GroupID: "ann", DeduplicationID: "17", Attributes: map[string]memsqs.Attribute{
			"text":   {DataType: "String", StringValue: "paid"},
			"number": {DataType: "Number", StringValue: "17"},
			"bytes":  {DataType: "Binary", BinaryValue: []byte{0, 255}},
		}}
		sent, err := q.Send(t.Context(), in)
		require.NoError(t, err)
		sentAt := time.Now()
		time.Sleep(time.Minute)

		var got memsqs.Message
		go q.RunLambda(t.Context(), lambdaHandler(func(_ context.Context, m memsqs.Message) error {
			got = m
			return nil
		}), memsqstest.LambdaOptions{ReportBatchItemFailures: true})
		q.WaitEmpty(time.Hour)
		assert.Equal(t, sent.MessageID, got.ID)
		assert.Equal(t, in.Body, got.Body)
		assert.Equal(t, in.GroupID, got.GroupID)
		assert.Equal(t, in.Attributes, got.Attributes)
		assert.Equal(t, 1, got.ReceiveCount)
		assert.Zero(t, got.SentAt.Sub(sentAt))
		assert.Equal(t, time.Minute, got.FirstReceivedAt.Sub(sentAt))
	})
}

func TestLambdaTimeoutForEachJobSparesTheRestOfTheBatch(t *testing.T) {
	route := stepJob.Route(func(ctx context.Context, m memsqs.Message, step string) error {
		if step == "hangs" {
			return hang(ctx, m)
		}
		return nil
	})
	for name, tt := range map[string]struct {
		handler     func(context.Context, events.SQSEvent) (events.SQSEventResponse, error)
		deadLetters int
	}{
		"with a timeout": {newLambda(route), 1},
		"without one":    {lambdaHandler(pubsub.ByKind(route)), 10},
	} {
		t.Run(name, func(t *testing.T) {
			memsqstest.Test(t, func(t *testing.T) {
				dead := memsqstest.NewQueue(t, memsqs.Config{Name: "dead"})
				q := memsqstest.NewQueue(t, memsqs.Config{VisibilityTimeout: new(6 * time.Minute), DeadLetterQueue: dead, MaxReceiveCount: 5})
				require.NoError(t, stepJob.Send(t.Context(), q, "hangs"))
				for range 9 {
					require.NoError(t, stepJob.Send(t.Context(), q, "good"))
				}
				go q.RunLambda(t.Context(), tt.handler, memsqstest.LambdaOptions{ReportBatchItemFailures: true, Timeout: time.Minute})
				q.WaitEmpty(time.Hour)
				assert.Equal(t, tt.deadLetters, dead.Stats().Messages)
			})
		})
	}
}

func TestLambdaLeavesTheLimitOfAttemptsToTheQueue(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		require.NoError(t, stepJob.Send(t.Context(), q, "a"))
		route := stepJob.Route(func(_ context.Context, m memsqs.Message, _ string) error {
			if m.ReceiveCount < 50 {
				return errDown
			}
			return nil
		})
		go q.RunLambda(t.Context(), newLambda(route), memsqstest.LambdaOptions{ReportBatchItemFailures: true})
		q.WaitEmpty(time.Hour)
		assert.EqualValues(t, 1, q.Stats().Deleted)
	})
}

func TestLambdaTakesEffectOnceInEachQueue(t *testing.T) {
	type effect = func(context.Context, *sql.Tx, memsqs.Message, string) error
	const jobs = 20
	for name, tt := range map[string]struct {
		route   func(box *outbox.Box, queue string, handle effect) pubsub.Route
		effects int
	}{
		"a name for each queue": {func(box *outbox.Box, queue string, handle effect) pubsub.Route {
			return routeOnceIn(box, queue, stepJob, handle)
		}, 2 * jobs},
		"RouteOnce": {func(box *outbox.Box, _ string, handle effect) pubsub.Route {
			return outbox.RouteOnce(box, stepJob, handle)
		}, jobs},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "app.db")
			memsqstest.Test(t, func(t *testing.T) {
				db := openDatabase(t, path)
				sent := memsqstest.NewQueue(t, memsqs.Config{Name: "events"})
				box, _ := runBox(t, db, sent)
				for i := range jobs {
					require.NoError(t, stepJob.Send(t.Context(), box.Sender(db, "jobs"), fmt.Sprint(i)))
				}
				time.Sleep(time.Minute)

				var effects atomic.Int32
				count := func(context.Context, *sql.Tx, memsqs.Message, string) error {
					effects.Add(1)
					return nil
				}
				for _, name := range []string{"billing", "shipping"} {
					q := memsqstest.NewQueue(t, memsqs.Config{Name: name})
					for _, m := range slices.Repeat(sent.Peek(jobs), 2) { // Each job arrives twice.
						q.PutMessage(memsqs.Message{Body: m.Body, Attributes: m.Attributes})
					}
					go q.RunLambda(t.Context(), newLambda(tt.route(box, name, count)), memsqstest.LambdaOptions{ReportBatchItemFailures: true})
					q.WaitEmpty(time.Hour)
				}
				assert.EqualValues(t, tt.effects, effects.Load())
			})
		})
	}
}

func TestLambdaOfADeadLetterQueueNeedsTheNameOfTheSource(t *testing.T) {
	for name, want := range map[string]int32{"jobs": 1, "jobs-dead": 2} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "app.db")
			memsqstest.Test(t, func(t *testing.T) {
				db := openDatabase(t, path)
				dead := memsqstest.NewQueue(t, memsqs.Config{Name: "jobs-dead", Retention: memsqs.Forever})
				jobs := memsqstest.NewQueue(t, memsqs.Config{Name: "jobs", DeadLetterQueue: dead, MaxReceiveCount: 1})
				box, _ := runBox(t, db, jobs)
				require.NoError(t, stepJob.Send(t.Context(), box.Sender(db, "jobs"), "bonus"))
				time.Sleep(time.Minute)

				var effects atomic.Int32
				count := func(context.Context, *sql.Tx, memsqs.Message, string) error {
					effects.Add(1)
					return nil
				}
				once := routeOnceIn(box, "jobs", stepJob, count)
				failsAfterwards := lambdaHandler(func(ctx context.Context, m memsqs.Message) error {
					assert.NoError(t, once.Handler(ctx, m))
					return errDown
				})
				options := memsqstest.LambdaOptions{ReportBatchItemFailures: true}
				go jobs.RunLambda(t.Context(), failsAfterwards, options)
				jobs.WaitEmpty(time.Hour)
				go dead.RunLambda(t.Context(), newLambda(routeOnceIn(box, name, stepJob, count)), options)
				dead.WaitEmpty(time.Hour)
				assert.EqualValues(t, 1, dead.Stats().Deleted)
				assert.Equal(t, want, effects.Load())
			})
		})
	}
}
