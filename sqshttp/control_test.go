package sqshttp

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// control calls a control endpoint.
func control(t *testing.T, s *Server, method, target string) (status int, body string) {
	t.Helper()
	r, err := http.NewRequest(method, "http://sqs.test/_memsqs/"+target, nil)
	require.NoError(t, err)
	status, _, body = do(t, s, r)
	return status, body
}

func TestControl(t *testing.T) {
	clock := memsqs.NewManualClock(time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC))
	s := newServer(t, Options{Clock: clock, Control: true})
	send(t, s, "q", "a", "b")
	for _, c := range []struct {
		method, target string
		status         int
		body           string
	}{
		{"GET", "health", 200, `^{"Now":"2026-01-02T03:04:05Z"}$`},
		{"POST", "advance?duration=9.5s", 200, `^{"Now":"2026-01-02T03:04:14.5Z"}$`},
		{"POST", "advance?duration=1h", 200, `^{"Now":"2026-01-02T04:04:14.5Z"}$`},
		{"GET", "stats?queue=q", 200, `"Messages":2,"Visible":2,.*"OldestAge":3609.5}$`},
		{"GET", "peek?queue=q", 200, `"Body":"a",.*"State":"Visible",.*"Body":"b"`},
		{"GET", "peek?queue=q&max=1", 200, `^{"Messages":\[{([^{}]|:{[^{}]*})*}\]}$`},

		{"POST", "advance", 400, `^{"Message":"the query is \\"\\"; it must be like duration=1h30m"}$`},
		{"POST", "advance?duration=-1s", 400, `it must be like duration`},
		{"GET", "peek?queue=q&max=0", 400, `it must be a positive number`},
		{"GET", "peek?queue=none", 404, `there is no queue \\"none\\"`},
		{"GET", "stats", 404, `there is no queue`},
		{"GET", "other", 404, `the control endpoints are advance, fail, reset, peek and stats`},
		{"GET", "reset", 405, `the method is GET; it must be POST`},

		{"POST", "reset", 200, `Now`},
		{"GET", "stats?queue=q", 404, ``},
	} {
		status, body := control(t, s, c.method, c.target)
		require.Equal(t, c.status, status, c.target)
		require.Regexp(t, c.body, body, c.target)
	}

	status, _ := control(t, newServer(t, Options{Control: true}), "POST", "advance?duration=1s")
	require.Equal(t, http.StatusConflict, status)
	s = newServer(t, Options{Verify: map[string]string{}})
	status, _ = control(t, s, "POST", "reset")
	require.Equal(t, http.StatusNotFound, status)
	s.opts.Verify["key"] = "secret"
	status, _ = control(t, s, "GET", "health") // works without control rights
	require.Equal(t, http.StatusOK, status)
}

// A receive that waits gets a message that becomes visible when the clock is advanced.
func TestAdvance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, Options{Clock: new(memsqs.ManualClock), Control: true})
		mustCall[any](t, s, "SendMessage", in{"QueueUrl": "q", "MessageBody": "late", "DelaySeconds": 10})
		received := make(chan []receivedMessage)
		go func() { received <- receive(t, s, "q", in{"WaitTimeSeconds": 20}) }()
		synctest.Wait()
		control(t, s, "POST", "advance?duration=10s")
		require.Len(t, <-received, 1)
	})
}

func TestHealthChecksOfOtherServers(t *testing.T) {
	s := NewServer(Options{Verify: map[string]string{"key": "secret"}})
	for _, path := range []string{"/health", "/_localstack/health"} {
		r, err := http.NewRequest("GET", "http://sqs.test"+path, nil)
		require.NoError(t, err)
		status, _, body := do(t, s, r)
		require.Equal(t, 200, status)
		require.Equal(t, `{"services": {"sqs": "running"}, "features": {"sqs": "available"}}`, body)
	}
	s = NewServer(Options{})
	mustCall[any](t, s, "CreateQueue", in{"QueueName": "health"})
	postForm(t, s, "/health", "Action=SendMessage&MessageBody=m")
	require.Equal(t, 1, s.Queue("health").Stats().Messages)
}

func TestControlLetsCallsPass(t *testing.T) {
	s := newServer(t, Options{Control: true})
	for _, wrong := range []string{"pass=-1&error=OverLimit", "pass=5&operation=SendMessage&error=Empty"} {
		status, _ := control(t, s, "POST", "fail?"+wrong)
		require.Equal(t, http.StatusBadRequest, status, wrong)
	}
	control(t, s, "POST", "fail?operation=SendMessage&pass=2&count=1&error=OverLimit")
	send(t, s, "q", "first", "second")
	code, _ := refusal(t, s, "SendMessage", in{"QueueUrl": "q", "MessageBody": "third"})
	require.Equal(t, "OverLimit", code)
	send(t, s, "q", "fourth")
}

func TestRoutesOfLocalStackAreNoCalls(t *testing.T) {
	for _, path := range []string{
		"/_aws/sqs/messages", "/_aws/sqs/messages/", "//_aws/sqs/messages", "/_aws/sqs/messages/us-east-1/000000000000/q",
		"/_aws/sns/sms-messages", "/_localstack/health", "/_localstack/state/reset",
	} {
		t.Run(path, func(t *testing.T) {
			s := newServer(t, Options{})
			send(t, s, "q", "a")
			inJSON := newRequest(t, "ReceiveMessage", in{"QueueUrl": "q"})
			inJSON.URL.Path = path
			inURL, err := http.NewRequest("GET", "http://sqs.test"+path+"?Action=ReceiveMessage&QueueUrl=q", nil)
			require.NoError(t, err)
			for _, r := range []*http.Request{inJSON, inURL} {
				status, _, body := do(t, s, r)
				require.Equal(t, unknownOperation.status, status)
				require.Contains(t, body, "/_memsqs/peek")
			}
			require.Equal(t, 1, s.Queue("q").Stats().Visible)
		})
	}

	s := NewServer(Options{})
	mustCall[any](t, s, "CreateQueue", in{"QueueName": "_aws"})
	for _, path := range []string{"/_aws", "/_aws/", "/000000000000/_aws"} {
		postForm(t, s, path, "Action=SendMessage&MessageBody=m")
	}
	require.Equal(t, 3, s.Queue("_aws").Stats().Messages)
}
