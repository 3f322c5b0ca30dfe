package databases

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// startServer runs .ci/postgres. The server stops without a checkpoint when crash is called.
func startServer(t *testing.T, primary string, flags ...string) (server env, crash func()) {
	cmd := exec.Command("../../.ci/postgres", append(flags, "sh", "-c", `echo "$MEMSQS_POSTGRES"; cat`)...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "MEMSQS_POSTGRES="+primary), os.Stderr
	in, out := must(cmd.StdinPipe()), must(cmd.StdoutPipe())
	require.NoError(t, cmd.Start())
	crash = sync.OnceFunc(func() { in.Close(); cmd.Wait() })
	t.Cleanup(crash)
	var source string
	must(fmt.Fscanln(out, &source))
	return open(t, "pgx", source), crash
}

func TestFailoverUnderLoadLosesNoJob(t *testing.T) {
	needsCI(t)
	primary, crash := startServer(t, "")
	standby, _ := startServer(t, primary.source, "-standby")
	both := must(url.Parse(primary.source + "&target_session_attrs=read-write&connect_timeout=5"))
	both.Host += "," + must(url.Parse(standby.source)).Host
	e, q := open(t, "pgx", both.String()), newQueue()
	e.db.SetMaxIdleConns(10)
	e.exec(`CREATE TABLE committed (job TEXT)`)

	var hold, held, finish atomic.Bool
	box := e.box(hooked{q, func(context.Context) error {
		for ; hold.Load() && t.Context().Err() == nil; time.Sleep(time.Millisecond) {
			held.Store(true)
		}
		return nil
	}})
	e.run(box)
	var writers sync.WaitGroup
	stopWriters := func() { finish.Store(true); writers.Wait() }
	defer stopWriters()
	for i := range 4 {
		writers.Go(func() {
			for ; !finish.Load(); time.Sleep(5 * time.Millisecond) {
				tx, err := e.db.Begin()
				if err != nil {
					continue
				}
				job := rand.Text()
				_, err = tx.Exec(`INSERT INTO committed VALUES ($1)`, job)
				if err == nil && box.SendAt(ctx, tx, "q", message(job), time.Time{}, strings.Repeat(job, i%2)) == nil {
					tx.Commit()
				}
				tx.Rollback()
			}
		})
	}
	e.await("replication", func() bool {
		return standby.count(`pg_tables WHERE tablename = 'committed'`) > 0 && standby.count("committed") > 100
	})

	// The standby falls behind. The relay has rows in hand until the new primary has reused their ids.
	standby.exec(`ALTER SYSTEM SET primary_conninfo = ''`)
	standby.exec(`SELECT pg_reload_conf()`)
	e.await("a lag", func() bool {
		return standby.count("pg_stat_wal_receiver") == 0 && q.Stats().Messages > standby.count("committed")+200
	})
	hold.Store(true)
	e.await("a send", held.Load)
	before := primary.count("committed")
	crash()
	standby.exec(`SELECT pg_promote()`)
	e.await("reused ids", func() bool { return standby.count("committed") > before+100 })
	hold.Store(false)
	stopWriters()
	standby.awaitRows(0)

	var lost int
	require.NoError(t, standby.db.QueryRow(`SELECT count(*) FROM committed WHERE job <> ALL ($1)`, bodies(q, "")).Scan(&lost))
	require.Zero(t, lost)
	t.Logf("the new primary has committed %d jobs", standby.count("committed"))
}

// A machine that has lost power refuses no connection; it just never answers.
func TestURLOfTheGuidePassesASilentHost(t *testing.T) {
	t.Parallel()
	promoted := onPostgres(t)
	silent := must(net.Listen("tcp", "127.0.0.1:0"))
	defer silent.Close()
	advice := regexp.MustCompile("`(target_session_attrs=[^`]*)`").FindSubmatch(must(os.ReadFile("../../docs/outbox.md")))[1]
	both := must(url.Parse(promoted.source + "&" + string(advice)))
	both.Host = silent.Addr().String() + "," + both.Host
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	require.NoError(t, open(t, "pgx", both.String()).db.PingContext(ctx))
}
