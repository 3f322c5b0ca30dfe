package durable

import (
	"context"
	"database/sql"
	"errors"
	"net/url"
	"path/filepath"
	"strings"

	"modernc.org/sqlite"
)

// A conn is a connection to an SQLite database. One goroutine can use it at a time.
type conn struct {
	*sql.Conn
	db         *sql.DB
	statements map[string]*sql.Stmt
}

// connect opens a file that exists. The mode is "ro" or "rw".
func connect(path, mode string) (*conn, error) {
	path = filepath.ToSlash(path)
	if !strings.HasPrefix(path, "/") {
		path = "/" + path // C:/queues.db
	}
	name := url.URL{Scheme: "file", Path: path, RawQuery: "_pragma=busy_timeout(10000)&mode=" + mode}
	db, err := sql.Open("sqlite", name.String())
	if err != nil {
		return nil, err
	}
	c, err := db.Conn(context.Background())
	if err != nil {
		db.Close()
		return nil, err
	}
	return &conn{c, db, make(map[string]*sql.Stmt)}, nil
}

// close closes c, which can be nil, and rolls its transaction back.
func (c *conn) close() error {
	if c == nil {
		return nil
	}
	c.exec("ROLLBACK")
	c.Close()
	return c.db.Close()
}

// prepare returns a prepared statement. SQLite needs more time to read a statement than to execute it.
func (c *conn) prepare(statement string) (*sql.Stmt, error) {
	if s := c.statements[statement]; s != nil {
		return s, nil
	}
	s, err := c.PrepareContext(context.Background(), statement)
	if err == nil {
		c.statements[statement] = s
	}
	return s, err
}

// change executes a statement and returns how many rows it has changed.
func (c *conn) change(statement string, args ...any) (int64, error) {
	s, err := c.prepare(statement)
	if err != nil {
		return 0, err
	}
	result, err := s.Exec(args...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

// exec executes one or more statements.
func (c *conn) exec(statements string, args ...any) error {
	_, err := c.change(statements, args...)
	return err
}

// rows returns all rows of a query.
func (c *conn) rows(query string, args ...any) (all []columns, err error) {
	s, err := c.prepare(query)
	if err != nil {
		return nil, err
	}
	rows, err := s.Query(args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	names, _ := rows.Columns()
	pointers := make([]any, len(names))
	for rows.Next() {
		row := make(columns, len(names))
		for i := range row {
			pointers[i] = &row[i]
		}
		if err := rows.Scan(pointers...); err != nil {
			return nil, err
		}
		all = append(all, row)
	}
	return all, rows.Err()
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

// hasCode reports whether err is an error of SQLite with the given primary code.
func hasCode(err error, code int) bool {
	e, ok := errors.AsType[*sqlite.Error](err)
	return ok && e.Code()&0xff == code
}
