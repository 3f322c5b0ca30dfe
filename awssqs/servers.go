package awssqs

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/url"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// This file has the rules for servers other than Amazon's.

// acceptXMLNames is an option of SendMessageBatch. GoAws gives the lists in its JSON reply the names
// that they have in the XML protocol, so the SDK would find no entry.
func acceptXMLNames(o *sqs.Options) {
	rename := func(ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler) (middleware.DeserializeOutput, middleware.Metadata, error) {
		out, metadata, err := next.HandleDeserialize(ctx, in)
		response, ok := out.RawResponse.(*smithyhttp.Response)
		if err != nil || !ok || response.Body == nil {
			return out, metadata, err
		}
		// If the body breaks off or is longer, the SDK reads the rest and reports any error.
		start, _ := io.ReadAll(io.LimitReader(response.Body, maxBatchReply))
		response.Body = readCloser{io.MultiReader(bytes.NewReader(withJSONNames(start)), response.Body), response.Body}
		return out, metadata, nil
	}
	o.APIOptions = append(o.APIOptions, func(stack *middleware.Stack) error {
		return stack.Deserialize.Add(middleware.DeserializeMiddlewareFunc("memsqs:names", rename), middleware.After)
	})
}

// maxBatchReply is far more than the results of ten messages need.
const maxBatchReply = 64 << 10

// withJSONNames returns a reply to SendMessageBatch with the names of the JSON protocol.
func withJSONNames(body []byte) []byte {
	if !bytes.Contains(body, []byte("ResultEntry")) { // spares the replies of SQS a second parsing
		return body
	}
	var lists struct{ SendMessageBatchResultEntry, BatchResultErrorEntry json.RawMessage }
	if json.Unmarshal(body, &lists) != nil || lists.SendMessageBatchResultEntry == nil {
		return body
	}
	renamed, err := json.Marshal(struct{ Successful, Failed json.RawMessage }{lists.SendMessageBatchResultEntry, lists.BatchResultErrorEntry})
	if err != nil {
		return body
	}
	return renamed
}

// knowsURLOf reports whether sibling returns the right URL for the queue with the given ARN.
//
// The form of URLs is known on Amazon SQS, on servers that copy its ARNs, and if the path has only an
// account and a name. On Yandex Message Queue, the path is /cloud/id/name and the server ignores the
// name, so a sibling would be the queue itself.
func (q *Queue) knowsURLOf(arn string) bool {
	if strings.HasPrefix(arn, "arn:") {
		return true
	}
	u, err := url.Parse(q.url)
	return err == nil && strings.Count(u.Path, "/") <= 2
}
