package memsqs

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memsqs/memsqs/internal/option"
)

// A Redrive is a redrive that [Queue.StartRedrive] has started. All methods are safe for
// concurrent use.
type Redrive struct {
	from, to   *core         // r.to is nil if each message returns to its source queue
	moveTask   bool          // the redrive follows the rules of StartMoveTask
	retry      *option.Retry // if not nil, each message moves as in RedriveMessages
	interval   time.Duration // the time between two moves; 0 if there is no rate limit
	lastNumber uint64        // messages with a higher serial number arrived after the start, and are not moved
	moved      atomic.Int64  // how many messages have arrived in the other queue
	done       chan struct{} // closed when the redrive has ended

	mu      sync.Mutex      // guards the fields below; lock it before locking a queue
	due     int64           // when the next message can move, on the scale of core.now
	next    moment          // the key in r.from.all at which the redrive continues
	blocked map[string]bool // the groups in which the redrive has skipped a message in flight
	timer   Timer           // calls r.run for the next step
	stopped bool            // no more messages will move
	err     error
}

// Done returns a channel that is closed when the redrive has ended.
func (r *Redrive) Done() <-chan struct{} { return r.done }

// Moved returns how many messages the redrive has moved so far.
func (r *Redrive) Moved() int { return int(r.moved.Load()) }

// Err returns nil if the redrive is still running or has moved all messages. Otherwise it returns
// why the redrive ended: [ErrClosed], [ErrNoSource], or [context.Canceled] after Stop.
func (r *Redrive) Err() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

// Stop ends the redrive if it is still running. Moved messages stay moved.
func (r *Redrive) Stop() {
	r.stop(context.Background())
	<-r.done
}

// stop is like Stop, but does not wait if another goroutine is already ending the redrive.
func (r *Redrive) stop(ctx context.Context) {
	r.mu.Lock()
	running := !r.stopped
	if running {
		r.stopped = true
		r.timer.Stop()
	}
	r.mu.Unlock()
	if running {
		r.end(ctx, context.Canceled)
	}
}

// end waits until the moves are durable, and then ends the redrive. Only the goroutine that has set
// r.stopped calls it. r.mu must not be held, because a sync can hang.
func (r *Redrive) end(ctx context.Context, err error) {
	err = r.from.sync(ctx, err)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.err = err
	close(r.done)
}

// run moves the messages that can move now, up to a limit. Then it either ends the redrive, or sets
// a timer to move the remaining messages.
func (r *Redrive) run(ctx context.Context) {
	if finished, err := r.step(); finished {
		r.end(ctx, err)
	}
}

// step moves the messages that are due, and sets the timer for the remaining ones. It locks r.mu. A
// result of true means that step has set r.stopped, so the caller must call r.end.
func (r *Redrive) step() (finished bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped {
		return false, nil // Stop was called just after the timer fired
	}
	again := func() {
		// Sync after each step, or a store would collect all moves in one huge transaction. A
		// failed sync closes the queue, which the next step notices.
		r.from.sync(context.Background(), nil)
		r.run(context.Background())
	}
	for {
		began := r.from.instant(r.from.clockTime())
		most := redriveBatch
		if r.interval > 0 {
			// After a late timer, more than one message can be due.
			late := began - r.due
			most = min(most, 1+int(max(0, late)/int64(r.interval)))
		}
		more, err := r.move(most)
		now := r.from.instant(r.from.clockTime())
		switch {
		case err != nil || !more && len(r.blocked) == 0:
			r.stopped = true
			return true, err
		case !more:
			// Only messages in flight, and those behind them, are left. Try again in a second.
			r.next = beginning
			clear(r.blocked)
			r.due = began + int64(time.Second)
			r.timer = r.from.afterFuncAt(r.due, began, again)
		case r.due > now:
			r.timer = r.from.afterFuncAt(r.due, now, again)
		case r.from.clock != nil: // go on now, so that ManualClock.Advance returns after the moves
			continue
		default:
			r.timer = time.AfterFunc(0, again) // continue in the background, so that StartRedrive returns
		}
		return false, nil
	}
}

// redriveBatch is how many messages a redrive looks at each time that it locks the queue.
const redriveBatch = 1000

// move moves at most the given number of messages. It reports whether there may be more to move,
// starting at r.next. r.mu must be held.
func (r *Redrive) move(most int) (more bool, err error) {
	q := r.from
	q.lockUpToDate()
	defer q.unlock()
	if err := q.Err(); err != nil {
		return false, err
	}
	if r.to != nil && r.to.Err() != nil {
		return false, r.to.Err()
	}
	var batch []*message
	var targets []*core // the destination of each message in batch
	seen := 0
	for m := range q.all.from(r.next) {
		target := q.destination(m, r.to)
		included := m.stored.number <= r.lastNumber && (target != nil || r.moveTask)
		blocked := m.state == InFlight || q.fifo && r.blocked[m.group.id]
		if seen == redriveBatch || included && !blocked && len(batch) == most {
			r.next, more = m.stored, true
			break
		}
		seen++
		switch {
		case !included:
		case blocked:
			// A move task, or a redrive of a FIFO queue, returns to a message in flight later.
			// Other redrives leave that message in the queue.
			if q.fifo || r.moveTask {
				r.blocked[m.groupID()] = true
			}
		case target == nil:
			err = q.noDestination(m)
		default:
			batch = append(batch, m)
			targets = append(targets, target)
		}
		if err != nil {
			break
		}
	}
	for i, m := range batch {
		if err := q.Err(); err != nil { // a journal's error has closed the queue
			return false, err
		}
		if targets[i].Err() != nil { // the target was closed meanwhile, so choose a destination again
			r.next = m.stored
			return true, nil
		}
		// Ignore the error: after a failure, either m has been removed, or q is closed, which ends
		// the redrive.
		q.redrive(m, targets[i], &r.moved, r.retry)
		r.due += int64(r.interval)
	}
	return more, err
}
