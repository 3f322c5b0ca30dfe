//lint:file-ignore SA1019 Many programs still use the SDK v1.

package consumers_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go/aws"
	"github.com/aws/aws-sdk-go/aws/credentials"
	"github.com/aws/aws-sdk-go/aws/session"
	sqsv1 "github.com/aws/aws-sdk-go/service/sqs"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/pubsub"
	"github.com/memsqs/memsqs/sqshttp"
)

// This file has the usual test of idempotency: inject a Duplicate, call WaitEmpty, and count.

// A site is a queue called "orders", and the way to it.
type site struct {
	q      *memsqstest.Queue
	client *http.Client
	url    string
	fail   func(n int, operation string, failure error) (stop func())
}

func (s site) clientV2(t *testing.T) *sqs.Client {
	return sqs.NewFromConfig(awssqstest.Config(t), func(o *sqs.Options) {
		o.HTTPClient = s.client
		o.BaseEndpoint = &s.url
	})
}

func (s site) sessionV1() *session.Session {
	return session.Must(session.NewSession()).Copy(&aws.Config{
		HTTPClient: s.client, Endpoint: &s.url, Region: aws.String("us-east-1"), Credentials: credentials.NewStaticCredentials("key", "secret", ""),
		MaxRetries: aws.Int(0),
	})
}

func inProcess(t *testing.T, clock memsqs.Clock) site {
	q := memsqstest.NewQueue(t, memsqs.Config{Name: "orders", Clock: clock})
	return site{q, memsqstest.HTTPClient(t, q), "http://localhost", q.Fail}
}

func watchedOnServer(t *testing.T) site {
	server := sqshttp.NewServer(sqshttp.Options{})
	_, err := awssqstest.NewClient(server).CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: new("orders")})
	require.NoError(t, err)
	q := memsqstest.Watch(t, server.Queue("orders"))
	return site{q, &http.Client{Transport: server}, "http://localhost", q.Fail}
}

func watchedOnEndpoint(t *testing.T, opts memsqstest.ServeOptions) site {
	opts.EnvOnly = true
	e := memsqstest.Serve(t, opts)
	q := memsqstest.Watch(t, e.NewQueue(memsqs.Config{Name: "orders"}))
	return site{q, new(http.Client), e.URL, q.Fail}
}

// A program handles the messages of a site until ctx is done.
type program func(ctx context.Context, t *testing.T, s site, handle handler)

func plainLoop(ctx context.Context, t *testing.T, s site, handle handler) {
	work(ctx, s.clientV2(t), "orders", handle)
}

func threePollers(ctx context.Context, t *testing.T, s site, handle handler) {
	var pollers sync.WaitGroup
	for range 3 {
		pollers.Go(func() { plainLoop(ctx, t, s, handle) })
	}
	pollers.Wait()
}

func batchesV1(ctx context.Context, _ *testing.T, s site, handle handler) {
	client := sqsv1.New(s.sessionV1())
	for {
		out, err := client.ReceiveMessageWithContext(ctx, &sqsv1.ReceiveMessageInput{
			QueueUrl: new("orders"), MaxNumberOfMessages: aws.Int64(10), WaitTimeSeconds: aws.Int64(20),
		})
		if err != nil {
			return
		}
		done := &sqsv1.DeleteMessageBatchInput{QueueUrl: new("orders")}
		for i, m := range out.Messages {
			handle(ctx, *m.Body)
			done.Entries = append(done.Entries, &sqsv1.DeleteMessageBatchRequestEntry{Id: new(fmt.Sprint(i)), ReceiptHandle: m.ReceiptHandle})
		}
		if len(done.Entries) > 0 {
			client.DeleteMessageBatchWithContext(ctx, done)
		}
	}
}

func runConsumer(ctx context.Context, q pubsub.Receiver, handle handler) {
	c := pubsub.Consumer{
		Queue:   q,
		Handler: func(ctx context.Context, m memsqs.Message) error { return handle(ctx, m.Body) },
		Logger:  slog.New(slog.DiscardHandler),
	}
	c.Run(ctx)
}

var programs = map[string]program{
	"SDK v2":            plainLoop,
	"three pollers":     threePollers,
	"SDK v1 in batches": batchesV1,
	"pubsub": func(ctx context.Context, _ *testing.T, s site, handle handler) {
		runConsumer(ctx, s.q, handle)
	},
	"pubsub through the SDK": func(ctx context.Context, t *testing.T, s site, handle handler) {
		runConsumer(ctx, awssqs.NewQueue(s.clientV2(t), "orders"), handle)
	},
	"Lambda": func(ctx context.Context, _ *testing.T, s site, handle handler) {
		s.q.RunLambda(ctx, newHandler(handle), memsqstest.LambdaOptions{Timeout: 30 * time.Second})
	},
}

// countCharges lets a program handle two orders, each of which is delivered twice.
func countCharges(t *testing.T, s site, run program, takes time.Duration, startsFirst, isIdempotent bool) int {
	var charges atomic.Int64
	var seen sync.Map
	charge := func(_ context.Context, order string) error {
		if _, again := seen.LoadOrStore(order, true); again && isIdempotent {
			return nil
		}
		time.Sleep(takes)
		charges.Add(1)
		return nil
	}
	var running sync.WaitGroup
	start := func() { running.Go(func() { run(t.Context(), t, s, charge) }) }
	t.Cleanup(running.Wait)

	if startsFirst {
		start()
		require.Eventually(t, func() bool { return s.q.Stats().Waiting > 0 }, time.Minute, time.Millisecond)
	}
	s.fail(-1, "ReceiveMessage", memsqstest.Duplicate)
	s.q.Put("order 1", "order 2")
	if !startsFirst {
		start()
	}
	s.q.WaitEmpty(time.Hour)
	s.q.CheckWarnings()
	return int(charges.Load())
}

func TestIdempotencyGetsTheRightVerdict(t *testing.T) {
	const quick = 50 * time.Millisecond
	for _, place := range []struct {
		name     string
		isBubble bool
		takes    time.Duration
		open     func(*testing.T) site
	}{
		{"bubble", true, quick, func(t *testing.T) site { return inProcess(t, nil) }},
		{"slow handler", true, 10 * time.Second, func(t *testing.T) site { return inProcess(t, nil) }},
		{"ManualClock in a bubble", true, quick, func(t *testing.T) site { return inProcess(t, memsqs.NewManualClock(time.Now())) }},
		{"Watch", true, quick, watchedOnServer},
		{"ManualClock", false, quick, func(t *testing.T) site { return inProcess(t, memsqs.NewManualClock(time.Now())) }},
		{"endpoint", false, quick, func(t *testing.T) site { return watchedOnEndpoint(t, memsqstest.ServeOptions{}) }},
		{"container", false, quick, func(t *testing.T) site { return watchedOnEndpoint(t, memsqstest.ServeOptions{LikeContainer: true}) }},
	} {
		for name, run := range programs {
			for _, startsFirst := range []bool{false, true} {
				for isIdempotent, want := range map[bool]int{false: 4, true: 2} {
					test := func(t *testing.T) {
						require.Equal(t, want, countCharges(t, place.open(t), run, place.takes, startsFirst, isIdempotent))
					}
					t.Run(fmt.Sprintf("%s/%s/startsFirst=%t/idempotent=%t", place.name, name, startsFirst, isIdempotent), func(t *testing.T) {
						if place.isBubble {
							memsqstest.Test(t, test)
						} else {
							test(t)
						}
					})
				}
			}
		}
	}
}

// call stands for a call to another service, which obeys its context.
func call(ctx context.Context, takes time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(takes):
		return nil
	}
}

// consumerQueues are the ways from a Consumer to a queue.
var consumerQueues = map[string]func(*testing.T) (site, pubsub.Receiver){
	"methods": func(t *testing.T) (site, pubsub.Receiver) {
		s := inProcess(t, nil)
		return s, s.q
	},
	"SDK": func(t *testing.T) (site, pubsub.Receiver) {
		s := inProcess(t, nil)
		return s, awssqs.NewQueue(s.clientV2(t), "orders")
	},
	"Watch": func(t *testing.T) (site, pubsub.Receiver) {
		s := watchedOnServer(t)
		return s, awssqs.NewQueue(s.clientV2(t), "orders")
	},
}

func TestCopyReachesAHandlerThatObeysItsContext(t *testing.T) {
	for way, open := range consumerQueues {
		for _, seconds := range []time.Duration{0, 1, 5, 6, 11, 20, 21, 22, 29, 30, 31, 45, 60} {
			for _, batchWait := range []time.Duration{0, 6 * time.Second} {
				for _, concurrency := range []int{1, 10} {
					t.Run(fmt.Sprintf("%s/%ds/batch=%v/concurrency=%d", way, seconds, batchWait, concurrency), func(t *testing.T) {
						memsqstest.Test(t, func(t *testing.T) {
							s, queue := open(t)
							var charges atomic.Int64
							charge := func(ctx context.Context, msgs []memsqs.Message) error {
								err := call(ctx, seconds*time.Second)
								if err == nil {
									charges.Add(int64(len(msgs)))
								}
								return err
							}
							c := pubsub.Consumer{Queue: queue, Concurrency: concurrency, Handler: pubsub.InBatches(10, batchWait, charge)}
							c.Logger = slog.New(slog.DiscardHandler)
							c.Hooks.LeaseLost = func(_ memsqs.Message, err error) { t.Errorf("lease lost: %v", err) }
							s.fail(1, "ReceiveMessage", memsqstest.Duplicate)
							go c.Run(t.Context())
							s.q.Put("order 1")
							s.q.WaitEmpty(time.Hour)
							s.q.CheckWarnings()
							require.EqualValues(t, 2, charges.Load())
						})
					})
				}
			}
		}
	}
}

func TestConsumerGetsNoWarningForAnySeed(t *testing.T) {
	seeds := uint64(1000)
	if os.Getenv("MEMSQS_CI") == "" || testing.Short() {
		seeds = 100
	}
	for _, way := range []string{"methods", "SDK"} {
		for seed := range seeds {
			memsqstest.Test(t, func(t *testing.T) {
				s, queue := consumerQueues[way](t)
				s.q.FailRandomly(seed, 0.2, "", memsqstest.Any)
				var tried sync.Map
				failFirst := func(ctx context.Context, m memsqs.Message) error {
					_, again := tried.LoadOrStore(m.Body, true)
					if err := call(ctx, time.Duration(1+seed%20)*time.Second); err != nil || again {
						return err
					}
					return errors.New("the bank is down")
				}
				c := pubsub.Consumer{Queue: queue, Handler: failFirst, Logger: slog.New(slog.DiscardHandler)}
				go c.Run(t.Context())
				s.q.Put("order 1", "order 2", "order 3")
				s.q.WaitEmpty(24 * time.Hour)
				s.q.CheckWarnings()
				require.False(t, t.Failed(), "%s, seed %d", way, seed)
			})
		}
	}
}
