package durable

import (
	"cmp"
	"fmt"
	"time"
)

const (
	freePages  = 1024 // this many free pages may stay in the file for new messages
	movePages  = 8192 // the most pages that one transaction may move to shrink the file
	stepPages  = 128  // the most pages that one step of an incremental vacuum cuts off
	stepBodies = 256  // the most bodies of purged messages that one step deletes

	tidyAfter   = time.Second           // the delay before shrinking, in case a burst needs the space again
	tidyPause   = 10 * time.Millisecond // the shortest pause between two steps, to let other batches run
	tidyAtClose = 2 * time.Second       // how long Close shrinks the file; the next start does the rest
)

// The type space holds the state that a database needs to shrink its file and its WAL.
type space struct {
	pageSize  int64
	walSize   int64 // the size at which the WAL is copied into the file and starts over
	blockedAt int64 // the size of the WAL when a reader last blocked a checkpoint, or 0
	malformed bool  // a transaction has found a damaged page in the file
	largeWAL  bool  // the WAL is more than twice walSize, and should be truncated

	// sparse means that the file is worth shrinking: it still holds bodies of purged messages, or
	// it has many free pages.
	sparse bool

	shrinking bool          // database.shrink has begun, and has more steps to do
	lastStep  time.Duration // how long the latest call of database.shrink took
}

// measure counts the used and the free pages, and decides whether the file should shrink. Shrinking
// has to move the used pages at the end of the file. So while a backlog is being drained, the file
// shrinks only once three quarters of it are free, unless the disk is nearly full.
func (d *database) measure() error {
	purged, err1 := d.number("SELECT EXISTS (SELECT * FROM purged_bodies)")
	free, err2 := d.number("PRAGMA freelist_count")
	all, err3 := d.number("PRAGMA page_count")
	d.volume.size.Store(all * d.pageSize)
	d.volume.unused.Store(free * d.pageSize)
	r := d.volume.room()
	mostlyFree := free > freePages && free > all/4*3
	diskNeedsPages := r.free < 2*r.reserve && free*d.pageSize > r.reserve/4
	d.sparse = purged != 0 || !d.malformed && (mostlyFree || diskNeedsPages)
	return cmp.Or(err1, err2, err3)
}

const nextPurged = " WHERE id IN (SELECT id FROM purged_bodies ORDER BY id LIMIT ?1)"

// shrink does one short step towards a smaller file: it deletes some purged bodies, or cuts free
// pages off the end of the file.
func (d *database) shrink() error {
	if !d.sparse && !d.shrinking {
		return nil
	}
	most := d.volume.room().stepRows()
	bodies := min(most, stepBodies)
	pages := min(most, stepPages)
	defer func(start time.Time) { d.lastStep = time.Since(start) }(time.Now())
	deleted, err := d.change("DELETE FROM bodies"+nextPurged+"; DELETE FROM purged_bodies"+nextPurged, bodies)
	d.shrinking = deleted == bodies
	if err != nil || d.shrinking {
		return err
	}
	free, err1 := d.number("PRAGMA freelist_count")
	all, err2 := d.number("PRAGMA page_count")
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	tooManyMoves := min(free, all-free) > min(most, movePages)
	tooLargeForWAL := free*d.pageSize > most*rowInWAL
	if free <= pages || tooManyMoves || tooLargeForWAL {
		d.shrinking = free > pages
		return d.exec(fmt.Sprintf("PRAGMA incremental_vacuum(%d)", pages))
	}
	// Cut off all free pages at once. An incremental vacuum would take half a minute for a
	// gigabyte, because it searches the whole free list for each page that it cuts off. In
	// auto_vacuum mode 1, a commit cuts them all off in one pass. That commit may write every free
	// page to the WAL, so the checks above make sure that the disk has room.
	if err := d.exec("PRAGMA auto_vacuum = 1; COMMIT"); err != nil {
		return err
	}
	d.begun = time.Time{}
	if err := d.begin(); err != nil {
		return err
	}
	return d.exec("PRAGMA auto_vacuum = 2")
}

// skipShrink runs after database.shrink has failed on a damaged page. It removes the next ids from
// the table "purged_bodies" without deleting their bodies, so the space of those bodies stays in
// use.
func (d *database) skipShrink() error {
	skipped, err := d.change("PRAGMA auto_vacuum = 2; DELETE FROM purged_bodies"+nextPurged, int64(stepBodies))
	d.shrinking = skipped > 0
	return err
}

// limitWAL makes a checkpoint if tidy is true or the WAL has grown too large.
//
// The parameter size is the size of the WAL file, which serves as a measure of the data in the WAL.
// This works because SQLite truncates the file to walSize whenever the WAL starts over, so a larger
// file is entirely in use.
func (d *database) limitWAL(size int64, tidy bool) error {
	if size < d.blockedAt {
		d.blockedAt = 0
	}
	d.largeWAL = size > 2*d.walSize
	// While a reader uses the WAL, the WAL cannot start over, and keeps growing. If the disk has no
	// room for that, wait until the reader has finished.
	for d.volume.room().short() && !d.closing.Load() {
		d.readMu.Lock()
		complete, err := d.checkpoint("RESTART")
		d.readMu.Unlock()
		if err != nil {
			return err
		} else if complete {
			break
		}
	}
	if !tidy && size <= max(d.walSize, d.blockedAt+d.walSize/4) {
		return nil
	}
	// The store's own reads of bodies can follow each other without a gap, and so block every
	// checkpoint. If the WAL has grown very large, hold those reads back.
	if size > 4*d.walSize {
		d.readMu.Lock()
		defer d.readMu.Unlock()
	}
	complete, err := d.checkpoint("PASSIVE")
	if complete && tidy && d.largeWAL {
		complete, err = d.checkpoint("TRUNCATE")
		d.largeWAL = !complete
	}
	d.blockedAt = size * bit(!complete)
	return err
}

// checkpoint copies the WAL into the file as far as readers allow, and reports whether it has
// copied everything.
func (d *database) checkpoint(mode string) (complete bool, err error) {
	result, err := d.row("PRAGMA wal_checkpoint(" + mode + ")")
	if err != nil {
		return false, fmt.Errorf("the checkpoint failed: %w", err)
	}
	d.newWAL = true
	busy := result.number()
	frames := result.number()
	copied := result.number()
	return busy == 0 && copied == frames, nil
}

// tidyLater sets a timer if the file or its WAL can shrink, so that even an idle store gives space
// back. s.mu must be held, and no batch may be running.
func (s *Store) tidyLater() {
	d := s.db
	s.untidy = d.sparse || d.shrinking
	s.stepRows = d.volume.room().stepRows()
	needed := s.untidy || d.largeWAL || d.blockedAt != 0
	if !needed || s.stopTidy != nil || s.closed || s.failure != nil {
		return
	}
	wait := tidyAfter
	if d.shrinking {
		wait = max(tidyPause, 3*d.lastStep)
	}
	s.stopTidy = afterFunc(wait, func() {
		if s.lockOpen() == nil {
			s.stopTidy = nil
			s.next.tidy = true
			s.mu.Unlock()
			s.flush()
		}
	})
}

// tidyNow is part of Close. It writes the last batch, spends up to tidyAtClose on shrinking the
// file, and makes a checkpoint.
func (s *Store) tidyNow() error {
	for start, first := time.Now(), true; ; first = false {
		s.mu.Lock()
		more := first || s.untidy && time.Since(start) < tidyAtClose
		s.next.tidy = more
		s.mu.Unlock()
		if err := s.flush(); err != nil || !more {
			return err
		}
	}
}
