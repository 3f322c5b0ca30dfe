package main

import (
	"cmp"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/memsqs/memsqs/sqshttp"
)

const topicExample = `A topic looks like this (memsqs -h has more):
    "topic:events": {
      "Tags": { "team": "shop" },
      "Subscriptions": {
        "orders": { "RawMessageDelivery": true, "FilterPolicy": { "kind": ["order"] } }
      }
    }`

// A topicCreator creates one configured topic, or updates it if it was restored from -data.
type topicCreator struct {
	*config
	server    *sqshttp.Server
	name, arn string
	// The map declared holds the names of the attributes that the configuration sets. Its keys are
	// the ARNs of the topic and of each configured subscription.
	declared map[string][]string
}

// createTopics creates the configured topics. If several files declare the same topic, the later
// settings win.
func (c *config) createTopics(server *sqshttp.Server) error {
	all := make(map[string]*topicCreator)
	for _, n := range c.topics {
		name := strings.TrimPrefix(n.name, topicKey)
		if all[name] == nil {
			all[name] = &topicCreator{config: c, server: server, name: name, declared: make(map[string][]string)}
		}
		if err := all[name].create(n); err != nil {
			return n.cause(err).errorf("topic %q: %w\n%s", name, err, topicExample)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if err := all[name].warnOfKept(); err != nil {
			return err
		}
	}
	return nil
}

func (t *topicCreator) create(n *node) error {
	fifo := strconv.FormatBool(strings.HasSuffix(t.name, ".fifo"))
	reply, err := t.call("CreateTopic", "Name", t.name, "Attributes.entry.1.key", "FifoTopic", "Attributes.entry.1.value", fifo)
	if err == refusal("Topic Name") {
		return errors.New("a name has 1 to 256 letters, digits, hyphens and underscores, and can end in .fifo")
	}
	if err != nil {
		return err
	}
	t.arn = reply.TopicARN
	for _, m := range n.members {
		switch m.name {
		case "FifoTopic":
			if !strings.EqualFold(asText(m.text), fifo) {
				err = errors.New("FifoTopic must be left out, or true in a topic whose name ends in .fifo")
			}
		case "Tags":
			err = eachMember(m, func(tag *node) error {
				_, err := t.call("TagResource", "ResourceArn", t.arn, "Tags.member.1.Key", tag.name, "Tags.member.1.Value", asText(tag.text))
				return err
			})
		case "Subscriptions":
			err = eachMember(m, t.subscribe)
		default:
			t.declared[t.arn] = append(t.declared[t.arn], m.name)
			_, err = t.set(m, "SetTopicAttributes", "AttributeName", m.name, "AttributeValue", asText(m.text))
			if err == refusal("AttributeName") {
				err = fmt.Errorf("%q is not an attribute that you can set", m.name)
			}
		}
		if err != nil {
			return at(err, m.name)
		}
	}
	return nil
}

// eachMember calls the function do for each member of the object n, and stops at the first error.
func eachMember(n *node, do func(*node) error) error {
	if !n.isObject() && !n.isNull() {
		return fmt.Errorf("%q must be an object, or {}", n.name)
	}
	for _, m := range n.members {
		if err := do(m); err != nil {
			return at(err, m.name)
		}
	}
	return nil
}

func (t *topicCreator) subscribe(s *node) error {
	attributes := make(map[string]string)
	err := eachMember(s, func(m *node) error {
		attributes[m.name] = asText(m.text)
		var policy struct {
			DeadLetterTargetArn string
			MaxReceiveCount     json.RawMessage
		}
		if m.name == "RedrivePolicy" && json.Unmarshal([]byte(attributes[m.name]), &policy) == nil {
			attributes[m.name] = fmt.Sprintf(`{"deadLetterTargetArn":%q}`, t.queueARN(m, policy.DeadLetterTargetArn))
		}
		if policy.MaxReceiveCount != nil {
			return errors.New("a RedrivePolicy with a maxReceiveCount belongs to the queue, not to its subscription")
		}
		return nil
	})
	if err != nil {
		return err
	}
	names := slices.Sorted(maps.Keys(attributes))
	// A nested FilterPolicy is accepted only once the scope is MessageBody, so reverse the order to
	// set FilterPolicyScope first.
	if attributes["FilterPolicyScope"] == "MessageBody" {
		slices.Reverse(names)
	}
	queue := []string{"Protocol", "sqs", "Endpoint", t.queueARN(s, s.name)}
	form := slices.Clone(queue)
	for i, name := range names {
		entry := fmt.Sprintf("Attributes.entry.%d.", i+1)
		form = append(form, entry+"key", name, entry+"value", attributes[name])
	}
	reply, err := t.set(s, "Subscribe", form...)
	if err == refusal("Subscription already exists with different attributes") {
		reply, err = t.call("Subscribe", queue...)
		for i := 0; err == nil && i < len(names); i++ {
			change := []string{"SubscriptionArn", reply.SubscriptionARN, "AttributeName", names[i]}
			if value := attributes[names[i]]; value != "" { // only a call without a value removes a RedrivePolicy
				change = append(change, "AttributeValue", value)
			}
			_, err = t.set(s, "SetSubscriptionAttributes", change...)
		}
	}
	if err != nil {
		return blameSubscription(s.name, err)
	}
	t.declared[reply.SubscriptionARN] = append(t.declared[reply.SubscriptionARN], names...)
	return nil
}

// blameSubscription adds advice to an SNS error about a subscription. It records the attribute at
// fault with the function [at], so that the error can point to that attribute's line in the file.
func blameSubscription(queue string, err error) error {
	cause, _, _ := strings.Cut(strings.TrimPrefix(err.Error(), "Unknown attribute "), ":")
	switch {
	case cause == "SQS endpoint ARN":
		return fmt.Errorf("%q must be the name or the ARN of a queue", queue)
	case strings.HasSuffix(cause, "nested filter policy"):
		cause = "FilterPolicy"
		err = fmt.Errorf(`%w; add "FilterPolicyScope": "MessageBody"`, err)
	}
	return at(fmt.Errorf("queue %q: %w", queue, err), strings.TrimSuffix(cause, " Reason"))
}

// queueARN returns the ARN of a queue, which the configuration gives by name or by ARN. If the
// queue does not exist, queueARN only adds a warning that points to n, because a client may create
// the queue later.
func (t *topicCreator) queueARN(n *node, queue string) string {
	name := lastPart(queue)
	if t.server.Queue(name) == nil {
		t.warnf("%s: topic %s: queue %q does not exist, and gets no messages until it does", n.place, t.name, name)
	}
	if name != queue {
		return queue
	}
	return "arn:aws:sqs:" + t.region + ":" + t.account + ":" + name
}

func lastPart(arn string) string { return arn[strings.LastIndexAny(arn, ":/")+1:] }

// deliveryDefaults holds the default of each attribute that affects the delivery of messages.
var deliveryDefaults = map[string]string{
	"ContentBasedDeduplication": "false", "FifoThroughputScope": "Topic", "SignatureVersion": "1", "MaximumMessageSize": "262144",
	"RawMessageDelivery": "false", "FilterPolicy": "", "FilterPolicyScope": "MessageAttributes", "RedrivePolicy": "",
}

// warnOfKept warns about subscriptions and delivery settings that are in the data file but not in
// the configuration.
func (t *topicCreator) warnOfKept() error {
	var kept []string
	compare := func(operation, arn, suffix string) error {
		reply, err := t.call(operation, "SubscriptionArn", arn)
		for _, a := range append(reply.TopicAttributes, reply.SubscriptionAttributes...) {
			usual, affectsDelivery := deliveryDefaults[a.Name]
			declared := slices.Contains(t.declared[arn], a.Name)
			if affectsDelivery && a.Value != usual && !declared {
				kept = append(kept, a.Name+suffix)
			}
		}
		return err
	}
	err := compare("GetTopicAttributes", t.arn, "")
	for page := (snsReply{}); err == nil; {
		page, err = t.call("ListSubscriptionsByTopic", "NextToken", page.NextToken)
		for _, s := range page.Subscriptions {
			if _, ok := t.declared[s.SubscriptionArn]; ok {
				err = cmp.Or(err, compare("GetSubscriptionAttributes", s.SubscriptionArn, " of "+lastPart(s.Endpoint)))
			} else {
				kept = append(kept, "the subscription of "+lastPart(s.Endpoint))
			}
		}
		if page.NextToken == "" {
			break
		}
	}
	slices.Sort(kept)
	if len(kept) > 0 {
		t.warnf("topic %s keeps settings from %s that are not in the configuration: %s", t.name, t.dataFile, strings.Join(kept, ", "))
	}
	return err
}

type snsAttribute struct {
	Name  string `xml:"key"`
	Value string `xml:"value"`
}

type snsSubscription struct{ SubscriptionArn, Endpoint string }

type snsReply struct {
	TopicARN               string            `xml:"CreateTopicResult>TopicArn"`
	SubscriptionARN        string            `xml:"SubscribeResult>SubscriptionArn"`
	TopicAttributes        []snsAttribute    `xml:"GetTopicAttributesResult>Attributes>entry"`
	SubscriptionAttributes []snsAttribute    `xml:"GetSubscriptionAttributesResult>Attributes>entry"`
	Subscriptions          []snsSubscription `xml:"ListSubscriptionsByTopicResult>Subscriptions>member"`
	NextToken              string            `xml:"ListSubscriptionsByTopicResult>NextToken"`
	Refusal                string            `xml:"Error>Message"`
}

// The method set calls an SNS operation that changes the attributes declared in n. If the server
// refuses the call, the method retries with the parameter MemsqsLenient. A policy that AWS would
// refuse then causes a warning instead of an error, as long as the policy works in memsqs.
func (t *topicCreator) set(n *node, operation string, parameters ...string) (snsReply, error) {
	reply, err := t.call(operation, parameters...)
	if reason, ok := err.(refusal); ok {
		reply, err = t.call(operation, append(parameters, "MemsqsLenient", "true")...)
		if err == nil {
			t.warnf("%s: topic %s: Amazon SNS would refuse this: %s", n.place, t.name, reason)
		}
	}
	return reply, err
}

// call runs an SNS operation on the topic, in process. The parameters are alternating names and
// values.
func (t *topicCreator) call(operation string, parameters ...string) (reply snsReply, err error) {
	form := url.Values{"Action": {operation}, "TopicArn": {t.arn}}
	for pair := range slices.Chunk(parameters, 2) {
		form.Set(pair[0], pair[1])
	}
	r, err := http.NewRequest("POST", "http://localhost/", strings.NewReader(form.Encode()))
	if err != nil {
		return reply, err
	}
	resp, err := t.server.Do(r)
	if err != nil {
		return reply, dataError{err} // only a failure of the -data file can cause this error
	}
	defer resp.Body.Close()
	err = xml.NewDecoder(resp.Body).Decode(&reply)
	if resp.StatusCode != http.StatusOK {
		err = refusal(strings.NewReplacer("Invalid parameter: ", "", "Attributes Reason: ", "", "Endpoint Reason: ", "").Replace(reply.Refusal))
	}
	return reply, err
}
