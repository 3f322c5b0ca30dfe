package outbox_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/outbox"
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
