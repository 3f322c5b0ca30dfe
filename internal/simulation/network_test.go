package simulation

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// A fault is what an outage does to a call.
type fault string

const (
	refused fault = "refused"
	denied  fault = "denied" // refused for lack of a permission
	hangs   fault = "hangs"  // until its context ends
	deaf    fault = "deaf"   // hangs until the outage ends, whatever its context does
	lost    fault = "lost"   // takes effect, but has no answer
	slow    fault = "slow"   // a sync lasts until the outage ends
)

type span struct{ from, to time.Duration }

func (s span) touches(from, to time.Duration) bool { return s.from <= to && from <= s.to }

type outage struct {
	span
	calls string // how the names of the operations start
	fault fault
	reply error // what a refused or lost call gets; nil means errNetwork
}

// A network is between a Consumer and its queues.
type network struct {
	w       *world
	latency time.Duration // in each direction
	retries bool          // of the SDK
	outages []outage      // guarded by w.mu
	cutter  cutter
}

func newNetwork(w *world) *network {
	n := &network{w: w, retries: w.dice.oneIn(2)}
	if w.kind == sdk {
		n.latency = pick(w.dice, 0, time.Millisecond, 40*time.Millisecond)
		if w.dice.IntN(5) < 2 {
			n.cutter = drawCutter(w.dice)
			n.retries = !w.dice.oneIn(4) // they can hide the cutter
		}
	}
	return n
}

// plan draws the outages of a life. w.mu must be held.
func (n *network) plan(l *life) {
	d := n.w.dice
	if l.healthy || l.calm {
		return
	}
	add := func(from, length time.Duration, calls string, f fault) {
		var reply error
		if n.w.kind == sdk && (f == refused || f == lost) && d.oneIn(2) {
			reply = pick(d, strangeReplies...)
		}
		n.add(l, outage{span{from, from + length}, calls, f, reply})
	}
	if n.w.disk {
		length := d.upTo(4 * time.Second)
		if n.w.kind != wrapped { // a call through a wrapper has a time limit
			length = pick(d, length, d.upTo(l.length))
		}
		add(l.began+pick(d, 0, d.moment(l.length), max(0, l.length-length/2)), length, "Sync", slow)
	}
	if n.w.kind != sdk && n.w.kind != wrapped {
		return
	}
	// Chance alone seldom makes the longest outage that the first leases must survive.
	survivable := l.lease() - 3*time.Second - 2*time.Millisecond
	switch d.IntN(5) {
	case 0:
		add(l.began, survivable, "Change", pick(d, refused, hangs))
	case 1:
		add(l.began, pick(d, survivable, d.upTo(l.length)), "Receive", lost)
	}
	for range pick(d, 0, 0, 1, 2) {
		add(l.began+pick(d, 0, d.moment(l.length), l.length), pick(d, d.upTo(l.length), survivable, l.lease()/2),
			pick(d, "", "", "Receive", "Change", "Delete", "Send"), pick(d, refused, refused, hangs, lost, lost, deaf))
	}
	if n.w.kind == sdk && d.oneIn(3) { // a permission is missing until an operator grants it
		from := l.began + pick(d, 0, 0, d.moment(l.length))
		calls := pick(d, "Send", "Send", "Send", "GetQueueAttributes", "Receive", "Change", "Delete", "")
		n.add(l, outage{span{from, from + pick(d, d.upTo(l.length), l.length+time.Minute)}, calls, denied, denial})
	}
}

// add adds an outage that ends soon after the life. w.mu must be held.
func (n *network) add(l *life, o outage) {
	o.to = o.from + min(max(o.to-o.from, time.Millisecond), l.length+time.Minute)
	n.outages = append(n.outages, o)
	n.w.note("outage of %q from %v to %v: %s, %v", o.calls, o.from, o.to, o.fault, o.reply)
}

// calm waits until all outages and abandoned polls have ended.
func (n *network) calm() {
	for _, o := range n.outages {
		time.Sleep(o.to + time.Millisecond - n.w.now())
	}
	if n.w.kind == sdk {
		time.Sleep(longestPoll + time.Second)
		synctest.Wait() // tells the race detector that the polls have written their part of the record
	}
}

// down reports whether an outage has touched a time. Without faults, all of them count.
func (n *network) down(from, to time.Duration, faults ...fault) bool {
	return slices.ContainsFunc(n.outages, func(o outage) bool {
		return o.touches(from, to) && (faults == nil || slices.Contains(faults, o.fault))
	})
}

// denies reports whether the permission for an operation was missing at a time.
func (n *network) denies(operation string, from, to time.Duration) bool {
	return slices.ContainsFunc(n.outages, func(o outage) bool {
		return o.fault == denied && o.touches(from, to) && strings.HasPrefix(operation, o.calls)
	})
}

func (n *network) outageOf(operation string) outage {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	for _, o := range n.outages {
		if now := n.w.now(); o.from <= now && now < o.to && strings.HasPrefix(operation, o.calls) {
			return o
		}
	}
	return outage{}
}

var errNetwork = errors.New("connection reset")

func (n *network) call(ctx context.Context, operation string, do func() error) error {
	switch o := n.outageOf(operation); o.fault {
	case refused, denied:
		return cmp.Or(o.reply, errNetwork)
	case hangs:
		sleep(ctx.Done(), time.Hour)
		return errNetwork
	case deaf:
		time.Sleep(o.to - n.w.now())
		return errNetwork
	}
	if !sleep(ctx.Done(), n.latency) {
		return ctx.Err()
	}
	err := do()
	if o := n.outageOf(operation); o.fault == lost {
		return cmp.Or(o.reply, errNetwork)
	}
	if !sleep(ctx.Done(), n.latency) {
		return errNetwork
	}
	return err
}

// connect returns the queues as the Consumer of a life sees them.
func (n *network) connect(l *life) (pubsub.Receiver, pubsub.Sender) {
	w := n.w
	switch w.kind {
	case wrapped:
		q, dead := pubsub.Receiver(wrappedQueue{w.queue, n, l}), pubsub.Sender(wrappedSender{w.dead, n})
		if w.unwraps {
			q = openReceiver{q, w.queue}
		}
		if w.deadUnwraps {
			dead = openSender{dead, w.dead}
		}
		return q, dead
	case sdk:
		a := n.amazon(l)
		client := w.clientOf(a.server, n.retries, a)
		return client("jobs"), client("dead")
	}
	return w.queue, w.dead
}

type wrappedQueue struct {
	memsqs.AnyQueue
	net  *network
	life *life
}

func (q wrappedQueue) Receive(ctx context.Context, in memsqs.ReceiveInput) (msgs []memsqs.Message, err error) {
	q.life.checkReceiveCall(in.AttemptID)
	err = q.net.call(ctx, "Receive", func() (err error) {
		msgs, err = q.AnyQueue.Receive(ctx, in)
		return err
	})
	if err != nil {
		return nil, err
	}
	return msgs, nil
}

func (q wrappedQueue) DeleteBatch(ctx context.Context, handles []string) error {
	return q.net.call(ctx, "Delete", func() error { return q.AnyQueue.DeleteBatch(ctx, handles) })
}

func (q wrappedQueue) ChangeVisibilityBatch(ctx context.Context, changes []memsqs.VisibilityChange) error {
	return q.net.call(ctx, "Change", func() error { return q.AnyQueue.ChangeVisibilityBatch(ctx, changes) })
}

type openReceiver struct {
	pubsub.Receiver
	inner pubsub.Sender
}

func (q openReceiver) Unwrap() pubsub.Sender { return q.inner }

type openSender struct {
	pubsub.Sender
	inner pubsub.Sender
}

func (q openSender) Unwrap() pubsub.Sender { return q.inner }

type fifoSender interface {
	pubsub.Sender
	FIFO() bool
}

// A wrappedSender hides its queue, so that a dead letter must be a copy.
type wrappedSender struct {
	fifoSender
	net *network
}

func (q wrappedSender) Send(ctx context.Context, in memsqs.SendInput) (result memsqs.SendResult, err error) {
	err = q.net.call(ctx, "Send", func() (err error) {
		result, err = q.fifoSender.Send(ctx, in)
		return err
	})
	return result, err
}

func (q wrappedSender) SendBatch(ctx context.Context, in []memsqs.SendInput) (results []memsqs.SendResult, err error) {
	err = q.net.call(ctx, "Send", func() (err error) {
		results, err = q.fifoSender.SendBatch(ctx, in)
		return err
	})
	return results, err
}
