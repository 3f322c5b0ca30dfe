package outbox_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

// copied returns m as a dead letter that a Consumer has copied on SQS.
func copied(m memsqs.Message, source string) memsqs.Message {
	m.ID, m.Attributes = "copy from "+source, with(m.Attributes, pubsub.DeadLetterSource, source)
	return m
}

// enveloped returns m as SNS delivers it without raw delivery.
func enveloped(m memsqs.Message, id string) memsqs.Message {
	attributes := make(map[string]map[string]any)
	for name, a := range m.Attributes {
		attributes[name] = map[string]any{"Type": a.DataType, "Value": a.StringValue}
		if a.BinaryValue != nil {
			attributes[name]["Value"] = a.BinaryValue
		}
	}
	return memsqs.Message{ID: id, Body: string(must(json.Marshal(map[string]any{
		"Type": "Notification", "MessageId": id, "TopicArn": "arn:aws:sns:us-east-1:000000000000:orders",
		"Message": m.Body, "MessageAttributes": attributes,
	})))}
}

// inEachMode runs a test with each way to call Once, and with both kinds of records.
func inEachMode(t *testing.T, test func(e env, takesEffect func(queue string, m memsqs.Message) bool)) {
	onBoth(t, func(e env) {
		for _, routed := range []bool{false, true} {
			for _, compact := range []bool{false, true} {
				test(e, func(queue string, m memsqs.Message) bool {
					return storedEffect{Queue: queue, Message: m, Routed: routed}.takesEffect(e, outbox.Options{CompactOnce: compact})
				})
				e.exec(`DELETE FROM memsqs_outbox_handled`)
			}
		}
	})
}

func TestCopiedDeadLetterIsAJobOfItsSource(t *testing.T) {
	inEachMode(t, func(e env, takesEffect func(string, memsqs.Message) bool) {
		m := job("1")
		require.True(e, takesEffect("mail", m))
		require.False(e, takesEffect("dead", copied(m, "mail")), "it had taken effect before it failed")
		for _, source := range []string{"billing", "shipping"} {
			require.True(e, takesEffect("dead", copied(m, source)))
			require.False(e, takesEffect("dead", copied(m, source)))
			require.False(e, takesEffect(source, m), "redriven")
			require.False(e, takesEffect(source, copied(m, source)), "redriven by SQS, which keeps the attributes")
		}
		resent := job("1")
		resent.Attributes[outbox.IDAttribute] = memsqs.Attribute{DataType: "String.AAAAA", StringValue: "1"}
		require.True(e, takesEffect("dead", copied(resent, "audit")), "one subscriber got only the second send")
	})
}

func TestJobInAnEnvelopeIsTheSameJob(t *testing.T) {
	inEachMode(t, func(e env, takesEffect func(string, memsqs.Message) bool) {
		m := job("1")
		m.Attributes["b"] = memsqs.Attribute{DataType: "Binary", BinaryValue: []byte{0, 0xff}}
		require.True(e, takesEffect("billing", enveloped(m, "a")))
		require.False(e, takesEffect("billing", enveloped(m, "a")))
		require.False(e, takesEffect("billing", enveloped(m, "b")), "sent twice")
		require.False(e, takesEffect("billing", m), "with raw delivery")
		require.False(e, takesEffect("dead", copied(enveloped(m, "c"), "billing")))
		require.True(e, takesEffect("dead", copied(enveloped(m, "d"), "mail")))
		require.True(e, takesEffect("shipping", enveloped(m, "e")))
		require.True(e, takesEffect("billing", enveloped(job("2"), "f")))

		forwarded := enveloped(m, "g")
		forwarded.Attributes = with(nil, "channel", "sms")
		require.True(e, takesEffect("billing", forwarded))

		delete(m.Attributes, outbox.IDAttribute)
		require.True(e, takesEffect("billing", enveloped(m, "h")))
		require.True(e, takesEffect("billing", enveloped(m, "i")), "from another sender")
	})
}

func TestHandlerFindsTheIDOfAnEnvelope(t *testing.T) {
	e, got := onSQLite(t), ""
	route := outbox.RouteOnce(e.boxWith(outbox.Options{}), paid, func(_ context.Context, _ *sql.Tx, m memsqs.Message, v string) error {
		got = m.Attributes[outbox.IDAttribute].StringValue + " " + v
		return nil
	})
	e.deliver("q", enveloped(job("1"), "a"), pubsub.ByKind(route))
	require.Equal(t, "1 order 17", got)
}

func TestEachSubscriberTakesAJobWithTheAttributesOfADeadLetter(t *testing.T) {
	e, letter := onSQLite(t), copied(job("1"), "billing")
	box := e.box(newQueue())
	var followUps []memsqs.Message
	e.deliver("dead", letter, box.Once("h", func(ctx context.Context, tx *sql.Tx, m memsqs.Message) error {
		followUps = append(followUps, m)
		return box.Send(ctx, tx, "q", memsqs.SendInput{Body: letter.Body, Attributes: letter.Attributes})
	}))
	q := newQueue()
	e.run(e.box(q))
	e.awaitRows(0)
	for _, m := range append(followUps, q.Peek(1)[0].Message) {
		assert.Equal(t, "billing", m.Attributes[pubsub.DeadLetterSource].StringValue)
		for _, queue := range []string{"mail", "audit"} {
			assert.True(t, storedEffect{Queue: queue, Message: m}.takesEffect(e, outbox.Options{}))
		}
	}
	assert.Equal(t, "String", letter.Attributes[pubsub.DeadLetterSource].DataType, "the caller's map")
}

// A loop without a Consumer, or an older release, forwards the attribute as it is.
func TestForwardedDeadLetterTakesEffectInEachQueue(t *testing.T) {
	inEachMode(t, func(e env, takesEffect func(string, memsqs.Message) bool) {
		raw := func(string) memsqs.Message { return copied(job("1"), "events") }
		inEnvelope := func(id string) memsqs.Message {
			m := copied(enveloped(job("2"), id), "events")
			m.ID = id
			return m
		}
		for _, forwarded := range []func(id string) memsqs.Message{raw, inEnvelope} {
			for _, queue := range []string{"billing", "shipping"} {
				require.True(e, takesEffect(queue, forwarded(queue+" 1")))
				require.False(e, takesEffect(queue, forwarded(queue+" 2")), "forwarded twice")
			}
		}
	})
}

func TestSourceInsideAnEnvelopeIsNoDeadLetter(t *testing.T) {
	inEachMode(t, func(e env, takesEffect func(string, memsqs.Message) bool) {
		published := copied(job("1"), "events")
		require.True(e, takesEffect("events", job("1")))
		require.True(e, takesEffect("billing", enveloped(published, "a")))
		require.True(e, takesEffect("shipping", enveloped(published, "b")))
		require.False(e, takesEffect("shipping", enveloped(job("1"), "c")))
	})
}
