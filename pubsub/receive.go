package pubsub

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/memsqs/memsqs"
)

// A receiver decides when to receive, and how much. Each receive of a message counts towards its
// MaxReceiveCount. So the receiver asks only for messages that handlers can take at once, and does
// not leave a receive that the queue may still answer, except at a stop.
type receiver struct {
	run    *run
	fifo   bool
	direct bool         // see isDirect
	clock  memsqs.Clock // of a queue in process, or nil
	ctx    context.Context
	cancel context.CancelFunc

	running    int            // calls under way
	most       int            // of running; grows while the queue has messages
	size       int            // the most messages of a receive; see collect
	unanswered []*receiveCall // failed calls to a FIFO queue, to be repeated
	asked      int            // messages that running and unanswered calls ask for
	lastBegan  instant
	retry      retry
	refused    bool // the queue has refused the latest new attempt id
}

// A receiveCall is a receive, with its repetitions.
type receiveCall struct {
	most      int           // how many messages it asks for
	timeout   time.Duration // the visibility timeout
	attemptID string
	first     instant       // when it first began
	patience  time.Duration // how long an answer can take after the wait time

	ctx      context.Context
	began    instant
	wait     time.Duration
	callWait time.Duration // of the current call in collect
	repeated bool
	waited   bool // for a message that was sent after its start
	period   int  // of the drainer
}

const (
	// quick is how long a receive can take that needs neither the network nor a disk.
	quick = 100 * time.Microsecond

	// attemptMemory is how long SQS remembers an attempt id (rule 14.1).
	attemptMemory = 5 * time.Minute

	// maxUnsettled bounds the memory for failed messages while a queue is slow or down.
	maxUnsettled = 1000
)

func (v *receiver) init(r *run) {
	// The size is 1 until a message shows that the queue is not FIFO.
	*v = receiver{run: r, fifo: isFIFO(r.Queue), direct: isDirect(r.Queue), most: 1, size: 1}
	if q, ok := r.Queue.(memsqs.AnyQueue); ok {
		v.clock = q.Config().Clock
	}
	v.ctx, v.cancel = context.WithCancel(r.stop.calls)
}

func (v *receiver) advance(now instant) (next instant) {
	r := v.run
	switch {
	case r.stop.begun:
		next = r.stop.began.add(answerTime)
		if len(v.unanswered) == 0 {
			next = earliest(next, v.lastBegan.add(answerTime))
		}
		if isInProcess(r.Queue) && len(v.unanswered) == 0 || r.stop.err != nil || now >= next {
			v.cancel()
			for _, c := range v.unanswered {
				v.asked -= c.most
			}
			v.unanswered = nil
			return 0
		}
	case (r.throttle.paused(now) || r.drain.nothingLeft()) && isInProcess(r.Queue):
		// SQS would go on with a cancelled poll. There, the poll's messages wait for their handlers.
		v.cancel()
	}
	for {
		c, at := v.next(now)
		if c == nil {
			return earliest(next, at)
		}
		r.pool.start(func() {
			for c := c; c != nil; c = v.receive(c) {
			}
		})
	}
}

// next returns the receive to make now, and counts it as running. If there is none, it returns
// when to ask again.
func (v *receiver) next(now instant) (*receiveCall, instant) {
	r := v.run
	var c *receiveCall
	switch {
	case now < v.retry.until:
		return nil, v.retry.until
	case r.stop.begun && (len(v.unanswered) == 0 || v.ctx.Err() != nil):
		return nil, 0
	case len(v.unanswered) > 0:
		c, v.unanswered = v.unanswered[0], v.unanswered[1:]
		c.repeated, c.wait = true, 0
	default:
		n, more := v.room(now)
		if n <= 0 {
			return nil, more
		}
		c = &receiveCall{most: n, timeout: r.leases.length, wait: v.waitTime(), first: now, patience: maxCallTime}
		if v.fifo && !v.direct {
			c.attemptID = rand.Text()
			c.patience = min(max(c.timeout/6, minCallTime), maxCallTime) // leave time for a repetition
		}
		v.asked += n
	}
	if v.ctx.Err() != nil { // after a pause
		v.ctx, v.cancel = context.WithCancel(r.stop.calls)
	}
	c.ctx, c.began, c.period = v.ctx, now, r.drain.currentPeriod()
	if c.repeated && isInProcess(r.Queue) {
		c.ctx = r.stop.calls // it does not wait, so a pause need not cancel it
	}
	v.running++
	v.lastBegan = now
	return c, 0
}

// room returns how many messages a new receive can ask for, and when time alone changes that.
func (v *receiver) room(now instant) (n int, more instant) {
	r, h := v.run, &v.run.handlers
	n = min(v.size, h.most-h.busy-len(h.waiting)-v.asked)
	switch {
	case n <= 0, r.drain.nothingLeft(),
		v.running > 0 && (n < v.size || v.running >= v.most),
		len(r.deletes.queue) > h.most, // do not receive what cannot be deleted
		r.policy.running+len(r.deadLetters.queue) > maxUnsettled:
		return 0, 0
	}
	allowed, more := r.throttle.allowance(r.Rate, now)
	if r.Rate.Messages > 0 {
		for _, run := range r.runs {
			allowed -= run.receiver.asked + min(len(run.handlers.waiting), run.handlers.most-run.handlers.busy)
		}
	}
	if v.running == 0 && r.drain.seemsEmpty() { // only a receive can confirm it
		allowed = max(allowed, 1)
	}
	return min(n, allowed), more
}

func (v *receiver) waitTime() time.Duration {
	r := v.run
	// If the queue has another clock, the lease counts from the start of the wait.
	wait := min(cmp.Or(r.WaitTime, maxWaitTime), r.leases.length*2/3)
	switch {
	case r.drain != nil && !isInProcess(r.Queue):
		return min(wait, drainPoll)
	case v.running > 0:
		return min(wait, time.Second) // so that an empty queue soon has only one receive
	}
	return wait
}

// receive makes a receive and passes its messages on. It returns the receive to make next, or nil.
// The state must not be locked.
func (v *receiver) receive(c *receiveCall) *receiveCall {
	r := v.run
	got, err := v.collect(c, make([]*lease, 0, maxBatchEntries))

	now := r.lock()
	defer r.unlock()
	v.running--
	v.asked -= c.most
	switch {
	case r.stop.finished:
		return nil
	case len(got) > 0:
		v.retry, v.refused = retry{}, false
		v.adapt(c, got[0])
	case c.ctx.Err() != nil:
	case err != nil:
		v.most = 1
		v.failed(c, err, now)
	default:
		v.most = max(v.most/2, 1)
		v.retry, v.refused = retry{until: c.began.add(min(c.wait, time.Second))}, false // it may not have waited
		if !c.repeated {                                                                // a repetition has the first answer (rule 14.6)
			r.drain.foundNothing(c.period, c.began)
		}
		return nil
	}
	for _, l := range got {
		l.begin()
	}
	next, _ := v.next(now)
	return next
}

// adapt chooses the size and the number of receives, after one has returned the message l.
func (v *receiver) adapt(c *receiveCall, l *lease) {
	slow := l.received.sub(c.began) > quick
	v.size = cmp.Or(v.run.MaxMessages, maxBatchEntries)
	if (v.fifo || l.SequenceNumber != "") && (slow || !v.direct) {
		v.size = 1 // so that several receives can be under way
	}
	switch { // more receives at the same time help if this one took long, but did not wait
	case c.waited:
		v.most = max(v.most-1, 1)
	case slow:
		v.most = min(v.most+1, v.run.maxCalls())
	}
}

// failed notes that a receive has failed. It may have taken a message, which only a repetition
// with the same attempt id can get before the visibility timeout ends.
func (v *receiver) failed(c *receiveCall, err error, now instant) {
	var deadline instant
	switch {
	case c.attemptID == "":
	case !isRefusal(err):
		if c.repeated && now.sub(c.began) >= c.patience { // the queue may be that slow
			c.patience = min(2*c.patience, maxCallTime)
		}
		v.unanswered = append(v.unanswered, c)
		v.asked += c.most
		// The queue may have taken a message for this call, or at either end of the first poll.
		deadline = now.add(max(c.timeout, minCallTime))
		for _, end := range [...]instant{c.first.add(c.timeout), c.first.add(c.timeout + maxWaitTime)} {
			if end > now {
				deadline = min(deadline, end)
			}
		}
	case !errors.Is(err, memsqs.ErrInvalidParameterValue):
	case c.repeated || now.sub(c.began) >= c.timeout: // too late (rule 14.4)
		return
	case !v.refused: // the AWS SDK may have repeated it (rule 14.3)
		v.refused = true
		return
	}
	v.run.callFailed(err, v.retry.fail(c.began, now, deadline), now)
}

// collect appends the messages of a receive to all. The state must not be locked.
//
// One call to a FIFO queue would take several messages from a group. If the first failed, the
// others would have to go back, and could become dead letters unhandled. So collect makes a call
// for each message, as long as the calls are quick.
func (v *receiver) collect(c *receiveCall, all []*lease) ([]*lease, error) {
	r := v.run
	ctx, cancel := callContext(c.ctx, r.Queue, c.wait+c.patience)
	defer cancel()
	c.callWait = c.wait
	in := memsqs.ReceiveInput{MaxMessages: c.most, VisibilityTimeout: &c.timeout, WaitTime: &c.callWait, AttemptID: c.attemptID}
	if v.fifo {
		in.MaxMessages = 1
	}
	for began := c.began; ; {
		msgs, err := r.Queue.Receive(ctx, in)
		if len(msgs) == 0 {
			return all, err
		}
		wall := time.Now()
		now := r.instantOf(wall)
		if v.clock != nil {
			wall = v.clock.Now()
		}
		c.waited = c.waited || wall.Sub(msgs[0].SentAt) < now.sub(c.began)
		if r.Hooks.Received != nil && r.stop.calls.Err() == nil {
			r.Hooks.Received(msgs, now.sub(began))
		}
		for i := range msgs {
			all = append(all, r.newLease(&msgs[i], c, now, wall))
		}
		if len(msgs) < in.MaxMessages || len(all) >= c.most || now.sub(c.began) > quick {
			return all, nil
		}
		began, c.callWait = now, 0
	}
}
