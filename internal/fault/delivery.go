package fault

import (
	"context"
	"slices"
	"time"

	"github.com/memsqs/memsqs"
)

// This file has the failures Duplicate and Reorder, which change the messages that a receive
// returns.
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
	for _, d := range deciders {
		for _, r := range d.waitingRules() {
			isAlone := r.Failure == Reorder && len(msgs) == 1 && !q.hasLaterMessage(ctx)
			if !isAlone && d.plan.claim(r) {
				d.tell("ReceiveMessage", r.Failure)
				return q.change(ctx, deciders, r.Failure, in, msgs)
			}
		}
	}
	return msgs
}

// change applies a [Duplicate] or [Reorder] to msgs, and returns the result of the receive.
func (q *Queue) change(ctx context.Context, deciders []decider, failure error, in memsqs.ReceiveInput, msgs []memsqs.Message) []memsqs.Message {
	if failure == Reorder {
		return q.reorder(ctx, in, msgs)
	}
	for _, m := range msgs {
		m.ReceiveCount++
		q.addNext(m, true)
	}
	for _, d := range deciders {
		d.plan.mu.Lock()
		d.plan.duplicated = true
		d.plan.mu.Unlock()
	}
	return msgs
}

// reorder holds the first message back for the next receive, if there is a later one to return.
func (q *Queue) reorder(ctx context.Context, in memsqs.ReceiveInput, msgs []memsqs.Message) []memsqs.Message {
	later := msgs[1:]
	if len(later) == 0 {
		in.WaitTime = new(time.Duration)
		later, _ = q.anyQueue.Receive(ctx, in)
	}
	if len(later) == 0 {
		return msgs
	}
	q.addNext(msgs[0], false)
	return later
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
	for _, o := range Observers(q) {
		plan := o.Plan()
		if plan == nil {
			continue
		}
		if done := plan.putting.Load(); done != nil {
			select {
			case <-*done:
			case <-ctx.Done():
			case <-time.After(time.Second): // the Put may be waiting for room in a Limit
			}
		}
	}
	return q.Stats().Visible > 0
}

// A delivery is a message of a standard queue that is held for the next receive, because of a
// [Duplicate] or [Reorder] failure.
type delivery struct {
	memsqs.Message
	again bool          // true for a duplicate, false for a reordered message
	hide  time.Duration // the visibility timeout; delivering a duplicate restarts it
}

func (q *Queue) addNext(m memsqs.Message, again bool) {
	d := delivery{m, again, m.InvisibleUntil.Sub(Now(q))}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.next = append(q.next, d)
}

// takeNext removes and returns up to n of the messages that a [Duplicate] or [Reorder] failure has
// held for the next receive.
func (q *Queue) takeNext(n int) []memsqs.Message {
	q.mu.Lock()
	defer q.mu.Unlock()
	var msgs []memsqs.Message
	for len(q.next) > 0 && len(msgs) < n {
		d := q.next[0]
		now := Now(q)
		q.next = q.next[1:]
		if d.again {
			d.InvisibleUntil = now.Add(d.hide)
			for _, o := range Observers(q) {
				o.Duplicated(d.Message)
			}
		}
		// Drop a reordered message whose visibility timeout has ended, because the wrapped queue
		// delivers it again anyway.
		if d.again || now.Before(d.InvisibleUntil) {
			msgs = append(msgs, d.Message)
		}
	}
	return msgs
}
