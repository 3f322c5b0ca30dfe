package memsqstest

import (
	"context"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/fault"
	"github.com/memsqs/memsqs/memsqstest/internal/watch"
)

// watched gives a [Queue] the methods of a memsqs.Queue. It hides the other methods and the fields
// of a watch.Queue, which must not become public.
type watched struct {
	*failing
	watch *watch.Queue
}

type failing = fault.Queue // so that a Queue has no exported fields

// Send does what [memsqs.Queue.Send] does. Unlike [Queue.Put], it can fail on demand.
func (q *watched) Send(ctx context.Context, in memsqs.SendInput) (memsqs.SendResult, error) {
	return q.failing.Send(ctx, in)
}

// SendBatch does what [memsqs.Queue.SendBatch] does.
func (q *watched) SendBatch(ctx context.Context, in []memsqs.SendInput) ([]memsqs.SendResult, error) {
	return q.failing.SendBatch(ctx, in)
}

// Purge does what [memsqs.Queue.Purge] does.
func (q *watched) Purge(ctx context.Context) error { return q.failing.Purge(ctx) }

// Receive does what [memsqs.Queue.Receive] does. Outside a bubble, a long poll of an empty queue
// takes its whole wait time in real time.
func (q *watched) Receive(ctx context.Context, in memsqs.ReceiveInput) ([]memsqs.Message, error) {
	return q.watch.Receive(ctx, in)
}

// Delete does what [memsqs.Queue.Delete] does.
func (q *watched) Delete(ctx context.Context, receiptHandle string) error {
	return q.watch.Delete(ctx, receiptHandle)
}

// DeleteBatch does what [memsqs.Queue.DeleteBatch] does.
func (q *watched) DeleteBatch(ctx context.Context, receiptHandles []string) error {
	return q.watch.DeleteBatch(ctx, receiptHandles)
}

// ChangeVisibility does what [memsqs.Queue.ChangeVisibility] does.
func (q *watched) ChangeVisibility(ctx context.Context, receiptHandle string, timeout time.Duration) error {
	return q.watch.ChangeVisibility(ctx, receiptHandle, timeout)
}

// ChangeVisibilityBatch does what [memsqs.Queue.ChangeVisibilityBatch] does.
func (q *watched) ChangeVisibilityBatch(ctx context.Context, changes []memsqs.VisibilityChange) error {
	return q.watch.ChangeVisibilityBatch(ctx, changes)
}
