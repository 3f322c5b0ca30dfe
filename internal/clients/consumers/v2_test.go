package consumers_test

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"
	gocloud "gocloud.dev/pubsub"
	"gocloud.dev/pubsub/awssnssqs"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/pubsub"
	"github.com/memsqs/memsqs/sqshttp"
)

type handler = func(ctx context.Context, body string) error

func ship(_ context.Context, body string) error {
	if body == "poison" {
		return errors.New("no such order")
	}
	return nil
}

// work is a correct plain loop.
func work(ctx context.Context, client *sqs.Client, url string, handle handler) error {
	for ctx.Err() == nil {
		poll, cancel := context.WithTimeout(ctx, 30*time.Second)
		out, err := client.ReceiveMessage(poll, &sqs.ReceiveMessageInput{QueueUrl: &url, MaxNumberOfMessages: 10, WaitTimeSeconds: 20})
		cancel()
		if err != nil {
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
			}
			continue
		}
		for _, m := range out.Messages {
			if ctx.Err() == nil && handle(ctx, *m.Body) == nil {
				ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
				client.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: &url, ReceiptHandle: m.ReceiptHandle})
				cancel()
			}
		}
	}
	return nil
}

// runProgram builds its client inside.
func runProgram(ctx context.Context, url string, handle handler) error {
	cfg, err := config.LoadDefaultConfig(ctx, config.WithRetryer(func() aws.Retryer {
		return retry.AddWithMaxBackoffDelay(retry.NewStandard(), 20*time.Millisecond)
	}))
	if err != nil {
		return err
	}
	if cfg.BaseEndpoint == nil {
		return errors.New("the environment has no endpoint")
	}
	return work(ctx, sqs.NewFromConfig(cfg), url, handle)
}

func TestLoopback(t *testing.T) {
	if testing.Short() {
		t.Skip("runs in real time")
	}
	memsqstest.CheckConsumer(t, memsqstest.ConsumerOptions{Loopback: true, Seeds: -1, FailOnWarnings: true}, func(ctx context.Context, env *memsqstest.Env) error {
		return runProgram(ctx, env.QueueURL, env.Handle)
	})
}

func TestPubsub(t *testing.T) {
	opts := memsqstest.ConsumerOptions{
		RequireHandle: true, Strict: true, Order: true, Heartbeats: true, Concurrent: true, GracefulStop: true, Recovers: true,
	}
	memsqstest.CheckConsumer(t, opts, func(ctx context.Context, env *memsqstest.Env) error {
		c := pubsub.Consumer{
			Queue:   awssqs.NewQueue(sqs.NewFromConfig(awssqstest.Config(t, env.Queue)), env.QueueURL),
			Handler: func(ctx context.Context, m memsqs.Message) error { return env.Handle(ctx, m.Body) },
			Logger:  slog.New(slog.DiscardHandler),
		}
		return c.Run(ctx)
	})
}

// Deadlines and cancellations reach the check through the SDK.
func TestWarningsThroughTheSDK(t *testing.T) {
	output, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	require.NoError(t, err)
	defer output.Close()
	defer func(stderr *os.File) { os.Stderr = stderr }(os.Stderr)
	os.Stderr = output
	opts := memsqstest.ConsumerOptions{Seeds: -1, Skip: []string{"outage", "slow handler"}}
	memsqstest.CheckConsumer(t, opts, func(ctx context.Context, env *memsqstest.Env) error {
		client := sqs.NewFromConfig(awssqstest.Config(t), func(o *sqs.Options) {
			o.HTTPClient = &http.Client{Transport: env.HTTPClient.Transport, Timeout: 15 * time.Second}
		})
		for {
			out, err := client.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: &env.QueueURL, WaitTimeSeconds: 20})
			if err != nil {
				return err
			}
			for _, m := range out.Messages {
				if env.Handle(ctx, *m.Body) == nil {
					client.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: &env.QueueURL, ReceiptHandle: m.ReceiptHandle})
				}
			}
		}
	})
	warnings, err := os.ReadFile(output.Name())
	require.NoError(t, err)
	require.Contains(t, string(warnings), "a wait time of 20s, and a deadline after 15s")
	require.Contains(t, string(warnings), "stop forgets finished work")
	require.NotContains(t, string(warnings), "without a deadline")
}

func TestGocloud(t *testing.T) {
	opts := memsqstest.ConsumerOptions{Seeds: 5, Body: func(id string) string { return memsqstest.SNSMessage{Message: id}.Body() }}
	memsqstest.CheckConsumer(t, opts, func(ctx context.Context, env *memsqstest.Env) error {
		client := sqs.NewFromConfig(awssqstest.Config(t, env.Queue))
		sub := awssnssqs.OpenSubscription(ctx, client, env.QueueURL, &awssnssqs.SubscriptionOptions{WaitTime: 20 * time.Second})
		defer sub.Shutdown(context.Background())
		for {
			m, err := sub.Receive(ctx)
			if err != nil {
				return err
			}
			if env.Handle(ctx, string(m.Body)) == nil {
				m.Ack()
			} else {
				m.Nack()
			}
		}
	})
}

func TestGocloudTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, q := t.Context(), memsqstest.NewQueue(t, memsqs.Config{})
		cfg := awssqstest.Config(t, q)
		topics := sns.NewFromConfig(cfg)
		created, err := topics.CreateTopic(ctx, &sns.CreateTopicInput{Name: new("orders")})
		require.NoError(t, err)
		_, err = topics.Subscribe(ctx, &sns.SubscribeInput{TopicArn: created.TopicArn, Protocol: new("sqs"), Endpoint: new("arn:aws:sqs:us-east-1:000000000000:queue")})
		require.NoError(t, err)

		topic := awssnssqs.OpenSNSTopic(ctx, topics, *created.TopicArn, nil)
		defer topic.Shutdown(ctx)
		sub := awssnssqs.OpenSubscription(ctx, sqs.NewFromConfig(cfg), "queue", nil)
		defer sub.Shutdown(ctx)
		require.NoError(t, topic.Send(ctx, &gocloud.Message{Body: []byte("order 1"), Metadata: map[string]string{"shop": "a"}}))
		q.Put(memsqstest.SNSMessage{Message: "order 1", Attributes: map[string]memsqs.Attribute{"shop": {DataType: "String", StringValue: "a"}}}.Body())
		for range 2 {
			m, err := sub.Receive(ctx)
			require.NoError(t, err)
			require.Equal(t, "order 1", string(m.Body))
			require.Equal(t, map[string]string{"shop": "a"}, m.Metadata)
			m.Ack()
		}
		q.WaitEmpty(time.Second)
	})
}

// An hour passes although the consumer never pauses. Run it with -v for the real time.
func TestHourOfBusyLoop(t *testing.T) {
	for _, url := range []string{"queue", "wrong", "cancelled"} {
		t.Run(url, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := memsqstest.NewQueue(t, memsqs.Config{})
				q.Fail(-1, "", memsqstest.Code("ServiceUnavailable"))
				client := sqs.NewFromConfig(awssqstest.Config(t, q))
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if url == "cancelled" {
					cancel()
				}
				for start, calls := time.Now(), 0; time.Since(start) < time.Hour; calls++ {
					_, err := client.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: &url})
					require.Error(t, err)
					require.Less(t, calls, 2200)
				}
			})
		})
	}
}

func publish(ctx context.Context, client *sqs.Client, url string, bodies ...string) error {
	if publishBug == "loses the second message" {
		bodies = bodies[:1]
	}
	for _, body := range bodies {
		_, err := client.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: &url, MessageBody: &body})
		if err != nil && publishBug != "ignores errors" {
			return err
		}
	}
	return nil
}

func forward(ctx context.Context, client *sqs.Client, from, to string, handle handler) error {
	return work(ctx, client, from, func(ctx context.Context, body string) error {
		if err := handle(ctx, body); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second) // the work is done
		defer cancel()
		return publish(ctx, client, to, body)
	})
}

// quick leaves out the scenarios that take longest in real time.
var quick = []string{"poison message", "twenty failures", "throttled call", "lost answer", "outage", "message during stop", "quick restart", "idle"}

func TestClientOfHasItsServer(t *testing.T) {
	require.IsType(t, new(sqshttp.Server), awssqstest.ClientOf(t).Options().HTTPClient)
}

func TestClientBuiltOnce(t *testing.T) {
	for name, build := range map[string]func(*memsqstest.Env) *sqs.Client{
		"ClientOf": func(env *memsqstest.Env) *sqs.Client { return awssqstest.ClientOf(t, env.Queue) },
		"Config":   func(env *memsqstest.Env) *sqs.Client { return sqs.NewFromConfig(awssqstest.Config(t, env.Queue)) },
		"HTTPClient": func(env *memsqstest.Env) *sqs.Client {
			return sqs.NewFromConfig(awssqstest.Config(t), func(o *sqs.Options) { o.HTTPClient = env.HTTPClient })
		},
		"Loopback": func(env *memsqstest.Env) *sqs.Client {
			return sqs.NewFromConfig(awssqstest.Config(t), func(o *sqs.Options) { o.HTTPClient, o.BaseEndpoint = new(http.Client), &env.Endpoint })
		},
	} {
		t.Run(name, func(t *testing.T) {
			var client *sqs.Client
			opts := memsqstest.ConsumerOptions{RequireHandle: true, Loopback: name == "Loopback", Seeds: -1, Skip: quick}
			memsqstest.CheckConsumer(t, opts, func(ctx context.Context, env *memsqstest.Env) error {
				if client == nil {
					client = build(env)
				}
				return work(ctx, client, env.QueueURL, env.Handle)
			})
		})
	}
}

// The consumer of one scenario does not spoil the next ones. It reads http.DefaultTransport for
// each call, so a change of that variable would be a data race.
func TestNeverStops(t *testing.T) {
	var transport http.RoundTripper
	for _, wait := range []int32{20, 0} {
		t.Run("", func(t *testing.T) {
			opts := memsqstest.ConsumerOptions{RequireHandle: true, Loopback: true, Seeds: -1, Skip: append([]string{"stop"}, quick...)}
			memsqstest.CheckConsumer(t, opts, func(_ context.Context, env *memsqstest.Env) error {
				transport = cmp.Or(transport, http.DefaultTransport)
				require.Same(t, transport, http.DefaultTransport)
				client := sqs.NewFromConfig(awssqstest.Config(t), func(o *sqs.Options) { o.HTTPClient, o.BaseEndpoint = new(http.Client), &env.Endpoint })
				go func() {
					for ctx := t.Context(); ctx.Err() == nil; time.Sleep(120 * time.Millisecond) {
						out, err := client.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: &env.QueueURL, MaxNumberOfMessages: 10, WaitTimeSeconds: wait})
						if err != nil {
							continue
						}
						for _, m := range out.Messages {
							if env.Handle(ctx, *m.Body) == nil {
								client.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: &env.QueueURL, ReceiptHandle: m.ReceiptHandle})
							}
						}
					}
				}()
				return nil
			})
		})
	}
	require.Same(t, transport, http.DefaultTransport)

	// The transport that stays lets later tests reach their own fake of SQS.
	fake := httptest.NewServer(sqshttp.NewServer(sqshttp.Options{}))
	defer fake.Close()
	client := sqs.NewFromConfig(awssqstest.Config(t), func(o *sqs.Options) {
		o.HTTPClient, o.BaseEndpoint, o.Credentials = new(http.Client), &fake.URL, credentials.NewStaticCredentialsProvider("key", "secret", "")
	})
	_, err := client.ListQueues(t.Context(), new(sqs.ListQueuesInput))
	require.NoError(t, err)
}

func TestCreatesItsQueue(t *testing.T) {
	redrive := `{"deadLetterTargetArn": "arn:aws:sqs:us-east-1:000000000000:failed", "maxReceiveCount": 2}`
	attributes := map[string]string{"VisibilityTimeout": "60", "MessageRetentionPeriod": "3600", "RedrivePolicy": redrive}
	for _, sets := range []bool{false, true} {
		memsqstest.CheckConsumer(t, memsqstest.ConsumerOptions{RequireHandle: true}, func(ctx context.Context, env *memsqstest.Env) error {
			client := awssqstest.ClientOf(t, env.Queue)
			_, err := client.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: new("failed")})
			require.NoError(t, err)
			created, err := client.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: &env.QueueName, Attributes: attributes})
			require.NoError(t, err)
			require.Equal(t, time.Minute, *env.Queue.Config().VisibilityTimeout)
			if sets {
				_, err = client.SetQueueAttributes(ctx, &sqs.SetQueueAttributesInput{QueueUrl: created.QueueUrl, Attributes: attributes})
				require.NoError(t, err)
			}
			return work(ctx, client, *created.QueueUrl, env.Handle)
		})
	}
}
