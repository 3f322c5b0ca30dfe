package page

import (
	"context"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// A job describes a message. With a reason, it is a dead letter.
type job struct{ body, kind, group, reason string }

// withJobs returns a dashboard with the queue q, which has the jobs, and an empty queue "other".
func withJobs(t *testing.T, jobs ...job) (Handler, *memsqs.Queue) {
	t.Helper()
	q := newQueue(t, memsqs.Config{Name: "q"})
	Record(q)
	for _, j := range jobs {
		attributes := make(map[string]memsqs.Attribute)
		for name, value := range map[string]string{pubsub.KindAttribute: j.kind, pubsub.DeadLetterReason: j.reason} {
			if value != "" {
				attributes[name] = memsqs.Attribute{DataType: "String", StringValue: value}
			}
		}
		send(t, q, memsqs.SendInput{Body: j.body, GroupID: j.group, Attributes: attributes})
	}
	return Handler{Queues: []memsqs.AnyQueue{q, newQueue(t, memsqs.Config{Name: "other"})}}, q
}

// follow returns the query of the first link on a page that has the given text.
func follow(t *testing.T, h http.Handler, query, text string) string {
	t.Helper()
	tags := regexp.MustCompile(`<[^>]*>`)
	links := regexp.MustCompile(`(?s)<a [^>]*?href="\?([^"]*)"[^>]*>(.*?)</a>`)
	for _, m := range links.FindAllStringSubmatch(serve(h, query, nil).Body.String(), -1) {
		if html.UnescapeString(tags.ReplaceAllString(m[2], "")) == text {
			return html.UnescapeString(m[1])
		}
	}
	require.Failf(t, "no such link", "%q on the page %s", text, query)
	return ""
}

// searchFor returns the query that a browser sends for a search on a page.
func searchFor(h http.Handler, query, text string) string {
	form := regexp.MustCompile(`(?s)<form class="search".*?</form>`).FindString(serve(h, query, nil).Body.String())
	fields := url.Values{"find": {text}}
	for _, m := range regexp.MustCompile(`type="hidden" name="([^"]*)" value="([^"]*)"`).FindAllStringSubmatch(form, -1) {
		fields.Set(m[1], strings.ReplaceAll(html.UnescapeString(m[2]), "\n", "\r\n"))
	}
	return fields.Encode()
}

// actionOf returns the query to which the form with the given id is sent.
func actionOf(t *testing.T, h http.Handler, query, id string) string {
	t.Helper()
	form := regexp.MustCompile(`<form [^>]*id="` + id + `"[^>]*>`).FindString(serve(h, query, nil).Body.String())
	action := regexp.MustCompile(`action="\?([^"]*)"`).FindStringSubmatch(form)
	require.NotNil(t, action, "the page %s has no form %s", query, id)
	return html.UnescapeString(action[1])
}

// deleteAll presses "Delete them all" on a page, and returns the text of the next page.
func deleteAll(t *testing.T, h http.Handler, query string) string {
	t.Helper()
	return read(t, h, actionOf(t, h, query, "bulk"), url.Values{"action": {"delete-all"}})
}

func TestLinkSelectsExactlyItsKind(t *testing.T) {
	for _, kind := range []string{"mail", " a  b ", `"it's"<b>`, "a&group=b#c+%41", "請求書", "דואר", "two\nlines"} {
		for _, start := range []string{"queue=q", "name=q", "find=job", "message"} {
			t.Run(kind+" from "+start, func(t *testing.T) {
				h, q := withJobs(t,
					job{body: "job 1", kind: kind}, job{body: "job 2", kind: kind + ".v2"}, job{body: "job " + kind},
					job{body: "job 4", kind: strings.ToUpper(kind) + " "}, job{body: "job 5", kind: kind})
				if start == "message" {
					start = "queue=q&message=" + q.Peek(1)[0].ID
				}
				list := searchFor(h, follow(t, h, start, kind), "job")
				require.Contains(t, deleteAll(t, h, list), "2 messages deleted.")
				require.Equal(t, []string{"job 2", "job " + kind, "job 4"}, bodiesIn(q))
			})
		}
	}
}

func TestLinkSelectsExactlyItsGroup(t *testing.T) {
	for _, group := range []string{"customer-17", `"a'<b>&kind=c#+%41`} {
		for _, start := range []string{"queue=q", "name=q", "find=job", "queue=q&show=events", "show=events&find=job", "message"} {
			t.Run(group+" from "+start, func(t *testing.T) {
				h, q := withJobs(t,
					job{body: "job 1", group: group}, job{body: "job 2", group: group + "0"}, job{body: "job " + group},
					job{body: "job 4", group: strings.ToUpper(group)}, job{body: "job 5", group: group})
				if start == "message" {
					start = "queue=q&message=" + q.Peek(1)[0].ID
				}
				list := follow(t, h, start, group)
				require.Equal(t, 2, rows(h, list))
				require.Contains(t, deleteAll(t, h, follow(t, h, list, "All")), "2 messages deleted.")
				require.Equal(t, []string{"job 2", "job " + group, "job 4"}, bodiesIn(q))
			})
		}
	}
}

func TestLongKindIsExactOrHasNoLink(t *testing.T) {
	long := strings.Repeat("k", maxLinkedKind-1)
	h, _ := withJobs(t, job{body: "1", kind: long + "a"}, job{body: "2", kind: long + "b"}, job{body: "3", kind: strings.Repeat("x", 500_000)})
	require.Equal(t, 1, rows(h, follow(t, h, "queue=q", clip(128, long))))
	require.Less(t, serve(h, "queue=q", nil).Body.Len(), 20_000)
}

func TestFiltersCombine(t *testing.T) {
	const reason = "no mailbox\nat all"
	var jobs []job
	for i := range 150 {
		jobs = append(jobs, job{fmt.Sprint("acme ", i), "mail", "ada", reason})
	}
	h, q := withJobs(t, append(jobs,
		job{"acme kind", "invoice", "ada", reason}, job{"acme group", "mail", "ben", reason},
		job{"acme reason", "mail", "ada", "timeout"}, job{"search", "mail", "ada", reason})...)

	list := follow(t, h, "queue=q", "mail")
	list = follow(t, h, list, reason)
	list = follow(t, h, list, "Visible")
	list = searchFor(h, list, "acme")
	list = follow(t, h, list, "ada")
	const scope = "in the tab “Visible” of the kind “ mail ” in the group “ ada ” with the reason “ no mailbox at all ” containing “ acme ”."
	text := read(t, h, list, nil)
	require.Contains(t, text, "Change the 150 messages of the queue “ q ” "+scope)
	require.Contains(t, text, "Reasons in the whole queue 153")
	require.Equal(t, 2, strings.Count(text, "The queue has 154 messages . This action ignores the filters"), "Redrive and Purge")
	require.NotContains(t, read(t, h, "queue=q", nil), "filters")

	for _, filter := range []string{"Kind “mail”", "Group “ada”", "Reason “" + reason + "”", "Contains “acme”"} {
		require.Contains(t, read(t, h, follow(t, h, list, filter+" Clear"), nil), "151 found", "without %s", filter)
	}
	require.Contains(t, read(t, h, actionOf(t, h, list, "send"), url.Values{"action": {"send"}, "body": {"new"}, "group": {"new"}}), scope)

	list = follow(t, h, list, "Next →")
	require.Equal(t, 50, rows(h, list))
	text = deleteAll(t, h, list)
	require.Contains(t, text, "150 messages deleted. The action covered only messages "+scope)
	require.Contains(t, text, "Kind “ mail ” Clear Group “ ada ” Clear")
	require.Equal(t, []string{"acme kind", "acme group", "acme reason", "search", "new"}, bodiesIn(q))
}

func TestTabsKeepTheFiltersThatApply(t *testing.T) {
	h, q := withJobs(t, job{"1", "mail", "ada", "timeout"}, job{"2", "invoice", "ada", "timeout"}, job{"3", "mail", "ben", "timeout"})
	const list = "group=ada&kind=mail&queue=q&reason=timeout"
	require.Contains(t, read(t, h, list, nil), "All Visible In flight", "the counts of the queue would be wrong")
	require.Equal(t, list+"&show=delayed", follow(t, h, list, "Delayed"))
	events := follow(t, h, list, "Events")
	require.Equal(t, "group=ada&queue=q&show=events", events)
	require.Equal(t, "group=ada&queue=q&reason=timeout", follow(t, h, events, "timeout"))
	require.NotContains(t, read(t, h, list+"&show=events", nil), "Kind “")
	require.Contains(t, read(t, h, "queue=q&show=events&group=cleo", nil), "There is no event in the group “ cleo ”.")

	require.NoError(t, q.Purge(t.Context()))
	require.Equal(t, 3, rows(h, events), "two sends and the purge")
}

// Bookmarks of a group are searches, and stay so.
func TestSearchStillFindsPartOfAGroup(t *testing.T) {
	h, _ := withJobs(t, job{body: "1", group: "customer-17"}, job{body: "2", group: "customer-170"})
	require.Equal(t, 2, rows(h, "queue=q&find=customer-17"))
}

type emptyOutbox struct{}

func (emptyOutbox) Report(context.Context, func(string, int, int, int, time.Time)) error { return nil }

func TestSearchSaysThatItLeavesOutTheOutbox(t *testing.T) {
	const note = "leave out the jobs that are still in an outbox"
	h, _ := withJobs(t, job{body: "welcome", kind: "mail", group: "ada"})
	require.NotContains(t, read(t, h, "find=reminder", nil), note)
	h.Outboxes = map[string]Outbox{"shop": emptyOutbox{}}
	require.NotContains(t, read(t, h, "queue=q", nil), note)
	for _, query := range []string{"find=reminder", "find=welcome", "queue=q&find=reminder", "queue=q&group=ada", "queue=q&kind=mail"} {
		require.Contains(t, read(t, h, query, nil), note, query)
	}
}
