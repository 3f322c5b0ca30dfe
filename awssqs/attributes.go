package awssqs

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// Stats returns the numbers that SQS has: Visible, Delayed and InFlight, which are
// approximate, and their sum, Messages. The other fields are zero, except Name.
func (q *Queue) Stats(ctx context.Context) (memsqs.Stats, error) {
	const (
		visible  = types.QueueAttributeNameApproximateNumberOfMessages
		delayed  = types.QueueAttributeNameApproximateNumberOfMessagesDelayed
		inFlight = types.QueueAttributeNameApproximateNumberOfMessagesNotVisible
	)
	a := q.attributes(ctx, visible, delayed, inFlight)
	stats := memsqs.Stats{Name: q.Name(), Visible: a.number(visible), InFlight: a.number(inFlight)}
	if a.has(delayed) { // some servers, such as GoAws, do not count them
		stats.Delayed = a.number(delayed)
	}
	if a.err != nil {
		return memsqs.Stats{}, a.err
	}
	stats.Messages = stats.Visible + stats.Delayed + stats.InFlight
	return stats, nil
}

// Retention returns how long the queue keeps a message. A pubsub.Consumer uses it to notice that a
// message would expire before its next attempt. It is zero if the server has no such limit.
func (q *Queue) Retention(ctx context.Context) (time.Duration, error) {
	s, err := q.readSettings(ctx)
	if _, limited := ctx.Deadline(); limited && err == nil {
		q.lookup.Store(&lookup{s, ctx.Done(), time.Now()})
	}
	return s.Retention, err
}

// Settings returns the limits and the redrive policy of the queue. Its DeadLetterQueue is a *Queue
// with the same client. On a server whose queue URLs have an unknown form, such as Yandex Message
// Queue, DeadLetterQueue is nil even if MaxReceiveCount is set.
//
// If it directly follows Retention, with the same ctx that has a deadline, it makes no request of
// its own.
func (q *Queue) Settings(ctx context.Context) (s pubsub.Settings, err error) {
	if l := q.lookup.Load(); l != nil && l.continuesIn(ctx) && q.lookup.CompareAndSwap(l, nil) {
		return l.settings, nil
	}
	return q.readSettings(ctx)
}

// A lookup passes the reply for Retention on to Settings. Package pubsub calls both, because it
// cannot see whether a wrapper has replaced one of them.
type lookup struct {
	settings pubsub.Settings
	done     <-chan struct{} // identifies the context
	at       time.Time
}

func (l *lookup) continuesIn(ctx context.Context) bool {
	return l.done == ctx.Done() && time.Since(l.at) < time.Second
}

func (q *Queue) readSettings(ctx context.Context) (pubsub.Settings, error) {
	const (
		retention = types.QueueAttributeNameMessageRetentionPeriod
		maxSize   = types.QueueAttributeNameMaximumMessageSize
		redrive   = types.QueueAttributeNameRedrivePolicy
	)
	a := q.optionalAttributes(ctx, retention, maxSize, redrive)
	var s pubsub.Settings
	if a.has(retention) { // ElasticMQ has neither limit
		s.Retention = time.Duration(a.number(retention)) * time.Second
	}
	if a.has(maxSize) {
		s.MaxMessageSize = a.number(maxSize)
	}
	if a.has(redrive) {
		arn, receives, ok := parseRedrivePolicy(a.text(redrive))
		if !ok {
			a.refuse(redrive)
		} else if arn != "" {
			s.MaxReceiveCount = receives
			if q.knowsURLOf(arn) {
				s.DeadLetterQueue = q.sibling(nameIn(arn))
			}
		}
	}
	if a.err != nil {
		return pubsub.Settings{}, a.err
	}
	return s, nil
}

// parseRedrivePolicy returns no ARN for an empty policy.
func parseRedrivePolicy(text string) (deadLetterARN string, maxReceiveCount int, ok bool) {
	var policy struct {
		ARN             string      `json:"deadLetterTargetArn"`
		MaxReceiveCount json.Number // with or without quotes
	}
	if json.Unmarshal([]byte(text), &policy) != nil {
		return "", 0, false
	}
	if policy.ARN == "" && policy.MaxReceiveCount == "" {
		return "", 0, true
	}
	count, err := strconv.Atoi(policy.MaxReceiveCount.String())
	return policy.ARN, count, nameIn(policy.ARN) != "" && err == nil && count > 0
}

// nameIn returns the name of the queue with the given ARN.
func nameIn(arn string) string { return arn[strings.LastIndexByte(arn, ':')+1:] }

// sibling returns a queue in the same account and region, as a dead-letter queue and its sources are.
func (q *Queue) sibling(name string) *Queue {
	return NewQueue(q.client, strings.TrimSuffix(q.url, q.Name())+name)
}

// arn returns the queue's ARN.
func (q *Queue) arn(ctx context.Context) (*string, error) {
	a := q.attributes(ctx, types.QueueAttributeNameQueueArn)
	arn := a.text(types.QueueAttributeNameQueueArn)
	return &arn, a.err
}

// hashing says whether a queue is known to have ContentBasedDeduplication.
type hashing struct {
	on      bool
	staleAt time.Time
}

// contentID returns the deduplication id for some content, or "" to leave the decision to SQS. An
// id must not turn on deduplication in a queue that would refuse the message without it.
func (q *Queue) contentID(ctx context.Context, content string) (string, error) {
	h := q.hashing.Load()
	if h == nil || time.Now().After(h.staleAt) {
		const name = types.QueueAttributeNameContentBasedDeduplication
		a := q.optionalAttributes(ctx, name) // GoAws does not have it
		h = &hashing{a.has(name) && a.text(name) == "true", time.Now().Add(time.Minute)}
		if !isFinal(a.err) {
			return "", a.err
		}
		// A sender that gets refused may turn the setting on, so a "false" is not remembered.
		denied := a.err != nil && !errors.Is(a.err, ErrQueueNotFound)
		if h.on || denied {
			q.hashing.Store(h)
		}
	}
	if !h.on {
		return "", nil
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(content))), nil
}

// attributes are some attributes of a queue. Read them first, and check err then.
type attributes struct {
	q       *Queue
	values  map[string]string
	stubbed bool  // the client's middleware has answered, so any value can be missing
	err     error // of the request, or for the first value that was missing or malformed
}

func (q *Queue) attributes(ctx context.Context, names ...types.QueueAttributeName) *attributes {
	out, stubbed, err := ask(ctx, q, q.client.GetQueueAttributes, &sqs.GetQueueAttributesInput{QueueUrl: &q.url, AttributeNames: names})
	if err != nil {
		return &attributes{q: q, err: err}
	}
	return &attributes{q: q, values: out.Attributes, stubbed: stubbed}
}

// optionalAttributes returns attributes that a server may not have. It also asks for one that all
// servers have, to tell an answer without the others from a reply that confirms nothing.
func (q *Queue) optionalAttributes(ctx context.Context, names ...types.QueueAttributeName) *attributes {
	const universal = types.QueueAttributeNameVisibilityTimeout
	a := q.attributes(ctx, append(names, universal)...)
	if len(a.values) == 0 {
		a.refuse(names[0])
	}
	return a
}

func (a *attributes) has(name types.QueueAttributeName) bool { return a.values[string(name)] != "" }

func (a *attributes) text(name types.QueueAttributeName) string {
	if !a.has(name) {
		a.refuse(name)
	}
	return a.values[string(name)]
}

func (a *attributes) number(name types.QueueAttributeName) int {
	n, err := strconv.Atoi(a.text(name))
	if err != nil || n < 0 {
		a.refuse(name)
	}
	return n
}

func (a *attributes) refuse(name types.QueueAttributeName) {
	if a.err == nil && !a.stubbed {
		a.err = a.q.unconfirmed("its attribute %s is %.200q", name, a.values[string(name)])
	}
}
