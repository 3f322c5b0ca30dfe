package pubsub

import (
	"context"
	"errors"
)

// callerRetriesKey is the context key that tells package awssqs to leave the retries of a receive
// to its caller. As part of the context, it passes through wrappers of the queue.
//
// Package awssqs declares the same unnamed type. The two modules can be upgraded separately, so
// they share no internal package.
type callerRetriesKey = struct{ MemsqsCallerRetries struct{} }

// withoutClientRetries returns a context for receives that return the error of each try. Otherwise
// the AWS SDK would repeat a poll that a timeout has cut, and a waitLimit could not learn of it.
func withoutClientRetries(ctx context.Context) context.Context {
	return context.WithValue(ctx, callerRetriesKey{}, true)
}

// maxClientTries bounds how long a client with very many tries can hide an outage.
const maxClientTries = 8

// clientWouldHide reports whether the queue's client would have answered err with another try.
// failures counts the failed receives in a row, including this one.
func clientWouldHide(err error, failures int) bool {
	skipped, ok := errors.AsType[interface {
		error
		ClientTries() int
	}](err)
	if !ok {
		return false
	}
	tries := skipped.ClientTries()
	unlimited := tries <= 0
	return failures < maxClientTries && (unlimited || failures < tries)
}
