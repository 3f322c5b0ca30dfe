package fault

import (
	"errors"
	"net/http"
	"strings"

	"github.com/memsqs/memsqs"
)

// This file reads the errors of the AWS SDKs that tests inject. It knows those errors by their
// methods, because the root module does not depend on an SDK.

// A codedError is a [Code], or an error of the SDK v2 that stands for a response of AWS.
type codedError interface {
	error
	ErrorCode() string
}

// An errorV1 is an error of the SDK v1, such as a result of awserr.New.
type errorV1 interface {
	error
	Code() string
	Message() string
	OrigErr() error
}

// defaultMessage is the message of an injected failure that has none.
const defaultMessage = "The test makes this call fail."

// Describe returns the AWS error code and the message of an injected failure, which may wrap the
// error that has them. It returns false for a failure of the transport, which has no such code.
func Describe(failure error) (code, message string, ok bool) {
	code, message, found := findCode(failure)
	_, isIncomplete := errors.AsType[incompleteError](failure)
	switch {
	case found == nil:
		return "", "", false
	case message != "":
		return code, message, true
	case !isIncomplete && failure.Error() != orZero(found.Error): // the test has put its text into a wrapper
		return code, failure.Error(), true
	}
	return code, defaultMessage, true
}

// findCode searches the tree of failure for an error that has an AWS error code. It returns that
// code, the error's message if it has one, and the error itself, which is nil if there is none.
func findCode(failure error) (code, message string, found error) {
	if e, ok := errors.AsType[codedError](failure); ok {
		if e, ok := e.(interface{ ErrorMessage() string }); ok {
			message = orZero(e.ErrorMessage)
		}
		return orZero(e.ErrorCode), message, e
	}
	// The SDK v1 has the code RequestError for a failure of its transport. AWS never sends it.
	if e, ok := errors.AsType[errorV1](failure); ok && orZero(e.Code) != "" && e.Code() != "RequestError" {
		return e.Code(), orZero(e.Message), e
	}
	return "", "", nil
}

// withMeaning wraps an error of an SDK, so that callers of a queue's methods treat it like the same
// error from package awssqs. A temporary error needs no wrapper, because callers treat every unknown
// error as temporary.
func withMeaning(failure error) error {
	code, message, ok := Describe(failure)
	if !ok || isTemporary(failure, Code(code)) {
		return failure
	}
	typed := typedError{error: failure, code: Code(code), meaning: Code(code).Unwrap()}
	_, isQueueError := errors.AsType[*memsqs.Error](failure)
	if sentinel := sentinelOfMessage(typed.code, message); sentinel != nil {
		typed.meaning = &memsqs.Error{Code: sentinel, Detail: message}
	} else if isQueueError || OnDemand(failure) {
		return failure // it has its meaning already
	}
	if v1, ok := failure.(errorV1); ok {
		return typedErrorV1{v1, typed}
	}
	return typed
}

// isTemporary reports whether a retry may succeed after a failure with the given code. As in package
// awssqs, the HTTP status matters only if the code does not decide.
func isTemporary(failure error, code Code) bool {
	if code.isKnown() {
		return code.isTemporary()
	}
	if _, ok := TemporaryStatusV1(failure); ok {
		return true
	}
	var v2 interface{ HTTPStatusCode() int }
	return errors.As(failure, &v2) && isTemporaryStatus(orZero(v2.HTTPStatusCode))
}

// TemporaryStatusV1 reports whether failure is an error of the SDK v1 that is temporary although its
// code is unknown. If so, it returns the HTTP status with which a server can tell that to its client.
func TemporaryStatusV1(failure error) (status int, ok bool) {
	code, _, found := findCode(failure)
	v1, ok := found.(errorV1)
	if !ok || Code(code).isKnown() {
		return 0, false
	}
	if typed, ok := v1.(typedErrorV1); ok {
		v1 = typed.errorV1 // the wrapper hides the status
	}
	if e, ok := v1.(interface{ StatusCode() int }); ok {
		status = orZero(e.StatusCode)
	}
	// The SDK itself makes up these codes, when it cannot read a response to its end.
	isCutOff := (code == "SerializationError" || code == "ReadError") && v1.OrigErr() != nil
	switch {
	case isTemporaryStatus(status):
		return status, true
	case status == http.StatusRequestEntityTooLarge:
		// SQS refuses a large request with plain text, which the SDK cannot read either. As in
		// package awssqs, this is the only status that is a refusal without an error code.
		return 0, false
	case isCutOff || code == "ResponseTimeout":
		return http.StatusInternalServerError, true
	}
	return 0, false
}

func isTemporaryStatus(status int) bool {
	return status >= http.StatusInternalServerError || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests
}

// sentinelOfMessage returns the error of package memsqs for a receipt handle that SQS has refused,
// if only the message tells the reason (rules 7.11, 8.5 and 11.5). Otherwise it returns nil.
func sentinelOfMessage(code Code, message string) error {
	switch {
	case code.name() != "InvalidParameterValue" && code.name() != "ReceiptHandleIsInvalid":
		return nil
	case strings.Contains(message, "receipt handle has expired"):
		return memsqs.ErrReceiptHandleExpired
	case strings.Contains(message, "not available for visibility timeout change"):
		return memsqs.ErrMessageGone
	}
	return nil
}

// A typedError wraps an error of an SDK. With [errors.Is], it matches that error, the error's Code,
// and its meaning.
type typedError struct {
	error
	code    Code
	meaning error // the error that package awssqs would return
}

func (e typedError) Unwrap() []error      { return []error{e.error, e.meaning} }
func (e typedError) Is(target error) bool { return target == e.code }

// A typedErrorV1 is a typedError that still is an awserr.Error, because programs of the SDK v1 test
// for that with a type assertion.
type typedErrorV1 struct {
	errorV1
	typed typedError
}

func (e typedErrorV1) Unwrap() error { return e.typed }
