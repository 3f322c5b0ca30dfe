package otelmemsqs

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	exporter "go.opentelemetry.io/otel/exporters/prometheus"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
	"github.com/memsqs/memsqs/sqshttp"
)

// A recorder keeps traces and metrics.
type recorder struct {
	Telemetry
	spans  *tracetest.SpanRecorder
	reader *sdkmetric.ManualReader
}

func newRecorder() *recorder {
	r := &recorder{spans: tracetest.NewSpanRecorder(), reader: sdkmetric.NewManualReader()}
	r.TracerProvider = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(r.spans))
	r.MeterProvider = sdkmetric.NewMeterProvider(sdkmetric.WithReader(r.reader))
	return r
}

// metrics returns the values of all metrics by name and attributes. The value of a histogram is its number of values.
func (r *recorder) metrics(t *testing.T) map[string]float64 {
	t.Helper()
	var data metricdata.ResourceMetrics
	require.NoError(t, r.reader.Collect(t.Context(), &data))
	values := make(map[string]float64)
	for _, scope := range data.ScopeMetrics {
		for _, m := range scope.Metrics {
			add := func(set attribute.Set, value float64) {
				values[m.Name+" "+set.Encoded(attribute.DefaultEncoder())] = value
			}
			switch points := m.Data.(type) {
			case metricdata.Sum[int64]:
				for _, p := range points.DataPoints {
					add(p.Attributes, float64(p.Value))
				}
			case metricdata.Histogram[float64]:
				for _, p := range points.DataPoints {
					add(p.Attributes, float64(p.Count))
				}
			default:
				t.Fatalf("%s is a %T", m.Name, points)
			}
		}
	}
	return values
}

func newQueue(t testing.TB, cfg memsqs.Config) *memsqs.Queue {
	t.Helper()
	q, err := memsqs.NewQueue(cfg)
	require.NoError(t, err)
	return q
}

// The span of a handler belongs to the trace of the program that sent the message.
func TestTrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		r := newRecorder()
		results := map[string]error{"good": nil, "bad": errors.New("no stock"), "panic": nil}
		received := 0
		c := pubsub.Consumer{Queue: q, Concurrency: 1, Hooks: pubsub.Hooks{Received: func(msgs []memsqs.Message, _ time.Duration) { received += len(msgs) }}}
		c.Handler = func(ctx context.Context, m memsqs.Message) error {
			require.True(t, trace.SpanContextFromContext(ctx).IsValid())
			if m.Body == "panic" && m.ReceiveCount == 1 {
				panic("no stock")
			}
			if m.ReceiveCount > 1 {
				return nil
			}
			return results[m.Body]
		}
		r.Instrument("orders", &c)

		ctx, parent := r.TracerProvider.Tracer("test").Start(t.Context(), "request")
		sender := r.Sender("orders", q)
		sent, err := sender.Send(ctx, memsqs.SendInput{Body: "good"})
		require.NoError(t, err)
		_, err = sender.SendBatch(ctx, []memsqs.SendInput{{Body: "bad"}, {Body: "panic"}})
		require.NoError(t, err)
		_, err = sender.Send(ctx, memsqs.SendInput{})
		require.ErrorIs(t, err, memsqs.ErrMissingParameter)
		parent.End()
		require.NoError(t, c.Drain(t.Context()))
		require.Equal(t, 5, received)

		byID := make(map[trace.SpanID]sdktrace.ReadOnlySpan)
		var lines []string
		for _, s := range r.spans.Ended() {
			byID[s.SpanContext().SpanID()] = s
			require.Equal(t, parent.SpanContext().TraceID(), s.SpanContext().TraceID())
		}
		for _, s := range r.spans.Ended() {
			line := fmt.Sprint(s.SpanKind(), " ", s.Name())
			if p := byID[s.Parent().SpanID()]; p != nil {
				line += " in " + p.Name()
			}
			if s.Status().Code == codes.Error {
				line += ": " + s.Status().Description
			}
			lines = append(lines, line)
			if s.SpanKind() == trace.SpanKindConsumer {
				require.Equal(t, s.Parent().SpanID(), s.Links()[0].SpanContext.SpanID())
			}
		}
		require.Equal(t, []string{
			"producer send orders in request",
			"producer send orders in request",
			"producer send orders in request: memsqs: missing parameter: Body is empty",
			"internal request",
			"consumer process orders in send orders",
			"consumer process orders in send orders: no stock",
			"consumer process orders in send orders: the handler panicked",
			"consumer process orders in send orders",
			"consumer process orders in send orders",
		}, lines)
		first := r.spans.Ended()[0].Attributes()
		require.Contains(t, first, attribute.String("messaging.system.name", "memsqs"))
		require.Contains(t, first, attribute.String("messaging.message.id", sent.MessageID))

		attributes := func(operation string) string {
			return fmt.Sprintf("messaging.destination.name=orders,messaging.operation.name=%s,messaging.operation.type=%[1]s,messaging.system.name=memsqs", operation)
		}
		require.Equal(t, map[string]float64{
			"messaging.client.sent.messages " + attributes("send"):                                   3,
			"messaging.client.sent.messages error.type=missing parameter," + attributes("send"):      1,
			"messaging.client.operation.duration " + attributes("send"):                              2,
			"messaging.client.operation.duration error.type=missing parameter," + attributes("send"): 1,
			"messaging.client.consumed.messages " + attributes("receive"):                            5,
			"messaging.process.duration " + attributes("process"):                                    3,
			"messaging.process.duration error.type=*errors.errorString," + attributes("process"):     1,
			"messaging.process.duration error.type=panic," + attributes("process"):                   1,
			"memsqs.consumer.dead_lettered messaging.destination.name=orders":                        0,
		}, r.metrics(t))
	})
}

// A message that has a trace context keeps it, and the span of the send links to it.
func TestSendLinksToInjectedContext(t *testing.T) {
	r := newRecorder()
	ctx, request := r.TracerProvider.Tracer("test").Start(t.Context(), "request")
	injected := memsqs.SendInput{Body: "a"}
	Inject(ctx, &injected)
	sender := r.Sender("q", newQueue(t, memsqs.Config{}))
	_, err := sender.Send(t.Context(), injected)
	require.NoError(t, err)
	_, err = sender.SendBatch(t.Context(), []memsqs.SendInput{injected, {Body: "b"}})
	require.NoError(t, err)
	for i, kind := range []trace.SpanKind{trace.SpanKindClient, trace.SpanKindProducer} {
		span := r.spans.Ended()[i]
		require.Equal(t, kind, span.SpanKind())
		require.Len(t, span.Links(), 1)
		require.Equal(t, request.SpanContext().SpanID(), span.Links()[0].SpanContext.SpanID())
	}
}

// Each message of a batch counts with its own result.
func TestPartlyFailedBatch(t *testing.T) {
	r := newRecorder()
	_, err := r.Sender("q", newQueue(t, memsqs.Config{})).SendBatch(t.Context(), []memsqs.SendInput{{Body: "a"}, {Body: ""}, {Body: "b"}, {Body: "\x00"}})
	require.Error(t, err)
	const send = "messaging.destination.name=q,messaging.operation.name=send,messaging.operation.type=send,messaging.system.name=memsqs"
	require.Equal(t, map[string]float64{
		"messaging.client.sent.messages " + send:                                     2,
		"messaging.client.sent.messages error.type=missing parameter," + send:        1,
		"messaging.client.sent.messages error.type=invalid message contents," + send: 1,
		"messaging.client.operation.duration error.type=missing parameter," + send:   1,
	}, r.metrics(t))
}

func TestSenderUnwraps(t *testing.T) {
	q := newQueue(t, memsqs.Config{})
	require.Same(t, q, newRecorder().Sender("q", q).(interface{ Unwrap() pubsub.Sender }).Unwrap())
}

func TestInstrumentWithoutHandler(t *testing.T) {
	c := pubsub.Consumer{Queue: newQueue(t, memsqs.Config{})}
	newRecorder().Instrument("q", &c)
	require.ErrorIs(t, c.Drain(t.Context()), memsqs.ErrMissingParameter)
}

// InBatches still gets batches, each dead letter counts, and the program's hook still fires.
func TestDeadLettersOfBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		_, err := q.SendBatch(t.Context(), []memsqs.SendInput{{Body: "a"}, {Body: "b"}})
		require.NoError(t, err)
		var batches, hooked atomic.Int64
		c := pubsub.Consumer{Queue: q, DeadLetterQueue: newQueue(t, memsqs.Config{}), MaxReceiveCount: 1}
		c.Handler = pubsub.InBatches(2, time.Second, func(context.Context, []memsqs.Message) error {
			batches.Add(1)
			return errors.New("no stock")
		})
		c.Hooks.DeadLettered = func(memsqs.Message, error) { hooked.Add(1) }
		r := newRecorder()
		r.Instrument("q", &c)
		require.NoError(t, c.Drain(t.Context()))
		require.EqualValues(t, 1, batches.Load())
		require.EqualValues(t, 2, hooked.Load())
		require.EqualValues(t, 2, r.metrics(t)["memsqs.consumer.dead_lettered messaging.destination.name=q"])
	})
}

// The metrics of queues have the same names and values as at /metrics of the command memsqs.
func TestObserve(t *testing.T) {
	q, other := newQueue(t, memsqs.Config{Name: "orders"}), newQueue(t, memsqs.Config{Name: "other"})
	clock := new(memsqs.ManualClock)
	dead := newQueue(t, memsqs.Config{Name: "dead", Clock: clock})
	for _, queue := range []*memsqs.Queue{q, dead} {
		_, err := queue.Send(t.Context(), memsqs.SendInput{Body: "17"})
		require.NoError(t, err)
	}
	_, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
	require.NoError(t, err)
	require.NoError(t, q.Purge(t.Context()))
	clock.Advance(90 * time.Second)
	queues := []memsqs.AnyQueue{q, other, dead}

	registry := prometheus.NewRegistry()
	reader, err := exporter.New(exporter.WithRegisterer(registry), exporter.WithoutScopeInfo(), exporter.WithoutTargetInfo())
	require.NoError(t, err)
	telemetry := Telemetry{MeterProvider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))}
	require.NoError(t, telemetry.Observe(func() []memsqs.AnyQueue { return queues }))
	w := httptest.NewRecorder()
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))

	server := sqshttp.NewServer(sqshttp.Options{Control: true})
	for _, q := range queues {
		require.NoError(t, server.Add(q))
	}
	want := httptest.NewRecorder()
	server.ServeHTTP(want, httptest.NewRequest("GET", "/metrics", nil))
	require.ElementsMatch(t, strings.Split(want.Body.String(), "\n"), strings.Split(w.Body.String(), "\n"))
}

// BenchmarkCycle shows what metrics and traces add to sending, receiving, handling and deleting a message.
func BenchmarkCycle(b *testing.B) {
	for _, name := range []string{"plain", "observed", "metrics", "metrics and traces"} {
		b.Run(name, func(b *testing.B) {
			q := newQueue(b, memsqs.Config{Name: "orders"})
			var sender pubsub.Sender = q
			c := pubsub.Consumer{Queue: q, Handler: func(context.Context, memsqs.Message) error { return nil }}
			c.Hooks.Received = func([]memsqs.Message, time.Duration) {}
			r := newRecorder()
			r.TracerProvider = noop.NewTracerProvider()
			switch name {
			case "observed":
				require.NoError(b, r.Observe(func() []memsqs.AnyQueue { return []memsqs.AnyQueue{q} }))
			case "metrics and traces":
				r.TracerProvider = sdktrace.NewTracerProvider()
				fallthrough
			case "metrics":
				sender = r.Sender("orders", q)
				r.Instrument("orders", &c)
			}
			ctx := b.Context()
			for b.Loop() {
				sender.Send(ctx, memsqs.SendInput{Body: "order 17"})
				msgs, err := q.Receive(ctx, memsqs.ReceiveInput{})
				if err != nil {
					b.Fatal(err)
				}
				c.Hooks.Received(msgs, 0)
				c.Handler(ctx, msgs[0])
				q.Delete(ctx, msgs[0].ReceiptHandle)
			}
		})
	}
}

func ExampleTelemetry_Observe() {
	queue, _ := memsqs.NewQueue(memsqs.Config{Name: "orders"})
	queue.Send(context.Background(), memsqs.SendInput{Body: "order 17"})

	// Prometheus gets the metrics from this exporter. Serve them with promhttp.Handler().
	reader, _ := exporter.New()
	telemetry := Telemetry{MeterProvider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))}
	telemetry.Observe(func() []memsqs.AnyQueue { return []memsqs.AnyQueue{queue} })

	w := httptest.NewRecorder()
	promhttp.Handler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	fmt.Fprintln(os.Stdout, regexp.MustCompile(`memsqs_queue_sent_total.* (\d+)`).FindStringSubmatch(w.Body.String())[1], "message sent")
	// Output: 1 message sent
}

func TestErrorTypeNamesTheErrorOfTheHandler(t *testing.T) {
	own := &os.PathError{Err: os.ErrNotExist}
	for _, err := range []error{
		pubsub.Permanent(own),
		errors.Join(pubsub.Permanent(own)),
		fmt.Errorf("a: %w", pubsub.RetryAfter(time.Second, pubsub.Permanent(fmt.Errorf("b: %w", own)))),
	} {
		require.Equal(t, "*fs.PathError", errorType(err).Value.AsString())
	}
	require.Equal(t, "panic", errorType(&pubsub.PanicError{Value: own}).Value.AsString())
}

func TestSenderOfANilQueueIsANilQueue(t *testing.T) {
	for _, q := range []pubsub.Sender{nil, (*memsqs.Queue)(nil)} {
		require.ErrorIs(t, pubsub.Describe(Telemetry{}.Sender("q", q)).Err(), memsqs.ErrMissingParameter)
	}
}
