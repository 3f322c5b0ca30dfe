package pubsub

import (
	"context"
	"maps"
	"time"
)

const (
	drainPoll = 100 * time.Millisecond // the wait time of a receive, and the time between exact counts
	countPoll = time.Second            // the time between approximate counts, which cost money
	countLag  = time.Minute            // how old the numbers of SQS can be
)

// A drainer stops a run when nothing is left. It counts the queue's messages while the run is idle:
// it has neither messages nor handlers.
//
// An approximate count of zero is not enough. A receive must also come back empty, at a time when
// all messages that the run has given back would be visible.
//
// A nil drainer never stops its run.
type drainer struct {
	count func(context.Context) (int, error)
	exact bool

	period    int // changes with each message, so that answers to earlier calls can be ignored
	counting  bool
	retry     retry
	zeroSince time.Time            // since when all counts of this period are zero; zero if not
	empty     bool                 // a receive of this period has found nothing
	returning map[string]time.Time // when messages that were given back become visible, by id
	done      bool
}

func (d *drainer) advance(r *run, now time.Time) time.Time {
	switch {
	case d == nil || r.stop.begun || len(r.leases.heap) > 0 || r.handlers.busy > 0:
	case d.seemsEmpty() && (d.exact || d.empty && len(r.receiver.unanswered) == 0 && len(d.returning) == 0):
		d.done = true
		r.stop.begin(now)
	case d.counting:
	case now.Before(d.retry.until):
		return d.retry.until
	default:
		d.counting = true
		period := d.period
		r.pool.start(func() { d.ask(r, period, now) })
	}
	return time.Time{}
}

// ask counts the messages. The state must not be locked.
func (d *drainer) ask(r *run, period int, began time.Time) {
	ctx, cancel := callContext(r.stop.calls, r.Queue, maxCallTime)
	defer cancel()
	n, err := d.count(ctx)
	now := r.lock()
	defer r.unlock()
	d.counting = false
	switch {
	case err != nil:
		r.callFailed(err, d.retry.fail(began, now, time.Time{}), now)
		return
	case !d.exact:
		d.retry = retry{until: began.Add(countPoll)}
	case period == d.period:
		d.retry = retry{until: began.Add(drainPoll)}
	}
	switch {
	case n > 0 || period != d.period:
		d.zeroSince = time.Time{}
	case d.zeroSince.IsZero():
		d.zeroSince = now
	case now.Sub(d.zeroSince) > countLag: // somebody else has removed them
		clear(d.returning)
	}
}

// seemsEmpty reports whether the latest count was zero.
func (d *drainer) seemsEmpty() bool { return d != nil && !d.zeroSince.IsZero() }

// currentPeriod returns the argument for foundNothing.
func (d *drainer) currentPeriod() int {
	if d == nil {
		return 0
	}
	return d.period
}

// foundNothing notes an empty receive that began in the given period.
func (d *drainer) foundNothing(period int, began time.Time) {
	if d != nil && period == d.period {
		d.empty = true
		maps.DeleteFunc(d.returning, func(_ string, visible time.Time) bool { return !visible.After(began) })
	}
}

// track notes that the run has got a message or given it up. The message is back at the given
// time, or never if the time is zero.
func (d *drainer) track(l *lease, back time.Time) {
	if d == nil {
		return
	}
	d.period++
	d.zeroSince, d.empty = time.Time{}, false
	switch {
	case d.exact:
		d.retry = retry{}
	case back.IsZero():
		delete(d.returning, l.ID)
	default:
		d.returning[l.ID] = back.Add(time.Second) // SQS rounds up
	}
}
