package snshttp_test

import (
	"context"
	"encoding/xml"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/snshttp"
	"github.com/memsqs/memsqs/sqshttp"
)

const (
	topicARN = "arn:aws:sns:us-east-1:000000000000:"
	queueARN = "arn:aws:sqs:us-east-1:000000000000:"
)

// A client calls a server with topics. Parameters and attributes are names and values in turn.
type client struct {
	*sqshttp.Server
	topics *snshttp.Server
	t      *testing.T
	ctx    context.Context
	log    *strings.Builder
	arn    string // the TopicArn of its calls
}

func newClient(t *testing.T, opts sqshttp.Options) client {
	log := new(strings.Builder)
	opts.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	server := sqshttp.NewServer(opts)
	topics, err := snshttp.Serve(server)
	require.NoError(t, err)
	return client{server, topics, t, t.Context(), log, ""}
}

// newTopic returns a client for a topic on a new server.
func newTopic(t *testing.T, name string, attributes ...string) client {
	return newClient(t, sqshttp.Options{}).topic(name, attributes...)
}

// A reply has the texts in the XML, by the names of their elements.
type reply map[string][]string

func (r reply) get(name string) string { return strings.Join(r[name], " ") }

func (r reply) attributes() map[string]string {
	all := make(map[string]string)
	for i, key := range r["key"] {
		all[key] = r["value"][i]
	}
	return all
}

func (c client) post(form string) (reply, error) {
	request, err := http.NewRequestWithContext(c.ctx, "POST", "http://localhost/", strings.NewReader(form))
	require.NoError(c.t, err)
	resp, err := c.Do(request)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	r, text := make(reply), ""
	for d := xml.NewDecoder(resp.Body); err == nil; {
		var token xml.Token
		switch token, err = d.Token(); token := token.(type) {
		case xml.CharData:
			text = string(token)
		case xml.EndElement:
			r[token.Name.Local], text = append(r[token.Name.Local], text), ""
		}
	}
	require.Equal(c.t, io.EOF, err)
	if resp.StatusCode != http.StatusOK {
		return r, fmt.Errorf("%d %s: %s", resp.StatusCode, r.get("Code"), r.get("Message"))
	}
	return r, nil
}

func (c client) try(action string, parameters ...string) (reply, error) {
	form := url.Values{"Action": {action}, "Version": {"2010-03-31"}, "TopicArn": {c.arn}, "ResourceArn": {c.arn}}
	for pair := range slices.Chunk(parameters, 2) {
		form.Set(pair[0], pair[1])
	}
	return c.post(form.Encode())
}

func (c client) call(action string, parameters ...string) reply {
	c.t.Helper()
	r, err := c.try(action, parameters...)
	require.NoError(c.t, err)
	return r
}

func (c client) refused(want, action string, parameters ...string) {
	c.t.Helper()
	_, err := c.try(action, parameters...)
	assert.ErrorContains(c.t, err, want, "%.80q", parameters)
}

func withAttributes(parameters []string, attributes ...string) []string {
	for i, text := range attributes {
		parameters = append(parameters, fmt.Sprintf("Attributes.entry.%d.%s", i/2+1, []string{"key", "value"}[i%2]), text)
	}
	return parameters
}

// named returns the parameters of CreateTopic.
func named(name string, attributes ...string) []string {
	fifo := []string{"FifoTopic", fmt.Sprint(strings.HasSuffix(name, ".fifo"))}
	return withAttributes([]string{"Name", name}, append(fifo, attributes...)...)
}

// to returns the parameters of Subscribe.
func to(queue string, attributes ...string) []string {
	return withAttributes([]string{"Protocol", "sqs", "Endpoint", queueARN + queue}, attributes...)
}

// withAttribute returns the parameters of a message with one attribute.
func withAttribute(body, name, dataType, value string) []string {
	const entry = "MessageAttributes.entry.1."
	return []string{"Message", body, entry + "Name", name, entry + "Value.DataType", dataType, entry + "Value.StringValue", value}
}

// batch returns the parameters of PublishBatch. The ids are 1, 2 and so on.
func batch(messages ...[]string) (parameters []string) {
	for i, m := range messages {
		for pair := range slices.Chunk(append([]string{"Id", fmt.Sprint(i + 1)}, m...), 2) {
			parameters = append(parameters, fmt.Sprintf("PublishBatchRequestEntries.member.%d.%s", i+1, pair[0]), pair[1])
		}
	}
	return parameters
}

func message(body string, more ...string) []string { return append([]string{"Message", body}, more...) }

// topic creates a topic, and returns a client for it.
func (c client) topic(name string, attributes ...string) client {
	c.arn = c.call("CreateTopic", named(name, attributes...)...).get("TopicArn")
	return c
}

func (c client) addQueue(cfg memsqs.Config) {
	var q memsqs.AnyQueue
	var err error
	if strings.HasSuffix(cfg.Name, ".fifo") {
		q, err = memsqs.NewFIFOQueue(cfg)
	} else {
		q, err = memsqs.NewQueue(cfg)
	}
	require.NoError(c.t, err)
	require.NoError(c.t, c.Add(q))
}

// subscribe subscribes a queue, by default for raw delivery. It adds the queue if there is none.
func (c client) subscribe(queue string, attributes ...string) (arn string) {
	if c.Queue(queue) == nil {
		c.addQueue(memsqs.Config{Name: queue})
	}
	return c.call("Subscribe", to(queue, append([]string{"RawMessageDelivery", "true"}, attributes...)...)...).get("SubscriptionArn")
}

func (c client) bodies(queue string) (all []string) {
	for _, m := range c.Queue(queue).Peek(1000) {
		all = append(all, m.Body)
	}
	return all
}
