package fault

import (
	"context"
	"slices"

	"github.com/memsqs/memsqs"
)

// This file applies the Plan of a test's queue to requests that a server answers without calling
// that queue's methods, such as GetQueueUrl.

// A decider applies one Plan to one call.
type decider struct {
	plan      *Plan
	note      func(operation string, failure error) // logs an injected failure; can be nil
	namedOnly bool                                  // ignore the rules whose Operation is empty

	// The field pass holds the rule with a nil Failure that lets this call succeed, or nil if the
	// call has reached no such rule. Later rules cannot fail the call's batch entries or abandon
	// its long poll.
	pass *Rule

	deliveryFailure Kind // the Duplicate or Reorder that the plan has picked for the call, if any
}

// changesDelivery reports whether the plan has picked a Duplicate or a Reorder for the call.
func (d decider) changesDelivery() bool { return d.deliveryFailure != "" }

// belongsToServer reports whether the plan is a server's. Only a test has a log to write notes to.
func (d decider) belongsToServer() bool { return d.note == nil }

// rules returns the rules that can apply to the call. d.plan.mu must be held.
func (d *decider) rules() []*Rule {
	i := slices.Index(d.plan.rules, d.pass)
	if i < 0 {
		return d.plan.rules
	}
	return d.plan.rules[:i]
}

func (d *decider) tell(operation string, failure error) {
	if d.note != nil {
		d.note(operation, failure)
	}
}

// joinKey is the context key under which [Plan.Join] stores the deciders that apply after a
// server's plan.
type joinKey struct{ server *Plan }

// methods lists the operations that a server answers by calling a method of the queue.
var methods = []string{
	"ChangeMessageVisibility", "ChangeMessageVisibilityBatch", "DeleteMessage", "DeleteMessageBatch",
	"PurgeQueue", "ReceiveMessage", "SendMessage", "SendMessageBatch",
}

// Join returns a context in which a request is subject to the server's own plan p, and then to the
// plan of each observer.
//
// The parameter direct lists the observers that own a [Queue] which the server calls. If the
// operation calls a queue method, Join skips these observers, because their Queue already applies
// their plan.
func (p *Plan) Join(ctx context.Context, operation string, observers, direct []Observer) context.Context {
	isMethod := slices.Contains(methods, operation)
	var joined []decider
	for _, o := range observers {
		if isMethod && slices.Contains(direct, o) {
			continue
		}
		if plan := o.Plan(); plan != nil {
			joined = append(joined, decider{plan: plan, note: o.Failed, namedOnly: !isMethod})
		}
	}
	if joined == nil {
		return ctx
	}
	return context.WithValue(ctx, joinKey{p}, joined)
}

// Observed wraps q so that its observers record each call and can make the call fail. Use it for
// calls that do not come from a request for q, such as the deliveries of a topic. Observed skips
// the observers in the parameter direct, because calls of q already go through their [Queue].
func Observed(q memsqs.AnyQueue, direct []Observer) memsqs.AnyQueue {
	for _, o := range Observers(q) {
		plan := o.Plan()
		if plan != nil && !slices.Contains(direct, o) {
			q = NewQueue(q, plan, o)
		}
	}
	return q
}

// deciders returns new deciders for one call: one for p, and one for each plan that [Plan.Join] has
// added to ctx.
func (p *Plan) deciders(ctx context.Context, note func(string, error)) []decider {
	joined, _ := ctx.Value(joinKey{p}).([]decider)
	return append([]decider{{plan: p, note: note}}, joined...)
}
