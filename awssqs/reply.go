package awssqs

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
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

// The SDK takes each status 2xx for a success, even with an empty body or the page of a proxy, and
// lets each field of a result be missing. So this package counts only what a reply confirms:
//
//   - A success needs status 200 and a body that SQS could have sent. Each method then checks that
//     the result has the fields that it needs.
//   - A refusal needs an error code, or status 413 for a send.
//
// Any other reply gives an unconfirmedError.
//
// These rules are for replies over HTTP. If the client's middleware answers a call itself, it is a
// stub in a test. Its output can be empty, and everything that it does not fail has succeeded.

// An unconfirmedError is for a reply that confirms neither a success nor a refusal. As after a
// lost reply, the call may have taken effect.
type unconfirmedError struct {
	queue   string
	problem string
	cause   error // of the SDK, or nil
}

func (e *unconfirmedError) Error() string {
	s := "awssqs: queue " + e.queue + ": the reply does not confirm the call: " + e.problem
	if e.cause != nil {
		s += ": " + e.cause.Error()
	}
	return s
}

func (e *unconfirmedError) Unwrap() error { return e.cause }

// Retryable reports that the call may succeed later. Package pubsub asks.
func (e *unconfirmedError) Retryable() bool { return true }

func (q *Queue) unconfirmed(format string, args ...any) error {
	return &unconfirmedError{queue: q.Name(), problem: fmt.Sprintf(format, args...)}
}

// An operation is a method of a [*sqs.Client].
type operation[In, Out any] = func(context.Context, *In, ...func(*sqs.Options)) (*Out, error)

// ask calls an operation that has a result. stubbed is true if the client's middleware has answered.
func ask[In, Out any](ctx context.Context, q *Queue, op operation[In, Out], in *In, options ...func(*sqs.Options)) (out *Out, stubbed bool, err error) {
	var r reply
	out, err = op(ctx, in, append(options, r.record)...)
	return out, !r.requested, q.judge(&r, r.isObject(), err)
}

// tell calls an operation that has no result.
func tell[In, Out any](ctx context.Context, q *Queue, op operation[In, Out], in *In) error {
	var r reply
	_, err := op(ctx, in, r.record)
	return q.judge(&r, r.isBlank(), err)
}

// judge returns the error of a call, for which the SDK has returned err.
func (q *Queue) judge(r *reply, bodyFits bool, err error) error {
	switch {
	case r.status == 0: // there was no reply, or the client's middleware has answered
		return q.wrap(err)
	case err == nil && r.status == http.StatusOK && bodyFits:
		return nil
	case err == nil || lacksCode(err):
		return &unconfirmedError{q.Name(), fmt.Sprintf("status %d, %q", r.status, r.start), err}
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

// A reply is the HTTP response to the latest attempt of a call.
type reply struct {
	requested bool // the call has reached the HTTP client
	status    int
	start     []byte // of the body, without white space around it
}

// maxStart is how much of a body an error quotes.
const maxStart = 200

// isObject reports whether the body starts as a JSON object. The SDK checks the rest.
func (r *reply) isObject() bool { return bytes.HasPrefix(r.start, []byte("{")) }

// isBlank reports whether the body fits an operation without a result. The SDK does not read such a
// body. An empty one must do, because some servers, such as ElasticMQ, send no more.
func (r *reply) isBlank() bool {
	namesError := bytes.Contains(r.start, []byte(`"__type"`))
	return len(r.start) == 0 || string(r.start) == "null" || r.isObject() && !namesError
}

// record is the option of a call that fills r.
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
	start, _ := body.Peek(maxStart) // if the body breaks off, the bytes so far count
	r.status = response.StatusCode
	r.start = bytes.Clone(bytes.TrimSpace(start))
	response.Body = readCloser{body, response.Body}
	return out, metadata, nil
}

type readCloser struct {
	io.Reader
	io.Closer
}

// dropEntriesWithoutID is an option of SendMessageBatch. The SDK panics if it checks the checksum of
// such an entry.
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

// entryID returns the id of an entry of a batch.
func entryID(index int) string { return strconv.Itoa(index) }

// batchError returns the error of a batch of n entries, or nil if the reply confirms all of them. It
// ignores ids that the request did not have.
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

// errorOfEntry returns the error of one entry of a batch that has returned err.
func errorOfEntry(err error, index int) error {
	if batch, partly := err.(*memsqs.BatchError); partly {
		return batch.Failed[index]
	}
	return err
}
