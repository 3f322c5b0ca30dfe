package pubsub

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/memsqs/memsqs"
)

// maxTrying is how long a message to a FIFO queue is tried. SQS remembers a deduplication id
// for 5 minutes, and the last call can take maxCallTime.
const maxTrying = 4 * time.Minute

// maxSends is how many calls PublishAll makes to a distant queue at the same time.
const maxSends = 16

// A publishing is a call of PublishAll.
type publishing struct {
	*Publisher
	ctx     context.Context
	queue   Description
	limit   *memsqs.Limit // nil if there is none, or if it is not known
	skipBad bool

	results []memsqs.SendResult
	failed  map[int]error // by index
	groups  [][]*outgoing // what is left of each group; first those with a message to try again
	broken  int           // calls in a row that failed as a whole
	singles int           // how many calls must have one message, because a batch was refused
	full    bool          // the queue has stayed full for all attempts of a message, and since
}

type outgoing struct {
	memsqs.SendInput
	index    int
	unsure   time.Time // the first try that may have taken effect
	failures int
	err      error // of the latest call
	accepted bool
}

// publish is PublishAll that returns the errors by index. With skipBad, a FIFO group goes on after
// a message that the queue can never accept.
func (p *Publisher) publish(ctx context.Context, in []memsqs.SendInput, skipBad bool) ([]memsqs.SendResult, map[int]error) {
	s := &publishing{Publisher: p, ctx: ctx, queue: Describe(p.Queue), skipBad: skipBad, results: make([]memsqs.SendResult, len(in)), failed: make(map[int]error)}
	if err := p.check(ctx, s.queue); err != nil {
		for i := range in {
			s.failed[i] = err
		}
		return s.results, s.failed
	}
	if len(in) > 1 {
		s.limit = s.queue.Config().Limit
	}
	byID := make(map[string]int) // indexes of s.groups
	for i := range in {
		m, err := p.address(in[i], s.queue.FIFO)
		if err != nil {
			s.failed[i] = err
			continue
		}
		g, ok := byID[m.GroupID]
		if !ok || !s.queue.FIFO {
			g = len(s.groups)
			byID[m.GroupID] = g
			s.groups = append(s.groups, nil)
		}
		s.groups[g] = append(s.groups[g], &outgoing{SendInput: m, index: i})
	}

	// Any other Sender may hide a queue in process, which keeps the order of all messages.
	s.finish(len(in) > 100 && s.queue.distant())
	return s.results, s.failed
}

// finish sends the messages that are left. With overlap, it makes concurrent calls as soon as the
// queue has answered one.
func (s *publishing) finish(overlap bool) {
	for len(s.groups) > 0 {
		if err := s.step(); err != nil { // another call would fail, too
			for _, g := range s.groups {
				s.fail(g, err, err)
			}
			return
		}
		if overlap && s.broken == 0 && s.singles == 0 {
			s.split()
			return
		}
	}
}

// split divides the groups among concurrent parts, and finishes these.
func (s *publishing) split() {
	var parts [maxSends]publishing
	var all sync.WaitGroup
	for i := range parts {
		part := &parts[i]
		*part = *s
		part.groups, part.failed = nil, make(map[int]error)
		for at := i * maxBatchEntries; at < len(s.groups); at += maxSends * maxBatchEntries {
			part.groups = append(part.groups, s.groups[at:min(at+maxBatchEntries, len(s.groups))]...)
		}
		all.Go(func() { part.finish(false) })
	}
	all.Wait()
	for _, part := range parts {
		maps.Copy(s.failed, part.failed)
	}
}

// fail gives up messages, with one error for the first and another for the rest.
func (s *publishing) fail(messages []*outgoing, first, rest error) {
	for _, m := range messages {
		s.failed[m.index], first = first, rest
	}
}

// next returns the messages of the next call, which come from the first n groups. It takes one of
// each: with two messages of a group, SQS could fail the first and accept the second.
func (s *publishing) next() (call []*outgoing, n int) {
	most, size := maxBatchEntries, 0
	if s.singles > 0 {
		most = 1
		s.singles--
	}
	for i, g := range s.groups {
		if !s.FillCalls {
			g = g[:1]
		}
		for _, m := range g {
			size += m.Size()
			if len(call) > 0 && (len(call) == most || size > maxBatchSize || s.tooLate(m, 0) || s.limit != nil && !s.limit.Fits(len(call)+1, size)) {
				return call, n
			}
			call, n = append(call, m), i+1
		}
	}
	return call, n
}

// tooLate reports whether another try after a pause could put m into a FIFO queue twice.
func (s *publishing) tooLate(m *outgoing, pause time.Duration) bool {
	return s.queue.FIFO && !m.unsure.IsZero() && pause > maxTrying-time.Since(m.unsure)
}

// step makes a call, and waits until the next one. It returns an error if there is no point in
// another call.
func (s *publishing) step() error {
	if err := s.ctx.Err(); err != nil {
		return err
	}
	if s.tooLate(s.groups[0][0], 0) { // it has waited behind other messages
		return s.settle(nil, 1)
	}
	call, n := s.next()
	began := time.Now()
	results, err := s.send(call)
	batch, partly := errors.AsType[*memsqs.BatchError](err)
	switch verdict := s.queue.Judge(err); {
	case err == nil || partly:
		s.broken = 0
	case s.ctx.Err() != nil:
		return s.ctx.Err()
	case verdict == BadMessage || errors.Is(err, memsqs.ErrQueueFull):
		s.broken = 0
		if len(call) > 1 { // the queue may accept some of the messages
			s.singles = len(call)
			return nil
		}
	case verdict == TryAgain:
		if s.broken++; s.broken == s.attempts() {
			return gaveUp(s.broken, err)
		}
	default:
		return err
	}
	for i, m := range call {
		if m.err = err; partly {
			m.err = batch.Failed[i]
		}
		if m.err == nil {
			m.accepted, s.full = true, false
			if i < len(results) {
				s.results[m.index] = results[i]
			}
			continue
		}
		m.failures++
		if m.unsure.IsZero() && !errors.Is(m.err, memsqs.ErrQueueFull) {
			m.unsure = began
		}
	}
	return s.settle(call, n)
}

func (s *publishing) send(call []*outgoing) ([]memsqs.SendResult, error) {
	ctx := s.ctx
	if s.queue.Local == nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, maxCallTime)
		defer cancel()
	}
	if len(call) == 1 {
		in := call[0].SendInput
		if call[0].failures == 0 && s.attempts() > 1 && s.queue.distant() {
			in.Shareable = true // if that fails, the message still gets a request of its own
		}
		result, err := s.Queue.Send(ctx, in)
		return []memsqs.SendResult{result}, err
	}
	in := make([]memsqs.SendInput, len(call))
	for i, m := range call {
		in[i] = m.SendInput
	}
	return s.Queue.SendBatch(ctx, in)
}

// canRetry reports whether a message that has failed has an attempt left. While a queue stays full,
// each message gets one attempt, because it may be small enough.
func (s *publishing) canRetry(m *outgoing) bool {
	return s.queue.Judge(m.err) == TryAgain && m.failures < s.attempts() && !(s.full && errors.Is(m.err, memsqs.ErrQueueFull))
}

// settle decides what happens to the first n groups after a call, and waits until the next call.
func (s *publishing) settle(call []*outgoing, n int) error {
	var pause time.Duration
	var cause error
	for _, m := range call {
		if m.err != nil && s.canRetry(m) {
			pause, cause = max(pause, s.backoff(m.failures)), m.err
		}
	}
	var again, others [][]*outgoing
	for _, g := range s.groups[:n] {
		for len(g) > 0 && g[0].accepted {
			g = g[1:]
		}
		if len(g) == 0 {
			continue
		}
		m := g[0]
		if m.err != nil && s.FillCalls {
			g = slices.DeleteFunc(g, func(m *outgoing) bool { return m.accepted })
		}
		switch {
		case m.err == nil:
			others = append(others, g)
		case s.skipBad && len(g) > 1 && (s.queue.Judge(m.err) == BadMessage || s.limit != nil && 0 < s.limit.MaxBytes && s.limit.MaxBytes < m.Size()):
			s.failed[m.index], others = m.err, append(others, g[1:])
		case s.queue.Judge(m.err) != TryAgain:
			s.fail(g, m.err, ErrHeldBack)
		case s.canRetry(m) && !s.tooLate(m, pause):
			again = append(again, g)
		default:
			s.full = s.full || errors.Is(m.err, memsqs.ErrQueueFull)
			s.fail(g, gaveUp(m.failures, m.err), ErrHeldBack)
		}
	}
	s.groups = append(s.groups[n-len(again):], others...)
	copy(s.groups, again)
	if len(again) > 0 && !sleep(s.ctx, pause) {
		return fmt.Errorf("%w before another try, after: %w", s.ctx.Err(), cause)
	}
	return nil
}

func gaveUp(attempts int, err error) error {
	return fmt.Errorf("pubsub: gave up after %d attempts: %w", attempts, err)
}
