package sqshttp

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// A client gets the same over a network as from Do. The URL of the queue has the address that the client
// has used.
func TestServeHTTP(t *testing.T) {
	s := newServer(t, Options{})
	server := httptest.NewServer(s)
	defer server.Close()
	r := newRequest(t, "GetQueueUrl", in{"QueueName": "q"})
	r.URL.Host, r.Host = server.Listener.Addr().String(), ""
	resp, err := server.Client().Do(r)
	require.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, resp.StatusCode)
	require.Equal(t, `{"QueueUrl":"`+server.URL+`/000000000000/q"}`, string(body))
	require.EqualValues(t, len(body), resp.ContentLength)
	require.Equal(t, "application/x-amz-json-1.0", resp.Header.Get("Content-Type"))
	require.Regexp(t, `^[0-9a-f-]{36}$`, resp.Header.Get("x-amzn-RequestId"))
}

// A request whose context is done changes nothing.
func TestDoWithADoneContext(t *testing.T) {
	s := newServer(t, Options{})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := s.Do(newRequest(t, "SendMessage", in{"QueueUrl": "q", "MessageBody": "m"}).WithContext(ctx))
	require.ErrorIs(t, err, context.Canceled)
	require.Zero(t, s.Queue("q").Stats().Messages)
}

func TestDoRefusesBadRequests(t *testing.T) {
	s := newServer(t, Options{})
	_, err := s.Do(&http.Request{})
	require.EqualError(t, err, "sqshttp: the request has no URL")

	r := newRequest(t, "ListQueues", "")
	failure := errors.New("no more")
	r.Body = io.NopCloser(iotest.ErrReader(failure))
	_, err = s.Do(r)
	require.ErrorIs(t, err, failure)

	r = newRequest(t, "ListQueues", "")
	r.Method = "PUT"
	status, header, _ := do(t, s, r)
	require.Equal(t, http.StatusMethodNotAllowed, status)
	require.Equal(t, "GET, POST", header.Get("Allow"))
}

// The largest batch is accepted even if all of its characters are escaped.
func TestSizeOfARequest(t *testing.T) {
	s := newServer(t, Options{})
	mustCall[any](t, s, "SendMessage", `{"QueueUrl":"q","MessageBody":"`+strings.Repeat(`\u0061`, 1<<20)+`"}`)
	status, _, _ := do(t, s, newRequest(t, "SendMessage", strings.Repeat(" ", maxBody+1)))
	require.Equal(t, http.StatusRequestEntityTooLarge, status)
}

func TestEndpoint(t *testing.T) {
	s := newServer(t, Options{})
	port9324 := context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{Port: 9324})
	for _, c := range []struct{ url, host, proto, forwardedHost, forwardedFor, want string }{
		{"http://sqs.test/", "", "", "", "", "http://sqs.test"},
		{"/", "localhost:80", "", "", "", "http://localhost:80"},
		{"https://h:1/", "", "", "", "", "https://h:1"},
		{"/", "localhost", "", "", "", "http://localhost:9324"},  // of Amazon::SQS::Simple for Perl
		{"/", "sqs.test", "", "", "10.0.0.1", "http://sqs.test"}, // of a proxy
		{"/", "sqs.test", "https", "", "", "https://sqs.test"},
		{"/", "127.0.0.1:9324", "https", "sqs.test", "", "https://sqs.test"},
		{"/", "127.0.0.1:9324", "", "sqs.test", "", "http://127.0.0.1:9324"},
	} {
		r := newRequest(t, "GetQueueUrl", in{"QueueName": "q"}).WithContext(port9324)
		r.URL, _ = url.Parse(c.url)
		r.Host = c.host
		r.Header.Set("X-Forwarded-Proto", c.proto)
		r.Header.Set("X-Forwarded-Host", c.forwardedHost)
		r.Header.Set("X-Forwarded-For", c.forwardedFor)
		_, _, body := do(t, s, r)
		require.Equal(t, `{"QueueUrl":"`+c.want+`/000000000000/q"}`, body)
	}
}

func TestLog(t *testing.T) {
	var log bytes.Buffer
	s := newServer(t, Options{})
	s.opts.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	send(t, s, "q", "m")
	refusal(t, s, "SendMessage", in{"QueueUrl": "none", "MessageBody": "m"})
	lines := strings.Split(log.String(), "\n")
	require.Regexp(t, `level=DEBUG msg=request id=[0-9a-f-]{36} operation=SendMessage took=\S+ result=ok$`, lines[0])
	require.Regexp(t, `level=INFO .* result="AWS.SimpleQueueService.NonExistentQueue: The specified queue does not exist."$`, lines[1])
}

// With a clock, replies have its time.
func TestDate(t *testing.T) {
	s := NewServer(Options{Clock: memsqs.NewManualClock(time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC))})
	_, header, _ := do(t, s, newRequest(t, "ListQueues", ""))
	require.Equal(t, "Fri, 02 Jan 2026 03:04:05 GMT", header.Get("Date"))
}

// Many receives wait at the same time, and each message ends one of them.
func TestManyReceives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, Options{})
		answers := make(chan int, 1000)
		for range 1000 {
			go func() { answers <- len(receive(t, s, "q", in{"WaitTimeSeconds": 20})) }()
		}
		synctest.Wait()
		require.Equal(t, 1000, s.Queue("q").Stats().Waiting)
		for range 400 {
			send(t, s, "q", "m")
		}
		received := 0
		for range 1000 {
			received += <-answers
		}
		require.Equal(t, 400, received)
	})
}

func BenchmarkDo(b *testing.B) {
	s := newServer(b, Options{})
	url := "http://sqs.test/000000000000/q"
	send(b, s, "q", strings.Repeat("a", 100))
	for operation, input := range map[string]string{
		"SendMessage":    `{"QueueUrl":"` + url + `","MessageBody":"` + strings.Repeat("a", 100) + `"}`,
		"ReceiveMessage": `{"QueueUrl":"` + url + `","VisibilityTimeout":0}`,
	} {
		b.Run(operation, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				resp, err := s.Do(newRequest(b, operation, input))
				if err != nil || resp.StatusCode != http.StatusOK {
					b.Fatal(resp, err)
				}
			}
		})
	}
}

func TestLogNamesTheUnknownQueue(t *testing.T) {
	var log strings.Builder
	s := newServer(t, Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	refusal(t, s, "PurgeQueue", in{"QueueUrl": "http://sqs.test/1/made-up"})
	require.Contains(t, log.String(), "queue_url=http://sqs.test/1/made-up ")
}
