package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/durable"
	"github.com/memsqs/memsqs/sqshttp"
)

// createQueues creates the configured queues. If a queue already exists because it was restored
// from -data, createQueues updates its attributes and tags.
func createQueues(server *sqshttp.Server, queues []*node) error {
	// Set the redrive policies last, because their dead-letter queues must exist by then.
	for _, step := range []func(*sqshttp.Server, *node) error{createQueue, setRedrivePolicy} {
		for _, q := range queues {
			err := step(server, q)
			if err == nil {
				continue
			}
			if m := q.cause(err); m != q {
				return m.errorf("queue %q: %w\n%s", q.name, err, settingHelp(m.name))
			}
			return q.errorf("queue %q: %w", q.name, err)
		}
	}
	return nil
}

// A queueInput holds the parameters of all the SQS operations that this command calls.
type queueInput struct {
	QueueName, QueueUrl string
	Attributes, Tags    map[string]string
	AttributeNames      []string
}

func createQueue(server *sqshttp.Server, q *node) error {
	in := queueInput{QueueName: q.name, QueueUrl: q.name, Attributes: make(map[string]string), Tags: make(map[string]string)}
	for _, m := range q.members {
		switch m.name {
		case "Tags":
			for _, tag := range m.members {
				in.Tags[tag.name] = asText(tag.text)
			}
		case "RedrivePolicy":
		default:
			in.Attributes[m.name] = asText(m.text)
		}
	}
	var err error
	if server.Queue(q.name) == nil {
		if strings.HasSuffix(q.name, ".fifo") && q.member("FifoQueue") == nil {
			in.Attributes["FifoQueue"] = "true"
		}
		_, err = callSQS(server, "CreateQueue", in)
	} else {
		if len(in.Attributes) > 0 {
			_, err = callSQS(server, "SetQueueAttributes", in)
		}
		if err == nil && len(in.Tags) > 0 {
			_, err = callSQS(server, "TagQueue", in)
		}
	}
	return blame(err)
}

// blame finds the first queue setting that an SQS error message mentions. It attaches that setting
// to the error with the function [at], so that the error can point to the setting's line in the
// file.
func blame(err error) error {
	text, ok := err.(refusal)
	if !ok {
		return err
	}
	for _, word := range strings.FieldsFunc(string(text), func(r rune) bool { return !unicode.IsLetter(r) }) {
		switch _, isSetting := queueSettings[word]; {
		case isSetting:
			return at(err, word)
		case word == "Tag" || word == "tags":
			return at(err, "Tags")
		case word == "SSE":
			return at(err, "SqsManagedSseEnabled")
		case word == "alphanumeric":
			text = refusal(strings.TrimSuffix(string(text), "."))
			return at(fmt.Errorf(`%w, as in "orders" or "jobs.fifo"`, text), "FifoQueue")
		}
	}
	return err
}

func setRedrivePolicy(server *sqshttp.Server, q *node) error {
	m := q.member("RedrivePolicy")
	if m == nil {
		return nil
	}
	_, err := callSQS(server, "SetQueueAttributes", queueInput{QueueUrl: q.name, Attributes: map[string]string{m.name: redrivePolicy(m.text)}})
	return at(err, m.name)
}

// A retainingStore opens each restored queue with the configured retention, if that is longer than
// the stored retention. The store decides which messages have expired when it opens a queue, so
// raising the retention in createQueues would be too late.
type retainingStore struct {
	*durable.Store
	queues map[string]*node // the configured queues by name; cleared once the stored queues are open
}

func (s retainingStore) Queue(cfg memsqs.Config) (*memsqs.Queue, error) {
	return s.Store.Queue(s.retain(cfg))
}

func (s retainingStore) FIFOQueue(cfg memsqs.Config) (*memsqs.FIFOQueue, error) {
	return s.Store.FIFOQueue(s.retain(cfg))
}

func (s retainingStore) retain(cfg memsqs.Config) memsqs.Config {
	if q := s.queues[cfg.Name]; q != nil && q.member("MessageRetentionPeriod") != nil {
		// Ignore an invalid value here, because createQueues reports it.
		n, _ := strconv.Atoi(asText(q.member("MessageRetentionPeriod").text))
		if 0 < n && n <= 1_209_600 {
			cfg.Retention = max(cfg.Retention, time.Duration(n)*time.Second)
		}
	}
	return cfg
}

// keptAttributes returns the attributes of a restored queue that differ from their defaults but are
// not in the configuration. Each result has the form Name=value.
func keptAttributes(server *sqshttp.Server, q *node) ([]string, error) {
	defaults := sqshttp.NewServer(sqshttp.Options{})
	defer defaults.Reset()
	if err := createQueue(defaults, &node{name: q.name}); err != nil {
		return nil, err
	}
	in := queueInput{QueueUrl: q.name, AttributeNames: slices.Sorted(maps.Keys(queueSettings))}
	in.AttributeNames = slices.DeleteFunc(in.AttributeNames, func(name string) bool {
		return name == "Tags" || q.member(name) != nil ||
			name == "SqsManagedSseEnabled" && q.member("KmsMasterKeyId") != nil // a KMS key turns this setting off
	})
	want, err := callSQS(defaults, "GetQueueAttributes", in)
	if err != nil {
		return nil, err
	}
	have, err := callSQS(server, "GetQueueAttributes", in)
	if have["KmsDataKeyReusePeriodSeconds"] == "300" { // the default, which only a queue with a KMS key shows
		delete(have, "KmsDataKeyReusePeriodSeconds")
	}
	var kept []string
	for _, name := range in.AttributeNames {
		if have[name] != want[name] {
			kept = append(kept, fmt.Sprintf("%s=%.200s", name, have[name]))
		}
	}
	return kept, err
}

// asText converts a JSON value to an attribute value for the API. It unquotes a string, and returns
// the JSON text of other values. null becomes "".
func asText(value json.RawMessage) string {
	var s string
	if json.Unmarshal(value, &s) != nil {
		return string(value)
	}
	return s
}

// redrivePolicy returns the RedrivePolicy in value as the API expects it. If the policy gives the
// dead-letter queue by name, redrivePolicy replaces the name with an ARN.
func redrivePolicy(value json.RawMessage) string {
	text := asText(value)
	var policy map[string]any
	if json.Unmarshal([]byte(text), &policy) != nil {
		return text // the server reports the invalid JSON
	}
	if target, ok := policy["deadLetterTargetArn"].(string); ok && !strings.Contains(target, ":") {
		policy["deadLetterTargetArn"] = "arn:aws:sqs:::" + target // the server ignores the region and the account
	}
	changed, _ := json.Marshal(policy)
	return string(changed)
}

// A refusal is the error message with which the server has refused an SQS or SNS call.
type refusal string

func (r refusal) Error() string { return string(r) }

// callSQS calls an SQS operation in process, and returns the attributes in the reply, if any.
func callSQS(server *sqshttp.Server, operation string, in queueInput) (map[string]string, error) {
	body, err := json.Marshal(in)
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequest("POST", "http://localhost/", bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("X-Amz-Target", "AmazonSQS."+operation)
	resp, err := server.Do(r)
	if err != nil {
		return nil, dataError{err} // only a failure of the -data file can cause this error
	}
	var reply struct {
		Attributes map[string]string
		Message    refusal
	}
	json.NewDecoder(resp.Body).Decode(&reply) // some replies are empty
	if resp.StatusCode != http.StatusOK {
		return nil, reply.Message
	}
	return reply.Attributes, nil
}
