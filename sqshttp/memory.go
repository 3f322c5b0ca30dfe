package sqshttp

import (
	"runtime"
	"runtime/metrics"
	"sync"
	"time"
)

// This file limits what the server stores. budget.go limits what requests use for a moment.

// The server can have one of each for so many bytes of MaxMemory.
const (
	memoryPerQueue    = 16 << 10
	memoryPerLongPoll = 128 << 10
)

// limit returns how many things of a kind the server can have, or 0 if there is no limit.
func (s *Server) limit(memoryPerThing int64) int {
	if s.opts.MaxMemory <= 0 {
		return 0
	}
	return int(min(max(s.opts.MaxMemory/memoryPerThing, 100), 1<<30))
}

// checkQueueLimit refuses a new queue if the server has too many. s.mu must be held.
func (s *Server) checkQueueLimit() error {
	if most := s.limit(memoryPerQueue); most > 0 && len(s.queues) >= most {
		return overLimit.errorf("The server has %d queues, and its memory limit allows %d. Delete a queue, or raise the limit.", len(s.queues), most)
	}
	return nil
}

// A heapMeter estimates the memory in use. The runtime only knows it after a garbage collection,
// so the meter adds the bytes that it has admitted since.
type heapMeter struct {
	mu       sync.Mutex // guards the fields below
	cycle    uint64     // of the latest collection
	admitted int64
	reserved int64 // by calls that have not allocated the bytes yet

	collecting sync.Mutex // is held during a collection, and guards nextGC
	nextGC     time.Time
}

// admit reports whether size more bytes fit, and if so reserves them. If they would not even have
// fitted at the latest collection, the heap is full.
func (h *heapMeter) admit(size, limit int64) (fits, full bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	live, cycle := heapSize()
	if cycle != h.cycle {
		h.cycle, h.admitted = cycle, 0
	}
	if fits = live+h.admitted+h.reserved+size <= limit; fits {
		h.reserved += size
	}
	return fits, live+size > limit-limit/64 // the margin saves a collection for each last message
}

// allocated says that reserved bytes are in the heap, where the next collection finds them.
func (h *heapMeter) allocated(size int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reserved -= int64(size)
	h.admitted += int64(size)
}

// heapSize returns the size of the objects that the latest garbage collection has found in use,
// and the number of that collection.
func heapSize() (bytes int64, cycle uint64) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/cycles/total:gc-cycles"}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64()), samples[1].Value.Uint64()
}

// checkMemory refuses a call unless the heap has room for size more bytes. s.mu must not be held.
func (s *Server) checkMemory(size int) error {
	err := s.reserve(size)
	if err == nil {
		s.heap.allocated(size)
	}
	return err
}

// reserve is checkMemory for bytes that the caller allocates later. It then calls s.heap.allocated.
func (s *Server) reserve(size int) error {
	h, limit := &s.heap, s.opts.MaxMemory
	if limit == 0 {
		return nil
	}
	fits, full := h.admit(int64(size), limit)
	switch {
	case fits:
		return nil
	case !full:
		h.collecting.Lock()
	case !h.collecting.TryLock(): // a full server does not make all its clients wait
		return noMemory()
	}
	defer h.collecting.Unlock()
	fits, full = h.admit(int64(size), limit)
	if start := time.Now(); !fits && (!full || !start.Before(h.nextGC)) {
		for _, q := range s.Queues() {
			q.Stats() // removes expired messages
		}
		if sns := s.mounted(); sns != nil {
			sns.Expire()
		}
		runtime.GC()
		h.nextGC = time.Now().Add(min(10*time.Since(start), time.Second))
		fits, _ = h.admit(int64(size), limit)
	}
	if !fits {
		return noMemory()
	}
	return nil
}

func noMemory() error {
	return requestThrottled.errorf("The server has reached its memory limit. Receive and delete messages, purge or delete a queue, or raise the limit.")
}

// checkRoom refuses a call that would store more than the server has room for.
func (c *call) checkRoom() error {
	size := len(c.body) + len(c.URL.RawQuery)
	switch c.operation {
	case "SendMessage", "SendMessageBatch", "AddPermission":
		return c.server.checkMemory(size)
	case "CreateQueue", "SetQueueAttributes", "TagQueue":
		// Small settings always fit: consumers declare their queue before they can empty it.
		if size > memoryPerQueue/8 {
			return c.server.checkMemory(size)
		}
	}
	return nil
}
