// Package telemetry tests the metrics with the AWS SDK, and the documented alerts with Prometheus.
package telemetry

import (
	"context"
	"database/sql"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/stretchr/testify/require"
	exporter "go.opentelemetry.io/otel/exporters/prometheus"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	_ "modernc.org/sqlite"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/otelmemsqs"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
	"github.com/memsqs/memsqs/sqshttp"
)

// A service is a program with telemetry, and a server with its queues. Both serve metrics.
type service struct {
	otelmemsqs.Telemetry
	t        *testing.T
	server   *sqshttp.Server
	exporter http.Handler
}

func newService(t *testing.T) *service {
	registry := prometheus.NewRegistry()
	reader, err := exporter.New(exporter.WithRegisterer(registry))
	require.NoError(t, err)
	return &service{
		Telemetry: otelmemsqs.Telemetry{MeterProvider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))},
		t:         t,
		server:    sqshttp.NewServer(sqshttp.Options{Control: true}),
		exporter:  promhttp.HandlerFor(registry, promhttp.HandlerOpts{}),
	}
}

// queue adds a queue to the server.
func (s *service) queue(cfg memsqs.Config) (q memsqs.AnyQueue) {
	var err error
	if strings.HasSuffix(cfg.Name, ".fifo") {
		q, err = memsqs.NewFIFOQueue(cfg)
	} else {
		q, err = memsqs.NewQueue(cfg)
	}
	require.NoError(s.t, err)
	require.NoError(s.t, s.server.Add(q))
	return q
}

// remote adds a queue to the server, and returns it as the AWS SDK reaches it.
func (s *service) remote(name string) *awssqs.Queue {
	s.queue(memsqs.Config{Name: name})
	client := awssqstest.NewClient(s.server, func(o *sqs.Options) { o.BaseEndpoint = new("http://127.0.0.1") })
	return awssqs.NewQueue(client, "http://127.0.0.1/000000000000/"+name)
}

// consume runs a Consumer whose handler returns result, until the test ends.
func (s *service) consume(name string, c *pubsub.Consumer, result error) {
	c.Handler = func(context.Context, memsqs.Message) error { return result }
	c.Backoff = func(int) time.Duration { return 30 * time.Second }
	c.Logger = slog.New(slog.DiscardHandler)
	s.Instrument(name, c)
	s.start(c.Run)
}

// start calls run until the test ends.
func (s *service) start(run func(context.Context) error) {
	done := make(chan error)
	go func() { done <- run(s.t.Context()) }()
	s.t.Cleanup(func() { require.NoError(s.t, <-done) })
}

// outbox returns an observed outbox for a queue of the same name, with a row that is due after the
// given time.
func (s *service) outbox(q memsqs.AnyQueue, after time.Duration) (*outbox.Box, *sql.DB) {
	ctx, name := s.t.Context(), q.Config().Name
	db, err := sql.Open("sqlite", filepath.Join(s.t.TempDir(), "app.db?_pragma=busy_timeout(10000)&_txlock=immediate"))
	require.NoError(s.t, err)
	s.t.Cleanup(func() { db.Close() })
	db.SetMaxOpenConns(1)
	box, err := outbox.New(ctx, db, outbox.Options{Queues: map[string]pubsub.Sender{name: q}, PollInterval: 10 * time.Second, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(s.t, err)
	require.NoError(s.t, box.SendAt(ctx, db, name, memsqs.SendInput{Body: strings.Repeat("x", 2000)}, time.Now().Add(after), "reminder"))
	require.NoError(s.t, s.ObserveOutbox(name, box))
	return box, db
}

func (s *service) put(q pubsub.Sender) {
	_, err := (&pubsub.Publisher{Queue: q}).Publish(s.t.Context(), memsqs.SendInput{Body: "17"})
	require.NoError(s.t, err)
}

// exhaust turns a message into a dead letter without a Consumer, as at the start after a crash. The
// queue must allow one receive, so that the second moves the message.
func (s *service) exhaust(q pubsub.Receiver) {
	for range 2 {
		_, err := q.Receive(s.t.Context(), memsqs.ReceiveInput{VisibilityTimeout: new(time.Duration(0))})
		require.NoError(s.t, err)
	}
}

func send(ctx context.Context, q pubsub.Sender) error {
	_, err := q.Send(ctx, memsqs.SendInput{Body: "17"})
	return err
}

func scrape(h http.Handler) string {
	synctest.Wait()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest("GET", "http://127.0.0.1/metrics", nil))
	return w.Body.String()
}

func manual(t *testing.T) string {
	text, err := os.ReadFile("../../../docs/monitoring.md")
	require.NoError(t, err)
	return string(text)
}

// submatches returns the first group of each match.
func submatches(pattern, text string) (all []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		all = append(all, match[1])
	}
	return all
}

func TestManualListsAllMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		require.NoError(t, s.Observe(s.server.Queues))
		q := s.queue(memsqs.Config{Name: "orders"})
		s.put(s.Sender("orders", q))
		s.consume("orders", &pubsub.Consumer{Queue: q}, nil)
		s.outbox(q, time.Hour)
		const name = `((?:memsqs|messaging)_\w+)`
		exported := submatches("# TYPE "+name, scrape(s.exporter))
		require.Contains(t, exported, "memsqs_queue_messages")
		require.ElementsMatch(t, exported, submatches("(?m)^[|] `"+name, manual(t)))
	})
}

func TestErrorTypeIsTheCodeOfSQS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		sender := s.Sender("orders", s.remote("orders"))
		codes := []string{"AccessDenied", "KmsDisabled", "RequestThrottled"}
		for _, code := range codes {
			stop := s.server.Fail(-1, "", memsqstest.Code(code))
			_, err := sender.Send(t.Context(), memsqs.SendInput{Body: "17"})
			require.Error(t, err)
			stop()
		}
		require.Equal(t, codes, submatches(`messaging_client_sent_messages_total{error_type="(.*?)"`, scrape(s.exporter)))
	})
}

// Users have copied the rule QueueIsFull, so this label must stay, although it is an error's text.
func TestErrorTypeOfAFullQueueNeverChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		sender := s.Sender("orders", s.queue(memsqs.Config{Name: "orders", Limit: &memsqs.Limit{MaxMessages: 1}}))
		require.NoError(t, send(t.Context(), sender))
		require.ErrorIs(t, send(t.Context(), sender), memsqs.ErrQueueFull)
		require.Contains(t, scrape(s.exporter), `messaging_client_sent_messages_total{error_type="queue is full"`)
	})
}
