package pubsub

import (
	"context"
	"sync/atomic"

	"github.com/memsqs/memsqs"
)

// Discard is a DeadLetterQueue for a [Consumer] that drops failed messages instead of keeping them.
// For example, this Consumer tries a message three times, and then gives up:
//
//	pubsub.Consumer{Queue: queue, Handler: handle, DeadLetterQueue: pubsub.Discard, MaxReceiveCount: 3}
//
// A message is discarded whenever it would otherwise become a dead letter: after a [Permanent]
// error, when its last attempt fails or is interrupted by a shutdown, or when it would expire
// before its next attempt. The Consumer logs an error with the message's id and the reason, calls
// the hook DeadLettered, and then deletes the message. If the delete keeps failing until the
// visibility timeout ends, the message comes back and gets another attempt.
//
// The Consumer checks its MaxReceiveCount only when an attempt has failed, so that setting does not
// stop a message that kills the process. To drop such a message too, let the handler check the
// number of the attempt first, as the recipe [Give up without a dead-letter queue] does. The
// message's ReceiveCount is not that number, because a dead letter keeps the count from its first
// queue.
//
// Discard works with every queue, including FIFO queues and Amazon SQS. The queue can have a
// dead-letter queue and a MaxReceiveCount of its own. A message goes to that dead-letter queue only
// if it reaches the queue's limit before the Consumer's limit.
//
// Discard is a [Sender], so you can wrap it, for example to discard only some kinds of messages.
// The wrapper must pass on its context. Discard accepts only the dead letters of a Consumer. It
// refuses any other send, such as that of a [Publisher], with [memsqs.ErrInvalidParameterValue],
// because nothing would log the loss.
//
// [Give up without a dead-letter queue]: https://github.com/memsqs/memsqs/blob/main/docs/recipes.md#give-up-without-a-dead-letter-queue
const Discard = discard(0)

// discard is the type of Discard. It is a number so that Discard can be a constant.
type discard int

// discardedKey is the context key of the *atomic.Bool that Discard sets when it accepts a message.
type discardedKey struct{}

// allowDiscard returns a context with which Discard accepts messages, and a flag that Discard sets
// when it accepts one. A context is used because it reaches Discard even through a wrapper that has
// no Unwrap method.
func allowDiscard(ctx context.Context) (context.Context, *atomic.Bool) {
	discarded := new(atomic.Bool)
	return context.WithValue(ctx, discardedKey{}, discarded), discarded
}

// Send implements [Sender].
func (discard) Send(ctx context.Context, _ memsqs.SendInput) (memsqs.SendResult, error) {
	if ctx == nil {
		return memsqs.SendResult{}, refuse(memsqs.ErrInvalidParameterValue, "the context is nil")
	}
	discarded, ok := ctx.Value(discardedKey{}).(*atomic.Bool)
	if !ok {
		return memsqs.SendResult{}, refuse(memsqs.ErrInvalidParameterValue,
			"pubsub.Discard works only as the DeadLetterQueue of a Consumer, and a wrapper must pass on its context")
	}
	discarded.Store(true)
	return memsqs.SendResult{}, nil
}

// SendBatch implements [Sender].
func (d discard) SendBatch(ctx context.Context, in []memsqs.SendInput) ([]memsqs.SendResult, error) {
	if _, err := d.Send(ctx, memsqs.SendInput{}); err != nil {
		return nil, err
	}
	return make([]memsqs.SendResult, len(in)), nil
}

// discards reports whether the queue is Discard, or a wrapper that unwraps to it.
func (d Description) discards() bool {
	for range layers[discard](d.queue) {
		return true
	}
	return false
}
