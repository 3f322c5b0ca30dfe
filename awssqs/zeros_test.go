package awssqs_test

import (
	"net/http/httptest"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/sqshttp"
)

// The test uses a socket and signatures, which notice a wrong length or hash of the request.
func TestZerosAreSentAndTextIsUnchanged(t *testing.T) {
	orders := newQueue(t, memsqs.Config{Delay: time.Minute})
	server := sqshttp.NewServer(sqshttp.Options{Verify: map[string]string{"memsqs": "memsqs"}})
	require.NoError(t, server.Add(orders))
	endpoint := httptest.NewServer(server)
	defer endpoint.Close()
	q := awssqs.NewQueue(awssqstest.NewClient(server, func(o *sqs.Options) {
		o.BaseEndpoint, o.HTTPClient = &endpoint.URL, endpoint.Client()
	}), "orders")

	const body = `{"DelaySeconds":-2147483648} \"DelaySeconds\":-2147483648`
	_, err := q.Send(t.Context(), memsqs.SendInput{Body: body, Delay: new(time.Duration)})
	require.NoError(t, err)
	msgs, err := q.Receive(t.Context(), memsqs.ReceiveInput{WaitTime: new(time.Duration)})
	require.NoError(t, err)
	require.Len(t, msgs, 1)
	require.Equal(t, body, msgs[0].Body)
	require.NoError(t, q.ChangeVisibilityBatch(t.Context(), []memsqs.VisibilityChange{{ReceiptHandle: msgs[0].ReceiptHandle}}))
	require.Equal(t, 1, orders.Stats().Visible)
}
