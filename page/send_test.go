package page

import (
	"html/template"
	"maps"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// The Send form can start with the content of a message, and keeps its content if a send fails.
func TestEditAndSendAgain(t *testing.T) {
	dead := newQueue(t, memsqs.Config{Name: "dead"})
	q := newQueue(t, memsqs.Config{Name: "orders", DeadLetterQueue: dead, MaxReceiveCount: 1, VisibilityTimeout: new(time.Duration(0))})
	h := Handler{Queues: []memsqs.AnyQueue{q, dead}}
	attributes := map[string]memsqs.Attribute{
		"colour": {DataType: "String", StringValue: "red=1"},
		"count":  {DataType: "Number.int", StringValue: "5"},
		"key":    {DataType: "Binary", BinaryValue: []byte{0, 255}},
		"lines":  {DataType: "String", StringValue: " 1\r\ncolour=blue\n"},
		"quoted": {DataType: "String", StringValue: `"\n"`},
	}
	id := send(t, q, memsqs.SendInput{Body: "\n</textarea>", GroupID: "g", Attributes: attributes})
	receive(t, q)
	_, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
	require.NoError(t, err)
	require.Contains(t, serve(h, "queue=dead&message="+id, nil).Body.String(), "?queue=orders&amp;copy="+id+"#send")

	form := draft(h, "orders", id)
	page := serve(h, "queue=orders&copy="+id, nil).Body.String()
	for _, name := range []string{"body", "group", "attributes"} {
		require.Contains(t, page, template.HTMLEscapeString(form.Get(name)))
	}
	require.Contains(t, read(t, h, "queue=orders&copy="+id, nil), "The original message stays in the queue dead")
	form.Set("action", "send")
	form.Set("delay", "soon")
	require.Contains(t, serve(h, "queue=orders", form).Body.String(), "&lt;/textarea&gt;")
	form.Del("delay")
	require.NotContains(t, serve(h, "queue=orders", form).Body.String(), "&lt;/textarea&gt;</textarea>")
	m := q.Peek(1)[0]
	require.Equal(t, []any{"\n</textarea>", "g", attributes}, []any{m.Body, m.GroupID, m.Attributes})
	require.Contains(t, read(t, h, "queue=orders&copy=none", nil), "That did not work: the message is gone")
}

// A copy keeps the line breaks of the original, and loses the reason of its failure.
func TestCopyOfDeadLetter(t *testing.T) {
	for _, test := range []struct{ original, fromBrowser, want string }{
		{"a\r\nb\nc\rd\n\r", "A\r\nb\r\nc\r\nd\r\n\r\n", "A\r\nb\nc\rd\n\r"},
		{"a\r\nb\r\n", "a\r\nb\r\nc\r\n", "a\r\nb\r\nc\r\n"},
		{"a\nb\nc\r\n", "a\r\nb", "a\nb"},
		{"a", "a\r\nb", "a\nb"},
	} {
		q, dead := newQueue(t, memsqs.Config{Name: "q"}), newQueue(t, memsqs.Config{Name: "dead"})
		h := Handler{Queues: []memsqs.AnyQueue{q, dead}}
		id := deadLetter(t, q, dead, test.original, "no stock")
		require.Contains(t, serve(h, "queue=dead&message="+id, nil).Body.String(), "?queue=q&amp;copy="+id)
		form := draft(h, "q", id)
		form.Set("action", "send")
		form.Set("body", test.fromBrowser)
		read(t, h, "queue=q", form)
		m := q.Peek(1)[0]
		require.Equal(t, test.want, m.Body)
		require.Equal(t, []string{"kind"}, slices.Collect(maps.Keys(m.Attributes)))
	}
}

// If a dead letter's source is unknown or not on the page, people choose the queue for a copy.
func TestCopyAsksForQueue(t *testing.T) {
	for _, kind := range []string{"shared", "of a topic", "source not shown", "behind an ordinary message"} {
		dead := newQueue(t, memsqs.Config{Name: "dead"})
		q := newQueue(t, memsqs.Config{Name: "q"})
		h := Handler{Queues: []memsqs.AnyQueue{q, dead}}
		var id string
		switch kind {
		case "shared":
			for _, name := range []string{"a", "b"} {
				h.Queues = append(h.Queues, newQueue(t, memsqs.Config{Name: name, DeadLetterQueue: dead, MaxReceiveCount: 1}))
			}
			id = send(t, dead, memsqs.SendInput{Body: "17"})
		case "of a topic":
			id = send(t, dead, memsqs.SendInput{Body: "17"})
		case "source not shown":
			id = deadLetter(t, newQueue(t, memsqs.Config{Name: "other"}), dead, "17", "no")
		default:
			send(t, dead, memsqs.SendInput{Body: "16"})
			id = send(t, dead, memsqs.SendInput{Body: "17", Attributes: withReason("no")})
		}
		before := dead.Stats().Messages
		require.NotContains(t, serve(h, "queue=dead&copy="+id, nil).Body.String(), `" selected`, kind)
		form := draft(h, "dead", id)
		form.Set("action", "send")
		require.Regexp(t, "did not work: choose a queue.* Send to choose a queue", read(t, h, "queue=dead", form), kind)
		for _, to := range []string{"gone", "q", "dead"} {
			require.Equal(t, before, dead.Stats().Messages, kind)
			form.Set("to", to)
			read(t, h, "queue=dead", form)
		}
		require.Equal(t, []int{1, before + 1}, []int{q.Stats().Messages, dead.Stats().Messages}, kind)
	}
}

// draft returns the Send form of a queue for a copy of a message.
func draft(h Handler, queue, id string) url.Values {
	v := &view{Queues: h.load()}
	v.Queue = v.queue(queue)
	return v.copyOf(id)
}
