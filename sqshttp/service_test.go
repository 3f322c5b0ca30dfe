package sqshttp

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Clients of other services get an error in their own protocol.
func TestOtherServices(t *testing.T) {
	for _, c := range []struct{ service, method, target, body, want string }{
		{"s3", "PUT", "", "100%", `?><Error><Code>InvalidAction</Code><Message>memsqs does not serve the service &quot;s3&quot;`},
		{"sts", "POST", "", "Action=AssumeRole&Version=2011-06-15", "the STS action &quot;AssumeRole&quot;"},
		{"iam", "POST", "", "Action=GetUser&Version=2010-05-08", "<ErrorResponse"},
		{"", "POST", "", "Action=GetUser&Version=2010-05-08", "GetUser"},
		{"dynamodb", "POST", "DynamoDB_20120810.ListTables", "{}", `"message":"memsqs does not serve the service \"dynamodb\"`},
		{"", "POST", "DynamoDB_20120810.ListTables", "{}", "DynamoDB_20120810.ListTables"},
		{"lambda", "GET", "", "", `{"__type":`},
		{"sns", "POST", "", "Action=Publish&Version=2010-03-31", "sns.amazonaws.com"},
	} {
		r := httptest.NewRequest(c.method, "/", strings.NewReader(c.body))
		r.Header.Set("X-Amz-Target", c.target)
		if c.service != "" {
			r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=any/20260101/us-east-1/"+c.service+"/aws4_request")
		}
		status, _, body := do(t, NewServer(Options{}), r)
		require.Equal(t, 400, status, c)
		require.Contains(t, body, c.want)
		require.Contains(t, body, "It serves Amazon SQS; package snshttp adds topics")
	}
}

func TestSQSWithTheSignatureOfAnotherService(t *testing.T) {
	r := newRequest(t, "GetQueueUrl", in{"QueueName": "none"})
	r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=any/20260101/us-east-1/execute-api/aws4_request")
	_, _, body := do(t, NewServer(Options{}), r)
	require.Contains(t, body, "QueueDoesNotExist")
}

func TestCallerIdentity(t *testing.T) {
	ask := func(opts Options) (int, string) {
		r := httptest.NewRequest("POST", "/", strings.NewReader("Action=GetCallerIdentity&Version=2011-06-15"))
		r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=any/20260101/us-east-1/sts/aws4_request")
		status, _, body := do(t, NewServer(opts), r)
		return status, body
	}
	status, body := ask(Options{Account: "111122223333"})
	require.Equal(t, 200, status)
	require.Contains(t, body, `<GetCallerIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><GetCallerIdentityResult>`+
		`<Arn>arn:aws:iam::111122223333:user/memsqs</Arn><UserId>111122223333</UserId><Account>111122223333</Account>`)
	_, body = ask(Options{Verify: map[string]string{"any": "secret"}})
	require.Contains(t, body, "IncompleteSignature")
}
