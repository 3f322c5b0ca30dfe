package snshttp_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestPermissions(t *testing.T) {
	c := newTopic(t, "t", "Policy", `{"Statement": {"Sid": "own"}}`)
	policy := func() string { return c.call("GetTopicAttributes").attributes()["Policy"] }
	grant := []string{"Label", "l", "AWSAccountId.member.1", "1", "ActionName.member.1", "Publish", "ActionName.member.2", "Subscribe"}
	c.call("AddPermission", grant...)
	c.refused("already exists", "AddPermission", grant...)
	c.refused("out of service scope", "AddPermission", append(grant, "ActionName.member.3", "Fly")...)
	assert.JSONEq(t, `{"Statement": [{"Sid": "own"}, {"Sid": "l", "Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::1:root"},
		"Action": ["SNS:Publish", "SNS:Subscribe"], "Resource": "`+c.arn+`"}]}`, policy())
	c.call("RemovePermission", "Label", "l")
	assert.JSONEq(t, `{"Statement": [{"Sid": "own"}]}`, policy())
}

func TestDataProtectionPolicy(t *testing.T) {
	c := newTopic(t, "t")
	c.call("PutDataProtectionPolicy", "DataProtectionPolicy", `{"Name": "n"}`)
	c.refused("failed to parse", "PutDataProtectionPolicy", "DataProtectionPolicy", `{`)
	assert.Equal(t, `{"Name": "n"}`, c.call("GetDataProtectionPolicy").get("DataProtectionPolicy"))
}
