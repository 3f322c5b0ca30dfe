package simulation

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/pubsub"
	"github.com/memsqs/memsqs/sqshttp"
)

// A fault is what an outage does to a call.
type fault string

const (
	refused fault = "refused"
	hangs   fault = "hangs" // until its context ends
	deaf    fault = "deaf"  // hangs until the outage ends, whatever its context does
	lost    fault = "lost"  // takes effect, but has no answer
	slow    fault = "slow"  // a sync lasts until the outage ends
)

type span struct{ from, to time.Duration }

type outage struct {
	span
	calls string // how the names of the operations start
	fault fault
}

// A network is between a Consumer and its queues.
type network struct {
	w       *world
	latency time.Duration // in each direction
	retries bool          // of the SDK
	outages []outage      // guarded by w.mu
	pending sync.WaitGroup
}

func newNetwork(w *world) *network {
	n := &network{w: w, retries: w.dice.oneIn(2)}
	if w.kind == sdk {
		n.latency = pick(w.dice, 0, time.Millisecond, 40*time.Millisecond)
	}
	return n
}

// plan draws the outages of a life. w.mu must be held.
func (n *network) plan(l *life) {
	d := n.w.dice
	if l.healthy {
		return
	}
	add := func(from, length time.Duration, calls string, f fault) {
		length = min(max(length, time.Millisecond), l.length+time.Minute)
		n.outages = append(n.outages, outage{span{from, from + length}, calls, f})
		n.w.note("outage of %q from %v to %v: %s", calls, from, from+length, f)
	}
	if n.w.disk {
		length := d.upTo(4 * time.Second)
		if n.w.kind != wrapped { // a call through a wrapper has a time limit
			length = pick(d, length, d.upTo(l.length))
		}
		add(l.began+pick(d, 0, d.moment(l.length), max(0, l.length-length/2)), length, "Sync", slow)
	}
	if n.w.kind != sdk && n.w.kind != wrapped {
		return
	}
	// Chance alone seldom makes the longest outage that the first leases must survive.
	survivable := l.lease() - 3*time.Second - 2*time.Millisecond
	switch d.IntN(5) {
	case 0:
		add(l.began, survivable, "Change", pick(d, refused, hangs))
	case 1:
		add(l.began, pick(d, survivable, d.upTo(l.length)), "Receive", lost)
	}
	for range pick(d, 0, 0, 1, 2) {
		add(l.began+pick(d, 0, d.moment(l.length), l.length), pick(d, d.upTo(l.length), survivable, l.lease()/2),
			pick(d, "", "", "Receive", "Change", "Delete", "Send"), pick(d, refused, refused, hangs, lost, lost, deaf))
	}
}

// calm waits until all outages and abandoned polls have ended.
func (n *network) calm() {
	for _, o := range n.outages {
		time.Sleep(o.to + time.Millisecond - n.w.now())
	}
	n.pending.Wait()
}

// down reports whether an outage has touched a time. Without faults, all of them count.
func (n *network) down(from, to time.Duration, faults ...fault) bool {
	return slices.ContainsFunc(n.outages, func(o outage) bool {
		return o.from <= to && from <= o.to && (faults == nil || slices.Contains(faults, o.fault))
	})
}

func (n *network) outageOf(operation string) outage {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	for _, o := range n.outages {
		if now := n.w.now(); o.from <= now && now < o.to && strings.HasPrefix(operation, o.calls) {
			return o
		}
	}
	return outage{}
}

var errNetwork = errors.New("connection reset")

func (n *network) call(ctx context.Context, operation string, do func() error) error {
	switch o := n.outageOf(operation); o.fault {
	case refused:
		return errNetwork
	case hangs:
		sleep(ctx.Done(), time.Hour)
		return errNetwork
	case deaf:
		time.Sleep(o.to - n.w.now())
		return errNetwork
	}
	if !sleep(ctx.Done(), n.latency) {
		return ctx.Err()
	}
	err := do()
	if n.outageOf(operation).fault == lost || !sleep(ctx.Done(), n.latency) {
		return errNetwork
	}
	return err
}

// connect returns the queues as the Consumer of a life sees them.
func (n *network) connect(l *life) (pubsub.Receiver, pubsub.Sender) {
	w := n.w
	switch w.kind {
	case wrapped:
		q, dead := pubsub.Receiver(wrappedQueue{w.queue, n}), pubsub.Sender(wrappedSender{w.dead, n})
		if w.unwraps {
			q = openReceiver{q, w.queue}
		}
		if w.deadUnwraps {
			dead = openSender{dead, w.dead}
		}
		return q, dead
	case sdk:
		client := w.client(n.retries, func(server *sqshttp.Server, r *http.Request) (resp *http.Response, err error) {
			operation := strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AmazonSQS.")
			err = n.call(r.Context(), operation, func() (err error) {
				resp, err = n.serve(server, r, l)
				return err
			})
			if err != nil {
				return nil, err
			}
			return resp, nil
		}, w.dead, w.queue)
		return client("jobs"), client("dead")
	}
	return w.queue, w.dead
}

// serve answers as SQS does: it goes on with a call after the client has left, and its counts lag.
func (n *network) serve(server *sqshttp.Server, r *http.Request, l *life) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	if l.countsLag && n.w.now() < l.began+time.Minute && bytes.Contains(body, []byte("ApproximateNumberOfMessages")) {
		return answer(http.StatusOK, `{"Attributes":{"ApproximateNumberOfMessages":"0"}}`), nil
	}
	detached := r.Clone(context.Background())
	detached.Body = io.NopCloser(bytes.NewReader(body))
	var resp *http.Response
	done := make(chan struct{})
	n.pending.Go(func() {
		defer close(done)
		resp, err = server.Do(detached)
	})
	select {
	case <-done:
		return resp, err
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

func answer(status int, body string) *http.Response {
	return &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body))}
}

type httpClient func(*http.Request) (*http.Response, error)

func (f httpClient) Do(r *http.Request) (*http.Response, error) { return f(r) }

// client returns a function that finds queues through the AWS SDK. No call leaves the process.
func (w *world) client(retries bool, do func(*sqshttp.Server, *http.Request) (*http.Response, error), queues ...memsqs.AnyQueue) func(name string) *awssqs.Queue {
	const endpoint = "http://127.0.0.1:9324"
	server := sqshttp.NewServer(sqshttp.Options{})
	for _, q := range queues {
		require.NoError(w.t, server.Add(q))
	}
	client := awssqstest.NewClient(server, func(o *sqs.Options) {
		o.BaseEndpoint = new(endpoint)
		o.HTTPClient = httpClient(func(r *http.Request) (*http.Response, error) { return do(server, r) })
		if retries {
			o.Retryer = retry.NewStandard()
		}
	})
	return func(name string) *awssqs.Queue {
		return awssqs.NewQueue(client, endpoint+"/000000000000/"+w.name(name))
	}
}

type wrappedQueue struct {
	memsqs.AnyQueue
	net *network
}

func (q wrappedQueue) Receive(ctx context.Context, in memsqs.ReceiveInput) (msgs []memsqs.Message, err error) {
	err = q.net.call(ctx, "Receive", func() (err error) {
		msgs, err = q.AnyQueue.Receive(ctx, in)
		return err
	})
	if err != nil {
		return nil, err
	}
	return msgs, nil
}

func (q wrappedQueue) DeleteBatch(ctx context.Context, handles []string) error {
	return q.net.call(ctx, "Delete", func() error { return q.AnyQueue.DeleteBatch(ctx, handles) })
}

func (q wrappedQueue) ChangeVisibilityBatch(ctx context.Context, changes []memsqs.VisibilityChange) error {
	return q.net.call(ctx, "Change", func() error { return q.AnyQueue.ChangeVisibilityBatch(ctx, changes) })
}

type openReceiver struct {
	pubsub.Receiver
	inner pubsub.Sender
}

func (q openReceiver) Unwrap() pubsub.Sender { return q.inner }

type openSender struct {
	pubsub.Sender
	inner pubsub.Sender
}

func (q openSender) Unwrap() pubsub.Sender { return q.inner }

type fifoSender interface {
	pubsub.Sender
	FIFO() bool
}

// A wrappedSender hides its queue, so that a dead letter must be a copy.
type wrappedSender struct {
	fifoSender
	net *network
}

func (q wrappedSender) Send(ctx context.Context, in memsqs.SendInput) (result memsqs.SendResult, err error) {
	err = q.net.call(ctx, "Send", func() (err error) {
		result, err = q.fifoSender.Send(ctx, in)
		return err
	})
	return result, err
}

func (q wrappedSender) SendBatch(ctx context.Context, in []memsqs.SendInput) (results []memsqs.SendResult, err error) {
	err = q.net.call(ctx, "Send", func() (err error) {
		results, err = q.fifoSender.SendBatch(ctx, in)
		return err
	})
	return results, err
}
