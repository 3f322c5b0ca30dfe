package outbox

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// An effect is what Once knows of a delivery.
type effect struct {
	id     string // of the job, or else of the message
	queue  string
	label  string  // the DataType of the IDAttribute for the handler; empty if there is no job
	chains []chain // the delivery is a duplicate unless all of them are new
}

// effectOf identifies a message that a subscriber has delivered to the named handler.
//
// Release 0e868fe knows neither envelopes nor the sources of copied dead letters. For those, the
// effect also has the chain of that release, so that each release sees the effects of the other.
func effectOf(ctx context.Context, m memsqs.Message, name string, from subscriber) effect {
	queue := cmp.Or(m.DeadLetterSource, from.name)
	byID := chain{{name, m.ID}}
	content, inEnvelope := openEnvelope(ctx, m)
	if content.Attributes[IDAttribute].StringValue == "" {
		return effect{id: m.ID, queue: queue, chains: []chain{byID}}
	}
	hasEnvelopeID := inEnvelope && m.ID != ""
	if hasEnvelopeID {
		// An envelope comes from a topic, so other queues probably have the same job. If the queue
		// is unknown, only the message's ID tells their copies apart.
		queue = cmp.Or(m.DeadLetterSource, from.unique, "message "+m.ID)
	}

	j := jobOf(content, cmp.Or(m.DeadLetterSource, sourceOfCopy(m), queue))
	own := j.chain(name)
	isCopy := j.queue != queue
	if isCopy {
		// A handler may have forwarded the dead letter to several queues, so the effect gets a part
		// for each of them. An effect in the source has no parts, and stands for all queues.
		own = append(own, record{j.id + separator + digest("via", name, j.digest, j.variant), digest(queue)})
	}
	e := effect{id: j.id, queue: j.queue, label: j.label(), chains: []chain{own}}
	switch {
	case hasEnvelopeID:
		e.chains = append(e.chains, byID)
	case isCopy && !inEnvelope:
		// The old chain is the same for all sources, so it gets a part for each.
		old := jobOf(m, queue)
		source := record{j.id + separator + digest("copy", name, old.digest, old.variant), j.digest}
		e.chains = append(e.chains, append(old.chain(name), source))
	}
	return e
}

// openEnvelope returns the message inside an envelope of SNS, unless m is a job by itself. The
// attributes outside count too: they are from a dead letter, or from a handler that forwards m.
func openEnvelope(ctx context.Context, m memsqs.Message) (memsqs.Message, bool) {
	if m.Attributes[IDAttribute].StringValue != "" {
		return m, false
	}
	inside, ok := pubsub.FromEnvelope(ctx, m)
	if ok {
		maps.Copy(inside.Attributes, m.Attributes)
	}
	return inside, ok
}

// sourceOfCopy returns the queue from which a Consumer has copied a dead letter, if it has. A
// Consumer never puts the attribute inside an envelope.
func sourceOfCopy(m memsqs.Message) string {
	if a := m.Attributes[pubsub.DeadLetterSource]; a.DataType == "String" {
		return a.StringValue
	}
	return ""
}

// disownSource keeps a message that gets the attributes of a dead letter from counting as one.
// Once would otherwise skip it if the job has taken effect in the source. Package pubsub sets the
// same label.
func disownSource(attributes map[string]memsqs.Attribute) {
	if a := attributes[pubsub.DeadLetterSource]; a.DataType == "String" {
		a.DataType = "String.parent"
		attributes[pubsub.DeadLetterSource] = a
	}
}

// labelled returns m as its handler gets it. The label sets a follow-up job apart from this one,
// even if all else is equal. The value stays, because handlers use it as an idempotency key.
func (e effect) labelled(m memsqs.Message) memsqs.Message {
	if e.label != "" {
		m.Attributes = maps.Collect(maps.All(m.Attributes))
		m.Attributes[IDAttribute] = memsqs.Attribute{DataType: e.label, StringValue: e.id}
		disownSource(m.Attributes)
	}
	return m
}

// A job is a message with an IDAttribute, in one queue.
type job struct {
	id, queue string
	digest    string // of the queue, the parent and the jobDigest
	send      string // from markSend
	variant   string
}

func jobOf(m memsqs.Message, queue string) job {
	// A short label is from markSend. A long one is from the Once that handled the parent.
	attribute := m.Attributes[IDAttribute]
	parent, send := attribute.DataType, ""
	if len(parent) == len("String.")+sendDigits {
		parent, send = "String", parent
	}
	return job{
		id:      attribute.StringValue,
		queue:   queue,
		digest:  digest(queue, parent, jobDigest(m.GroupID, m.Body, m.Attributes)),
		send:    send,
		variant: variantDigest(m.Attributes),
	}
}

const separator = "\x1f"

// chain returns the records of j: an id has jobs, and one send of a job has variants with different
// attributes. Release a900f03 reads and writes only the first record.
func (j job) chain(name string) chain {
	return chain{
		{name, j.id},
		{j.id + separator + name, j.digest},
		{j.id + separator + digest(name, j.digest, j.send), j.variant},
	}
}

func (j job) label() string { return "String." + digest(j.digest, j.variant)[:16] }

// inTransit matches the attributes that a job gets on its way, as a dead letter or from tracing.
var inTransit = regexp.MustCompile(`(?i)^(dead-letter-.*|traceparent|tracestate|baggage|b3|x-b3-.*|x-amzn-trace-id|uber-trace-id|uberctx-.*|ot-(tracer|baggage)-.*|sentry-trace|newrelic|_datadog|x-datadog-.*)$`)

// jobDigest covers the parts of a message that no wrapper changes.
func jobDigest(group, body string, attributes map[string]memsqs.Attribute) string {
	group = cmp.Or(group, pubsub.DefaultGroup) // as in a FIFO queue for dead letters
	return digest(attributes[IDAttribute].StringValue, attributes[pubsub.KindAttribute].StringValue, group, body)
}

// variantDigest covers the attributes by which a handler can set its follow-up jobs apart.
func variantDigest(attributes map[string]memsqs.Attribute) string {
	var fields []string
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		if a := attributes[name]; name != IDAttribute && !inTransit.MatchString(name) {
			fields = append(fields, name, a.DataType, a.StringValue, string(a.BinaryValue))
		}
	}
	return digest(fields...)
}

// digest hashes the fields. Digests are stored, so never change what goes into one.
func digest(fields ...string) string {
	hash := sha256.New()
	for _, field := range fields {
		fmt.Fprintf(hash, "%d:%s", len(field), field)
	}
	return fmt.Sprintf("%.16x", hash.Sum(nil))
}
