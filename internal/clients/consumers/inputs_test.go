//lint:file-ignore SA1019 Many programs still use the SDK v1.

package consumers_test

import (
	"context"
	"reflect"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	sqsv1 "github.com/aws/aws-sdk-go/service/sqs"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs/memsqstest"
)

// fill sets every exported field in v. Each text names the queue, so that the queue lists the call.
func fill(v reflect.Value, field string) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), field)
	case reflect.Struct:
		for f, value := range v.Fields() {
			if f.IsExported() {
				fill(value, f.Name)
			}
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), field)
	case reflect.Map:
		key := reflect.New(v.Type().Key()).Elem()
		value := reflect.New(v.Type().Elem()).Elem()
		fill(key, field)
		fill(value, field)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case reflect.String:
		v.SetString("orders")
		if strings.HasSuffix(field, "Arn") {
			v.SetString("arn:aws:sqs:us-east-1:000000000000:orders")
		}
	case reflect.Uint8:
		v.SetUint(1)
	default:
		v.SetInt(1)
	}
}

// checkInput calls an operation with all fields set, then without each field, and with an empty
// text in each. Inputs must return exactly the input of every call that the SDK has sent.
func checkInput[In any](t *testing.T, call func(context.Context, site, *In)) {
	t.Run(reflect.TypeFor[In]().Name(), func(t *testing.T) {
		isListed := func(change func(in reflect.Value)) bool {
			s := inProcess(t, nil)
			in := new(In)
			fill(reflect.ValueOf(in).Elem(), "")
			change(reflect.ValueOf(in).Elem())
			s.q.Put("so that a receive does not wait")
			call(t.Context(), s, in)
			got := memsqstest.Inputs[In](s.q)
			if len(got) > 0 {
				require.Equal(t, []*In{in}, got)
			}
			return len(got) > 0
		}
		require.True(t, isListed(func(reflect.Value) {}))
		for f := range reflect.TypeFor[In]().Fields() {
			if f.IsExported() {
				isListed(func(in reflect.Value) { in.FieldByIndex(f.Index).SetZero() })
			}
			if f.Type == reflect.TypeFor[*string]() {
				isListed(func(in reflect.Value) { in.FieldByIndex(f.Index).Set(reflect.ValueOf(new(""))) })
			}
		}
	})
}

// checkInputs checks the input types of one operation in both SDKs.
func checkInputs[In2, Out2, In1, Out1 any](t *testing.T,
	v2 func(*sqs.Client, context.Context, *In2, ...func(*sqs.Options)) (Out2, error),
	v1 func(*sqsv1.SQS, *In1) (Out1, error),
) {
	checkInput(t, func(ctx context.Context, s site, in *In2) { v2(s.clientV2(t), ctx, in) })
	checkInput(t, func(_ context.Context, s site, in *In1) { v1(sqsv1.New(s.sessionV1()), in) })
}

func TestInputsHaveEveryField(t *testing.T) {
	checkInputs(t, (*sqs.Client).AddPermission, (*sqsv1.SQS).AddPermission)
	checkInputs(t, (*sqs.Client).ChangeMessageVisibility, (*sqsv1.SQS).ChangeMessageVisibility)
	checkInputs(t, (*sqs.Client).ChangeMessageVisibilityBatch, (*sqsv1.SQS).ChangeMessageVisibilityBatch)
	checkInputs(t, (*sqs.Client).CreateQueue, (*sqsv1.SQS).CreateQueue)
	checkInputs(t, (*sqs.Client).DeleteMessage, (*sqsv1.SQS).DeleteMessage)
	checkInputs(t, (*sqs.Client).DeleteMessageBatch, (*sqsv1.SQS).DeleteMessageBatch)
	checkInputs(t, (*sqs.Client).DeleteQueue, (*sqsv1.SQS).DeleteQueue)
	checkInputs(t, (*sqs.Client).GetQueueAttributes, (*sqsv1.SQS).GetQueueAttributes)
	checkInputs(t, (*sqs.Client).GetQueueUrl, (*sqsv1.SQS).GetQueueUrl)
	checkInputs(t, (*sqs.Client).ListDeadLetterSourceQueues, (*sqsv1.SQS).ListDeadLetterSourceQueues)
	checkInputs(t, (*sqs.Client).ListMessageMoveTasks, (*sqsv1.SQS).ListMessageMoveTasks)
	checkInputs(t, (*sqs.Client).ListQueueTags, (*sqsv1.SQS).ListQueueTags)
	checkInputs(t, (*sqs.Client).PurgeQueue, (*sqsv1.SQS).PurgeQueue)
	checkInputs(t, (*sqs.Client).ReceiveMessage, (*sqsv1.SQS).ReceiveMessage)
	checkInputs(t, (*sqs.Client).RemovePermission, (*sqsv1.SQS).RemovePermission)
	checkInputs(t, (*sqs.Client).SendMessage, (*sqsv1.SQS).SendMessage)
	checkInputs(t, (*sqs.Client).SendMessageBatch, (*sqsv1.SQS).SendMessageBatch)
	checkInputs(t, (*sqs.Client).SetQueueAttributes, (*sqsv1.SQS).SetQueueAttributes)
	checkInputs(t, (*sqs.Client).StartMessageMoveTask, (*sqsv1.SQS).StartMessageMoveTask)
	checkInputs(t, (*sqs.Client).TagQueue, (*sqsv1.SQS).TagQueue)
	checkInputs(t, (*sqs.Client).UntagQueue, (*sqsv1.SQS).UntagQueue)
}
