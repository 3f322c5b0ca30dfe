package sqshttp

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/memsqs/memsqs"
)

// controlPath is the path of the control endpoints.
const controlPath = "/_memsqs/"

// A done is the reply to a request that needs no other.
type done struct{ Now time.Time }

// health answers a health check.
func (c *call) health() *http.Response {
	var failure error
	if store := c.server.currentStore(); store != nil {
		failure = store.Err()
	}
	for _, q := range c.server.Queues() {
		if err := q.Err(); err != nil && !errors.Is(err, memsqs.ErrClosed) { // deleted a moment ago
			failure = err
		}
	}
	if failure != nil {
		return c.response(http.StatusServiceUnavailable, "application/json", toJSON(struct{ Message string }{failure.Error()}))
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
	s, query := c.server, c.URL.Query()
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
		d, err := time.ParseDuration(query.Get("duration"))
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
			if limit, err = strconv.Atoi(text); err != nil || limit < 1 {
				return refuse(http.StatusBadRequest, "max is %q; it must be a positive number", text)
			}
		}
		resp := c.response(http.StatusOK, "application/json", nil)
		resp.Body = io.NopCloser(io.MultiReader(strings.NewReader(`{"Messages":[`), &messageReader{messages: q.Peek(limit)}, strings.NewReader("]}")))
		resp.ContentLength = -1
		return resp
	}
	return reply(http.StatusOK, done{s.now().UTC()})
}

// A messageReader returns messages as JSON, separated by commas. It encodes one at a time, because
// all of them can be large.
type messageReader struct {
	messages []memsqs.MessageState
	text     []byte // of the current message
}

func (r *messageReader) Read(p []byte) (int, error) {
	if len(r.text) == 0 {
		if len(r.messages) == 0 {
			return 0, io.EOF
		}
		r.text = toJSON(r.messages[0])
		if r.messages = r.messages[1:]; len(r.messages) > 0 {
			r.text = append(r.text, ',')
		}
	}
	n := copy(p, r.text)
	r.text = r.text[n:]
	return n, nil
}
