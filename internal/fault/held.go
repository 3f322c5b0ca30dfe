package fault

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/memsqs/memsqs"
)

// A holder has the messages that [Duplicate] and [Reorder] keep for the next receive of one Queue.
// The wrapped queue does not know about these deliveries, so the holder follows them instead:
//
//   - A held message is dropped when its test ends, or when the queue is purged.
//   - Both deliveries of a duplicated message are in use until the program deletes or releases
//     them. Until then they accept heartbeats, and a test can wait for them.
//
// The zero value is ready to use. A holder never calls a queue, so a journal can call the holder.
type holder struct {
	mu   sync.Mutex // guards the fields below
	held []delivery // oldest first

	// live has the receipt handles of the deliveries in use. Unlike inUse, it works without a test,
	// and keeps a slow delivery after await has given up on it.
	live map[string]bool

	// The other fields serve await. The map inUse is nil until a test follows the holder.
	inUse    map[string]delivery    // by receipt handle
	seenAt   time.Time              // when the program last got such a message, or made a call for one
	longest  time.Duration          // the longest time for which the program has had one
	hasNews  bool                   // true if seenAt was set after await last returned
	sleepers map[chan struct{}]bool // has a channel for each sleeping await; wake closes them
}

// A delivery is a message of a standard queue, as one receive returns it.
type delivery struct {
	memsqs.Message
	failure Kind      // Duplicate or Reorder
	owner   *Plan     // the delivery is forgotten when the test of this plan ends
	since   time.Time // when the program got the message; set only in holder.inUse
}

func (d delivery) isDuplicate() bool { return d.failure == Duplicate }
func (d delivery) hasEnded() bool    { return d.owner.ended.Load() }

// hold keeps a reordered message for the next receive.
func (h *holder) hold(m memsqs.Message, owner *Plan) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.held = append(h.held, delivery{Message: m, failure: Reorder, owner: owner})
}

// holdCopy records that the program gets m, and keeps a copy with the given receipt handle for the
// next receive.
func (h *holder) holdCopy(m memsqs.Message, receiptHandle string, owner *Plan) {
	h.mu.Lock()
	defer h.mu.Unlock()
	d := delivery{Message: m, failure: Duplicate, owner: owner}
	h.use(d)
	d.ReceiptHandle = receiptHandle
	d.ReceiveCount++
	h.held = append(h.held, d)
}

// take removes and returns up to n held messages.
func (h *holder) take(n int) []delivery {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.held = slices.DeleteFunc(h.held, delivery.hasEnded)
	n = min(n, len(h.held))
	taken := slices.Clone(h.held[:n])
	h.held = slices.Delete(h.held, 0, n)
	for _, d := range taken {
		if d.isDuplicate() {
			h.use(d)
		}
	}
	return taken
}

// purge drops the held messages. The deliveries in use lose their message too.
func (h *holder) purge() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.held = nil
	h.live = nil
	h.wake()
}

// maxLive limits holder.live, because a server may run for weeks with a program that never deletes
// its duplicates.
const maxLive = 100_000

// use records that the program gets d. h.mu must be held.
func (h *holder) use(d delivery) {
	if h.live == nil || len(h.live) == maxLive {
		h.live = make(map[string]bool)
	}
	h.live[d.ReceiptHandle] = true
	if h.inUse != nil {
		d.since = time.Now()
		h.inUse[d.ReceiptHandle] = d
		h.seenAt = d.since
		h.hasNews = true
	}
}

// isLive reports whether a receipt handle belongs to a delivery in use.
func (h *holder) isLive(receiptHandle string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.live[receiptHandle]
}

// calling records that the program starts a call with a receipt handle. It must run before that
// call can empty the queue, because await then decides from seenAt whether to wait.
func (h *holder) calling(receiptHandle string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if d, ok := h.inUse[receiptHandle]; ok {
		h.seenAt = time.Now()
		h.hasNews = true
		h.longest = max(h.longest, h.seenAt.Sub(d.since))
	}
}

// finish records that the program has finished with a delivery.
func (h *holder) finish(receiptHandle string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.live, receiptHandle)
	delete(h.inUse, receiptHandle)
	h.wake()
}

// deleting records a delete, and returns a function to call at its end. The result of the delete
// does not matter, because the handlers have returned in any case.
func (h *holder) deleting(receiptHandles ...string) (end func()) {
	for _, handle := range receiptHandles {
		h.calling(handle)
	}
	return func() {
		for _, handle := range receiptHandles {
			h.finish(handle)
		}
	}
}

// changing is like deleting, for changes of visibility timeouts. A change that can be a heartbeat
// leaves its message in use.
func (h *holder) changing(changes ...memsqs.VisibilityChange) (end func()) {
	var released []string
	for _, c := range changes {
		if c.Timeout == 0 || c.Failure != (memsqs.Failure{}) {
			released = append(released, c.ReceiptHandle)
		} else {
			h.calling(c.ReceiptHandle)
		}
	}
	return h.deleting(released...)
}

// await waits until no duplicated message is held or in use, the holder's patience has ended, or
// the deadline has passed. It reports whether the program has done anything with a duplicated
// message since await last returned.
func (h *holder) await(deadline time.Time) (hasNews bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.held = slices.DeleteFunc(h.held, delivery.hasEnded)
	maps.DeleteFunc(h.inUse, func(_ string, d delivery) bool { return d.hasEnded() })
	for h.hasDuplicates() && time.Now().Before(deadline) {
		left := time.Until(h.seenAt.Add(h.patience()))
		if left <= 0 {
			clear(h.inUse) // or these deliveries would prolong the wait for the next duplicate
			break
		}
		h.sleep(min(left, time.Until(deadline)))
	}
	hasNews = h.hasNews
	h.hasNews = false
	return hasNews
}

// hasDuplicates reports whether a duplicated message is held or in use. h.mu must be held.
func (h *holder) hasDuplicates() bool {
	return len(h.inUse) > 0 || slices.ContainsFunc(h.held, delivery.isDuplicate)
}

// patience returns how long await waits for the program's next step. There must be a limit, because
// a correct program need not receive or delete a copy. h.mu must be held.
func (h *holder) patience() time.Duration {
	least := 2 * time.Second // enough for a worker that pauses for a second between its receives
	if InBubble() {
		least = 21 * time.Second // longer than a long poll, but shorter than the default visibility timeout
	}
	if len(h.inUse) == 0 {
		return least
	}
	return max(least, 2*h.longest) // one delivery of a message should take about as long as the other
}

// sleep unlocks h until wake is called or d has passed. h.mu must be held.
func (h *holder) sleep(d time.Duration) {
	woken := make(chan struct{}) // it must not outlive this call, because it can belong to a bubble
	h.sleepers[woken] = true
	h.mu.Unlock()
	select {
	case <-woken:
	case <-time.After(d):
	}
	h.mu.Lock()
	delete(h.sleepers, woken)
}

// wake ends all calls of sleep. h.mu must be held.
func (h *holder) wake() {
	for woken := range h.sleepers {
		close(woken)
	}
	clear(h.sleepers)
}

// follow tells the test of p about h. The test cannot find h by itself if h belongs to a server.
func (p *Plan) follow(h *holder) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if slices.Contains(p.holders, h) {
		return
	}
	p.holders = append(p.holders, h)

	h.mu.Lock()
	defer h.mu.Unlock()
	h.longest = 0 // it comes from an earlier test
	if h.inUse == nil {
		h.inUse = make(map[string]delivery)
		h.sleepers = make(map[chan struct{}]bool)
	}
}

func (p *Plan) followed() []*holder {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.holders)
}

// AwaitDuplicates waits until the program has finished with the duplicated messages of the test's
// queue, seems to ignore them, or the deadline has passed. It reports whether the program has done
// anything with such a message since the previous call.
func (p *Plan) AwaitDuplicates(deadline time.Time) (hasNews bool) {
	for _, h := range p.followed() {
		hasNews = h.await(deadline) || hasNews
	}
	return hasNews
}

// Finished tells p that the program has finished with a message, even if it has made no call.
func (p *Plan) Finished(receiptHandle string) {
	for _, h := range p.followed() {
		h.finish(receiptHandle)
	}
}

// Purged tells p that the test's queue has been purged, which drops the held messages too.
func (p *Plan) Purged() {
	for _, h := range p.followed() {
		h.purge()
	}
}

// Purged is like [Plan.Purged], for the Queue of a server, which may have no test. It is not a
// method, because a memsqstest.Queue would export it.
func Purged(q *Queue) { q.held.purge() }

// End tells p that its test has ended. Queues then drop the messages that they hold for that test,
// and hold no more, even in a receive that is still waiting.
func (p *Plan) End() { p.ended.Store(true) }
