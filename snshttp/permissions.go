package snshttp

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// This file handles access policies and data protection policies. The server stores them so that
// set-up scripts work, but does not enforce them.

// policy returns the access policy of a topic, or the default policy of AWS if none is set.
func (c *call) policy(t *topic) string {
	if policy := t.Settings["Policy"]; policy != "" {
		return policy
	}
	return fmt.Sprintf(`{"Version":"2008-10-17","Id":"__default_policy_ID","Statement":[{"Sid":"__default_statement_ID",`+
		`"Effect":"Allow","Principal":{"AWS":"*"},"Action":["SNS:GetTopicAttributes","SNS:SetTopicAttributes",`+
		`"SNS:AddPermission","SNS:RemovePermission","SNS:DeleteTopic","SNS:Subscribe","SNS:ListSubscriptionsByTopic",`+
		`"SNS:Publish"],"Resource":%s,"Condition":{"StringEquals":{"AWS:SourceOwner":%s}}}]}`, toJSON(c.arn(t.name)), toJSON(c.host.Account))
}

// actions are the actions that the policy of a topic can allow.
var actions = strings.Fields(`AddPermission DeleteTopic GetDataProtectionPolicy GetTopicAttributes
	ListSubscriptionsByTopic ListTagsForResource Publish PutDataProtectionPolicy Receive RemovePermission
	SetTopicAttributes Subscribe TagResource UntagResource`)

const outOfScope = "Policy statement action out of service scope!"

// oneOrMany is a list in an access policy. In JSON, a list of one value may omit the brackets.
type oneOrMany[T any] []T

func (l *oneOrMany[T]) UnmarshalJSON(text []byte) error {
	if text[0] != '[' && text[0] != 'n' {
		text = fmt.Appendf(nil, "[%s]", text)
	}
	*l = nil // if the JSON repeats a key, the last value wins
	return json.Unmarshal(text, (*[]T)(l))
}

// policyProblem returns the error message with which AWS refuses an access policy, followed by
// advice on how to fix the policy. It returns "" if the policy is valid.
func policyProblem(text string) string {
	var policy struct {
		Statement oneOrMany[struct{ Action oneOrMany[string] }]
	}
	if text != "" && (json.Unmarshal([]byte(text), &policy) != nil || len(policy.Statement) == 0) {
		return "Policy Error: null. It must be a JSON object with at least one valid Statement."
	}
	for _, s := range policy.Statement {
		for _, action := range s.Action {
			if !slices.ContainsFunc(actions, func(a string) bool { return strings.EqualFold("sns:"+a, action) }) {
				return fmt.Sprintf("%s Replace %.100q with actions of a topic, such as sns:Publish.", outOfScope, action)
			}
		}
	}
	return ""
}

func (c *call) checkPolicy(text string) error {
	if err := c.checkLength("Policy", text, maxDocument); err != nil {
		return err
	}
	if problem := policyProblem(text); problem != "" {
		return c.invalidAttribute("%s", problem)
	}
	return nil
}

type permissionInput struct {
	TopicArn, Label          string
	AWSAccountId, ActionName []string
}

func (c *call) addPermission(in *permissionInput) (any, error) {
	if in.Label == "" || len(in.AWSAccountId) == 0 || len(in.ActionName) == 0 {
		return nil, invalid("Label, AWSAccountId and ActionName are required")
	}
	for _, action := range in.ActionName {
		if !slices.Contains(actions, action) {
			return nil, invalid(outOfScope)
		}
	}
	for _, id := range in.AWSAccountId {
		if !c.isAccountID(id) {
			return nil, invalid("A provided account ID is not valid")
		}
	}
	// list formats the values as a JSON array, or as a JSON string if there is only one value.
	list := func(format string, values []string) string {
		for i, value := range values {
			values[i] = fmt.Sprintf(format, value)
		}
		if len(values) == 1 {
			return toJSON(values[0])
		}
		return toJSON(values)
	}
	return nil, c.setStatement(in, fmt.Appendf(nil, `{"Sid":%s,"Effect":"Allow","Principal":{"AWS":%s},"Action":%s,"Resource":%s}`,
		toJSON(in.Label), list("arn:aws:iam::%s:root", in.AWSAccountId), list("SNS:%s", in.ActionName), toJSON(in.TopicArn)))
}

// isAccountID reports whether AddPermission accepts id. An account of AWS has 12 digits, but tests
// often use fewer, and the server's own account can be any text. Whether AWS refuses "*" is unknown.
func (c *call) isAccountID(id string) bool {
	isNumber := id != "" && strings.Trim(id, "0123456789") == ""
	return isNumber || id == "*" || id == c.host.Account
}

func (c *call) removePermission(in *permissionInput) (any, error) {
	if in.Label == "" {
		return nil, invalid("Label")
	}
	return nil, c.setStatement(in, nil)
}

// setStatement adds a statement to the topic's access policy, with in.Label as its Sid. If
// statement is nil, it removes the statement with that Sid instead.
func (c *call) setStatement(in *permissionInput, statement json.RawMessage) error {
	return c.changeTopic(in.TopicArn, func(t *topic) error {
		var policy map[string]json.RawMessage
		if err := json.Unmarshal([]byte(c.policy(t)), &policy); err != nil {
			return err
		}
		var all oneOrMany[json.RawMessage]
		json.Unmarshal(policy["Statement"], &all) // ignore the error: a stored policy may lack Statement
		hasLabel := func(s json.RawMessage) bool {
			var id struct{ Sid string }
			return json.Unmarshal(s, &id) == nil && id.Sid == in.Label
		}
		switch i := slices.IndexFunc(all, hasLabel); {
		case i < 0 && statement == nil, i >= 0 && sameJSON(string(all[i]), string(statement)):
			return nil
		case i < 0:
			all = append(all, statement)
		case statement != nil:
			return invalid("Statement already exists")
		default:
			all = slices.DeleteFunc(all, hasLabel)
			if len(all) == 0 {
				return invalid("%.100s Reason: Policy must include at least one statement", in.Label)
			}
		}
		policy["Statement"] = []byte(toJSON(all))
		// Be lenient, so that existing statements that AWS would refuse do not block this change.
		return c.configureTopic(t, settings{"Policy": toJSON(policy)}, true)
	})
}

type dataProtection struct{ ResourceArn, DataProtectionPolicy string }

func (c *call) getDataProtectionPolicy(in *dataProtection) (any, error) {
	t, err := c.findTopic(in.ResourceArn)
	if err != nil {
		return nil, err
	}
	return dataProtection{DataProtectionPolicy: t.DataProtectionPolicy}, nil
}

func (c *call) putDataProtectionPolicy(in *dataProtection) (any, error) {
	return nil, c.changeTopic(in.ResourceArn, func(t *topic) error { return c.protect(t, in.DataProtectionPolicy) })
}

// protect validates the data protection policy and sets it in t, which must be a copy of the topic.
func (c *call) protect(t *topic, policy string) error {
	t.DataProtectionPolicy = policy
	return c.checkDocument("DataProtectionPolicy", policy)
}
