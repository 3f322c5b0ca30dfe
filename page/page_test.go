package page

import (
	"context"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/pubsub"
)

func newQueue(t *testing.T, cfg memsqs.Config) *memsqs.Queue {
	t.Helper()
	q, err := memsqs.NewQueue(cfg)
	require.NoError(t, err)
	return q
}

func send(t *testing.T, q memsqs.AnyQueue, in memsqs.SendInput) string {
	t.Helper()
	sent, err := q.Send(t.Context(), in)
	require.NoError(t, err)
	return sent.MessageID
}

func receive(t *testing.T, q memsqs.AnyQueue) string {
	t.Helper()
	msgs, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
	require.NoError(t, err)
	require.Len(t, msgs, 1)
	return msgs[0].ReceiptHandle
}

// fail gives a message back, as a Consumer with five attempts does.
func fail(t *testing.T, q memsqs.AnyQueue, handle string, backoff time.Duration, text string) {
	t.Helper()
	change := memsqs.VisibilityChange{ReceiptHandle: handle, Timeout: backoff, Failure: memsqs.Failure{Error: text, MaxAttempts: 5}}
	require.NoError(t, q.ChangeVisibilityBatch(t.Context(), []memsqs.VisibilityChange{change}))
}

// withReason returns the attributes of a typed job that a Consumer has given up.
func withReason(reason string) map[string]memsqs.Attribute {
	return map[string]memsqs.Attribute{
		pubsub.KindAttribute:          {DataType: "String", StringValue: "invoice"},
		pubsub.DeadLetterReason:       {DataType: "String", StringValue: reason},
		pubsub.DeadLetterReceiveCount: {DataType: "Number", StringValue: "1"},
	}
}

// deadLetter moves a new message from q to dead, and returns its id.
func deadLetter(t *testing.T, q, dead memsqs.AnyQueue, body, reason string) string {
	t.Helper()
	id := send(t, q, memsqs.SendInput{Body: body, GroupID: "g"})
	require.NoError(t, q.MoveToDeadLetterQueue(t.Context(), receive(t, q), dead, withReason(reason)))
	return id
}

// rows returns how many messages or events a page lists.
func rows(h http.Handler, query string) int {
	return strings.Count(serve(h, query, nil).Body.String(), `<td class="body">`)
}

// serve returns the answer to a request, which is a POST if there is a form.
func serve(h http.Handler, query string, form url.Values) *httptest.ResponseRecorder {
	r := httptest.NewRequest("GET", "/any/path?"+query, nil)
	if form != nil {
		r = httptest.NewRequest("POST", "/any/path?"+query, strings.NewReader(form.Encode()))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// read returns the text of a page, without markup.
func read(t *testing.T, h http.Handler, query string, form url.Values) string {
	t.Helper()
	w := serve(h, query, form)
	require.Equal(t, http.StatusOK, w.Code)
	require.Contains(t, w.Body.String(), "</html>", "the template has failed")
	text := regexp.MustCompile(`(?s)<head>.*</head>|<[^>]*>`).ReplaceAllString(w.Body.String(), " ")
	return strings.Join(strings.Fields(html.UnescapeString(text)), " ")
}

// A message has a history, which follows it to other queues.
func TestHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dead := newQueue(t, memsqs.Config{Name: "dead"})
		q := newQueue(t, memsqs.Config{Name: "orders", DeadLetterQueue: dead, MaxReceiveCount: 1})
		h := Handler{Queues: []memsqs.AnyQueue{q, dead}}
		earlier := send(t, q, memsqs.SendInput{Body: "before the page"})
		require.NoError(t, q.ChangeVisibility(t.Context(), receive(t, q), time.Hour))
		read(t, h, "", nil) // starts to record

		id := send(t, q, memsqs.SendInput{Body: "17", Delay: new(10 * time.Second)})
		time.Sleep(15 * time.Second)
		receive(t, q)
		time.Sleep(time.Minute)
		_, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
		require.NoError(t, err)
		require.Contains(t, read(t, h, "queue=orders&message="+id, nil), "This message is not in the queue any more.")
		_, err = dead.Redrive(t.Context(), nil, 0)
		require.NoError(t, err)
		id = q.Peek(2)[1].ID

		steps := func(id string) string {
			_, text, _ := strings.Cut(read(t, h, "queue=orders&message="+id, nil), "What happened ")
			text, _, _ = strings.Cut(text, " Everything since 2000-01-01 00:00:00.000 UTC")
			return strings.ReplaceAll(text, "2000-01-01 00:0", "")
		}
		require.Equal(t, "1:15.000 UTC Arrived "+
			"1:15.000 UTC Moved to orders in dead "+
			"1:15.000 UTC Arrived in dead "+
			"1:15.000 UTC Moved to dead "+
			"0:45.000 UTC Visible again: not deleted in time "+
			"0:15.000 UTC Receive 1: hidden for 30 s "+
			"0:10.000 UTC Visible "+
			"0:00.000 UTC Sent: hidden for 10 s", steps(id))
		require.Equal(t, "0:00.000 UTC Receive 1 0:00.000 UTC Sent", steps(earlier))
		require.Contains(t, read(t, h, "queue=orders&message="+earlier, nil), "Sent 2000-01-01 00:00:00.000 UTC Receives 1 What happened")

		require.NoError(t, q.Delete(t.Context(), receive(t, q)))
		require.Contains(t, steps(id), "1:15.000 UTC Deleted 1:15.000 UTC Receive 1: hidden for 30 s ")
		require.Contains(t, read(t, h, "queue=orders&message="+id, nil), "Gone This message is not in the queue any more. Body 17 ")

		id = send(t, q, memsqs.SendInput{Body: "18"})
		_, err = q.Receive(t.Context(), memsqs.ReceiveInput{VisibilityTimeout: new(8 * time.Second)})
		require.NoError(t, err)
		require.Contains(t, steps(id), "Receive 1: hidden for 8 s, as the receiver asked")
	})
}

// The events of a queue say which messages they are about, and a search finds them.
func TestEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, err := memsqs.NewFIFOQueue(memsqs.Config{Name: "q.fifo", ContentBasedDeduplication: true})
		require.NoError(t, err)
		h := Handler{Queues: []memsqs.AnyQueue{q}}
		require.Contains(t, read(t, h, "queue=q.fifo&show=events", nil), "Nothing has happened yet.")
		long := strings.Repeat("long ", 50_000)
		send(t, q, memsqs.SendInput{Body: long, GroupID: "Ben"})
		send(t, q, memsqs.SendInput{Body: "short", GroupID: "Ada"})
		send(t, q, memsqs.SendInput{Body: "short", GroupID: "Ada"})
		require.NoError(t, q.Delete(t.Context(), receive(t, q)))
		const now = "2000-01-01 00:00:00.000 UTC "
		message := long[:100] + "… Ben "
		require.Contains(t, read(t, h, "queue=q.fifo&show=events&find=ben", nil), "Event "+now+message+"deleted "+now+message+"received "+now+message+"sent These are")
		require.Contains(t, read(t, h, "queue=q.fifo&show=events&find=cleo", nil), "No event contains “ cleo ”.")
		require.Contains(t, read(t, h, "queue=q.fifo", nil), "Dropped duplicates 1")
	})
}

// A message says what happens to it next.
func TestStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dead := newQueue(t, memsqs.Config{Name: "dead"})
		q := newQueue(t, memsqs.Config{Name: "orders", DeadLetterQueue: dead, MaxReceiveCount: 2})
		jobs, err := memsqs.NewFIFOQueue(memsqs.Config{Name: "jobs.fifo", ContentBasedDeduplication: true})
		require.NoError(t, err)
		h := Handler{Queues: []memsqs.AnyQueue{q, jobs}}
		check := func(id, want string) {
			t.Helper()
			require.Contains(t, read(t, h, "queue=orders&message="+id, nil)+read(t, h, "queue=jobs.fifo&message="+id, nil), want)
		}
		id := send(t, q, memsqs.SendInput{Body: "17", Delay: new(90 * time.Second)})
		check(id, "Delayed 1 min 30 s left The message is delayed. It becomes visible in 1 min 30 s.")
		time.Sleep(90 * time.Second)
		check(id, "The message is visible, but no receive is waiting for one.")
		receive(t, q)
		check(id, "In flight 30 s left A receiver has the message. If it does not delete it within 30 s, the message becomes visible again.")
		time.Sleep(time.Minute)
		receive(t, q)
		check(id, "If it does not delete it within 30 s, the next receive moves it to dead.")
		time.Sleep(time.Minute)
		check(id, "The message has been received 2 times and was not deleted. The next receive moves it to dead.")

		send(t, jobs, memsqs.SendInput{Body: "1", GroupID: "g"})
		id = send(t, jobs, memsqs.SendInput{Body: "2", GroupID: "g"})
		check(id, "The message is visible, behind 1 message of its group.")
		receive(t, jobs)
		check(id, "Waits for its group The message waits for an earlier message of its group, which has been received 1 time and is hidden for 30 s more.")
		require.Contains(t, read(t, h, "queue=jobs.fifo", nil), "In flight 30 s left 1 g 1 0 ms ago Waits for its group 2 g 0 0 ms ago")
	})
}

func TestActions(t *testing.T) {
	clock := new(memsqs.ManualClock)
	dead := newQueue(t, memsqs.Config{Name: "dead", Clock: clock})
	q := newQueue(t, memsqs.Config{Name: "orders", Clock: clock, DeadLetterQueue: dead, MaxReceiveCount: 1})
	jobs, err := memsqs.NewFIFOQueue(memsqs.Config{Name: "jobs.fifo", Clock: clock})
	require.NoError(t, err)
	h := Handler{Queues: []memsqs.AnyQueue{q, dead, jobs}}
	do := func(query, want string, form ...string) {
		t.Helper()
		values := url.Values{"action": {form[0]}}
		for i := 1; i < len(form); i += 2 {
			values.Set(form[i], form[i+1])
		}
		require.Contains(t, read(t, h, query, values), want)
	}

	do("queue=orders", "A receive returns nothing, because the queue is empty.", "explain")
	do("queue=orders", "The message has been sent.", "send", "body", "a\r\nb", "delay", "1 min", "group", "g", "attributes", "colour = red\r\n\r\n")
	do("queue=orders", "The next message becomes visible in", "explain")
	m := q.Peek(1)[0]
	require.Equal(t, []any{"a\nb", "g", "red"}, []any{m.Body, m.GroupID, m.Attributes["colour"].StringValue})
	require.Equal(t, time.Minute, m.InvisibleUntil.Sub(m.SentAt))
	do("queue=orders", "That did not work: the attribute is", "send", "body", "c", "attributes", "red")
	do("queue=orders", "That did not work: the time is", "send", "body", "c", "delay", "soon")
	do("queue=orders", "That did not work: memsqs: queue orders: invalid parameter value: Delay is 1h0m0s", "send", "body", "c", "delay", "1h")
	do("queue=jobs.fifo", "The message has been sent.", "send", "body", "c", "group", "g")
	require.Equal(t, 1, jobs.Stats().Messages)

	do("", "The clock is 1 min further.", "advance", "duration", "60")
	do("queue=orders", "A receive returns a message now.", "explain")
	receive(t, q)
	do("", "The clock is 30 s further.", "advance", "duration", "30s")
	_, err = q.Receive(t.Context(), memsqs.ReceiveInput{})
	require.NoError(t, err)
	require.Equal(t, 1, dead.Stats().Messages)
	do("queue=dead", "That did not work: there is no queue \"none\"", "redrive", "to", "none")
	do("queue=dead", "1 message moved.", "redrive")
	do("queue=orders", "1 message moved.", "redrive", "to", "dead", "rate", "5")
	do("queue=dead", "All messages have been deleted.", "purge")
	require.Equal(t, 0, dead.Stats().Messages)
	do("queue=dead", "That did not work: there is no action", "explode")
	do("queue=none", "That did not work: the queue is gone", "purge")

	do("", "That did not work: the queue is gone", "fail", "operation", "SendMessage")
	var failure error
	h.Fail = func(n int, operation string, err error) func() { failure = err; return nil }
	do("", "The next DeleteMessage will fail.", "fail", "operation", "DeleteMessage", "error", "LostAnswer")
	require.Equal(t, memsqstest.LostAnswer, failure)
	html, err := files.ReadFile("queue.html")
	require.NoError(t, err)
	require.Contains(t, string(html), `<option value="LostAnswer">`)

	h.ReadOnly = true
	require.NotContains(t, read(t, h, "queue=jobs.fifo", nil), "Purge")
	do("queue=jobs.fifo", "That did not work: this page is read-only", "purge")
	do("queue=jobs.fifo", "A receive returns a message now.", "explain")
	require.Equal(t, 1, jobs.Stats().Messages)
}

func TestMessageActions(t *testing.T) {
	q := newQueue(t, memsqs.Config{Name: "q"})
	id := send(t, q, memsqs.SendInput{Body: "1"})
	h := Handler{Queues: []memsqs.AnyQueue{q}}
	require.NotContains(t, read(t, h, "queue=q&message="+id, nil), "Make visible now")
	receive(t, q)
	require.Contains(t, read(t, h, "queue=q&message="+id, nil), "Make visible now Edit and send again… Delete…")
	require.Contains(t, read(t, h, "queue=q&message="+id, url.Values{"action": {"show"}}), "The message is visible.")
	require.Equal(t, 1, q.Stats().Visible)
	require.Contains(t, read(t, h, "queue=q&message="+id, url.Values{"action": {"delete"}}), "The message has been deleted. Gone")
	require.Equal(t, 0, q.Stats().Messages)
	require.Contains(t, read(t, h, "queue=q&message="+id, url.Values{"action": {"delete"}}), "That did not work: the message is gone")
}

// A list has 100 messages. Searches and pages lead to the others.
func TestLists(t *testing.T) {
	q := newQueue(t, memsqs.Config{Name: "q"})
	h := Handler{Queues: []memsqs.AnyQueue{q}}
	for i := range 250 {
		send(t, q, memsqs.SendInput{Body: strings.Repeat("x", i+1) + "<", GroupID: []string{"Even", "odd"}[i%2]})
	}
	receive(t, q)
	for query, want := range map[string]int{
		"": 100, "&from=100": 100, "&from=200": 50, "&from=999999999": 0, "&from=-1": 100,
		"&find=even&from=100": 25, "&find=" + strings.Repeat("X", 250): 1,
		"&show=inflight": 1, "&show=visible&from=200": 49, "&show=delayed": 0,
	} {
		body := serve(h, "queue=q"+query, nil).Body.String()
		require.Equal(t, want, strings.Count(body, `<td class="body">`), query)
	}
	body := serve(h, "queue=q&from=100", nil).Body.String()
	require.Contains(t, body, `href="?from=0&amp;queue=q" rel="prev"`)
	require.Contains(t, body, `href="?from=200&amp;queue=q" rel="next"`)
	require.Contains(t, serve(h, "queue=q&find=even", nil).Body.String(), `<a href="?queue=q&amp;show=events">`) // without the search
}

// Texts of other people cannot become markup, and long ones do not make the page long.
func TestHostileTexts(t *testing.T) {
	name := "<script>alert(1)</script>\"'&/?#"
	q := newQueue(t, memsqs.Config{Name: name})
	unnamed, same := newQueue(t, memsqs.Config{}), newQueue(t, memsqs.Config{Name: name})
	h := Handler{Queues: []memsqs.AnyQueue{q, unnamed, same, q}}
	id := send(t, q, memsqs.SendInput{Body: "<img src=x onerror=alert(1)>\u202e" + strings.Repeat("é", 400_000), Attributes: map[string]memsqs.Attribute{
		"key": {DataType: "Binary", BinaryValue: make([]byte, 1000)},
	}})
	for _, query := range []string{"", "queue=" + url.QueryEscape(name), "queue=" + url.QueryEscape(name) + "&message=" + id, "queue=" + url.QueryEscape(name) + "&find=" + url.QueryEscape("<img"), "queue=%3Cscript%3E"} {
		w := serve(h, query, nil)
		require.NotContains(t, w.Body.String(), "<script>")
		require.NotContains(t, w.Body.String(), "<img")
		require.NotContains(t, w.Body.String(), "\u202e")
		require.Less(t, w.Body.Len(), 150_000)
		require.Contains(t, w.Header().Get("Content-Security-Policy"), "default-src 'none'; script-src 'self';")
	}
	text := read(t, h, "queue="+url.QueryEscape(name)+"&message="+id, nil)
	require.Contains(t, text, "<img src=x onerror=alert(1)>‹U+202E›éé")
	require.Contains(t, text, "00 00 … (1 000 bytes)")
	w := serve(h, "body=1&queue="+url.QueryEscape(name)+"&message="+id, nil)
	require.Equal(t, q.Peek(1)[0].Body, w.Body.String())
	require.Equal(t, "nosniff", w.Header().Get("X-Content-Type-Options"))
	require.Equal(t, "text/plain; charset=utf-8", w.Header().Get("Content-Type"))

	deep := strings.Repeat(`["]",`, 9000) + "1" + strings.Repeat("]", 9000) // would need 200 MB with line breaks
	id = send(t, q, memsqs.SendInput{Body: deep})
	require.Contains(t, read(t, h, "queue="+url.QueryEscape(name)+"&message="+id, nil), deep)
	id = send(t, q, memsqs.SendInput{Body: "[" + strings.Repeat("1,", 20_000) + "1]"})
	require.Contains(t, read(t, h, "queue="+url.QueryEscape(name)+"&message="+id, nil), "… This is the beginning. The body has 40 003 bytes.")

	send(t, same, memsqs.SendInput{Body: "of the second queue"})
	require.Contains(t, read(t, h, "queue="+url.QueryEscape(name+" #2"), nil), "of the second queue")
	require.Contains(t, read(t, h, "queue="+url.QueryEscape(" #1"), nil), "(no name)")
}

// Other web sites cannot use the page.
func TestAccess(t *testing.T) {
	q := newQueue(t, memsqs.Config{Name: "q"})
	send(t, q, memsqs.SendInput{Body: "17"})
	server := httptest.NewServer(Handler{Queues: []memsqs.AnyQueue{q}, AllowedHosts: []string{"queues.example"}})
	defer server.Close()
	do := func(method, host, site string) int {
		r, err := http.NewRequestWithContext(context.Background(), method, server.URL+"?queue=q", strings.NewReader("action=purge"))
		require.NoError(t, err)
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Sec-Fetch-Site", site)
		r.Host = host
		resp, err := server.Client().Do(r)
		require.NoError(t, err)
		defer resp.Body.Close()
		io.Copy(io.Discard, resp.Body)
		return resp.StatusCode
	}
	require.Equal(t, http.StatusForbidden, do("GET", "other.example", "none"))
	require.Equal(t, http.StatusForbidden, do("POST", "localhost", "cross-site"))
	require.Equal(t, http.StatusMethodNotAllowed, do("PUT", "localhost", "same-origin"))
	require.Equal(t, 1, q.Stats().Messages)
	require.Equal(t, http.StatusOK, do("GET", "localhost", "cross-site")) // a link
	require.Equal(t, http.StatusOK, do("POST", "queues.example", "same-origin"))
	require.Equal(t, 0, q.Stats().Messages)
}

// Over plain HTTP, a browser sends Origin but no Sec-Fetch-Site.
func TestButtonsBehindAProxyNeedTheHostHeader(t *testing.T) {
	const advice = "the proxy must pass on the Host header with its port"
	for name, tt := range map[string]struct {
		host, site string
		status     int
		advised    bool
	}{
		"replaced":         {"127.0.0.1:8080", "", http.StatusForbidden, true},
		"without its port": {"jobs.example", "", http.StatusForbidden, true},
		"passed on":        {"jobs.example:81", "", http.StatusOK, false},
		"another web site": {"jobs.example:81", "cross-site", http.StatusForbidden, false},
	} {
		t.Run(name, func(t *testing.T) {
			q := newQueue(t, memsqs.Config{Name: "q"})
			send(t, q, memsqs.SendInput{Body: "17"})
			r := httptest.NewRequest("POST", "http://"+tt.host+"/?queue=q", strings.NewReader("action=purge"))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			r.Header.Set("Origin", "http://jobs.example:81")
			r.Header.Set("Sec-Fetch-Site", tt.site)
			w := httptest.NewRecorder()
			Handler{Queues: []memsqs.AnyQueue{q}}.ServeHTTP(w, r)
			require.Equal(t, tt.status, w.Code)
			require.Equal(t, tt.status == http.StatusForbidden, q.Stats().Messages == 1)
			require.Equal(t, tt.advised, strings.Contains(w.Body.String(), advice), w.Body.String())
		})
	}
}
