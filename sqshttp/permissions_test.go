package sqshttp

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Each permission is a statement of the policy. With the last one, the policy goes (rules 22.1, 22.2).
func TestPermissions(t *testing.T) {
	s := newServer(t, Options{})
	policy := func() string { return attributesOf(t, s, "q")["Policy"] }
	add := func(label string, accounts, actions []string) in {
		return in{"QueueUrl": "q", "Label": label, "AWSAccountIds": accounts, "Actions": actions}
	}
	remove := func(label string) in { return in{"QueueUrl": "q", "Label": label} }
	const head = `{"Version":"2008-10-17","Id":"arn:aws:sqs:us-east-1:000000000000:q/SQSDefaultPolicy","Statement":[`
	const one = `{"Sid":"one","Effect":"Allow","Principal":{"AWS":"arn:aws:iam::123456789012:root"},"Action":"SQS:ReceiveMessage","Resource":"arn:aws:sqs:us-east-1:000000000000:q"}`
	const two = `{"Sid":"two","Effect":"Allow","Principal":{"AWS":["arn:aws:iam::123456789012:root","arn:aws:iam::111111111111:root"]},"Action":["SQS:SendMessage","SQS:*"],"Resource":"arn:aws:sqs:us-east-1:000000000000:q"}`
	mustCall[any](t, s, "AddPermission", add("one", []string{"123456789012"}, []string{"ReceiveMessage"}))
	mustCall[any](t, s, "AddPermission", add("two", []string{"123456789012", "111111111111"}, []string{"SendMessage", "*"}))
	require.Equal(t, head+one+","+two+"]}", policy())

	requireRefused(t, s, map[string]refused{
		"same label":     {"AddPermission", add("one", []string{"1"}, []string{"*"}), "InvalidParameterValue", "Value one for parameter Label is invalid. Reason: Already exists."},
		"unknown label":  {"RemovePermission", remove("x"), "InvalidParameterValue", "Value x for parameter Label is invalid. Reason: can't find label on existing policy."},
		"bad label":      {"AddPermission", add("a b", []string{"1"}, []string{"*"}), "InvalidParameterValue", "Can only include alphanumeric"},
		"owner's action": {"AddPermission", add("x", []string{"1"}, []string{"*", "DeleteQueue"}), "InvalidParameterValue", "Value SQS:DeleteQueue for parameter ActionName is invalid. Reason: Only the queue owner"},
		"unknown action": {"AddPermission", add("x", []string{"1"}, []string{"Fly"}), "InvalidParameterValue", "list of valid actions"},
		"no label":       {"AddPermission", add("", []string{"1"}, []string{"*"}), "MissingParameter", "The request must contain the parameter Label."},
		"no account":     {"AddPermission", add("x", nil, []string{"*"}), "MissingParameter", "The request must contain the parameter AWSAccountIds."},
		"no action":      {"AddPermission", add("x", []string{"1"}, nil), "MissingParameter", "The request must contain the parameter Actions."},
		"eight actions":  {"AddPermission", add("x", []string{"1"}, strings.Split("********", "")), "OverLimit", "8 Actions were found, maximum allowed is 7. "}, // rule 22.3
	})

	mustCall[any](t, s, "RemovePermission", remove("one"))
	require.Equal(t, head+two+"]}", policy())
	mustCall[any](t, s, "RemovePermission", remove("two"))
	require.Empty(t, policy())
	_, text := refusal(t, s, "RemovePermission", remove("two"))
	require.Equal(t, "Value two for parameter Label is invalid. Reason: can't find label.", text)
}

// Only AddPermission counts the statements, so a stored policy with more of them still opens (rule
// 22.3).
func TestTwentyPermissionsAtMost(t *testing.T) {
	s := newServer(t, Options{})
	add := func(label int) in {
		return in{"QueueUrl": "q", "Label": strconv.Itoa(label), "AWSAccountIds": []string{"1"}, "Actions": []string{"*"}}
	}
	for label := range 20 {
		mustCall[any](t, s, "AddPermission", add(label))
	}
	requireRefused(t, s, map[string]refused{"21st": {"AddPermission", add(20), "OverLimit", "21 Statements were found, maximum allowed is 20. "}})
	mustCall[any](t, s, "RemovePermission", in{"QueueUrl": "q", "Label": "0"})
	mustCall[any](t, s, "AddPermission", add(20))

	setAttributes(t, s, "q", in{"Policy": `{"Statement":[` + strings.Repeat("{},", 30) + `{"Sid":"last"}]}`})
	mustCall[any](t, s, "RemovePermission", in{"QueueUrl": "q", "Label": "last"})
}

// AddPermission and RemovePermission leave the other statements of a policy as they are.
func TestPermissionsInAnExistingPolicy(t *testing.T) {
	s := newServer(t, Options{})
	const statement = `{"Sid":"mine","Effect":"Deny","Principal":"*","x":"<>"}`
	setAttributes(t, s, "q", in{"Policy": `{ "Version":"2012-10-17", "Statement":` + statement + ` }`})
	require.Equal(t, `{"Version":"2012-10-17","Statement":`+statement+`}`, attributesOf(t, s, "q")["Policy"])
	mustCall[any](t, s, "AddPermission", in{"QueueUrl": "q", "Label": "read", "AWSAccountIds": []string{"1"}, "Actions": []string{"*"}})
	require.Contains(t, attributesOf(t, s, "q")["Policy"], `{"Version":"2012-10-17","Statement":[`+statement+`,{"Sid":"read",`)
	mustCall[any](t, s, "RemovePermission", in{"QueueUrl": "q", "Label": "read"})
	require.Equal(t, `{"Version":"2012-10-17","Statement":[`+statement+`]}`, attributesOf(t, s, "q")["Policy"])
}
