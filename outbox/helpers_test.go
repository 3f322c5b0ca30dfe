package outbox_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"io"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/lib/pq"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

var ctx = context.Background()

var quiet = slog.New(slog.DiscardHandler)

// The module internal/databases runs these tests once more with pgx.
var postgresDriver = "postgres"

// An env is a test with an empty database.
type env struct {
	*testing.T
	db             *sql.DB
	driver, source string
}

func open(t *testing.T, driver, source string) env {
	db, err := sql.Open(driver, source)
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	return env{t, db, driver, source}
}

func onSQLite(t *testing.T) env {
	return open(t, "sqlite", filepath.Join(t.TempDir(), "app.db")+"?_pragma=busy_timeout(60000)&_pragma=journal_mode(wal)&_pragma=synchronous(off)&_txlock=immediate")
}

func onPostgres(t *testing.T) env {
	server := os.Getenv("MEMSQS_POSTGRES")
	if server == "" {
		require.NotEqual(t, "1", os.Getenv("MEMSQS_CI"), "CI must run this test through .ci/postgres")
		t.Skip("needs MEMSQS_POSTGRES; use .ci/postgres")
	}
	u, err := url.Parse(server)
	require.NoError(t, err)
	schema, params := "test_"+strings.ToLower(rand.Text()), u.Query()
	params.Set("search_path", schema)
	u.RawQuery = params.Encode()
	e := open(t, postgresDriver, u.String())
	e.exec(`CREATE SCHEMA ` + schema)
	t.Cleanup(func() { e.exec(`DROP SCHEMA ` + schema + ` CASCADE`) })
	return e
}

func onBoth(t *testing.T, test func(env)) {
	t.Run("sqlite", func(t *testing.T) { test(onSQLite(t)) })
	t.Run("postgres", func(t *testing.T) { test(onPostgres(t)) })
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (e env) exec(statement string, args ...any) {
	e.Helper()
	_, err := e.db.Exec(statement, args...)
	require.NoError(e, err)
}

func (e env) count(from string) (n int) {
	e.Helper()
	require.NoError(e, e.db.QueryRow(`SELECT count(*) FROM `+from).Scan(&n))
	return n
}

func (e env) begin() *sql.Tx {
	tx := must(e.db.Begin())
	e.Cleanup(func() { tx.Rollback() })
	return tx
}

// box returns a Box for one queue with the name "q".
func (e env) box(q pubsub.Sender) *outbox.Box {
	return e.boxWith(outbox.Options{Queues: queues{"q": q}})
}

type queues = map[string]pubsub.Sender

func (e env) boxWith(opts outbox.Options) *outbox.Box {
	opts.Logger = cmp.Or(opts.Logger, slog.New(slog.NewTextHandler(e.Output(), nil)))
	box, err := outbox.New(ctx, e.db, opts)
	require.NoError(e, err)
	return box
}

// run runs a Box until the test ends, or until stop is called.
func (e env) run(box *outbox.Box) (stop func()) { return e.start(box.Run) }

func (e env) consume(q pubsub.Receiver, handler func(context.Context, memsqs.Message) error) (stop func()) {
	return e.start((&pubsub.Consumer{Queue: q, Handler: handler, Backoff: pubsub.Constant(0), Logger: quiet}).Run)
}

func (e env) start(run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	stop = func() { cancel(); running.Wait() }
	e.Cleanup(stop)
	return stop
}

// message returns a message whose group is the first letter of its body.
func message(body string) memsqs.SendInput { return memsqs.SendInput{Body: body, GroupID: body[:1]} }

func (e env) send(box *outbox.Box, tx outbox.Tx, bodies ...string) {
	e.Helper()
	for _, body := range bodies {
		require.NoError(e, box.Send(ctx, tx, "q", message(body)))
	}
}

func (e env) await(what string, done func() bool) {
	e.Helper()
	for start := time.Now(); !done(); time.Sleep(5 * time.Millisecond) {
		require.Less(e, time.Since(start), 2*time.Minute, "waiting for %s", what)
	}
}

// awaitRows waits until n rows are left.
func (e env) awaitRows(n int) {
	e.Helper()
	e.await("rows to leave", func() bool { return e.count("memsqs_outbox") == n })
}

func newQueue() *memsqs.Queue         { return must(memsqs.NewQueue(memsqs.Config{})) }
func newFIFOQueue() *memsqs.FIFOQueue { return must(memsqs.NewFIFOQueue(memsqs.Config{})) }

// bodies returns the bodies with a prefix, in the order in which they arrived.
func bodies(q memsqs.AnyQueue, prefix string) (all []string) {
	for _, m := range q.Peek(1 << 20) {
		if strings.HasPrefix(m.Body, prefix) {
			all = append(all, m.Body)
		}
	}
	return all
}

// A hooked queue calls after when it has accepted messages, and answers with that error.
type hooked struct {
	memsqs.AnyQueue
	after func(context.Context) error
}

func (q hooked) Send(ctx context.Context, in memsqs.SendInput) (memsqs.SendResult, error) {
	result, err := q.AnyQueue.Send(ctx, in)
	return result, cmp.Or(err, q.after(ctx))
}

func (q hooked) SendBatch(ctx context.Context, in []memsqs.SendInput) ([]memsqs.SendResult, error) {
	results, err := q.AnyQueue.SendBatch(ctx, in)
	return results, cmp.Or(err, q.after(ctx))
}

// inBubble runs a test on SQLite with the clock of package synctest.
func inBubble(t *testing.T, test func(env)) {
	synctest.Test(t, func(t *testing.T) {
		e := onSQLite(t)
		e.db.SetMaxOpenConns(1)
		t.Cleanup(func() {
			e.db.Close()
			synctest.Wait() // database/sql may still be opening a connection, which would create the file again
		})
		test(e)
	})
}

// awaitLock waits until a statement waits for tx on PostgreSQL.
func (e env) awaitLock(tx *sql.Tx) {
	var pid int
	require.NoError(e, tx.QueryRow(`SELECT pg_backend_pid()`).Scan(&pid))
	e.await("a lock", func() bool {
		return e.count(fmt.Sprintf(`pg_stat_activity WHERE %d = ANY (pg_blocking_pids(pid))`, pid)) > 0
	})
}

func logTo(w io.Writer) *slog.Logger {
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

func text(s string) memsqs.Attribute { return memsqs.Attribute{DataType: "String", StringValue: s} }
