package awssqs_test

import (
	"context"
	"errors"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/middleware"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/sqshttp"
)

func TestQueueNotFound(t *testing.T) {
	q := awssqs.NewQueue(awssqstest.NewClient(sqshttp.NewServer(sqshttp.Options{})), "https://sqs.us-east-1.amazonaws.com/000000000000/orders")
	_, err := q.Send(t.Context(), memsqs.SendInput{Body: "hello"})
	require.ErrorContains(t, err, "memsqs: queue orders: queue not found: operation error SQS: SendMessage, ")
	require.ErrorIs(t, err, awssqs.ErrQueueNotFound)
	require.ErrorIs(t, err, memsqs.ErrClosed)
	_, ok := errors.AsType[*types.QueueDoesNotExist](err)
	require.True(t, ok, "it also matches the SDK's error")
	_, err = q.Stats(t.Context())
	require.ErrorIs(t, err, awssqs.ErrQueueNotFound)
	_, err = q.Redrive(t.Context(), nil, 0)
	require.ErrorIs(t, err, awssqs.ErrQueueNotFound)
}

func TestErrorCodes(t *testing.T) {
	type retryable interface { // which package pubsub asks
		error
		Retryable() bool
	}
	for _, test := range []struct {
		code  string
		fault smithy.ErrorFault
		want  error // of package memsqs
		retry bool
	}{
		// Servers other than Amazon's can send the codes of either protocol.
		{code: "QueueDoesNotExist", want: awssqs.ErrQueueNotFound},
		{code: "MissingRequiredParameterException", want: memsqs.ErrMissingParameter},
		{code: "EmptyValue", want: memsqs.ErrMissingParameter},
		{code: "InvalidParameterValueException", want: memsqs.ErrInvalidParameterValue},
		{code: "AWS.SimpleQueueService.MessageNotInflight", want: memsqs.ErrMessageGone},
		{code: "EmptyBatchRequest", want: memsqs.ErrBatchEmpty},
		{code: "com.amazonaws.sqs#TooManyEntriesInBatchRequest", want: memsqs.ErrBatchTooMany},

		{code: "AccessDenied", fault: smithy.FaultClient},
		{code: "PurgeQueueInProgress", fault: smithy.FaultClient},
		{code: "RequestThrottled", fault: smithy.FaultClient, retry: true},
		{code: "KMS.ThrottlingException", fault: smithy.FaultClient, retry: true},
		{code: "RequestTimeoutException", fault: smithy.FaultClient, retry: true},
		{code: "TooManyRequestsException", fault: smithy.FaultClient, retry: true},
		{code: "RequestLimitExceeded", fault: smithy.FaultClient, retry: true},
		{code: "ExpiredToken", fault: smithy.FaultClient, retry: true},
		{code: "com.amazonaws.sqs#ExpiredToken", fault: smithy.FaultClient, retry: true},
		{code: "InternalError", fault: smithy.FaultServer, retry: true},
	} {
		cause := &smithy.GenericAPIError{Code: test.code, Fault: test.fault}
		client := awssqstest.NewClient(sqshttp.NewServer(sqshttp.Options{}), sqs.WithAPIOptions(func(stack *middleware.Stack) error {
			return stack.Initialize.Add(middleware.InitializeMiddlewareFunc("fail", func(
				context.Context, middleware.InitializeInput, middleware.InitializeHandler,
			) (out middleware.InitializeOutput, metadata middleware.Metadata, err error) {
				return out, metadata, cause
			}), middleware.Before)
		}))
		err := awssqs.NewQueue(client, "orders").Purge(t.Context())
		require.ErrorIs(t, err, cause)
		refusal, refused := errors.AsType[*memsqs.Error](err)
		require.Equal(t, test.want != nil, refused, test.code)
		if refused {
			require.ErrorIs(t, err, test.want)
			require.ErrorIs(t, refusal.Code, test.want)
			continue
		}
		knows, ok := errors.AsType[retryable](err)
		require.True(t, ok)
		require.Equal(t, test.retry, knows.Retryable(), test.code)
	}
}
