package snshttp

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/memsqs/memsqs/internal/fault"
	"github.com/memsqs/memsqs/internal/rule"
)

// A sequencer gives all queues of a FIFO topic the same order.
type sequencer struct {
	// turn is the lock of the fields below. It is a channel because a publish can wait for a queue:
	// other publishes must be able to give up, and time must pass in a synctest bubble.
	turn chan struct{}

	last    int64      // the latest sequence number
	pending []delivery // of a publish that has failed; no later message can overtake them
}

// fanOutInOrder is fanOut for a FIFO topic. A duplicate gets the receipt of the first message.
func (c *call) fanOutInOrder(t *topic, all []*publication) (err error) {
	f := t.fifo
	select {
	case f.turn <- struct{}{}:
		defer func() { <-f.turn }()
	case <-c.ctx.Done():
		return c.ctx.Err()
	}
	for i := range f.pending { // the subscriptions can have changed
		d := &f.pending[i]
		c.mu.Lock()
		if d.subscription = c.subscription(d.name()); d.subscription == nil {
			d.messages = nil
		}
		c.mu.Unlock()
	}
	if f.pending, err = c.deliverAll(f.pending); err != nil {
		return err
	}

	now := c.host.Now()
	var fresh []*publication
	var keys []dedupKey
	for _, p := range all {
		id := p.DeduplicationID
		if t.Settings["FifoThroughputScope"] == "MessageGroup" {
			id += " " + p.GroupID // ids contain no spaces
		}
		key := dedupKey{f, sha256.Sum256([]byte(id))}
		if i := slices.Index(keys, key); i >= 0 {
			p.receipt = fresh[i].receipt
			c.noteDuplicate(t, p)
		} else if first, ok := c.recent.get(key); ok {
			p.receipt = first
			c.noteDuplicate(t, p)
		} else {
			f.last = max(f.last+1, now.UnixMicro()) // so that the numbers grow across restarts
			p.SequenceNumber = fmt.Sprintf("1%019d", f.last)
			fresh, keys = append(fresh, p), append(keys, key)
		}
	}
	deliveries, err := c.route(t, fresh)
	if err != nil {
		return err
	}
	for i, p := range fresh {
		c.recent.add(keys[i], p.receipt, now)
	}
	f.pending, err = c.deliverAll(deliveries)
	return err
}

// noteDuplicate tells the tests that watch the queues of t that it drops p.
func (c *call) noteDuplicate(t *topic, p *publication) {
	if !fault.Observing() {
		return
	}
	for _, s := range t.subscriptions {
		q := c.host.Queue(s.queue)
		if q != nil {
			fault.Note(q, "topic %s drops %s as a duplicate: it has had the deduplication id %q", t.name, rule.Clip(p.Body), p.DeduplicationID)
		}
	}
}

// dedupWindow is how long a topic remembers a deduplication id.
const dedupWindow = 5 * time.Minute

type dedupKey struct {
	topic *sequencer // not the name, which a new topic can have again
	id    [sha256.Size]byte
}

// recent has the receipts of the last dedupWindow. All topics share it, so that the receipts of an
// idle topic expire too.
type recent struct {
	mu       sync.Mutex // guards the fields below
	receipts map[dedupKey]receipt
	byAge    []expiry
}

type expiry struct {
	key dedupKey
	at  time.Time
}

func (r *recent) get(key dedupKey) (receipt, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	first, ok := r.receipts[key]
	return first, ok
}

func (r *recent) add(key dedupKey, first receipt, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.receipts == nil {
		r.receipts = make(map[dedupKey]receipt)
	}
	r.receipts[key] = first
	r.byAge = append(r.byAge, expiry{key, now.Add(dedupWindow)})
}

func (r *recent) expire(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.byAge) > 0 && !now.Before(r.byAge[0].at) {
		delete(r.receipts, r.byAge[0].key)
		r.byAge = r.byAge[1:]
	}
	if len(r.byAge) == 0 { // maps do not shrink
		r.receipts, r.byAge = nil, nil
	}
}

func (r *recent) clear() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.receipts, r.byAge = nil, nil
}
