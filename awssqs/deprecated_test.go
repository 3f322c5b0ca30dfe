package awssqs

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/sqshttp"
)

func TestDeprecatedClients(t *testing.T) {
	server := sqshttp.NewServer(sqshttp.Options{})
	fake := NewFake(server)
	created, err := fake.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: new("orders")})
	require.NoError(t, err)
	_, err = Client(fake).SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: created.QueueUrl, MessageBody: new("hello")})
	require.NoError(t, err)
	msgs, err := NewQueue(NewClient(server), *created.QueueUrl).Receive(t.Context(), memsqs.ReceiveInput{})
	require.NoError(t, err)
	require.Len(t, msgs, 1)
	require.Equal(t, "hello", msgs[0].Body)
}
