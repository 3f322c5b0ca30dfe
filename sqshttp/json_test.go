package sqshttp

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

// An operation without output has an empty reply. Empty members are left out (rules 23.2, 23.3).
func TestJSONReplies(t *testing.T) {
	s := newServer(t, Options{})
	for operation, want := range map[string]string{"PurgeQueue": "", "ReceiveMessage": "{}", "GetQueueAttributes": "{}", "ListQueueTags": "{}", "ListDeadLetterSourceQueues": "{}"} {
		status, header, body := do(t, s, newRequest(t, operation, in{"QueueUrl": "q"}))
		require.Equal(t, http.StatusOK, status)
		require.Equal(t, want, body, operation)
		require.Equal(t, "application/x-amz-json-1.0", header.Get("Content-Type"))
	}
}

// An error has its name, its older code and its status (rules 23.4, 23.5).
func TestJSONErrors(t *testing.T) {
	s := newServer(t, Options{})
	status, header, body := do(t, s, newRequest(t, "DeleteMessage", in{"QueueUrl": "q", "ReceiptHandle": "h"}))
	require.Equal(t, http.StatusNotFound, status)
	require.Equal(t, "ReceiptHandleIsInvalid;Sender", header.Get("x-amzn-query-error"))
	require.Equal(t, `{"__type":"com.amazonaws.sqs#ReceiptHandleIsInvalid","message":"The input receipt handle \"h\" is not a valid receipt handle."}`, body)
}

// A body that is not valid is refused with a SerializationException (rule 23.8).
func TestJSONRefusesMalformedBodies(t *testing.T) {
	s := newServer(t, Options{})
	calls := make(map[string]refused)
	for body, text := range map[string]string{
		`hello`:                   "The body of the request is not valid: ",
		`{"MessageBody":"a"`:      "The body of the request is not valid: ",
		`{"MessageBody":"a"}{}`:   "The body of the request is not valid: ",
		`[]`:                      "ARRAY_VALUE can not be converted to a Structure",
		`{"DelaySeconds":"1"}`:    "STRING_VALUE can not be converted to an Integer",
		`{"DelaySeconds":1.5}`:    "NUMBER_VALUE can not be converted to an Integer",
		`{"MessageBody":1}`:       "NUMBER_VALUE cannot be converted to String",
		`{"MessageBody":{}}`:      "Start of structure or map found where not expected",
		`{"MessageAttributes":1}`: "NUMBER_VALUE can not be converted to a Structure",
		`{"MessageAttributes":{"a":{"BinaryValue":"?"}}}`: "a binary value is not base64",
		`{"MessageAttributes":{"a":{"BinaryValue":1}}}`:   "Unexpected field type",
		`{"DelaySeconds":true}`:                           "BOOL_VALUE can not be converted to an Integer",
		`{"DelaySeconds":1e99}`:                           "NUMBER_VALUE can not be converted to an Integer",
	} {
		calls[body] = refused{"SendMessage", body, "MalformedInput", text}
	}
	requireRefused(t, s, calls)
}

// A request without a valid target is refused in JSON (rule 23.8). No body is the same as an empty object.
func TestJSONTargets(t *testing.T) {
	s := newServer(t, Options{})
	for _, target := range []string{"AmazonSQS.Nothing", "AmazonSQS.sendMessage", "ListQueues", "DynamoDB_20120810.ListTables", ""} {
		r := newRequest(t, "", "")
		r.Header.Set("X-Amz-Target", target)
		status, header, body := do(t, s, r)
		require.Equal(t, http.StatusBadRequest, status)
		require.Equal(t, "InvalidAction;Sender", header.Get("x-amzn-query-error"))
		require.Contains(t, body, target)
	}
	mustCall[any](t, s, "ListQueues", "")
}

// The path names the queue if the body does not (rule 23.6).
func TestJSONOnTheURLOfAQueue(t *testing.T) {
	s := newServer(t, Options{})
	for path, queue := range map[string]string{"/000000000000/q": "", "/000000000000/none": "q"} {
		r := newRequest(t, "SendMessage", in{"QueueUrl": queue, "MessageBody": "m"})
		r.URL.Path = path
		status, _, body := do(t, s, r)
		require.Equal(t, http.StatusOK, status, body)
	}
}

func TestMarkInvalid(t *testing.T) {
	for given, want := range map[string]string{
		`"é\ud83d\ude00\uD83D\uDE00"`: `"é\ud83d\ude00\uD83D\uDE00"`,
		`"\ud83d"`:                    `"\uffff"`,
		`"\ude00\ud83d\ud83d\ude00"`:  `"\uffff\uffff\ud83d\ude00"`,
		`"\\ud83d\n\\\ud83d"`:         `"\\ud83d\n\\\uffff"`,
		"\"a\xffb\"":                  "\"a\uffffb\"",
	} {
		require.Equal(t, want, string(markInvalid([]byte(given))))
	}
}

// FuzzJSON sends any body to any operation. The reply is JSON, and a refused call changes nothing.
func FuzzJSON(f *testing.F) {
	for _, c := range append(randomCalls,
		[2]string{"SendMessage", `{"QueueUrl":"q","MessageBody":"\ud83d","DelaySeconds":1,"MessageAttributes":{"a":{"DataType":"Binary","BinaryValue":"AA=="}}}`},
		[2]string{"SendMessage", `{"QueueUrl":"q.fifo","MessageBody":"a","MessageGroupId":"g","MessageDeduplicationId":"d"}`},
		[2]string{"Nothing", `{"a":"b"}x`}) {
		f.Add(c[0], strings.NewReplacer("NAME", "q", "OTHER", "q").Replace(c[1]))
	}
	f.Fuzz(func(t *testing.T, operation, input string) {
		synctest.Test(t, func(t *testing.T) {
			s := newServer(t, Options{})
			send(t, s, "q", "a", "b")
			before := stateOf(t, s)
			status, _, body := do(t, s, newRequest(t, operation, input))
			require.Less(t, status, http.StatusInternalServerError, body)
			require.True(t, body == "" || json.Valid([]byte(body)) && utf8.ValidString(body), body)
			if status != http.StatusOK {
				require.Equal(t, before, stateOf(t, s))
			}
		})
	})
}
