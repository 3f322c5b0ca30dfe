package otelmemsqs

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"go.opentelemetry.io/contrib/propagators/aws/xray"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/memsqs/memsqs"
)

const (
	parentName  = "traceparent"
	stateName   = "tracestate"
	baggageName = "baggage"
	awsHeader   = "X-Amzn-Trace-Id" // the name that package xray has for the AWSTraceHeader

	maxAttributes = 10
	maxSize       = 1 << 20 // of a message, and of a batch

	// Trace state and baggage leave room for the two attributes that explain a dead letter.
	maxWithOptional = maxAttributes - 2
)

// Inject puts the trace context and the baggage of ctx into a message, so that its receivers can
// continue the trace. [Telemetry.Sender] does it with the ctx of each send. Call Inject yourself if
// you create a message in one request and send it later. An outbox whose queue is such a Sender
// does that for you.
//
// If the message has a trace context already, or DeadLetterOf, Inject does nothing.
func Inject(ctx context.Context, in *memsqs.SendInput) {
	batch := []memsqs.SendInput{*in}
	inject(ctx, batch, maxSize)
	*in = batch[0]
}

// inject is Inject for the messages of a batch. Each can have maxMessageSize bytes, if that is not 0.
func inject(ctx context.Context, batch []memsqs.SendInput, maxMessageSize int) {
	if !trace.SpanContextFromContext(ctx).IsValid() && baggage.FromContext(ctx).Len() == 0 {
		return
	}
	fields := make(propagation.MapCarrier)
	otel.GetTextMapPropagator().Inject(ctx, fields) // decides whether baggage leaves the process
	propagation.TraceContext{}.Inject(ctx, fields)
	xray.Propagator{}.Inject(ctx, fields)
	room := maxSize
	for i := range batch {
		room -= batch[i].Size()
	}
	for i := range batch {
		in := &batch[i]
		if creationContext(in).IsValid() || in.DeadLetterOf != nil { // on a full disk, a dead letter cannot grow
			continue
		}
		in.Attributes = maps.Clone(in.Attributes) // which belongs to the caller
		add := func(name string, most int) bool {
			size := len(name) + len("String") + len(fields[name])
			_, taken := in.Attributes[name]
			if fields[name] == "" || taken || len(in.Attributes) >= most || size > min(room, cmp.Or(maxMessageSize, maxSize)-in.Size()) {
				return false
			}
			if in.Attributes == nil {
				in.Attributes = make(map[string]memsqs.Attribute)
			}
			in.Attributes[name] = memsqs.Attribute{DataType: "String", StringValue: fields[name]}
			room -= size
			return true
		}
		if add(parentName, maxAttributes) {
			add(stateName, maxWithOptional)
		} else if in.TraceHeader == "" {
			in.TraceHeader = fields[awsHeader]
		}
		add(baggageName, maxWithOptional)
	}
}

// creationContext returns the trace context that a message has before it is sent. It can be invalid.
func creationContext(in *memsqs.SendInput) trace.SpanContext {
	_, sender := extract(context.Background(), in.Attributes, in.TraceHeader)
	return sender
}

// Extract returns ctx with the trace context and the baggage of a message. Use it if you receive
// messages without a [pubsub.Consumer]. If the message has no trace context, the span of ctx stays.
func Extract(ctx context.Context, m memsqs.Message) context.Context {
	ctx, sender := extract(ctx, m.Attributes, m.TraceHeader)
	if sender.IsValid() {
		return trace.ContextWithRemoteSpanContext(ctx, sender)
	}
	return ctx
}

// extract returns ctx with the baggage of a message, and the trace context of its sender.
func extract(ctx context.Context, attributes map[string]memsqs.Attribute, traceHeader string) (context.Context, trace.SpanContext) {
	var sender trace.SpanContext
	if len(attributes) > 0 {
		found := otel.GetTextMapPropagator().Extract(context.Background(), attributeCarrier(attributes))
		sender = trace.SpanContextFromContext(propagation.TraceContext{}.Extract(found, attributeCarrier(attributes)))
		if b := baggage.FromContext(found); b.Len() > 0 {
			ctx = baggage.ContextWithBaggage(ctx, b)
		}
	}
	if !sender.IsValid() && traceHeader != "" {
		// AWS Lambda sends Sampled=0 when X-Ray is off. Such a parent would switch off our spans.
		found := xray.Propagator{}.Extract(context.Background(), propagation.MapCarrier{awsHeader: traceHeader})
		if aws := trace.SpanContextFromContext(found); aws.IsSampled() {
			sender = aws
		}
	}
	return ctx, sender
}

// An attributeCarrier is a [propagation.TextMapCarrier] for reading the attributes of a message.
type attributeCarrier map[string]memsqs.Attribute

func (c attributeCarrier) Get(name string) string { return c[name].StringValue }
func (c attributeCarrier) Keys() []string         { return slices.Collect(maps.Keys(c)) }
func (c attributeCarrier) Set(string, string)     {}
