package outbox_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

func TestOnceCommitsOneOfManyDeliveries(t *testing.T) {
	onBoth(t, func(e env) {
		box := e.boxWith(outbox.Options{})
		e.exec(`CREATE TABLE effects (n INTEGER)`)
		handle := func(ctx context.Context, tx *sql.Tx, m memsqs.Message) error {
			must(tx.Exec(`INSERT INTO effects VALUES (1)`))
			switch m.Body {
			case "fail":
				return io.EOF
			case "panic":
				panic("handler")
			}
			return nil
		}
		delivery := func(body string) memsqs.Message {
			return memsqs.Message{ID: rand.Text(), Body: body, Attributes: map[string]memsqs.Attribute{outbox.IDAttribute: {StringValue: "same"}}}
		}
		once := box.Once("first", handle)
		require.Equal(e, io.EOF, once(ctx, delivery("fail")))
		require.Panics(e, func() { once(ctx, delivery("panic")) })
		require.Zero(e, e.count("effects"))
		var deliveries sync.WaitGroup
		for range 8 {
			deliveries.Go(func() { assert.NoError(e, once(ctx, delivery("x"))) })
		}
		deliveries.Wait()
		require.Equal(e, 1, e.count("effects"))

		require.NoError(e, box.Once("second", handle)(ctx, delivery("x")))
		require.Equal(e, 2, e.count("effects"))
		for _, id := range []string{"a", "b", "a"} { // from another sender
			require.NoError(e, once(ctx, memsqs.Message{ID: id}))
		}
		require.Equal(e, 4, e.count("effects"))
		require.ErrorContains(e, once(ctx, memsqs.Message{}), "id of the message")
		require.ErrorContains(e, box.Once("", handle)(ctx, delivery("x")), "name for Once")
	})
}

func TestWhichMessagesAreTheSameForOnce(t *testing.T) {
	e, q, night := onSQLite(t), newQueue(), time.Now().Add(-time.Hour)
	box := e.box(q)
	e.run(box)
	id := func(in memsqs.SendInput, when time.Time, key string) string {
		require.NoError(t, box.SendAt(ctx, e.db, "q", in, when, key))
		e.awaitRows(0)
		return must(q.Receive(ctx, memsqs.ReceiveInput{VisibilityTimeout: new(time.Hour)}))[0].Attributes[outbox.IDAttribute].StringValue
	}
	x := message("x")
	first := id(x, night, "key")
	require.Equal(t, first, id(x, night.UTC(), "key"))
	require.NotEqual(t, first, id(x, night.Add(time.Second), "key"))
	require.NotEqual(t, first, id(x, night, "other"))
	require.NotEqual(t, first, id(message("y"), night, "key"))
	require.NotEqual(t, id(x, night, ""), id(x, night, ""))
	require.NotEqual(t, id(x, time.Time{}, "key"), id(x, time.Time{}, "key"))
	x.Attributes = map[string]memsqs.Attribute{outbox.IDAttribute: {DataType: "String", StringValue: first}}
	require.NotEqual(t, first, id(x, time.Time{}, ""), "a forwarded message is a new one")
}

func TestRecordsAreRemovedAfter45Days(t *testing.T) {
	onBoth(t, func(e env) {
		box, limit := e.boxWith(outbox.Options{}), time.Now().Add(-45*24*time.Hour)
		e.exec(`WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < 1200)
			INSERT INTO memsqs_outbox_handled SELECT 'old', n, $1 FROM s`, limit.Add(-time.Hour).UnixMicro())
		e.exec(`INSERT INTO memsqs_outbox_handled VALUES ('young', '1', $1)`, limit.Add(time.Hour).UnixMicro())
		e.run(box)
		e.await("the removal", func() bool { return e.count(`memsqs_outbox_handled WHERE handler = 'old'`) == 0 })
		require.Equal(e, 1, e.count(`memsqs_outbox_handled`))
	})
}

func TestDifferentWorkIsNoDuplicate(t *testing.T) {
	onBoth(t, func(e env) {
		var log strings.Builder
		box := e.boxWith(outbox.Options{Logger: logTo(&log)})
		var got []memsqs.Message
		once := box.Once("h", func(_ context.Context, _ *sql.Tx, m memsqs.Message) error { got = append(got, m); return nil })
		runs := func(m memsqs.Message, attributes ...string) bool {
			m.ID, m.Attributes = rand.Text(), maps.Clone(m.Attributes)
			for _, name := range attributes {
				m.Attributes[name] = text(rand.Text())
			}
			before := len(got)
			require.NoError(e, once(ctx, m))
			return len(got) > before
		}
		m := memsqs.Message{Body: "x", Attributes: map[string]memsqs.Attribute{outbox.IDAttribute: text("17")}}
		require.True(e, runs(m))
		require.Equal(e, "17", got[0].Attributes[outbox.IDAttribute].StringValue)
		require.Equal(e, 3, e.count("memsqs_outbox_handled WHERE handler || ' ' || message IN ('h 17', '17\x1fh 61ce7bc7f75a835776b682db24a6caf6', "+
			"'17\x1fa2ca4cd41de47ee775aa90682ffb3bce e3b0c44298fc1c149afbf4c8996fb924')"), "users have such records")
		require.False(e, runs(m))
		require.False(e, runs(m, pubsub.DeadLetterReason, pubsub.DeadLetterReceiveCount, "traceparent", "X-B3-SpanId"))
		require.True(e, runs(m, "channel"))
		require.True(e, runs(m, "kind"))
		require.True(e, runs(memsqs.Message{Body: "y", Attributes: m.Attributes}))
		require.True(e, runs(memsqs.Message{Body: "x", GroupID: "tenant", Attributes: m.Attributes}))
		require.True(e, runs(got[0]), "the handler forwards its message")
		require.False(e, runs(got[0]))
		require.Equal(e, 3, strings.Count(log.String(), `level=DEBUG msg="outbox: skipped a duplicate"`))
		require.Equal(e, 1, strings.Count(log.String(), "level=WARN"))
	})
}

func with(attributes map[string]memsqs.Attribute, name, value string) map[string]memsqs.Attribute {
	all := map[string]memsqs.Attribute{name: text(value)}
	maps.Copy(all, attributes)
	return all
}

// A stamping wrapper hides its queue, and adds another request id at each send.
type stamping struct{ pubsub.Sender }

func (w stamping) Send(ctx context.Context, in memsqs.SendInput) (memsqs.SendResult, error) {
	in.Attributes = with(in.Attributes, "request", rand.Text())
	return w.Sender.Send(ctx, in)
}

func (w stamping) SendBatch(ctx context.Context, in []memsqs.SendInput) ([]memsqs.SendResult, error) {
	result, err := w.Send(ctx, in[0]) // the test has one row
	return []memsqs.SendResult{result}, err
}

func TestSecondSendWithOtherAttributesIsADuplicate(t *testing.T) {
	onBoth(t, func(e env) {
		resent, scheduled := newQueue(), newQueue()
		box := e.boxWith(outbox.Options{Queues: queues{"scheduled": scheduled, "q": stamping{hooked{resent, func(context.Context) error {
			if resent.Stats().Messages == 1 {
				return io.ErrUnexpectedEOF
			}
			return nil
		}}}}})
		e.send(box, e.db, "x")
		e.run(box)
		for _, host := range []string{"early", "late"} {
			in := memsqs.SendInput{Body: "x", Attributes: with(nil, "host", host)}
			require.NoError(e, box.SendAt(ctx, e.db, "scheduled", in, time.Unix(1, 0), "key"))
			e.awaitRows(0)
		}
		for _, q := range []*memsqs.Queue{resent, scheduled} {
			var effects []string
			once := e.boxWith(outbox.Options{}).Once("h", func(_ context.Context, _ *sql.Tx, m memsqs.Message) error {
				effects = append(effects, m.Attributes["channel"].StringValue)
				return nil
			})
			copies := q.Peek(10)
			require.Len(e, copies, 2)
			for _, channel := range []string{"mail", "sms", "mail"} { // follow-up jobs of each copy
				slices.Reverse(copies)
				for _, m := range copies {
					require.NoError(e, once(ctx, m.Message))
					require.NoError(e, once(ctx, memsqs.Message{Body: "notify", Attributes: with(m.Attributes, "channel", channel)}))
				}
			}
			assert.Equal(e, []string{"", "mail", "sms"}, effects)
		}
	})
}

func TestLargestMessagePassesAWrapper(t *testing.T) {
	e, q := onSQLite(t), must(memsqs.NewQueue(memsqs.Config{MaxMessageSize: 1024}))
	box := e.box(tracing{q})
	e.send(box, e.db, strings.Repeat("x", 1024-53))
	require.Equal(t, 1, e.count("memsqs_outbox WHERE size = 1024"))
	e.run(box)
	e.awaitRows(0)
}

func TestDeadLetterIsAJobOfItsSource(t *testing.T) {
	inBubble(t, func(e env) {
		dead := must(memsqs.NewQueue(memsqs.Config{Name: "dead"}))
		q := must(memsqs.NewQueue(memsqs.Config{Name: "q", DeadLetterQueue: dead, MaxReceiveCount: 1}))
		box, effects := e.box(q), 0
		once := box.Once("h", func(context.Context, *sql.Tx, memsqs.Message) error { effects++; return nil })
		e.send(box, e.db, "x")
		e.run(box)
		e.consume(q, func(ctx context.Context, m memsqs.Message) error { return cmp.Or(once(ctx, m), io.EOF) })
		e.await("the dead letter", func() bool { return dead.Stats().Messages == 1 })
		e.consume(dead, once)
		e.await("its handler", func() bool { return dead.Stats().Messages == 0 })
		require.Equal(e, 1, effects)
	})
}

func TestOnceWaitsForTheDisk(t *testing.T) {
	e := onPostgres(t)
	e.db.SetMaxOpenConns(1)
	for setting, want := range map[string]string{"off": "on", "local": "local"} {
		e.exec(`SET synchronous_commit = ` + setting)
		var log strings.Builder
		var got string
		once := e.boxWith(outbox.Options{Logger: logTo(&log)}).Once("h", func(_ context.Context, tx *sql.Tx, _ memsqs.Message) error {
			return tx.QueryRow(`SHOW synchronous_commit`).Scan(&got)
		})
		require.NoError(t, once(ctx, memsqs.Message{ID: setting}))
		require.Equal(t, want, got)
		require.Equal(t, setting == "off", strings.Contains(log.String(), "synchronous_commit"))
	}
}

func TestOnceRetentionForever(t *testing.T) {
	onBoth(t, func(e env) {
		opts, s := outbox.Options{OnceRetention: memsqs.Forever}, storedEffect{Queue: "q", Message: job("1")}
		require.True(e, s.takesEffect(e, opts))
		almostForever := memsqs.Forever - time.Hour // reaches back before 1970
		e.exec(`UPDATE memsqs_outbox_handled SET handled_at = handled_at - $1`, almostForever.Microseconds())
		e.exec(`INSERT INTO memsqs_outbox_handled VALUES ('old', '1', $1)`, time.Now().Add(-memsqs.Forever-time.Hour).UnixMicro())
		e.run(e.boxWith(opts))
		e.await("the removal", func() bool { return e.count(`memsqs_outbox_handled WHERE handler = 'old'`) == 0 })
		require.False(e, s.takesEffect(e, opts))
	})
}

func TestOnceWarnsOfAQueueThatKeepsJobsForever(t *testing.T) {
	forever := memsqs.Config{Retention: memsqs.Forever}
	for name, c := range map[string]struct {
		queue, dead memsqs.Config
		retention   time.Duration
		warnings    int
	}{
		"default retention":    {},
		"queue":                {queue: forever, warnings: 1},
		"dead-letter queue":    {dead: forever, warnings: 1},
		"records stay":         {queue: forever, retention: memsqs.Forever},
		"45 days are a choice": {queue: forever, retention: 45 * 24 * time.Hour},
	} {
		inBubble(t, func(e env) {
			c.queue.DeadLetterQueue, c.queue.MaxReceiveCount = must(memsqs.NewQueue(c.dead)), 3
			q := must(memsqs.NewQueue(c.queue))
			must(q.SendBatch(ctx, []memsqs.SendInput{message("a"), message("b")}))
			var log strings.Builder
			box := e.boxWith(outbox.Options{OnceRetention: c.retention, Logger: logTo(&log)})
			once := box.Once("h", func(context.Context, *sql.Tx, memsqs.Message) error { return nil })
			require.NoError(e, (&pubsub.Consumer{Queue: q, Handler: once}).Drain(ctx))
			require.Equal(e, c.warnings, strings.Count(log.String(), "set Options.OnceRetention"), name)
		})
	}
}
