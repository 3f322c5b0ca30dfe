package pubsub

import (
	"context"
	"sync"
	"time"
)

// Settings are the fields of a [memsqs.Config] that a distant queue can tell, too. A field is zero
// if it is not set or not known.
type Settings struct {
	Retention       time.Duration
	MaxMessageSize  int
	DeadLetterQueue Sender
	MaxReceiveCount int
}

type distantQueue interface {
	Settings(context.Context) (Settings, error)
}

// distant reports whether the queue is known to be in another process.
func (d Description) distant() bool { return d.Local == nil && outermost[distantQueue](d.queue) != nil }

// lookupTime is how long a distant queue can take to tell its settings.
const lookupTime = 2 * time.Second

type settingsCache struct {
	mu       sync.Mutex // guards the fields below
	value    Settings
	staleAt  time.Time
	answered <-chan struct{} // closed when the latest request has ended
}

// Settings returns the settings of the queue. It waits up to two seconds for a distant queue, and d
// and its copies remember the answer for ten minutes.
//
// If the request fails, the result has the last known values. Only the call that has made the
// request also returns its error, so that you can log it.
func (d Description) Settings(ctx context.Context) (Settings, error) {
	c := d.cache
	if c == nil || d.Local != nil {
		cfg := d.Config()
		return Settings{cfg.Retention, cfg.MaxMessageSize, cfg.DeadLetterQueue, cfg.MaxReceiveCount}, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if answered := c.answered; time.Now().Before(c.staleAt) {
		c.mu.Unlock()
		select {
		case <-answered:
		case <-ctx.Done():
		}
		c.mu.Lock()
		return c.value, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTime)
	defer cancel()
	c.staleAt, c.answered = time.Now().Add(10*time.Minute), ctx.Done()
	s := c.value
	c.mu.Unlock()
	err := d.ask(ctx, &s)
	c.mu.Lock()
	if c.value = s; d.Judge(err) == TryAgain {
		c.staleAt = time.Now().Add(10 * time.Second)
	}
	return s, err
}

// ask updates s from a distant queue.
func (d Description) ask(ctx context.Context, s *Settings) error {
	if q := outermost[interface {
		Retention(context.Context) (time.Duration, error)
	}](d.queue); q != nil {
		retention, err := q.Retention(ctx)
		if err != nil {
			return err
		}
		defer func() { s.Retention = retention }() // a struct that embeds a queue can replace this method
	}
	if q := outermost[distantQueue](d.queue); q != nil {
		told, err := q.Settings(ctx)
		if err != nil {
			return err
		}
		*s = told
	}
	return nil
}
