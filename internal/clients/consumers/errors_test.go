//lint:file-ignore SA1019 Many programs still use the SDK v1.

package consumers_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sns"
	snstypes "github.com/aws/aws-sdk-go-v2/service/sns/types"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/aws-sdk-go/aws/awserr"
	"github.com/aws/aws-sdk-go/aws/request"
	snsv1 "github.com/aws/aws-sdk-go/service/sns"
	sqsv1 "github.com/aws/aws-sdk-go/service/sqs"
	"github.com/aws/smithy-go"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/pubsub"
	"github.com/memsqs/memsqs/sqshttp"
)

// This file tests the errors that people bring from their mocks to Fail.

const (
	markup  = "<b>\"bad\"</b> & ]]> 100%s \\n {}\ngrößer" // must stay text in XML, JSON and formats
	gone    = "Message does not exist or is not available for visibility timeout change."
	expired = "The receipt handle has expired."
	noText  = "The test makes this call fail."
)

// mockErrors has the code and the text that a program must see for each failure. A failure without
// a code is one of the transport.
var mockErrors = []struct {
	name       string
	failure    error
	code, text string
}{
	{"Code", memsqstest.Code("OverLimit"), "OverLimit", noText},
	{"wrapped Code", fmt.Errorf("too deep: %w", memsqstest.Code("OverLimit")), "OverLimit", "too deep: OverLimit: the test makes this call fail"},
	{"v2 type", &types.ReceiptHandleIsInvalid{Message: new(gone)}, "ReceiptHandleIsInvalid", gone},
	{"v2 type without text", &types.KmsAccessDenied{}, "KmsAccessDenied", noText},
	{"v2 generic", &smithy.GenericAPIError{Code: "InvalidParameterValue", Message: markup}, "InvalidParameterValue", markup},
	{"v2 temporary", &types.RequestThrottled{Message: new("slow down")}, "RequestThrottled", "slow down"},
	{"v2 long", &types.OverLimit{Message: new(strings.Repeat("x", 5000))}, "OverLimit", strings.Repeat("x", 5000)},
	{"v2 in an OperationError", &smithy.OperationError{Err: &types.OverLimit{Message: new("full")}}, "OverLimit", "full"},
	{"v1 New", awserr.New(sqsv1.ErrCodeQueueDoesNotExist, markup, nil), sqsv1.ErrCodeQueueDoesNotExist, markup},
	{"v1 RequestFailure", awserr.NewRequestFailure(awserr.New("AccessDenied", "denied", nil), 403, "id"), "AccessDenied", "denied"},
	{"v1 type", &sqsv1.OverLimit{Message_: new("full")}, sqsv1.ErrCodeOverLimit, "full"},
	{"v1 temporary", awserr.New("InternalError", "oops", errors.New("cause")), "InternalError", "oops"},
	{"v1 cancelled", awserr.New(request.CanceledErrorCode, "stopped", context.Canceled), request.CanceledErrorCode, "stopped"},
	{"v1 wrapped", fmt.Errorf("sending: %w", awserr.New("InvalidParameterValue", expired, nil)), "InvalidParameterValue", expired},

	{name: "plain", failure: errors.New(markup)},
	{name: "cancelled", failure: context.Canceled},
	{name: "wrapped cancelled", failure: fmt.Errorf("shutting down: %w", context.Canceled)},
	{name: "deadline", failure: context.DeadlineExceeded},
	{name: "v1 RequestError", failure: awserr.New(request.ErrCodeRequestError, "send request failed", errors.New("reset"))},
}

// A failedEntry is the result of a batch entry that has failed.
type failedEntry struct{ code, text string }

func (e failedEntry) Error() string { return e.code + ": " + e.text }

// A mockCall makes one call with an SDK, and returns the error of the call or of its only entry.
type mockCall struct {
	name, operation string
	call            func(*testing.T, site) error
}

const topicARN = "arn:aws:sns:us-east-1:000000000000:news"

func (s site) snsV2(t *testing.T) *sns.Client {
	client := sns.NewFromConfig(awssqstest.Config(t), func(o *sns.Options) {
		o.HTTPClient = s.client
		o.BaseEndpoint = &s.url
	})
	_, err := client.CreateTopic(t.Context(), &sns.CreateTopicInput{Name: new("news")})
	require.NoError(t, err)
	return client
}

func (s site) snsV1(t *testing.T) *snsv1.SNS {
	s.snsV2(t)
	return snsv1.New(s.sessionV1())
}

func publishBatchV2(t *testing.T, s site) error {
	entries := []snstypes.PublishBatchRequestEntry{{Id: new("a"), Message: new("a")}}
	out, err := s.snsV2(t).PublishBatch(t.Context(), &sns.PublishBatchInput{TopicArn: new(topicARN), PublishBatchRequestEntries: entries})
	if err != nil {
		return err
	}
	require.Len(t, out.Failed, 1)
	return failedEntry{*out.Failed[0].Code, *out.Failed[0].Message}
}

func sendBatchV2(t *testing.T, s site) error {
	entries := []types.SendMessageBatchRequestEntry{{Id: new("a"), MessageBody: new("a")}}
	out, err := s.clientV2(t).SendMessageBatch(t.Context(), &sqs.SendMessageBatchInput{QueueUrl: new("orders"), Entries: entries})
	if err != nil {
		return err
	}
	require.Len(t, out.Failed, 1)
	return failedEntry{*out.Failed[0].Code, *out.Failed[0].Message}
}

var mockCalls = []mockCall{
	{"v2 receive", "ReceiveMessage", func(t *testing.T, s site) error {
		_, err := s.clientV2(t).ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: new("orders")})
		return err
	}},
	{"v2 delete", "DeleteMessage", func(t *testing.T, s site) error {
		_, err := s.clientV2(t).DeleteMessage(t.Context(), &sqs.DeleteMessageInput{QueueUrl: new("orders"), ReceiptHandle: new("h")})
		return err
	}},
	{"v2 URL", "GetQueueUrl", func(t *testing.T, s site) error {
		_, err := s.clientV2(t).GetQueueUrl(t.Context(), &sqs.GetQueueUrlInput{QueueName: new("orders")})
		return err
	}},
	{"v2 batch", "SendMessageBatch", sendBatchV2},
	{"v2 entry", "SendMessage", sendBatchV2},
	{"v2 Publish", "Publish", func(t *testing.T, s site) error {
		_, err := s.snsV2(t).Publish(t.Context(), &sns.PublishInput{TopicArn: new(topicARN), Message: new("a")})
		return err
	}},
	{"v2 PublishBatch", "PublishBatch", publishBatchV2},
	{"v2 entry of PublishBatch", "Publish", publishBatchV2},
	{"v1 receive", "ReceiveMessage", func(t *testing.T, s site) error {
		_, err := sqsv1.New(s.sessionV1()).ReceiveMessage(&sqsv1.ReceiveMessageInput{QueueUrl: new("orders")})
		return err
	}},
	{"v1 send", "SendMessage", func(t *testing.T, s site) error {
		_, err := sqsv1.New(s.sessionV1()).SendMessage(&sqsv1.SendMessageInput{QueueUrl: new("orders"), MessageBody: new("a")})
		return err
	}},
	{"v1 entry", "ChangeMessageVisibility", func(t *testing.T, s site) error {
		entries := []*sqsv1.ChangeMessageVisibilityBatchRequestEntry{{Id: new("a"), ReceiptHandle: new("h"), VisibilityTimeout: new(int64(5))}}
		out, err := sqsv1.New(s.sessionV1()).ChangeMessageVisibilityBatch(&sqsv1.ChangeMessageVisibilityBatchInput{QueueUrl: new("orders"), Entries: entries})
		require.NoError(t, err)
		require.Len(t, out.Failed, 1)
		return failedEntry{*out.Failed[0].Code, *out.Failed[0].Message}
	}},
	{"v1 Publish", "Publish", func(t *testing.T, s site) error {
		_, err := s.snsV1(t).Publish(&snsv1.PublishInput{TopicArn: new(topicARN), Message: new("a")})
		return err
	}},
}

// codeAndText reads an error as a program of its SDK does. The code is empty after a failure of the
// transport, and the last result then is the error in which errors.Is can look for the cause.
func codeAndText(err error) (code, text string, transport error) {
	if e, ok := err.(failedEntry); ok {
		return e.code, e.text, nil
	}
	if e, ok := err.(awserr.Error); ok {
		if e.Code() == request.ErrCodeRequestError {
			return "", "", e.OrigErr()
		}
		return e.Code(), e.Message(), nil
	}
	if e, ok := errors.AsType[smithy.APIError](err); ok {
		return e.ErrorCode(), e.ErrorMessage(), nil
	}
	return "", "", err
}

// A failedTest makes a queue print its log, and keeps that log.
type failedTest struct {
	testing.TB
	log      strings.Builder
	cleanups []func()
}

func (t *failedTest) Failed() bool     { return true }
func (t *failedTest) Log(args ...any)  { fmt.Fprintln(&t.log, args...) }
func (t *failedTest) Cleanup(f func()) { t.cleanups = append(t.cleanups, f) }

// end ends the test, and returns its log.
func (t *failedTest) end() string {
	for _, f := range slices.Backward(t.cleanups) {
		f()
	}
	return t.log.String()
}

// mockSites open a site whose queue belongs to the test tb.
var mockSites = map[string]func(t *testing.T, tb testing.TB) site{
	"in process": func(t *testing.T, tb testing.TB) site {
		q := memsqstest.NewQueue(tb, memsqs.Config{Name: "orders"})
		return site{q, memsqstest.HTTPClient(t, q), "http://localhost", q.Fail}
	},
	"server": func(t *testing.T, tb testing.TB) site {
		q := memsqstest.NewQueue(tb, memsqs.Config{Name: "orders"})
		client := memsqstest.HTTPClient(t, q)
		return site{q, client, "http://localhost", client.Transport.(*sqshttp.Server).Fail}
	},
	"endpoint": func(t *testing.T, tb testing.TB) site {
		e := memsqstest.Serve(t, memsqstest.ServeOptions{EnvOnly: true, LikeContainer: true})
		q := memsqstest.Watch(tb, e.NewQueue(memsqs.Config{Name: "orders"}))
		return site{q, new(http.Client), e.URL, q.Fail}
	},
}

func TestInjectedErrorArrivesAsWritten(t *testing.T) {
	for place, open := range mockSites {
		t.Run(place, func(t *testing.T) {
			test := &failedTest{TB: t}
			s := open(t, test)
			for _, want := range mockErrors {
				for _, c := range mockCalls {
					t.Run(want.name+"/"+c.name, func(t *testing.T) {
						s.fail(1, c.operation, want.failure)
						err := c.call(t, s)
						require.Error(t, err)
						code, text, transport := codeAndText(err)
						_, isEntry := err.(failedEntry)
						switch {
						case want.code != "":
							require.Equal(t, want.code, code)
							require.Equal(t, want.text, text)
						case isEntry:
							require.Contains(t, []string{"ServiceUnavailable", "InternalError"}, code)
							require.Equal(t, want.failure.Error(), text)
						case place == "endpoint": // the connection breaks
							require.Error(t, transport)
						default:
							require.ErrorIs(t, transport, want.failure)
						}
					})
				}
			}
			log := test.end()
			require.Contains(t, log, "what happened in queue orders")
			require.NotContains(t, log, " refused ")
		})
	}
}

func TestInjectedErrorMeansTheSameToTheMethods(t *testing.T) {
	sentinels := []error{
		memsqs.ErrClosed, memsqs.ErrInvalidParameterValue, memsqs.ErrMessageGone, memsqs.ErrReceiptHandleExpired,
		memsqs.ErrReceiptHandleIsInvalid, memsqs.ErrTooManyInFlight,
	}
	for _, tt := range mockErrors {
		t.Run(tt.name, func(t *testing.T) {
			test := &failedTest{TB: t}
			q := memsqstest.NewQueue(test, memsqs.Config{Name: "orders"})
			q.Fail(3, "ChangeMessageVisibility", tt.failure)
			remote := awssqs.NewQueue(awssqstest.ClientOf(t, q), "orders").ChangeVisibility(t.Context(), "h", 0)
			single := q.ChangeVisibility(t.Context(), "h", 0)
			var batch *memsqs.BatchError
			require.ErrorAs(t, q.ChangeVisibilityBatch(t.Context(), []memsqs.VisibilityChange{{ReceiptHandle: "h"}}), &batch)

			for _, err := range []error{single, batch.Failed[0]} {
				require.ErrorIs(t, err, tt.failure)
				require.EqualError(t, err, tt.failure.Error())
				require.Equal(t, pubsub.Description{}.Judge(remote), pubsub.Description{}.Judge(err))
				for _, sentinel := range sentinels {
					require.Equal(t, errors.Is(remote, sentinel), errors.Is(err, sentinel), "%v", sentinel)
				}
				if _, ok := tt.failure.(awserr.Error); ok {
					require.Implements(t, (*awserr.Error)(nil), err)
				}
			}
			require.NotContains(t, test.end(), " refused ")
		})
	}
}

func TestInjectedQueueErrorIsNoRefusal(t *testing.T) {
	for _, place := range []string{"in process", "endpoint"} {
		t.Run(place, func(t *testing.T) {
			test := &failedTest{TB: t}
			s := mockSites[place](t, test)
			for _, c := range mockCalls {
				s.fail(1, c.operation, &memsqs.Error{Code: memsqs.ErrMessageGone, Detail: "made up"})
				require.Error(t, c.call(t, s), c.name)
			}
			require.Error(t, mockCalls[1].call(t, s))
			log := test.end()
			require.Equal(t, 1, strings.Count(log, " refused "), log)
			require.Contains(t, log, "DeleteMessage: ReceiptHandleIsInvalid")
		})
	}
}

// SQS has these codes too, but with a prefix.
func TestInjectedErrorOfSNSKeepsItsType(t *testing.T) {
	s := inProcess(t, nil)
	s.fail(1, "PublishBatch", &snstypes.BatchRequestTooLongException{Message: new("too long")})
	var got *snstypes.BatchRequestTooLongException
	require.ErrorAs(t, publishBatchV2(t, s), &got)
	require.Equal(t, "too long", got.ErrorMessage())
}

func TestEveryCodeOfTheSDKv1Arrives(t *testing.T) {
	s := inProcess(t, nil)
	client := sqsv1.New(s.sessionV1())
	for _, code := range []string{
		sqsv1.ErrCodeBatchEntryIdsNotDistinct, sqsv1.ErrCodeBatchRequestTooLong, sqsv1.ErrCodeEmptyBatchRequest, sqsv1.ErrCodeInvalidAddress,
		sqsv1.ErrCodeInvalidAttributeName, sqsv1.ErrCodeInvalidAttributeValue, sqsv1.ErrCodeInvalidBatchEntryId, sqsv1.ErrCodeInvalidIdFormat,
		sqsv1.ErrCodeInvalidMessageContents, sqsv1.ErrCodeInvalidSecurity, sqsv1.ErrCodeKmsAccessDenied, sqsv1.ErrCodeKmsDisabled,
		sqsv1.ErrCodeKmsInvalidKeyUsage, sqsv1.ErrCodeKmsInvalidState, sqsv1.ErrCodeKmsNotFound, sqsv1.ErrCodeKmsOptInRequired,
		sqsv1.ErrCodeKmsThrottled, sqsv1.ErrCodeMessageNotInflight, sqsv1.ErrCodeOverLimit, sqsv1.ErrCodePurgeQueueInProgress,
		sqsv1.ErrCodeQueueDeletedRecently, sqsv1.ErrCodeQueueDoesNotExist, sqsv1.ErrCodeQueueNameExists, sqsv1.ErrCodeReceiptHandleIsInvalid,
		sqsv1.ErrCodeRequestThrottled, sqsv1.ErrCodeResourceNotFoundException, sqsv1.ErrCodeTooManyEntriesInBatchRequest, sqsv1.ErrCodeUnsupportedOperation,
	} {
		t.Run(code, func(t *testing.T) {
			s.fail(1, "SendMessage", awserr.New(code, "text", nil))
			_, err := client.SendMessage(&sqsv1.SendMessageInput{QueueUrl: new("orders"), MessageBody: new("a")})
			got, _, _ := codeAndText(err)
			require.Equal(t, code, got)
		})
	}
}
