package fault

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/engine"
	"github.com/memsqs/memsqs/internal/option"
)

// This file has the failures Duplicate and Reorder, which change the messages that a receive
// returns. Both hold messages for the next receive; see held.go.
//
// They can do nothing to an empty receive, so their rules wait for messages. Like any other rule,
// such a rule gets its turn at the start of Count calls, and holds back later rules for only that
// long. But a turn merely adds to Rule.owed, and the next receive that has messages pays it.

// postponed is the result of decider.next for the turn of a rule that waits for messages.
const postponed Kind = "postponed"

// waitsForMessages reports whether r postpones its failure. A rule of [Plan.AddRandom] need not,
// because it is never used up, and its seed must decide which calls it changes.
func (r *Rule) waitsForMessages() bool {
	isRandom := r.Count < 0 && r.Share < 1
	return (r.Failure == Duplicate || r.Failure == Reorder) && !isRandom
}

// FIFOWarning returns a warning if r has no effect on a FIFO queue, and "" otherwise. A random rule
// gets none, because a test usually applies the same one to all its queues.
func (r Rule) FIFOWarning() string {
	if !r.waitsForMessages() {
		return ""
	}
	return fmt.Sprintf("a FIFO queue ignores the failure %v, because it delivers each message once and in order", r.Failure)
}

// holdsBack reports whether r is sure to take the next receive, so that later rules must wait.
func (r *Rule) holdsBack() bool {
	_, isSlow := r.Failure.(Slow)
	mayLeaveCall := isSlow || r.Failure == AbandonedPoll || r.Failure == Any || r.Share < 1
	applies := r.Operation == "ReceiveMessage" || r.Operation == ""
	return applies && r.Count != 0 && !mayLeaveCall
}

// waitingRules returns the rules that wait for messages, unless an earlier rule holds them back.
// They include rules that were added while the receive was waiting.
func (d *decider) waitingRules() (waiting []*Rule) {
	d.plan.mu.Lock()
	defer d.plan.mu.Unlock()
	for _, r := range d.rules() {
		if r.waitsForMessages() && (r.owed > 0 || r.holdsBack()) {
			waiting = append(waiting, r)
		}
		if r.holdsBack() {
			break
		}
	}
	return waiting
}

// claim takes one failure from a result of waitingRules. It returns false if another receive has
// taken the last one.
func (p *Plan) claim(r *Rule) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.owed > 0 {
		r.owed--
		return true
	}
	return r.holdsBack() && r.hits("ReceiveMessage") // the receive is older than the rule
}

// MissesDuplicate reports whether a [Duplicate] rule has had all its turns, although no receive has
// ever been duplicated.
func (p *Plan) MissesDuplicate() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	owes := func(r *Rule) bool { return r.Failure == Duplicate && r.Count == 0 && r.owed > 0 }
	return !p.duplicated && slices.ContainsFunc(p.rules, owes)
}

// canChange reports whether a [Duplicate] or [Reorder] can apply to the result of a receive.
func (q *Queue) canChange(msgs []memsqs.Message) bool { return len(msgs) > 0 && !q.FIFO() }

// applyWaitingRule applies the first waiting rule that can change msgs, and returns the result of
// the receive.
func (q *Queue) applyWaitingRule(ctx context.Context, deciders []decider, in memsqs.ReceiveInput, msgs []memsqs.Message) []memsqs.Message {
	for i := range deciders {
		d := &deciders[i]
		for _, r := range d.waitingRules() {
			isAlone := r.Failure == Reorder && len(msgs) == 1 && !q.hasLaterMessage(ctx)
			if !isAlone && d.plan.claim(r) {
				d.deliveryFailure = r.Failure.(Kind)
				return q.change(ctx, deciders, in, msgs)
			}
		}
	}
	return msgs
}

// change applies the [Duplicate] or [Reorder] that one of the deciders has picked, and returns the
// result of the receive. It logs the failure only if it has an effect.
func (q *Queue) change(ctx context.Context, deciders []decider, in memsqs.ReceiveInput, msgs []memsqs.Message) []memsqs.Message {
	d := deciders[slices.IndexFunc(deciders, decider.changesDelivery)]
	if d.plan.ended.Load() { // the receive has outlived the rule's test
		return msgs
	}
	owner := d.plan
	if d.belongsToServer() { // the effect of its rule ends with the newest test, if any
		owner = deciders[len(deciders)-1].plan
	}
	for _, plan := range plans(q) {
		plan.follow(&q.held)
	}
	if d.deliveryFailure == Duplicate {
		d.tell("ReceiveMessage", Duplicate)
		q.duplicate(deciders, owner, msgs)
		return msgs
	}

	later := msgs[1:]
	if len(later) == 0 {
		in.WaitTime = new(time.Duration)
		later, _ = q.anyQueue.Receive(ctx, in)
	}
	if len(later) == 0 {
		return msgs
	}
	d.tell("ReceiveMessage", Reorder)
	q.held.hold(msgs[0], owner)
	return later
}

// duplicate holds a copy of each message for the next receive. Each copy has its own receipt handle
// (rule 8.1). A message has only two, so they repeat if a server's rule duplicates a test's copy.
func (q *Queue) duplicate(deciders []decider, owner *Plan, msgs []memsqs.Message) {
	for _, m := range msgs {
		twin := engine.TwinHandle(q.anyQueue, m.ReceiptHandle)
		q.held.holdCopy(m, twin, owner)
	}
	for _, d := range deciders {
		d.plan.mu.Lock()
		d.plan.duplicated = true
		d.plan.mu.Unlock()
	}
}

// survivesDelete reports whether err, the result of a visibility change, only says that the other
// delivery of a duplicated message has been deleted. The change must succeed then, because on SQS a
// duplicate comes from a server that has missed the delete. So rule 7.11 does not apply.
func (q *Queue) survivesDelete(receiptHandle string, err error) bool {
	if !errors.Is(err, memsqs.ErrMessageGone) || OnDemand(err) {
		return false
	}
	// A test's Queue must also know the duplicates of its server, or it would see a failed heartbeat.
	holders := append(q.plan.followed(), &q.held)
	return slices.ContainsFunc(holders, func(h *holder) bool { return h.isLive(receiptHandle) })
}

// receiveHeld returns the held messages that a receive gets, if any. Their visibility timeout
// starts only now, because the program has not seen them before.
func (q *Queue) receiveHeld(in memsqs.ReceiveInput) (msgs []memsqs.Message) {
	for _, d := range q.held.take(max(in.MaxMessages, 1)) {
		timeout := *cmp.Or(in.VisibilityTimeout, q.Config().VisibilityTimeout, new(time.Duration))
		if d.isDuplicate() {
			d.InvisibleUntil = Now(q).Add(timeout)
			for _, o := range Observers(q) {
				o.Duplicated(d.Message)
			}
		} else if !q.restartTimeout(&d.Message, timeout) {
			continue
		}
		msgs = append(msgs, d.Message)
	}
	return msgs
}

// restartTimeout gives a reordered message a new visibility timeout. It returns false if the
// message is gone, or if another receive has taken it after its first timeout.
func (q *Queue) restartTimeout(m *memsqs.Message, timeout time.Duration) bool {
	now := Now(q)
	until := now.Add(timeout)
	isHidden := now.Before(m.InvisibleUntil)
	if isHidden && until.Equal(m.InvisibleUntil) {
		return true // no time has passed
	}
	for _, o := range Observers(q) {
		end := o.Restarting(m.ID)
		defer end()
	}
	err := q.anyQueue.ChangeVisibility(option.With(TestsOwn(), option.GiveBack(true)), m.ReceiptHandle, timeout)
	switch {
	case err == nil:
		m.InvisibleUntil = until
		return true
	case errors.Is(err, memsqs.ErrMessageGone), errors.Is(err, memsqs.ErrReceiptHandleExpired):
		return false
	}
	return isHidden // a timeout of 12 hours cannot be restarted, so the message keeps the rest
}

// StartPut tells p that the test is sending several messages one by one, until it calls end.
func (p *Plan) StartPut() (end func()) {
	done := make(chan struct{})
	p.putting.Store(&done)
	return func() {
		p.putting.CompareAndSwap(&done, nil)
		close(done)
	}
}

// hasLaterMessage reports whether another message is visible. A waiting receive gets the first
// message of a Put before the second is sent, so hasLaterMessage lets that Put finish.
func (q *Queue) hasLaterMessage(ctx context.Context) bool {
	for _, plan := range plans(q) {
		if done := plan.putting.Load(); done != nil {
			awaitPut(ctx, *done, q.Config().Limit)
		}
	}
	return q.Stats().Visible > 0
}

// awaitPut waits for up to a second until a Put is done. It gives up if a send waits for room in
// the limit, because that room may come only from the receive that is calling awaitPut.
func awaitPut(ctx context.Context, done <-chan struct{}, limit *memsqs.Limit) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for {
		select {
		case <-done:
			return
		case <-ctx.Done():
			return
		case <-time.After(time.Millisecond):
		}
		sendWaits := !limit.Fits(0, 0)
		if sendWaits {
			return
		}
	}
}
