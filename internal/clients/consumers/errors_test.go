//lint:file-ignore SA1019 Many programs still use the SDK v1.

package consumers_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sns"
	snstypes "github.com/aws/aws-sdk-go-v2/service/sns/types"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/aws-sdk-go/aws"
	"github.com/aws/aws-sdk-go/aws/awserr"
	"github.com/aws/aws-sdk-go/aws/request"
	snsv1 "github.com/aws/aws-sdk-go/service/sns"
	sqsv1 "github.com/aws/aws-sdk-go/service/sqs"
	"github.com/aws/aws-sdk-go/service/sso"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"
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

const (
	again   = pubsub.TryAgain
	denied  = pubsub.Denied
	invalid = pubsub.BadMessage
	closed  = pubsub.QueueGone
)

func responseV1(status int, code string) error {
	return awserr.NewRequestFailure(awserr.New(code, "oops", nil), status, "id")
}

// unreadableV1 returns the error of the SDK v1 for a response whose body is not an error of AWS.
func unreadableV1(status int) error {
	return awserr.NewRequestFailure(awserr.New(request.ErrCodeSerialization, "oops", io.ErrUnexpectedEOF), status, "id")
}

func responseV2(status int, code string) error {
	return &smithyhttp.ResponseError{
		Response: &smithyhttp.Response{Response: &http.Response{StatusCode: status}},
		Err:      &smithy.GenericAPIError{Code: code, Message: "oops"},
	}
}

// A mockError says what a program must see for a failure. A failure without a code is one of the
// transport.
type mockError struct {
	name       string
	failure    error
	code, text string
	status     int            // in the response to an SDK client
	verdict    pubsub.Verdict // on the error of a queue's method
}

// isIncomplete reports whether the failure's own Error method panics.
func (e mockError) isIncomplete() bool { return strings.HasPrefix(e.name, "incomplete") }

// wholeText returns the result of Error that a program must see for a failure.
func (e mockError) wholeText() string {
	if e.isIncomplete() {
		return strings.TrimPrefix(e.code+": "+e.text, ": ")
	}
	return e.failure.Error()
}

var mockErrors = []mockError{
	{"Code", memsqstest.Code("OverLimit"), "OverLimit", noText, 403, again},
	{"wrapped Code", fmt.Errorf("too deep: %w", memsqstest.Code("OverLimit")), "OverLimit", "too deep: OverLimit: the test makes this call fail", 403, again},
	{"v2 type", &types.ReceiptHandleIsInvalid{Message: new(gone)}, "ReceiptHandleIsInvalid", gone, 404, invalid},
	{"v2 type without text", &types.KmsAccessDenied{}, "KmsAccessDenied", noText, 400, denied},
	{"v2 generic", &smithy.GenericAPIError{Code: "InvalidParameterValue", Message: markup}, "InvalidParameterValue", markup, 400, invalid},
	{"v2 temporary", &types.RequestThrottled{Message: new("slow down")}, "RequestThrottled", "slow down", 403, again},
	{"v2 long", &types.OverLimit{Message: new(strings.Repeat("x", 5000))}, "OverLimit", strings.Repeat("x", 5000), 403, again},
	{"v2 in an OperationError", &smithy.OperationError{Err: &types.OverLimit{Message: new("full")}}, "OverLimit", "full", 403, again},
	{"v1 New", awserr.New(sqsv1.ErrCodeQueueDoesNotExist, markup, nil), sqsv1.ErrCodeQueueDoesNotExist, markup, 400, closed},
	{"v1 RequestFailure", awserr.NewRequestFailure(awserr.New("AccessDenied", "denied", nil), 403, "id"), "AccessDenied", "denied", 403, denied},
	{"v1 type", &sqsv1.OverLimit{Message_: new("full")}, sqsv1.ErrCodeOverLimit, "full", 403, again},
	{"v1 temporary", awserr.New("InternalError", "oops", errors.New("cause")), "InternalError", "oops", 500, again},
	{"v1 cancelled", awserr.New(request.CanceledErrorCode, "stopped", context.Canceled), request.CanceledErrorCode, "stopped", 400, denied},
	{"v1 wrapped", fmt.Errorf("sending: %w", awserr.New("InvalidParameterValue", expired, nil)), "InvalidParameterValue", expired, 400, invalid},

	{"v1 status 403", responseV1(403, "Odd"), "Odd", "oops", 400, denied},
	{"v1 status 408", responseV1(408, "Odd"), "Odd", "oops", 408, again},
	{"v1 status 429", responseV1(429, "Odd"), "Odd", "oops", 429, again},
	{"v1 status 500", responseV1(500, "Odd"), "Odd", "oops", 500, again},
	{"v1 status, wrapped", fmt.Errorf("sending: %w", responseV1(502, "Odd")), "Odd", "oops", 502, again},
	{"v1 status, permanent code", responseV1(500, "InvalidParameterValue"), "InvalidParameterValue", "oops", 400, invalid},
	{"v1 status, temporary code", responseV1(503, "InternalError"), "InternalError", "oops", 500, again},
	{"v1 cut off", awserr.New(request.ErrCodeSerialization, "oops", io.ErrUnexpectedEOF), "SerializationError", "oops", 500, again},
	{"v1 unread", awserr.New(request.ErrCodeRead, "oops", io.ErrUnexpectedEOF), "ReadError", "oops", 500, again},
	{"v1 timeout", awserr.New(request.ErrCodeResponseTimeout, "oops", nil), "ResponseTimeout", "oops", 500, again},
	{"v1 not cut off", responseV1(413, request.ErrCodeSerialization), "SerializationError", "oops", 400, denied},
	{"v1 unread without a cause", awserr.New(request.ErrCodeRead, "oops", nil), "ReadError", "oops", 400, denied},
	{"v1 too large", unreadableV1(413), "SerializationError", "oops", 400, denied},
	{"v1 cut off, status 400", unreadableV1(400), "SerializationError", "oops", 500, again},
	{"v1 page of a proxy", unreadableV1(403), "SerializationError", "oops", 500, again},
	{"v1 no route", unreadableV1(404), "SerializationError", "oops", 500, again},
	{"v1 unknown with a cause", awserr.New("Odd", "oops", io.EOF), "Odd", "oops", 400, denied},
	{"v2 status 403", responseV2(403, "Odd"), "Odd", "oops", 400, denied},
	{"v2 status 502", responseV2(502, "Odd"), "Odd", "oops", 400, again},
	{"v2 status, permanent code", responseV2(500, "InvalidParameterValue"), "InvalidParameterValue", "oops", 400, invalid},
	{"v2 wrapped FaultServer", fmt.Errorf("sending: %w", &smithy.GenericAPIError{Code: "Odd", Message: "oops", Fault: smithy.FaultServer}), "Odd", "oops", 400, denied},

	{"incomplete: v2 nil", (*types.KmsDisabled)(nil), "KmsDisabled", noText, 400, denied},
	{"incomplete: v2 nil, temporary", (*types.RequestThrottled)(nil), "RequestThrottled", noText, 403, again},
	{"incomplete: v1 nil", (*sqsv1.KmsDisabled)(nil), "", noText, 0, again}, // even its Code method panics
	{"incomplete: v1 nil with a fixed code", (*sso.UnauthorizedException)(nil), "UnauthorizedException", noText, 400, denied},
	{"incomplete: no response", &smithyhttp.ResponseError{Err: &types.KmsDisabled{Message: new("oops")}}, "KmsDisabled", "oops", 400, denied},
	{"incomplete: no response or code", &smithyhttp.ResponseError{Err: io.EOF}, "", noText, 0, again},
	{"wrapped nil", fmt.Errorf("sending: %w", (*types.KmsDisabled)(nil)), "KmsDisabled", "sending: <nil>", 400, denied},

	{name: "v1 without a code", failure: awserr.New("", "oops", nil), verdict: again},
	{name: "plain", failure: errors.New(markup), verdict: again},
	{name: "cancelled", failure: context.Canceled, verdict: again},
	{name: "wrapped cancelled", failure: fmt.Errorf("shutting down: %w", context.Canceled), verdict: again},
	{name: "deadline", failure: context.DeadlineExceeded, verdict: again},
	{name: "v1 RequestError", failure: awserr.New(request.ErrCodeRequestError, "send request failed", errors.New("reset")), verdict: again},
}

// A failedEntry is the result of a batch entry that has failed.
type failedEntry struct {
	code, text  string
	senderFault bool
}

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
	return failedEntry{*out.Failed[0].Code, *out.Failed[0].Message, out.Failed[0].SenderFault}
}

func sendBatchV2(t *testing.T, s site) error {
	entries := []types.SendMessageBatchRequestEntry{{Id: new("a"), MessageBody: new("a")}}
	out, err := s.clientV2(t).SendMessageBatch(t.Context(), &sqs.SendMessageBatchInput{QueueUrl: new("orders"), Entries: entries})
	if err != nil {
		return err
	}
	require.Len(t, out.Failed, 1)
	return failedEntry{*out.Failed[0].Code, *out.Failed[0].Message, out.Failed[0].SenderFault}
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
		return failedEntry{*out.Failed[0].Code, *out.Failed[0].Message, *out.Failed[0].SenderFault}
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

// statusOf returns the HTTP status in an error of either SDK.
func statusOf(t *testing.T, err error) int {
	if e, ok := err.(awserr.RequestFailure); ok {
		return e.StatusCode()
	}
	var e *smithyhttp.ResponseError
	require.ErrorAs(t, err, &e)
	return e.HTTPStatusCode()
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
						entry, isEntry := err.(failedEntry)
						switch {
						case want.code != "":
							require.Equal(t, want.code, code)
							require.Equal(t, want.text, text)
							if !isEntry {
								require.Equal(t, want.status, statusOf(t, err))
							}
						case isEntry:
							require.Contains(t, []string{"ServiceUnavailable", "InternalError"}, code)
							require.Equal(t, want.wholeText(), text)
							require.False(t, entry.senderFault)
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

			remoteVerdict := tt.verdict
			if tt.name == "v2 status 502" { // that status does not reach an SDK client
				remoteVerdict = denied
			}
			require.Equal(t, remoteVerdict, pubsub.Description{}.Judge(remote))
			for _, err := range []error{single, batch.Failed[0]} {
				require.ErrorIs(t, err, tt.failure)
				require.EqualError(t, err, tt.wholeText())
				require.Equal(t, tt.verdict, pubsub.Description{}.Judge(err))
				if tt.verdict != again {
					require.ErrorIs(t, err, memsqstest.Code(tt.code))
				}
				for _, sentinel := range sentinels {
					require.Equal(t, errors.Is(remote, sentinel), errors.Is(err, sentinel), "%v", sentinel)
				}
				if _, ok := tt.failure.(awserr.Error); ok && !tt.isIncomplete() {
					require.Implements(t, (*awserr.Error)(nil), err)
				}
			}
			log := test.end()
			require.NotContains(t, log, " refused ")
			require.NotContains(t, log, "PANIC")
		})
	}
}

func TestInjectedCodeCanBeComparedDirectly(t *testing.T) {
	for _, code := range []string{"AccessDenied", "QueueDoesNotExist", "InternalError"} {
		t.Run(code, func(t *testing.T) {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			q.Fail(1, "PurgeQueue", memsqstest.Code(code))
			require.True(t, q.Purge(t.Context()) == memsqstest.Code(code))
		})
	}
}

func TestNilPointerWithoutACode(t *testing.T) {
	q := memsqstest.NewQueue(t, memsqs.Config{})
	q.Fail(1, "PurgeQueue", (*smithy.GenericAPIError)(nil))
	require.EqualError(t, q.Purge(t.Context()), noText)

	const refusal = "sqshttp: the failure is a *smithy.OperationError that panics when it is unwrapped; replace its nil pointer with a value"
	require.PanicsWithValue(t, refusal, func() { sqshttp.NewServer(sqshttp.Options{}).Fail(1, "", (*smithy.OperationError)(nil)) })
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

// The statuses are those of the SDK's model of SNS.
func TestInjectedErrorOfSNSHasItsStatus(t *testing.T) {
	s := inProcess(t, nil)
	for status, codes := range map[int][]string{
		400: {snsv1.ErrCodeInvalidParameterException, snsv1.ErrCodeKMSThrottlingException},
		403: {
			snsv1.ErrCodeAuthorizationErrorException, snsv1.ErrCodeFilterPolicyLimitExceededException, snsv1.ErrCodeInvalidSecurityException,
			snsv1.ErrCodeKMSOptInRequired, snsv1.ErrCodeReplayLimitExceededException, snsv1.ErrCodeSubscriptionLimitExceededException,
			snsv1.ErrCodeTopicLimitExceededException,
		},
		404: {snsv1.ErrCodeNotFoundException, snsv1.ErrCodeResourceNotFoundException},
		429: {snsv1.ErrCodeThrottledException},
	} {
		for _, code := range codes {
			t.Run(code, func(t *testing.T) {
				s.fail(1, "PublishBatch", memsqstest.Code(code))
				require.Equal(t, status, statusOf(t, publishBatchV2(t, s)))
				s.fail(1, "SendMessageBatch", memsqstest.Code(code))
				require.Equal(t, 400, statusOf(t, sendBatchV2(t, s)), "SQS keeps its own status")
			})
		}
	}
}

func TestSDKv1RetriesATemporaryError(t *testing.T) {
	for name, failure := range map[string]error{
		"throttled":  &snstypes.ThrottledException{},
		"status 500": responseV1(500, "Odd"),
		"cut off":    awserr.New(request.ErrCodeSerialization, "oops", io.ErrUnexpectedEOF),
	} {
		t.Run(name, func(t *testing.T) {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			s := site{q, memsqstest.HTTPClient(t, q), "http://localhost", q.Fail}
			client := snsv1.New(s.sessionV1(), &aws.Config{MaxRetries: new(1), SleepDelay: func(time.Duration) {}})
			q.Fail(1, "ListTopics", failure)
			_, err := client.ListTopics(&snsv1.ListTopicsInput{})
			require.NoError(t, err)
			q.CheckWarnings() // the failure has occurred
		})
	}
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
