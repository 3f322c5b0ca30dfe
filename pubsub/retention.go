package pubsub

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/memsqs/memsqs"
)

// A retentionCache remembers the retention of a distant queue. It has its own lock.
type retentionCache struct {
	mu       sync.Mutex // guards the fields below
	value    time.Duration
	staleAt  time.Time
	answered <-chan struct{} // closed when the latest call has ended
}

// get returns the retention of a Sender or Receiver, or 0 if it is not known. Concurrent calls
// share one call to the queue.
func (c *retentionCache) get(r *run, queue any) time.Duration {
	switch q := unwrap(queue).(type) {
	case memsqs.AnyQueue:
		return q.Config().Retention
	case interface {
		Retention(context.Context) (time.Duration, error)
	}:
		c.mu.Lock()
		if now := time.Now(); now.Before(c.staleAt) {
			answered := c.answered
			c.mu.Unlock()
			<-answered
		} else {
			ctx, cancel := context.WithTimeout(r.stop.calls, lookupTime)
			defer cancel()
			c.staleAt, c.answered = now.Add(10*time.Minute), ctx.Done()
			c.mu.Unlock()
			c.refresh(ctx, r, q.Retention)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.value
}

func (c *retentionCache) refresh(ctx context.Context, r *run, ask func(context.Context) (time.Duration, error)) {
	d, err := ask(ctx)
	if err != nil && r.stop.calls.Err() == nil {
		r.logger().Log(r.ctx, slog.LevelInfo, "pubsub: cannot read the retention of a queue", "error", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil:
		c.value = d
	case isRetryable(err):
		c.staleAt = time.Now().Add(10 * time.Second)
	}
}
