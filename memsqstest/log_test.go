package memsqstest_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/snshttp"
	"github.com/memsqs/memsqs/sqshttp"
)

// A request sends a request in the Query protocol, and returns the answer.
type request func(action string) string

func requestsTo(t testing.TB, client *http.Client, url string) request {
	return func(action string) string { return get(t.Context(), client, url+"?Action="+action) }
}

const (
	createFIFO = "CreateQueue&QueueName=queue.fifo&Attribute.1.Name=FifoQueue&Attribute.1.Value=true"
	newsTopic  = "&TopicArn=arn:aws:sns:us-east-1:000000000000:news.fifo"
)

// ways are the ways from a client to a test's queue, which is called "queue.fifo".
var ways = map[string]func(t testing.TB) (*memsqstest.Queue, request){
	"in process": func(t testing.TB) (*memsqstest.Queue, request) {
		q := memsqstest.NewFIFOQueue(t, memsqs.Config{})
		return q, requestsTo(t, memsqstest.HTTPClient(t, q), "http://localhost")
	},
	"endpoint": func(t testing.TB) (*memsqstest.Queue, request) {
		e := memsqstest.Serve(t, memsqstest.ServeOptions{})
		return e.NewQueue(memsqs.Config{Name: "queue.fifo"}), requestsTo(t, new(http.Client), e.URL)
	},
	"watched on an endpoint": func(t testing.TB) (*memsqstest.Queue, request) {
		e := memsqstest.Serve(t, memsqstest.ServeOptions{LikeContainer: true})
		return memsqstest.Watch(t, e.NewQueue(memsqs.Config{Name: "queue.fifo"})), requestsTo(t, new(http.Client), e.URL)
	},
	"created on an endpoint": func(t testing.TB) (*memsqstest.Queue, request) {
		e := memsqstest.Serve(t, memsqstest.ServeOptions{})
		call := requestsTo(t, http.DefaultClient, e.URL)
		call(createFIFO)
		return e.Queue("queue.fifo"), call
	},
	"watched on a server of the test": func(t testing.TB) (*memsqstest.Queue, request) {
		server := sqshttp.NewServer(sqshttp.Options{})
		_, err := snshttp.Serve(server)
		require.NoError(t, err)
		s := httptest.NewServer(server)
		t.Cleanup(s.Close)
		call := requestsTo(t, s.Client(), s.URL)
		call(createFIFO)
		return memsqstest.Watch(t, server.Queue("queue.fifo")), call
	},
}

// onEachWay runs a test on each way, fails it, and requires that its one log matches want.
func onEachWay(t *testing.T, want string, test func(*testing.T, *memsqstest.Queue, request)) {
	for name, open := range ways {
		t.Run(name, func(t *testing.T) {
			output := failure(t, func(tb testing.TB) {
				q, call := open(tb)
				test(t, q, call)
				tb.Error("wrong")
			})
			require.Regexp(t, want, output)
			require.Equal(t, 1, strings.Count(output, "what happened"), output)
		})
	}
}

// subscribe puts a FIFO topic in front of the queue of a way.
func subscribe(t *testing.T, call request) {
	call("CreateTopic&Name=news.fifo&Attributes.entry.1.key=FifoTopic&Attributes.entry.1.value=true")
	answer := call("Subscribe&Protocol=sqs&Endpoint=arn:aws:sqs:us-east-1:000000000000:queue.fifo" +
		"&Attributes.entry.1.key=RawMessageDelivery&Attributes.entry.1.value=true" + newsTopic)
	require.NotContains(t, answer, "Error")
}

func publish(call request, body, deduplicationID string) string {
	return call("Publish&MessageGroupId=g&Message=" + body + "&MessageDeduplicationId=" + deduplicationID + newsTopic)
}

func TestLogShowsUnknownURL(t *testing.T) {
	const want = `SendMessage finds no queue for "http://localhost/1/made-up" \(2 times\)\n` +
		`.*DeleteMessageBatch finds no queue for ""\n` +
		`.*GetQueueUrl finds no queue for "misspelt"\n` +
		`.*refused +CreateQueue: InvalidAttributeName: .*\n.*now:`
	onEachWay(t, want, func(t *testing.T, _ *memsqstest.Queue, call request) {
		for range 2 {
			call("SendMessage&QueueUrl=http://localhost/1/made-up&MessageBody=a")
		}
		call("DeleteMessageBatch")
		call("GetQueueUrl&QueueName=misspelt")
		require.NotContains(t, call("CreateQueue&QueueName=no-mistake&Attribute.1.Name=Wrong&Attribute.1.Value=1"), "QueueUrl")
	})
}

func TestEndpointWithoutQueuesShowsUnknownURL(t *testing.T) {
	e, call := startEndpoint(t, memsqstest.ServeOptions{})
	output := failure(t, func(t testing.TB) {
		e.Reset(t)
		call("SendMessage&QueueUrl=made-up&MessageBody=a")
		t.Error("wrong")
	})
	require.Contains(t, output, `a request found no queue for "made-up", because the endpoint had no queues`)
}

func TestEndpointWithoutQueuesShowsARefusedCreateQueue(t *testing.T) {
	e, call := startEndpoint(t, memsqstest.ServeOptions{})
	output := failure(t, func(t testing.TB) {
		e.Reset(t)
		call("GetQueueUrl&QueueName=orders")
		call("CreateQueue&QueueName=orders&Attribute.1.Name=Wrong%0D&Attribute.1.Value=1")
		t.Error("wrong")
	})
	require.Contains(t, output, `a request found no queue for "orders"`)
	require.Contains(t, output, `no queues: CreateQueue: InvalidAttributeName: Unknown Attribute Wrong\r.`)
}

func TestLogShowsDroppedDuplicates(t *testing.T) {
	want := `sent +\w{8} "first" of group g\n`
	for _, body := range []string{"method", "batch", "request", "entry", "topic"} {
		want += `.*dropped +"` + body + `" of group g  duplicate of \w{8}, with the deduplication id "same"\n`
	}
	onEachWay(t, want, func(t *testing.T, q *memsqstest.Queue, call request) {
		subscribe(t, call)
		q.PutMessage(memsqs.Message{Body: "first", GroupID: "g", DeduplicationID: "same"})
		q.Send(t.Context(), memsqs.SendInput{Body: "method", GroupID: "g", DeduplicationID: "same"})
		q.SendBatch(t.Context(), []memsqs.SendInput{{Body: "batch", GroupID: "g", DeduplicationID: "same"}})
		const ids = "&MessageGroupId=g&MessageDeduplicationId=same"
		call("SendMessage&QueueUrl=queue.fifo&MessageBody=request" + ids)
		call("SendMessageBatch&QueueUrl=queue.fifo" + strings.ReplaceAll("&Id=1&MessageBody=entry"+ids, "&", "&SendMessageBatchRequestEntry.1."))
		publish(call, "topic", "same")
		require.Equal(t, 1, q.Stats().Messages)
		require.Zero(t, q.Count("method", memsqs.EventSent))
	})
}

func TestLogShowsADuplicateThatBypassesWatch(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		inner, err := memsqs.NewFIFOQueue(memsqs.Config{ContentBasedDeduplication: true})
		require.NoError(t, err)
		in := memsqs.SendInput{Body: "a", GroupID: "g"}
		first, err := inner.Send(t.Context(), in)
		require.NoError(t, err)
		output := failure(t, func(t testing.TB) {
			memsqstest.Watch(t, inner)
			time.Sleep(time.Minute)
			inner.SendBatch(t.Context(), []memsqs.SendInput{in, in})
			t.Error("wrong")
		})
		require.Regexp(t, `1m  dropped      "a" of group g  duplicate of `+first.MessageID[:8]+`, .* \(2 times\)`, output)
	})
}

func TestLogShowsDuplicateOfTopic(t *testing.T) {
	const want = `topic news.fifo drops "second" as a duplicate: it has had the deduplication id "a"\n` +
		`.*topic news.fifo drops "entry2" as a duplicate: it has had the deduplication id "b"`
	onEachWay(t, want, func(t *testing.T, q *memsqstest.Queue, call request) {
		subscribe(t, call)
		publish(call, "first", "a")
		publish(call, "second", "a")
		batch := "PublishBatch" + newsTopic
		for _, n := range []string{"1", "2"} {
			for _, field := range []string{"Id=" + n, "Message=entry" + n, "MessageGroupId=g", "MessageDeduplicationId=b"} {
				batch += "&PublishBatchRequestEntries.member." + n + "." + field
			}
		}
		call(batch)
		require.Equal(t, 2, q.Stats().Messages)
	})
}

func TestDeliveriesOfTopicsAreListedAndCanFail(t *testing.T) {
	onEachWay(t, "failure +SendMessage: AccessDenied", func(t *testing.T, q *memsqstest.Queue, call request) {
		subscribe(t, call)
		q.Fail(1, "SendMessage", memsqstest.Code("AccessDenied"))
		publish(call, "refused", "a")
		publish(call, "accepted", "b")
		require.Equal(t, []string{"SendMessage", "SendMessage"}, operationsOf(q.Calls("SendMessage")))
		require.Equal(t, []string{"accepted"}, bodies(receive(t, q)))
	})
}

// total panics for an order without items.
func total(items []int) int { return items[0] }

func TestLogShowsWhereLambdaHasPanicked(t *testing.T) {
	_, file, line, _ := runtime.Caller(0)
	handler := func(context.Context, sqsEvent) (int, error) { return total(nil), nil }
	want := fmt.Sprintf(`panic: runtime error: index out of range.*\n +\Q%s:%d\E: \S+\.total\n +\Q%[1]s:%[3]d\E: \S+\n.*now:`, file, line-3, line+1)
	onEachWay(t, want, func(t *testing.T, q *memsqstest.Queue, _ request) {
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- q.RunLambda(ctx, handler, lambdaOptions{}) }()
		q.Put("a")
		q.Wait(time.Minute, "a", memsqs.EventReceived)
		for len(q.Calls("ReceiveMessage")) < 2 { // the handler has been started
			time.Sleep(time.Millisecond)
		}
		cancel()
		require.NoError(t, <-ended)
	})
}

func TestOnlyTheRowOfASendHasTheTenantAndTheAttributeNames(t *testing.T) {
	value := memsqs.Attribute{DataType: "String", StringValue: "secret"}
	output := failure(t, func(t testing.TB) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		q.PutMessage(memsqs.Message{Body: "a", GroupID: "acme", Attributes: map[string]memsqs.Attribute{"size": value, "colour": value}})
		q.Put("b")
		receive(t, q)
		t.Error()
	})
	require.Regexp(t, `sent +\w+ "a" of group acme with attributes colour, size\n`, output)
	require.Regexp(t, `sent +\w+ "b"\n`, output)
	require.Regexp(t, `received +\w+ "a"  receive 1`, output)
	require.NotContains(t, output, "secret")
}

func TestLogKeepsTheFirstNotesInARowAndTheLast(t *testing.T) {
	output := failure(t, func(t testing.TB) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		call := requestsTo(t, memsqstest.HTTPClient(t, q), "http://localhost")
		for i := 1; i <= 100; i++ {
			call(fmt.Sprint("GetQueueUrl&QueueName=orders-", i))
		}
		t.Error("wrong")
	})
	require.Regexp(t, `"orders-19"\n  … 80 notes are left out\n.*"orders-100"\n`, output)
}

func TestSharedEndpointKeepsLittleForEachQueue(t *testing.T) {
	heap := func() int64 {
		var s runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&s)
		return int64(s.HeapAlloc)
	}
	const queues = 500
	test := &recorder{TB: t}
	e := memsqstest.Serve(test, memsqstest.ServeOptions{LikeContainer: true})
	call := requestsTo(t, &http.Client{Transport: e.Server}, e.URL)
	before := heap()
	for i := range queues {
		call(fmt.Sprint("GetQueueUrl&QueueName=orders-", i))
		call(fmt.Sprint("CreateQueue&QueueName=orders-", i))
	}
	perQueue := (heap() - before) / queues
	test.cleanUp()
	require.Less(t, perQueue, int64(25_000), "a note for each other queue would take 60,000 bytes")
	require.Empty(t, test.output.String())
}
