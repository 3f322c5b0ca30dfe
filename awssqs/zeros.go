package awssqs

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// The SDK leaves out a number that is zero, and SQS then uses the queue's default.
// But a delay of zero is not the queue's delay. So optionalSeconds returns
// explicitZero for zero, and calls with the option sendZeros send that as 0.
const explicitZero = math.MinInt32

func optionalSeconds(d *time.Duration) int32 {
	switch {
	case d == nil:
		return 0
	case *d == 0:
		return explicitZero
	}
	return seconds(*d)
}

func sendZeros(o *sqs.Options) {
	o.APIOptions = append(o.APIOptions, func(stack *middleware.Stack) error {
		return stack.Serialize.Add(middleware.SerializeMiddlewareFunc("memsqs:zeros", replaceZeros), middleware.After)
	})
}

// replaceZeros changes the JSON of a request, because that is the same in all versions of the SDK.
// The text of a message cannot match, because its quotes are escaped.
func replaceZeros(ctx context.Context, in middleware.SerializeInput, next middleware.SerializeHandler) (out middleware.SerializeOutput, metadata middleware.Metadata, err error) {
	request := in.Request.(*smithyhttp.Request)
	body, err := io.ReadAll(request.GetStream())
	if err != nil {
		return out, metadata, err
	}
	for _, name := range []string{"DelaySeconds", "VisibilityTimeout", "WaitTimeSeconds"} {
		if member := fmt.Appendf(nil, "%q:%d", name, explicitZero); bytes.Contains(body, member) {
			body = bytes.ReplaceAll(body, member, fmt.Appendf(nil, "%q:0", name))
		}
	}
	request.ContentLength = int64(len(body))
	if in.Request, err = request.SetStream(bytes.NewReader(body)); err != nil {
		return out, metadata, err
	}
	return next.HandleSerialize(ctx, in)
}
