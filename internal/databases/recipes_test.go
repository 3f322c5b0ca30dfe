package databases

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
	_ "time/tzdata"

	"github.com/golang-migrate/migrate/v4"
	_ "github.com/golang-migrate/migrate/v4/database/pgx/v5"
	_ "github.com/golang-migrate/migrate/v4/database/sqlite"
	"github.com/golang-migrate/migrate/v4/source/iofs"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/pressly/goose/v3"
	"github.com/robfig/cron/v3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/outbox"
)

// The tests beside the package use lib/pq, which adds no further modules to those of users.
func TestPackageWithPgx(t *testing.T) {
	needsCI(t)
	overlay := filepath.Join(t.TempDir(), "overlay.json")
	require.NoError(t, os.WriteFile(overlay, []byte(`{"Replace": {"../../outbox/pgx_test.go": "testdata/pgx_test.go"}}`), 0o666))
	out := output(t, exec.Command("go", "test", "-v", "-short", "-vet=off", "-skip=/sqlite", "-overlay", overlay, "../../outbox"))
	require.Contains(t, string(out), "the driver is pgx")
}

// checkTransactions checks that messages and keys follow the transactions of a library.
func (e env) checkTransactions(transact func(func(outbox.Tx) error) error) {
	q := newQueue()
	box := e.box(q)
	for i, result := range []error{nil, nil, io.EOF} {
		require.Equal(e, result, transact(func(tx outbox.Tx) error {
			assert.Equal(e, i > 0, must(box.Cancel(ctx, tx, "k")))
			return cmp.Or(box.SendAt(ctx, tx, "q", message(fmt.Sprint(i)), time.Time{}, "k"), result)
		}))
	}
	e.run(box)
	e.awaitRows(0)
	require.Equal(e, []string{"1"}, bodies(q, ""))
}

type pgxTx struct{ pgx.Tx }

func (tx pgxTx) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	tag, err := tx.Exec(ctx, query, args...)
	return driver.RowsAffected(tag.RowsAffected()), err
}

func TestPgxTransactions(t *testing.T) {
	for _, mode := range []string{"cache_statement", "exec", "simple_protocol"} {
		e := onPostgres(t)
		pool := must(pgxpool.New(ctx, e.source+"&default_query_exec_mode="+mode))
		t.Cleanup(pool.Close)
		e.db = stdlib.OpenDBFromPool(pool)
		e.checkTransactions(func(f func(outbox.Tx) error) error {
			return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return f(pgxTx{tx}) })
		})
	}
}

func TestGORMTransactions(t *testing.T) {
	for _, prepare := range []bool{false, true} {
		e := onPostgres(t)
		orm := must(gorm.Open(postgres.New(postgres.Config{Conn: e.db}), &gorm.Config{PrepareStmt: prepare}))
		e.checkTransactions(func(f func(outbox.Tx) error) error {
			return orm.Transaction(func(tx *gorm.DB) error { return f(tx.Statement.ConnPool) })
		})
	}
}

func (e env) checkTables(namespace string) {
	q := newQueue()
	box := e.boxWith(outbox.Options{Queues: queues{"q": q}, ManualMigration: true, Namespace: namespace})
	require.NoError(e, box.SendAt(ctx, e.db, "q", message("x"), time.Time{}, "k"))
	e.run(box)
	e.await("the message", func() bool { return q.Stats().Messages == 1 })
}

func TestGoose(t *testing.T) {
	onBoth(t, func(e env) {
		name := path.Base(e.Name())
		script := "-- +goose Up\n" + string(must(fs.ReadFile(outbox.Schema(), name+"/1_outbox.up.sql")))
		dialect := map[string]goose.Dialect{"sqlite": goose.DialectSQLite3, "postgres": goose.DialectPostgres}[name]
		must(must(goose.NewProvider(dialect, e.db, fstest.MapFS{
			"00017_outbox.sql": {Data: []byte(script)},
			"00018_mail.sql":   {Data: []byte(strings.ReplaceAll(script, "memsqs_outbox", "mail_memsqs_outbox"))},
		})).Up(ctx))
		e.checkTables("")
		e.checkTables("mail")
	})
}

func TestGolangMigrate(t *testing.T) {
	onBoth(t, func(e env) {
		address := "sqlite://" + e.source
		if e.driver == "pgx" {
			address = "pgx5" + e.source[strings.Index(e.source, ":"):]
		}
		files := must(iofs.New(outbox.Schema(), path.Base(e.Name())))
		m := must(migrate.NewWithSourceInstance("iofs", files, address+"&x-migrations-table=outbox_migrations"))
		defer m.Close()
		require.NoError(e, m.Up())
		e.checkTables("")
	})
}

func TestCronSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, q := onSQLite(t), newQueue()
		e.db.SetMaxOpenConns(1)
		box := e.boxWith(outbox.Options{Queues: queues{"q": q}, PollInterval: time.Hour})
		time.Sleep(time.Until(time.Date(2000, 3, 25, 0, 0, 0, 0, time.UTC))) // a day before summer time
		require.NoError(t, box.Repeat(ctx, "report", "q", message("x"), must(cron.ParseStandard("CRON_TZ=Europe/Berlin 0 4 * * *")).Next))
		e.run(box)
		time.Sleep(48 * time.Hour)
		var got []string
		for _, m := range q.Peek(10) {
			got = append(got, m.Attributes[outbox.DueAttribute].StringValue)
		}
		require.Equal(t, []string{"2000-03-25T03:00:00Z", "2000-03-26T02:00:00Z"}, got)
	})
}

// The guide warns of these times.
func TestCronSkipsAndRepeatsTimesOfDaylightSaving(t *testing.T) {
	next := must(cron.ParseStandard("CRON_TZ=Europe/Berlin 30 2 * * *")).Next
	assert.Equal(t, 27, next(time.Date(2000, 3, 25, 12, 0, 0, 0, time.UTC)).Day(), "none on the 26th")
	first := next(time.Date(2000, 10, 28, 12, 0, 0, 0, time.UTC))
	assert.Equal(t, time.Hour, next(first).Sub(first))
}

// Without a version, a new module gets the old driver that the tests of package outbox require.
func TestGuideNamesADriverWithoutTheBugOfTheWAL(t *testing.T) {
	used := regexp.MustCompile(`modernc.org/sqlite (v\S+)`).FindSubmatch(must(os.ReadFile("go.mod")))[1]
	for _, file := range []string{"../../docs/outbox.md", "../../outbox/doc.go"} {
		assert.Contains(t, string(must(os.ReadFile(file))), "go get modernc.org/sqlite@"+string(used), file)
	}
	var text string
	require.NoError(t, onSQLite(t).db.QueryRow(`SELECT sqlite_version()`).Scan(&text))
	version := make([]int, 3)
	must(fmt.Sscanf(text, "%d.%d.%d", &version[0], &version[1], &version[2]))
	assert.GreaterOrEqual(t, slices.Compare(version, []int{3, 51, 3}), 0, text)
}

// The guide's DELETE removes the chosen jobs while Run is running. It harms no series, no FIFO group
// and no other namespace, even if it gets the ids of a series and of a refused row.
func TestGuideDeletesScheduledJobs(t *testing.T) {
	guide := regexp.MustCompile("(?s)```sql\n(.*?)```").FindAllStringSubmatch(string(must(os.ReadFile("../../docs/outbox.md"))), -1)
	find, remove := strings.TrimSuffix(guide[0][1], ";\n"), guide[1][1]
	job := func(name string) memsqs.SendInput {
		return memsqs.SendInput{Body: name + ` for "you@example.com"`, GroupID: "g"}
	}
	onBoth(t, func(e env) {
		q := must(memsqs.NewFIFOQueue(memsqs.Config{}))
		box := e.boxWith(outbox.Options{Queues: queues{"jobs": q}})
		other := e.boxWith(outbox.Options{Queues: queues{"jobs": newQueue()}, Namespace: "mail"})
		later := time.Now().Add(time.Hour)
		for _, b := range []*outbox.Box{box, other} {
			require.NoError(e, b.Send(ctx, e.db, "jobs", job(strings.Repeat("refused ", 200))))
			require.NoError(e, b.Send(ctx, e.db, "jobs", job("blocked")))
			require.NoError(e, b.Send(ctx, e.db, "jobs", memsqs.SendInput{Body: "kept", GroupID: "g"}))
			require.NoError(e, b.SendAt(ctx, e.db, "jobs", job("reminder"), later, "17"))
		}
		report := job("report")
		report.GroupID = "report"
		require.NoError(e, box.Repeat(ctx, "report", "jobs", report, func(t time.Time) time.Time { return t.Add(100 * time.Millisecond) }))
		require.NoError(e, q.Configure(func(c *memsqs.Config) { c.MaxMessageSize = 1024 }))
		e.run(box)
		e.await("a blocked group", func() bool { return e.count("memsqs_outbox WHERE state = 'blocked'") == 2 })

		var ids string
		require.NoError(e, e.db.QueryRow(`SELECT string_agg(CAST(id AS TEXT), ', ') FROM (SELECT id FROM (`+find+`) AS found
			WHERE body NOT LIKE 'report%' UNION SELECT id FROM memsqs_outbox WHERE queue = 'series:report') AS chosen`).Scan(&ids))
		require.Len(e, strings.Split(ids, ","), 4)
		deleted := must(e.db.Exec(strings.Replace(remove, "17, 23", ids, 1)))
		require.EqualValues(e, 2, must(deleted.RowsAffected()), "the blocked job and the reminder")
		require.Equal(e, 4, e.count("mail_memsqs_outbox"))
		require.False(e, must(box.Cancel(ctx, e.db, "17")))

		reports := len(bodies(q, "report"))
		require.True(e, must(box.Discard(ctx, must(box.Refused(ctx, 10))[0].ID)))
		e.await("the group and the series", func() bool { return len(bodies(q, "kept")) == 1 && len(bodies(q, "report")) > reports+1 })
		require.Empty(e, bodies(q, "blocked"))
	})
}

// docs/operations.md gives this advice for a renamed queue.
func TestOldNameCanLeadToTheNewQueue(t *testing.T) {
	onBoth(t, func(e env) {
		e.send(e.box(newQueue()), e.db, "old")
		renamed := must(memsqs.NewQueue(memsqs.Config{Name: "renamed"}))
		box := e.boxWith(outbox.Options{Queues: queues{"q": renamed, "renamed": renamed}})
		require.NoError(e, box.Send(ctx, e.db, "renamed", message("new")))
		e.run(box)
		e.awaitRows(0)
		require.ElementsMatch(e, []string{"old", "new"}, bodies(renamed, ""))
	})
}
