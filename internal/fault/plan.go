// Package fault injects failures into calls to queues, slows down busy loops, and reports calls to
// tests. Packages memsqstest and sqshttp use it.
package fault

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A Kind is a failure that has no SQS error code. Package memsqstest documents each one.
type Kind string

const (
	LostAnswer Kind = "LostAnswer"
	Empty      Kind = "Empty"
	Duplicate  Kind = "Duplicate"
	Reorder    Kind = "Reorder"
	Any        Kind = "Any"

	// The failure Any never picks these two, because adding them would change the results of
	// existing seeds.
	NoAnswer      Kind = "NoAnswer"
	AbandonedPoll Kind = "AbandonedPoll"
)

func (k Kind) Error() string {
	switch k {
	case LostAnswer:
		return "LostAnswer: the test makes the answer of this call get lost"
	case NoAnswer:
		return "NoAnswer: the test lets this call wait until its context is done"
	case AbandonedPoll:
		return "AbandonedPoll: the client has left, but its receive goes on"
	}
	return string(k)
}

// Slow is a failure that only delays a call.
type Slow time.Duration

func (s Slow) Error() string { return "Slow: " + time.Duration(s).String() }

// Named returns the failure with the given name: a [Kind] or a [Code].
func Named(name string) error {
	switch kind := Kind(name); kind {
	case LostAnswer, Empty, Duplicate, Reorder, Any, NoAnswer, AbandonedPoll:
		return kind
	}
	return Code(name)
}

// operations lists the operations of SQS and SNS. Add new ones at the end, because the index of an
// operation is part of the seed for its random failures.
var operations = strings.Fields(`AddPermission CancelMessageMoveTask ChangeMessageVisibility ChangeMessageVisibilityBatch CreateQueue
	DeleteMessage DeleteMessageBatch DeleteQueue GetQueueAttributes GetQueueUrl ListDeadLetterSourceQueues ListMessageMoveTasks ListQueueTags
	ListQueues PurgeQueue ReceiveMessage RemovePermission SendMessage SendMessageBatch SetQueueAttributes StartMessageMoveTask TagQueue UntagQueue
	ConfirmSubscription CreateTopic DeleteTopic GetDataProtectionPolicy GetSubscriptionAttributes
	GetTopicAttributes ListSubscriptions ListSubscriptionsByTopic ListTagsForResource ListTopics
	Publish PublishBatch PutDataProtectionPolicy SetSubscriptionAttributes SetTopicAttributes
	Subscribe TagResource Unsubscribe UntagResource`)

// CheckNamesQueue returns an error unless operation is an SQS operation whose requests name a
// queue.
func CheckNamesQueue(operation string) error {
	known := slices.Clone(operations[:slices.Index(operations, "ConfirmSubscription")]) // the rest is SNS
	known = slices.DeleteFunc(known, func(o string) bool { return o == "ListQueues" || o == "CancelMessageMoveTask" })
	if !slices.Contains(known, operation) {
		return fmt.Errorf("the operation is %q; it must be one of %s", operation, strings.Join(known, ", "))
	}
	return nil
}

// A Rule makes some calls fail.
type Rule struct {
	// Operation selects the calls that the rule applies to. Empty means all operations.
	Operation string

	// Failure is the error to inject. If it is nil, the calls succeed, and later rules do not apply
	// to them.
	Failure error

	// Count is the number of further calls that the rule applies to. Negative means no limit.
	Count int

	// Share is the fraction of calls that the rule picks at random, using Seed. With 1, it picks
	// every call.
	Share float64
	Seed  uint64

	// Each operation has its own generator, so that concurrent calls of other operations do not
	// change which calls fail.
	random map[string]*rand.Rand

	owed int // how many calls the rule has picked without changing a receive yet; see delivery.go
}

// hits reports whether the rule picks the next call of an operation. If so, it deducts the call
// from Count.
func (r *Rule) hits(operation string) bool {
	random := r.random[operation]
	if random == nil {
		random = rand.New(rand.NewPCG(r.Seed, uint64(slices.Index(operations, operation))))
		r.random[operation] = random
	}
	if random.Float64() >= r.Share {
		return false
	}
	if r.Count > 0 {
		r.Count--
	}
	return true
}

// A Plan decides which calls fail. With the zero Plan, none do. All methods are safe for concurrent
// use.
type Plan struct {
	brake   brake
	putting atomic.Pointer[chan struct{}] // closed when the test's Put ends; nil if none is running
	ended   atomic.Bool                   // see End

	mu      sync.Mutex // guards the fields below
	rules   []*Rule
	hanging map[chan struct{}]bool // has a channel for each call that hangs; HangUp closes them
	holders []*holder              // the holders that have had messages of the test's queue

	duplicated bool // a Duplicate has changed a receive
}

// AddRandom adds a rule that makes a share of all calls fail.
func (p *Plan) AddRandom(seed uint64, share float64, operation string, failure error) (stop func(), err error) {
	if failure == nil {
		return nil, errors.New("there is no failure; it must be an error of SQS or one of package memsqstest")
	}
	return p.Add(Rule{Operation: operation, Failure: failure, Count: -1, Share: share, Seed: seed})
}

// Add adds a rule. Rules that were added earlier take precedence. Call stop to remove the rule.
func (p *Plan) Add(r Rule) (stop func(), err error) {
	kind, _ := r.Failure.(Kind)
	onlyReceive := slices.Contains([]Kind{Empty, Duplicate, Reorder, AbandonedPoll}, kind)
	switch {
	case r.Operation != "" && !slices.Contains(operations, r.Operation):
		return nil, fmt.Errorf("the operation is %q; it must be one of %s", r.Operation, strings.Join(operations, ", "))
	case onlyReceive && r.Operation != "" && r.Operation != "ReceiveMessage":
		return nil, fmt.Errorf("the operation is %s; it must be ReceiveMessage for the failure %v", r.Operation, r.Failure)
	case !(r.Share >= 0 && r.Share <= 1):
		return nil, fmt.Errorf("the share is %v; it must be 0 to 1", r.Share)
	}
	if err := checkUnwrap(r.Failure); err != nil {
		return nil, err
	}
	if onlyReceive {
		r.Operation = "ReceiveMessage"
	}
	r.Failure = withMeaning(withText(r.Failure))
	r.random = make(map[string]*rand.Rand)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rules = append(p.rules, &r)
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.rules = slices.DeleteFunc(p.rules, func(other *Rule) bool { return other == &r })
		p.brake.release()
	}, nil
}

// Clear removes all rules, and ends the hanging calls as [Plan.HangUp] does.
func (p *Plan) Clear() {
	defer p.HangUp()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rules = nil
	p.brake.release()
}

// Unused returns the operations of the rules that still have calls to fail. It leaves out
// [AbandonedPoll], because a correct program need not abandon a poll.
func (p *Plan) Unused() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []string
	for _, r := range p.rules {
		if r.Count > 0 && r.Failure != nil && r.Failure != AbandonedPoll {
			all = append(all, r.Operation)
		}
	}
	return all
}

// next applies the plan's rules to the next call of an operation. It returns how long to delay the
// call, and the failure to inject, which is nil if the call should go ahead.
func (d *decider) next(operation string) (delay time.Duration, failure error) {
	p := d.plan
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range d.rules() {
		applies := r.Operation == operation || r.Operation == "" && !d.namedOnly
		if r.Count == 0 || !applies {
			continue
		}
		if r.Failure == nil {
			if failure == nil {
				r.hits(operation)
			}
			d.pass = r
			break
		}
		if r.Failure == AbandonedPoll {
			continue // decider.abandons applies this rule later, when the client disconnects
		}
		if _, isSlow := r.Failure.(Slow); failure != nil && !isSlow {
			continue // an earlier rule already fails this call; only delays add up
		}
		if !r.hits(operation) {
			continue
		}
		chosen := r.Failure
		if chosen == Any {
			chosen = anyOf(operation, r.random[operation])
		} else if r.waitsForMessages() {
			chosen = postponed
			r.owed++
		}
		if slow, ok := chosen.(Slow); ok {
			delay += time.Duration(slow)
		} else {
			failure = chosen
		}
	}
	return delay, failure
}

// anyOf implements [Any]. It picks at random among the failures that the operation can have on
// Amazon SQS.
func anyOf(operation string, random *rand.Rand) error {
	failures := []error{Code("RequestThrottled"), Code("ServiceUnavailable"), LostAnswer, Slow(random.Int64N(int64(time.Second)))}
	if operation == "ReceiveMessage" {
		failures = append(failures, Empty, Duplicate, Reorder)
	}
	return failures[random.IntN(len(failures))]
}
