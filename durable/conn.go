package durable

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"modernc.org/libc"
	sqlite3 "modernc.org/sqlite/lib"
)

// A conn is a connection to an SQLite database. Only one goroutine may use it at a time.
//
// It calls SQLite's C API, because database/sql hides errno. SQLite reports a read that fails with
// EIO as SQLITE_CORRUPT, so only errno distinguishes a failing disk from a damaged file.
type conn struct {
	tls        *libc.TLS
	db         uintptr              // the sqlite3 handle, or 0 after close
	statements map[string]statement // the prepared statements, by their SQL text
}

// A statement is a prepared SQL statement. If a text has several, it is the first of them.
type statement struct {
	handle uintptr
	rest   string // the text after that statement
}

// connect opens an existing file. The mode is "ro" for read-only, or "rw".
func connect(path, mode string) (*conn, error) {
	name, err := libc.CString(fileURL(path, mode))
	if err != nil {
		return nil, err
	}
	c := &conn{tls: libc.NewTLS(), statements: make(map[string]statement)}
	const flags = sqlite3.SQLITE_OPEN_READWRITE | sqlite3.SQLITE_OPEN_URI | sqlite3.SQLITE_OPEN_NOMUTEX
	out := c.tls.Alloc(8)
	code := sqlite3.Xsqlite3_open_v2(c.tls, name, out, flags, 0)
	c.db = libc.AtomicLoadPUintptr(out)
	c.tls.Free(8)
	libc.Xfree(c.tls, name)
	if err := c.check(code); err != nil {
		c.close()
		return nil, err
	}
	sqlite3.Xsqlite3_busy_timeout(c.tls, c.db, 10_000)
	// Enable the query planner stability guarantee. Without it, SQLite recompiles some statements
	// for each new value of their parameters.
	sqlite3.Xsqlite3_db_config(c.tls, c.db, sqlite3.SQLITE_DBCONFIG_ENABLE_QPSG, libc.VaList(c.tls.Alloc(16), int32(1), uintptr(0)))
	c.tls.Free(16)
	if err := c.set(tempInMemory); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// These settings tell SQLite where to keep temporary data, such as the journal with which it can
// undo a large statement. Every connection keeps that data in memory, because a container may have
// no writable folder for temporary files.
const (
	tempInFiles  = "temp_store = 1"
	tempInMemory = "temp_store = 2"
)

func fileURL(path, mode string) string {
	path = filepath.ToSlash(path)
	if !strings.HasPrefix(path, "/") {
		path = "/" + path // a Windows path such as C:/queues.db
	}
	return (&url.URL{Scheme: "file", Path: path, RawQuery: "mode=" + mode}).String()
}

// close closes c, and rolls back any open transaction. c can be nil.
func (c *conn) close() error {
	if c == nil || c.db == 0 {
		return nil
	}
	defer func() {
		c.db = 0
		c.tls.Close()
	}()
	for _, s := range c.statements {
		sqlite3.Xsqlite3_finalize(c.tls, s.handle)
	}
	return c.check(sqlite3.Xsqlite3_close(c.tls, c.db))
}

// prepare prepares the first statement in text. It caches the result, because SQLite takes longer
// to parse a statement than to execute it.
func (c *conn) prepare(text string) (statement, error) {
	s, ok := c.statements[text]
	if ok {
		return s, nil
	}
	p, err := libc.CString(text)
	if err != nil {
		return s, err
	}
	defer libc.Xfree(c.tls, p)
	out := c.tls.Alloc(16)
	defer c.tls.Free(16)
	if err := c.check(sqlite3.Xsqlite3_prepare_v3(c.tls, c.db, p, -1, sqlite3.SQLITE_PREPARE_PERSISTENT, out, out+8)); err != nil {
		return s, err
	}
	s = statement{libc.AtomicLoadPUintptr(out), strings.TrimSpace(text[libc.AtomicLoadPUintptr(out+8)-p:])}
	c.statements[text] = s
	return s, nil
}

// rows executes one or more statements, and returns the rows of the last one.
func (c *conn) rows(statements string, args ...any) ([]columns, error) {
	return c.rowsInto(nil, statements, args...)
}

// rowsInto is like rows, but overwrites an earlier result, which the caller passes as its first
// argument. Reusing that memory makes a large queue open faster.
func (c *conn) rowsInto(all []columns, statements string, args ...any) (_ []columns, err error) {
	if c.db == 0 {
		return nil, os.ErrClosed
	}
	for s := (statement{rest: statements}); s.rest != "" && err == nil; {
		libc.AtomicStorePInt32(libc.X__errno_location(c.tls), 0)
		if s, err = c.prepare(s.rest); err == nil {
			all, err = c.run(s.handle, args, all[:0])
		}
	}
	return all, err
}

// run binds args to the prepared statement s, executes it, and appends its rows to the given slice.
func (c *conn) run(s uintptr, args []any, all []columns) ([]columns, error) {
	defer sqlite3.Xsqlite3_clear_bindings(c.tls, s)
	defer sqlite3.Xsqlite3_reset(c.tls, s)
	for i, arg := range args[:sqlite3.Xsqlite3_bind_parameter_count(c.tls, s)] {
		if err := c.check(c.bind(s, int32(i+1), arg)); err != nil {
			return nil, err
		}
	}
	for {
		if code := sqlite3.Xsqlite3_step(c.tls, s); code == sqlite3.SQLITE_DONE {
			return all, nil
		} else if code != sqlite3.SQLITE_ROW {
			return nil, c.check(code)
		}
		all = slices.Grow(all, 1)[:len(all)+1]
		row := &all[len(all)-1]
		n := int(sqlite3.Xsqlite3_column_count(c.tls, s))
		*row = slices.Grow((*row)[:0], n)[:n]
		for i := range n {
			(*row)[i] = c.value(sqlite3.Xsqlite3_column_value(c.tls, s, int32(i)))
		}
	}
}

func (c *conn) value(v uintptr) any {
	switch sqlite3.Xsqlite3_value_type(c.tls, v) {
	case sqlite3.SQLITE_INTEGER:
		return sqlite3.Xsqlite3_value_int64(c.tls, v)
	case sqlite3.SQLITE_FLOAT:
		return sqlite3.Xsqlite3_value_double(c.tls, v)
	case sqlite3.SQLITE_NULL:
		return nil
	}
	return string(libc.GoBytes(sqlite3.Xsqlite3_value_blob(c.tls, v), int(sqlite3.Xsqlite3_value_bytes(c.tls, v))))
}

func (c *conn) bind(s uintptr, i int32, arg any) (code int32) {
	switch arg := arg.(type) {
	case nil:
		return sqlite3.SQLITE_OK
	case int64:
		return sqlite3.Xsqlite3_bind_int64(c.tls, s, i, arg)
	case float64:
		return sqlite3.Xsqlite3_bind_double(c.tls, s, i, arg)
	case string:
		const transient = ^uintptr(0) // SQLITE_TRANSIENT, which makes SQLite copy the text
		p := c.tls.Alloc(len(arg) + 1)
		defer c.tls.Free(len(arg) + 1)
		copy(libc.GoBytes(p, len(arg)), arg)
		return sqlite3.Xsqlite3_bind_text(c.tls, s, i, p, int32(len(arg)), transient)
	}
	return sqlite3.SQLITE_MISMATCH
}

// exec executes one or more statements.
func (c *conn) exec(statements string, args ...any) error {
	_, err := c.rows(statements, args...)
	return err
}

// set executes PRAGMAs of the form "name = value". It reads each value back, because SQLite
// silently ignores a setting that it does not know.
func (c *conn) set(settings ...string) error {
	for _, setting := range settings {
		if err := c.exec("PRAGMA " + setting); err != nil {
			return err
		}
		name, want, _ := strings.Cut(setting, " = ")
		if got, err := c.row("PRAGMA " + name); err != nil || fmt.Sprint(got...) != want {
			return cmp.Or(err, fmt.Errorf("the setting %s is %v; it must be %s", name, got, want))
		}
	}
	return nil
}

// execContext is like exec, but interrupts the statements when ctx is done. Use it for slow
// statements.
func (c *conn) execContext(ctx context.Context, statements string, args ...any) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	finished := make(chan struct{})
	idle := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(idle)
		c.interruptUntil(finished)
	})
	err := c.exec(statements, args...)
	close(finished)
	if stop() {
		return err
	}
	<-idle // the interrupts must have stopped before the caller can close c
	return ctx.Err()
}

// interruptUntil makes the running statement fail. It repeats the interrupt until finished is
// closed, because SQLite ignores an interrupt that comes before the statement starts. Any goroutine
// can call it.
func (c *conn) interruptUntil(finished <-chan struct{}) {
	tls := libc.NewTLS()
	defer tls.Close()
	for {
		sqlite3.Xsqlite3_interrupt(tls, c.db)
		select {
		case <-finished:
			return
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// The method change is like exec, but also returns how many rows the last statement changed.
func (c *conn) change(statements string, args ...any) (int64, error) {
	if err := c.exec(statements, args...); err != nil {
		return 0, err
	}
	return sqlite3.Xsqlite3_changes64(c.tls, c.db), nil
}

// row returns the first row of a query, or nil.
func (c *conn) row(query string, args ...any) (columns, error) {
	rows, err := c.rows(query, args...)
	if len(rows) == 0 {
		return nil, err
	}
	return rows[0], err
}

// number returns the result of a query that has one row with one number.
func (c *conn) number(query string, args ...any) (int64, error) {
	row, err := c.row(query, args...)
	return row.number(), err
}

var (
	errBusy = errors.New("database is locked")
	// errMalformed means that the content of the file is damaged, although no read has failed.
	errMalformed = errors.New("database disk image is malformed")
)

// check converts an SQLite result code to an error, or to nil for SQLITE_OK.
func (c *conn) check(code int32) error {
	errno := syscall.Errno(libc.AtomicLoadPInt32(libc.X__errno_location(c.tls)))
	// ENOENT is no sign of a failing disk, because SQLite also looks for files that need not exist.
	systemFailed := errno != 0 && errno != syscall.ENOENT
	switch {
	case code == sqlite3.SQLITE_OK:
		return nil
	case code == sqlite3.SQLITE_BUSY:
		return errBusy
	case systemFailed && (code == sqlite3.SQLITE_CORRUPT || code == sqlite3.SQLITE_IOERR):
		return fmt.Errorf("disk I/O error: %w", errno)
	case code == sqlite3.SQLITE_CORRUPT:
		return errMalformed
	}
	return fmt.Errorf("%s (%d)", libc.GoString(sqlite3.Xsqlite3_errmsg(c.tls, c.db)), code)
}
