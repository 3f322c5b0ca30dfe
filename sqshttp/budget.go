package sqshttp

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	smallSize = 16 << 10    // requests and replies up to this size need no budget
	stallTime = time.Second // how long a call waits for other calls that do not end
)

// A budget makes large requests, or large replies, take turns. A nil budget has no limit.
type budget struct {
	size     int64
	used     atomic.Int64
	turn     chan struct{} // has an element while a call is first in line
	released chan struct{} // wakes that call
}

func newBudget(size int64) *budget {
	if size <= 0 {
		return nil
	}
	return &budget{size: size, turn: make(chan struct{}, 1), released: make(chan struct{}, 1)}
}

// take waits until n bytes are free, or nothing is in use, or ctx is done. It takes the bytes in any
// case. A slow client must not stop the others, so take also returns if no bytes are released for
// stallTime. The caller can call release more than once.
func (b *budget) take(ctx context.Context, n int64) (release func(), stalled bool) {
	if b == nil || n <= smallSize {
		return func() {}, false
	}
	select {
	case b.turn <- struct{}{}:
		defer func() { <-b.turn }()
	case <-ctx.Done():
	}
	for b.used.Load() > max(0, b.size-n) && !stalled && ctx.Err() == nil {
		select {
		case <-b.released:
		case <-ctx.Done():
		case <-time.After(stallTime):
			stalled = true
		}
	}
	b.used.Add(n)
	return sync.OnceFunc(func() {
		b.used.Add(-n)
		select {
		case b.released <- struct{}{}:
		default:
		}
	}), stalled
}

// hold takes bytes of a budget until the reply is written. It first releases the earlier bytes.
func (c *call) hold(b *budget, n int64) (stalled bool) {
	c.release()
	c.release, stalled = b.take(c.Context(), n)
	return stalled
}
