// Package inprocess makes clients of the AWS SDK whose calls stay in the process. It lets package
// awssqs share them with awssqstest without importing package testing.
package inprocess

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/smithy-go/middleware"

	"github.com/memsqs/memsqs/sqshttp"
)

// NewClient returns a client of a server. See awssqstest.NewClient.
func NewClient(server *sqshttp.Server, optFns ...func(*sqs.Options)) *sqs.Client {
	return sqs.New(sqs.Options{
		Region:      server.Region(),
		Credentials: aws.CredentialsProviderFunc(Credentials),
		HTTPClient:  server,
		Retryer:     aws.NopRetryer{},
		APIOptions:  APIOptions(),
	}, optFns...)
}

// Credentials returns made-up credentials.
func Credentials(context.Context) (aws.Credentials, error) {
	return aws.Credentials{AccessKeyID: "memsqs", SecretAccessKey: "memsqs"}, nil
}

// APIOptions slow a loop that goes on with a context that is done. The SDK ends such calls before
// the server can slow them, so they would stop the clock of a synctest bubble.
func APIOptions() []func(*middleware.Stack) error {
	var inARow atomic.Int64
	brake := middleware.InitializeMiddlewareFunc("memsqs.Brake", func(ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler) (middleware.InitializeOutput, middleware.Metadata, error) {
		if ctx.Err() == nil {
			inARow.Store(0)
		} else if n := inARow.Add(1) - 2000; n > 0 && inBubble() {
			time.Sleep(time.Millisecond << min(n, 16))
		}
		return next.HandleInitialize(ctx, in)
	})
	return []func(*middleware.Stack) error{func(s *middleware.Stack) error { return s.Initialize.Add(brake, middleware.Before) }}
}

// inBubble reports whether the goroutine is in a synctest bubble, where times have no monotonic
// reading. It repeats fault.InBubble: users can upgrade the root module alone, so this module must
// not import its internal packages.
func inBubble() bool {
	now := time.Now()
	return now == now.Round(0)
}
