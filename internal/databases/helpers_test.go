package databases

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"log/slog"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

var ctx = context.Background()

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
	return open(t, "sqlite", filepath.Join(t.TempDir(), "app.db")+"?_pragma=busy_timeout(60000)&_pragma=journal_mode(wal)&_txlock=immediate")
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
	e := open(t, "pgx", u.String())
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
func (e env) run(box *outbox.Box) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { box.Run(ctx) })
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

func newQueue() *memsqs.Queue { return must(memsqs.NewQueue(memsqs.Config{})) }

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

// needsCI skips a test that needs more than Go, or builds other programs.
func needsCI(t *testing.T) {
	if os.Getenv("MEMSQS_CI") == "" || testing.Short() {
		t.Skip("needs MEMSQS_CI=1, and no -short")
	}
}

func output(t *testing.T, cmd *exec.Cmd) []byte {
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	require.NoError(t, err, "%s", out)
	return out
}

func text(s string) memsqs.Attribute { return memsqs.Attribute{DataType: "String", StringValue: s} }
