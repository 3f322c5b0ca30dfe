package fault

import (
	"context"
	"slices"

	"github.com/memsqs/memsqs"
)

// This file lets the plans of test queues decide about requests that never reach their methods.

// A decider is a plan that decides about one call.
type decider struct {
	plan      *Plan
	note      func(operation string, failure error) // can be nil
	namedOnly bool                                  // rules without an operation do not apply

	// pass is the rule without a failure that the call has reached, or nil. Later rules apply neither
	// to the entries of the call nor to the rest of its poll.
	pass *Rule
}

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

// joinKey is the key of the deciders that follow the plan of a server.
type joinKey struct{ server *Plan }

// methods are the operations for which a server calls a method of a queue.
var methods = []string{
	"ChangeMessageVisibility", "ChangeMessageVisibilityBatch", "DeleteMessage", "DeleteMessageBatch",
	"PurgeQueue", "ReceiveMessage", "SendMessage", "SendMessageBatch",
}

// Join returns the context for a request about which the plans of observers decide too, after p.
// The server calls the queues of the observers in direct, so their plans see its methods anyway.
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

// Observed returns q for calls that are no request for it, such as the deliveries of a topic. The
// observers of q list these calls and can make them fail. The observers in direct do so anyway.
func Observed(q memsqs.AnyQueue, direct []Observer) memsqs.AnyQueue {
	for _, o := range Observers(q) {
		plan := o.Plan()
		if plan != nil && !slices.Contains(direct, o) {
			q = NewQueue(q, plan, o)
		}
	}
	return q
}

// deciders returns new deciders for a call: p, and the plans that have joined it.
func (p *Plan) deciders(ctx context.Context, note func(string, error)) []decider {
	joined, _ := ctx.Value(joinKey{p}).([]decider)
	return append([]decider{{plan: p, note: note}}, joined...)
}
