package sqshttp

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/memsqs/memsqs/internal/text"
)

// A call is a request that the server is answering.
type call struct {
	*http.Request
	server *Server
	id     string

	// service is the AWS service that the client calls, as signatures spell it: "sqs", "sns",
	// "sts", or the name of a service that the server refuses.
	service string

	operation string
	region    string // the region in the request's signature, or else the server's region
	origin    string // the origin of the calling web page, if it is in AllowedOrigins
	query     bool   // the request uses the Query protocol, not JSON
	body      []byte
	release   func() // releases the bytes that the call has taken from a budget; see hold

	namesQueue bool // the input names an existing queue; it may stay unset if no test watches a queue
}

// operations maps the name of each SQS operation to its handler. A handler reads its input with the
// function decode, which works for both protocols. If the operation has no result, the handler
// returns a nil output.
var operations = map[string]func(c *call, decode func(any) error) (any, error){
	"ChangeMessageVisibility":      operation((*call).changeMessageVisibility),
	"ChangeMessageVisibilityBatch": operation((*call).changeMessageVisibilityBatch),
	"DeleteMessage":                operation((*call).deleteMessage),
	"DeleteMessageBatch":           operation((*call).deleteMessageBatch),
	"ReceiveMessage":               operation((*call).receiveMessage),
	"SendMessage":                  operation((*call).sendMessage),
	"SendMessageBatch":             operation((*call).sendMessageBatch),

	// These operations hold Server.mu from start to end, except that PurgeQueue releases it during
	// the purge.
	"AddPermission":              lockedOperation((*call).addPermission),
	"CancelMessageMoveTask":      lockedOperation((*call).cancelMessageMoveTask),
	"CreateQueue":                lockedOperation((*call).createQueue),
	"DeleteQueue":                lockedOperation((*call).deleteQueue),
	"GetQueueAttributes":         lockedOperation((*call).getQueueAttributes),
	"GetQueueUrl":                lockedOperation((*call).getQueueURL),
	"ListDeadLetterSourceQueues": lockedOperation((*call).listDeadLetterSourceQueues),
	"ListMessageMoveTasks":       lockedOperation((*call).listMessageMoveTasks),
	"ListQueueTags":              lockedOperation((*call).listQueueTags),
	"ListQueues":                 lockedOperation((*call).listQueues),
	"PurgeQueue":                 lockedOperation((*call).purgeQueue),
	"RemovePermission":           lockedOperation((*call).removePermission),
	"SetQueueAttributes":         lockedOperation((*call).setQueueAttributes),
	"StartMessageMoveTask":       lockedOperation((*call).startMessageMoveTask),
	"TagQueue":                   lockedOperation((*call).tagQueue),
	"UntagQueue":                 lockedOperation((*call).untagQueue),
}

// operation turns the function do into a handler. Before the handler calls that function, it
// decodes the input, reports the request to tests that watch the queue, and checks the memory
// limit.
func operation[In any](do func(*call, *In) (any, error)) func(*call, func(any) error) (any, error) {
	return func(c *call, decode func(any) error) (any, error) {
		in := new(In)
		if err := decode(in); err != nil {
			return nil, err
		}
		return c.watched(in, func() (any, error) {
			if err := c.Context().Err(); err != nil {
				return nil, err
			}
			if err := c.checkRoom(); err != nil {
				return nil, err
			}
			return do(c, in)
		})
	}
}

// lockedOperation is like operation, but its handler also applies injected failures, and holds
// Server.mu while the function do runs. Operations on messages get their injected failures from
// queue.withFaults instead.
func lockedOperation[In any](do func(*call, *In) (any, error)) func(*call, func(any) error) (any, error) {
	return operation(func(c *call, in *In) (out any, err error) {
		err = c.server.plan.Do(c.Context(), c.operation, nil, func(error) (err error) {
			c.server.mu.Lock()
			defer c.server.mu.Unlock()
			out, err = do(c, in)
			return err
		})
		return out, c.injectedError(err)
	})
}

// ServeHTTP answers a client's request. It implements [http.Handler].
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := s.newCall(r)
	defer func() { c.release() }()
	resp, _ := c.answer()
	maps.Copy(w.Header(), resp.Header)
	if resp.ContentLength >= 0 {
		w.Header().Set("Content-Length", strconv.FormatInt(resp.ContentLength, 10))
	}
	w.WriteHeader(resp.StatusCode)
	if s, ok := resp.Body.(*stream); ok {
		s.encode(w)
	} else {
		io.Copy(w, resp.Body)
	}
}

// Do answers a request like [http.Client.Do], so a Server can be the HTTPClient of the AWS SDK for
// Go. It uses neither the network nor another goroutine, so it works in a [testing/synctest]
// bubble.
//
// If the request's context is done before the answer is ready, Do returns the context's error. If
// a receive has taken messages by then, they become visible again, but their receive count has
// grown. With a ReceiveRequestAttemptId, they stay in flight, so that the receive can be repeated.
func (s *Server) Do(r *http.Request) (*http.Response, error) {
	if r.Body != nil {
		defer r.Body.Close()
	}
	if r.URL == nil {
		return nil, errors.New("sqshttp: the request has no URL")
	}
	resp, err := s.answerInProcess(r)
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// answer returns the response to a request. If the server could not finish the request, the
// response has status 503, and answer also returns the cause as an error.
func (s *Server) answer(r *http.Request) (*http.Response, error) {
	c := s.newCall(r)
	defer func() { c.release() }()
	return c.answer()
}

func (s *Server) newCall(r *http.Request) *call {
	region, _ := credentialOf(r).scope()
	c := &call{Request: r, server: s, id: text.NewUUID(), release: func() {}, service: "sqs", region: cmp.Or(region, s.opts.Region)}
	contentType := strings.ToLower(r.Header.Get("Content-Type"))
	c.query = r.Header.Get("X-Amz-Target") == "" && !strings.HasPrefix(contentType, "application/x-amz-json-")
	return c
}

// answer does the work of Server.answer. The caller must call c.release after writing the reply.
func (c *call) answer() (*http.Response, error) {
	s := c.server
	r := c.Request
	start := time.Now()
	if c.isHealthCheck() {
		return c.health(), nil
	}
	var out any
	err := c.checkAccess()
	switch {
	case err != nil:
	case r.Method == http.MethodOptions && c.origin != "":
		return c.response(http.StatusNoContent, "", nil), nil
	case s.opts.Control && strings.HasPrefix(r.URL.Path, controlPath):
		return c.control(), nil
	case s.opts.Control && c.isForMetrics():
		return c.metrics(), nil
	case c.isForLocalStack():
		err = unknownOperation.errorf("memsqs does not serve LocalStack's route %.100q. To see messages without receiving them, "+
			"use GET %speek?queue=NAME, which needs -control or Options.Control.", r.URL.Path, controlPath)
	default:
		out, err = c.do()
		if err != nil && c.otherService() != "" {
			err = c.refuseService(c.otherService())
		}
	}
	refused := c.refusal(err)
	if err != nil && refused == nil {
		refused = unavailable.errorf("The request was not finished: %v", err)
	} else {
		err = nil
	}
	c.record(out, refused)
	level, result := slog.LevelDebug, "ok"
	if refused != nil {
		level, result = slog.LevelInfo, refused.Error()
	}
	// Log a warning if the server could not finish the request, for example because the disk is
	// full. A client that has disconnected is no reason for a warning.
	if err != nil && r.Context().Err() == nil {
		level = slog.LevelWarn
	}
	attrs := []slog.Attr{slog.String("id", c.id), slog.String("operation", c.operation)}
	if refused != nil && refused.unknownURL != nil {
		attrs = append(attrs, slog.String("queue_url", *refused.unknownURL))
		c.noteUnknown(*refused.unknownURL)
	} else if refused != nil && !c.namesQueue {
		c.noteRefusal(cmp.Or(c.operation, "a request"), refused)
	}
	attrs = append(attrs, slog.Duration("took", time.Since(start)), slog.String("result", result))
	s.opts.Logger.LogAttrs(r.Context(), level, "request", attrs...)
	if c.query {
		return c.queryResponse(out, refused), err
	}
	return c.jsonResponse(out, refused), err
}

// do reads the request and calls its operation.
func (c *call) do() (any, error) {
	if c.Method != "" && c.Method != http.MethodGet && c.Method != http.MethodPost {
		return nil, methodNotAllowed.errorf("The method of the request is %.20q; it must be GET or POST.", c.Method)
	}
	if err := c.readBody(); err != nil {
		return nil, err
	}
	// The headers alone do not always tell the protocol. Amazon::SQS::Simple for Perl sends forms
	// with an X-Amz-Target header, and curl sends JSON with the Content-Type of a form by default.
	if strings.HasPrefix(c.Header.Get("Content-Type"), "application/x-www-form-urlencoded") && !bytes.HasPrefix(c.body, []byte("{")) {
		c.query = true
	}
	if c.query {
		return c.doQuery()
	}
	return c.doJSON()
}

// response returns a response to the call.
func (c *call) response(status int, contentType string, body []byte) *http.Response {
	resp := &http.Response{
		Status:        strconv.Itoa(status) + " " + http.StatusText(status),
		StatusCode:    status,
		Proto:         "HTTP/1.1",
		ProtoMajor:    1,
		ProtoMinor:    1,
		Header:        http.Header{"Content-Type": {contentType}, "X-Amzn-Requestid": {c.id}},
		Body:          io.NopCloser(bytes.NewReader(body)),
		ContentLength: int64(len(body)),
		Request:       c.Request,
	}
	if c.server.opts.Clock != nil { // SDKs use the Date header to correct for clock skew
		resp.Header.Set("Date", c.server.now().UTC().Format(http.TimeFormat))
	}
	if status == http.StatusMethodNotAllowed {
		resp.Header.Set("Allow", "GET, POST")
	}
	if c.origin != "" {
		c.allowOrigin(resp.Header)
	}
	return resp
}

// endpoint returns the base URL at which the client called the server.
func (c *call) endpoint() string {
	scheme := cmp.Or(c.URL.Scheme, "http")
	host := cmp.Or(c.Host, c.URL.Host, "localhost")
	if c.TLS != nil {
		scheme = "https"
	}
	if proto := c.Header.Get("X-Forwarded-Proto"); proto == "http" || proto == "https" {
		return proto + "://" + cmp.Or(c.Header.Get("X-Forwarded-Host"), host)
	}
	// Amazon::SQS::Simple for Perl omits the port from the Host header, so add the port on which
	// the request arrived. Do not add it if the request came through a proxy: then the client may
	// really have called port 80, and the server's own port would be wrong.
	isDirect := c.URL.Host == "" && c.Header.Get("X-Forwarded-For") == ""
	addr, _ := c.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	needsPort := addr != nil && addr.Port != 80 && addr.Port != 443
	if _, _, err := net.SplitHostPort(host); err != nil && isDirect && needsPort {
		host += ":" + strconv.Itoa(addr.Port)
	}
	return scheme + "://" + host
}
