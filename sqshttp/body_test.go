package sqshttp

import (
	"encoding/json"
	"encoding/xml"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Large messages arrive whole on every way, and their calls release the budgets.
func TestLargeBodies(t *testing.T) {
	s := newServer(t, Options{MaxMemory: 1 << 40})
	setAttributes(t, s, "q", in{"VisibilityTimeout": "0"})
	body := strings.Repeat("<é\"\r", 50_000)
	send(t, s, "q", body)
	r := newRequest(t, "SendMessage", in{"QueueUrl": "q", "MessageBody": body})
	r.ContentLength = -1
	do(t, s, r)
	want := []string{body, body}
	require.Equal(t, want, bodies(receive(t, s, "q")))

	w := httptest.NewRecorder()
	s.ServeHTTP(w, newRequest(t, "ReceiveMessage", in{"QueueUrl": "q", "MaxNumberOfMessages": 10}))
	var out receiveMessageOutput
	require.NoError(t, json.Unmarshal(w.Body.Bytes(), &out))
	require.Equal(t, want, bodies(out.Messages))

	_, text := postForm(t, s, "/q", "Action=ReceiveMessage&MaxNumberOfMessages=10")
	var reply struct {
		Bodies []string `xml:"ReceiveMessageResult>Message>Body"`
	}
	require.NoError(t, xml.Unmarshal([]byte(text), &reply))
	require.Equal(t, want, reply.Bodies)
	require.Zero(t, s.requests.used.Load())
	require.Zero(t, s.replies.used.Load())
}
