package snshttp

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/memsqs/memsqs/internal/snsfilter"
	"github.com/memsqs/memsqs/internal/text"
)

// A subscription connects a queue to a topic. It refers to the queue and the dead-letter queue by
// name, so they need not exist. A change replaces the subscription with a modified copy.
//
// The exported fields are saved in the store as JSON, so they are part of the file format.
type subscription struct {
	Endpoint string   // the ARN of the queue
	Settings settings `json:",omitempty"`

	topic, id       string
	queue           string
	deadLetterQueue string            // empty if there is no RedrivePolicy
	filter          *snsfilter.Policy // nil if there is no FilterPolicy
}

// name returns "TOPIC:ID", which is the end of the subscription's ARN and its key in the store.
func (s *subscription) name() string { return s.topic + ":" + s.id }

func (s *subscription) raw() bool { return s.Settings["RawMessageDelivery"] == "true" }

func (s *subscription) filtersBody() bool { return s.Settings["FilterPolicyScope"] == "MessageBody" }

// parse derives the queue names and the filter from Endpoint and Settings. It returns an error only
// for an invalid filter policy.
func (s *subscription) parse() (err error) {
	var redrive struct{ DeadLetterTargetArn string }
	json.Unmarshal([]byte(s.Settings["RedrivePolicy"]), &redrive) // invalid JSON means no dead-letter queue
	s.queue = queueInARN(s.Endpoint)
	s.deadLetterQueue = queueInARN(redrive.DeadLetterTargetArn)
	s.filter, err = snsfilter.Parse(s.Settings["FilterPolicy"])
	return err
}

// index returns the position of the subscription with the given id in t.subscriptions, or the
// position at which to insert it.
func (t *topic) index(id string) (i int, found bool) {
	return slices.BinarySearchFunc(t.subscriptions, id, func(s *subscription, id string) int { return strings.Compare(s.id, id) })
}

// subscription looks up a subscription by its name, "TOPIC:ID". It returns nil if there is none.
// b.mu must be held.
func (b *backend) subscription(name string) *subscription {
	topic, id, _ := strings.Cut(name, ":")
	if t := b.topics[topic]; t != nil {
		if i, found := t.index(id); found {
			return t.subscriptions[i]
		}
	}
	return nil
}

// findSubscription returns the subscription that arn names. It does not compare the ARN's region
// with the client's, because a request to an UnsubscribeURL has no region. c.mu must be held.
func (c *call) findSubscription(arn string) (*subscription, error) {
	_, name, err := parseARN("SubscriptionArn", arn)
	s := c.subscription(name)
	switch {
	case arn == "":
		return nil, invalid("SubscriptionArn Reason: no value for required parameter")
	case err != nil:
		return nil, err
	case !strings.Contains(name, ":"):
		return nil, invalid("SubscriptionId")
	case s == nil:
		return nil, errNoSubscription
	}
	return s, nil
}

type subscribeInput struct {
	TopicArn, Protocol, Endpoint string
	Attributes                   map[string]string
	leniency
}

type subscriptionARN struct{ SubscriptionArn string }

var otherProtocols = strings.Fields("application email email-json firehose http https lambda sms")

// subscribe subscribes a queue to a topic. If the queue is already subscribed, subscribe only
// checks that the subscription has the given attributes.
func (c *call) subscribe(in *subscribeInput) (any, error) {
	t, err := c.findTopic(in.TopicArn)
	if err != nil {
		return nil, err
	}
	if queue := queueInURL(in.Endpoint); queue != "" && strings.EqualFold(in.Protocol, "sqs") {
		in.Endpoint = c.queueARN(queue)
		if !c.host.Relaxed {
			return nil, invalid("SQS endpoint ARN. Use %s, not the URL of the queue.", in.Endpoint)
		}
	}
	s := subscription{Endpoint: in.Endpoint, topic: t.name, id: text.NewUUID(), queue: queueInARN(in.Endpoint)}
	old := slices.IndexFunc(t.subscriptions, func(other *subscription) bool { return other.queue == s.queue })
	if old >= 0 {
		s = *t.subscriptions[old]
	}
	if err := c.configureSubscription(&s, in.Attributes, in.MemsqsLenient); err != nil {
		return nil, err
	}
	out := subscriptionARN{c.arn(s.name())}
	protocol := strings.ToLower(in.Protocol)
	limit := c.limit(maxSubscriptions)
	switch {
	case slices.Contains(otherProtocols, protocol):
		return nil, notServed("Protocol", "the protocol "+protocol)
	case protocol != "sqs":
		return nil, invalid("Amazon SNS does not support this protocol string: %.100s", in.Protocol)
	case s.queue == "":
		return nil, c.invalidEndpoint(in.Endpoint)
	case isFIFO(s.queue) && t.fifo == nil:
		return nil, invalid("Invalid parameter: Endpoint Reason: FIFO SQS Queues can not be subscribed to standard SNS topics")
	case old >= 0 && s.Settings.equal(t.subscriptions[old].Settings):
		return out, nil
	case old >= 0:
		return nil, c.invalidAttribute("Subscription already exists with different attributes")
	case t.fifo != nil && len(t.subscriptions) >= maxFIFOSubscriptions:
		return nil, subscriptionLimitExceeded.errorf("A FIFO topic can have at most %d subscriptions.", maxFIFOSubscriptions)
	case c.subscriptions >= limit:
		return nil, subscriptionLimitExceeded.errorf("The server has reached its limit of %d subscriptions. Unsubscribe a queue, or raise the memory limit.", limit)
	}
	return out, c.putSubscription(&s)
}

// invalidEndpoint returns the error for an endpoint that is not a queue's ARN. If the endpoint is
// some other ARN that ends in a valid queue name, the error suggests the ARN of that queue.
func (c *call) invalidEndpoint(endpoint string) error {
	name := endpoint[strings.LastIndex(endpoint, ":")+1:]
	if strings.HasPrefix(endpoint, "arn:") && isName(name, 80) {
		return invalid("SQS endpoint ARN. Use %s, not %.256s.", c.queueARN(name), endpoint)
	}
	return invalid("SQS endpoint ARN")
}

// confirmSubscription refuses every token. Subscriptions are confirmed when they are created, so
// the server never issues a token.
func (c *call) confirmSubscription(in *struct{ Token string }) (any, error) {
	if strings.Trim(in.Token, "0123456789abcdef") != "" {
		return nil, invalidParameter.errorf("Invalid token")
	}
	return nil, invalid("Token")
}

func (c *call) unsubscribe(in *subscriptionARN) (any, error) {
	s, err := c.findSubscription(in.SubscriptionArn)
	if err == errNoSubscription {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return nil, c.removeSubscription(s)
}

type listedSubscription struct{ SubscriptionArn, Owner, Protocol, Endpoint, TopicArn string }

type listSubscriptionsOutput struct {
	Subscriptions []listedSubscription
	NextToken     string
}

func (c *call) listSubscriptions(in *listInput) (any, error) {
	return c.subscriptionsOf(slices.Collect(maps.Values(c.topics)), in.NextToken)
}

func (c *call) listSubscriptionsByTopic(in *listInput) (any, error) {
	t, err := c.findTopic(in.TopicArn)
	if err != nil {
		return nil, err
	}
	return c.subscriptionsOf([]*topic{t}, in.NextToken)
}

func (c *call) subscriptionsOf(topics []*topic, token string) (listSubscriptionsOutput, error) {
	var names []string
	for _, t := range topics {
		for _, s := range t.subscriptions {
			names = append(names, s.name())
		}
	}
	slices.Sort(names)
	names, next, err := page(names, token)
	out := listSubscriptionsOutput{[]listedSubscription{}, next}
	for _, name := range names {
		s := c.subscription(name)
		out.Subscriptions = append(out.Subscriptions, listedSubscription{c.arn(name), c.host.Account, "sqs", s.Endpoint, c.arn(s.topic)})
	}
	return out, err
}

func (c *call) getSubscriptionAttributes(in *subscriptionARN) (any, error) {
	s, err := c.findSubscription(in.SubscriptionArn)
	if err != nil {
		return nil, err
	}
	all := map[string]string{
		"SubscriptionArn":              c.arn(s.name()),
		"TopicArn":                     c.arn(s.topic),
		"Owner":                        c.host.Account,
		"SubscriptionPrincipal":        "arn:aws:iam::" + c.host.Account + ":user/memsqs",
		"Protocol":                     "sqs",
		"Endpoint":                     s.Endpoint,
		"PendingConfirmation":          "false",
		"ConfirmationWasAuthenticated": "true",
		"RawMessageDelivery":           defaults["RawMessageDelivery"],
		"FilterPolicyScope":            defaults["FilterPolicyScope"],
	}
	maps.Copy(all, s.Settings)
	if s.filter == nil {
		delete(all, "FilterPolicyScope")
	}
	return attributesOutput{all}, nil
}

func (c *call) setSubscriptionAttributes(in *setAttributeInput) (any, error) {
	old, err := c.findSubscription(in.SubscriptionArn)
	if err != nil {
		return nil, err
	}
	// To remove a RedrivePolicy, a client must leave out the value. Terraform does that too.
	isEmpty := in.AttributeValue != nil && *in.AttributeValue == ""
	if in.AttributeName == "RedrivePolicy" && isEmpty {
		return nil, invalid("RedrivePolicy: missing required value")
	}
	s := *old
	if err := c.configureSubscription(&s, in.change(), in.MemsqsLenient); err != nil {
		return nil, err
	}
	return nil, c.putSubscription(&s)
}

// configureSubscription validates the changed attributes and sets them in s, which must be a copy
// of the subscription. If lenient is true, it accepts a filter policy that AWS would refuse, as
// long as the policy works in memsqs. c.mu must be held.
func (c *call) configureSubscription(s *subscription, changes settings, lenient bool) (err error) {
	old := *s
	s.Settings, err = s.Settings.with(changes, func(name, value string) (string, error) {
		switch name {
		case "RawMessageDelivery":
			return c.oneOf(name, value, "true", "false")
		// Check the policy's length before checkRoom runs. checkRoom could refuse an oversized
		// policy with a throttling error, which clients would retry in vain.
		case "FilterPolicy":
			return value, c.checkLength(name, value, snsfilter.MaxSize)
		case "FilterPolicyScope":
			if value != "MessageBody" && value != "MessageAttributes" {
				return "", c.invalidAttribute("%s: Invalid value [%.100s]. Please use either MessageBody or MessageAttributes", name, value)
			}
			return value, nil
		case "RedrivePolicy":
			return value, c.checkRedrivePolicy(value)
		case "DeliveryPolicy":
			return value, c.checkDocument(name, value)
		case "ReplayPolicy":
			return "", checkNoArchive(name, value)
		case "SubscriptionRoleArn":
			return "", notServed(name, "the protocol firehose")
		}
		return "", c.unknownAttribute(name)
	})
	if err != nil {
		return err
	}
	if err := c.checkRoom(toJSON(old.Settings), toJSON(s.Settings)); err != nil {
		return err
	}
	if err := s.parse(); err != nil {
		return c.invalidAttribute("FilterPolicy: %v", err)
	}
	switch dead := s.deadLetterQueue; {
	case dead == "" && s.Settings["RedrivePolicy"] != "":
		return c.invalidAttribute("RedrivePolicy: deadLetterTargetArn is an invalid arn")
	case dead != "" && isFIFO(s.queue) && !isFIFO(dead):
		return c.invalidAttribute("RedrivePolicy: must use a FIFO queue as DLQ for a FIFO Subscription to a FIFO Topic.")
	case isFIFO(s.topic) && !isFIFO(s.queue) && isFIFO(dead):
		return c.invalidAttribute("RedrivePolicy: must use a standard queue as DLQ for a standard queue.")
	case s.filter == nil:
		delete(s.Settings, "FilterPolicy")
	case s.filter.Refusal != nil && changes["FilterPolicy"] != "" && !lenient:
		return c.invalidAttribute("FilterPolicy: %v", s.filter.Refusal)
	case s.filter.Nested && !s.filtersBody():
		return c.invalidAttribute("Filter policy scope MessageAttributes does not support nested filter policy")
	case old.filter == nil && (c.filters >= maxFilters || countFilters(c.topics[s.topic].subscriptions...) >= maxTopicFilters):
		return filterPolicyLimitExceeded.errorf("A topic can have at most %d filter policies, and all topics %d.", maxTopicFilters, maxFilters)
	}
	return nil
}

// checkRedrivePolicy returns an error unless value is empty, or is a JSON object without the key
// maxReceiveCount. Only the policy of a queue has that key. Set-up scripts for other emulators may
// copy it to a subscription, so a relaxed server accepts it.
func (c *call) checkRedrivePolicy(value string) error {
	if err := c.checkDocument("RedrivePolicy", value); err != nil {
		return err
	}
	var policy struct{ MaxReceiveCount json.RawMessage }
	json.Unmarshal([]byte(value), &policy) // fails only for an empty value, which has no keys
	if policy.MaxReceiveCount != nil && !c.host.Relaxed {
		return c.invalidAttribute("RedrivePolicy: invalid JSON. Attribute maxReceiveCount is unknown. It belongs in the RedrivePolicy of a queue.")
	}
	return nil
}

func countFilters(subscriptions ...*subscription) (n int) {
	for _, s := range subscriptions {
		if s.filter != nil {
			n++
		}
	}
	return n
}
