package outbox_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs/outbox"
)

const hangWarning = `level=WARN msg="outbox: a call to the database or a queue has outlived its timeout`

// A deadLink connects to the database of an env. Like lib/pq on a dead connection, it lets one
// statement wait without looking at the statement's context.
type deadLink struct {
	env
	hangsIn atomic.Pointer[string] // the next statement that contains this text hangs
	revived chan struct{}          // is closed to end the hang
}

func (l *deadLink) Driver() driver.Driver { return l.db.Driver() }

func (l *deadLink) Connect(context.Context) (driver.Conn, error) {
	conn, err := l.Driver().Open(l.source)
	return deadConn{conn, l}, err
}

// A deadConn hides the optional methods of its Conn, so that every statement is prepared.
type deadConn struct {
	driver.Conn
	link *deadLink
}

func (c deadConn) Prepare(statement string) (driver.Stmt, error) {
	text := c.link.hangsIn.Load()
	matches := text != nil && strings.Contains(statement, *text)
	if matches && c.link.hangsIn.CompareAndSwap(text, nil) {
		<-c.link.revived
	}
	return c.Conn.Prepare(statement)
}

// A lineCounter counts the log lines that contain a text.
type lineCounter struct {
	text  string
	count atomic.Int64
}

func (c *lineCounter) Write(line []byte) (int, error) {
	if strings.Contains(string(line), c.text) {
		c.count.Add(1)
	}
	return len(line), nil
}

func TestRunWarnsOfADriverThatHangs(t *testing.T) {
	for step, text := range map[string]string{
		"poll":    "AS queues",
		"round":   "AS list",
		"release": "DELETE FROM memsqs_outbox_leases",
		"series":  "SELECT created_at, send_at",
	} {
		t.Run(step, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				link := &deadLink{env: onSQLite(t), revived: make(chan struct{})}
				e := link.env
				e.box(newQueue()) // creates the tables, because a prepared script may run only its first statement
				e.db = sql.OpenDB(link)
				t.Cleanup(func() { e.db.Close() })
				q := newQueue()
				warnings := &lineCounter{text: hangWarning}
				box := e.boxWith(outbox.Options{Queues: queues{"q": q}, PollInterval: 5 * time.Second, Logger: logTo(warnings)})
				require.NoError(t, box.Repeat(ctx, "s", "q", message("x"), every(time.Minute)))
				e.run(box)
				time.Sleep(190 * time.Second)
				require.Zero(t, warnings.count.Load(), "the database is healthy")

				link.hangsIn.Store(&text)
				time.Sleep(3 * time.Minute)
				warned := warnings.count.Load()
				close(link.revived)
				require.EqualValues(t, 1, warned)

				before := q.Stats().Messages
				time.Sleep(3 * time.Minute)
				require.Greater(t, q.Stats().Messages, before, "Run continues when the call returns")
				require.EqualValues(t, 1, warnings.count.Load())
			})
		})
	}
}

func TestCallThatEndsAtItsTimeoutIsNoHang(t *testing.T) {
	inBubble(t, func(e env) {
		var log strings.Builder
		box := e.boxWith(outbox.Options{Queues: queues{"q": newQueue()}, Logger: logTo(&log)})
		tx := e.begin() // takes the only connection
		stop := e.run(box)
		time.Sleep(5 * time.Minute)
		stop()
		require.NoError(e, tx.Rollback())
		require.Contains(e, log.String(), "context deadline exceeded")
		require.NotContains(e, log.String(), hangWarning)
	})
}
