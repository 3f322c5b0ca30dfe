package awssqs

import (
	"context"
	"errors"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/smithy-go"
)

// callerRetriesKey is the context key with which package pubsub says that it retries a receive
// itself. It must see each try, or the SDK would hide a timeout that cuts long polls.
//
// Package pubsub declares the same unnamed type. The two modules can be upgraded separately, so
// they share no internal package.
type callerRetriesKey = struct{ MemsqsCallerRetries struct{} }

// receive calls ReceiveMessage. It leaves the retries to the caller if ctx asks for that.
func (q *Queue) receive(ctx context.Context, in *sqs.ReceiveMessageInput) (out *sqs.ReceiveMessageOutput, stubbed bool, err error) {
	if ctx.Value(callerRetriesKey{}) == nil {
		return ask(ctx, q, q.client.ReceiveMessage, in, sendZeros)
	}
	r := &receiveRetryer{queue: q}
	out, stubbed, err = ask(ctx, q, q.client.ReceiveMessage, in, sendZeros, r.install)
	if err != nil && r.skipped {
		err = skippedRetryError{err, r.MaxAttempts()}
	}
	return out, stubbed, err
}

// A receiveRetryer is the retryer of one receive. It skips the retries that the caller can make
// itself. The client's retryer decides everything else, such as the rate in adaptive mode.
type receiveRetryer struct {
	aws.RetryerV2
	queue   *Queue
	skipped bool // the client's retryer has accepted an error that goes to the caller instead
}

// install is the option of a call that puts r in front of the client's retryer.
func (r *receiveRetryer) install(o *sqs.Options) {
	// The SDK has no other way to turn any Retryer into a RetryerV2.
	r.RetryerV2 = retry.AddWithMaxAttempts(o.Retryer, o.Retryer.MaxAttempts()).(aws.RetryerV2)
	o.Retryer = r
}

// IsErrorRetryable allows only the retries that the caller cannot replace. They all follow a
// refusal, so none hides a poll that is still under way.
func (r *receiveRetryer) IsErrorRetryable(err error) bool {
	if !r.RetryerV2.IsErrorRetryable(err) {
		return false
	}
	if api, ok := errors.AsType[smithy.APIError](err); ok {
		endsRun := r.queue.sentinels(api) != nil // a custom retryer can wait for a new queue
		if endsRun || isClockSkew(err) {
			return true
		}
	}
	r.skipped = true
	return false
}

// isClockSkew reports whether the SDK has marked a refusal as the effect of a wrong clock. Older
// versions of the SDK correct the time of their signatures only in a retry.
func isClockSkew(refusal error) bool { return retry.RetryableError{}.IsErrorRetryable(refusal).Bool() }

// A skippedRetryError is an error that the client would have hidden by trying again.
type skippedRetryError struct {
	error
	tries int
}

func (e skippedRetryError) Unwrap() error { return e.error }

// ClientTries returns how many tries the client makes at most, or zero if it has no limit. Package
// pubsub uses it to tell a passing error from an outage.
func (e skippedRetryError) ClientTries() int { return e.tries }
