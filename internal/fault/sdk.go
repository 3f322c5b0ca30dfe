package fault

import (
	"errors"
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

// Describe returns the AWS error code and the message of an injected failure, which may wrap the
// error that has them. It returns false for a failure of the transport, which has no such code.
func Describe(failure error) (code, message string, ok bool) {
	code, message, found := findCode(failure)
	switch {
	case found == nil:
		return "", "", false
	case message != "":
		return code, message, true
	case failure.Error() != found.Error(): // the test has put its text into a wrapper
		return code, failure.Error(), true
	}
	return code, "The test makes this call fail.", true
}

// findCode searches the tree of failure for an error that has an AWS error code. It returns that
// code, the error's message if it has one, and the error itself, which is nil if there is none.
func findCode(failure error) (code, message string, found error) {
	if e, ok := errors.AsType[codedError](failure); ok {
		if e, ok := e.(interface{ ErrorMessage() string }); ok {
			message = e.ErrorMessage()
		}
		return e.ErrorCode(), message, e
	}
	// The SDK v1 has the code RequestError for a failure of its transport. AWS never sends it.
	if e, ok := errors.AsType[errorV1](failure); ok && e.Code() != "" && e.Code() != "RequestError" {
		return e.Code(), e.Message(), e
	}
	return "", "", nil
}

// withMeaning wraps an error of an SDK, so that callers of a queue's methods treat it like the same
// error from package awssqs. A temporary error needs no wrapper, because callers treat every unknown
// error as temporary.
func withMeaning(failure error) error {
	code, message, ok := Describe(failure)
	if !ok || Code(code).isTemporary() {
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
