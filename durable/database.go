package durable

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"sync"
	"sync/atomic"
	"time"
)

// A database is the SQLite database in a store's file. Any goroutine can use the methods read,
// readInto, readBody and files.check, and the fields volume and closing. Everything else belongs to
// the goroutine that is writing a batch.
type database struct {
	// The embedded conn is the connection for writes. It holds a transaction open between batches,
	// so that other programs cannot write, except in the moment between one transaction and the
	// next.
	*conn
	files   *files
	volume  volume
	noSync  bool
	closing atomic.Bool // Store.Close has begun, so the store limits its waits for other programs

	begun   time.Time         // when the open transaction began, or zero if there is none
	version int64             // SQLite's data_version, which changes when another connection writes
	tables  string            // the definitions of the tables when the file was opened
	written map[int64]columns // the latest row that this store has written for each queue id
	newWAL  bool              // a checkpoint has run, so the next transaction may start a new WAL
	space

	readMu sync.Mutex // guards reader; take no other lock while holding readMu
	reader *conn      // the connection for reads, or nil after close
}

// openDatabase opens the database in a file, and creates or migrates its tables.
func openDatabase(path string, opts Options) (*database, error) {
	files, err := lockFiles(path)
	if err != nil {
		return nil, err
	}
	d := &database{files: files, noSync: opts.noSync, written: make(map[int64]columns)}
	d.volume = volume{files: files, diskSpace: diskSpace, backups: make(map[*os.File]int64)}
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
	// With synchronous = 1, SQLite syncs only as much as it needs to keep the file consistent. To
	// make a commit durable, the store syncs the WAL itself.
	if err := d.set(fmt.Sprint("synchronous = ", bit(!d.noSync)), "fullfsync = 1", "checkpoint_fullfsync = 1"); err != nil {
		return err
	}
	if err := d.allowShrinking(format); err != nil {
		return err
	}
	// Turn automatic checkpoints off, because SQLite hides their errors. database.commit makes the
	// checkpoints instead.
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
	// The schema cookie is a number in the file's header, which files.checkPair uses to tell
	// whether a WAL belongs to the file. Write the current cookie to the WAL, and then give the
	// file a new, random one.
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
	// If the previous run ended with a failed sync, part of its WAL may exist only in the operating
	// system's cache. So after a crash, make a checkpoint, which writes that data again.
	return cmp.Or(d.commit(crashed), d.sync())
}

// allowShrinking sets auto_vacuum to the incremental mode, which database.shrink needs.
func (d *database) allowShrinking(format int64) error {
	mode, err := d.number("PRAGMA auto_vacuum")
	if err != nil || mode == 2 {
		return err
	}
	fromDump := format != 0 && mode == 0
	if err := d.exec("PRAGMA auto_vacuum = 2"); err != nil || !fromDump {
		return err
	}
	// A file that has tables but no auto_vacuum gets the new mode only through VACUUM, which makes a
	// temporary copy of the whole file. The copy may be too large for memory.
	if err := d.set(tempInFiles); err != nil {
		return err
	}
	if err := d.exec("VACUUM"); err != nil {
		return fmt.Errorf("rebuilding a file that was restored from a dump: %w; "+
			"make room for a copy of the file both in its own folder and in TMPDIR, which must be writable", err)
	}
	return d.set(tempInMemory)
}

// writeHeader is a statement that changes nothing, but makes SQLite write the first page of the
// file to the WAL. That page holds the schema cookie, which files.checkPair looks for.
var writeHeader = fmt.Sprint("PRAGMA user_version = ", schemaVersion)

// sync syncs the WAL, which makes all commits so far durable.
func (d *database) sync() error {
	if d.noSync {
		return nil
	}
	return d.files.wal.syncData()
}

// read runs a query that sees only committed data, and returns its rows. Any goroutine can call it.
func (d *database) read(query string, args ...any) ([]columns, error) {
	return d.readInto(nil, query, args...)
}

// readInto is like read, but reuses the memory of an earlier result.
func (d *database) readInto(earlier []columns, query string, args ...any) ([]columns, error) {
	d.readMu.Lock()
	defer d.readMu.Unlock()
	if d.reader == nil {
		return nil, os.ErrClosed
	}
	if rows, err := d.reader.rowsInto(earlier, query, args...); err == nil {
		return rows, nil
	}
	return d.reader.rows(query, args...) // try again, so that a single failed read does not stop the store
}

// begin makes sure that a transaction is open. If another program is writing, begin waits for it.
func (d *database) begin() error {
	// If the open transaction has been idle, restart it, because it may have lost its lock. The
	// lock is lost when other code in this process opens and closes the -shm file. End the
	// transaction with COMMIT, because after ROLLBACK, SQLite would keep cached pages that another
	// writer has changed.
	if !d.begun.IsZero() && time.Since(d.begun) > time.Millisecond {
		d.begun = time.Time{}
		if err := d.exec("COMMIT"); err != nil {
			return err
		}
	}
	for tries := 0; d.begun.IsZero(); tries++ {
		if tries > 500 && d.closing.Load() { // ten seconds, at a busy_timeout of 20 ms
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

// tryBegin begins a transaction. If another program is writing, it returns nil and leaves d.begun
// zero.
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

// checkTables returns an error if another program has changed something that later batches rely on:
// a table's definition, a queue's row, or the number of a queue's messages. ANALYZE and VACUUM
// change none of these. An edit inside a message is not detected here, but later by the message's
// checksum.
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

// commit commits the open transaction, and tries to begin the next one. In between, it makes a
// checkpoint if tidy is true or the WAL has grown too large.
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
		// If the WAL was deleted, only this process can still read it. Copy its batches into the
		// file, so that they are not lost. The store is failing anyway, so ignore the checkpoint's
		// error.
		d.checkpoint("PASSIVE")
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
