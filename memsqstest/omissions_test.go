package memsqstest_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

const (
	noAttributes = `no receive has set MessageAttributeNames, so the program has not seen the attributes ["tenant" "trace"]`
	noCount      = "no receive has asked for the system attribute ApproximateReceiveCount"
	noDelete     = "the program has received messages, but the queue has never had a call to delete one"
)

var tenantAndTrace = map[string]memsqs.Attribute{
	"tenant": {DataType: "String", StringValue: "north"},
	"trace":  {DataType: "String", StringValue: "17"},
}

func TestLogNamesAttributesThatNoReceiveHasAskedFor(t *testing.T) {
	for name, tt := range map[string]struct {
		attributes    map[string]memsqs.Attribute
		receiveCount  int
		asks          []string // further parameters of each receive
		names, counts bool
	}{
		"plain message, received twice": {nil, 0, []string{"", ""}, false, false},
		"nothing is asked":              {tenantAndTrace, 3, []string{""}, true, true},
		"nothing is received":           {tenantAndTrace, 3, nil, false, false},
		"one receive asks for one name": {tenantAndTrace, 0, []string{"", "&MessageAttributeName.1=tenant"}, false, false},
		"all system attributes":         {tenantAndTrace, 3, []string{"&AttributeName.1=All"}, true, false},
		"the count":                     {nil, 3, []string{"&MessageSystemAttributeName.1=ApproximateReceiveCount"}, false, false},
		"another system attribute":      {nil, 3, []string{"&AttributeName.1=SentTimestamp"}, false, true},
		"the count in the wrong list":   {nil, 3, []string{"&MessageAttributeName.1=ApproximateReceiveCount"}, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			output := logOf(t, func(t testing.TB, q *memsqstest.Queue) {
				q.PutMessage(memsqs.Message{Body: "a", Attributes: tt.attributes, ReceiveCount: tt.receiveCount})
				call := requestsTo(t, memsqstest.HTTPClient(t, q), "http://localhost")
				for _, parameters := range tt.asks {
					require.Contains(t, call("ReceiveMessage&QueueUrl=queue&VisibilityTimeout=0"+parameters), "<Body>a")
				}
			})
			require.Equal(t, tt.names, strings.Contains(output, noAttributes), output)
			require.Equal(t, tt.counts, strings.Contains(output, noCount), output)
		})
	}
}

func TestLogNamesNoAttributesThatTheProgramHasGot(t *testing.T) {
	output := logOf(t, func(t testing.TB, q *memsqstest.Queue) {
		for range 2 {
			q.PutMessage(memsqs.Message{Body: "a", Attributes: tenantAndTrace, ReceiveCount: 3})
		}
		memsqstest.Take[memsqs.Message](q)
		require.Len(t, receive(t, q), 1)
	})
	require.NotContains(t, output, "no receive has")
}

func TestLogSaysThatADeleteIsMissing(t *testing.T) {
	onEachWay(t, noDelete, func(_ *testing.T, q *memsqstest.Queue, call request) {
		q.Put("a")
		call("ReceiveMessage&QueueUrl=queue.fifo")
	})
}

func TestLogMissesNoDeleteWithoutReason(t *testing.T) {
	for name, test := range map[string]func(t testing.TB, q *memsqstest.Queue){
		"no receive": func(testing.TB, *memsqstest.Queue) {},
		"Take":       func(_ testing.TB, q *memsqstest.Queue) { memsqstest.Take[memsqs.Message](q) },
		"lost answers": func(t testing.TB, q *memsqstest.Queue) {
			q.Fail(2, "ReceiveMessage", memsqstest.LostAnswer)
			q.Receive(t.Context(), memsqs.ReceiveInput{})
			get(t.Context(), memsqstest.HTTPClient(t, q), "http://localhost/queue?Action=ReceiveMessage")
		},
		"RunLambda": func(t testing.TB, q *memsqstest.Queue) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			q.RunLambda(ctx, func(context.Context, sqsEvent) error { return context.Canceled }, lambdaOptions{})
		},
		"failed delete": func(t testing.TB, q *memsqstest.Queue) {
			q.Fail(1, "DeleteMessage", memsqstest.Code("InternalError"))
			q.DeleteBatch(t.Context(), []string{receive(t, q)[0].ReceiptHandle})
		},
		"refused delete": func(t testing.TB, q *memsqstest.Queue) { q.Delete(t.Context(), receive(t, q)[0].ID) },
		"delete with a wrong URL": func(t testing.TB, q *memsqstest.Queue) {
			get(t.Context(), memsqstest.HTTPClient(t, q), "http://localhost/other?Action=DeleteMessage&ReceiptHandle="+receive(t, q)[0].ReceiptHandle)
		},
		"only other messages remain": func(t testing.TB, q *memsqstest.Queue) {
			receive(t, q)
			require.NoError(t, q.Purge(t.Context()))
			q.Put("c")
		},
	} {
		t.Run(name, func(t *testing.T) {
			output := logOf(t, func(t testing.TB, q *memsqstest.Queue) {
				q.Put("a", "b")
				test(t, q)
				require.NotZero(t, q.Stats().Messages)
			})
			require.NotContains(t, output, noDelete)
		})
	}
}
