package fault

import (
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
//     them, and a test can wait for that.
//
// The zero value is ready to use. A holder never calls a queue, so a journal can call the holder.
type holder struct {
	mu   sync.Mutex // guards the fields below
	held []delivery // oldest first

	// The other fields are only for the tests that wait. A server without tests leaves inUse empty,
	// or it would keep each undeleted duplicate forever.
	hasTest  bool
	inUse    []delivery
	seenAt   time.Time              // when the program last got a message of inUse, or made a call for one
	longest  time.Duration          // the longest time for which the program has had such a message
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

// lock locks h, and forgets the deliveries of tests that have ended.
func (h *holder) lock() {
	h.mu.Lock()
	h.held = slices.DeleteFunc(h.held, delivery.hasEnded)
	h.inUse = slices.DeleteFunc(h.inUse, delivery.hasEnded)
}

// hold keeps a reordered message for the next receive.
func (h *holder) hold(d delivery) {
	h.lock()
	defer h.mu.Unlock()
	h.held = append(h.held, d)
}

// holdCopy keeps a copy of the delivery d for the next receive. The copy gets the given receipt
// handle.
func (h *holder) holdCopy(d delivery, receiptHandle string) {
	h.lock()
	defer h.mu.Unlock()
	if !h.isBusy() {
		h.longest = 0 // it may come from another test
	}
	h.use(d)
	d.ReceiptHandle = receiptHandle
	d.ReceiveCount++
	h.held = append(h.held, d)
}

// take removes and returns up to n held messages.
func (h *holder) take(n int) []delivery {
	h.lock()
	defer h.mu.Unlock()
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

// use records that the program gets d. h.mu must be held.
func (h *holder) use(d delivery) {
	if h.hasTest {
		d.since = time.Now()
		h.inUse = append(h.inUse, d)
		h.seenAt = d.since
		h.hasNews = true
	}
}

// deleting records that the program deletes messages. They stay in use until end is called. The
// result of the delete does not matter, because the handlers have returned in any case.
func (h *holder) deleting(receiptHandles ...string) (end func()) {
	h.see(receiptHandles...)
	return func() { h.finish(receiptHandles) }
}

// changing is like deleting, for changes of visibility timeouts. A change that can be a heartbeat
// leaves its message in use.
func (h *holder) changing(changes ...memsqs.VisibilityChange) (end func()) {
	var released []string
	for _, c := range changes {
		h.see(c.ReceiptHandle)
		if c.Timeout == 0 || c.Failure != (memsqs.Failure{}) {
			released = append(released, c.ReceiptHandle)
		}
	}
	return func() { h.finish(released) }
}

// see records the start of a call. It must run before the call can empty the queue, because await
// then decides from seenAt whether to wait.
func (h *holder) see(receiptHandles ...string) {
	h.lock()
	defer h.mu.Unlock()
	for _, handle := range receiptHandles {
		if i := h.index(handle); i >= 0 {
			h.seenAt = time.Now()
			h.hasNews = true
			h.longest = max(h.longest, h.seenAt.Sub(h.inUse[i].since))
		}
	}
}

// finish records that messages are no longer in use.
func (h *holder) finish(receiptHandles []string) {
	h.lock()
	defer h.mu.Unlock()
	for _, handle := range receiptHandles {
		if i := h.index(handle); i >= 0 {
			h.inUse = slices.Delete(h.inUse, i, i+1)
			h.wake()
		}
	}
}

// index returns the position of a receipt handle in h.inUse, or -1. h.mu must be held.
func (h *holder) index(receiptHandle string) int {
	return slices.IndexFunc(h.inUse, func(d delivery) bool { return d.ReceiptHandle == receiptHandle })
}

// purge drops the held messages.
func (h *holder) purge() {
	h.lock()
	defer h.mu.Unlock()
	h.held = nil
	h.wake()
}

// isBusy reports whether a delivery of a duplicated message is held or in use. h.mu must be held.
func (h *holder) isBusy() bool {
	return len(h.inUse) > 0 || slices.ContainsFunc(h.held, delivery.isDuplicate)
}

// patience returns how long a silent program may still be on its way to finish a duplicate. There
// must be a limit, because a correct program need not receive or delete the copy. h.mu must be
// held.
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

// await waits until h is not busy, its patience has ended, or the deadline has passed. It reports
// whether the program has done anything with a duplicated message since await last returned.
func (h *holder) await(deadline time.Time) (hasNews bool) {
	h.lock()
	defer h.mu.Unlock()
	for h.isBusy() && time.Now().Before(deadline) {
		left := time.Until(h.seenAt.Add(h.patience()))
		if left <= 0 {
			h.inUse = nil // or these deliveries would prolong the wait for the next duplicate
			break
		}
		h.sleep(min(left, time.Until(deadline)))
	}
	hasNews = h.hasNews
	h.hasNews = false
	return hasNews
}

// sleep unlocks h until wake is called or d has passed. h.mu must be held.
func (h *holder) sleep(d time.Duration) {
	woken := make(chan struct{}) // no channel may outlive this call, because it belongs to a bubble
	if h.sleepers == nil {
		h.sleepers = make(map[chan struct{}]bool)
	}
	h.sleepers[woken] = true
	h.mu.Unlock()
	select {
	case <-woken:
	case <-time.After(d):
	}
	h.lock()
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
	h.mu.Lock()
	h.hasTest = true
	h.mu.Unlock()

	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Contains(p.holders, h) {
		p.holders = append(p.holders, h)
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

// Purged tells p that the test's queue has been purged, which drops the held messages too.
func (p *Plan) Purged() {
	for _, h := range p.followed() {
		h.purge()
	}
}

// Purged is like [Plan.Purged], for the Queue of a server, which may have no test. It is no method,
// because a memsqstest.Queue would export it.
func Purged(q *Queue) { q.held.purge() }

// End tells p that its test has ended. Queues then drop the messages that they hold for that test,
// and hold no more, even in a receive that is still waiting.
func (p *Plan) End() { p.ended.Store(true) }
