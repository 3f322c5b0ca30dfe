package pubsub

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"github.com/memsqs/memsqs"
)

// A receiver decides when to receive, and how much. Each receive of a message counts towards its
// MaxReceiveCount. So the receiver asks only for messages that handlers can take soon, and does
// not leave a receive that the queue may still answer, except at a stop.
type receiver struct {
	queue    *source
	leases   *leases
	handlers *handlers
	drain    *drainer
	maxSize  int
	maxWait  time.Duration
	clock    memsqs.Clock // of a queue in process, or nil
	syncs    bool         // a cancelled receive can abandon its messages on their way to a disk
	cancels  bool         // a receive can be cancelled without a loss

	ctx, polls       context.Context // of all receives; its child, which ends their waiting
	cancel, endPolls context.CancelFunc

	running    int            // calls under way
	most       int            // of running; grows while the queue has messages
	size       int            // the most messages of a receive; see collect
	unanswered []*receiveCall // failed calls to a FIFO queue, to be repeated
	asked      int            // messages that running and unanswered calls ask for
	lastBegan  instant
	lastGot    instant       // when a receive last returned messages
	trip       time.Duration // of that receive, while a distant standard queue has a backlog; or zero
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
	poll     context.Context // ends the waiting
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

func (v *receiver) init() {
	cfg := v.queue.Config()
	v.most, v.size, v.clock = 1, 1, cfg.Clock // the size is 1 until a message shows that the queue is not FIFO
	v.syncs = slices.ContainsFunc(cfg.Journals, func(j memsqs.Journal) bool { _, ok := j.(memsqs.ContextSyncer); return ok })
	v.cancels = v.queue.embedded && !v.syncs
	v.ctx, v.cancel = context.WithCancel(v.queue.stop.calls)
	v.polls, v.endPolls = context.WithCancel(v.ctx)
}

func (v *receiver) advance(now instant) (next instant) {
	stop := v.queue.stop
	// SQS would go on with a cancelled poll. There, the poll's messages wait for their handlers.
	if v.queue.Local != nil && (stop.begun || v.handlers.throttle.paused(now) || v.drain.nothingLeft()) {
		v.endPolls()
	}
	if stop.begun {
		if next = stop.began.add(answerTime); v.syncs {
			next = stop.graceEnd.add(answerTime)
		} else if len(v.unanswered) == 0 {
			next = earliest(next, v.lastBegan.add(answerTime))
		}
		if stop.err != nil || now >= next {
			v.cancel()
			for _, c := range v.unanswered {
				v.asked -= c.most
			}
			v.unanswered = nil
			return 0
		}
	}
	for {
		c, at := v.next(now)
		if c == nil {
			return earliest(next, at)
		}
		v.queue.loop.pool.start(func() {
			for c := c; c != nil; c = v.receive(c) {
			}
		})
	}
}

// next returns the receive to make now, and counts it as running. If there is none, it returns
// when to ask again.
func (v *receiver) next(now instant) (*receiveCall, instant) {
	v.handlers.claim(v.asked)
	var c *receiveCall
	switch {
	case now < v.retry.until:
		return nil, v.retry.until
	case v.queue.stop.begun && (len(v.unanswered) == 0 || v.ctx.Err() != nil):
		return nil, 0
	case len(v.unanswered) > 0:
		c, v.unanswered = v.unanswered[0], v.unanswered[1:]
		c.repeated, c.wait = true, 0
	default:
		n, more := v.room(now)
		if n <= 0 {
			return nil, more
		}
		c = &receiveCall{most: n, timeout: v.leases.length, wait: v.waitTime(), first: now, patience: maxCallTime}
		if v.queue.FIFO && !v.queue.direct {
			c.attemptID = rand.Text()
			c.patience = min(max(c.timeout/6, minCallTime), maxCallTime) // leave time for a repetition
		}
		v.asked += n
	}
	if v.polls.Err() != nil { // after a pause
		v.polls, v.endPolls = context.WithCancel(v.ctx)
	}
	c.ctx, c.poll, c.began, c.period = v.ctx, v.polls, now, v.drain.period
	if v.cancels && !c.repeated { // a repetition does not wait
		c.ctx = c.poll
	}
	v.running++
	v.lastBegan = now
	return c, 0
}

// room returns how many messages a new receive can ask for, and when time alone changes that.
func (v *receiver) room(now instant) (n int, more instant) {
	h := v.handlers
	n = min(v.size, h.free()-v.asked)
	switch {
	case n <= 0, v.drain.nothingLeft(),
		v.running > 0 && (n < v.size || v.running >= v.most),
		len(v.leases.deletes) > h.most+h.ahead, // do not receive what cannot be deleted
		v.leases.count[failed]+len(v.leases.deadLetters) > maxUnsettled:
		return 0, 0
	case n == v.size || v.leases.lastEnd == 0: // nothing to wait for, or nothing known of the handlers
	case h.ahead > 0 && h.free() < h.ahead: // the handlers have work until a fuller call is possible
		return 0, 0
	case n < h.most && h.typical < v.trip/3 && now < v.lastGot.add(v.trip/2): // they will soon make room
		return 0, v.lastGot.add(v.trip / 2)
	}
	allowed, more := h.throttle.allowance(h.rate, now)
	allowed -= h.throttle.claimed
	if v.running == 0 && v.drain.seemsEmpty() { // only a receive can confirm it
		allowed = max(allowed, 1)
	}
	return min(n, allowed), more
}

func (v *receiver) waitTime() time.Duration {
	// If the queue has another clock, the lease counts from the start of the wait.
	wait := min(v.maxWait, v.leases.length*2/3)
	switch {
	case v.drain.count != nil && !v.cancels && !v.queue.direct:
		return min(wait, drainPoll)
	case v.running > 0:
		return min(wait, time.Second) // so that an empty queue soon has only one receive
	}
	return wait
}

// receive makes a receive and passes its messages on. It returns the receive to make next, or nil.
// The state must not be locked.
func (v *receiver) receive(c *receiveCall) *receiveCall {
	got, err := v.collect(c, make([]*lease, 0, maxBatchEntries))

	now := v.queue.loop.lock()
	defer v.queue.loop.unlock()
	v.running--
	v.asked -= c.most
	v.trip = 0
	switch {
	case v.queue.stop.finished:
		return nil
	case len(got) > 0:
		v.retry, v.refused = retry{}, false
		v.adapt(c, got[0], len(got) == c.most)
	case c.ctx.Err() != nil, c.poll.Err() != nil && err == nil:
	case err != nil:
		v.most = 1
		v.failed(c, err, now)
	default:
		v.most = max(v.most/2, 1)
		v.retry, v.refused = retry{until: c.began.add(min(c.wait, time.Second))}, false // it may not have waited
		if !c.repeated {                                                                // a repetition has the first answer (rule 14.6)
			v.drain.foundNothing(c.period, c.began)
		}
		return nil
	}
	for _, l := range got {
		v.leases.add(l)
	}
	next, _ := v.next(now)
	return next
}

// adapt chooses the size and the number of receives, after one has returned the message l.
func (v *receiver) adapt(c *receiveCall, l *lease, full bool) {
	slow, fifo := l.received.sub(c.began) > quick, v.queue.FIFO || l.SequenceNumber != ""
	if v.lastGot = l.received; slow && full && !c.waited && !fifo && v.queue.Local == nil {
		v.trip = min(l.received.sub(c.began), 200*time.Millisecond)
	}
	v.size = v.maxSize
	if fifo && (slow || !v.queue.direct) {
		v.size = 1 // so that several receives can be under way
	}
	switch { // more receives at the same time help if this one took long, but did not wait
	case c.waited:
		v.most = max(v.most-1, 1)
	case slow:
		v.most = min(v.most+1, v.queue.maxCalls)
	}
}

// failed notes that a receive has failed. It may have taken a message, which only a repetition
// with the same attempt id can get before the visibility timeout ends.
func (v *receiver) failed(c *receiveCall, err error, now instant) {
	var deadline instant
	switch verdict := v.queue.Judge(err); {
	case c.attemptID == "":
	case verdict == TryAgain || verdict == Denied:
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
	v.queue.failed(err, v.retry.fail(c.began, now, deadline), now)
}

// collect appends the messages of a receive to all. The state must not be locked.
//
// One call to a FIFO queue would take several messages from a group. If the first failed, the
// others would have to go back, and could become dead letters unhandled. So collect makes a call
// for each message, as long as the calls are quick.
func (v *receiver) collect(c *receiveCall, all []*lease) ([]*lease, error) {
	ctx, cancel := v.queue.callContext(c.ctx, c.wait+c.patience)
	defer cancel()
	c.callWait = c.wait
	in := memsqs.ReceiveInput{MaxMessages: c.most, VisibilityTimeout: &c.timeout, WaitTime: &c.callWait, AttemptID: c.attemptID}
	if v.queue.FIFO {
		in.MaxMessages = 1
	}
	if v.queue.Local != nil && !v.cancels {
		in.EndWait = c.poll.Done()
	}
	var copied chan memsqs.Message
	if v.queue.distant() {
		copied = make(chan memsqs.Message, maxBatchEntries)
		in.Copies = copied
	}
	for began := c.began; ; {
		msgs, err := v.queue.calls.Receive(ctx, in)
		if len(msgs) == 0 {
			return all, err
		}
		wall := time.Now()
		now := v.queue.loop.clock.instantOf(wall)
		if v.clock != nil {
			wall = v.clock.Now()
		}
		c.waited = c.waited || wall.Sub(msgs[0].SentAt) < now.sub(c.began)
		if hook := v.queue.loop.report.Received; hook != nil && v.queue.stop.calls.Err() == nil {
			hook(msgs, now.sub(began))
		}
		var copies []memsqs.Message
		for len(copied) > 0 {
			copies = append(copies, <-copied)
		}
		for i := range msgs {
			// The lease began during the receive. InvisibleUntil says when, unless wall is wrong.
			left := min(max(msgs[i].InvisibleUntil.Sub(wall), c.timeout-now.sub(c.began)), c.timeout)
			all = append(all, v.leases.newLease(&msgs[i], copies, now, max(0, wall.Sub(msgs[i].SentAt)), c.timeout, left, min(c.began.sub(c.first), attemptMemory)))
		}
		if len(msgs) < in.MaxMessages || len(all) >= c.most || now.sub(c.began) > quick {
			return all, nil
		}
		began, c.callWait = now, 0
	}
}
