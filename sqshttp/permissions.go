package sqshttp

import (
	"encoding/json"
	"slices"
	"strings"
)

// A policy is the value of a queue's Policy attribute. The server stores policies but does not
// enforce them.
type policy struct {
	Version   string            `json:",omitempty"`
	Id        string            `json:",omitempty"`
	Statement []json.RawMessage `json:",omitempty"`
}

// parsePolicy parses a policy from JSON. It returns false if value is not a policy.
func parsePolicy(value string) (p policy, ok bool) {
	var doc *struct {
		Version, Id string
		Statement   json.RawMessage // a statement or a list of them
	}
	if err := json.Unmarshal([]byte(value), &doc); err != nil || doc == nil {
		return p, false
	}
	p.Version, p.Id = doc.Version, doc.Id
	if len(doc.Statement) > 0 && doc.Statement[0] == '{' {
		p.Statement = []json.RawMessage{doc.Statement}
		return p, true
	}
	return p, doc.Statement == nil || json.Unmarshal(doc.Statement, &p.Statement) == nil
}

// find returns the index of the statement with the given label, or -1.
func (p *policy) find(label string) int {
	return slices.IndexFunc(p.Statement, func(text json.RawMessage) bool {
		var s struct{ Sid string }
		return json.Unmarshal(text, &s) == nil && s.Sid == label
	})
}

// withoutLabels returns a policy without the Sid of its statements, for a comparison (rule 19.3).
// If value is not a policy, withoutLabels returns it unchanged.
func withoutLabels(value string) string {
	p, ok := parsePolicy(value)
	if !ok {
		return value
	}
	for i, text := range p.Statement {
		var members map[string]json.RawMessage
		if json.Unmarshal(text, &members) == nil {
			delete(members, "Sid")
			p.Statement[i] = toJSON(members)
		}
	}
	return string(toJSON(p))
}

type addPermissionInput struct {
	QueueUrl      string
	Label         string
	AWSAccountIds []string
	Actions       []string
}

// sharedActions are the actions that AddPermission can grant (rule 22.5).
var sharedActions = strings.Fields(`* ChangeMessageVisibility ChangeMessageVisibilityBatch DeleteMessage DeleteMessageBatch
	GetQueueAttributes GetQueueUrl ListDeadLetterSourceQueues PurgeQueue ReceiveMessage SendMessage SendMessageBatch`)

// ownerActions are the actions that AddPermission refuses to grant, because only a queue's owner
// may call them.
var ownerActions = strings.Fields(`AddPermission CancelMessageMoveTask CreateQueue DeleteQueue ListMessageMoveTasks ListQueueTags
	ListQueues RemovePermission SetQueueAttributes StartMessageMoveTask TagQueue UntagQueue`)

// addPermission adds a statement to the policy of a queue (rule 22.1).
func (c *call) addPermission(in *addPermissionInput) (any, error) {
	q, err := c.find(in.QueueUrl)
	if err != nil {
		return nil, err
	}
	p, _ := parsePolicy(q.attributes["Policy"])
	switch n := len(in.Actions); {
	case in.Label == "":
		return nil, missing("Label")
	case !isWord(in.Label) || len(in.Label) > 80:
		return nil, invalidValue("Label", in.Label, "Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length.")
	case len(in.AWSAccountIds) == 0:
		return nil, missing("AWSAccountIds")
	case n == 0:
		return nil, missing("Actions")
	case n > 7:
		return nil, overLimit.errorf("%d Actions were found, maximum allowed is 7. ", n)
	case p.find(in.Label) >= 0:
		return nil, invalidValue("Label", in.Label, "Already exists.")
	}
	for _, action := range in.Actions {
		if slices.Contains(ownerActions, action) {
			return nil, invalidValue("ActionName", "SQS:"+action, "Only the queue owner is allowed to invoke this action.")
		}
		if !slices.Contains(sharedActions, action) {
			return nil, invalidValue("ActionName", "SQS:"+action, "Please refer to the appropriate WSDL for a list of valid actions.")
		}
	}
	if n := len(p.Statement) + 1; n > 20 { // rule 22.3
		return nil, overLimit.errorf("%d Statements were found, maximum allowed is 20. ", n)
	}

	type statement struct {
		Sid       string
		Effect    string
		Principal struct{ AWS any }
		Action    any
		Resource  string
	}
	s := statement{Sid: in.Label, Effect: "Allow", Resource: c.arn(q.name)}
	s.Principal.AWS = listOrOne("arn:aws:iam::", in.AWSAccountIds, ":root")
	s.Action = listOrOne("SQS:", in.Actions, "")
	if len(p.Statement) == 0 {
		p.Version = "2008-10-17"
		p.Id = c.arn(q.name) + "/SQSDefaultPolicy"
	}
	p.Statement = append(p.Statement, toJSON(s))
	return nil, c.changeAttributes(q, map[string]string{"Policy": string(toJSON(p))})
}

// listOrOne adds a prefix and a suffix to each element of list, and returns the results as a slice.
// If there is exactly one element, it returns a string instead, because a policy does not put a
// single value into a list.
func listOrOne(prefix string, list []string, suffix string) any {
	all := make([]string, len(list))
	for i, s := range list {
		all[i] = prefix + s + suffix
	}
	if len(all) == 1 {
		return all[0]
	}
	return all
}

type removePermissionInput struct {
	QueueUrl string
	Label    string
}

// removePermission removes a statement from the policy of a queue (rule 22.2).
func (c *call) removePermission(in *removePermissionInput) (any, error) {
	q, err := c.find(in.QueueUrl)
	if err != nil {
		return nil, err
	}
	p, hasPolicy := parsePolicy(q.attributes["Policy"])
	if !hasPolicy {
		return nil, invalidValue("Label", in.Label, "can't find label.")
	}
	i := p.find(in.Label)
	if i < 0 {
		return nil, invalidValue("Label", in.Label, "can't find label on existing policy.")
	}
	p.Statement = slices.Delete(p.Statement, i, i+1)
	value := ""
	if len(p.Statement) > 0 {
		value = string(toJSON(p))
	}
	return nil, c.changeAttributes(q, map[string]string{"Policy": value})
}
