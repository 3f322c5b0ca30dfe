package sqshttp

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// At the limit, calls that store something fail. Clients can always empty the server.
func TestMaxMemory(t *testing.T) {
	s := newServer(t, Options{})
	send(t, s, "q", "a", "b")
	runtime.GC()
	s.opts.MaxMemory = 1 << 10
	requireRefused(t, s, map[string]refused{
		"send":            {"SendMessage", in{"QueueUrl": "q", "MessageBody": "m"}, "RequestThrottled", "The server has reached its memory limit."},
		"batch":           {"SendMessageBatch", in{"QueueUrl": "q", "Entries": []in{{"Id": "a", "MessageBody": "m"}}}, "RequestThrottled", "memory limit"},
		"large attribute": {"SetQueueAttributes", in{"QueueUrl": "q", "Attributes": in{"KmsMasterKeyId": strings.Repeat("k", 1<<20)}}, "RequestThrottled", "memory limit"},
		"invalid request": {"SendMessageBatch", in{"QueueUrl": "q", "Entries": make([]in, 10_000)}, "AWS.SimpleQueueService.TooManyEntriesInBatchRequest", "10000"},
	})
	mustCall[any](t, s, "CreateQueue", in{"QueueName": "q"})
	mustCall[any](t, s, "DeleteMessage", in{"QueueUrl": "q", "ReceiptHandle": receive(t, s, "q")[0].ReceiptHandle})
	mustCall[any](t, s, "PurgeQueue", in{"QueueUrl": "q"})
	require.Zero(t, s.Queue("q").Stats().Messages)
	s.opts.MaxMemory = 1 << 40
	send(t, s, "q", "m")
}

func TestQueueLimit(t *testing.T) {
	s := NewServer(Options{MaxMemory: 2 << 20})
	for i := range 128 {
		mustCall[any](t, s, "CreateQueue", in{"QueueName": fmt.Sprint(i)})
	}
	requireRefused(t, s, map[string]refused{"one more": {"CreateQueue", in{"QueueName": "more"}, "OverLimit", "The server has 128 queues"}})
	mustCall[any](t, s, "CreateQueue", in{"QueueName": "0"})
	mustCall[any](t, s, "DeleteQueue", in{"QueueUrl": "0"})
	mustCall[any](t, s, "CreateQueue", in{"QueueName": "more"})
}

// Beyond the limit, a receive cannot wait, but it still gets the messages that are there.
func TestLongPollLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, Options{})
		send(t, s, "q.fifo", "m")
		s.opts.MaxMemory = 16 << 20
		wait := in{"WaitTimeSeconds": 20}
		var polls sync.WaitGroup
		for range 128 {
			polls.Go(func() { receive(t, s, "q", wait) })
		}
		synctest.Wait()
		start := time.Now()
		code, text := refusal(t, s, "ReceiveMessage", in{"QueueUrl": "q", "WaitTimeSeconds": 20})
		require.Equal(t, "RequestThrottled", code)
		require.Contains(t, text, "128 waiting receives")
		require.Empty(t, receive(t, s, "q"))
		require.Equal(t, []string{"m"}, bodies(receive(t, s, "q.fifo", wait)))
		require.Zero(t, time.Since(start))
		polls.Wait()
		require.Empty(t, receive(t, s, "q", wait))
		require.Equal(t, 40*time.Second, time.Since(start).Round(time.Second))
	})
}

// Lists and maps are counted before they are decoded, in both protocols and inside policies.
func TestTooManyValues(t *testing.T) {
	const n = 5000
	s := newServer(t, Options{})
	many := make(in)
	for i := range n {
		many[fmt.Sprint(i)] = nil
	}
	requireRefused(t, s, map[string]refused{
		"batch":  {"DeleteMessageBatch", in{"QueueUrl": "q", "Entries": make([]struct{}, n)}, "AWS.SimpleQueueService.TooManyEntriesInBatchRequest", "You have sent 5000."},
		"list":   {"ReceiveMessage", in{"QueueUrl": "q", "AttributeNames": make([]string, n)}, "InvalidParameterValue", `"AttributeNames" has too many values`},
		"map":    {"TagQueue", in{"QueueUrl": "q", "Tags": many}, "InvalidParameterValue", `"Tags" has too many values`},
		"nested": {"SendMessageBatch", in{"QueueUrl": "q", "Entries": []in{{"MessageAttributes": many}}}, "InvalidParameterValue", `"Entries" has too many values`},
		"policy": {"CreateQueue", in{"QueueName": "p", "Attributes": in{"Policy": string(toJSON(in{"Statement": make([]in, n)}))}}, "InvalidAttributeValue", "4000 values"},
	})
	for parameter, want := range map[string]string{
		"SendMessageBatchRequestEntry.%d.Id=a&":                      "You have sent 5000.",
		"SendMessageBatchRequestEntry.1.MessageAttribute.%d.Name=a&": "too many values",
		"unknown%d&": "too many values",
	} {
		var form strings.Builder
		for i := range n {
			fmt.Fprintf(&form, parameter, i+1)
		}
		status, body := postForm(t, s, "/q", form.String()+"Action=SendMessageBatch")
		require.Equal(t, 400, status)
		require.Contains(t, body, want)
	}
}

// A queue can have a limit of its own. SDKs try again after this error.
func TestFullQueue(t *testing.T) {
	s := newServer(t, Options{})
	q, err := memsqs.NewQueue(memsqs.Config{Name: "small", Limit: &memsqs.Limit{MaxMessages: 1}})
	require.NoError(t, err)
	require.NoError(t, s.Add(q))
	send(t, s, "small", "m")
	requireRefused(t, s, map[string]refused{
		"send":  {"SendMessage", in{"QueueUrl": "small", "MessageBody": "m"}, "RequestThrottled", "The queue is full: there is no room for 1 messages"},
		"batch": {"SendMessageBatch", in{"QueueUrl": "small", "Entries": []in{{"Id": "a", "MessageBody": "m"}}}, "RequestThrottled", "The queue is full"},
	})
}
