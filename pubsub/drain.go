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
	zeroSince instant            // since when all counts of this period are zero; zero if not
	empty     bool               // a receive of this period has found nothing
	returning map[string]instant // when messages that were given back become visible, by id
	done      bool
}

func (d *drainer) advance(r *run, now instant) instant {
	switch {
	case d == nil || r.stop.begun || len(r.leases.list) > 0 || r.handlers.busy > 0:
	case d.nothingLeft() && r.receiver.asked == 0: // a last message must not meet a stop
		d.done = true
		r.stop.begin(now)
	case d.counting:
	case now < d.retry.until:
		return d.retry.until
	default:
		d.counting = true
		period := d.period
		r.pool.start(func() { d.ask(r, period, now) })
	}
	return 0
}

// ask counts the messages. The state must not be locked.
func (d *drainer) ask(r *run, period int, began instant) {
	ctx, cancel := callContext(r.stop.calls, r.Queue, maxCallTime)
	defer cancel()
	n, err := d.count(ctx)
	now := r.lock()
	defer r.unlock()
	d.counting = false
	switch {
	case err != nil:
		r.callFailed(err, d.retry.fail(began, now, 0), now)
		return
	case !d.exact:
		d.retry = retry{until: began.add(countPoll)}
	case period == d.period:
		d.retry = retry{until: began.add(drainPoll)}
	}
	switch {
	case n > 0 || period != d.period:
		d.zeroSince = 0
	case d.zeroSince == 0:
		d.zeroSince = now
	case now.sub(d.zeroSince) > countLag: // somebody else has removed them
		clear(d.returning)
	}
}

// seemsEmpty reports whether the latest count was zero.
func (d *drainer) seemsEmpty() bool { return d != nil && d.zeroSince != 0 }

// nothingLeft reports whether the run only waits for its receives to end.
func (d *drainer) nothingLeft() bool {
	return d.seemsEmpty() && (d.exact || d.empty && len(d.returning) == 0)
}

// currentPeriod returns the argument for foundNothing.
func (d *drainer) currentPeriod() int {
	if d == nil {
		return 0
	}
	return d.period
}

// foundNothing notes an empty receive that began in the given period.
func (d *drainer) foundNothing(period int, began instant) {
	if d != nil && period == d.period {
		d.empty = true
		maps.DeleteFunc(d.returning, func(_ string, visible instant) bool { return visible <= began })
	}
}

// track notes that the run has got a message or given it up. The message is back at the given
// time, or never if the time is zero.
func (d *drainer) track(l *lease, back instant) {
	if d == nil {
		return
	}
	d.period++
	d.zeroSince, d.empty = 0, false
	switch {
	case d.exact:
		d.retry = retry{}
	case back == 0:
		delete(d.returning, l.ID)
	default:
		d.returning[l.ID] = back.add(time.Second) // SQS rounds up
	}
}
