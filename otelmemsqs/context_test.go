package otelmemsqs

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

const attributeSize = 72 // of "traceparent", with name and type

// The trace context takes the attribute "traceparent" if there is room, and otherwise the AWSTraceHeader.
func TestInject(t *testing.T) {
	ctx, span := newRecorder().TracerProvider.Tracer("test").Start(t.Context(), "request")
	want := span.SpanContext().WithRemote(true)
	attributes := func(n int) map[string]memsqs.Attribute {
		all := make(map[string]memsqs.Attribute)
		for i := range n {
			all[fmt.Sprint(i)] = memsqs.Attribute{DataType: "String", StringValue: "x"}
		}
		return all
	}
	other := map[string]memsqs.Attribute{"traceparent": {DataType: "String", StringValue: "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}}
	for name, test := range map[string]struct {
		in           memsqs.SendInput
		inAttributes bool
		kept         bool // the context that the message had before
	}{
		"empty":            {memsqs.SendInput{Body: "x"}, true, false},
		"9 attributes":     {memsqs.SendInput{Body: "x", Attributes: attributes(9)}, true, false},
		"10 attributes":    {memsqs.SendInput{Body: "x", Attributes: attributes(10)}, false, false},
		"large":            {memsqs.SendInput{Body: strings.Repeat("x", 1<<20-attributeSize)}, true, false},
		"too large":        {memsqs.SendInput{Body: strings.Repeat("x", 1<<20-attributeSize+1)}, false, false},
		"with traceparent": {memsqs.SendInput{Body: "x", Attributes: other}, true, true},
		"with AWS header":  {memsqs.SendInput{Body: "x", TraceHeader: "Root=1-5759e988-bd862e3fe1be46a994272793;Parent=53995c3f42cd8ad8;Sampled=1"}, false, true},
	} {
		before := len(test.in.Attributes)
		in := test.in
		Inject(ctx, &in)
		require.Len(t, test.in.Attributes, before, name) // they belong to the caller
		q := newQueue(t, memsqs.Config{})
		_, err := q.Send(t.Context(), in)
		require.NoError(t, err, name)
		msgs, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
		require.NoError(t, err)
		require.Equal(t, test.inAttributes, msgs[0].Attributes["traceparent"].StringValue != "", name)
		got := trace.SpanContextFromContext(Extract(t.Context(), msgs[0]))
		require.True(t, got.IsValid(), name)
		require.Equal(t, !test.kept, got.Equal(want), name)
	}

	in := memsqs.SendInput{Body: "x"}
	Inject(t.Context(), &in)
	require.Equal(t, memsqs.SendInput{Body: "x"}, in)
	require.Equal(t, ctx, Extract(ctx, memsqs.Message{}))
}

// The trace context does not make a message too large for its queue.
func TestTraceOfLargeMessage(t *testing.T) {
	q := newQueue(t, memsqs.Config{})
	sender := newRecorder().Sender("orders", q)
	require.NoError(t, q.Configure(func(cfg *memsqs.Config) { cfg.MaxMessageSize = 1024 }))
	for _, size := range []int{1024 - attributeSize, 1024} {
		_, err := sender.Send(t.Context(), memsqs.SendInput{Body: strings.Repeat("x", size)})
		require.NoError(t, err)
	}
	require.Len(t, q.Peek(1)[0].Attributes, 1)
	require.NotEmpty(t, q.Peek(2)[1].TraceHeader)
}

// A Lambda function without X-Ray sends a header that is not sampled. It must not hide our spans.
func TestMessageFromLambda(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const header = "Root=1-11111111-222222222222222222222222;Parent=3333333333333333;Sampled=0"
		in := memsqs.SendInput{Body: "a", TraceHeader: header}
		q := newQueue(t, memsqs.Config{})
		_, err := q.Send(t.Context(), in)
		require.NoError(t, err)
		require.Equal(t, t.Context(), Extract(t.Context(), q.Peek(1)[0].Message))

		c := pubsub.Consumer{Queue: q, Handler: func(ctx context.Context, _ memsqs.Message) error {
			Inject(ctx, &in) // to forward the message
			return nil
		}}
		r := newRecorder()
		r.Instrument("q", &c)
		require.NoError(t, c.Drain(t.Context()))
		require.Len(t, r.spans.Ended(), 1)
		require.Equal(t, r.spans.Ended()[0].SpanContext().SpanID(), creationContext(&in).SpanID())
		require.Equal(t, header, in.TraceHeader)
	})
}

func TestTraceStateAndBaggage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w3c := propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{})
		ctx := w3c.Extract(t.Context(), propagation.MapCarrier{
			"traceparent": "00-11111111111111111111111111111111-2222222222222222-01", "tracestate": "ot=th:8", "baggage": "tenant=a",
		})
		added := func(ctx context.Context, size, attributes int) []string {
			in := memsqs.SendInput{Body: strings.Repeat("x", size), Attributes: make(map[string]memsqs.Attribute)}
			for i := range attributes {
				in.Attributes[fmt.Sprint(i)] = memsqs.Attribute{DataType: "String", StringValue: "x"}
			}
			Inject(ctx, &in)
			return slices.Sorted(maps.Keys(in.Attributes))[attributes:]
		}
		require.Equal(t, []string{"traceparent", "tracestate"}, added(ctx, 1, 0), "the program has not asked for baggage")

		otel.SetTextMapPropagator(w3c)
		defer otel.SetTextMapPropagator(propagation.NewCompositeTextMapPropagator())
		require.Equal(t, []string{"baggage", "traceparent", "tracestate"}, added(ctx, 1, 5))
		require.Equal(t, []string{"traceparent"}, added(ctx, 1, 7))
		require.Equal(t, []string{"traceparent"}, added(ctx, maxSize-attributeSize, 0))
		require.Equal(t, []string{"baggage"}, added(trace.ContextWithSpanContext(ctx, trace.SpanContext{}), 1, 0))

		q, r := newQueue(t, memsqs.Config{}), newRecorder()
		_, err := r.Sender("q", q).Send(ctx, memsqs.SendInput{Body: "a"})
		require.NoError(t, err)
		got := []context.Context{Extract(t.Context(), q.Peek(1)[0].Message)}
		c := pubsub.Consumer{Queue: q, Handler: func(ctx context.Context, _ memsqs.Message) error {
			got = append(got, ctx)
			return nil
		}}
		r.Instrument("q", &c)
		require.NoError(t, c.Drain(t.Context()))
		require.Len(t, got, 2)
		for _, ctx := range got {
			require.Equal(t, "ot=th:8", trace.SpanContextFromContext(ctx).TraceState().String())
			require.Equal(t, "tenant=a", baggage.FromContext(ctx).String())
		}
	})
}

func TestDeadLetterDoesNotGrow(t *testing.T) {
	ctx, _ := newRecorder().TracerProvider.Tracer("test").Start(t.Context(), "request")
	in := memsqs.SendInput{Body: "a", DeadLetterOf: new(memsqs.Origin)}
	Inject(ctx, &in)
	require.Empty(t, in.Attributes)
}
