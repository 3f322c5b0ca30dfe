package memsqstest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

type lambdaOptions = memsqstest.LambdaOptions

type sqsEvent struct {
	Records []struct{ MessageID, ReceiptHandle, Body string }
}

// responds returns a handler with a fixed response, in which ID is the id of the first record.
func responds(response string) any {
	return func(e sqsEvent) (*strings.Reader, error) {
		return strings.NewReader(strings.ReplaceAll(response, "ID", e.Records[0].MessageID)), nil
	}
}

const firstFails = `{"batchItemFailures": [{"itemIdentifier": "ID"}]}`

// The attributes and their checksum are those of the recording of rule 29.1.
func TestLambdaEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		_, err := q.Send(t.Context(), memsqs.SendInput{Body: "a", Attributes: map[string]memsqs.Attribute{
			"WeeksOn": {DataType: "Number", StringValue: "6"},
			"Author":  {DataType: "String", StringValue: "John Grisham"},
			"Title":   {DataType: "String", StringValue: "The Whistler"},
		}})
		require.NoError(t, err)
		time.Sleep(time.Second)
		events := make(chan json.RawMessage)
		go q.RunLambda(t.Context(), func(e json.RawMessage) { events <- e }, lambdaOptions{})
		raw := <-events
		var e sqsEvent
		require.NoError(t, json.Unmarshal(raw, &e))
		require.JSONEq(t, fmt.Sprintf(`{"Records": [{"messageId": %q, "receiptHandle": %q, "body": "a",
			"attributes": {"ApproximateReceiveCount": "1", "SenderId": "000000000000",
				"SentTimestamp": "946684800000", "ApproximateFirstReceiveTimestamp": "946684801000"},
			"messageAttributes": {
				"WeeksOn": {"stringValue": "6", "stringListValues": [], "binaryListValues": [], "dataType": "Number"},
				"Author": {"stringValue": "John Grisham", "stringListValues": [], "binaryListValues": [], "dataType": "String"},
				"Title": {"stringValue": "The Whistler", "stringListValues": [], "binaryListValues": [], "dataType": "String"}},
			"md5OfMessageAttributes": "d25a6aea97eb8f585bfa92d314504a92", "md5OfBody": "0cc175b9c0f1b6a831c399e269772661",
			"eventSource": "aws:sqs", "eventSourceARN": "arn:aws:sqs:us-east-1:000000000000:queue", "awsRegion": "us-east-1"}]}`,
			e.Records[0].MessageID, e.Records[0].ReceiptHandle), string(raw))
		q.Put("b")
		require.Contains(t, string(<-events), `"messageAttributes":{},"md5OfBody"`)
	})
}

func TestLambdaResults(t *testing.T) {
	for name, tt := range map[string]struct {
		handler any
		on, off int // how many of two messages stay, with and without ReportBatchItemFailures
	}{
		"success":      {func(context.Context) error { return nil }, 0, 0},
		"error":        {func(context.Context, *sqsEvent) error { return errors.New("no") }, 2, 2},
		"panic":        {func() { panic("no") }, 2, 2},
		"timeout":      {func() { time.Sleep(4 * time.Second) }, 2, 2},
		"deadline":     {func(ctx context.Context) { <-ctx.Done() }, 2, 2},
		"other event":  {func(string) {}, 2, 2},
		"one failure":  {responds(firstFails), 1, 0},
		"null":         {responds(`null`), 0, 0},
		"empty":        {responds(`{}`), 0, 0},
		"null list":    {responds(`{"batchItemFailures": null}`), 0, 0},
		"empty list":   {responds(`{"batchItemFailures": []}`), 0, 0},
		"other keys":   {responds(`{"statusCode": 500}`), 0, 0},
		"invalid JSON": {responds(`{`), 2, 0},
		"no object":    {responds(`"done"`), 2, 0},
		"list of ids":  {responds(`{"batchItemFailures": ["ID"]}`), 2, 0},
		"empty id":     {responds(`{"batchItemFailures": [{"itemIdentifier": ""}]}`), 2, 0},
		"null id":      {responds(`{"batchItemFailures": [{"itemIdentifier": null}]}`), 2, 0},
		"bad key":      {responds(`{"batchItemFailures": [{"foo": "ID"}]}`), 2, 0},
		"unknown id":   {responds(`{"batchItemFailures": [{"itemIdentifier": "x"}]}`), 2, 0},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			for partial, want := range map[bool]int{true: tt.on, false: tt.off} {
				q := memsqstest.NewQueue(t, memsqs.Config{})
				q.Put("a", "b")
				go q.RunLambda(t.Context(), tt.handler, lambdaOptions{ReportBatchItemFailures: partial})
				time.Sleep(29 * time.Second)
				require.Equal(t, want, q.Stats().InFlight)
				require.EqualValues(t, 2, q.Stats().Received)
				time.Sleep(2 * time.Second)
				require.EqualValues(t, 2+want, q.Stats().Received)
			}
		}))
	}
}

func TestLambdaBatches(t *testing.T) {
	for _, tt := range []struct {
		opts     lambdaOptions
		n, bytes int
		want     []string
	}{
		{lambdaOptions{}, 12, 1, []string{"10 at 0s", "2 at 0s"}},
		{lambdaOptions{BatchSize: 1}, 2, 1, []string{"1 at 0s", "1 at 0s"}},
		{lambdaOptions{BatchSize: 25, BatchWindow: 5 * time.Minute}, 30, 1, []string{"25 at 0s", "5 at 5m0s"}},
		{lambdaOptions{}, 6, 1 << 20, []string{"5 at 0s", "1 at 0s"}},
	} {
		if tt.bytes > 1 && testing.Short() {
			continue
		}
		synctest.Test(t, func(t *testing.T) {
			q, start := memsqstest.NewQueue(t, memsqs.Config{}), time.Now()
			q.Put(slices.Repeat([]string{strings.Repeat("a", tt.bytes)}, tt.n)...)
			var got []string
			tt.opts.Concurrency = 1
			go q.RunLambda(t.Context(), func(e sqsEvent) { got = append(got, fmt.Sprint(len(e.Records), " at ", time.Since(start))) }, tt.opts)
			q.WaitEmpty(time.Hour)
			require.Equal(t, tt.want, got)
			q.CheckWarnings()
		})
	}
}

func TestLambdaGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memsqstest.NewFIFOQueue(t, memsqs.Config{})
		q.PutGroup("g", "first", "second")
		q.Put("1", "2", "3", "4", "5")
		var started atomic.Int64
		go q.RunLambda(t.Context(), func(e sqsEvent) error {
			started.Add(1)
			time.Sleep(time.Second)
			if e.Records[0].Body == "first" && q.Count("first", memsqs.EventReceived) == 1 {
				return errors.New("no")
			}
			return nil
		}, lambdaOptions{BatchSize: 1})
		synctest.Wait()
		require.EqualValues(t, 5, started.Load())
		time.Sleep(30 * time.Second)
		require.Equal(t, 2, q.Stats().Messages)
		require.Zero(t, q.Count("second", memsqs.EventReceived))
		q.WaitEmpty(3 * time.Second)
	})
}

func TestLambdaWarnings(t *testing.T) {
	for want, tt := range map[string]struct {
		response string
		partial  bool
	}{
		"ReportBatchItemFailures is off, so AWS deletes them": {firstFails, false},
		"goes on with a message group after a failure":        {firstFails, true},
		"wrong case":              {`{"BatchItemFailures": [{"ItemIdentifier": "ID"}]}`, true},
		"needs an itemIdentifier": {`{"batchItemFailures": [{"ItemIdentifier": "ID"}]}`, true},
		"malformed":               {`[]`, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			require.Contains(t, failure(t, func(t testing.TB) {
				q := memsqstest.NewFIFOQueue(t, memsqs.Config{})
				q.PutGroup("g", "a", "b")
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				require.NoError(t, q.RunLambda(ctx, responds(tt.response), lambdaOptions{ReportBatchItemFailures: tt.partial}))
				q.CheckWarnings()
			}), want)
		})
	}
}

func TestLambdaRefuses(t *testing.T) {
	refusal := func(newQueue func(testing.TB, memsqs.Config) *memsqstest.Queue, handler any, opts lambdaOptions) string {
		return failure(t, func(tb testing.TB) {
			require.Error(t, newQueue(tb, memsqs.Config{}).RunLambda(t.Context(), handler, opts))
		})
	}
	for want, opts := range map[string]lambdaOptions{
		"BatchSize is 10001": {BatchSize: 10_001},
		"at least 1s":        {BatchSize: 11},
		"BatchWindow is 1h":  {BatchWindow: time.Hour},
		"Timeout is 31s":     {Timeout: 31 * time.Second},
		"Concurrency is -1":  {Concurrency: -1},
	} {
		require.Contains(t, refusal(memsqstest.NewQueue, func() {}, opts), want)
	}
	for _, opts := range []lambdaOptions{{BatchSize: 11}, {BatchWindow: time.Second}} {
		require.Contains(t, refusal(memsqstest.NewFIFOQueue, func() {}, opts), "for a FIFO queue")
	}
	for _, handler := range []any{nil, 1, (func())(nil), func(int, int) {}, func() int { return 0 }} {
		require.Contains(t, refusal(memsqstest.NewQueue, handler, lambdaOptions{}), "it must be a function like")
	}
}

func TestLambdaEndsWithItsQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		time.AfterFunc(time.Minute, func() { q.Close() })
		require.ErrorIs(t, q.RunLambda(t.Context(), func() {}, lambdaOptions{}), memsqs.ErrClosed)
	})
}
