package pubsub

import (
	"slices"
	"time"

	"github.com/memsqs/memsqs"
)

// deleteLater deletes a message that has been handled, or is safe in the dead-letter queue.
func (l *lease) deleteLater() {
	l.settling = true
	l.run.deletes.queue = append(l.run.deletes.queue, l)
	l.enter(deleting)
}

// releaseLater gives a message back, as l.failure says.
func (l *lease) releaseLater() {
	l.state, l.settling = releasing, false
	l.changeLater()
}

// changeLater renews the lease or releases the message. If a change is under way, its answer leads
// to the next one. Otherwise a renewal could reach the queue after the release.
func (l *lease) changeLater() {
	if !l.changing {
		l.changing = true
		l.run.changes.queue = append(l.run.changes.queue, l)
	}
	l.schedule()
}

// setSettling says whether a call is under way whose answer decides about the message.
func (l *lease) setSettling(settling bool) {
	if l.settling != settling {
		l.settling = settling
		l.schedule()
	}
}

// delete is the call that deletes messages.
func (r *run) delete(batch []*lease, _ instant) error {
	handles := make([]string, len(batch))
	for i, l := range batch {
		handles[i] = l.ReceiptHandle
		l.setSettling(true)
	}
	limit := r.callTime()
	r.unlock()
	errs, trouble := callBatch(r, limit, handles, r.Queue.DeleteBatch)
	r.lock()
	for i, l := range batch {
		l.deleted(errs[i])
	}
	return trouble
}

// deleted applies the answer to a delete.
func (l *lease) deleted(err error) {
	switch r := l.run; {
	case l.state == over:
	case err == nil:
		l.end(0)
		if r.Hooks.Deleted != nil {
			r.report(func() { r.Hooks.Deleted(*l.Message) })
		}
	case err == errTryAgain:
		l.setSettling(false)
		r.deletes.queue = append(r.deletes.queue, l)
	default:
		l.lose(err)
	}
}

// change is the call that renews leases and releases messages.
func (r *run) change(batch []*lease, began instant) error {
	// After the deadline, a change could affect another receiver.
	batch = slices.DeleteFunc(batch, func(l *lease) bool { return began >= l.deadline })
	changes := make([]memsqs.VisibilityChange, len(batch))
	for i, l := range batch {
		c := memsqs.VisibilityChange{ReceiptHandle: l.ReceiptHandle, Timeout: r.leases.length}
		if l.state == releasing {
			c.Timeout, c.Failure = l.failure.after, memsqs.Failure{Error: l.failure.reason, MaxAttempts: l.outlook.attempts}
			l.setSettling(true)
		}
		c.Timeout = max(0, min(c.Timeout, l.limit.sub(began)))
		changes[i] = c
	}
	// A call that hangs must leave time for another one.
	limit := min(r.callTime(), max(r.changes.deadline(batch, began).sub(began)/2, time.Second))
	r.unlock()
	errs, trouble := callBatch(r, limit, changes, r.Queue.ChangeVisibilityBatch)
	now := r.lock()
	for i, l := range batch {
		l.changed(changes[i], errs[i], began, now)
	}
	return trouble
}

// changed applies the answer to a change.
func (l *lease) changed(c memsqs.VisibilityChange, err error, began, now instant) {
	r, end := l.run, began.add(c.Timeout)
	l.changing = false
	switch {
	case l.state == over:
	case err == nil && c.Failure != (memsqs.Failure{}):
		l.end(now.add(c.Timeout))
		if r.Hooks.Released != nil {
			r.report(func() { r.Hooks.Released(*l.Message, c.Timeout) })
		}
	case err == nil:
		l.deadline, l.length = end, max(l.length, c.Timeout)
	case err == errTryAgain:
		l.deadline = earliest(l.deadline, end) // the change may have taken effect
	case l.state == deleting || l.state == deadLettering:
		l.limit = l.deadline // our own call may have removed the message
	default:
		l.lose(err)
	}
	if l.state == releasing {
		l.releaseLater()
	} else if err == errTryAgain && l.state != over && !l.abandoned() {
		l.changeLater()
	}
	l.schedule()
}
