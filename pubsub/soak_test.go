package pubsub_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// TestSoak handles many messages in consumers that start and stop. Calls to the queue take time,
// and some fail before or after they have taken effect. A standard queue sometimes delivers a
// message twice. Handlers fail, panic, hang, and ignore their context.
//
// In the end, every message has been handled and deleted. In a FIFO queue, two messages of a group
// were never handled at the same time, or out of order.
func TestSoak(t *testing.T) {
	groups, perGroup := 1000, trials(5, 30)
	for _, fifo := range []bool{false, true} {
		t.Run(map[bool]string{false: "standard", true: "FIFO"}[fifo], func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &soak{fifo: fifo, groups: make([]soakGroup, groups)}
				s.queue, s.dead = newQueue(t, memsqs.Config{}), newQueue(t, memsqs.Config{})
				if fifo {
					s.queue, s.dead = newFIFOQueue(t, memsqs.Config{}), newFIFOQueue(t, memsqs.Config{})
				}
				for g := range s.groups {
					s.groups[g].done = make([]bool, perGroup)
				}
				var all sync.WaitGroup
				for i := range 4 {
					all.Go(func() { s.send(t, i, 4) })
				}
				for i := range uint64(8) {
					all.Go(func() { s.consume(t, rand.New(rand.NewPCG(1, i))) })
				}
				all.Wait()
				s.check(t)
			})
		})
	}
}

// A soak knows what has happened to the messages. The body of a message is its number in its
// group.
type soak struct {
	fifo        bool
	queue, dead memsqs.AnyQueue

	mu     sync.Mutex
	groups []soakGroup
	hooks  struct{ received, deleted, released, lost, deadLettered, queueErrors int } // calls
	faults []string
}

type soakGroup struct {
	handling context.Context // of the handler that has a message, or nil
	latest   int             // the message that was handled last
	done     []bool          // messages that were handled
}

// send sends the messages of every so many groups.
func (s *soak) send(t *testing.T, first, step int) {
	p := &pubsub.Publisher{Queue: s.queue}
	for n := range s.groups[0].done {
		var in []memsqs.SendInput
		for g := first; g < len(s.groups); g += step {
			in = append(in, memsqs.SendInput{Body: strconv.Itoa(n), GroupID: strconv.Itoa(g)})
		}
		_, err := p.PublishAll(t.Context(), in)
		require.NoError(t, err)
		time.Sleep(time.Second)
	}
}

// consume runs one consumer after the other until the queue is empty.
func (s *soak) consume(t *testing.T, rng *rand.Rand) {
	total := uint64(len(s.groups) * len(s.groups[0].done))
	for s.queue.Stats().Deleted < total {
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(30+rng.IntN(200))*time.Second)
		c := &pubsub.Consumer{
			Queue:           &unsteady{Receiver: s.queue, fifo: s.fifo, rng: rand.New(rand.NewPCG(rng.Uint64(), 0))},
			DeadLetterQueue: s.dead,
			Concurrency:     1 + rng.IntN(100), HandlerTimeout: 60 * time.Second, Grace: time.Duration(rng.IntN(40)) * time.Second,
			Backoff: pubsub.Exponential(time.Second, 20*time.Second),
			Handler: func(ctx context.Context, m memsqs.Message) error {
				defer s.begin(ctx, m)()
				return s.handle(ctx, m)
			},
			Hooks: pubsub.Hooks{
				Received:     func(msgs []memsqs.Message, _ time.Duration) { s.count(&s.hooks.received, len(msgs)) },
				Deleted:      func(memsqs.Message) { s.count(&s.hooks.deleted, 1) },
				Released:     func(memsqs.Message, time.Duration) { s.count(&s.hooks.released, 1) },
				LeaseLost:    func(memsqs.Message, error) { s.count(&s.hooks.lost, 1) },
				DeadLettered: func(memsqs.Message, error) { s.count(&s.hooks.deadLettered, 1) },
				QueueError:   func(error, time.Duration) { s.count(&s.hooks.queueErrors, 1) },
			},
		}
		require.NoError(t, c.Run(ctx))
		cancel()
	}
}

func (s *soak) count(counter *int, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*counter += n
}

// place returns the group of m, and the number of m in it.
func (s *soak) place(m memsqs.Message) (*soakGroup, int) {
	group, _ := strconv.Atoi(m.GroupID)
	n, _ := strconv.Atoi(m.Body)
	return &s.groups[group], n
}

// begin checks the order of a FIFO group, and that no other handler, in any consumer, has a
// message of the group and a valid lease.
func (s *soak) begin(ctx context.Context, m memsqs.Message) (end func()) {
	if !s.fifo {
		return func() {}
	}
	fault := func(what string) {
		s.faults = append(s.faults, fmt.Sprintf("%s of group %s %s", m.Body, m.GroupID, what))
	}
	g, n := s.place(m)
	s.mu.Lock()
	defer s.mu.Unlock()
	if other := g.handling; other != nil {
		s.mu.Unlock()
		time.Sleep(time.Nanosecond) // until everything that is due now has happened
		s.mu.Lock()
		if g.handling == other && other.Err() == nil {
			fault("is handled while another one is")
		}
	}
	if n > 0 && !g.done[n-1] {
		fault("is handled before the previous one")
	}
	if n < g.latest {
		fault("is handled after a later one")
	}
	g.handling, g.latest = ctx, n
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if g.handling == ctx {
			g.handling = nil
		}
	}
}

// handle handles m or fails, depending on m and its number of receives.
func (s *soak) handle(ctx context.Context, m memsqs.Message) error {
	g, n := s.place(m)
	group, _ := strconv.Atoi(m.GroupID)
	rng := rand.New(rand.NewPCG(uint64(m.ReceiveCount), uint64(group)<<32+uint64(n)))
	time.Sleep(time.Duration(rng.IntN(3000)) * time.Millisecond)
	done := func(err error) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		g.done[n] = true
		return err
	}
	switch chance := rng.IntN(1000); {
	case m.ReceiveCount > 8:
	case chance < 30:
		return errors.New("no")
	case chance < 40:
		panic("on purpose")
	case chance < 45: // hangs
		<-ctx.Done()
		return context.Cause(ctx)
	case chance < 50: // ignores the end of its lease
		time.Sleep(time.Duration(80+rng.IntN(100)) * time.Second)
	case chance < 60:
		return done(pubsub.Permanent(errors.New("never")))
	}
	return done(nil)
}

func (s *soak) check(t *testing.T) {
	require.Empty(t, s.faults)
	for i, g := range s.groups {
		require.NotContains(t, g.done, false, "group %d", i)
	}
	stats := s.queue.Stats()
	require.Zero(t, stats.Messages)
	require.Equal(t, stats.Sent, stats.Deleted)
	require.Equal(t, s.hooks.received, s.hooks.deleted+s.hooks.released+s.hooks.lost)
	require.GreaterOrEqual(t, s.hooks.deadLettered, s.dead.Stats().Messages)
	t.Logf("%+v, %+v", s.hooks, stats)
	require.NotContains(t, []int{s.hooks.released, s.hooks.lost, s.dead.Stats().Messages, s.hooks.queueErrors}, 0)
}

// An unsteady queue takes up to 60 ms for a call. One call in a hundred fails, half of them after
// they have taken effect.
type unsteady struct {
	pubsub.Receiver
	fifo bool

	mu     sync.Mutex
	rng    *rand.Rand
	copies []memsqs.Message // to deliver twice
}

var errLine = errors.New("the line is broken")

func (q *unsteady) call(call func() error) error {
	q.mu.Lock()
	chance, before, after := q.rng.IntN(200), q.rng.IntN(30), q.rng.IntN(30)
	q.mu.Unlock()
	time.Sleep(time.Duration(before) * time.Millisecond)
	defer time.Sleep(time.Duration(after) * time.Millisecond)
	if chance == 0 {
		return errLine
	}
	if err := call(); err != nil || chance > 1 {
		return err
	}
	return errLine
}

func (q *unsteady) Receive(ctx context.Context, in memsqs.ReceiveInput) (msgs []memsqs.Message, err error) {
	err = q.call(func() (err error) {
		msgs, err = q.Receiver.Receive(ctx, in)
		return err
	})
	if err != nil {
		return nil, err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.fifo && len(msgs) < in.MaxMessages && len(q.copies) > 0 {
		msgs = slices.Concat(msgs, q.copies[:1])
		q.copies = q.copies[1:]
	}
	if len(msgs) > 0 && q.rng.IntN(100) == 0 {
		q.copies = append(q.copies, msgs[0])
	}
	return msgs, nil
}

func (q *unsteady) DeleteBatch(ctx context.Context, handles []string) error {
	return q.call(func() error { return q.Receiver.DeleteBatch(ctx, handles) })
}

func (q *unsteady) ChangeVisibilityBatch(ctx context.Context, changes []memsqs.VisibilityChange) error {
	return q.call(func() error { return q.Receiver.ChangeVisibilityBatch(ctx, changes) })
}
