package sqshttp

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/fault"
	"github.com/memsqs/memsqs/internal/query"
	"github.com/memsqs/memsqs/internal/rule"
)

// The limits of Amazon SQS in seconds, which is the unit of its API.
const (
	maxWaitSeconds       = int(rule.MaxWaitTime / time.Second)
	maxVisibilitySeconds = int(rule.MaxVisibilityTimeout / time.Second)
)

type getAttributesInput struct {
	QueueUrl       string
	AttributeNames []string
}

type getAttributesOutput struct {
	Attributes map[string]string `json:",omitempty"`
}

// attributeNames are the names that GetQueueAttributes accepts.
var attributeNames = strings.Fields(`All ApproximateNumberOfMessages ApproximateNumberOfMessagesDelayed
	ApproximateNumberOfMessagesNotVisible ContentBasedDeduplication CreatedTimestamp DeduplicationScope DelaySeconds FifoQueue
	FifoThroughputLimit KmsDataKeyReusePeriodSeconds KmsMasterKeyId LastModifiedTimestamp MaximumMessageSize MessageRetentionPeriod
	Policy QueueArn ReceiveMessageWaitTimeSeconds RedriveAllowPolicy RedrivePolicy SqsManagedSseEnabled VisibilityTimeout`)

func (c *call) getQueueAttributes(in *getAttributesInput) (any, error) {
	q, err := c.find(in.QueueUrl)
	if err != nil {
		return nil, err
	}
	for _, name := range in.AttributeNames {
		if !slices.Contains(attributeNames, name) {
			return nil, invalidAttributeName.errorf("Unknown Attribute %s.", name)
		}
	}
	cfg := q.Config()
	attributes := c.attributes(q, &cfg, q.attributes)
	maps.DeleteFunc(attributes, func(name, _ string) bool {
		return !slices.Contains(in.AttributeNames, name) && !slices.Contains(in.AttributeNames, "All")
	})
	return getAttributesOutput{attributes}, nil
}

type setAttributesInput struct {
	QueueUrl   string
	Attributes map[string]string
}

func (c *call) setQueueAttributes(in *setAttributesInput) (any, error) {
	q, err := c.find(in.QueueUrl)
	if err != nil {
		return nil, err
	}
	if len(in.Attributes) == 0 {
		return nil, missing("Attribute.Name")
	}
	return nil, c.changeAttributes(q, in.Attributes)
}

// changeAttributes sets the given attributes of a queue. If one value is invalid, it changes
// nothing (rule 18.4).
func (c *call) changeAttributes(q *queue, values map[string]string) error {
	if err := checkPolicySizes(values); err != nil {
		return err
	}
	var others map[string]string
	var refused error
	err := q.Configure(func(cfg *memsqs.Config) {
		next := *cfg
		others = maps.Clone(q.attributes)
		refused = c.server.apply(values, &next, q.FIFO(), others)
		if refused == nil {
			*cfg = next
		}
	})
	if refused != nil {
		return refused
	}
	if err != nil {
		return c.queueError(err)
	}
	others["LastModifiedTimestamp"] = showTime(c.server.now())
	q.attributes = others
	return c.save(q)
}

// checkPolicySizes refuses attributes whose JSON is too large to decode.
func checkPolicySizes(values map[string]string) error {
	for _, name := range []string{"Policy", "RedriveAllowPolicy", "RedrivePolicy"} {
		if len(values[name]) > 1<<20 || query.CountJSON([]byte(values[name])) != nil {
			return invalidAttributeValue.errorf("Invalid value for the parameter %s. Reason: It has more than 1 MiB or more than %d values.", name, query.MaxValues)
		}
	}
	return nil
}

// compareAttributes refuses a CreateQueue call for an existing queue whose attributes differ from
// values (rule 19.3). A client can write the same value in several ways, so compareAttributes
// applies the values to a copy of the queue's settings, and compares the settings before and after.
func (c *call) compareAttributes(q *queue, values map[string]string) error {
	cfg := q.Config()
	others := maps.Clone(q.attributes)
	now := c.attributes(q, &cfg, others)
	if err := c.server.apply(values, &cfg, q.FIFO(), others); err != nil {
		return err
	}
	if fault.Adopt(q, cfg) {
		return nil
	}
	wanted := c.attributes(q, &cfg, others)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		same := now[name] == wanted[name] || name == "Policy" && withoutLabels(now[name]) == withoutLabels(wanted[name])
		if !same {
			return queueNameExists.errorf("A queue already exists with the same name and a different value for attribute %s", name)
		}
	}
	return nil
}

// attributes returns all SQS attributes of a queue (rule 18.2). It takes the settings from cfg. The
// map named others supplies the attributes for which a Config has no field.
func (c *call) attributes(q *queue, cfg *memsqs.Config, others map[string]string) map[string]string {
	seconds := func(d time.Duration) string { // rounds up, because Go code can set fractions of a second
		return strconv.Itoa(int((d + time.Second - 1) / time.Second))
	}
	stats := q.Stats()
	a := map[string]string{
		"ApproximateNumberOfMessages":           strconv.Itoa(stats.Visible),
		"ApproximateNumberOfMessagesDelayed":    strconv.Itoa(stats.Delayed),
		"ApproximateNumberOfMessagesNotVisible": strconv.Itoa(stats.InFlight),
		"DelaySeconds":                          seconds(cfg.Delay),
		"MaximumMessageSize":                    strconv.Itoa(cfg.MaxMessageSize),
		"MessageRetentionPeriod":                seconds(shownRetention(cfg)),
		"QueueArn":                              c.arn(q.name),
		"ReceiveMessageWaitTimeSeconds":         seconds(cfg.WaitTime),
		"VisibilityTimeout":                     seconds(*cfg.VisibilityTimeout),
	}
	if q.FIFO() {
		a["FifoQueue"] = "true"
		a["ContentBasedDeduplication"] = strconv.FormatBool(cfg.ContentBasedDeduplication)
		a["DeduplicationScope"] = "queue"
		if cfg.DeduplicationScope == memsqs.DeduplicateGroup {
			a["DeduplicationScope"] = "messageGroup"
		}
	}
	if dead := cfg.DeadLetterQueue; dead != nil && dead.Config().Name != "" {
		a["RedrivePolicy"] = string(toJSON(struct {
			DeadLetterTargetArn string `json:"deadLetterTargetArn"`
			MaxReceiveCount     int    `json:"maxReceiveCount"`
		}{c.arn(dead.Config().Name), cfg.MaxReceiveCount}))
	}
	maps.Copy(a, others)
	const reusePeriod = "KmsDataKeyReusePeriodSeconds" // rule 18.3
	a[reusePeriod] = cmp.Or(a[reusePeriod], "300")
	if a["KmsMasterKeyId"] == "" {
		delete(a, reusePeriod)
	}
	return a
}

// shownRetention returns the retention that clients see. They see memsqs.Forever as 14 days, the
// longest retention that SQS allows.
func shownRetention(cfg *memsqs.Config) time.Duration { return min(cfg.Retention, rule.MaxRetention) }

// apply checks the given attribute values and stores them in cfg. Attributes for which a Config has
// no field go into the map named others. After an error, cfg and that map may be partly changed.
// s.mu must be held.
func (s *Server) apply(values map[string]string, cfg *memsqs.Config, fifo bool, others map[string]string) error {
	if values["KmsMasterKeyId"] != "" && strings.EqualFold(values["SqsManagedSseEnabled"], "true") {
		return invalidAttributeName.errorf("You can use one type of server-side encryption (SSE) at one time. You can either enable KMS SSE or SQS SSE.")
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		value := values[name]
		valid := true // the three parsers below set valid to false for a bad value
		integer := func(least, most int) int {
			n, err := strconv.Atoi(value)
			valid = err == nil && least <= n && n <= most
			return n
		}
		seconds := func(least, most int) time.Duration { return time.Duration(integer(least, most)) * time.Second }
		boolean := func() bool { // ignores upper and lower case (rule 18.12)
			isTrue := strings.EqualFold(value, "true")
			valid = isTrue || strings.EqualFold(value, "false")
			return isTrue
		}

		if !fifo { // rule 18.10
			switch name {
			case "FifoQueue", "ContentBasedDeduplication":
				return invalidAttributeName.errorf("Unknown Attribute %s.", name)
			case "DeduplicationScope", "FifoThroughputLimit":
				return invalidAttributeName.errorf("You can specify the %s only when FifoQueue is set to true.", name)
			}
		}
		switch name {
		case "DelaySeconds":
			cfg.Delay = seconds(0, 900)
		case "MaximumMessageSize":
			cfg.MaxMessageSize = integer(1024, 1<<20)
		case "MessageRetentionPeriod":
			// Clients see Forever as 14 days. A client that only writes back the value that it has
			// read must not shorten the retention.
			retention := seconds(60, 1_209_600)
			if retention != shownRetention(cfg) {
				cfg.Retention = retention
			}
		case "ReceiveMessageWaitTimeSeconds":
			cfg.WaitTime = seconds(0, maxWaitSeconds)
		case "VisibilityTimeout":
			cfg.VisibilityTimeout = new(seconds(0, maxVisibilitySeconds))

		case "FifoQueue":
			if !boolean() && valid {
				return invalidAttributeValue.errorf("Invalid value for the parameter FifoQueue. Reason: Modifying queue type is not supported.")
			}
		case "ContentBasedDeduplication":
			cfg.ContentBasedDeduplication = boolean()
		case "DeduplicationScope":
			cfg.DeduplicationScope = memsqs.DeduplicateQueue
			if value == "messageGroup" {
				cfg.DeduplicationScope = memsqs.DeduplicateGroup
			}
			valid = value == "messageGroup" || value == "queue"
		case "FifoThroughputLimit":
			others[name] = value
			valid = value == "perQueue" || value == "perMessageGroupId"

		// A queue has at most one kind of encryption, so enabling one disables the other (rule
		// 18.14).
		case "KmsMasterKeyId":
			others[name] = value
			if value == "" {
				delete(others, name)
			} else {
				others["SqsManagedSseEnabled"] = "false"
			}
		case "KmsDataKeyReusePeriodSeconds":
			others[name] = strconv.Itoa(integer(60, 86_400))
		case "SqsManagedSseEnabled":
			others[name] = "false"
			if boolean() {
				others[name] = "true"
				delete(others, "KmsMasterKeyId")
			}

		case "Policy":
			delete(others, name)
			if value != "" { // rule 18.3
				_, valid = parsePolicy(value)
				if valid {
					others[name] = string(toJSON(json.RawMessage(value)))
				}
			}
		case "RedrivePolicy":
			var err error
			cfg.DeadLetterQueue, cfg.MaxReceiveCount, err = s.redrivePolicy(cfg.Name, fifo, value)
			if err != nil {
				return err
			}
		case "RedriveAllowPolicy":
			delete(others, name)
			if value != "" {
				policy, err := parseRedriveAllowPolicy(value)
				if err != nil {
					return err
				}
				others[name] = string(toJSON(policy))
			}
		default:
			return invalidAttributeName.errorf("Unknown Attribute %s.", name)
		}
		if !valid {
			return invalidAttributeValue.errorf("Invalid value for the parameter %s.", name)
		}
	}
	if others["FifoThroughputLimit"] == "perMessageGroupId" && cfg.DeduplicationScope != memsqs.DeduplicateGroup { // rule 18.13
		return invalidAttributeValue.errorf("Invalid value for the parameter FifoThroughputLimit. Reason: To set FifoThroughputLimit to perMessageGroupId, the DeduplicationScope must be messageGroup.")
	}
	return nil
}

// redrivePolicy parses value as the RedrivePolicy of the queue named source, and checks that this
// queue may use the dead-letter queue in the policy. An empty value is the only way to say that the
// queue has no dead-letter queue (rule 15.10). s.mu must be held.
func (s *Server) redrivePolicy(source string, fifo bool, value string) (deadLetterQueue memsqs.AnyQueue, maxReceiveCount int, err error) {
	if value == "" {
		return nil, 0, nil
	}
	arn, maxReceiveCount, err := parseRedrivePolicy(value)
	if err != nil {
		return nil, 0, err
	}
	name := nameInARN(arn)
	target := s.find(name)
	switch {
	case target == nil:
		return nil, 0, invalidValue("RedrivePolicy", value, "Dead letter target does not exist.")
	case target.FIFO() != fifo:
		return nil, 0, invalidValue("RedrivePolicy", value, "Dead-letter queue must be same type of queue as the source..")
	case !target.allowsDeadLettersOf(source):
		shown := fmt.Sprintf("RedrivePolicy(maxReceiveCount=%d, deadLetterTargetArn=%s)", maxReceiveCount, arn)
		return nil, 0, invalidValue("RedrivePolicy", shown, "The value for the dead-letter queue's RedriveAllowPolicy attribute prevents you from completing this request.")
	}
	// Remember the name, so that Server.connect looks for the source queues if the dead-letter
	// queue is deleted and created again.
	s.deadLetterQueues[name] = true
	return target.AnyQueue, maxReceiveCount, nil
}

func parseRedrivePolicy(value string) (arn string, maxReceiveCount int, err error) {
	var policy *struct {
		DeadLetterTargetArn string
		MaxReceiveCount     json.RawMessage // clients send a number, with or without quotes
	}
	if err := json.Unmarshal([]byte(value), &policy); err != nil || policy == nil {
		return "", 0, invalidAttributeValue.errorf("Invalid value for the parameter RedrivePolicy. Reason: Redrive policy is not a valid JSON map.")
	}
	count := strings.Trim(string(policy.MaxReceiveCount), `"`)
	maxReceiveCount, err = strconv.Atoi(count)
	arn = policy.DeadLetterTargetArn
	problem := ""
	switch {
	case count == "":
		problem = "Redrive policy does not contain mandatory attribute: maxReceiveCount."
	case arn == "":
		problem = "Redrive policy does not contain mandatory attribute: deadLetterTargetArn."
	case err != nil || maxReceiveCount < 1 || maxReceiveCount > 1000:
		problem = "Invalid value for maxReceiveCount: " + count + ", valid values are from 1 to 1000 both inclusive."
	case nameInARN(arn) == "":
		problem = "Invalid value for deadLetterTargetArn."
	default:
		return arn, maxReceiveCount, nil
	}
	return "", 0, invalidValue("RedrivePolicy", value, problem)
}

// A redriveAllowPolicy says which source queues may use a queue as their dead-letter queue (rule
// 15.13).
type redriveAllowPolicy struct {
	RedrivePermission string   `json:"redrivePermission"` // allowAll, denyAll or byQueue
	SourceQueueArns   []string `json:"sourceQueueArns,omitempty"`
}

func parseRedriveAllowPolicy(value string) (policy *redriveAllowPolicy, err error) {
	if err := json.Unmarshal([]byte(value), &policy); err != nil || policy == nil {
		return nil, invalidAttributeValue.errorf("Invalid value for the parameter RedriveAllowPolicy. Reason: Redrive allow policy is not a valid JSON map.")
	}
	const refusal = "Amazon SQS can't create the redrive allow policy"
	byQueue := policy.RedrivePermission == "byQueue"
	problem := ""
	switch n := len(policy.SourceQueueArns); {
	case !byQueue && policy.RedrivePermission != "allowAll" && policy.RedrivePermission != "denyAll":
		return nil, invalidAttributeValue.errorf("Invalid value for the parameter RedriveAllowPolicy. Reason: " + refusal + ", as it’s in an unsupported format. " +
			"redrivePermission must be allowAll, denyAll, or byQueue with 1 to 10 sourceQueueArns.")
	case !byQueue && n > 0:
		problem = "To specify one or more source queue ARNs, you must set redrivePermission to byQueue."
	case byQueue && n == 0:
		problem = "When you specify the byQueue permission type, you must also specify one or more sourceQueueArns values."
	case n > 10:
		problem = "The maximum number of source queue ARNs you can specify is 10."
	default:
		return policy, nil
	}
	return nil, invalidValue("RedriveAllowPolicy", value, refusal+". "+problem)
}

// allowsDeadLettersOf reports whether the queue named source may use q as its dead-letter queue.
func (q *queue) allowsDeadLettersOf(source string) bool {
	policy, err := parseRedriveAllowPolicy(q.attributes["RedriveAllowPolicy"])
	// Parsing fails only if q has no policy, and then all queues are allowed.
	return err != nil || policy.RedrivePermission == "allowAll" ||
		slices.ContainsFunc(policy.SourceQueueArns, func(arn string) bool { return nameInARN(arn) == source })
}

// showTime formats a time for a queue attribute, as Unix seconds.
func showTime(t time.Time) string { return strconv.FormatInt(t.Unix(), 10) }
