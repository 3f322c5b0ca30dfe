package pubsub

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/memsqs/memsqs"
)

// A caller makes the calls of one kind for the messages that wait for them. After a failure, it
// pauses, but never for so long that a lease ends without another try.
type caller struct {
	run  *run
	size int // the most messages of a call

	// call makes a call for some messages and applies the answer. It unlocks the state in between.
	// It returns an error if the caller should pause.
	call func(batch []*lease, began instant) (trouble error)

	task func() // next; a method value would allocate for each call

	queue    []*lease
	running  int // calls under way
	starting int // those of them that have not taken their messages yet
	retry    retry
}

func (c *caller) init(r *run, size int, call func([]*lease, instant) error) {
	*c = caller{run: r, size: size, call: call, task: c.next}
}

func (c *caller) advance(now instant) instant {
	for {
		// A message does not wait until a call is full. But while one call is under way, only full
		// calls are added.
		switch n := len(c.queue) - c.starting*c.size; {
		case n <= 0, c.running > 0 && (n < c.size || c.retry.failures > 0 || c.running >= c.run.maxCalls()):
			return 0
		case now < c.retry.until:
			// New messages and a stop can shorten the pause.
			c.retry.hurry(earliest(c.queue[len(c.queue)-1].deadline, c.run.stop.deadline()))
			if now < c.retry.until {
				return c.retry.until
			}
		}
		c.running++
		c.starting++
		c.run.pool.start(c.task)
	}
}

// next makes the next call. The state must not be locked.
func (c *caller) next() {
	r := c.run
	began := r.lock()
	c.starting--
	batch := make([]*lease, 0, min(c.size, len(c.queue)))
	n := 0
	for ; n < len(c.queue) && len(batch) < c.size; n++ {
		if l := c.queue[n]; l.state != over {
			batch = append(batch, l)
		}
	}
	c.queue = slices.Delete(c.queue, 0, n)
	if len(batch) > 0 {
		if trouble := c.call(batch, began); trouble != nil {
			now := r.now
			r.callFailed(trouble, c.retry.fail(began, now, c.deadline(nil, now)), now)
		} else {
			c.retry = retry{}
		}
	}
	c.running--
	r.unlock()
}

// deadline returns when the first lease ends, of those in the queue and in batch.
func (c *caller) deadline(batch []*lease, now instant) instant {
	end := c.run.stop.deadline()
	for _, leases := range [...][]*lease{batch, c.queue} {
		for _, l := range leases {
			if l.state != over && l.deadline > now {
				end = earliest(end, l.deadline)
			}
		}
	}
	return end
}

// callTime returns how long a call can take, so that a lease leaves time for a second try.
func (r *run) callTime() time.Duration { return min(max(r.leases.length/3, minCallTime), maxCallTime) }

// callFailed reports a failed call. If the queue refuses such calls, it ends the run.
func (r *run) callFailed(err error, pause time.Duration, now instant) {
	if isClosed(r.Queue, err) || isRefusal(err) {
		r.stop.abort(err, now)
	} else {
		r.reportQueueError(slog.LevelWarn, "the queue has failed", err, pause)
	}
}

// errTryAgain is the error of a message if a call has failed for a reason that has nothing to do
// with the message.
var errTryAgain = errors.New("pubsub: try again")

// callBatch calls the queue with some entries, and returns an error for each. If some of them are
// errTryAgain, trouble is the reason. If the queue refuses the whole batch, callBatch makes a call
// for each entry. The state must not be locked.
func callBatch[E any](r *run, limit time.Duration, entries []E, f func(context.Context, []E) error) (errs [maxBatchEntries]error, trouble error) {
	send := func(from, to int) (refused bool) {
		ctx, cancel := callContext(r.stop.calls, r.Queue, limit)
		defer cancel()
		err := f(ctx, entries[from:to])
		batch, partly := errors.AsType[*memsqs.BatchError](err)
		for i := from; i < to; i++ {
			errs[i] = err
			if partly {
				errs[i] = batch.Failed[i-from]
			}
			if errs[i] != nil && (!isRefusal(errs[i]) || isClosed(r.Queue, errs[i])) {
				trouble, errs[i] = errs[i], errTryAgain
			}
		}
		return err != nil && !partly && trouble == nil
	}
	if n := len(entries); n > 0 && send(0, n) && n > 1 {
		for i := range n {
			send(i, i+1)
		}
	}
	return errs, trouble
}

// A retry says when the next call of one kind can be made.
type retry struct {
	failures int // in a row
	failedAt instant
	until    instant
}

const minPause = 100 * time.Millisecond

var queueBackoff = Exponential(2*minPause, 20*time.Second)

// fail notes that a call has failed, and returns the pause. Concurrent calls that fail together
// count as one. See hurry for the deadline.
func (r *retry) fail(began, now, deadline instant) time.Duration {
	if began >= r.until || now >= r.until {
		r.failures++
		r.failedAt, r.until = now, now.add(queueBackoff(r.failures))
	}
	r.hurry(deadline)
	return max(r.until.sub(now), 1) // zero would tell the hook that Run ends
}

// hurry shortens the pause to a quarter of the time until a deadline, unless that has passed.
func (r *retry) hurry(deadline instant) {
	if r.failures > 0 && deadline > r.failedAt {
		r.until = earliest(r.until, r.failedAt.add(max(deadline.sub(r.failedAt)/4, minPause)))
	}
}
