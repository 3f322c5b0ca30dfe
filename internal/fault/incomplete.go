package fault

import (
	"cmp"
	"fmt"
)

// Tests that come from a mock inject incomplete errors of the SDKs, such as a nil pointer or a
// ResponseError without a response. Some methods of those errors panic.

// An incompleteError wraps an error whose Error method panics, and has a text in its place.
type incompleteError struct {
	failure error
	text    string
}

func (e incompleteError) Error() string { return e.text }
func (e incompleteError) Unwrap() error { return e.failure }

// withText wraps failure if its Error method panics. [Plan.Add] applies it to each failure, so that
// logs, servers and the program under test can read the text like any other.
func withText(failure error) error {
	if failure == nil || !panics(func() { _ = failure.Error() }) {
		return failure
	}
	code, message, _ := findCode(failure)
	text := cmp.Or(message, defaultMessage)
	if code != "" {
		text = code + ": " + text
	}
	return incompleteError{failure, text}
}

// checkUnwrap returns an error if failure is so incomplete that even errors.As panics.
func checkUnwrap(failure error) error {
	if panics(func() { OnDemand(failure) }) {
		return fmt.Errorf("the failure is a %T that panics when it is unwrapped; replace its nil pointer with a value", failure)
	}
	return nil
}

// orZero returns the result of a method of an SDK's error, or the zero value if the method panics.
func orZero[T string | int](method func() T) (result T) {
	panics(func() { result = method() })
	return result
}

// panics calls f, and reports whether it has panicked.
func panics(f func()) (panicked bool) {
	defer func() { panicked = recover() != nil }()
	f()
	return false
}
