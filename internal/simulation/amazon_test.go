package simulation

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/sqshttp"
)

// longestPoll is how long an abandoned poll can go on.
const longestPoll = 20 * time.Second

// A reply is what a client gets in place of the answer of SQS. It is an error, so that it can stand
// for the error of an outage.
type reply struct {
	status int
	body   string
}

func (r reply) Error() string { return fmt.Sprint("status ", r.status, " ", r.body) }

var (
	denial         = reply{http.StatusForbidden, `{"__type":"com.amazon.coral.service#AccessDeniedException"}`}
	gatewayTimeout = reply{http.StatusGatewayTimeout, "<html>Gateway Time-out</html>"}
	unavailable    = reply{http.StatusServiceUnavailable, `{"__type":"com.amazonaws.sqs#ServiceUnavailable"}`}
	tooLarge       = reply{http.StatusRequestEntityTooLarge, "HTTP content length exceeded 1662976 bytes."}

	// partial stands for the answer to a request that has lost all entries but its last one.
	partial = reply{http.StatusOK, `{"Messages":[{}],"Attributes":{},"Successful":[]}`}

	// strangeReplies confirm nothing.
	strangeReplies = []reply{
		partial, partial, gatewayTimeout,
		{http.StatusOK, ""},
		{http.StatusOK, "<html>Please log in</html>"},
		{http.StatusOK, `{"Successful":[{"Id":"0"`},
		{http.StatusForbidden, "Blocked by policy"},
		{http.StatusNotFound, ""},
	}
)

// to returns the response to a request. Only a partial reply lets a part of it reach the server.
func (r reply) to(request *http.Request, server *sqshttp.Server) (*http.Response, error) {
	if r != partial {
		return answer(r.status, r.body), nil
	}
	var fields map[string]any
	if err := json.Unmarshal(bodyOf(request), &fields); err != nil {
		return nil, err
	}
	entries, _ := fields["Entries"].([]any)
	if len(entries) < 2 {
		return answer(r.status, r.body), nil
	}
	fields["Entries"] = entries[len(entries)-1:]
	body, err := json.Marshal(fields)
	if err != nil {
		return nil, err
	}
	request = request.Clone(request.Context())
	request.Body, request.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	return server.Do(request)
}

// bodyOf returns the body of a request, which can then be read again.
func bodyOf(r *http.Request) []byte {
	body, _ := io.ReadAll(r.Body) // it is in memory
	r.Body = io.NopCloser(bytes.NewReader(body))
	return body
}

// A cutter ends each request that takes too long: the timeout of an HTTP client, or a proxy.
type cutter struct {
	after time.Duration // zero if there is no cutter
	err   error
}

var errTimeout error = &url.Error{Op: "Post", Err: context.DeadlineExceeded}

func drawCutter(d dice) cutter {
	return cutter{d.between(2*time.Second, longestPoll), pick[error](d, errTimeout, errTimeout, errNetwork, gatewayTimeout)}
}

// An amazon is SQS as the Consumer of one life meets it. It goes on with a poll after the client has
// left, and its counts lag.
type amazon struct {
	net    *network
	life   *life
	server *sqshttp.Server
}

func (n *network) amazon(l *life) *amazon {
	server := n.w.server(n.w.dead, n.w.queue)
	server.Fail(-1, "ReceiveMessage", memsqstest.AbandonedPoll)
	return &amazon{n, l, server}
}

func (a *amazon) Do(r *http.Request) (*http.Response, error) {
	operation := strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AmazonSQS.")
	body := bodyOf(r)
	ctx, cut := r.Context(), a.net.cutter
	if operation == "ReceiveMessage" {
		a.life.checkReceiveCall(attemptIDOf(body))
	}
	if operation == "ReceiveMessage" && a.life.beginReceive(waitOf(body)) {
		defer a.life.endGlitch()
		cut = a.life.glitch.cutter
		if cut.after == 0 {
			a.life.noteFailure()
			return a.fail(r, body, cut.err)
		}
	}
	if cut.after > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, cut.after)
		defer cancel()
	}
	var resp *http.Response
	var served time.Duration
	err := a.net.call(ctx, operation, func() (err error) {
		served = a.net.w.now()
		resp, err = a.serve(r.WithContext(ctx), body)
		return err
	})
	if err != nil && ctx.Err() != nil && r.Context().Err() == nil {
		err = cut.err
		a.life.noteFailure()
		a.noteCut(served, waitOf(body))
	}
	if err != nil {
		return a.fail(r, body, err)
	}
	return resp, nil
}

// fail returns the reply that err stands for, or else err itself.
func (a *amazon) fail(r *http.Request, body []byte, err error) (*http.Response, error) {
	if strange, ok := errors.AsType[reply](err); ok {
		r.Body = io.NopCloser(bytes.NewReader(body))
		return strange.to(r, a.server)
	}
	return nil, err
}

func (a *amazon) serve(r *http.Request, body []byte) (*http.Response, error) {
	lags := a.life.countsLag && a.net.w.now() < a.life.began+time.Minute
	if lags && bytes.Contains(body, []byte("ApproximateNumberOfMessages")) {
		return answer(http.StatusOK, `{"Attributes":{"ApproximateNumberOfMessages":"0",
			"ApproximateNumberOfMessagesDelayed":"0","ApproximateNumberOfMessagesNotVisible":"0"}}`), nil
	}
	return a.server.Do(r)
}

// waitOf returns the wait time in the body of a request, or zero.
func waitOf(body []byte) time.Duration {
	var poll struct{ WaitTimeSeconds int }
	if json.Unmarshal(body, &poll) != nil {
		return 0
	}
	return time.Duration(poll.WaitTimeSeconds) * time.Second
}

// attemptIDOf returns the attempt id in the body of a receive, or "".
func attemptIDOf(body []byte) string {
	var poll struct{ ReceiveRequestAttemptId string }
	if json.Unmarshal(body, &poll) != nil {
		return ""
	}
	return poll.ReceiveRequestAttemptId
}

// noteCut records how long a request that was cut can still take messages.
func (a *amazon) noteCut(served, wait time.Duration) {
	if served == 0 || wait == 0 {
		return
	}
	l, w := a.life, a.net.w
	l.record(func() {
		// An answer that is on its way is lost, too.
		s := span{w.now() - a.net.latency, served + wait}
		l.abandoned = append(l.abandoned, s)
		w.note("a poll of %v is cut, and goes on until %v", wait, s.to)
	})
}

func answer(status int, body string) *http.Response {
	return &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body))}
}

type httpClient func(*http.Request) (*http.Response, error)

func (f httpClient) Do(r *http.Request) (*http.Response, error) { return f(r) }

func (w *world) server(queues ...memsqs.AnyQueue) *sqshttp.Server {
	server := sqshttp.NewServer(sqshttp.Options{})
	for _, q := range queues {
		require.NoError(w.t, server.Add(q))
	}
	return server
}

// client is clientOf for a new server with the given queues. Each request goes to do.
func (w *world) client(retries bool, do func(*sqshttp.Server, *http.Request) (*http.Response, error), queues ...memsqs.AnyQueue) func(name string) *awssqs.Queue {
	server := w.server(queues...)
	return w.clientOf(server, retries, httpClient(func(r *http.Request) (*http.Response, error) { return do(server, r) }))
}

// clientOf returns a function that finds queues through the AWS SDK. No call leaves the process.
func (w *world) clientOf(server *sqshttp.Server, retries bool, transport sqs.HTTPClient) func(name string) *awssqs.Queue {
	const endpoint = "http://127.0.0.1:9324"
	client := awssqstest.NewClient(server, func(o *sqs.Options) {
		o.BaseEndpoint = new(endpoint)
		o.HTTPClient = transport
		if retries {
			o.Retryer = retry.NewStandard()
		}
	})
	return func(name string) *awssqs.Queue {
		return awssqs.NewQueue(client, endpoint+"/000000000000/"+w.name(name))
	}
}
