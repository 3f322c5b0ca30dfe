package snshttp_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/memsqs/memsqs/sqshttp"
)

func TestPermissions(t *testing.T) {
	c := newTopic(t, "t", "Policy", `{"Statement": {"Sid": "own"}}`)
	policy := func() string { return c.call("GetTopicAttributes").attributes()["Policy"] }
	grant := []string{"Label", "l", "AWSAccountId.member.1", "1", "ActionName.member.1", "Publish", "ActionName.member.2", "Subscribe"}
	c.call("AddPermission", grant...)
	c.call("AddPermission", grant...)
	c.refused("already exists", "AddPermission", grant[:6]...)
	c.refused("out of service scope", "AddPermission", append(grant, "ActionName.member.3", "Fly")...)
	assert.JSONEq(t, `{"Statement": [{"Sid": "own"}, {"Sid": "l", "Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::1:root"},
		"Action": ["SNS:Publish", "SNS:Subscribe"], "Resource": "`+c.arn+`"}]}`, policy())
	c.call("RemovePermission", "Label", "l")
	c.call("RemovePermission", "Label", "l")
	c.refused("own Reason: Policy must include at least one statement", "RemovePermission", "Label", "own")
	assert.JSONEq(t, `{"Statement": [{"Sid": "own"}]}`, policy())
}

func TestAccountOfAPermission(t *testing.T) {
	for id, valid := range map[string]bool{
		"123456789012": true, "1": true, "*": true, "local": true,
		"not-an-account": false, "arn:aws:iam::123456789012:root": false, "": false,
	} {
		t.Run(id, func(t *testing.T) {
			c := newClient(t, sqshttp.Options{Account: "local"}).topic("t")
			_, err := c.try("AddPermission", "Label", "granted", "ActionName.member.1", "Publish",
				"AWSAccountId.member.1", "2", "AWSAccountId.member.2", id)
			policy := c.call("GetTopicAttributes").attributes()["Policy"]
			if valid {
				assert.NoError(t, err)
				assert.Contains(t, policy, "arn:aws:iam::"+id+":root")
			} else {
				assert.EqualError(t, err, "400 InvalidParameter: Invalid parameter: A provided account ID is not valid")
				assert.NotContains(t, policy, "granted")
			}
		})
	}
}

func TestInvalidPolicies(t *testing.T) {
	const good = `{"Statement": [{"Action": "sns:Publish"}, {"Action": ["SNS:Publish", "SNS:Receive"]}]}`
	c := newTopic(t, "t", "Policy", good)
	refused := func(want, policy string) {
		c.refused("400 InvalidParameter: Invalid parameter: "+want, "SetTopicAttributes", "AttributeName", "Policy", "AttributeValue", policy)
		c.refused(want, "CreateTopic", named("u", "Policy", policy)...)
	}
	for _, policy := range []string{`{invalid-json`, `{}`, `[]`, `{"Statement": []}`, `{"Statement": null}`, `{"Statement": "a"}`, `{"Statement": {"Action": 1}}`} {
		refused("Policy Error: null", policy)
	}
	for _, action := range []string{`"sns:*"`, `"SNS:*"`, `"*"`, `"SNS:Fly"`, `"Publish"`, `["sns:Publish", "sqs:SendMessage"]`} {
		refused("Policy statement action out of service scope!", `{"Statement": {"Action": `+action+`}}`)
		refused("Policy statement action out of service scope!", `{"Statement": [{"Action": "sns:Publish"}, {"Action": `+action+`}]}`)
	}
	assert.Equal(t, good, c.call("GetTopicAttributes").attributes()["Policy"])
	assert.Equal(t, []string{"t"}, c.topics.Topics())
}

func TestDataProtectionPolicy(t *testing.T) {
	c := newTopic(t, "t")
	c.call("PutDataProtectionPolicy", "DataProtectionPolicy", `{"Name": "n"}`)
	c.refused("failed to parse", "PutDataProtectionPolicy", "DataProtectionPolicy", `{`)
	assert.Equal(t, `{"Name": "n"}`, c.call("GetDataProtectionPolicy").get("DataProtectionPolicy"))
}
