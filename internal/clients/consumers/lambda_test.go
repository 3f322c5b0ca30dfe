package consumers_test

import (
	"context"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-lambda-go/events"
	"github.com/aws/aws-lambda-go/lambda"
	"github.com/aws/aws-lambda-go/lambdacontext"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

func newHandler(handle handler) func(context.Context, events.SQSEvent) (events.SQSEventResponse, error) {
	return func(ctx context.Context, e events.SQSEvent) (resp events.SQSEventResponse, err error) {
		for _, r := range e.Records {
			if handle(ctx, r.Body) != nil {
				resp.BatchItemFailures = append(resp.BatchItemFailures, events.SQSBatchItemFailure{ItemIdentifier: r.MessageId})
			}
		}
		return resp, nil
	}
}

func TestLambdaFillsEveryField(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memsqstest.NewFIFOQueue(t, memsqs.Config{})
		_, err := q.Send(t.Context(), memsqs.SendInput{Body: "a", GroupID: "g", DeduplicationID: "d", TraceHeader: "Root=1",
			Attributes: map[string]memsqs.Attribute{"b": {DataType: "Binary", BinaryValue: []byte{0, 255}}}})
		require.NoError(t, err)
		var got events.SQSMessage
		var gotContext *lambdacontext.LambdaContext
		ctx := lambdacontext.NewContext(t.Context(), &lambdacontext.LambdaContext{AwsRequestID: "request"})
		go q.RunLambda(ctx, lambda.NewHandler(func(ctx context.Context, e events.SQSEvent) {
			got = e.Records[0]
			gotContext, _ = lambdacontext.FromContext(ctx)
		}), memsqstest.LambdaOptions{ReportBatchItemFailures: true})
		q.WaitEmpty(time.Second)

		for field, value := range reflect.ValueOf(got).Fields() {
			require.False(t, value.IsZero(), field.Name)
		}
		require.Equal(t, []string{"AWSTraceHeader", "ApproximateFirstReceiveTimestamp", "ApproximateReceiveCount", "MessageDeduplicationId",
			"MessageGroupId", "SenderId", "SentTimestamp", "SequenceNumber"}, slices.Sorted(maps.Keys(got.Attributes)))
		require.Equal(t, []byte{0, 255}, got.MessageAttributes["b"].BinaryValue)
		require.Equal(t, "request", gotContext.AwsRequestID)
	})
}

func decode[T any](t *testing.T, body string) (v T) {
	require.NoError(t, json.Unmarshal([]byte(body), &v))
	return v
}

func TestBodies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		put := memsqstest.S3Event{Bucket: "photos", Key: "a@b/red flower+ü.jpg", Size: 9}
		n := decode[events.SNSEntity](t, memsqstest.SNSMessage{Topic: "uploads", Subject: "new", Message: put.Body()}.Body())
		require.Equal(t, "arn:aws:sns:us-east-1:000000000000:uploads", n.TopicArn)
		require.Equal(t, "new", n.Subject)
		require.True(t, n.Timestamp.Equal(time.Now()))

		r := decode[events.S3Event](t, n.Message).Records[0]
		require.Equal(t, "ObjectCreated:Put", r.EventName)
		require.True(t, r.EventTime.Equal(time.Now()))
		require.Equal(t, "arn:aws:s3:::photos", r.S3.Bucket.Arn)
		require.Equal(t, "a%40b/red+flower%2B%C3%BC.jpg", r.S3.Object.Key)
		require.Equal(t, put.Key, r.S3.Object.URLDecodedKey)
		require.Equal(t, put.Size, r.S3.Object.Size)

		require.NotContains(t, memsqstest.S3Event{Name: "s3:ObjectRemoved:Delete", Key: "a"}.Body(), "size")
		require.Equal(t, "s3:TestEvent", decode[events.S3TestEvent](t, memsqstest.S3Event{Name: "TestEvent"}.Body()).Event)
		require.Regexp(t, `"SequenceNumber":"\d{20}"`, memsqstest.SNSMessage{Topic: "a.fifo"}.Body())
	})
}
