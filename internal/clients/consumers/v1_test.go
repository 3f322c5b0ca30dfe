//lint:file-ignore SA1019 Many programs still use the SDK v1.

package consumers_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go/aws"
	"github.com/aws/aws-sdk-go/aws/awserr"
	"github.com/aws/aws-sdk-go/aws/credentials"
	"github.com/aws/aws-sdk-go/aws/session"
	"github.com/aws/aws-sdk-go/service/sqs"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

func TestV1(t *testing.T) {
	memsqstest.CheckConsumer(t, memsqstest.ConsumerOptions{Seeds: 5}, func(ctx context.Context, env *memsqstest.Env) error {
		client := sqs.New(session.Must(session.NewSession()), &aws.Config{
			HTTPClient: env.HTTPClient, Endpoint: &env.Endpoint, Region: aws.String("us-east-1"), Credentials: credentials.AnonymousCredentials,
		})
		for {
			out, err := client.ReceiveMessageWithContext(ctx, &sqs.ReceiveMessageInput{QueueUrl: &env.QueueURL, WaitTimeSeconds: aws.Int64(20)})
			if err != nil {
				return err
			}
			for _, m := range out.Messages {
				if env.Handle(ctx, *m.Body) == nil {
					client.DeleteMessage(&sqs.DeleteMessageInput{QueueUrl: &env.QueueURL, ReceiptHandle: m.ReceiptHandle})
				}
			}
		}
	})
}

func TestV1BuiltInside(t *testing.T) {
	// This server takes the place of AWS.
	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a call has left the test") }))
	defer elsewhere.Close()
	endpoint := memsqstest.Serve(t, memsqstest.ServeOptions{})
	q := endpoint.NewQueue(memsqs.Config{})
	send := func(url string, httpClient *http.Client) error {
		client := sqs.New(session.Must(session.NewSession(&aws.Config{Endpoint: &url, HTTPClient: httpClient, MaxRetries: aws.Int(0)})))
		_, err := client.SendMessage(&sqs.SendMessageInput{QueueUrl: new(endpoint.QueueURL("queue")), MessageBody: new("a")})
		return err
	}
	require.NoError(t, send(elsewhere.URL, nil))
	require.NoError(t, send(endpoint.URL, new(http.Client)))
	require.ErrorContains(t, send(elsewhere.URL, new(http.Client)), "give this client the endpoint "+endpoint.URL)
	require.Equal(t, 2, q.Stats().Messages)
}

func TestV1WrapsAFailureWithoutACode(t *testing.T) {
	q := memsqstest.NewQueue(t, memsqs.Config{})
	failure := errors.New("broken")
	q.Fail(1, "SendMessage", failure)
	_, err := newClientV1(t, q).SendMessage(&sqs.SendMessageInput{QueueUrl: new("queue"), MessageBody: new("a")})
	require.NotErrorIs(t, err, failure)
	require.ErrorIs(t, err.(awserr.Error).OrigErr(), failure)
}

func TestV1PollThatWaitsGetsADuplicate(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		client := newClientV1(t, q)
		time.AfterFunc(time.Second, func() {
			q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
			q.Put("charge 17")
		})
		for delivery, want := range []int{1, 1, 0} {
			out, err := client.ReceiveMessage(&sqs.ReceiveMessageInput{QueueUrl: new("queue"), WaitTimeSeconds: aws.Int64(20)})
			require.NoError(t, err)
			require.Len(t, out.Messages, want, "receive %d", delivery)
		}
	})
}
