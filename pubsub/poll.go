package pubsub

import (
	"context"
	"time"
)

// A poller decides how long receives wait for a message, and how their waiting ends.
type poller interface {
	// waitTime returns the wait time of a new receive, which is at most longest.
	waitTime(longest time.Duration, draining bool) time.Duration

	// begin sets the fields of c that end it.
	begin(c *receiveCall)

	// endWaits ends the waiting of the receives under way, if that loses no message.
	endWaits()

	// learn notes the result of a receive that the run has not interrupted.
	learn(result pollResult)
}

// A localPoller polls a queue in process, whose receives can stop waiting at any time.
type localPoller struct {
	ctx        context.Context
	cancels    bool // a cancelled receive loses no message; otherwise EndWait ends the waiting
	endsSurely bool // no wrapper can hide the end of the waiting from the queue

	waits context.Context // of the receives since the last call of endWaits; nil if there is none
	end   context.CancelFunc

	waited time.Duration // by all receives together
}

func (p *localPoller) waitTime(longest time.Duration, draining bool) time.Duration {
	if draining && !p.endsSurely {
		// A wrapper that drops EndWait makes Drain wait for its last receive. Longer receives cost
		// such a Drain at most 1% of its time, and keep a long Drain cheap with every wrapper.
		return min(longest, max(drainPoll, p.waited/100))
	}
	return longest
}

func (p *localPoller) begin(c *receiveCall) {
	if p.waits == nil {
		p.waits, p.end = context.WithCancel(p.ctx)
	}
	c.ctx = p.ctx
	c.waits = p.waits
	if !p.cancels {
		c.endWait = p.waits.Done()
	} else if !c.repeated { // a repetition does not wait, and must outlast a stop
		c.ctx = p.waits
	}
}

func (p *localPoller) endWaits() {
	if p.waits != nil {
		p.end()
		p.waits = nil
	}
}

func (p *localPoller) learn(result pollResult) { p.waited += result.ended.sub(result.began) }

// A networkPoller polls a queue that goes on with a poll after its client has left, as SQS does.
// Such an abandoned poll can take messages, which then use up a receive without a handler.
type networkPoller struct {
	ctx   context.Context
	limit waitLimit
	warn  func(wait time.Duration) // called when something seems to cut polls
}

func (p *networkPoller) waitTime(longest time.Duration, draining bool) time.Duration {
	if draining { // Drain returns only when its polls have ended
		return min(longest, drainPoll)
	}
	return min(longest, p.limit.wait)
}

func (p *networkPoller) begin(c *receiveCall) {
	c.ctx = p.ctx
	c.waits = p.ctx
}

// endWaits lets the polls go on. If they bring messages, those wait for their handlers.
func (*networkPoller) endWaits() {}

func (p *networkPoller) learn(result pollResult) {
	if p.limit.learn(result) {
		p.warn(p.limit.wait)
	}
}
