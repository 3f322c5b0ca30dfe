package service_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/snshttp"
	"github.com/memsqs/memsqs/sqshttp"
)

// A countedQueue counts the calls by which a server finds a queue and its observers.
type countedQueue struct {
	memsqs.AnyQueue
	configs, errs int
}

func (q *countedQueue) Config() memsqs.Config {
	q.configs++
	return q.AnyQueue.Config()
}

func (q *countedQueue) Err() error {
	q.errs++
	return q.AnyQueue.Err()
}

// A request must not cost more on a server with many queues. This test stands for a program in
// production, so no test of this package may use package memsqstest.
func TestRequestsDoNotLookForObservers(t *testing.T) {
	server := sqshttp.NewServer(sqshttp.Options{})
	_, err := snshttp.Serve(server)
	require.NoError(t, err)
	inner, err := memsqs.NewQueue(memsqs.Config{Name: "counted"})
	require.NoError(t, err)
	q := &countedQueue{AnyQueue: inner}
	require.NoError(t, server.Add(q))
	q.configs, q.errs = 0, 0

	call := func(action string, status int) {
		t.Helper()
		url := "http://localhost/?TopicArn=arn:aws:sns:us-east-1:000000000000:news&Action=" + action
		resp, err := server.Do(httptest.NewRequest("GET", url, nil))
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, status, resp.StatusCode, action)
		recorder := httptest.NewRecorder()
		server.ServeHTTP(recorder, httptest.NewRequest("GET", url, nil))
		require.Equal(t, status, recorder.Code, action)
	}
	call("CreateQueue&QueueName=orders", http.StatusOK)
	call("CreateTopic&Name=news", http.StatusOK)
	call("Subscribe&Protocol=sqs&Endpoint=arn:aws:sqs:us-east-1:000000000000:orders", http.StatusOK)
	call("Publish&Message=a", http.StatusOK)
	call("GetQueueUrl&QueueName=missing", http.StatusBadRequest)
	require.Zero(t, q.configs+q.errs, "the requests are for other queues")

	call("GetQueueUrl&QueueName=counted", http.StatusOK)
	call("ListQueues", http.StatusOK)
	require.Zero(t, q.configs, "these requests need only the name")
}
