package awssqs_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/pubsub"
	"github.com/memsqs/memsqs/sqshttp"
)

// A canned is a reply that does not depend on the request.
type canned struct {
	status int
	body   string
}

func (c canned) Do(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: c.status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(c.body))}, nil
}

// A proxy is an HTTPClient that decides what to do with each request.
type proxy func(operation string, r *http.Request) (*http.Response, error)

func (p proxy) Do(r *http.Request) (*http.Response, error) {
	return p(strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AmazonSQS."), r)
}

// through returns a queue whose requests all go to the given HTTPClient.
func through(to sqs.HTTPClient, name string) *awssqs.Queue {
	return awssqs.NewQueue(awssqstest.NewClient(sqshttp.NewServer(sqshttp.Options{}), func(o *sqs.Options) {
		o.BaseEndpoint, o.HTTPClient = new("http://127.0.0.1:9324"), to
	}), name)
}

func verdictOn(err error) pubsub.Verdict { return pubsub.Description{}.Judge(err) }

func errorOf[T any](_ T, err error) error { return err }

// callEach makes each call that has one request, and returns the errors. Batches have two entries.
func callEach(ctx context.Context, q *awssqs.Queue) map[string]error {
	return map[string]error{
		"Send":                  errorOf(q.Send(ctx, memsqs.SendInput{Body: "a"})),
		"SendBatch":             errorOf(q.SendBatch(ctx, []memsqs.SendInput{{Body: "a"}, {Body: "b"}})),
		"Receive":               errorOf(q.Receive(ctx, memsqs.ReceiveInput{})),
		"Delete":                q.Delete(ctx, "a"),
		"DeleteBatch":           q.DeleteBatch(ctx, []string{"a", "b"}),
		"ChangeVisibility":      q.ChangeVisibility(ctx, "a", 0),
		"ChangeVisibilityBatch": q.ChangeVisibilityBatch(ctx, []memsqs.VisibilityChange{{ReceiptHandle: "a"}, {ReceiptHandle: "b"}}),
		"Purge":                 q.Purge(ctx),
		"Stats":                 errorOf(q.Stats(ctx)),
		"Retention":             errorOf(q.Retention(ctx)),
		"Settings":              errorOf(q.Settings(ctx)),
	}
}

func TestReplyThatConfirmsNothingCountsAsLost(t *testing.T) {
	const withoutResult = "Delete ChangeVisibility Purge"
	for reply, confirms := range map[canned]string{
		{200, ""}:                           withoutResult,
		{200, "null"}:                       withoutResult,
		{200, " {}\n"}:                      withoutResult + " Receive",
		{200, "OK"}:                         "",
		{200, "[]"}:                         "",
		{200, "<html>Please log in</html>"}: "",
		{202, "{}"}:                         "",
		{204, ""}:                           "",
		{302, ""}:                           "",
		{400, `{"__type":"Request`}:         "",
		{403, ""}:                           "",
		{403, `{"message":"Forbidden"}`}:    "",
		{404, "404 page not found"}:         "",
		{502, "<html>Bad Gateway</html>"}:   "",
	} {
		for call, err := range callEach(t.Context(), through(reply, "orders")) {
			if strings.Contains(" "+confirms+" ", " "+call+" ") {
				assert.NoError(t, err, "%s after %v", call, reply)
				continue
			}
			assert.Equal(t, pubsub.TryAgain, verdictOn(err), "%s after %v: %v", call, reply, err)
			assert.ErrorContains(t, err, "queue orders: the reply does not confirm the call", "%s after %v", call, reply)
			assert.NotErrorAs(t, err, new(*memsqs.BatchError), "%s after %v", call, reply)
		}
	}
}

func TestErrorQuotesTheStartOfAStrangeReply(t *testing.T) {
	for _, reply := range []canned{
		{407, "Ask your administrator\n" + strings.Repeat("x", 1<<20)},
		{200, `{"__type":"UnknownOperationException"}`},
	} {
		err := through(reply, "orders").Purge(t.Context())
		require.ErrorContains(t, err, fmt.Sprintf("status %d, %s", reply.status, strings.TrimSuffix(strconv.Quote(reply.body[:23]), `"`)))
		require.Less(t, len(err.Error()), 1000)
	}
}

func TestErrorQuotesNoReceivedMessage(t *testing.T) {
	const xml = `<ReceiveMessageResponse><ReceiveMessageResult><Message><Body>pin=7741</Body></Message></ReceiveMessageResult></ReceiveMessageResponse>`
	for name, reply := range map[string]canned{
		"JSON, cut short":       {200, `{"Messages":[{"Body":"pin=7741`},
		"JSON, attribute first": {200, `{ "Messages": [{"MessageAttributes": {"a": {"StringValue": "pin=7741"`},
		"JSON, wrong status":    {206, `{"Messages":[{"Body":"pin=7741"}]}`},
		"XML":                   {200, `<?xml version="1.0"?>` + xml},
		"XML, cut short":        {200, xml[:80]},
		"Query as JSON":         {200, `{"ReceiveMessageResponse":{"ReceiveMessageResult":{"messages":[{"Body":"pin=7741`},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := through(reply, "orders").Receive(t.Context(), memsqs.ReceiveInput{})
			require.ErrorContains(t, err, fmt.Sprintf("does not confirm the call: status %d, \"%c", reply.status, reply.body[0]))
			require.NotContains(t, err.Error(), "7741")
		})
	}
}

func TestStatus413RefusesOnlyASend(t *testing.T) {
	refusals := map[string]error{"Send": memsqs.ErrInvalidParameterValue, "SendBatch": memsqs.ErrBatchTooLong}
	for _, body := range []string{"HTTP content length exceeded 1662976 bytes.", ""} {
		for call, err := range callEach(t.Context(), through(canned{413, body}, "orders")) {
			if want := refusals[call]; want != nil {
				assert.ErrorIs(t, err, want)
				assert.Equal(t, pubsub.BadMessage, verdictOn(err), call)
			} else {
				assert.Equal(t, pubsub.TryAgain, verdictOn(err), call)
			}
		}
	}
}

func TestPublishAllGoesOnAfterAMessageThatCanNeverArrive(t *testing.T) {
	for name, cfg := range map[string]memsqs.Config{"status 413": {}, "Limit": {Limit: &memsqs.Limit{MaxBytes: 1000}}} {
		synctest.Test(t, func(t *testing.T) {
			inner, server := newQueue(t, cfg), sqshttp.NewServer(sqshttp.Options{})
			require.NoError(t, server.Add(inner))
			q := through(proxy(func(_ string, r *http.Request) (*http.Response, error) {
				if cfg.Limit == nil && r.ContentLength > 2000 {
					return canned{413, "HTTP content length exceeded 2000 bytes."}.Do(r)
				}
				return server.Do(r)
			}), "orders")
			in := make([]memsqs.SendInput, 25)
			for i := range in {
				in[i].Body = "small"
			}
			in[3].Body = strings.Repeat("x", 3000)
			began := time.Now()
			_, err := (&pubsub.Publisher{Queue: q}).PublishAll(t.Context(), in)
			var batch *memsqs.BatchError
			require.ErrorAs(t, err, &batch, name)
			require.ErrorIs(t, batch.Failed[3], memsqs.ErrInvalidParameterValue, name)
			require.Equal(t, 24, inner.Stats().Messages, name)
			require.Zero(t, time.Since(began), name)
		})
	}
}

func TestEachEntryOfABatchNeedsItsOwnResult(t *testing.T) {
	const (
		first   = `{"Id":"0","MessageId":"m0"}`
		second  = `{"Id":"1","MessageId":"m1"}`
		refused = `"Code":"InvalidParameterValue","SenderFault":true`
	)
	for _, test := range []struct {
		name, successful, failed string
		want                     pubsub.Verdict // on the second entry
	}{
		{"another order", second + "," + first, "", 0},
		{"unknown ids", first + "," + second, `{"Id":"7",` + refused + `},{"Id":"-1"},{"Id":"x"},{}`, 0},
		{"refused", first, `{"Id":"1",` + refused + `}`, pubsub.BadMessage},
		{"failed", first, `{"Id":"1","Code":"InternalError"}`, pubsub.TryAgain},
		{"missing", first, "", pubsub.TryAgain},
		{"the first one twice", first + "," + first, "", pubsub.TryAgain},
		{"a wrong id", first + `,{"Id":"2","MessageId":"m2"}`, "", pubsub.TryAgain},
		{"no id", first + `,{"MessageId":"m1"},null`, "", pubsub.TryAgain},
		{"no code", first, `{"Id":"1","SenderFault":true}`, pubsub.TryAgain},
		{"both results", first + "," + second, `{"Id":"1",` + refused + `}`, pubsub.TryAgain},
	} {
		t.Run(test.name, func(t *testing.T) {
			q := through(canned{200, `{"Successful":[` + test.successful + `],"Failed":[` + test.failed + `]}`}, "orders")
			results, _ := q.SendBatch(t.Context(), []memsqs.SendInput{{Body: "a"}, {Body: "b"}})
			require.Equal(t, "m0", results[0].MessageID)
			require.Equal(t, test.want == 0, results[1].MessageID == "m1")
			for call, err := range callEach(t.Context(), q) {
				switch batch, _ := errors.AsType[*memsqs.BatchError](err); {
				case !strings.HasSuffix(call, "Batch"):
				case test.want == 0:
					require.NoError(t, err, call)
				default:
					require.NotNil(t, batch, "%s: %v", call, err)
					require.Len(t, batch.Failed, 1, call)
					require.Equal(t, test.want, verdictOn(batch.Failed[1]), call)
				}
			}
		})
	}
}

// A shared send whose result is missing may be in the queue. So it must not be sent again unasked.
func TestSharedSendWithoutAResultFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := through(proxy(func(operation string, r *http.Request) (*http.Response, error) {
			time.Sleep(roundTrip)
			if operation == "SendMessage" {
				return canned{200, `{"MessageId":"alone"}`}.Do(r)
			}
			return canned{200, `{"Successful":[{"Id":"0","MessageId":"shared"},{"Id":"1"}]}`}.Do(r)
		}), "orders")
		occupy(t, q)
		outcomes := make([]string, 3)
		concurrently(3, func(i int) {
			result, err := q.Send(t.Context(), memsqs.SendInput{Body: "m", Shareable: true})
			outcomes[i] = fmt.Sprint(result.MessageID, " ", verdictOn(err) == pubsub.TryAgain)
		})
		require.ElementsMatch(t, []string{"shared false", " true", " true"}, outcomes)
	})
}

func TestReceiveReturnsOnlyWholeMessages(t *testing.T) {
	const whole = `{"MessageId":"m","ReceiptHandle":"r","Body":"b"}`
	for _, part := range []string{`{"ReceiptHandle":"r","Body":"b"}`, `{"MessageId":"m","Body":"b"}`, `{"MessageId":"m","ReceiptHandle":"r"}`, "null"} {
		for _, test := range []struct {
			queue, messages string
			want            int
		}{
			{"orders", part, 0},
			{"orders", part + "," + whole, 1},
			{"orders.fifo", part + "," + whole, 0},
		} {
			msgs, err := through(canned{200, `{"Messages":[` + test.messages + `]}`}, test.queue).Receive(t.Context(), memsqs.ReceiveInput{})
			require.Len(t, msgs, test.want, test)
			require.Equal(t, test.want == 0, verdictOn(err) == pubsub.TryAgain, test)
		}
	}
}

func TestRedriveNeedsProofOfEachStep(t *testing.T) {
	for _, operation := range []string{"GetQueueAttributes", "StartMessageMoveTask", "ListMessageMoveTasks"} {
		for _, reply := range []canned{{200, ""}, {200, "{}"}, {200, "OK"}, {403, "Blocked"}} {
			if operation == "ListMessageMoveTasks" && reply.body == "{}" {
				continue // an empty list
			}
			for nth := 1; nth <= 2; nth++ {
				synctest.Test(t, func(t *testing.T) {
					server, _ := newDeadLetters(t)
					calls := 0
					p := proxy(func(called string, r *http.Request) (*http.Response, error) {
						if called == operation {
							if calls++; calls == nth {
								return reply.Do(r)
							}
						}
						return server.Do(r)
					})
					moved, err := through(p, "dead").Redrive(t.Context(), through(p, "other"), 0)
					require.NoError(t, err, "%s %v", operation, reply)
					require.Equal(t, 3, moved)
					require.Equal(t, 3, server.Queue("other").Stats().Messages, "%s %v", operation, reply)
				})
			}
		}
	}
}

func TestRedriveEndsIfItsTaskHasNoStatus(t *testing.T) {
	for _, list := range []string{"{}", `{"Results":[{"StartedTimestamp":1}]}`} {
		synctest.Test(t, func(t *testing.T) {
			server, _ := newDeadLetters(t)
			started, cancelled := false, false
			_, err := through(proxy(func(operation string, r *http.Request) (*http.Response, error) {
				started = started || operation == "StartMessageMoveTask"
				cancelled = cancelled || operation == "CancelMessageMoveTask"
				if started && operation == "ListMessageMoveTasks" {
					return canned{200, list}.Do(r)
				}
				return server.Do(r)
			}), "dead").Redrive(t.Context(), nil, 1)
			require.ErrorContains(t, err, "does not confirm")
			require.True(t, cancelled)
		})
	}
}
