// Package awssqstest provides real AWS SDK clients for tests. Their calls are answered inside the
// process, by queues of package memsqs.
//
//	q := memsqstest.NewQueue(t, memsqs.Config{Name: "orders"})
//	client := awssqstest.ClientOf(t, q) // A real *sqs.Client for the code under test.
//
// Use the queue in place of a mock: [memsqstest.Inputs] returns the inputs of the calls,
// [memsqstest.Take] returns a received message, and [memsqstest.Queue.Fail] makes calls fail.
//
// Calls use no socket and start no goroutine, so they work in a [testing/synctest] bubble, where a
// 12-hour visibility timeout takes no real time. The guide [Testing] has tests that you can copy.
//
// [Testing]: https://github.com/memsqs/memsqs/blob/main/docs/testing.md
package awssqstest

import (
	"context"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs/internal/inprocess"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/sqshttp"
)

// NewClient returns an SQS client whose calls are answered by server, inside the process. Use it to
// test a program that creates its own queues. To inspect such a queue, get it from
// [sqshttp.Server.Queue].
//
// The client has the server's region and made-up credentials. It does not retry, so that the
// program sees every failure. Use optFns to change these options:
//
//   - To test how a program retries, set Retryer.
//   - To see or change calls, wrap the HTTPClient. Do not replace it, because it keeps the calls
//     inside the process. To make calls fail, use [sqshttp.Server.Fail].
//   - If the server verifies signatures, set Credentials.
func NewClient(server *sqshttp.Server, optFns ...func(*sqs.Options)) *sqs.Client {
	return inprocess.NewClient(server, optFns...)
}

// ClientOf returns an SQS client whose calls are answered by the given queues. The name of a queue
// also works as its URL, and any other URL must end with that name. To make calls fail on demand,
// pass a queue of package memsqstest. If a queue has no valid name, ClientOf fails the test
// immediately.
//
// Each result of ClientOf keeps its own tags, policy and KMS key for a queue. So read those through
// the client that has set them.
//
// Unlike a mock, the client waits for messages. So a long poll of an empty queue really takes its
// whole wait time, unless the test runs in a synctest bubble, as with [memsqstest.Test].
func ClientOf(t testing.TB, queues ...memsqs.AnyQueue) *sqs.Client {
	t.Helper()
	client := memsqstest.HTTPClient(t, queues...)
	server := client.Transport.(*sqshttp.Server)

	// A consumer may keep one SDK client for all scenarios of memsqstest.CheckConsumer. For each
	// scenario, CheckConsumer replaces client.Transport. This middleware then sends the calls
	// through the new Transport, instead of to the original server.
	follow := middleware.DeserializeMiddlewareFunc("FollowScenario", func(ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler) (middleware.DeserializeOutput, middleware.Metadata, error) {
		if client.Transport == server {
			return next.HandleDeserialize(ctx, in)
		}
		//lint:ignore SA1019 The oldest smithy-go that this module allows has no other constructor.
		response, metadata, err := smithyhttp.NewClientHandler(client).Handle(ctx, in.Request)
		return middleware.DeserializeOutput{RawResponse: response}, metadata, err
	})
	return NewClient(server, sqs.WithAPIOptions(func(s *middleware.Stack) error { return s.Deserialize.Add(follow, middleware.After) }))
}

// Config returns a configuration for code that creates its own clients from an [aws.Config]. SQS
// clients reach the given queues, and SNS clients can create topics and subscribe the queues to
// them. Calls to other AWS services fail. No call leaves the process.
//
// The clients do not retry, so that the program sees every failure. To get the SDK's usual retries,
// set Retryer to nil. If a queue has no valid name, Config fails the test immediately.
func Config(t testing.TB, queues ...memsqs.AnyQueue) aws.Config {
	t.Helper()
	return aws.Config{
		Region:      "us-east-1",
		Credentials: aws.CredentialsProviderFunc(inprocess.Credentials),
		HTTPClient:  memsqstest.HTTPClient(t, queues...),
		// The endpoint keeps calls away from AWS even if the program replaces the HTTPClient.
		BaseEndpoint: aws.String("http://localhost"),
		APIOptions:   inprocess.APIOptions(),
		Retryer:      func() aws.Retryer { return aws.NopRetryer{} },
	}
}
