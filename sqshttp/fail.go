package sqshttp

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/fault"
	"github.com/memsqs/memsqs/internal/query"
)

// Fail makes the next n calls of an operation fail, for all clients and queues. Use it in tests:
//
//	server.Fail(2, "SendMessage", &types.RequestThrottled{})
//
// An empty operation means all operations. If n is negative, calls fail until you call stop. To
// make the calls of only one queue fail, use memsqstest.Queue.Fail.
//
// The failure can be any error:
//
//   - An error of either AWS SDK, or a failure of package memsqstest, reaches the client as if it
//     came from SQS, with its code and its message. With memsqstest.NoAnswer, the call waits until
//     its client disconnects, or until [Server.Reset]. FIFO queues ignore Duplicate and Reorder.
//   - In a batch operation, a [*memsqs.BatchError] fails only the entries that it lists.
//   - [Server.Do] returns any other error unchanged. A client on the network gets status 503.
//   - A nil failure lets n calls, or n batch entries, succeed before the failures that you add
//     afterwards apply. Use it to fail only the second call, for example.
//
// Fail panics if the operation is unknown, or if the failure's Unwrap method panics.
func (s *Server) Fail(n int, operation string, failure error) (stop func()) {
	return mustPlan(s.addRule(fault.Rule{Operation: operation, Failure: failure, Count: n, Share: 1}))
}

// addRule adds a rule to the server's plan, and logs a warning if one of the queues will ignore it.
func (s *Server) addRule(r fault.Rule) (stop func(), err error) {
	stop, err = s.plan.Add(r)
	if err != nil {
		return nil, err
	}
	if warning := r.FIFOWarning(); warning != "" && slices.ContainsFunc(s.Queues(), memsqs.AnyQueue.FIFO) {
		s.opts.Logger.Warn(warning)
	}
	return stop, nil
}

// FailRandomly makes a random share of the calls of an operation fail, until you call stop. An
// empty operation means all operations. The same seed makes the same calls fail. See [Server.Fail]
// for the kinds of failure.
//
// FailRandomly panics if the operation is unknown, if share is not between 0 and 1, or if failure
// is nil.
func (s *Server) FailRandomly(seed uint64, share float64, operation string, failure error) (stop func()) {
	return mustPlan(s.plan.AddRandom(seed, share, operation, failure))
}

// mustPlan returns the stop function of a rule that was just added to a fault.Plan. It panics if
// err says that the plan refused the rule.
func mustPlan(stop func(), err error) func() {
	if err != nil {
		panic("sqshttp: " + err.Error())
	}
	return stop
}

// failFor injects the failure that a request to /_memsqs/fail describes in its query parameters.
func (s *Server) failFor(query url.Values) error {
	r := fault.Rule{Operation: query.Get("operation"), Failure: fault.Named(query.Get("error")), Count: -1, Share: 1}
	var err error
	parse := func(name, want string, set func(value string) error) {
		if value := query.Get(name); value != "" && set(value) != nil && err == nil {
			err = fmt.Errorf("%s is %q; it must be %s", name, value, want)
		}
	}
	parse("count", "a positive number", func(value string) (err error) {
		r.Count, err = strconv.Atoi(value)
		if r.Count < 1 {
			return strconv.ErrRange
		}
		return err
	})
	pass := fault.Rule{Operation: r.Operation, Share: 1}
	parse("pass", "0 or a positive number", func(value string) (err error) {
		pass.Count, err = strconv.Atoi(value)
		if pass.Count < 0 {
			return strconv.ErrRange
		}
		return err
	})
	parse("share", "a number from 0 to 1", func(value string) (err error) {
		r.Share, err = strconv.ParseFloat(value, 64)
		return err
	})
	parse("seed", "a positive number", func(value string) (err error) {
		r.Seed, err = strconv.ParseUint(value, 10, 64)
		return err
	})
	parse("delay", "a duration, as in 2s", func(value string) error {
		d, err := time.ParseDuration(value)
		r.Failure = fault.Slow(d)
		return err
	})
	if err == nil && r.Failure == fault.Code("") {
		err = errors.New("error is missing; it must be the code of an error of SQS, as in RequestThrottled")
	}
	if err != nil {
		return err
	}
	stop, err := s.plan.Add(pass)
	if err != nil {
		return err
	}
	if _, err := s.addRule(r); err != nil {
		stop()
		return err
	}
	return nil
}

// injectedError converts a failure that a test has injected into the error response with the same
// code and message. If err has no AWS error code, injectedError returns it unchanged.
func (c *call) injectedError(err error) error {
	code, message, ok := fault.Describe(err)
	if !ok {
		return err
	}
	kind := *errorCodeOf(code)
	if c.service == "sns" {
		kind = errorCode{code: code, status: kind.status} // SNS does not have the older names of SQS
		if kind.status == http.StatusBadRequest {
			kind.status = query.SNSStatus(code)
		}
	}
	if status, ok := fault.TemporaryStatusV1(err); ok {
		kind.status = status
	}
	return &apiError{errorCode: &kind, message: message, cause: err}
}

// errorCodeOf returns the SQS error that has the given name in either protocol. It makes one up for
// an unknown name.
func errorCodeOf(code string) *errorCode {
	for _, known := range []*errorCode{
		batchEntryIDsNotDistinct, batchRequestTooLong, emptyBatchRequest, invalidAttributeName, invalidAttributeValue, invalidBatchEntryID,
		invalidMessageContents, overLimit, purgeQueueInProgress, queueDeletedRecently, queueDoesNotExist, queueNameExists, receiptHandleIsInvalid,
		requestThrottled, resourceNotFound, tooManyEntries, unsupportedOperation, accessDenied, invalidParameterValue, missingParameter, unavailable,
	} {
		if strings.HasSuffix(known.name, "#"+code) || known.code == code {
			return known
		}
	}
	status := http.StatusBadRequest
	if strings.HasPrefix(code, "Internal") {
		status = http.StatusInternalServerError
	}
	return &errorCode{sqs + code, code, status}
}
