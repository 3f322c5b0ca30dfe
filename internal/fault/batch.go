package fault

import (
	"context"
	"errors"
	"maps"
	"strings"
	"time"

	"github.com/memsqs/memsqs"
)

// This file injects failures into the entries of a batch.

// Batch performs a batch operation with n entries. The plan can fail the whole batch or individual
// entries. The callback gets the indexes of the entries that must take effect.
func (p *Plan) Batch(ctx context.Context, operation string, n int, note func(string, error), call func(indexes []int) error) error {
	deciders := p.deciders(ctx, note)
	return do(ctx, deciders, operation+"Batch", func(injected error) error {
		if partial, ok := errors.AsType[*memsqs.BatchError](injected); ok {
			return performUnlisted(n, injected, partial.Failed, call)
		}
		failed := make(map[int]error)
		var indexes []int
		var delay time.Duration // the longest delay of any entry
		for i := range n {
			by, slow, failure := nextEntry(deciders, operation)
			delay = max(delay, slow)
			if failure == NoAnswer { // all entries share one response, so the whole batch hangs
				return by.hang(ctx)
			}
			if failure == LostAnswer { // the entry takes effect, but is reported as failed
				failure = Code("InternalError")
				indexes = append(indexes, i)
			} else if failure == nil {
				indexes = append(indexes, i)
			}
			if failure != nil {
				failed[i] = failure
			}
		}
		if delay > 0 {
			if err := sleep(ctx, delay); err != nil {
				return err
			}
		}
		refused, err := perform(n, indexes, call)
		if err != nil {
			return err
		}
		maps.Copy(failed, refused)
		return batchError(failed)
	})
}

// nextEntry is like decider.next for one entry of a batch, but applies all deciders. It also
// returns the plan that makes the entry fail, if any.
func nextEntry(deciders []decider, operation string) (by *Plan, delay time.Duration, failure error) {
	// The loop copies each decider on purpose. A rule that lets this entry succeed is stored in
	// d.pass, and that value must not carry over to the next entry.
	for _, d := range deciders {
		slow, failure := d.next(operation)
		delay += slow
		if failure != nil {
			d.tell(operation, failure)
			return d.plan, delay, failure
		}
	}
	return nil, delay, nil
}

// isPartial reports whether a failure of an operation applies only to some entries of a batch.
func isPartial(operation string, failure error) bool {
	_, ok := errors.AsType[*memsqs.BatchError](failure)
	return ok && strings.HasSuffix(operation, "Batch")
}

// performUnlisted applies an injected error that is or wraps a BatchError with the listed entries.
// Such an error reports all other entries as successful, so those must take effect.
//
// If the injected error describes the result, performUnlisted returns that very value, so that
// errors.Is finds it.
func performUnlisted(n int, injected error, listed map[int]error, call func(indexes []int) error) error {
	var indexes []int
	for i := range n {
		if listed[i] == nil {
			indexes = append(indexes, i)
		}
	}
	refused, err := perform(n, indexes, call)
	if err != nil {
		return err
	}
	failed := make(map[int]error)
	for i, failure := range listed {
		if i >= 0 && i < n {
			failed[i] = failure
		}
	}
	allInBatch := len(failed) == len(listed)
	if allInBatch && len(refused) == 0 {
		return injected
	}
	maps.Copy(failed, refused)
	return batchError(failed)
}

// perform lets the given entries of a batch of n take effect. It returns the errors of the refused
// entries by their indexes in that batch, or an error if the whole call has failed.
func perform(n int, indexes []int, call func(indexes []int) error) (refused map[int]error, err error) {
	if n > 0 && len(indexes) == 0 { // the queue would refuse the call as an empty batch
		return nil, nil
	}
	err = call(indexes)
	partial, ok := errors.AsType[*memsqs.BatchError](err)
	if !ok {
		return nil, err
	}
	refused = make(map[int]error)
	for i, err := range partial.Failed {
		refused[indexes[i]] = err
	}
	return refused, nil
}

// batchError returns a BatchError with the failed entries, or nil if there are none.
func batchError(failed map[int]error) error {
	if len(failed) == 0 {
		return nil
	}
	return &memsqs.BatchError{Failed: failed}
}
