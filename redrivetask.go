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
	from, to   *core         // to is nil if each message goes to its source
	moveTask   bool          // of StartMoveTask
	retry      *option.Retry // or nil
	interval   time.Duration // between two messages; 0 if there is no limit
	lastNumber uint64        // of the newest message to move
	moved      atomic.Int64  // messages that have arrived
	done       chan struct{} // closed at the end

	mu      sync.Mutex      // guards the fields below; locked before a queue is
	due     int64           // when the next message can move, by from.now
	next    moment          // messages before it have been moved, or stay
	blocked map[string]bool // groups in which a message before next is in flight
	timer   Timer           // calls run
	stopped bool            // no more messages move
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

// stop is Stop, but does not wait if another goroutine ends the redrive.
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

// end makes the moves safe and ends the redrive. Only the goroutine that has set r.stopped calls it,
// and without r.mu, because a sync can hang.
func (r *Redrive) end(ctx context.Context, err error) {
	err = r.from.sync(ctx, err)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.err = err
	close(r.done)
}

// run moves the messages that can move now, up to a limit. Then it ends the redrive, or sets a
// timer for the rest.
func (r *Redrive) run(ctx context.Context) {
	if finished, err := r.step(); finished {
		r.end(ctx, err)
	}
}

// step is the part of run that needs r.mu.
func (r *Redrive) step() (finished bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped {
		return false, nil // by Stop, just after the timer fired
	}
	again := func() {
		// Without a sync, a store would collect all moves for one transaction. An error closes the queue.
		r.from.sync(context.Background(), nil)
		r.run(context.Background())
	}
	for {
		most := redriveBatch
		if r.interval > 0 {
			// After a late timer, more than one message can be due.
			late := r.from.instant(r.from.clockTime()) - r.due
			most = min(most, 1+int(max(0, late)/int64(r.interval)))
		}
		more, err := r.move(most)
		now := r.from.instant(r.from.clockTime())
		switch {
		case err != nil || !more && len(r.blocked) == 0:
			r.stopped = true
			return true, err
		case !more: // only messages in flight and behind them are left: try again in a second
			r.next = beginning
			clear(r.blocked)
			r.due = now + int64(time.Second)
			r.timer = r.from.afterFunc(time.Second, again)
		case r.due > now:
			r.timer = r.from.afterFunc(time.Duration(r.due-now), again)
		case r.from.clock != nil: // Advance returns when everything due has happened
			continue
		default:
			r.timer = time.AfterFunc(0, again) // so that StartRedrive returns
		}
		return false, nil
	}
}

// redriveBatch is how many messages a redrive looks at while it locks the queue.
const redriveBatch = 1000

// move moves up to most messages. It reports whether there may be more to move after r.next.
// r.mu must be held.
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
	var targets []*core // of the batch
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
			if q.fifo || r.moveTask { // otherwise the message stays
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
		if err := q.Err(); err != nil { // of a journal
			return false, err
		}
		if targets[i].Err() != nil { // closed in the meantime, so decide again
			r.next = m.stored
			return true, nil
		}
		q.redrive(m, targets[i], &r.moved, r.retry) // an error removes m or closes q
		r.due += int64(r.interval)
	}
	return more, err
}
