package durable

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A database is the SQLite database in the file of a store. Except for read, volume and closing, only the
// goroutine that writes a batch uses it.
type database struct {
	// conn writes. Between two batches it stays in a transaction, which keeps other writers out. They
	// can only come in between one transaction and the next.
	*conn
	files   *files
	volume  volume
	noSync  bool
	closing atomic.Bool // ends the wait for another writer

	begun   time.Time         // of the transaction; zero if there is none
	version int64             // changes when another connection has written
	tables  string            // their definitions
	written map[int64]columns // the rows that this store has written to the table queues
	newWAL  bool              // the next transaction may be the first of the WAL
	space

	readMu sync.Mutex // guards reader; no other mutex is locked while this one is
	reader *conn      // nil after close
}

// openDatabase opens the database in a file, and creates or migrates its tables.
func openDatabase(path string, opts Options) (*database, error) {
	files, err := lockFiles(path)
	if err != nil {
		return nil, err
	}
	d := &database{files: files, noSync: opts.noSync, written: make(map[int64]columns)}
	d.volume = volume{files: files, backups: make(map[*os.File]int64)}
	d.walSize = cmp.Or(opts.walSize, d.volume.room().walSize())
	if err := d.open(); err != nil {
		d.close()
		return nil, err
	}
	return d, nil
}

func (d *database) open() (err error) {
	if err := d.files.checkPair(); err != nil {
		return err
	}
	if d.conn, err = connect(d.files.path, "rw"); err != nil {
		return err
	}
	format, marked, err := d.format()
	if err != nil {
		return err
	}
	// SQLite syncs what keeps the file whole. To make a commit safe, the store syncs the WAL itself.
	if err := d.set(fmt.Sprint("synchronous = ", bit(!d.noSync)), "fullfsync = 1", "checkpoint_fullfsync = 1"); err != nil {
		return err
	}
	if mode, err := d.number("PRAGMA auto_vacuum"); err != nil {
		return err
	} else if mode != 2 {
		statements := "PRAGMA auto_vacuum = 2"
		if format != 0 && mode == 0 { // restored from a dump
			statements += "; VACUUM"
		}
		if err := d.exec(statements); err != nil {
			return err
		}
	}
	// SQLite hides the errors of its own checkpoints, so commit makes them.
	if err := d.set("journal_mode = wal", "wal_autocheckpoint = 0", fmt.Sprint("journal_size_limit = ", d.walSize)); err != nil {
		return err
	}
	if err := d.exec("BEGIN IMMEDIATE"); err != nil {
		return err
	}
	if err := d.files.pin(); err != nil {
		return err
	}
	crashed := sizeOf(d.files.wal.File) > 0
	if format != schemaVersion || !marked {
		if err := d.upgrade(format); err != nil {
			return err
		}
	}
	if err := d.upgradeView(); err != nil {
		return err
	}
	// See files.checkPair. The WAL gets the old cookie, and then a new one.
	if err := d.exec(fmt.Sprint(writeHeader, "; COMMIT; BEGIN IMMEDIATE; PRAGMA schema_version = ", rand.Int32N(1<<30))); err != nil {
		return err
	}
	if d.pageSize, err = d.number("PRAGMA page_size"); err != nil {
		return err
	}
	if d.version, err = d.number("PRAGMA data_version"); err != nil {
		return err
	}
	if d.tables, err = d.definitions(); err != nil {
		return err
	}
	if d.reader, err = connect(d.files.path, "rw"); err != nil {
		return err
	}
	if err := d.set("busy_timeout = 20"); err != nil {
		return err
	}
	// After a failed sync, a part of an old WAL may only be in memory. A checkpoint writes it again.
	return cmp.Or(d.commit(crashed), d.sync())
}

// writeHeader puts the first page of the file into the WAL.
var writeHeader = fmt.Sprint("PRAGMA user_version = ", schemaVersion)

// sync makes all commits safe.
func (d *database) sync() error {
	if d.noSync {
		return nil
	}
	return d.files.wal.syncData()
}

// set changes settings, and checks them, because SQLite ignores a setting that it does not know.
func (d *database) set(settings ...string) error {
	for _, setting := range settings {
		if err := d.exec("PRAGMA " + setting); err != nil {
			return err
		}
		name, want, _ := strings.Cut(setting, " = ")
		if got, err := d.row("PRAGMA " + name); err != nil || fmt.Sprint(got...) != want {
			return cmp.Or(err, fmt.Errorf("the setting %s is %v; it must be %s", name, got, want))
		}
	}
	return nil
}

// read returns the committed rows of a query. Any goroutine can call it.
func (d *database) read(query string, args ...any) ([]columns, error) {
	return d.readInto(nil, query, args...)
}

func (d *database) readInto(earlier []columns, query string, args ...any) ([]columns, error) {
	d.readMu.Lock()
	defer d.readMu.Unlock()
	if d.reader == nil {
		return nil, os.ErrClosed
	}
	if rows, err := d.reader.rowsInto(earlier, query, args...); err == nil {
		return rows, nil
	}
	return d.reader.rows(query, args...) // one failed read need not stop the store
}

// begin makes sure that there is a transaction. It waits while another program writes.
func (d *database) begin() error {
	// If the program has read the -shm file meanwhile, the transaction has lost its lock. End it
	// with COMMIT: after ROLLBACK, SQLite would keep cached pages that another writer has changed.
	if !d.begun.IsZero() && time.Since(d.begun) > time.Millisecond {
		d.begun = time.Time{}
		if err := d.exec("COMMIT"); err != nil {
			return err
		}
	}
	for tries := 0; d.begun.IsZero(); tries++ {
		if tries > 500 && d.closing.Load() { // ten seconds
			return errors.New("another program keeps the file locked")
		}
		if err := d.tryBegin(); err != nil {
			return err
		}
	}
	if d.newWAL {
		d.newWAL = false
		return d.exec(writeHeader)
	}
	return nil
}

// tryBegin begins a transaction, unless another program writes.
func (d *database) tryBegin() error {
	if err := d.exec("BEGIN IMMEDIATE"); err == errBusy {
		return nil
	} else if err != nil {
		return err
	}
	d.begun = time.Now()
	version, err := d.number("PRAGMA data_version")
	if err != nil || version == d.version {
		return err
	}
	d.version = version
	return d.checkTables()
}

// checkTables returns an error if another program has changed something that later batches rely
// on. ANALYZE and VACUUM do not. An edit inside a message is left to its checksum.
func (d *database) checkTables() error {
	if tables, err := d.definitions(); err != nil || tables != d.tables {
		return cmp.Or(err, errors.New("another program has changed the tables"))
	}
	for id, want := range d.written {
		got, err := d.row("SELECT * FROM queues WHERE id = ?", id)
		if err != nil {
			return err
		}
		q, _ := readQueue(want)
		n, err := d.number("SELECT count(*) FROM messages WHERE queue = ?", id)
		if err != nil || n != q.messages || !reflect.DeepEqual(want, got) {
			return cmp.Or(err, fmt.Errorf("another program has changed queue %q", q.name))
		}
	}
	return nil
}

// definitions returns the SQL of the store's tables, and of triggers on them.
func (d *database) definitions() (string, error) {
	rows, err := d.rows(`SELECT sql FROM sqlite_schema WHERE type IN ('table', 'trigger')
		AND instr(?, 'CREATE TABLE ' || tbl_name || ' ') ORDER BY name`, schema)
	return fmt.Sprint(rows), err
}

// commit commits the transaction, and begins the next one. With tidy, it empties the WAL if it can.
func (d *database) commit(tidy bool) error {
	if err := d.measure(); err != nil {
		return err
	}
	d.begun = time.Time{}
	if err := d.exec("COMMIT"); err != nil {
		return err
	}
	size, err := d.files.check()
	if errors.Is(err, errMoved) {
		d.checkpoint("PASSIVE") // saves the earlier batches from a WAL that only this process still has
	}
	if err != nil {
		return err
	}
	if err := d.limitWAL(size, tidy); err != nil {
		return err
	}
	return d.tryBegin()
}

func (d *database) close() error {
	d.readMu.Lock()
	err := d.reader.close()
	d.reader = nil
	d.readMu.Unlock()
	d.files.unpin()
	defer d.files.close()
	return cmp.Or(err, d.conn.close())
}
