// Package page is a web dashboard for the queues in your process. It shows their problems, their
// messages and the history of each message. It explains why a job fails, and lets you retry or
// delete dead letters.
//
//	http.Handle("/queues/", page.Handler{Queues: []memsqs.AnyQueue{orders, jobs}})
//
// Anyone who can open the dashboard can read, send and delete messages, so put your own
// authentication around the Handler in production. The Handler refuses cross-origin requests
// itself, and its forms carry no token, so exempt it from your CSRF middleware.
//
// The dashboard works in every current browser, and makes no requests to other hosts.
//
// # Errors and dead letters
//
// The errors of failed attempts come from a pubsub.Consumer in the same process. If the Consumer
// reaches the queue over the SQS protocol, as with package awssqs and the memsqs server, the
// dashboard can show a reason only for dead letters.
//
// Such a Consumer sends a copy of each dead letter. If it follows a redrive policy, it names the
// source queue in the attribute "dead-letter-source". Retry sends the copy back to that queue, if
// the queue is on the dashboard and still uses this dead-letter queue. If the source is unknown,
// choose a queue under "Retry in". The dashboard does not recognise the dead letters of a topic's
// subscription, and lists them as ordinary messages.
//
// When you retry or redrive a dead letter in the dashboard, it gets a new id, loses its reason, and
// starts again at attempt 1. In contrast, [memsqs.Queue.Redrive] and the StartMessageMoveTask
// operation of SQS keep the reason.
//
// The dashboard groups reasons that differ only in quoted texts, numbers and ids, email addresses
// or paths. It shows the oldest reason of each group, and the size of the group. So "status 404"
// and "status 500" count as alike; use the search to tell them apart.
//
// # Long queues
//
// A view needs little memory however long the queue is, and reads only the bodies that it shows.
// For a durable queue, a page of a list ends after 1 MiB of messages. A search reads all bodies, so
// its results do not refresh by themselves. To count reasons, the dashboard looks at every dead
// letter, but not at its body.
package page

import (
	"embed"
	"fmt"
	"html/template"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/access"
)

// A Handler serves the page. It works at every path.
type Handler struct {
	// Queues are the queues to show. If queues come and go, create a Handler for each request.
	Queues []memsqs.AnyQueue

	// Fail makes the next n calls of an operation fail. If it is nil, the page has no form for this. For the queues of an
	// sqshttp.Server, use its method Fail.
	Fail func(n int, operation string, failure error) (stop func())

	// ReadOnly removes everything from the page that changes a queue.
	ReadOnly bool

	// If the program listens on a loopback address, browsers must open the page under a local name,
	// such as "localhost". AllowedHosts adds other names, for example that of a proxy on the same
	// machine.
	//
	// This protects the page from web sites whose host name points to your machine (DNS rebinding).
	// If the program listens on another address, browsers can use any name.
	AllowedHosts []string

	// Topics returns the names of the topics that feed a queue. It can be nil. For the topics of an
	// snshttp.Server, use its method TopicsOf.
	Topics func(queue string) []string

	// Outboxes are shown on the first page, under names of your choice. Each update of that page
	// counts their rows. An outbox that fails, or takes more than 3 seconds, gets a warning.
	Outboxes map[string]Outbox
}

//go:embed *.html page.css page.js
var files embed.FS

var pageTemplate = template.Must(template.New("page.html").Funcs(template.FuncMap{
	"count":    count,
	"duration": duration,
	"visible":  visible,
	"clip":     clip,
	"plural":   plural,
}).ParseFS(files, "*.html"))

// A view is what the template shows.
type view struct {
	ReadOnly   bool
	Fail       func(n int, operation string, failure error) (stop func())
	Operations []string // that can fail
	Queues     []*queue
	Outboxes   map[string]Outbox

	// The result of an action.
	Done   string
	Failed string
	Reason *memsqs.Explanation // the answer to "Why does my receive return nothing?"

	Clock    *time.Time // of the queues, if it is a ManualClock
	Queue    *queue     // nil on the first page
	List     *list      // of messages or events
	Overview *overview  // on the first page
	Query    url.Values
	Message  *detail    // the only one to show, or nil
	Draft    url.Values // what the Send form contains, or nil
}

// ServeHTTP implements [http.Handler].
func (h Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !access.AllowsHost(r, h.AllowedHosts) {
		http.Error(w, fmt.Sprintf("The host name %.100q is not allowed, because a web site could use it to read this page. To allow it, add it to AllowedHosts.", access.Hostname(r)), http.StatusForbidden)
		return
	}
	if err := new(http.CrossOriginProtection).Check(r); err != nil {
		http.Error(w, err.Error(), http.StatusForbidden)
		return
	}
	header := w.Header()
	header.Set("Cache-Control", "no-store")
	header.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; connect-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'")
	header.Set("Referrer-Policy", "same-origin")
	header.Set("X-Content-Type-Options", "nosniff")
	if r.Method != http.MethodGet && r.Method != http.MethodHead && r.Method != http.MethodPost {
		header.Set("Allow", "GET, HEAD, POST")
		http.Error(w, fmt.Sprintf("The method is %.20q; it must be GET or POST.", r.Method), http.StatusMethodNotAllowed)
		return
	}
	if err := r.ParseForm(); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	query := r.URL.Query()
	if name := query.Get("file"); name == "page.css" || name == "page.js" {
		http.ServeFileFS(w, r, files, name)
		return
	}

	v := &view{ReadOnly: h.ReadOnly, Fail: h.Fail, Operations: operations, Queues: h.load(), Outboxes: h.Outboxes, Query: query}
	if v.Queue = v.queue(query.Get("queue")); v.Queue == nil && query.Has("queue") {
		v.Failed = fmt.Sprintf("there is no queue %q", query.Get("queue"))
	}
	if r.Method == http.MethodPost {
		v.report(v.act(r))
		for _, q := range v.Queues {
			q.update()
		}
	}
	v.fill(r)
	if v.Message != nil && query.Has("body") && v.Message.Loaded.Body != "" {
		header.Set("Content-Type", "text/plain; charset=utf-8")
		header.Set("Content-Disposition", `attachment; filename="message.txt"`)
		io.WriteString(w, v.Message.Body)
		return
	}
	header.Set("Content-Type", "text/html; charset=utf-8")
	pageTemplate.Execute(w, v) // fails only if the browser has gone
}

// refreshHeader marks the requests with which page.js updates a page.
const refreshHeader = "Memsqs-Refresh"

// fill adds the parts of the page that a request asks for.
func (v *view) fill(r *http.Request) {
	ctx, query := r.Context(), v.Query
	if clock := v.manualClock(); clock != nil {
		v.Clock = new(clock.Now())
	}
	refresh, searching := r.Header.Get(refreshHeader) != "", newFilter(query).Find != ""
	switch id := messageID(r); {
	case v.Queue != nil && id != "":
		v.Message = v.detail(id)
	case searching && refresh: // a search reads all bodies, so the browser keeps its results
	case v.Queue != nil:
		v.List = v.list(ctx, query, v.Queue)
	case query.Has("queue"): // is gone; a refresh must not put another list under its heading
		v.Overview = v.overview(ctx, v.Queues)
	case searching:
		v.List = v.list(ctx, query, v.named(query.Get("name"))...)
	default:
		queues := v.named(query.Get("name"))
		if v.Overview = v.overview(ctx, queues); len(queues) == 1 {
			v.List = v.list(ctx, query, queues...)
		}
	}
	if id := query.Get("copy"); id != "" && v.Queue != nil && r.Method != http.MethodPost && !refresh {
		v.Draft = v.copyOf(id)
	}
}

// messageID returns the id in the address of a message's page, or "".
func messageID(r *http.Request) string { return strings.TrimSpace(r.URL.Query().Get("message")) }

// queue returns the queue with the given Key, or nil.
func (v *view) queue(key string) *queue {
	for _, q := range v.Queues {
		if q.Key == key {
			return q
		}
	}
	return nil
}

// report shows an error at the top of the page, unless it is nil.
func (v *view) report(err error) {
	if err != nil {
		v.Failed = err.Error()
	}
}
