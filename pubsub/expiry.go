package pubsub

import (
	"log/slog"
	"time"

	"github.com/memsqs/memsqs/internal/engine"
)

// An expiryLog logs how many messages of a queue in process have expired. The queue counts them and
// chooses the time, so each message is counted once, however many runs there are.
type expiryLog struct {
	queue   *source
	running bool // its goroutine may be waiting for the queue
}

// start logs until the run has finished, and then logs the rest. It uses a goroutine, because a stop
// must not wait for a queue that hangs.
func (e *expiryLog) start() {
	q := e.queue
	watcher := engine.WatcherOf(q.Local)
	if watcher == nil {
		return
	}
	e.running = true
	q.loop.pool.start(func() {
		stop := watcher.ReportExpiry(e.log)
		<-q.stop.calls.Done()
		stop()

		q.loop.lock()
		defer q.loop.unlock()
		e.running = false
	})
}

// log logs a line. The state must not be locked.
func (e *expiryLog) log(messages int, retention time.Duration) {
	e.queue.loop.report.log(slog.LevelError, "messages have expired", nil,
		"messages", messages, "retention", retention, "cure", "give the queue a longer Retention, or memsqs.Forever")
}
