package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// This file reads the files of -config and -verify.

const (
	configExample = `A file for -config looks like this (memsqs -h has more):
    {
      "orders": { "VisibilityTimeout": 60 },
      "jobs.fifo": {}
    }`
	keysExample = `A file for -verify looks like this:
    { "KEY ID": "SECRET" }`
)

// topicKey is the prefix that marks a topic in a configuration file. It cannot clash with a queue,
// because queue names contain no colons.
const topicKey = "topic:"

// queueSettings lists the settings that a queue can have in a configuration file. Each entry
// describes the setting's valid values and gives an example, for use in error messages.
var queueSettings = map[string]struct{ values, example string }{
	"ContentBasedDeduplication":     {"true or false, in a queue whose name ends in .fifo", `true`},
	"DeduplicationScope":            {"queue or messageGroup, in a queue whose name ends in .fifo", `"messageGroup"`},
	"DelaySeconds":                  {"0 to 900 whole seconds", `5`},
	"FifoQueue":                     {"left out, or true in a queue whose name ends in .fifo", `true`},
	"FifoThroughputLimit":           {"perQueue or perMessageGroupId, in a queue whose name ends in .fifo", `"perQueue"`},
	"KmsDataKeyReusePeriodSeconds":  {"60 to 86400 whole seconds", `300`},
	"KmsMasterKeyId":                {"a text", `"alias/aws/sqs"`},
	"MaximumMessageSize":            {"1024 to 1048576 bytes", `262144`},
	"MessageRetentionPeriod":        {"60 to 1209600 whole seconds", `86400`},
	"Policy":                        {"an object", `{"Version": "2012-10-17", "Statement": []}`},
	"ReceiveMessageWaitTimeSeconds": {"0 to 20 whole seconds", `20`},
	"RedriveAllowPolicy":            {"an object", `{"redrivePermission": "denyAll"}`},
	"RedrivePolicy":                 {"an object that names another queue", `{"deadLetterTargetArn": "orders-dead", "maxReceiveCount": 3}`},
	"SqsManagedSseEnabled":          {"true or false", `false`},
	"Tags":                          {"an object of texts", `{"team": "shop"}`},
	"VisibilityTimeout":             {"0 to 43200 whole seconds", `60`},
}

// settingHelp returns a sentence with the valid values and an example of the named queue setting.
func settingHelp(name string) string {
	s := queueSettings[name]
	return fmt.Sprintf("%s must be %s, as in %[1]q: %[3]s", name, s.values, s.example)
}

// otherFormats recognises the files of other tools, so that the error can name the format when a
// user passes such a file to -config.
var otherFormats = []struct {
	name string
	mark *regexp.Regexp
}{
	{"a template of CloudFormation", regexp.MustCompile(`AWSTemplateFormatVersion|AWS::S[QN]S::`)},
	{"a file of ElasticMQ", regexp.MustCompile(`(?m)^[ \t]*(include classpath|(queues|rest-sqs|node-address)(\s*=?\s*\{|\.\w))|defaultVisibilityTimeout`)},
	{"a file of goaws", regexp.MustCompile(`(?m)^[ \t]+(Queues|Topics|QueueAttributeDefaults|AccountId):|"Queues"\s*:\s*\[\s*\{\s*"Name"`)},
	{"the input of aws sqs create-queue", regexp.MustCompile(`"QueueName"\s*:\s*"`)},
	{"the output of aws sqs list-queues", regexp.MustCompile(`"QueueUrls"\s*:\s*\[`)},
}

// readFiles reads the files that the flags name, and adds the queues of -queue.
func (c *config) readFiles() error {
	for _, path := range c.configFiles {
		f, err := readJSONFile(path)
		if err != nil {
			return fmt.Errorf("-config: %w", err)
		}
		if err := c.addConfig(f); err != nil {
			return fmt.Errorf("%w\n%s", err, configExample)
		}
	}
	seen := make(map[string]bool)
	for _, name := range c.queueNames {
		if seen[name] {
			return fmt.Errorf("-queue: queue %q is there twice", name)
		}
		seen[name] = true
		c.addQueue(&node{place: place{source: "-queue"}, name: name})
	}
	if path := c.verifyFile; path != "" {
		f, err := readJSONFile(path)
		if err != nil {
			return fmt.Errorf("-verify: %w", err)
		}
		if err := c.addKeys(f); err != nil {
			return fmt.Errorf("%w\n%s", err, keysExample)
		}
	}
	return nil
}

// addConfig adds the queues and topics of a configuration file.
func (c *config) addConfig(f jsonFile) error {
	root, err := f.parse()
	if err == nil {
		// Inside a queue or a topic, a repeated name only causes a warning. A repeated queue or
		// topic is an error, which checkConfig reports.
		for _, n := range root.members {
			c.dropRepeats(n)
		}
		err = checkConfig(root)
	}
	if err != nil {
		head := f.text[:min(len(f.text), 256<<10)] // the regular expressions are too slow for a huge file
		for _, format := range otherFormats {
			if match := format.mark.FindIndex(head); match != nil {
				return fmt.Errorf("%s: this looks like %s, which memsqs cannot read", f.place(match[0]), format.name)
			}
		}
		return err
	}
	for _, n := range root.members {
		if strings.HasPrefix(n.name, topicKey) {
			c.topics = append(c.topics, n)
		} else {
			c.addQueue(n)
		}
	}
	return nil
}

// addQueue adds a queue to the configuration. If an earlier file declares the same queue, the
// settings are merged and the later ones win.
func (c *config) addQueue(q *node) {
	if earlier := c.queueByName[q.name]; earlier != nil {
		earlier.members = append(earlier.members, q.members...)
		return
	}
	if c.queueByName == nil {
		c.queueByName = make(map[string]*node)
	}
	c.queueByName[q.name] = q
	c.queues = append(c.queues, q)
}

func (c *config) dropRepeats(root *node) {
	for _, n := range root.dropRepeats() {
		c.warnf("%s: %q is there twice; the last value counts", n.place, n.name)
	}
}

// checkConfig checks the structure of a configuration file. The server checks the values later,
// when the queues and topics are created.
func checkConfig(root *node) error {
	if !root.isObject() {
		return root.errorf(`it must be an object of queues, as in {"orders": {}}`)
	}
	// The output of "aws sqs get-queue-attributes" has the single member "Attributes", whose values
	// are all strings. In any other file, "Attributes" is the name of a queue.
	a := root.member("Attributes")
	if a != nil && len(root.members) == 1 && hasOnlyStrings(a) {
		return a.errorf(`this looks like the output of aws sqs get-queue-attributes; replace "Attributes" with the name of the queue, and remove its ARN, times and counts`)
	}
	seen := make(map[string]bool)
	for _, n := range root.members {
		kind := "queue"
		name, isTopic := strings.CutPrefix(n.name, topicKey)
		if isTopic {
			kind = "topic"
		}
		switch {
		case seen[n.name]:
			return n.errorf("%s %q is there twice", kind, name)
		case !n.isObject() && !n.isNull():
			return n.errorf("%s %q must be an object of attributes, or {}", kind, name)
		case !isTopic:
			if err := checkQueue(n); err != nil {
				return err
			}
		}
		seen[n.name] = true
	}
	return nil
}

// hasOnlyStrings reports whether n has at least one member, and all its members are strings.
func hasOnlyStrings(n *node) bool {
	return len(n.members) > 0 && !slices.ContainsFunc(n.members, func(m *node) bool { return !m.isString() })
}

func checkQueue(q *node) error {
	for _, m := range q.members {
		if m.name == "Tags" && !m.isObject() && !m.isNull() {
			return m.errorf("queue %q: %s", q.name, settingHelp(m.name))
		}
		if _, ok := queueSettings[m.name]; ok {
			continue
		}
		hint := ""
		for name := range queueSettings {
			if strings.EqualFold(name, strings.NewReplacer("_", "", "-", "", " ", "").Replace(m.name)) {
				hint = fmt.Sprintf("; write %q", name)
			}
		}
		return m.errorf("queue %q: %q is not an attribute that you can set%s", q.name, m.name, hint)
	}
	return nil
}

// addKeys reads the access keys from the -verify file.
func (c *config) addKeys(f jsonFile) error {
	root, err := f.parse()
	if err != nil {
		return err
	}
	if len(root.members) == 0 {
		return root.errorf("it must be an object with at least one access key")
	}
	c.dropRepeats(root)
	c.keys = make(map[string]string)
	for _, n := range root.members {
		switch name := strings.ToLower(strings.ReplaceAll(n.name, "_", "")); {
		case strings.TrimPrefix(name, "aws") == "secretaccesskey":
			return n.errorf("%q is not an access key id; use the id as the name, and the secret as its value", n.name)
		case !n.isString() && !n.isNull():
			return n.errorf("the secret of %q must be a text in quotes", n.name)
		case asText(n.text) == "":
			c.warnf("%s: the secret of %q is empty, so no client can use this key", n.place, n.name)
		}
		c.keys[n.name] = asText(n.text)
	}
	return nil
}
