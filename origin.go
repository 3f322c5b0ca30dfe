package memsqs

import (
	"context"
	"sync/atomic"
)

// An Origin is the received message from which a dead letter is made. It lets a dead letter pass
// through the Send of any wrapper, and still go back with [Queue.Redrive].
//
// Send moves the message, as [Queue.MoveToDeadLetterQueue] does, and returns its ID. If a wrapper
// has changed more than its attributes and TraceHeader, Send stores a copy with a new ID and a
// DeadLetterSource. The sender must then delete the original. SendBatch always stores a copy.
//
// An Origin has no effect if the two queues are of different kinds, or in different files.
type Origin struct {
	Queue   AnyQueue
	Message *Message

	movedTo atomic.Pointer[core] // because a wrapper can repeat a send, or send to several queues
}

// sourceOf returns the queue of o if messages can move between it and q, or else nil.
func (q *core) sourceOf(o *Origin) *core {
	if o == nil || o.Message == nil {
		return nil
	}
	if source := coreOf(o.Queue); source != nil && source.fifo == q.fifo && sameSyncers(source.config(), q.config()) {
		return source
	}
	return nil
}

// takeDeadLetter moves the original of in to q, unless q needs a copy.
func (q *core) takeDeadLetter(ctx context.Context, in *SendInput) (moved bool, err error) {
	o := in.DeadLetterOf
	if q.sourceOf(o) == nil || in.Body != o.Message.Body || in.GroupID != o.Message.GroupID || in.Delay != nil {
		return false, nil
	}
	if to := o.movedTo.Load(); to != nil {
		return to == q, nil
	}
	attributes := in.Attributes
	if attributes == nil {
		attributes = map[string]Attribute{} // nil would keep the old ones
	}
	if err := o.Queue.MoveToDeadLetterQueue(ctx, o.Message.ReceiptHandle, q.self, attributes); err != nil {
		return false, err
	}
	o.movedTo.Store(q)
	return true, nil
}
