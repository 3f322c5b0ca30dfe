package page

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// A fakeOutbox has rows for one queue. It ignores its context.
type fakeOutbox struct {
	queue                 string
	waiting, due, refused int
	oldestDue             time.Time
	takes                 time.Duration
	err                   error
}

func (o *fakeOutbox) Report(_ context.Context, report func(string, int, int, int, time.Time)) error {
	time.Sleep(o.takes)
	report(o.queue, o.waiting, o.due, o.refused, o.oldestDue)
	return o.err
}

// The queues of the rows need not be on the page.
func TestOutboxes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shop := &fakeOutbox{queue: "<b>mail", waiting: 5, due: 2, oldestDue: time.Now()}
		h := Handler{Outboxes: map[string]Outbox{"shop": shop, "billing": &fakeOutbox{queue: "<b>mail", waiting: 1}}}
		time.Sleep(20 * time.Second)
		require.Regexp(t, "Nothing is stuck.* <b>mail billing 1 0 – 0 <b>mail shop 5 2 20 s 0", read(t, h, "", nil))
		time.Sleep(time.Minute)
		require.Contains(t, read(t, h, "", nil), "Needs attention Outbox shop 2 due rows not sent to <b>mail. The oldest was due 1 min 20 s ago.")
		shop.due, shop.refused = 0, 1
		for _, query := range []string{"", "show=warnings", "name=mail"} {
			require.Contains(t, read(t, h, query, nil), "Needs attention Outbox shop The queue <b>mail has refused 1 row.")
		}
		require.NotContains(t, read(t, h, "name=billing", nil), "shop")
	})
}

func TestHeadlineCoversOnlyWhatThePageSees(t *testing.T) {
	h := Handler{Outboxes: map[string]Outbox{"shop": &fakeOutbox{queue: "mail", waiting: 1}}}
	require.Contains(t, serve(h, "", nil).Body.String(), "Nothing is stuck in the outbox</h1>")
	require.Contains(t, serve(h, "name=mail", nil).Body.String(), "Nothing is stuck in the outbox for these queues</h1>")
	h.Queues = []memsqs.AnyQueue{newQueue(t, memsqs.Config{Name: "mail"})}
	require.Contains(t, serve(h, "", nil).Body.String(), "Nothing is stuck</h1>")
	require.Contains(t, serve(h, "name=mail", nil).Body.String(), "Nothing is stuck in these queues</h1>")
}

func TestOutboxesThatFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		text := read(t, Handler{Outboxes: map[string]Outbox{
			"a": &fakeOutbox{takes: time.Hour},
			"b": &fakeOutbox{takes: time.Hour},
			"c": &fakeOutbox{queue: "partial", err: errors.New("no database")},
			"d": (*fakeOutbox)(nil),
			"e": &fakeOutbox{queue: "mail", waiting: 7, takes: time.Second},
		}}, "", nil)
		require.Equal(t, outboxTimeout, time.Since(start))
		require.Regexp(t, "Outbox a .*no answer within 3 s Outbox b .*no answer.* Outbox c .*no database Outbox d .*nil pointer.* mail e 7", text)
		require.NotContains(t, text, "partial")
		time.Sleep(time.Hour) // the bubble checks that all goroutines end
	})
}

// A fakeSeries is an outbox with the series "<b>digest".
type fakeSeries struct {
	fakeOutbox
	next      time.Time
	seriesErr error
}

func (o *fakeSeries) ReportSeries(_ context.Context, report func(string, time.Time)) error {
	report("<b>digest", o.next)
	return o.seriesErr
}

func TestSeriesIsNoQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shop := &fakeSeries{fakeOutbox: fakeOutbox{queue: "series:<b>digest", waiting: 1}, next: time.Now().Add(3 * time.Hour)}
		h := Handler{Outboxes: map[string]Outbox{"shop": shop}}
		text := read(t, h, "", nil)
		require.Regexp(t, `Nothing is stuck.* <b>digest shop in 3 h \( 2000-01-01 03:00:00.000 UTC \)`, text)
		require.NotContains(t, text, "Not in a queue yet")
		require.Contains(t, read(t, h, "name=digest", nil), "<b>digest shop")
		require.NotContains(t, read(t, h, "name=other", nil), "digest")

		time.Sleep(3*time.Hour + 2*time.Minute)
		shop.due, shop.oldestDue = 1, shop.next
		text = read(t, h, "", nil)
		require.Regexp(t, "Needs attention Outbox shop The series <b>digest was due 2 min ago.* due for 2 min", text)
		require.NotContains(t, text, "not sent")

		shop.queue = "series:of a queue"
		require.Contains(t, read(t, h, "", nil), "series:of a queue shop 1 1")
		shop.seriesErr = errors.New("no database")
		require.Contains(t, read(t, h, "", nil), "Its rows cannot be read: no database")
	})
}
