package snshttp

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A topic is an SNS topic. A configuration change replaces the topic with a modified copy, and its
// maps and slices are never modified in place. As a result, a refused call changes nothing, and a
// publish can use a copy of the topic without holding the lock.
//
// The exported fields are saved in the store as JSON, so they are part of the file format.
type topic struct {
	Settings             settings          `json:",omitempty"`
	Tags                 map[string]string `json:",omitempty"`
	DataProtectionPolicy string            `json:",omitempty"`

	name          string
	subscriptions []*subscription // sorted by id
	fifo          *sequencer      // nil in a standard topic
}

func newTopic(name string) topic {
	t := topic{name: name}
	if isFIFO(name) {
		t.fifo = &sequencer{turn: make(chan struct{}, 1)}
	}
	return t
}

// sizeLimit returns the maximum size of a message, and of all messages in a batch together.
func (t *topic) sizeLimit() int {
	n, err := strconv.Atoi(t.Settings["MaximumMessageSize"])
	if err != nil { // the attribute is not set
		return defaultSizeLimit
	}
	return n
}

// findTopic returns the topic that arn names. c.mu must be held.
func (c *call) findTopic(arn string) (*topic, error) {
	region, name, err := parseARN("TopicArn", arn)
	if err != nil {
		return nil, err
	}
	if region != c.Region { // log the cause, because the error message of AWS does not name it
		c.host.Logger.WarnContext(c.ctx, "the ARN of a topic must have the region of the client", "arn", arn[:min(len(arn), 400)], "region", c.Region)
		return nil, invalid("TopicArn")
	}
	if t := c.topics[name]; t != nil {
		return t, nil
	}
	return nil, errNoTopic
}

type createTopicInput struct {
	Name                 string
	Attributes           map[string]string
	Tags                 []tag
	DataProtectionPolicy string
}

type topicARN struct{ TopicArn string }

// createTopic creates a topic. If the topic already exists, createTopic only checks that it has the
// given attributes and tags.
func (c *call) createTopic(in *createTopicInput) (any, error) {
	if !isName(in.Name, 256) || isFIFO(in.Name) != strings.EqualFold(in.Attributes["FifoTopic"], "true") {
		return nil, invalid("Topic Name")
	}
	if strings.EqualFold(in.Attributes["FifoTopic"], "false") {
		delete(in.Attributes, "FifoTopic")
	}
	t := newTopic(in.Name)
	old := c.topics[in.Name]
	if old != nil {
		t = *old
	}
	protection := cmp.Or(in.DataProtectionPolicy, t.DataProtectionPolicy)
	if err := cmp.Or(c.configureTopic(&t, in.Attributes, false), t.addTags(in.Tags), c.protect(&t, protection)); err != nil {
		return nil, err
	}
	out := topicARN{c.arn(t.name)}
	switch limit := c.limit(maxTopics); {
	case old == nil && len(c.topics) >= limit:
		return nil, topicLimitExceeded.errorf("The server has reached its limit of %d topics. Delete a topic, or raise the memory limit.", limit)
	case old == nil:
		return out, c.putTopic(&t)
	case !t.Settings.equal(old.Settings) || t.DataProtectionPolicy != old.DataProtectionPolicy:
		return nil, c.invalidAttribute("Topic already exists with different attributes")
	case !maps.Equal(t.Tags, old.Tags):
		return nil, invalid("Tags Reason: Topic already exists with different tags")
	}
	return out, nil
}

func (c *call) deleteTopic(in *topicARN) (any, error) {
	t, err := c.findTopic(in.TopicArn)
	if err == errNoTopic {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return nil, c.removeTopic(t)
}

type listInput struct{ TopicArn, NextToken string }

type listTopicsOutput struct {
	Topics    []topicARN
	NextToken string
}

func (c *call) listTopics(in *listInput) (any, error) {
	names, next, err := page(slices.Sorted(maps.Keys(c.topics)), in.NextToken)
	out := listTopicsOutput{[]topicARN{}, next}
	for _, name := range names {
		out.Topics = append(out.Topics, topicARN{c.arn(name)})
	}
	return out, err
}

// defaultDeliveryPolicy is the default of the attribute EffectiveDeliveryPolicy. It applies only to
// HTTP subscriptions, which memsqs lacks, but tools expect the attribute to exist.
const defaultDeliveryPolicy = `{"http":{"defaultHealthyRetryPolicy":{"minDelayTarget":20,"maxDelayTarget":20,` +
	`"numRetries":3,"numMaxDelayRetries":0,"numNoDelayRetries":0,"numMinDelayRetries":0,"backoffFunction":"linear"},` +
	`"disableSubscriptionOverrides":false,"defaultRequestPolicy":{"headerContentType":"text/plain; charset=UTF-8"}}}`

type attributesOutput struct{ Attributes map[string]string }

func (c *call) getTopicAttributes(in *topicARN) (any, error) {
	t, err := c.findTopic(in.TopicArn)
	if err != nil {
		return nil, err
	}
	all := map[string]string{
		"TopicArn":                c.arn(t.name),
		"Owner":                   c.host.Account,
		"DisplayName":             "",
		"Policy":                  c.policy(t),
		"EffectiveDeliveryPolicy": cmp.Or(t.Settings["DeliveryPolicy"], defaultDeliveryPolicy),
		"SubscriptionsConfirmed":  strconv.Itoa(len(t.subscriptions)),
		"SubscriptionsPending":    "0",
		"SubscriptionsDeleted":    "0",
	}
	if t.fifo != nil {
		all["ContentBasedDeduplication"] = "false"
	}
	maps.Copy(all, t.Settings)
	return attributesOutput{all}, nil
}

type setAttributeInput struct {
	TopicArn, SubscriptionArn, AttributeName string
	AttributeValue                           *string // nil if the request has no value
	leniency
}

func (in *setAttributeInput) change() settings {
	return settings{in.AttributeName: orEmpty(in.AttributeValue)}
}

func (c *call) setTopicAttributes(in *setAttributeInput) (any, error) {
	return nil, c.changeTopic(in.TopicArn, func(t *topic) error {
		return c.configureTopic(t, in.change(), in.MemsqsLenient)
	})
}

// changeTopic passes a copy of a topic to the function change. If that function succeeds, the copy
// replaces the topic. c.mu must be held.
func (c *call) changeTopic(arn string, change func(*topic) error) error {
	old, err := c.findTopic(arn)
	if err != nil {
		return err
	}
	t := *old
	if err := change(&t); err != nil {
		return err
	}
	return c.putTopic(&t)
}

var feedbackAttribute = regexp.MustCompile(`^(Application|Firehose|HTTP|Lambda|SQS)((Success|Failure)FeedbackRoleArn|SuccessFeedbackSampleRate)$`)

// configureTopic validates the changed attributes and sets them in t, which must be a copy of the
// topic. If lenient is true, it accepts any JSON object as the Policy, even one that AWS refuses.
func (c *call) configureTopic(t *topic, changes settings, lenient bool) (err error) {
	t.Settings, err = t.Settings.with(changes, func(name, value string) (string, error) {
		switch fifo := t.fifo != nil; {
		case fifo && name == "FifoTopic":
			return c.oneOf(name, value, "true")
		case fifo && name == "ContentBasedDeduplication":
			return c.oneOf(name, value, "true", "false")
		// Once the scope is MessageGroup, it cannot be changed back to Topic.
		case fifo && name == "FifoThroughputScope" && t.Settings[name] == "MessageGroup":
			return c.oneOf(name, value, "MessageGroup")
		case fifo && name == "FifoThroughputScope":
			return c.oneOf(name, value, "Topic", "MessageGroup")
		case name == "ContentBasedDeduplication", name == "FifoThroughputScope":
			return "", c.invalidAttribute("%s can only be set for FIFO topics", name)
		case name == "MaximumMessageSize":
			return c.checkSizeLimit(name, value)
		case name == "SignatureVersion":
			return c.oneOf(name, value, "1", "2")
		case name == "TracingConfig":
			return c.oneOf(name, value, "PassThrough", "Active")
		case name == "Policy" && !lenient:
			return value, c.checkPolicy(value)
		case name == "Policy", name == "DeliveryPolicy":
			return value, c.checkDocument(name, value)
		case name == "ArchivePolicy":
			return "", checkNoArchive(name, value)
		case name == "DisplayName":
			return value, c.checkLength(name, value, 100)
		case name == "KmsMasterKeyId", feedbackAttribute.MatchString(name):
			return value, c.checkLength(name, value, 2048)
		}
		return "", c.unknownAttribute(name)
	})
	return err
}
