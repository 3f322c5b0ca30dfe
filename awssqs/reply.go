package awssqs

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/memsqs/memsqs"
)

// The SDK treats every 2xx status as a success, even if the body is empty or is a proxy's HTML
// page, and it allows any field of a result to be missing. So this package checks each reply
// itself:
//
//   - A success needs status 200 and a body that SQS could have sent. Each method then checks that
//     the result has the fields that it needs.
//   - A refusal needs an error code, or status 413 for a send.
//
// Any other reply results in an unconfirmedError.
//
// These rules apply only to HTTP replies. If the client's middleware answers a call without sending
// a request, we assume that it is a test stub. A stub's output can be empty, and a call or batch
// entry succeeds unless the stub reports it as failed.

// An unconfirmedError reports a reply that confirms neither a success nor a refusal. The call may
// have taken effect, just as if the reply had been lost.
type unconfirmedError struct {
	queue   string
	problem string
	cause   error // the SDK's error, or nil
}

func (e *unconfirmedError) Error() string {
	s := "awssqs: queue " + e.queue + ": the reply does not confirm the call: " + e.problem
	if e.cause != nil {
		s += ": " + e.cause.Error()
	}
	return s
}

func (e *unconfirmedError) Unwrap() error { return e.cause }

// Retryable tells package pubsub that the call may succeed later.
func (e *unconfirmedError) Retryable() bool { return true }

func (q *Queue) unconfirmed(format string, args ...any) error {
	return &unconfirmedError{queue: q.Name(), problem: fmt.Sprintf(format, args...)}
}

// An operation is a method of a [*sqs.Client].
type operation[In, Out any] = func(context.Context, *In, ...func(*sqs.Options)) (*Out, error)

// ask calls an SQS operation that has a result, and checks the reply. The result stubbed is true if
// no HTTP request was made. If the call has succeeded, that means that a test stub has answered.
func ask[In, Out any](ctx context.Context, q *Queue, op operation[In, Out], in *In, options ...func(*sqs.Options)) (out *Out, stubbed bool, err error) {
	var r reply
	out, err = op(ctx, in, append(options, r.record)...)
	return out, !r.requested, q.judge(&r, r.isObject(), err)
}

// tell calls an SQS operation that has no result, and checks the reply.
func tell[In, Out any](ctx context.Context, q *Queue, op operation[In, Out], in *In) error {
	var r reply
	_, err := op(ctx, in, r.record)
	return q.judge(&r, r.isBlank(), err)
}

// judge returns the error that the Queue reports for a call, given the reply r and the SDK's error
// err. bodyFits says whether the body looks like a successful reply to the operation.
func (q *Queue) judge(r *reply, bodyFits bool, err error) error {
	switch {
	case r.status == 0: // there was no reply, or a test stub has answered
		return q.wrap(err)
	case err == nil && r.status == http.StatusOK && bodyFits:
		return nil
	case err == nil || lacksCode(err):
		return &unconfirmedError{q.Name(), fmt.Sprintf("status %d, %q", r.status, r.excerpt()), err}
	}
	return q.wrap(err)
}

// lacksCode reports whether the SDK has found no error code in a reply.
func lacksCode(err error) bool {
	if api, ok := errors.AsType[smithy.APIError](err); ok {
		return api.ErrorCode() == "UnknownError"
	}
	_, unreadable := errors.AsType[*smithy.DeserializationError](err)
	return unreadable
}

// A reply records the HTTP response to the latest attempt of a call.
type reply struct {
	requested bool // the call has reached the HTTP client
	status    int
	start     []byte // the first bytes of the body, without surrounding white space
}

// maxStart is how many bytes of the body a reply keeps, to check them and to quote them in errors.
const maxStart = 200

// beforeMessages matches a text that precedes the messages in the reply to a receive. The SDK speaks
// only the JSON protocol, but an old server can answer in the Query protocol, with XML or JSON.
var beforeMessages = regexp.MustCompile(`"Messages"|ReceiveMessageRes(ponse|ult)`)

// excerpt returns the start of the body, for the text of an error. It ends before any received
// messages, because their contents must not reach a log.
func (r *reply) excerpt() []byte {
	if found := beforeMessages.FindIndex(r.start); found != nil {
		return r.start[:found[1]]
	}
	return r.start
}

// isObject reports whether the body starts like a JSON object. The SDK checks the rest of the body.
func (r *reply) isObject() bool { return bytes.HasPrefix(r.start, []byte("{")) }

// isBlank reports whether the body is a valid reply to an operation that has no result. The SDK
// does not read the body of such a reply, so this is the only check. An empty body is valid,
// because some servers, such as ElasticMQ, send one.
func (r *reply) isBlank() bool {
	namesError := bytes.Contains(r.start, []byte(`"__type"`))
	return len(r.start) == 0 || string(r.start) == "null" || r.isObject() && !namesError
}

// record is an option for one SDK call. It adds the middleware that fills in r.
func (r *reply) record(o *sqs.Options) {
	o.APIOptions = append(o.APIOptions, func(stack *middleware.Stack) error {
		return stack.Deserialize.Add(middleware.DeserializeMiddlewareFunc("memsqs:reply", r.peek), middleware.After)
	})
}

func (r *reply) peek(ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler) (middleware.DeserializeOutput, middleware.Metadata, error) {
	*r = reply{requested: true}
	out, metadata, err := next.HandleDeserialize(ctx, in)
	response, ok := out.RawResponse.(*smithyhttp.Response)
	if err != nil || !ok || response.Body == nil {
		return out, metadata, err
	}
	body := bufio.NewReaderSize(response.Body, maxStart)
	start, _ := body.Peek(maxStart) // after a read error, use the bytes that did arrive
	r.status = response.StatusCode
	r.start = bytes.Clone(bytes.TrimSpace(start))
	response.Body = readCloser{body, response.Body}
	return out, metadata, nil
}

type readCloser struct {
	io.Reader
	io.Closer
}

// dropEntriesWithoutID is an option for a call of SendMessageBatch. It removes successful entries
// that have no Id from the result, because the SDK panics when it verifies the checksum of such an
// entry.
func dropEntriesWithoutID(o *sqs.Options) {
	drop := func(ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler) (middleware.InitializeOutput, middleware.Metadata, error) {
		out, metadata, err := next.HandleInitialize(ctx, in)
		if result, ok := out.Result.(*sqs.SendMessageBatchOutput); ok && err == nil {
			result.Successful = slices.DeleteFunc(result.Successful, func(e types.SendMessageBatchResultEntry) bool { return e.Id == nil })
		}
		return out, metadata, err
	}
	o.APIOptions = append(o.APIOptions, func(stack *middleware.Stack) error {
		return stack.Initialize.Add(middleware.InitializeMiddlewareFunc("memsqs:ids", drop), middleware.After)
	})
}

// entryID returns the id of the batch entry with the given index.
func entryID(index int) string { return strconv.Itoa(index) }

// batchError returns the error for a batch of n entries, or nil if the reply confirms that all of
// them have succeeded. It ignores results whose ids were not in the request.
func (q *Queue) batchError(n int, succeeded map[string]bool, failed []types.BatchResultErrorEntry, stubbed bool) error {
	errs := make(map[int]error)
	answered := false
	for i := range n {
		id := entryID(i)
		at := slices.IndexFunc(failed, func(e types.BatchResultErrorEntry) bool { return aws.ToString(e.Id) == id })
		switch {
		case at < 0 && !succeeded[id] && !stubbed:
			errs[i] = q.unconfirmed("it has no result for entry %d", i)
			continue
		case at < 0:
		case succeeded[id] && !stubbed:
			errs[i] = q.unconfirmed("it says that entry %d has both succeeded and failed", i)
		default:
			errs[i] = q.entryError(failed[at], stubbed)
		}
		answered = true
	}
	switch {
	case len(errs) == 0:
		return nil
	case !answered:
		return q.unconfirmed("it has no result for any entry")
	}
	return &memsqs.BatchError{Failed: errs}
}

func (q *Queue) entryError(entry types.BatchResultErrorEntry, stubbed bool) error {
	code, message := aws.ToString(entry.Code), aws.ToString(entry.Message)
	if code == "" && !stubbed {
		return q.unconfirmed("entry %s has failed without an error code: %q", *entry.Id, message)
	}
	fault := smithy.FaultServer
	if entry.SenderFault {
		fault = smithy.FaultClient
	}
	return q.wrap(&smithy.GenericAPIError{Code: code, Message: message, Fault: fault})
}

// errorOfEntry returns the error of one entry of a batch call that has returned err. If the whole
// call has failed, each entry's error is err.
func errorOfEntry(err error, index int) error {
	if batch, partly := err.(*memsqs.BatchError); partly {
		return batch.Failed[index]
	}
	return err
}
