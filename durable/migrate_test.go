package durable

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// The process is killed, or the disk is full, at one write after the other. DURABLE_EVERY_WRITE=1
// leaves none out.
func TestInterruptedMigration(t *testing.T) {
	if path := childPath(); path != "" {
		runtime.LockOSThread() // strace counts for each thread
		if s, err := Open(path, Options{}); err == nil && s.Close() == nil {
			fmt.Println("converted")
		}
		return
	}
	need(t, "strace")
	step := trials(61, 9)
	if os.Getenv("DURABLE_EVERY_WRITE") != "" {
		step = 1
	}
	for _, fault := range []string{"signal=KILL", "error=ENOSPC"} {
		write := 1
		for out := ""; !strings.Contains(out, "converted"); write += step {
			require.Less(t, write, 500, out)
			path := crash(t, "testdata/format1/killed.db")
			out = runChild(t, path, "strace", "-f", "-o", os.DevNull, "-e", fmt.Sprintf("inject=pwrite64:%s:when=%d+", fault, write))
			checkSample(t, "testdata/format1", "killed", path, Options{})
		}
		require.Greater(t, write, 50)
	}
}

func TestMigrationKeepsDamage(t *testing.T) {
	path := crash(t, "testdata/format1/closed.db")
	execute(t, path, "UPDATE messages SET body = upper(body) WHERE body LIKE 'long%'")
	s := openStore(t, path, Options{})
	_, err := s.Queue(memsqs.Config{Name: "orders"})
	require.ErrorIs(t, err, ErrDamaged)
}

func TestMigrationKeepsViews(t *testing.T) {
	path := crash(t, "testdata/format1/killed.db")
	c, err := connect(path, "rw")
	require.NoError(t, err)
	require.NoError(t, c.exec("CREATE VIEW mine AS SELECT backlog.*, kind FROM backlog JOIN queues ON name = queue"))
	want := make(map[string][]columns)
	for _, query := range []string{"SELECT * FROM backlog", "SELECT * FROM mine ORDER BY id", "SELECT name FROM pragma_table_info('backlog')"} {
		want[query], err = c.rows(query)
		require.NoError(t, err)
	}
	require.NoError(t, c.close())
	s := openStore(t, path, Options{})
	for query, rows := range want {
		got, err := s.db.read(query)
		require.NoError(t, err)
		require.Equal(t, rows, got)
	}
}

// A count over the view does not read bodies, also in a file that has the view's first form.
func TestCountReadsNoBodies(t *testing.T) {
	s := openStore(t, crash(t, "testdata/format2/closed.db"), Options{noSync: true})
	plan, err := s.db.read("EXPLAIN QUERY PLAN SELECT queue, state, count(*), min(sent_at) FROM backlog GROUP BY queue, state")
	require.NoError(t, err)
	require.NotContains(t, fmt.Sprint(plan), "backlog", "the view is a step of its own")
}
