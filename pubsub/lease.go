package pubsub

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/memsqs/memsqs"
)

// A lease is a received message. Until the deadline, no other receiver can get it.
//
// The method next has all deadlines of a message. Call schedule or enter after changing a field.
type lease struct {
	*memsqs.Message
	run *run
	attempt

	received instant
	deadline instant
	limit    instant       // the latest possible deadline
	length   time.Duration // the visibility timeout of the receive or the latest renewal
	outlook  *outlook      // nil until it is needed
	failure  *failure      // nil until the attempt has failed

	due   instant // of the next event
	index int     // in leases.list
	event event

	state      state
	changing   bool // waits for a change of its visibility timeout, or for the answer
	settling   bool // the answer to a call decides about the message, even after the deadline
	inspecting bool // the outlook has been asked for
	urgent     bool // must get its handler now, in spite of a pause, the Rate or a Batch
}

type state uint8

const (
	waiting    state = iota // for the end of a pause, or for the Rate
	collecting              // waits in a Batch
	blocked                 // waits for a handler that still has the message or its group
	handling
	failed // the policy decides what follows
	deadLettering
	deleting
	releasing
	over // deleted, released or lost
)

// An event is something that time does to a lease.
type event uint8

const (
	timeOut   event = iota // the HandlerTimeout is over
	interrupt              // the Grace is over
	inspect                // other events need the outlook
	hurry                  // the message cannot wait for its handler any longer
	giveUp                 // the last attempt has not ended, and the lease is about to
	renew
	expire
)

// newLease returns the lease of a message that has just arrived, at wall on the queue's clock. The
// state need not be locked.
func (r *run) newLease(m *memsqs.Message, c *receiveCall, now instant, wall time.Time) *lease {
	l := &lease{Message: m, run: r, received: now, length: c.timeout}
	l.attempt.init(l)
	// The lease began during the receive. InvisibleUntil says when, unless wall is wrong.
	hidden := min(max(m.InvisibleUntil.Sub(wall), c.timeout-now.sub(c.began)), c.timeout)
	l.deadline = now.add(hidden)
	l.limit = l.deadline.add(r.leases.longest - c.timeout - min(c.began.sub(c.first), attemptMemory))
	return l
}

// begin adds a new lease to its run.
func (l *lease) begin() {
	r := l.run
	r.leases.add(l)
	l.schedule()
	r.drain.track(l, 0)
	r.handlers.waiting = append(r.handlers.waiting, l)
	if r.stop.err != nil {
		l.lose(r.stop.err)
	}
}

// next returns the next event and its time, which is zero if there is none.
func (l *lease) next() (due instant, next event) {
	at := func(t instant, e event) {
		if t != 0 && (due == 0 || t < due) {
			due, next = t, e
		}
	}
	stop := &l.run.stop
	if stop.begun && !l.urgent && (l.state == waiting || l.hurried != nil) { // it can be in several batches
		at(stop.began, hurry)
	}
	switch l.state {
	case waiting, collecting:
		switch {
		case l.urgent || stop.begun:
		case l.outlook != nil:
			// Leave the handler its time before the lease or the message ends.
			end := earliest(l.limit, l.outlook.expires)
			at(end.add(-min(end.sub(l.received)/2, max(l.run.HandlerTimeout, 10*time.Minute))), hurry)
		case !l.inspecting:
			at(l.received.add(time.Second), inspect)
		}
	case blocked, handling:
		end := l.deadline
		if !l.overdue {
			end = l.limit
			at(l.timeoutAt, timeOut)
		}
		if stop.begun && l.state == handling && l.ctx.Err() == nil {
			at(max(stop.graceEnd, l.lateEnd), interrupt)
		}
		switch margin := min(l.length/3, minCallTime); {
		case l.outlook != nil && l.outlook.last:
			at(end.add(-margin), giveUp)
		case !l.inspecting:
			at(end.add(-margin-lookupTime), inspect)
		}
	}
	at(l.renewAt(), renew)
	if !l.settling {
		at(l.deadline, expire)
	}
	return due, next
}

// renewAt returns when to renew the lease: after a third of it. Zero means not at all.
func (l *lease) renewAt() instant {
	if l.changing || l.abandoned() {
		return 0
	}
	return l.deadline.add(-l.length * 2 / 3)
}

// abandoned reports whether the run lets the lease end.
func (l *lease) abandoned() bool {
	return l.overdue && (l.state == handling || l.state == blocked) || l.deadline >= l.limit
}

var (
	errExpired  = errors.New("its visibility timeout has ended")
	errNoReturn = errors.New("a handler has not returned in time")
)

// fire makes the next event happen.
func (l *lease) fire(now instant) {
	r := l.run
	switch l.event {
	case timeOut:
		l.overdue = true
		if l.state == handling {
			l.parent.expire()
		}
	case interrupt:
		l.cancel(ErrStopped)
	case inspect:
		r.policy.inspect(l)
	case hurry:
		l.urgent = true
		if l.hurried != nil {
			close(l.hurried)
		}
	case giveUp:
		err := fmt.Errorf("%w: %w", ErrLeaseLost, errNoReturn)
		l.cancel(err)
		r.handlers.lastEnd = now
		r.policy.fail(l, &failure{err: errNoReturn})
	case renew:
		for _, other := range r.leases.list { // leases that are due soon share the call
			if at := other.renewAt(); at != 0 && at.sub(now) <= other.length/6 {
				other.changeLater()
			}
		}
	case expire:
		l.lose(errExpired)
	}
	l.schedule()
}

func (l *lease) enter(s state) {
	l.state = s
	l.schedule()
}

// schedule finds the next event.
func (l *lease) schedule() {
	if l.state != over {
		l.due, l.event = l.next()
		l.run.leases.due = earliest(l.run.leases.due, l.due)
	}
}

// end removes the lease from its run. The message is back in the queue at the given time, or never
// if the time is zero.
func (l *lease) end(back instant) {
	l.state = over
	l.run.leases.remove(l)
	l.run.drain.track(l, back)
}

// lose gives up a message that another receiver may have.
func (l *lease) lose(why error) {
	r := l.run
	ranOut := r.now >= l.deadline
	if ranOut && !l.abandoned() && l.state != releasing && l.length < 10*time.Second {
		// The timeout may be too short for a queue that answers so slowly.
		r.leases.length = max(r.leases.length, min(2*l.length, r.leases.longest))
	}
	level := slog.LevelWarn
	if l.state == deadLettering {
		level = slog.LevelError
	}
	back := l.deadline
	if l.state == releasing && why == errExpired { // nobody knows whether the release has taken effect
		back = r.now.add(max(l.length, l.failure.after))
	}
	l.end(back)
	err := fmt.Errorf("%w: %w", ErrLeaseLost, why)
	l.cancel(err)
	r.report(func() {
		r.log(level, "lease lost", l, "error", err)
		if r.Hooks.LeaseLost != nil {
			r.Hooks.LeaseLost(*l.Message, err)
		}
	})
}

// leases has the leases of a run that are not over.
type leases struct {
	list    []*lease
	due     instant       // no event is earlier
	length  time.Duration // the visibility timeout for receives and renewals
	longest time.Duration // how long a message can be hidden after its receive; never changes
}

func (s *leases) init(c *Consumer) {
	s.longest = min(cmp.Or(c.MaxVisibility, maxVisibility), maxVisibility-10*time.Second) // calls take time
	s.length = cmp.Or(c.VisibilityTimeout, min(30*time.Second, s.longest))
}

func (s *leases) add(l *lease) {
	l.index, s.list = len(s.list), append(s.list, l)
}

func (s *leases) remove(l *lease) {
	n := len(s.list) - 1
	last := s.list[n]
	s.list[l.index], last.index = last, l.index
	s.list[n], s.list = nil, s.list[:n]
}

// loseAll gives up all messages.
func (s *leases) loseAll(why error) {
	for len(s.list) > 0 {
		s.list[0].lose(why)
	}
}

// advance fires the events that are due. Most leases end before their first event, so a look at
// all of them now and then costs less than a heap.
func (s *leases) advance(now instant) instant {
	for s.due != 0 && s.due <= now {
		s.due = 0
		for _, l := range slices.Backward(s.list) { // fire can remove l
			if l.due != 0 && l.due <= now {
				l.fire(now)
			} else {
				s.due = earliest(s.due, l.due)
			}
		}
	}
	return s.due
}
