package databases

import (
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/durable"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

func TestRefusedMessageBlocksOnlyItsGroup(t *testing.T) {
	onBoth(t, func(e env) {
		q := must(memsqs.NewFIFOQueue(memsqs.Config{Name: "q.fifo", MaxMessageSize: 1024}))
		var log strings.Builder
		box := e.boxWith(outbox.Options{ // through the AWS SDK, Send cannot know the limit
			Queues: queues{"q": awssqs.NewQueue(awssqstest.ClientOf(e, q), "http://127.0.0.1/000000000000/q.fifo")},
			Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		largeA, largeB := strings.Repeat("a", 2000), strings.Repeat("b", 2000)
		tx := e.begin()
		e.send(box, tx, "a1", largeA, "a3", largeB, "b2", strings.Repeat("c", 2000))
		e.send(box, tx, slices.Repeat([]string{"c"}, 510)...) // more than a round
		e.send(box, tx, "d1")
		require.NoError(e, tx.Commit())
		stop := e.run(box)
		e.awaitRows(515)
		require.Equal(e, []string{"a1", "d1"}, bodies(q, ""))
		stats := must(box.Stats(ctx))["q"]
		require.Equal(e, outbox.Stats{Waiting: 512, Due: 512, Blocked: 512, Refused: 3, OldestDue: stats.OldestDue}, stats)
		refused := must(box.Refused(ctx, 2))
		require.Len(e, refused, 2)
		require.Equal(e, largeA, refused[0].Message.Body)
		require.Contains(e, refused[0].Reason, "1024")

		require.NoError(e, q.Configure(func(c *memsqs.Config) { c.MaxMessageSize = 4096 }))
		require.False(e, must(box.Discard(ctx, refused[0].ID+1)), "only blocked")
		require.True(e, must(box.Retry(ctx, refused[0].ID)))
		require.True(e, must(box.Discard(ctx, refused[1].ID)))
		e.awaitRows(511)
		require.Equal(e, []string{"a1", largeA, "a3"}, bodies(q, "a"))
		require.Equal(e, []string{"b2"}, bodies(q, "b"))
		stop()
		require.Equal(e, 3, strings.Count(log.String(), "level=ERROR"))
	})
}

type wrapped struct{ pubsub.Sender }

func (w wrapped) Unwrap() pubsub.Sender { return w.Sender }

func TestRowIsDeletedOnlyWhenItsMessageIsOnDisk(t *testing.T) {
	e, path := onSQLite(t), filepath.Join(t.TempDir(), "queues.db")
	store := must(durable.Open(path, durable.Options{SyncInterval: time.Hour}))
	t.Cleanup(func() { store.Close() })
	box := e.box(wrapped{must(store.Queue(memsqs.Config{Name: "q"}))})
	e.send(box, e.db, "x")
	e.run(box)
	e.awaitRows(0)
	require.Equal(t, 1, open(t, "sqlite", path).count("backlog"))
}

func TestRunDoesNotWarnOfMessagesInAFileOrOnSQS(t *testing.T) {
	e := onSQLite(t)
	store := must(durable.Open(filepath.Join(t.TempDir(), "queues.db"), durable.Options{SyncInterval: time.Hour}))
	t.Cleanup(func() { store.Close() })
	inFile, behindSDK := must(store.Queue(memsqs.Config{Name: "q"})), must(memsqs.NewQueue(memsqs.Config{Name: "q"}))
	for _, q := range []pubsub.Sender{inFile, wrapped{inFile}, awssqs.NewQueue(awssqstest.ClientOf(t, behindSDK), "q")} {
		var log strings.Builder
		box := e.boxWith(outbox.Options{Queues: queues{"q": q}, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		e.send(box, e.db, "x")
		stop := e.run(box)
		e.awaitRows(0)
		stop()
		require.Empty(t, log.String())
	}
}

// Unlike lib/pq, pgx prepares queries, so PostgreSQL keeps their plans.
func TestSuddenBacklogIsNotReadInEachRound(t *testing.T) {
	const rows = 15000
	e, q := onPostgres(t), newQueue()
	e.db.SetMaxOpenConns(1)
	box := e.box(q)
	e.exec(`VACUUM ANALYZE memsqs_outbox`)
	stop := e.run(box)
	for range 10 {
		e.send(box, e.db, "x")
		e.awaitRows(0)
	}
	e.exec(`INSERT INTO memsqs_outbox (queue, created_at, send_at, size, group_id, deduplication_id, trace_header, attributes, body)
		SELECT 'q', 1, 0, 200, '', '', '', '{}', repeat('x', 200) FROM generate_series(1, $1)`, rows)
	e.await("the backlog", func() bool { return q.Stats().Messages == 10+rows })
	e.exec(`SELECT pg_stat_force_next_flush()`)
	stop()
	var read int
	require.NoError(t, e.db.QueryRow(`SELECT seq_tup_read FROM pg_stat_user_tables WHERE relid = 'memsqs_outbox'::regclass`).Scan(&read))
	require.Less(t, read, 40*rows)
}
