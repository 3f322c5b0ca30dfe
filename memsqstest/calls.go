package memsqstest

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/fault"
	"github.com/memsqs/memsqs/memsqstest/internal/watch"
)

// A Call is a call that the program has made to a queue.
type Call struct {
	Operation string // as SQS names it, such as "ReceiveMessage" or "DeleteMessageBatch"

	// The input of an operation on messages. A list has one element, or one for each entry of a
	// batch. For the other parameters of a request, use [Inputs].
	Send    []memsqs.SendInput
	Receive memsqs.ReceiveInput
	Delete  []string // receipt handles
	Change  []memsqs.VisibilityChange

	// Pending means that the call has no result yet, as in a long poll.
	Pending bool

	Sent     []memsqs.SendResult
	Received []memsqs.Message

	// Err is a [*memsqs.BatchError] if some entries of a batch have failed. If a client has got an
	// error of SQS, Err matches its [Code] with [errors.Is].
	Err error
}

// Calls returns the calls of the given operations, or all calls, in the order in which they
// started. As in [Queue.Fail], an operation includes its batches.
//
//	require.Empty(t, q.Calls("DeleteMessage"))
//	require.Equal(t, time.Minute, q.Calls("ChangeMessageVisibility")[0].Change[0].Timeout)
//
// The list has each request that names the queue, even if SQS refuses it. It also has the calls of
// the queue's methods for the same operations, such as Send, and the deliveries of topics. It omits
// [Queue.Put], [Queue.PutGroup], [Queue.PutMessage] and [Take]. For a result of [Watch], the list
// starts at Watch, so call that before the program starts.
//
// Calls ends the test if no such operation names a queue, or if there were over 100,000 calls.
func (q *Queue) Calls(operations ...string) []Call {
	q.t.Helper()
	var calls []Call
	for _, e := range q.entries(operations...) {
		calls = append(calls, Call(e.Record))
	}
	return calls
}

// Inputs returns the inputs of the requests that name q, as a mock would keep them. In is an input
// type of the AWS SDK v1 or v2, and its name chooses the operation.
//
//	receives := memsqstest.Inputs[sqs.ReceiveMessageInput](q)
//	require.EqualValues(t, 20, receives[0].WaitTimeSeconds)
//
// Inputs ends the test if In is no such type, or if the operation has reached q without a client.
// Use [Queue.Calls] then.
func Inputs[In any](q *Queue) []*In {
	q.t.Helper()
	operation, ok := strings.CutSuffix(reflect.TypeFor[In]().Name(), "Input")
	if !ok {
		q.t.Fatalf("memsqstest.Inputs: the type is %v; it must be an input of the AWS SDK, such as sqs.SendMessageInput", reflect.TypeFor[In]())
	}
	var inputs []*In
	for _, e := range q.entries(operation) {
		if e.Operation != operation {
			continue // a batch has another type
		}
		if e.Parameters == nil {
			q.t.Fatalf("memsqstest.Inputs: a call of %s has not come from a client of SQS; use Calls", operation)
		}
		in := new(In)
		if err := json.Unmarshal([]byte(toJSON(e.Parameters)), in); err != nil {
			q.t.Fatalf("memsqstest.Inputs: %v", err)
		}
		inputs = append(inputs, in)
	}
	return inputs
}

// entries returns the entries of some operations and of their batches, or all entries.
func (q *Queue) entries(operations ...string) []watch.Entry {
	q.t.Helper()
	for _, operation := range operations {
		if err := fault.CheckNamesQueue(operation); err != nil {
			q.t.Fatal("memsqstest: ", err)
		}
	}
	entries, complete := q.watch.Log.History()
	if !complete {
		q.t.Fatalf("memsqstest: queue %s has had over %d calls, so their list is incomplete; does the program call in a loop without a pause?", q.Config().Name, watch.MaxEntries)
	}
	if len(operations) == 0 {
		return entries
	}
	return slices.DeleteFunc(entries, func(e watch.Entry) bool {
		return !slices.Contains(operations, e.Operation) && !slices.Contains(operations, strings.TrimSuffix(e.Operation, "Batch"))
	})
}
