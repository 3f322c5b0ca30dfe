//lint:file-ignore SA1019 Many programs still use the SDK v1.

package consumers_test

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/aws/aws-sdk-go/aws"
	"github.com/aws/aws-sdk-go/aws/credentials"
	"github.com/aws/aws-sdk-go/aws/session"
	"github.com/aws/aws-sdk-go/service/sqs"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

func newClientV1(t testing.TB, q *memsqstest.Queue) *sqs.SQS {
	// With AWS_CA_BUNDLE, NewSession changes its HTTP client, so parallel tests must not share one.
	sess := session.Must(session.NewSession(&aws.Config{HTTPClient: new(http.Client)}))
	return sqs.New(sess, &aws.Config{
		HTTPClient:  memsqstest.HTTPClient(t, q),
		Region:      aws.String("us-east-1"),
		Credentials: credentials.AnonymousCredentials,
		MaxRetries:  aws.Int(0), // retries would hide failures
	})
}

// A write to http.DefaultClient would be a data race between parallel tests.
func TestV1WithACABundleLeavesTheDefaultClientAlone(t *testing.T) {
	server := httptest.NewTLSServer(nil) // only for its certificate
	server.Close()
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	bundle := filepath.Join(t.TempDir(), "bundle.pem")
	require.NoError(t, os.WriteFile(bundle, certificate, 0o600))
	t.Setenv("AWS_CA_BUNDLE", bundle)

	q := memsqstest.NewQueue(t, memsqs.Config{})
	_, err := newClientV1(t, q).SendMessage(&sqs.SendMessageInput{QueueUrl: new("queue"), MessageBody: new("a")})
	require.NoError(t, err)
	require.Equal(t, 1, q.Stats().Messages)
	require.Nil(t, http.DefaultClient.Transport)
}

func TestV1InPlaceOfAMock(t *testing.T) {
	q := memsqstest.NewQueue(t, memsqs.Config{})
	client := newClientV1(t, q)
	q.PutMessage(memsqs.Message{Body: "a", ReceiveCount: 2, Attributes: map[string]memsqs.Attribute{"shop": {DataType: "String", StringValue: "b"}}})
	m := memsqstest.Take[*sqs.Message](q)
	require.Equal(t, "2", *m.Attributes["ApproximateReceiveCount"])
	require.Equal(t, "b", *m.MessageAttributes["shop"].StringValue)

	q.Fail(1, "DeleteMessage", memsqstest.Code("InternalError"))
	in := &sqs.DeleteMessageInput{QueueUrl: new("queue"), ReceiptHandle: m.ReceiptHandle}
	_, err := client.DeleteMessage(in)
	require.ErrorContains(t, err, "InternalError", "the client must not retry")
	require.Equal(t, []*sqs.DeleteMessageInput{in}, memsqstest.Inputs[sqs.DeleteMessageInput](q))
}
