package memsqstest_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/sqshttp"
)

func operationsOf(calls []memsqstest.Call) (names []string) {
	for _, c := range calls {
		names = append(names, c.Operation)
	}
	return names
}

func TestCallsOfMethods(t *testing.T) {
	ctx, q := t.Context(), memsqstest.NewQueue(t, memsqs.Config{})
	attributes := map[string]memsqs.Attribute{"shop": {DataType: "String", StringValue: "a"}}
	sent, err := q.Send(ctx, memsqs.SendInput{Body: "a", Attributes: attributes, Shareable: true})
	require.NoError(t, err)
	msgs := receive(t, q)
	handle := msgs[0].ReceiptHandle
	require.NoError(t, q.ChangeVisibility(ctx, handle, time.Minute))
	q.Fail(1, "DeleteMessage", memsqstest.Code("InternalError"))
	failed := q.DeleteBatch(ctx, []string{handle})
	require.NoError(t, q.Delete(ctx, handle))
	require.NoError(t, q.Purge(ctx))

	want := attributes["shop"]
	clear(attributes)
	clear(msgs[0].Attributes)
	calls := q.Calls()
	require.Equal(t, []string{"SendMessage", "ReceiveMessage", "ChangeMessageVisibility", "DeleteMessageBatch", "DeleteMessage", "PurgeQueue"}, operationsOf(calls))
	require.Equal(t, []memsqs.SendInput{{Body: "a", Attributes: map[string]memsqs.Attribute{"shop": want}}}, calls[0].Send)
	require.Equal(t, []memsqs.SendResult{sent}, calls[0].Sent)
	require.Equal(t, want, calls[1].Received[0].Attributes["shop"])
	require.Equal(t, []memsqs.VisibilityChange{{ReceiptHandle: handle, Timeout: time.Minute}}, calls[2].Change)
	require.Error(t, failed)
	require.Equal(t, []memsqstest.Call{
		{Operation: "DeleteMessageBatch", Delete: []string{handle}, Err: failed},
		{Operation: "DeleteMessage", Delete: []string{handle}},
	}, q.Calls("DeleteMessage"))
	require.Len(t, q.Calls("DeleteMessageBatch", "PurgeQueue"), 2)
}

// Each way lists a request once, even if the request never reaches the queue.
func TestCallsOfRequests(t *testing.T) {
	type wrapper struct{ memsqs.AnyQueue }
	for name, open := range map[string]func(*testing.T) (*memsqstest.Queue, *http.Client, string){
		"in process": func(t *testing.T) (*memsqstest.Queue, *http.Client, string) {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			return q, memsqstest.HTTPClient(t, q), "http://localhost"
		},
		"wrapped, on a server of the test": func(t *testing.T) (*memsqstest.Queue, *http.Client, string) {
			q, server := memsqstest.NewQueue(t, memsqs.Config{}), sqshttp.NewServer(sqshttp.Options{})
			require.NoError(t, server.Add(wrapper{q}))
			s := httptest.NewServer(server)
			t.Cleanup(s.Close)
			return q, s.Client(), s.URL
		},
		"created by the program": func(t *testing.T) (*memsqstest.Queue, *http.Client, string) {
			server := sqshttp.NewServer(sqshttp.Options{})
			client := &http.Client{Transport: server}
			get(t.Context(), client, "http://localhost?Action=CreateQueue&QueueName=queue")
			return memsqstest.Watch(t, server.Queue("queue")), client, "http://localhost"
		},
	} {
		t.Run(name, func(t *testing.T) {
			q, client, url := open(t)
			call := func(query string) string { return get(t.Context(), client, url+"/000000000000/queue?Action="+query) }
			q.Fail(1, "GetQueueAttributes", memsqstest.Code("QueueDoesNotExist"))
			q.Fail(1, "SendMessage", memsqstest.Code("RequestThrottled"))
			call("GetQueueAttributes")
			const entry = "&SendMessageBatchRequestEntry."
			call("SendMessageBatch" + entry + "1.Id=x" + entry + "1.MessageBody=a" + entry + "2.Id=y" + entry + "2.MessageBody=b")
			call("ReceiveMessage&WaitTimeSeconds=21")
			call("ReceiveMessage&WaitTimeSeconds=20&MaxNumberOfMessages=10")
			call("ChangeMessageVisibility&ReceiptHandle=wrong")

			calls := q.Calls()
			require.Equal(t, []string{"GetQueueAttributes", "SendMessageBatch", "ReceiveMessage", "ReceiveMessage", "ChangeMessageVisibility"}, operationsOf(calls))
			require.ErrorIs(t, calls[0].Err, memsqstest.Code("QueueDoesNotExist"))
			require.NotErrorIs(t, calls[0].Err, memsqstest.Code("RequestThrottled"))

			require.Equal(t, []memsqs.SendInput{{Body: "a"}, {Body: "b"}}, calls[1].Send)
			var batch *memsqs.BatchError
			require.ErrorAs(t, calls[1].Err, &batch)
			require.Len(t, batch.Failed, 1)
			require.ErrorIs(t, batch.Failed[0], memsqstest.Code("RequestThrottled"))

			require.ErrorIs(t, calls[2].Err, memsqs.ErrInvalidParameterValue)
			require.Equal(t, memsqs.ReceiveInput{MaxMessages: 10, WaitTime: new(20 * time.Second)}, calls[3].Receive)
			require.Equal(t, []memsqs.SendResult{{}, {MessageID: calls[3].Received[0].ID}}, calls[1].Sent)
			require.ErrorIs(t, calls[4].Err, memsqstest.Code("MissingParameter"))
		})
	}
}

// A server records no requests until the process has had a test queue, so this test needs a process
// of its own.
func TestCallsListTheCreationOfTheFirstQueue(t *testing.T) {
	type CreateQueueInput struct{ QueueName string }
	inProcess(t, true, func() {
		e, call := startEndpoint(t, memsqstest.ServeOptions{})
		for _, name := range []string{"first", "second"} {
			call("CreateQueue&QueueName=" + name)
			require.Equal(t, []*CreateQueueInput{{QueueName: name}}, memsqstest.Inputs[CreateQueueInput](e.Queue(name)))
		}
	})
}

func TestEntryWithAnEmptyBodyIsAMissingParameter(t *testing.T) {
	q := memsqstest.NewQueue(t, memsqs.Config{})
	call := requestsTo(t, memsqstest.HTTPClient(t, q), "http://localhost/queue")
	require.Contains(t, call("SendMessageBatch&SendMessageBatchRequestEntry.1.Id=a"), "<Code>EmptyValue</Code>")
	var batch *memsqs.BatchError
	require.ErrorAs(t, q.Calls()[0].Err, &batch)
	for _, want := range []error{memsqs.ErrMissingParameter, memsqstest.Code("MissingParameter"), memsqstest.Code("EmptyValue")} {
		require.ErrorIs(t, batch.Failed[0], want)
	}
}

func TestCallIsListedWhenItStarts(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		go q.Receive(t.Context(), longPoll)
		synctest.Wait()
		require.Equal(t, []memsqstest.Call{{Operation: "ReceiveMessage", Receive: longPoll, Pending: true}}, q.Calls())
		q.Put("a")
		synctest.Wait()
		require.False(t, q.Calls()[0].Pending)
		require.Equal(t, []string{"a"}, bodies(q.Calls()[0].Received))
	})
}

// An assertion that there was no call must not pass by mistake.
func TestCallsRefusesWhatItCannotKnow(t *testing.T) {
	type PurgeQueueInput struct{}
	type ListQueuesInput struct{}
	for want, ask := range map[string]func(*memsqstest.Queue){
		`the operation is "Delete"`:     func(q *memsqstest.Queue) { q.Calls("Delete") },
		`the operation is "Publish"`:    func(q *memsqstest.Queue) { q.Calls("Publish") },
		`the operation is "ListQueues"`: func(q *memsqstest.Queue) { memsqstest.Inputs[ListQueuesInput](q) },
		"it must be an input":           func(q *memsqstest.Queue) { memsqstest.Inputs[*PurgeQueueInput](q) },
		"has not come from a client":    func(q *memsqstest.Queue) { memsqstest.Inputs[PurgeQueueInput](q) },
		"over 100000 calls": func(q *memsqstest.Queue) {
			for range 100_000 {
				q.Delete(t.Context(), "")
			}
			q.Calls()
		},
	} {
		require.Contains(t, failure(t, func(t testing.TB) {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			q.Purge(t.Context())
			ask(q)
		}), want)
	}
}

func TestLogExplains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		body := `{"type":"OrderPlaced","source":"shop","version":1,"order":17,"currency":"EUR","country":"DE"}`
		output := failure(t, func(t testing.TB) {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			q.Put(body)
			q.Fail(1, "", memsqstest.Duplicate)
			receive(t, q)
			time.Sleep(time.Second)
			receive(t, q)
			get(t.Context(), memsqstest.HTTPClient(t, q), "http://localhost/other?Action=PurgeQueue")
			q.WaitEmpty(time.Hour)
		})
		for _, want := range []string{body, "1s  duplicate ", "30s  timed out", "nobody receives since 1s, which was 1h ago", "the last call failed: PurgeQueue"} {
			require.Contains(t, output, want)
		}
	})
}

func TestWatchMissingQueue(t *testing.T) {
	for _, q := range []memsqs.AnyQueue{sqshttp.NewServer(sqshttp.Options{}).Queue("orders"), (*memsqs.Queue)(nil)} {
		require.Contains(t, failure(t, func(t testing.TB) { memsqstest.Watch(t, q) }), "there is no such queue")
	}
}

func TestGuideShowsRealOutput(t *testing.T) {
	output := memsqstest.Findings(t, "poison message", options{}, loop{message: func(ctx context.Context, env *memsqstest.Env, m memsqs.Message) {
		env.Handle(ctx, m.Body)
		remove(env, m)
	}}.run)[0]
	synctest.Test(t, func(t *testing.T) {
		output += failure(t, func(t testing.TB) {
			q := memsqstest.NewQueue(t, memsqs.Config{Name: "orders"})
			q.Put("order 1")
			q.Fail(1, "", memsqstest.LostAnswer)
			q.Receive(t.Context(), longPoll)
			q.WaitEmpty(time.Hour)
		})
	})
	output = regexp.MustCompile(`\b[0-9a-f]{8}\b`).ReplaceAllString(output, "2ad7e7d6")
	guide, err := os.ReadFile("../docs/testing.md")
	require.NoError(t, err)
	checking, err := os.ReadFile("../docs/checking.md")
	require.NoError(t, err)
	blocks := regexp.MustCompile("(?s)```text\n(.*?)```").FindAllStringSubmatch(string(guide)+string(checking), -1)
	require.Len(t, blocks, 2)
	for line := range strings.Lines(blocks[0][1] + blocks[1][1]) {
		require.Contains(t, output, strings.TrimSpace(line))
	}
}
