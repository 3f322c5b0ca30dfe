package page

import (
	"fmt"
	"html"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

func TestDeadLettersDiffer(t *testing.T) {
	dead := newQueue(t, memsqs.Config{Name: "dead"})
	q := newQueue(t, memsqs.Config{Name: "orders", DeadLetterQueue: dead, MaxReceiveCount: 1})
	id := deadLetter(t, q, dead, "17", "no <b>stock")
	deadLetter(t, q, dead, "18", "no <b>stock")
	send(t, q, memsqs.SendInput{Body: "19"})
	fail(t, q, receive(t, q), 0, "no route")
	send(t, q, memsqs.SendInput{Body: "20"})
	require.NoError(t, q.ChangeVisibility(t.Context(), receive(t, q), 0))
	_, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
	require.NoError(t, err)

	for _, queues := range [][]memsqs.AnyQueue{{q, dead}, {dead}} {
		h := Handler{Queues: queues}
		text := read(t, h, "queue=dead", nil)
		require.Contains(t, text, "Reasons 2 no <b>stock 1 no route 1 received, but not deleted")
		require.Contains(t, text, "Dead letter 17 no <b>stock "+id+" invoice orders")
		require.Equal(t, 2, rows(h, "queue=dead&reason="+url.QueryEscape("no <b>stock")))
		require.Equal(t, 0, rows(h, "queue=dead&reason=no"))
		require.Contains(t, read(t, h, "queue=dead&message="+id, nil), "Reason no <b>stock")
	}

	_, err = dead.Redrive(t.Context(), nil, 0) // keeps the attributes
	require.NoError(t, err)
	require.NotContains(t, read(t, Handler{Queues: []memsqs.AnyQueue{q}}, "queue=orders", nil), "stock")
}

// Thousands of different reasons do not hide a frequent one that comes after them.
func TestManyReasons(t *testing.T) {
	dead := newQueue(t, memsqs.Config{Name: "dead"})
	for i := range 3000 {
		reason := "no customer " + letters(i)
		if i >= 2000 && i%10 == 0 {
			reason = "timeout"
		}
		send(t, dead, memsqs.SendInput{Body: "17", Attributes: withReason(reason)})
	}
	reasons := Handler{Queues: []memsqs.AnyQueue{dead}}.load()[0].Reasons()
	require.Equal(t, reasonCount{Reason: "timeout", Count: 100}, reasons[0])
	require.Equal(t, []reasonCount{{Count: 2893}}, reasons[maxReasons:])
}

// letters returns a word without digits for each n.
func letters(n int) string {
	return strings.Map(func(r rune) rune { return r - '0' + 'a' }, fmt.Sprint(n))
}

func TestPattern(t *testing.T) {
	for reason, want := range map[string]string{
		`"a \" b" is unknown`:                 "… is unknown",
		"can't find 'ada', won't try `ben`":   "can't find …, won't try …",
		"order 17 (id=4f0c-9a) took 1.5s":     "order … (id=…) took …",
		"dial tcp 10.0.0.1:5432: i/o timeout": "dial tcp …:…: i/o timeout",
		"open /tmp/a for ada@example.com":     "open … for …",
		"注文17がありません":                          "注文…がありません",
		"E1001":                               "E1001",
		`{"error":"no stock"}`:                `{"error":"no stock"}`,
		"an \"open \xff\\":                    "an \"open \xff\\",
	} {
		require.Equal(t, want, string(pattern(nil, reason)))
	}
}

// The count of a reason, its list and an action on that list mean the same messages.
func TestReasonsIgnoreValues(t *testing.T) {
	q, dead := newQueue(t, memsqs.Config{Name: "q"}), newQueue(t, memsqs.Config{Name: "dead"})
	h := Handler{Queues: []memsqs.AnyQueue{q, dead}}
	for i := range 70 {
		deadLetter(t, q, dead, "1", fmt.Sprintf("%q is unknown", letters(i)))
	}
	for _, reason := range []string{"status 503", "status 503", `"a" is locked`} {
		deadLetter(t, q, dead, "1", reason)
	}
	require.Contains(t, read(t, h, "queue=dead", nil), `Reasons 70 like "a" is unknown 2 status 503 1 "a" is locked`)
	list := func(reason string) string { return "queue=dead&reason=" + url.QueryEscape(reason) }
	require.Equal(t, 70, rows(h, list("… is unknown")))
	require.Equal(t, 1, rows(h, list(`"a" is unknown`)))
	require.Contains(t, read(t, h, list("… is unknown"), url.Values{"action": {"retry-all"}}), "70 messages retried.")
	require.Equal(t, 3, dead.Stats().Messages)
}

// A pattern can hide the cause, such as a status code, so people see a real reason in its place.
func TestSimilarReasonsShowARealOne(t *testing.T) {
	q, dead := newQueue(t, memsqs.Config{Name: "q"}), newQueue(t, memsqs.Config{Name: "dead"})
	h := Handler{Queues: []memsqs.AnyQueue{q, dead}}
	for i := range 3 {
		deadLetter(t, q, dead, "1", fmt.Sprintf("http://10.0.0.7:8080/<b>/%d: status 410", i))
	}
	deadLetter(t, q, dead, "1", "timeout after 30s")
	text := read(t, h, "queue=dead", nil)
	require.Contains(t, text, "Reasons 3 like http://10.0.0.7:8080/<b>/0: status 410 1 timeout after 30s")
	require.NotContains(t, text, "status …")

	links := regexp.MustCompile(`href="\?(queue=dead&amp;reason=[^"]*)"`).FindAllStringSubmatch(serve(h, "queue=dead", nil).Body.String(), -1)
	require.Len(t, links, 2)
	similar, single := html.UnescapeString(links[0][1]), html.UnescapeString(links[1][1])
	require.Contains(t, read(t, h, similar, nil), "3 found with a reason like “ http://10.0.0.7:8080/<b>/0: status 410 ”.")
	require.Contains(t, read(t, h, single, nil), "1 found with the reason “ timeout after 30s ”.")
}

// copied sends a dead letter as a Consumer on Amazon SQS does, and returns its id.
func copied(t *testing.T, source string, dead memsqs.AnyQueue, body string) string {
	t.Helper()
	attributes := withReason("no stock")
	attributes[pubsub.DeadLetterSource] = memsqs.Attribute{DataType: "String", StringValue: source}
	return send(t, dead, memsqs.SendInput{Body: body, GroupID: "g", Attributes: attributes})
}

func bodiesIn(q memsqs.AnyQueue) (bodies []string) {
	for _, m := range q.Peek(100) {
		bodies = append(bodies, m.Body)
	}
	return bodies
}

func TestCopyGoesBackToItsSource(t *testing.T) {
	dead := newQueue(t, memsqs.Config{Name: "dead"})
	mail := newQueue(t, memsqs.Config{Name: "mail", DeadLetterQueue: dead, MaxReceiveCount: 1})
	orders := newQueue(t, memsqs.Config{Name: "orders", DeadLetterQueue: dead, MaxReceiveCount: 1})
	h := Handler{Queues: []memsqs.AnyQueue{dead, mail, orders}}
	id := copied(t, "orders", dead, "17")
	message := "queue=dead&message=" + id
	require.Contains(t, read(t, h, "queue=dead", nil), "no stock "+id+" invoice orders")
	require.Contains(t, read(t, h, message, nil), "Dead letter of orders")
	require.Contains(t, serve(h, message, nil).Body.String(), "?queue=orders&amp;copy="+id)

	require.Contains(t, read(t, h, message, url.Values{"action": {"retry"}}), "1 message retried.")
	require.Equal(t, []string{"17"}, bodiesIn(orders))
	require.Len(t, orders.Peek(1)[0].Attributes, 1, "only its kind")

	copied(t, "orders", dead, "18")
	read(t, h, "queue=dead", url.Values{"action": {"retry-all"}, "to": {"mail"}})
	require.Equal(t, []string{"18"}, bodiesIn(mail), "a chosen queue comes first")
}

func TestCopiesAndMovesKeepTheirOrder(t *testing.T) {
	newFIFO := func(cfg memsqs.Config) memsqs.AnyQueue {
		cfg.ContentBasedDeduplication = true
		q, err := memsqs.NewFIFOQueue(cfg)
		require.NoError(t, err)
		return q
	}
	for _, action := range []string{"retry-all", "redrive"} {
		dead := newFIFO(memsqs.Config{Name: "dead.fifo"})
		q := newFIFO(memsqs.Config{Name: "q.fifo", DeadLetterQueue: dead, MaxReceiveCount: 1})
		copied(t, "q.fifo", dead, "1")
		deadLetter(t, q, dead, "2", "no stock")
		copied(t, "q.fifo", dead, "3")
		read(t, Handler{Queues: []memsqs.AnyQueue{q, dead}}, "queue=dead.fifo", url.Values{"action": {action}})
		require.Equal(t, []string{"1", "2", "3"}, bodiesIn(q), action)
	}
}

func TestCopiesOfSeveralQueues(t *testing.T) {
	dead := newQueue(t, memsqs.Config{Name: "dead"})
	mail := newQueue(t, memsqs.Config{Name: "mail", DeadLetterQueue: dead, MaxReceiveCount: 1})
	orders := newQueue(t, memsqs.Config{Name: "orders", DeadLetterQueue: dead, MaxReceiveCount: 1})
	h := Handler{Queues: []memsqs.AnyQueue{dead, mail, orders}}
	copied(t, "orders", dead, "1")
	copied(t, "mail", dead, "2")
	deadLetter(t, mail, dead, "3", "no stock")
	require.Regexp(t, "1 message moved. The copies .* stay here", read(t, h, "queue=dead", url.Values{"action": {"redrive"}}))
	require.Contains(t, read(t, h, "queue=dead", url.Values{"action": {"retry-all"}}), "2 messages retried.")
	require.Equal(t, []string{"1"}, bodiesIn(orders))
	require.Equal(t, []string{"3", "2"}, bodiesIn(mail))
}

// Only one queue on the page names the dead-letter queue, but other programs can send to it too.
func TestRedriveKeepsOtherMessagesOutOfTheOnlySource(t *testing.T) {
	for _, otherSource := range []string{"payments", ""} {
		dead := newQueue(t, memsqs.Config{Name: "dead"})
		orders := newQueue(t, memsqs.Config{Name: "orders", DeadLetterQueue: dead, MaxReceiveCount: 1})
		copied(t, "orders", dead, "1")
		if otherSource != "" {
			copied(t, otherSource, dead, "2")
		} else {
			send(t, dead, memsqs.SendInput{Body: "2"})
		}
		copied(t, "orders", dead, "3")
		text := read(t, Handler{Queues: []memsqs.AnyQueue{dead, orders}}, "queue=dead", url.Values{"action": {"redrive"}})
		require.Empty(t, bodiesIn(orders), otherSource)
		require.Equal(t, []string{"1", "2", "3"}, bodiesIn(dead), otherSource)
		require.Contains(t, text, "The copies that Consumers have sent stay here.")
	}
}

// Any sender can set the attribute.
func TestCopyOfAnUnknownSourceStays(t *testing.T) {
	dead := newQueue(t, memsqs.Config{Name: "dead"})
	queues := []memsqs.AnyQueue{dead, newQueue(t, memsqs.Config{Name: "payments"})}
	for _, name := range []string{"orders", "twin", "twin"} {
		queues = append(queues, newQueue(t, memsqs.Config{Name: name, DeadLetterQueue: dead, MaxReceiveCount: 1}))
	}
	h := Handler{Queues: queues}
	for _, source := range []string{"payments", "twin", "dead", "<b>gone"} {
		copied(t, source, dead, "17")
	}
	text := read(t, h, "queue=dead", url.Values{"action": {"retry-all"}})
	require.Contains(t, text, "4 messages not retried: the source queue is unknown or closed")
	require.Contains(t, text, "invoice <b>gone")
	require.Contains(t, read(t, h, "queue=dead", url.Values{"action": {"redrive"}}), "No message can be moved.")
}
