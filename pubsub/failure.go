package pubsub

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"time"

	"github.com/memsqs/memsqs"
)

// Permanent returns an error that tells a [Consumer] that the message can never be handled.
// The message goes to the dead-letter queue at once. The error matches err with [errors.Is].
// Permanent(nil) returns nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &verdict{error: err, permanent: true}
}

// RetryAfter returns an error that tells a [Consumer] to try the message again after d, instead of
// after its Backoff. Like a backoff, d is at most 12 hours, and the attempt counts towards
// MaxReceiveCount. To make all messages wait, use [Consumer.Pause].
//
// The error matches err with [errors.Is]. It is never nil, even if err is. If RetryAfter and
// [Permanent] wrap each other, the outer one counts.
func RetryAfter(d time.Duration, err error) error {
	if err == nil {
		err = fmt.Errorf("pubsub: the handler asks to try again after %v", d)
	}
	return &verdict{error: err, after: &d}
}

// A verdict is an error that says what happens to its message. Only the outermost one counts.
type verdict struct {
	error
	permanent bool
	after     *time.Duration // nil for the Backoff
}

func (v *verdict) Unwrap() error { return v.error }

// A failure is the end of an attempt that has not succeeded.
type failure struct {
	err     error
	stopped bool // the Grace was over

	// The policy sets the rest.
	reason string        // the text of err, valid in an attribute
	after  time.Duration // how long a release hides the message
	target Sender        // the dead-letter queue, or nil to release the message
	final  bool          // after a release, the message would leave without another attempt
	at     instant
}

// An outlook says which attempts a message has left.
type outlook struct {
	attempts int     // how many it can have; 0 if there is no known limit
	last     bool    // this attempt is the last one
	expires  instant // the end of its retention; zero if that is not known
	target   Sender  // the dead-letter queue, or nil
}

// A policy decides whether a failed message gets another attempt or becomes a dead letter.
type policy struct {
	run            *run
	running        int // goroutines that may be asking a queue
	source, target retentionCache
}

// start calls ask while the state is not locked, and then apply while it is.
func (p *policy) start(ask, apply func()) {
	p.running++
	p.run.pool.start(func() {
		ask()
		p.run.lock()
		defer p.run.unlock()
		p.running--
		apply()
	})
}

// inspect sets the outlook of l soon.
func (p *policy) inspect(l *lease) {
	l.inspecting = true
	var o *outlook
	p.start(func() { o = p.outlook(l) }, func() {
		l.outlook = cmp.Or(l.outlook, o)
		l.schedule()
	})
}

// fail ends the attempt of l.
func (p *policy) fail(l *lease, f *failure) {
	l.enter(failed)
	left := l.limit.sub(p.run.now)
	var o *outlook
	p.start(func() {
		o = p.outlook(l)
		p.decide(l, f, o, left)
	}, func() {
		l.failure, l.outlook = f, o
		switch {
		case l.state == over:
		case f.target != nil:
			l.deadLetterLater()
		default:
			l.releaseLater()
		}
	})
}

var (
	defaultBackoff = Exponential(time.Second, 5*time.Minute)
	errRetention   = errors.New("pubsub: the message would expire before its next attempt")
)

// decide completes f. The message can be hidden for at most longest. The state must not be locked.
func (p *policy) decide(l *lease, f *failure, o *outlook, longest time.Duration) {
	r := p.run
	v, _ := errors.AsType[*verdict](f.err)
	switch {
	case f.stopped:
		if !errors.Is(f.err, ErrStopped) {
			f.err = fmt.Errorf("%w: %w", ErrStopped, f.err)
		}
	case v != nil && v.after != nil:
		f.after = *v.after
	case r.Backoff != nil:
		f.after = r.Backoff(l.ReceiveCount)
	default:
		f.after = defaultBackoff(l.ReceiveCount)
	}
	f.at, f.after = r.clock(), max(0, min(f.after, longest))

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
			l, "error", f.err, "backoff", f.after, "expires_in", o.expires.sub(f.at))
	case permanent:
		r.log(slog.LevelWarn, "there is no dead-letter queue for a Permanent error", l)
	}
}

// outlook asks the queue about a message. The state must not be locked.
func (p *policy) outlook(l *lease) *outlook {
	r := p.run
	o := &outlook{target: r.deadLetterQueue(), attempts: r.MaxReceiveCount}
	receives := l.ReceiveCount
	if l.DeadLetterSource != "" { // receives in another queue do not count (rule 15.14)
		if earlier, _ := strconv.Atoi(l.Attributes[DeadLetterReceiveCount].StringValue); 0 < earlier && earlier < receives {
			receives -= earlier
		}
	}
	if q, ok := r.Queue.(memsqs.AnyQueue); ok {
		if n, left, err := memsqs.Progress(q, l.ReceiptHandle); err == nil {
			receives, o.expires = n, r.clock().add(left)
		}
		// The queue applies its own policy in any case, but gives no reason.
		if cfg := q.Config(); cfg.DeadLetterQueue != nil && (o.attempts == 0 || cfg.MaxReceiveCount < o.attempts) {
			if o.attempts = cfg.MaxReceiveCount; o.target == nil || receives >= o.attempts {
				o.target = cfg.DeadLetterQueue
			}
		}
	} else if restarted := l.DeadLetterSource != "" && l.SequenceNumber != ""; !restarted && !l.SentAt.IsZero() { // rule 15.6
		// A message that seems to have come after its retention shows that the clocks differ.
		if d := p.source.get(r, r.Queue); d > 0 && time.Since(l.SentAt)-r.clock().sub(l.received) < d+time.Minute {
			o.expires = r.clock().add(d - time.Since(l.SentAt))
		}
	}
	o.last = o.attempts > 0 && receives >= o.attempts
	return o
}
