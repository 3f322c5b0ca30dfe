// Package awssqstest provides real AWS SDK clients for tests. Their calls are answered inside the
// process, by queues of package memsqs.
//
//	q := memsqstest.NewQueue(t, memsqs.Config{Name: "orders"})
//	client := awssqstest.ClientOf(t, q) // A real *sqs.Client for the code under test.
//
// The queue replaces a mock: [memsqstest.Inputs] returns the inputs of the calls, [memsqstest.Take]
// returns a received message, and [memsqstest.Queue.Fail] makes calls fail.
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

// NewClient returns a client of a server. Use it to test a program that creates its queues itself. [sqshttp.Server.Queue] returns
// a queue that the client has created.
//
// The client has the server's region and made-up credentials. It does not retry,
// so that the program sees every failure. Each of optFns can change these
// options:
//
//   - To test how a program retries, set Retryer.
//   - To see or change calls, wrap the HTTPClient. Do not replace it: it is what keeps
//     the calls in the process. To make calls fail, use [sqshttp.Server.Fail].
//   - If the server verifies signatures, set Credentials.
func NewClient(server *sqshttp.Server, optFns ...func(*sqs.Options)) *sqs.Client {
	return inprocess.NewClient(server, optFns...)
}

// ClientOf returns a client for the given queues. It can use their names as queue URLs. With a queue of package memsqstest, calls can
// fail on demand. If a queue has no valid name, ClientOf ends the test.
//
// Unlike a mock, the client waits for messages. So a long poll of an empty queue takes its whole
// wait time in real time, unless the test runs in a bubble of [memsqstest.Test].
func ClientOf(t testing.TB, queues ...memsqs.AnyQueue) *sqs.Client {
	t.Helper()
	client := memsqstest.HTTPClient(t, queues...)
	server := client.Transport.(*sqshttp.Server)

	// If a consumer keeps its client, CheckConsumer gives it another transport in each scenario.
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

// Config returns a configuration for code that makes its own clients from an [aws.Config]. Clients
// of SQS reach the given queues, and clients of SNS can put topics in front of them. Calls of other
// services fail. No call leaves the process.
//
// The clients do not retry, so that the program sees every failure. For the retries of the SDK, set
// Retryer to nil. If a queue has no valid name, Config ends the test.
func Config(t testing.TB, queues ...memsqs.AnyQueue) aws.Config {
	t.Helper()
	return aws.Config{
		Region:       "us-east-1",
		Credentials:  aws.CredentialsProviderFunc(inprocess.Credentials),
		HTTPClient:   memsqstest.HTTPClient(t, queues...),
		BaseEndpoint: aws.String("http://localhost"), // in case the program replaces the HTTPClient
		APIOptions:   inprocess.APIOptions(),
		Retryer:      func() aws.Retryer { return aws.NopRetryer{} },
	}
}
