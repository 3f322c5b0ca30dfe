package ways

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/otelmemsqs"
	"github.com/memsqs/memsqs/pubsub"
	"github.com/memsqs/memsqs/sqshttp"
)

func TestSQSMovesTheMessageIfAPermissionIsMissing(t *testing.T) {
	// Without GetQueueAttributes, Drain cannot see that the queue is empty.
	for operation, end := range map[string]error{"GetQueueAttributes": context.DeadlineExceeded, "SendMessage": nil} {
		synctest.Test(t, func(t *testing.T) {
			e := &env{way: ways["SDK"], t: t, fifo: true, server: sqshttp.NewServer(sqshttp.Options{})}
			dead := e.create(memsqs.Config{Name: "dead"})
			q := e.create(memsqs.Config{Name: "jobs", DeadLetterQueue: dead, MaxReceiveCount: 3})
			e.put(q, "a")
			e.server.Fail(-1, operation, memsqstest.Code("AccessDenied"))
			require.ErrorIs(t, e.drain(q, &pubsub.Consumer{Handler: hopeless}), end)
			require.EqualValues(t, 3, q.Stats().Received)
			require.Equal(t, []string{"a"}, bodies(dead))
		})
	}
}

func TestContentBasedDeduplicationIsNeverAssumed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := &env{way: ways["SDK"], t: t, fifo: true, server: sqshttp.NewServer(sqshttp.Options{})}
		q := e.create(memsqs.Config{Name: "jobs"})
		s := e.sender(q)
		sendLater := func(code string) error {
			if time.Sleep(10 * time.Minute); code != "" {
				e.server.Fail(1, "GetQueueAttributes", memsqstest.Code(code))
			}
			_, err := s.Send(t.Context(), memsqs.SendInput{Body: "17", GroupID: "g", ContentPrefix: "paid"})
			return err
		}
		require.ErrorContains(t, sendLater("ServiceUnavailable"), "ServiceUnavailable")
		require.NoError(t, sendLater("AccessDenied"))
		require.NoError(t, sendLater(""))
		require.NoError(t, q.Configure(func(c *memsqs.Config) { c.ContentBasedDeduplication = false }))
		require.ErrorIs(t, sendLater(""), memsqs.ErrInvalidParameterValue)
		require.ErrorIs(t, sendLater("AccessDenied"), memsqs.ErrInvalidParameterValue)
		require.Len(t, bodies(q), 2)
	})
}

type interceptor struct{}

func (interceptor) BeforeExecution(context.Context, *smithyhttp.InterceptorContext) error { return nil }

func TestConcurrentSendsKeepTheirTraces(t *testing.T) {
	for intercept, want := range map[bool]int64{false: 25, true: 100} {
		synctest.Test(t, func(t *testing.T) {
			e := &env{way: ways["SDK"], t: t, server: sqshttp.NewServer(sqshttp.Options{})}
			q := e.create(memsqs.Config{Name: "jobs"})
			var requests atomic.Int64
			s := otelmemsqs.Telemetry{}.Sender("jobs", awssqs.NewQueue(awssqstest.NewClient(e.server, func(o *sqs.Options) {
				o.HTTPClient = smithyhttp.ClientDoFunc(func(r *http.Request) (*http.Response, error) {
					requests.Add(1)
					time.Sleep(time.Second)
					return e.server.Do(r)
				})
				if intercept {
					o.Interceptors.AddBeforeExecution(interceptor{})
				}
			}), "jobs"))
			var all sync.WaitGroup
			for i := range byte(100) {
				span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1, i}, SpanID: trace.SpanID{1}})
				all.Go(func() {
					s.Send(trace.ContextWithSpanContext(t.Context(), span), memsqs.SendInput{Body: span.TraceID().String(), Shareable: true})
				})
			}
			all.Wait()
			require.Equal(t, want, requests.Load())
			require.Len(t, bodies(q), 100)
			for _, m := range q.Peek(100) {
				require.Equal(t, m.Body, trace.SpanContextFromContext(otelmemsqs.Extract(t.Context(), m.Message)).TraceID().String())
			}
		})
	}
}
