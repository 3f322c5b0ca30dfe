package sqshttp

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/memsqs/memsqs"
)

// controlPath is the path prefix of the control endpoints.
const controlPath = "/_memsqs/"

// The type done is the reply to a successful request that has no result. It holds the server's
// time.
type done struct{ Now time.Time }

// localStackHealth is the path of LocalStack's health check. The server answers there and at
// ElasticMQ's path, /health, so that users' existing health checks keep working.
const localStackHealth = "/_localstack/health"

// isForLocalStack reports whether the request is for one of LocalStack's own routes. Those are no
// calls of SQS, even if they look like one: a ReceiveMessage at /_aws/sqs/messages hides no message.
func (c *call) isForLocalStack() bool {
	path := strings.Trim(c.URL.Path, "/") // "/_aws/" alone can be the URL of a queue
	return strings.HasPrefix(path, "_aws/") || strings.HasPrefix(path, "_localstack/")
}

// isHealthCheck reports whether the request is a health check. The path alone does not always tell,
// because /health can also be the URL of a queue named "health".
func (c *call) isHealthCheck() bool {
	if c.URL.Path == "/health" || c.URL.Path == localStackHealth {
		return c.Method != http.MethodPost && c.Method != http.MethodOptions && !c.URL.Query().Has("Action")
	}
	return c.URL.Path == controlPath+"health"
}

// health answers a health check.
func (c *call) health() *http.Response {
	var failure error
	if store := c.server.currentStore(); store != nil {
		failure = store.Err()
	}
	for _, q := range c.server.Queues() {
		// Ignore ErrClosed, which only means that the queue was deleted a moment ago.
		if err := q.Err(); err != nil && !errors.Is(err, memsqs.ErrClosed) {
			failure = err
		}
	}
	if failure != nil {
		return c.response(http.StatusServiceUnavailable, "application/json", toJSON(struct{ Message string }{failure.Error()}))
	}
	if c.URL.Path != controlPath+"health" {
		// Imitate LocalStack's reply. Users' scripts search it for "sqs": "running" or "sqs":
		// "available", including the space after the colon.
		services := `"sqs": "running"`
		if c.server.mounted() != nil {
			services = `"sns": "running", ` + services
		}
		body := fmt.Appendf(nil, `{"services": {%s}, "features": {%s}}`, services, strings.ReplaceAll(services, "running", "available"))
		return c.response(http.StatusOK, "application/json", body)
	}
	return c.response(http.StatusOK, "application/json", toJSON(done{c.server.now().UTC()}))
}

// control answers a request to a control endpoint.
func (c *call) control() *http.Response {
	reply := func(status int, body any) *http.Response {
		return c.response(status, "application/json", toJSON(body))
	}
	refuse := func(status int, format string, args ...any) *http.Response {
		return reply(status, struct{ Message string }{fmt.Sprintf(format, args...)})
	}
	s := c.server
	query := c.URL.Query()
	name := strings.TrimPrefix(c.URL.Path, controlPath)
	method := map[string]string{"advance": "POST", "fail": "POST", "reset": "POST", "peek": "GET", "stats": "GET"}[name]
	if method == "" {
		return refuse(http.StatusNotFound, "there is no %q; the control endpoints are advance, fail, reset, peek and stats", name)
	}
	if got := cmp.Or(c.Method, http.MethodGet); got != method {
		return refuse(http.StatusMethodNotAllowed, "the method is %s; it must be %s", got, method)
	}

	switch name {
	case "advance":
		clock, ok := s.opts.Clock.(*memsqs.ManualClock)
		if !ok {
			return refuse(http.StatusConflict, "the server has no manual clock")
		}
		d, err := time.ParseDuration(cmp.Or(query.Get("duration"), query.Get("seconds")+"s"))
		if err != nil || d < 0 {
			return refuse(http.StatusBadRequest, "the query is %q; it must be like duration=1h30m", c.URL.RawQuery)
		}
		clock.Advance(d)
	case "fail":
		if err := s.failFor(query); err != nil {
			return refuse(http.StatusBadRequest, "%v", err)
		}
	case "reset":
		s.Reset()
	case "peek", "stats":
		q := s.Queue(query.Get("queue"))
		if q == nil {
			return refuse(http.StatusNotFound, "there is no queue %q", query.Get("queue"))
		}
		if name == "stats" {
			stats := q.Stats()
			return reply(http.StatusOK, struct {
				memsqs.Stats
				OldestAge float64 // in seconds
			}{stats, stats.OldestAge.Seconds()})
		}
		limit := 100
		if text := query.Get("max"); text != "" {
			var err error
			limit, err = strconv.Atoi(text)
			if err != nil || limit < 1 {
				return refuse(http.StatusBadRequest, "max is %q; it must be a positive number", text)
			}
		}
		return c.streamResponse("application/json", func(w *bufio.Writer) { writeMessages(w, peek(q, limit)) })
	}
	return reply(http.StatusOK, done{s.now().UTC()})
}

// peek returns the first messages of a queue, up to limit. Unlike the queue's Peek method, it holds
// only one message in memory at a time.
func peek(q memsqs.AnyQueue, limit int) iter.Seq[memsqs.MessageState] {
	return func(yield func(memsqs.MessageState) bool) {
		n := 0
		for summary := range memsqs.Browse(q) {
			m, err := summary.Load()
			if err != nil {
				continue // the message was just deleted, or is damaged; the store reports damage
			}
			n++
			if !yield(m) || n == limit {
				return
			}
		}
	}
}
