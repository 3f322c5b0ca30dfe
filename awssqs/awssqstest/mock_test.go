package awssqstest_test

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/pubsub"
)

func TestInputsAreThoseOfTheProgram(t *testing.T) {
	ctx, q := t.Context(), memsqstest.NewQueue(t, memsqs.Config{Name: "orders"})
	client, url := awssqstest.ClientOf(t, q), new("orders")

	send := &sqs.SendMessageBatchInput{QueueUrl: url, Entries: []types.SendMessageBatchRequestEntry{{
		Id: new("a"), MessageBody: new("<ä>"), DelaySeconds: 5,
		MessageAttributes: map[string]types.MessageAttributeValue{"key": {DataType: new("Binary"), BinaryValue: []byte{0, 255}}},
	}}}
	client.SendMessageBatch(ctx, send)
	require.Equal(t, []*sqs.SendMessageBatchInput{send}, memsqstest.Inputs[sqs.SendMessageBatchInput](q))
	require.Empty(t, memsqstest.Inputs[sqs.SendMessageInput](q))

	receive := &sqs.ReceiveMessageInput{QueueUrl: url, MaxNumberOfMessages: 11, MessageAttributeNames: []string{"All"}}
	client.ReceiveMessage(ctx, receive)
	require.Equal(t, []*sqs.ReceiveMessageInput{receive}, memsqstest.Inputs[sqs.ReceiveMessageInput](q))

	lookUp := &sqs.GetQueueUrlInput{QueueName: url}
	client.GetQueueUrl(ctx, lookUp)
	require.Equal(t, []*sqs.GetQueueUrlInput{lookUp}, memsqstest.Inputs[sqs.GetQueueUrlInput](q))
}

func TestTakeReturnsWhatAClientGets(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		q := memsqstest.NewFIFOQueue(t, memsqs.Config{})
		attributes := map[string]memsqs.Attribute{"key": {DataType: "Binary", BinaryValue: []byte{0, 255}}}
		q.PutMessage(memsqs.Message{Body: "a", Attributes: attributes, GroupID: "g", ReceiveCount: 3})
		taken := memsqstest.Take[types.Message](q)
		require.Equal(t, "3", taken.Attributes["ApproximateReceiveCount"])
		require.NoError(t, q.ChangeVisibility(t.Context(), *taken.ReceiptHandle, 0))

		out, err := awssqstest.ClientOf(t, q).ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{
			QueueUrl: new("queue.fifo"), MessageAttributeNames: []string{"All"}, MessageSystemAttributeNames: []types.MessageSystemAttributeName{"All"},
		})
		require.NoError(t, err)
		taken.ReceiptHandle = out.Messages[0].ReceiptHandle
		taken.Attributes["ApproximateReceiveCount"] = "4"
		require.Equal(t, out.Messages[0], taken)
	})
}

func TestErrorOnDemandMeansTheSameBothWays(t *testing.T) {
	failures := []error{&types.QueueDoesNotExist{}, &types.KmsAccessDenied{}, &types.RequestThrottled{}, &types.OverLimit{}, memsqstest.LostAnswer}
	for code := range strings.FieldsSeq(`AccessDenied AccessDeniedException AWS.SimpleQueueService.NonExistentQueue BatchRequestTooLong
		EmptyBatchRequest EmptyValue ExpiredToken InternalError InternalFailure InvalidAddress InvalidMessageContents InvalidParameterValue
		KmsDisabled KmsThrottled MessageNotInflight MissingParameter OverLimit PurgeQueueInProgress QueueDoesNotExist
		ReceiptHandleIsInvalid RequestExpired RequestThrottled RequestTimeout ServiceUnavailable SlowDown ThrottlingException
		TooManyEntriesInBatchRequest TooManyRequestsException UnsupportedOperation Unheard`) {
		failures = append(failures, memsqstest.Code(code))
	}
	sentinels := []error{
		memsqs.ErrClosed, memsqs.ErrMissingParameter, memsqs.ErrInvalidParameterValue, memsqs.ErrInvalidMessageContents, memsqs.ErrMessageGone,
		memsqs.ErrReceiptHandleIsInvalid, memsqs.ErrTooManyInFlight, memsqs.ErrBatchEmpty, memsqs.ErrBatchTooMany, memsqs.ErrBatchTooLong,
	}
	for _, failure := range failures {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		q.Fail(2, "SendMessage", failure)
		_, direct := q.Send(t.Context(), memsqs.SendInput{Body: "a"})
		_, distant := awssqs.NewQueue(awssqstest.ClientOf(t, q), "queue").Send(t.Context(), memsqs.SendInput{Body: "a"})
		require.ErrorIs(t, direct, failure)
		require.Equal(t, pubsub.Description{}.Judge(distant), pubsub.Description{}.Judge(direct), "%v", distant)
		for _, s := range sentinels {
			require.Equal(t, errors.Is(distant, s), errors.Is(direct, s), "%v, %v", distant, s)
		}
	}
}

func TestClientOfSharesSends(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		q.Fail(-1, "", memsqstest.Slow(20*time.Millisecond))
		p := pubsub.Publisher{Queue: awssqs.NewQueue(awssqstest.ClientOf(t, q), "queue")}
		var all sync.WaitGroup
		for range 200 {
			all.Go(func() { p.Publish(t.Context(), memsqs.SendInput{Body: "job"}) })
		}
		all.Wait()
		require.Equal(t, 200, q.Stats().Messages)
		require.Less(t, len(q.Calls("SendMessage")), 100)
	})
}
