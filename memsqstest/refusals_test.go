package memsqstest_test

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

func TestLogShowsRefusedRequests(t *testing.T) {
	const want = `refused +DeleteMessage: ReceiptHandleIsInvalid: .*"bad0".* \(3 times, the last at \w+\)\n` +
		`.*refused +an entry of DeleteMessageBatch: ReceiptHandleIsInvalid: .* \(6 times, the last at \w+\)\n` +
		`.*refused +DeleteMessageBatch: \S+EmptyBatchRequest: .*\.\n` +
		`.*refused +ReceiveMessage: InvalidParameterValue: .*MaxNumberOfMessages.*\n` +
		`.*refused +ReceiveMessage: InvalidParameterValue: .*WaitTimeSeconds.*\n` +
		`.*refused +ReceiveMessage: MalformedInput: .*\n` +
		`.*refused +SetQueueAttributes: InvalidAttributeName: .*\n` +
		`.*now:`
	onEachWay(t, want, func(t *testing.T, _ *memsqstest.Queue, call request) {
		const queue = "&QueueUrl=queue.fifo"
		for i := range 3 {
			call(fmt.Sprint("DeleteMessage", queue, "&ReceiptHandle=bad", i))
			entries := "&1.Id=a&1.ReceiptHandle=x&2.Id=b&2.ReceiptHandle=y"
			call("DeleteMessageBatch" + queue + strings.ReplaceAll(entries, "&", "&DeleteMessageBatchRequestEntry."))
		}
		call("DeleteMessageBatch" + queue)
		call("ReceiveMessage&MaxNumberOfMessages=11" + queue)
		call("ReceiveMessage&WaitTimeSeconds=21" + queue)
		call("ReceiveMessage&WaitTimeSeconds=long" + queue)
		call("SetQueueAttributes&Attribute.1.Name=Wrong&Attribute.1.Value=1" + queue)
		call("ReceiveMessage" + queue)
	})
}

func TestLogShowsRefusedCallsThatNameNoQueue(t *testing.T) {
	const want = `queue.fifo:\n.*refused +Publish: NotFound: Topic does not exist \(3 times, the last at \w+\)\n` +
		`.*refused +CreateQueue: InvalidParameterValue: .*\n` +
		`.*refused +an entry of PublishBatch: InvalidParameter: .*\n` +
		`.*refused +Unknown: InvalidAction: .*\n` +
		`.*now: the queue is empty\n`
	const topic = "&TopicArn=arn:aws:sns:us-east-1:000000000000:news"
	onEachWay(t, want, func(t *testing.T, _ *memsqstest.Queue, call request) {
		for range 3 {
			call("Publish&Message=a" + topic)
			call("ReceiveMessage&QueueUrl=queue.fifo")
		}
		call("CreateQueue&QueueName=a+b")
		call("CreateTopic&Name=news")
		call("PublishBatch" + topic + strings.ReplaceAll("&Id=1&Message=a&MessageStructure=json", "&", "&PublishBatchRequestEntries.member.1."))
		call("Unknown")
	})
}

func TestLogDoesNotShowAFailedPublishAsRefused(t *testing.T) {
	onEachWay(t, `queue.fifo:\n.* failure +Publish: .* \(2 times\)\n.*now:`, func(t *testing.T, q *memsqstest.Queue, call request) {
		subscribe(t, call)
		q.Fail(2, "Publish", memsqstest.Code("InvalidParameter"))
		publish(call, "a", "a")
		const entry = "&Id=1&Message=a&MessageGroupId=g&MessageDeduplicationId=b"
		call("PublishBatch" + newsTopic + strings.ReplaceAll(entry, "&", "&PublishBatchRequestEntries.member.1."))
	})
}

func TestLogOmitsTheRefusalsOfAnotherQueue(t *testing.T) {
	e, call := startEndpoint(t, memsqstest.ServeOptions{LikeContainer: true})
	e.NewQueue(memsqs.Config{Name: "neighbour"})
	for name, tt := range map[string]struct{ own, want string }{
		"no call of its own": {"", `mine:\n.*now: the queue is empty\n$`},
		"its own failure":    {"ReceiveMessage&WaitTimeSeconds=21&QueueUrl=mine", `mine:\n.*refused.*\n.*now: .*\n +the last call failed: ReceiveMessage: .*\n$`},
	} {
		t.Run(name, func(t *testing.T) {
			defer call("DeleteQueue&QueueUrl=mine")
			output := failure(t, func(t testing.TB) {
				memsqstest.Watch(t, e.NewQueue(memsqs.Config{Name: "mine"}))
				if tt.own != "" {
					call(tt.own)
				}
				call("DeleteMessageBatch&QueueUrl=neighbour")
				call("DeleteMessageBatch&QueueUrl=neighbour&DeleteMessageBatchRequestEntry.1.Id=a&DeleteMessageBatchRequestEntry.1.ReceiptHandle=bad")
				call("SetQueueAttributes&Attribute.1.Name=Wrong&Attribute.1.Value=1&QueueUrl=neighbour")
				t.Error("wrong")
			})
			require.Regexp(t, tt.want, output)
		})
	}
}

func TestLogEscapesRefusedValues(t *testing.T) {
	for value, want := range map[string]string{"shop\r": `shop\r`, "\x1b[31mred": `\x1b[31mred`, "a\nb": `a\nb`, "café\u00a0": `café\u00a0`} {
		t.Run(want, func(t *testing.T) {
			output := logOf(t, func(t testing.TB, q *memsqstest.Queue) {
				get(t.Context(), memsqstest.HTTPClient(t, q), "http://localhost/queue?Action=SendMessage&MessageBody=a&MessageGroupId="+url.QueryEscape(value))
			})
			require.NotContains(t, output, value)
			require.Equal(t, 2, strings.Count(output, "Value "+want+" for"), "in the row and as the last call")
		})
	}
}

func TestLogShowsRefusedMethods(t *testing.T) {
	const want = `refused +DeleteMessage: memsqs: .*"bad" is not a receipt handle of this queue\n` +
		`.*refused +an entry of SendMessageBatch: memsqs: .*Body is empty\n` +
		`.*now:`
	onEachWay(t, want, func(t *testing.T, q *memsqstest.Queue, _ request) {
		q.Delete(t.Context(), "bad")
		q.SendBatch(t.Context(), []memsqs.SendInput{{GroupID: "g", DeduplicationID: "d"}})
	})
}

func TestLogDoesNotShowFailuresOnDemandAsRefused(t *testing.T) {
	onEachWay(t, `queue.fifo:\n(.* failure .*\n){2}.*now:`, func(t *testing.T, q *memsqstest.Queue, call request) {
		for _, failure := range []error{memsqstest.Code("InvalidParameterValue"), errors.New("broken")} {
			stop := q.Fail(-1, "DeleteMessage", failure)
			q.Delete(t.Context(), "bad")
			q.DeleteBatch(t.Context(), []string{"bad"})
			call("DeleteMessageBatch&QueueUrl=queue.fifo&DeleteMessageBatchRequestEntry.1.Id=a&DeleteMessageBatchRequestEntry.1.ReceiptHandle=bad")
			call("DeleteMessage&QueueUrl=queue.fifo&ReceiptHandle=bad")
			stop()
		}
	})
}

func TestLogDoesNotShowAnInjectedQueueErrorAsRefused(t *testing.T) {
	const want = `queue.fifo:\n.* failure +DeleteMessage: .*made up \(2 times\)\n` +
		`.*refused +DeleteMessage: .*"bad" is not a receipt handle of this queue\n` +
		`.*now:`
	onEachWay(t, want, func(t *testing.T, q *memsqstest.Queue, _ request) {
		injected := &memsqs.Error{Code: memsqs.ErrReceiptHandleIsInvalid, Detail: "made up"}
		q.Fail(2, "DeleteMessage", injected)
		require.Same(t, injected, q.Delete(t.Context(), "bad"))
		require.Error(t, q.DeleteBatch(t.Context(), []string{"bad"}))
		require.Error(t, q.Delete(t.Context(), "bad"))
	})
}

func TestLogSumsUpRefusalsThatDifferInAQuotedValue(t *testing.T) {
	const want = `queue.fifo:\n.*refused +DeleteMessage: .*"some bad handle".* \(3 times, the last at \S+\)\n.*now:`
	onEachWay(t, want, func(t *testing.T, q *memsqstest.Queue, _ request) {
		for _, handle := range []string{"some bad handle", "other", `with "a quoted part" in it\`} {
			require.Error(t, q.Delete(t.Context(), handle))
		}
	})
}

func TestLongLogKeepsItsRefusals(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		output := failure(t, func(t testing.TB) {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			q.Put("a")
			for range 200 {
				q.Delete(t.Context(), receive(t, q)[0].ID)
				time.Sleep(time.Minute)
			}
			t.Error("wrong")
		})
		require.Regexp(t, `receive 1, .*\n +0s  refused +DeleteMessage: .* \(200 times, the last at 3h19m\)\n`, output)
		require.Equal(t, 1, strings.Count(output, "refused"))
	})
}

func TestEndpointShowsARefusalFromBeforeWatch(t *testing.T) {
	output := failure(t, func(t testing.TB) {
		q, call := ways["created on an endpoint"](t)
		call("DeleteMessageBatch&QueueUrl=queue.fifo")
		memsqstest.Watch(t, q)
		t.Error("wrong")
	})
	require.Contains(t, output, "EmptyBatchRequest")
}

func TestRefusedCallIsNoWarning(t *testing.T) {
	q := memsqstest.NewQueue(t, memsqs.Config{})
	require.Error(t, q.Delete(t.Context(), "bad"))
	q.CheckWarnings()
}
