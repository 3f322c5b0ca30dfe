package outbox

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/memsqs/memsqs"
)

// DueAttribute has the time for which a message of [Box.Repeat] was planned, in RFC 3339.
const DueAttribute = "outbox-due"

// A series has one row, whose queue and key are both "series:" and its name. No relay has that
// queue. The column send_at is the next time, and created_at is the time that it was computed from.
type series struct {
	key, queue string
	in         memsqs.SendInput
	next       func(time.Time) time.Time
	look       atomic.Int64         // when Run reads the row again
	planned    atomic.Pointer[step] // the last plan of this process
}

// A step is the row of a series.
type step struct{ from, due int64 }

// isAhead reports whether a clock that was ahead has stored s. A small lead is left alone: it costs
// at most one time, and starting anew would repeat a time that has been sent.
func (s step) isAhead(now int64) bool {
	return s.from-now > max(s.due-s.from, time.Minute.Microseconds())
}

// Repeat sends a message again and again. The function next returns the first time after the given
// one, or the zero time to end the series. The method Next of a cron library fits. Next runs
// inside a transaction, so it must not use the database.
//
// Call Repeat at each start of each process that calls [Box.Run]. All calls with one name mean one
// series, so each time has one message. Run advances the series, whatever handlers do. After an
// outage, it sends only the first message that it has missed.
//
// A later call can change the queue, the message and the times. Each process counts from the last
// time with its own next. So during a deploy both schedules apply, and then only the new one. A
// series also recovers from a clock that was far ahead; the times that were sent early come again.
// Repeat cannot tell that from a start with a clock that is behind, so such a start can add a run
// to the series.
//
// To end a series, call [Box.Cancel] with the key "series:" and its name. [Box.Stats] lists the
// series under that key.
//
// Next must count from its argument. If it uses time.Now, each restart postpones the message, and
// Repeat logs a warning. Avoid local times that daylight saving skips or repeats, such as 02:30 in
// Berlin: a cron library can leave out that day, or return both times.
//
// The message can have eight attributes, because it also gets [DueAttribute], and no DeduplicationID.
// For a FIFO queue, set in.GroupID.
func (b *Box) Repeat(ctx context.Context, name, queue string, in memsqs.SendInput, next func(time.Time) time.Time) error {
	key := "series:" + name
	switch err := cmp.Or(checkName("the name of a series", name), checkName("the key", key)); {
	case err != nil:
		return err
	case b.opts.Queues[key] != nil:
		return invalid("a queue has the name %q; choose another name for the series", key)
	case next == nil:
		return invalid("the function next of series %q is nil", name)
	case in.DeduplicationID != "":
		return invalid("series %q has a DeduplicationID; leave it empty, so that each message gets its own", name)
	}
	in.Attributes = maps.Clone(in.Attributes)
	s, now := &series{key: key, queue: queue, in: in, next: next}, time.Now().UnixMicro()
	if _, err := b.prepare(ctx, queue, s.message(now), time.Time{}, ""); err != nil {
		return err
	}
	first, err := s.after(now)
	if err != nil {
		return err
	}
	if s.ignoresArgument(first) {
		b.opts.Logger.Warn("outbox: the function next of a series ignores its argument, so each restart postpones the series; count from the argument, not from time.Now", "key", key)
	}
	var planned step
	err = transact(ctx, b.db, b.dialect.readCommitted, func(tx *sql.Tx) error {
		err := tx.QueryRowContext(ctx, b.translate(insertRow+` VALUES ($1, $2, $3, $1, `+noMessage+`)`+onKeyConflict+`
			WHERE m.queue = $1 RETURNING created_at, send_at`), s.key, now, first).Scan(&planned.from, &planned.due)
		if err == sql.ErrNoRows {
			return fmt.Errorf("a message has the key %q; choose another name", s.key)
		}
		if err != nil || 0 < planned.due && planned.due <= now { // a missed time stays
			return err
		}
		if planned.isAhead(now) {
			planned.from = now
		}
		planned, err = b.plan(ctx, tx, s, planned.from, now)
		return err
	})
	if err != nil {
		return wrap("repeat", err)
	}
	s.planned.Store(&planned)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.series[s.key] = s
	b.repeated.notify()
	return nil
}

// after returns the first time after t, or 0 if there is none.
func (s *series) after(t int64) (int64, error) {
	from := time.UnixMicro(t)
	switch next := s.next(from); {
	case next.IsZero():
		return 0, nil
	case !next.After(from) || next.Year() > 9999:
		return 0, invalid("next of %q returns %v for %v; it must be later, and before the year 10000", s.key, next, from)
	default:
		return roundUp(next), nil
	}
}

// ignoresArgument asks next for a time well after the first, and reports whether it goes back.
func (s *series) ignoresArgument(first int64) bool {
	if first == 0 {
		return false
	}
	later := time.UnixMicro(first).Add(time.Hour)
	next := s.next(later)
	return !next.IsZero() && next.Before(later)
}

// ownStep returns the stored step as this process would have planned it. It asks next only once for
// each step, because next may add a random delay. If next has no time, the stored one stays.
func (s *series) ownStep(stored step) step {
	if own := s.planned.Load(); own.from == stored.from && own.due != 0 {
		return *own
	}
	due, _ := s.after(stored.from) // plan reports an error when the stored time has come
	own := step{stored.from, cmp.Or(due, stored.due)}
	s.planned.Store(&own)
	return own
}

func (s *series) message(due int64) memsqs.SendInput {
	return withAttribute(s.in, DueAttribute, time.UnixMicro(due).UTC().Format(time.RFC3339Nano))
}

// plan stores the next time of a series. It counts on from the last time if it can, so an interval
// neither drifts nor starts anew with each process.
func (b *Box) plan(ctx context.Context, tx Tx, s *series, from, now int64) (step, error) {
	due, err := s.after(from)
	if due <= now {
		from = max(from, now)
		due, err = s.after(from)
	}
	switch {
	case err != nil:
	case due == 0:
		_, err = b.exec(ctx, tx, `DELETE FROM memsqs_outbox`+withKey, s.key)
	default:
		_, err = b.exec(ctx, tx, `UPDATE memsqs_outbox SET created_at = $2, send_at = $3`+withKey, s.key, from, due)
	}
	return step{from, due}, err
}

// runSeries advances each series in time, until ctx is done.
func (b *Box) runSeries(ctx context.Context) {
	for ctx.Err() == nil {
		b.mu.Lock()
		all := slices.Collect(maps.Values(b.series))
		b.mu.Unlock()
		// The wall clock can jump, and another process can change a series.
		latest := time.Now().Add(max(time.Minute, b.opts.PollInterval)).UnixMicro()
		wake := latest
		for _, s := range all {
			look := s.look.Load()
			clockWentBack := look > latest
			if look <= time.Now().UnixMicro() || clockWentBack {
				due, err := b.advance(ctx, s)
				if err != nil && ctx.Err() == nil {
					b.opts.Logger.Warn("outbox: cannot advance a series now", "key", s.key, "error", err)
					due = time.Now().Add(maxBackoff).UnixMicro()
				}
				s.look.Store(min(due, latest))
			}
			wake = min(wake, s.look.Load())
		}
		wait(ctx, b.repeated, time.Until(time.UnixMicro(wake)))
	}
}

// advance stores the message of a series if it is due, and corrects a time from another schedule
// or from a wrong clock. It returns when to look again.
func (b *Box) advance(ctx context.Context, s *series) (look int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	var stored step
	err = b.db.QueryRowContext(ctx, b.translate(`SELECT created_at, send_at FROM memsqs_outbox`+withKey+` AND queue = $1`), s.key).Scan(&stored.from, &stored.due)
	if err == sql.ErrNoRows {
		return math.MaxInt64, nil
	}
	if err != nil {
		return 0, err
	}
	own, now := s.ownStep(stored), time.Now().UnixMicro()
	switch {
	case stored.isAhead(now):
		b.opts.Logger.Warn("outbox: a series was planned by a clock that was ahead; it starts anew", "key", s.key, "planned_at", time.UnixMicro(stored.from))
		return now, b.replan(ctx, s, stored, now, nil)
	case own.due <= now:
		in, err := b.prepare(ctx, s.queue, s.message(own.due), time.UnixMicro(own.due), s.key)
		if err != nil {
			return 0, err
		}
		return now, b.replan(ctx, s, stored, own.due, &in)
	case own != stored: // for Stats, and for a process that starts after this time
		_, err = b.exec(ctx, b.db, `UPDATE memsqs_outbox SET send_at = $3`+withKey+` AND created_at = $2`, s.key, own.from, own.due)
	}
	return own.due, err
}

// replan replaces the stored step by one that counts from the given time, and stores the message
// if there is one. It does nothing if another process was faster.
func (b *Box) replan(ctx context.Context, s *series, stored step, from int64, in *memsqs.SendInput) error {
	planned := *s.planned.Load()
	err := transact(ctx, b.db, b.dialect.readCommitted, func(tx *sql.Tx) error {
		n, err := b.exec(ctx, tx, `UPDATE memsqs_outbox SET taken = FALSE`+withKey+` AND created_at = $2`, s.key, stored.from)
		if n == 0 {
			return err
		}
		planned, err = b.plan(ctx, tx, s, from, time.Now().UnixMicro())
		if err != nil || in == nil {
			return err
		}
		return b.store(ctx, tx, s.queue, time.Time{}, "", *in)
	})
	if err == nil {
		s.planned.Store(&planned)
	}
	return err
}
