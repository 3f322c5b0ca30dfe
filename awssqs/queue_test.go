package awssqs_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/pubsub"
	"github.com/memsqs/memsqs/sqshttp"
)

// onSQS returns q as a program on Amazon SQS sees it.
func onSQS(t *testing.T, q memsqs.AnyQueue) *awssqs.Queue {
	t.Helper()
	server := sqshttp.NewServer(sqshttp.Options{})
	require.NoError(t, server.Add(q))
	return awssqs.NewQueue(awssqstest.NewClient(server), q.Config().Name)
}

func newQueue(t *testing.T, cfg memsqs.Config) *memsqs.Queue {
	t.Helper()
	cfg.Name = "orders"
	q, err := memsqs.NewQueue(cfg)
	require.NoError(t, err)
	return q
}

func newFIFOQueue(t *testing.T, cfg memsqs.Config) *memsqs.FIFOQueue {
	t.Helper()
	cfg.Name = "orders.fifo"
	q, err := memsqs.NewFIFOQueue(cfg)
	require.NoError(t, err)
	return q
}

// A queue has the methods that work the same in the process and on Amazon SQS.
type queue interface {
	pubsub.Sender
	pubsub.Receiver
	Delete(ctx context.Context, receiptHandle string) error
	ChangeVisibility(ctx context.Context, receiptHandle string, timeout time.Duration) error
	Purge(context.Context) error
}

// A script calls a queue and logs the answers, without the parts that differ each time.
type script struct {
	t       *testing.T
	q       queue
	log     []string
	handles []string // of all received messages
}

func (s *script) note(call string, answer any, err error) {
	if batch, ok := errors.AsType[*memsqs.BatchError](err); ok {
		for _, i := range slices.Sorted(maps.Keys(batch.Failed)) {
			s.note(fmt.Sprint(call, " ", i), nil, batch.Failed[i])
		}
		err = nil
	}
	var matches []string
	for _, sentinel := range []error{
		memsqs.ErrClosed, memsqs.ErrMissingParameter, memsqs.ErrInvalidParameterValue, memsqs.ErrNotFIFO, memsqs.ErrInvalidMessageContents,
		memsqs.ErrReceiptHandleIsInvalid, memsqs.ErrReceiptHandleExpired, memsqs.ErrMessageGone, memsqs.ErrTooManyInFlight, memsqs.ErrBatchEmpty,
		memsqs.ErrBatchTooMany, memsqs.ErrBatchTooLong,
	} {
		if errors.Is(err, sentinel) {
			matches = append(matches, sentinel.Error())
		}
	}
	require.Equal(s.t, err != nil, matches != nil, "%s: %v", call, err)
	s.log = append(s.log, fmt.Sprintf("%s: %+v %q", call, answer, matches))
}

func (s *script) send(in ...memsqs.SendInput) {
	for _, m := range in {
		result, err := s.q.Send(s.t.Context(), m)
		s.note("send", result.SequenceNumber, err)
	}
}

func (s *script) sendBatch(in ...memsqs.SendInput) {
	results, err := s.q.SendBatch(s.t.Context(), in)
	var sent []string
	for _, r := range results {
		sent = append(sent, fmt.Sprint(r.MessageID != "", r.SequenceNumber))
	}
	s.note("send batch", sent, err)
}

func (s *script) receive(in memsqs.ReceiveInput) {
	msgs, err := s.q.Receive(s.t.Context(), in)
	for i, m := range msgs {
		s.handles = append(s.handles, m.ReceiptHandle)
		m.ID, m.ReceiptHandle, m.InvisibleUntil = "", "", time.Time{}
		m.SentAt, m.FirstReceivedAt = m.SentAt.UTC(), m.FirstReceivedAt.UTC()
		msgs[i] = m
	}
	s.note("receive", msgs, err)
}

func (s *script) delete(handles ...string) {
	for _, handle := range handles {
		s.note("delete", nil, s.q.Delete(s.t.Context(), handle))
	}
	s.note("delete batch", nil, s.q.DeleteBatch(s.t.Context(), handles))
}

func (s *script) change(timeout time.Duration, handles ...string) {
	var changes []memsqs.VisibilityChange
	for _, handle := range handles {
		s.note("change", nil, s.q.ChangeVisibility(s.t.Context(), handle, timeout))
		changes = append(changes, memsqs.VisibilityChange{ReceiptHandle: handle, Timeout: timeout})
	}
	s.note("change batch", nil, s.q.ChangeVisibilityBatch(s.t.Context(), changes))
}

// A program sees the same on Amazon SQS as in the process.
func TestQueueAnswersAsInTheProcess(t *testing.T) {
	const zero, second, minute = time.Duration(0), time.Second, time.Minute
	all := memsqs.ReceiveInput{MaxMessages: 10}
	for name, test := range map[string]struct {
		fifo bool
		cfg  memsqs.Config
		run  func(s *script)
	}{
		"a message has everything that it was sent with": {run: func(s *script) {
			s.send(memsqs.SendInput{
				Body: "hello\r\n\U0001F600",
				Attributes: map[string]memsqs.Attribute{
					"text":   {DataType: "String.label", StringValue: "é"},
					"number": {DataType: "Number", StringValue: "7.5"},
					"bytes":  {DataType: "Binary", BinaryValue: []byte{0, 0xff}},
				},
				TraceHeader: "Root=1-5759e988-bd862e3fe1be46a994272793",
				GroupID:     "tenant",
			})
			time.Sleep(1234 * time.Millisecond)
			s.receive(all)
		}},
		"zero is not the default": {
			cfg: memsqs.Config{Delay: minute, VisibilityTimeout: new(minute), WaitTime: 20 * second},
			run: func(s *script) {
				s.send(memsqs.SendInput{Body: "a"}, memsqs.SendInput{Body: "b", Delay: new(zero)})
				s.sendBatch(memsqs.SendInput{Body: "c"}, memsqs.SendInput{Body: "d", Delay: new(zero)}, memsqs.SendInput{Body: "e", Delay: new(second)})
				s.receive(memsqs.ReceiveInput{MaxMessages: 10, VisibilityTimeout: new(zero)})
				s.receive(all)
				s.receive(memsqs.ReceiveInput{WaitTime: new(zero)})
				time.Sleep(second)
				s.receive(all)
				time.Sleep(minute)
				s.receive(all)
			},
		},
		"visibility timeouts change": {run: func(s *script) {
			s.sendBatch(memsqs.SendInput{Body: "a"}, memsqs.SendInput{Body: "b"})
			s.receive(all)
			s.change(0, s.handles[0])
			s.receive(all)
			s.change(minute, s.handles...)
			s.change(-1, s.handles[0], "garbage")
			s.change(12*time.Hour+1, s.handles[0])
			s.delete(s.handles[1], "", "garbage")
			s.change(minute, s.handles[1])
		}},
		"a timeout cannot end more than 12 hours after the receive": {run: func(s *script) {
			s.send(memsqs.SendInput{Body: "a"})
			s.receive(memsqs.ReceiveInput{VisibilityTimeout: new(12*time.Hour + second)})
			s.receive(all)
			time.Sleep(second)
			s.change(12*time.Hour, s.handles...)
		}},
		"a FIFO handle expires": {fifo: true, run: func(s *script) {
			s.send(memsqs.SendInput{Body: "a", GroupID: "g", DeduplicationID: "a"})
			s.receive(all)
			time.Sleep(minute)
			s.change(minute, s.handles[0])
			s.receive(all)
			require.ErrorIs(s.t, s.q.ChangeVisibility(s.t.Context(), s.handles[0], minute), memsqs.ErrReceiptHandleExpired)
		}},
		"single messages and whole batches are refused": {cfg: memsqs.Config{MaxMessageSize: 1024}, run: func(s *script) {
			bad := []memsqs.SendInput{
				{Body: ""}, {Body: "\x00"}, {Body: "\xff"}, {Body: strings.Repeat("x", 1025)}, {Body: "x", Delay: new(16 * minute)},
				{Body: "x", DeduplicationID: "d"}, {Body: "x", GroupID: "two words"}, {Body: "x", TraceHeader: "\xff"},
				{Body: "x", Attributes: map[string]memsqs.Attribute{"a": {DataType: "String", StringValue: "\xff"}}},
			}
			s.send(bad...)
			s.sendBatch(append(bad, memsqs.SendInput{Body: "good"})...)
			s.receive(all)
			s.sendBatch()
			s.delete()
			s.change(0)
			s.sendBatch(make([]memsqs.SendInput, 11)...)
			s.sendBatch(memsqs.SendInput{Body: strings.Repeat("x", 1<<19)}, memsqs.SendInput{Body: strings.Repeat("x", 1<<19+1)})
		}},
		"receives are refused": {cfg: memsqs.Config{MaxInFlight: 1}, run: func(s *script) {
			s.receive(memsqs.ReceiveInput{MaxMessages: 11})
			s.receive(memsqs.ReceiveInput{MaxMessages: -1})
			s.receive(memsqs.ReceiveInput{WaitTime: new(20*second + 1)})
			s.receive(memsqs.ReceiveInput{VisibilityTimeout: new(time.Duration(-1))})
			s.send(memsqs.SendInput{Body: "x"})
			s.receive(all)
			s.receive(all)
		}},
		"a purge removes everything": {run: func(s *script) {
			s.send(memsqs.SendInput{Body: "a"}, memsqs.SendInput{Body: "b"})
			s.receive(memsqs.ReceiveInput{})
			s.note("purge", nil, s.q.Purge(s.t.Context()))
			time.Sleep(minute)
			s.receive(all)
		}},
		"a FIFO queue keeps order and drops duplicates": {fifo: true, cfg: memsqs.Config{ContentBasedDeduplication: true}, run: func(s *script) {
			a, b := memsqs.SendInput{Body: "a", GroupID: "g"}, memsqs.SendInput{Body: "b", GroupID: "g", DeduplicationID: "id"}
			s.send(a, b, b, memsqs.SendInput{Body: "no group"})
			s.sendBatch(a, memsqs.SendInput{Body: "c", GroupID: "h"})
			s.receive(memsqs.ReceiveInput{})
			s.receive(memsqs.ReceiveInput{AttemptID: "attempt"})
			s.receive(memsqs.ReceiveInput{AttemptID: "attempt"})
			s.delete(s.handles[0])
			s.receive(all)
			time.Sleep(minute)
			s.delete(s.handles...)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			run := func(open func(memsqs.AnyQueue) queue) (log []string) {
				synctest.Test(t, func(t *testing.T) {
					s := &script{t: t}
					if test.fifo {
						s.q = open(newFIFOQueue(t, test.cfg))
					} else {
						s.q = open(newQueue(t, test.cfg))
					}
					test.run(s)
					log = s.log
				})
				return log
			}
			inProcess := run(func(q memsqs.AnyQueue) queue { return q })
			require.Equal(t, inProcess, run(func(q memsqs.AnyQueue) queue { return onSQS(t, q) }))
		})
	}
}

// A wire is an HTTPClient that keeps the latest request and answers with nothing.
type wire struct{ request map[string]any }

func (w *wire) Do(r *http.Request) (*http.Response, error) {
	w.request = nil
	answer := &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: io.NopCloser(strings.NewReader("{}"))}
	return answer, json.NewDecoder(r.Body).Decode(&w.request)
}

// SQS counts in seconds. A duration is rounded up, and a negative one is still refused.
func TestDurationsAreRoundedUp(t *testing.T) {
	w := new(wire)
	client := awssqstest.NewClient(sqshttp.NewServer(sqshttp.Options{}), func(o *sqs.Options) { o.HTTPClient = w })
	for d, want := range map[time.Duration]float64{
		0: 0, 1: 1, time.Second: 1, time.Second + 1: 2, -1: -1, -time.Second: -1, math.MaxInt64: math.MaxInt32, math.MinInt64: -math.MaxInt32,
	} {
		_, err := awssqs.NewQueue(client, "orders").Receive(t.Context(), memsqs.ReceiveInput{VisibilityTimeout: &d, WaitTime: &d})
		require.NoError(t, err)
		require.Equal(t, want, w.request["VisibilityTimeout"], d)
		require.Equal(t, want, w.request["WaitTimeSeconds"], d)
	}
}

// A slowClient gets each answer a minute after the server has sent it.
type slowClient struct{ sqs.HTTPClient }

func (c slowClient) Do(r *http.Request) (*http.Response, error) {
	answer, err := c.HTTPClient.Do(r)
	answer.Header.Set("Date", time.Now().UTC().Format(http.TimeFormat))
	time.Sleep(time.Minute)
	return answer, err
}

// InvisibleUntil counts from when SQS sent the answer, however late it arrives.
func TestInvisibleUntil(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := sqshttp.NewServer(sqshttp.Options{})
		orders := newQueue(t, memsqs.Config{VisibilityTimeout: new(time.Duration(0))})
		require.NoError(t, server.Add(orders))
		_, err := orders.Send(t.Context(), memsqs.SendInput{Body: "hello", Delay: new(7 * time.Second)})
		require.NoError(t, err)
		for _, test := range []struct {
			client  func(*sqs.Options)
			timeout *time.Duration
			want    time.Time
		}{
			{func(*sqs.Options) {}, new(time.Second), time.Now().Add(8 * time.Second)},
			{func(o *sqs.Options) { o.HTTPClient = slowClient{o.HTTPClient} }, new(time.Second), time.Now().Add(9 * time.Second)},
			{func(*sqs.Options) {}, nil, time.Time{}}, // the queue's own timeout is not known
		} {
			q := awssqs.NewQueue(awssqstest.NewClient(server, test.client), "orders")
			msgs, err := q.Receive(t.Context(), memsqs.ReceiveInput{VisibilityTimeout: test.timeout, WaitTime: new(20 * time.Second)})
			require.NoError(t, err)
			require.Len(t, msgs, 1)
			require.True(t, test.want.Equal(msgs[0].InvisibleUntil), "%v instead of %v", msgs[0].InvisibleUntil, test.want)
		}
	})
}

// onlyReceives refuses all operations except ReceiveMessage and DeleteMessage.
type onlyReceives struct{ sqs.HTTPClient }

func (c onlyReceives) Do(r *http.Request) (*http.Response, error) {
	switch operation := r.Header.Get("X-Amz-Target"); operation {
	case "AmazonSQS.ReceiveMessage", "AmazonSQS.DeleteMessage":
		return c.HTTPClient.Do(r)
	default:
		return nil, errors.New("not allowed: " + operation)
	}
}

func TestReceiveNeedsNoOtherPermission(t *testing.T) {
	server := sqshttp.NewServer(sqshttp.Options{})
	orders := newQueue(t, memsqs.Config{})
	require.NoError(t, server.Add(orders))
	_, err := orders.Send(t.Context(), memsqs.SendInput{Body: "hello"})
	require.NoError(t, err)
	q := awssqs.NewQueue(awssqstest.NewClient(server, func(o *sqs.Options) { o.HTTPClient = onlyReceives{o.HTTPClient} }), "orders")
	msgs, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
	require.NoError(t, err)
	require.NoError(t, q.Delete(t.Context(), msgs[0].ReceiptHandle))
}

func TestStats(t *testing.T) {
	orders := newQueue(t, memsqs.Config{})
	for _, delay := range []time.Duration{0, 0, 0, time.Minute} {
		_, err := orders.Send(t.Context(), memsqs.SendInput{Body: "hello", Delay: &delay})
		require.NoError(t, err)
	}
	_, err := orders.Receive(t.Context(), memsqs.ReceiveInput{})
	require.NoError(t, err)
	stats, err := onSQS(t, orders).Stats(t.Context())
	require.NoError(t, err)
	require.Equal(t, memsqs.Stats{Name: "orders", Messages: 4, Visible: 2, Delayed: 1, InFlight: 1}, stats)
}

func TestRetention(t *testing.T) {
	retention, err := onSQS(t, newQueue(t, memsqs.Config{Retention: time.Hour})).Retention(t.Context())
	require.NoError(t, err)
	require.Equal(t, time.Hour, retention)
}

// Package pubsub works on Amazon SQS.
func TestConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		orders := newFIFOQueue(t, memsqs.Config{ContentBasedDeduplication: true})
		q := onSQS(t, orders)
		for _, body := range []string{"1", "2", "3"} {
			_, err := q.Send(t.Context(), memsqs.SendInput{Body: body, GroupID: "g"})
			require.NoError(t, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		var handled []string
		consumer := pubsub.Consumer{Queue: q, Logger: slog.New(slog.DiscardHandler), Handler: func(_ context.Context, m memsqs.Message) error {
			time.Sleep(time.Minute) // longer than the visibility timeout
			handled = append(handled, m.Body)
			return nil
		}}
		require.NoError(t, consumer.Run(ctx))
		require.Equal(t, []string{"1", "2", "3"}, handled)
		require.EqualValues(t, 3, orders.Stats().Deleted)

		consumer.Queue = awssqs.NewQueue(awssqstest.NewClient(sqshttp.NewServer(sqshttp.Options{})), "https://sqs.us-east-1.amazonaws.com/000000000000/wrong")
		require.ErrorIs(t, consumer.Run(t.Context()), awssqs.ErrQueueNotFound)
	})
}

func createQueue(t *testing.T, client *sqs.Client, name string, attributes map[string]string) (url *string) {
	t.Helper()
	out, err := client.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: &name, Attributes: attributes})
	require.NoError(t, err)
	return out.QueueUrl
}

func TestURLMayEndWithASlash(t *testing.T) {
	server, _ := newDeadLetters(t)
	client := awssqstest.NewClient(server)
	s, err := awssqs.NewQueue(client, "http://localhost/000000000000/orders/").Settings(t.Context())
	require.NoError(t, err)
	stats, err := s.DeadLetterQueue.(*awssqs.Queue).Stats(t.Context())
	require.NoError(t, err)
	require.Equal(t, memsqs.Stats{Name: "dead", Messages: 3, Visible: 3}, stats)
	require.True(t, awssqs.NewQueue(client, "http://localhost/000000000000/orders.fifo/").FIFO())
}
