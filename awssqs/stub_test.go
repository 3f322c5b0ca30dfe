package awssqs_test

import (
	"context"
	"maps"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go/middleware"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/sqshttp"
)

// stubbed returns a queue whose client answers in a middleware of the given step. Operations that
// outputs does not have get an empty output.
func stubbed(t *testing.T, step string, outputs map[string]any) *awssqs.Queue {
	all := map[string]any{
		"SendMessage":                  &sqs.SendMessageOutput{},
		"SendMessageBatch":             &sqs.SendMessageBatchOutput{},
		"ReceiveMessage":               &sqs.ReceiveMessageOutput{},
		"DeleteMessage":                &sqs.DeleteMessageOutput{},
		"DeleteMessageBatch":           &sqs.DeleteMessageBatchOutput{},
		"ChangeMessageVisibility":      &sqs.ChangeMessageVisibilityOutput{},
		"ChangeMessageVisibilityBatch": &sqs.ChangeMessageVisibilityBatchOutput{},
		"PurgeQueue":                   &sqs.PurgeQueueOutput{},
		"GetQueueAttributes":           &sqs.GetQueueAttributesOutput{},
		"StartMessageMoveTask":         &sqs.StartMessageMoveTaskOutput{},
		"ListMessageMoveTasks":         &sqs.ListMessageMoveTasksOutput{},
	}
	maps.Copy(all, outputs)
	stub := func(stack *middleware.Stack) error {
		result := all[stack.ID()]
		if step == "Finalize" {
			return stack.Finalize.Add(middleware.FinalizeMiddlewareFunc("stub", func(context.Context, middleware.FinalizeInput, middleware.FinalizeHandler) (middleware.FinalizeOutput, middleware.Metadata, error) {
				return middleware.FinalizeOutput{Result: result}, middleware.Metadata{}, nil
			}), middleware.Before)
		}
		return stack.Initialize.Add(middleware.InitializeMiddlewareFunc("stub", func(context.Context, middleware.InitializeInput, middleware.InitializeHandler) (middleware.InitializeOutput, middleware.Metadata, error) {
			return middleware.InitializeOutput{Result: result}, middleware.Metadata{}, nil
		}), middleware.Before)
	}
	client := awssqstest.NewClient(sqshttp.NewServer(sqshttp.Options{}), sqs.WithAPIOptions(stub), func(o *sqs.Options) {
		o.HTTPClient = proxy(func(operation string, _ *http.Request) (*http.Response, error) {
			t.Errorf("%s has passed the stub", operation)
			return nil, assert.AnError
		})
	})
	return awssqs.NewQueue(client, "orders.fifo")
}

func TestStubCanAnswerWithEmptyOutputs(t *testing.T) {
	for _, step := range []string{"Initialize", "Finalize"} {
		synctest.Test(t, func(t *testing.T) {
			q := stubbed(t, step, nil)
			errs := callEach(t.Context(), q)
			errs["Send with a ContentPrefix"] = errorOf(q.Send(t.Context(), memsqs.SendInput{Body: "a", ContentPrefix: "mail"}))
			errs["Redrive"] = errorOf(q.Redrive(t.Context(), q, 0))
			for call, err := range errs {
				assert.NoError(t, err, "%s with a stub in %s", call, step)
			}
		})
	}
}

func TestStubCanLeaveOutFields(t *testing.T) {
	q := stubbed(t, "Initialize", map[string]any{
		"ReceiveMessage":     &sqs.ReceiveMessageOutput{Messages: []types.Message{{Body: new("job")}}},
		"SendMessageBatch":   &sqs.SendMessageBatchOutput{Failed: []types.BatchResultErrorEntry{{Id: new("1"), Code: new("InvalidMessageContents")}}},
		"GetQueueAttributes": &sqs.GetQueueAttributesOutput{Attributes: map[string]string{"ApproximateNumberOfMessages": "7"}},
	})
	msgs, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
	require.NoError(t, err)
	require.Equal(t, []memsqs.Message{{Body: "job"}}, msgs)

	results, err := q.SendBatch(t.Context(), []memsqs.SendInput{{Body: "a"}, {Body: "b"}})
	require.Len(t, results, 2)
	var batch *memsqs.BatchError
	require.ErrorAs(t, err, &batch)
	require.Len(t, batch.Failed, 1)
	require.ErrorIs(t, batch.Failed[1], memsqs.ErrInvalidMessageContents)

	stats, err := q.Stats(t.Context())
	require.NoError(t, err)
	require.Equal(t, 7, stats.Messages)
}
