package pubsub

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/memsqs/memsqs"
)

// A policy decides whether a failed message gets another attempt or becomes a dead letter.
type policy struct {
	queue    *source
	leases   *leases
	backoff  Backoff
	target   *target // of the Consumer, or nil
	attempts int     // of the Consumer
	warned   *warnings

	found   settingsCache // of the dead-letter queue in a redrive policy
	running int           // goroutines that may be asking a queue
}

// warnings says what a Consumer has warned of.
type warnings struct{ retention, backoff, denied atomic.Bool }

// advance answers the questions of leases soon.
func (p *policy) advance(now instant) {
	for _, q := range p.leases.questions {
		left := q.lease.limit.sub(now)
		var o *outlook
		p.start(func() {
			if o = p.outlook(q.lease); q.failure != nil {
				p.decide(q.lease.original(), q.failure, o, left)
			}
		}, func() { q.lease.answered(o, q.failure) })
	}
	p.leases.questions = nil
}

// start calls ask while the state is not locked, and then apply while it is.
func (p *policy) start(ask, apply func()) {
	p.running++
	p.queue.loop.pool.start(func() {
		ask()
		p.queue.loop.lock()
		defer p.queue.loop.unlock()
		p.running--
		apply()
	})
}

var (
	defaultBackoff = Exponential(time.Second, 5*time.Minute)
	errRetention   = errors.New("pubsub: the message would expire before its next attempt")
)

// decide completes f. The message can be hidden for at most longest. The state must not be locked.
func (p *policy) decide(m *memsqs.Message, f *failure, o *outlook, longest time.Duration) {
	r := p.queue.loop.report
	v, _ := errors.AsType[*verdict](f.err)
	switch {
	case f.stopped:
		if !errors.Is(f.err, ErrStopped) {
			f.err = fmt.Errorf("%w: %w", ErrStopped, f.err)
		}
	case v != nil && v.after != nil:
		f.after = *v.after
	case p.backoff != nil:
		f.after = p.backoff(m.ReceiveCount)
	default:
		f.after, f.hasty = defaultBackoff(m.ReceiveCount), o.last && o.attempts > 1 && (v == nil || !v.permanent)
	}
	f.at, f.after = p.queue.loop.clock.read(), max(0, min(f.after, longest))

	permanent := v != nil && v.permanent && !f.stopped
	// The next receive takes a moment, and SQS rounds the backoff up.
	expires := o.expires != 0 && o.expires.sub(f.at) <= f.after+time.Second
	if expires && !permanent && !o.last {
		f.err = fmt.Errorf("%w: %w", errRetention, f.err)
	}
	f.reason, f.final = reasonOf(f.err), o.last || expires
	switch {
	case o.target != nil && (permanent || f.final):
		f.target = o.target
	case expires:
		r.log(slog.LevelError, "the message will expire before its next attempt; set a dead-letter queue, a longer retention or a shorter backoff",
			m, "error", f.err, "backoff", f.after, "expires_in", o.expires.sub(f.at))
	case permanent:
		r.log(slog.LevelWarn, "there is no dead-letter queue for a Permanent error", m)
	}
}

// outlook asks the queue about a message. The state must not be locked.
func (p *policy) outlook(l *lease) *outlook {
	o := &outlook{target: p.target, attempts: p.attempts}
	m, receives := l.original(), l.ReceiveCount
	if l.DeadLetterSource != "" { // receives in another queue do not count (rule 15.14)
		if earlier, _ := strconv.Atoi(m.Attributes[DeadLetterReceiveCount].StringValue); 0 < earlier && earlier < receives {
			receives -= earlier
		}
	}
	s := p.settings(p.queue.Description)
	intact := l.intact
	if now, q := p.queue.loop.clock.read(), p.queue.Local; q != nil {
		n, left, err := memsqs.Progress(q, l.ReceiptHandle)
		if err == nil {
			receives, o.expires = n, now.add(left)
		}
		o.origin = &memsqs.Origin{Queue: q, Message: m}
		intact = p.queue.embedded || !errors.Is(err, memsqs.ErrReceiptHandleIsInvalid) // a wrapper's own handle allows no move
	} else if restarted := l.DeadLetterSource != "" && l.SequenceNumber != ""; !restarted && !l.SentAt.IsZero() { // rule 15.6
		// A message that seems to have come after its retention shows that the clocks differ.
		if s.Retention > 0 && l.age < s.Retention+time.Minute {
			o.expires = now.add(s.Retention - time.Since(l.SentAt))
		}
	}
	// The queue applies its own policy in any case, but gives no reason.
	switch own, distant := newTarget(s.DeadLetterQueue), p.queue.Local == nil; {
	case own == nil:
		o.unlimited = o.attempts == 0 && s.MaxReceiveCount == 0 && s.MaxMessageSize > 0 // without a size, it has not told its policy
	case o.attempts > 0 && o.attempts <= s.MaxReceiveCount, p.warned.denied.Load():
	case !intact: // a copy could be decrypted, or lack a part that the wrapper's delete removes
	case distant && o.target != nil && !o.target.wraps(own): // a copy must not bypass the user's Sender
	default:
		if !distant || l.DeadLetterSource == "" { // or else receives may be too high
			o.attempts = s.MaxReceiveCount
		}
		if o.target != nil && o.target.wraps(own) {
			*own = *o.target
		}
		if distant {
			own.source, own.cache = cmp.Or(p.queue.Name(), "unknown"), &p.found
		}
		if o.target == nil || o.attempts == s.MaxReceiveCount && receives >= o.attempts {
			o.target = own
		}
	}
	o.last = o.attempts > 0 && receives >= o.attempts
	return o
}

// settings returns what a queue tells of its settings. The state must not be locked.
func (p *policy) settings(queue Description) Settings {
	ctx := p.queue.stop.calls
	s, err := queue.Settings(ctx)
	if err != nil && ctx.Err() == nil {
		p.queue.loop.report.log(slog.LevelInfo, "cannot read the retention of a queue, or its redrive policy", nil, "error", err)
	}
	return s
}
