// This file runs each sample that handles jobs through the ordinary troubles of a service.

package services_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/durable"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/pubsub"
)

// handler is the type of a Consumer's Handler.
type handler = func(context.Context, memsqs.Message) error

var errDown = errors.New("down")

// addresses are the recipients of the mails that each test sends.
var addresses = []string{"ann@example.com", "bob@example.com", "eve@example.com"}

// A trouble describes what goes wrong while a sample runs.
type trouble struct {
	name      string
	firstTry  time.Duration // how long the first attempt of each mail takes
	failsOnce bool          // the first attempt of each mail fails
	badJob    bool          // all attempts of the last mail fail
	panics    bool          // a failure is a panic
	outage    time.Duration // how long the mail server is down after the start
	restart   bool          // the program stops after five seconds, and starts again
}

var troubles = []trouble{
	{name: "none"},
	{name: "slow handler", firstTry: 45 * time.Second},
	{name: "failing handler", failsOnce: true},
	{name: "bad job", badJob: true},
	{name: "panic", badJob: true, panics: true},
	{name: "outage at the start", outage: time.Minute},
	{name: "restart", firstTry: time.Hour, restart: true},
}

// deliverable returns the addresses that must get their mail.
func (tr trouble) deliverable() []string {
	if tr.badJob {
		return addresses[:len(addresses)-1]
	}
	return addresses
}

// A mailServer is the dependency of the handlers, and suffers from a trouble.
type mailServer struct {
	trouble
	started time.Time

	mu        sync.Mutex // guards the maps
	tried     map[string]bool
	delivered map[string]bool
}

func newMailServer(tr trouble) *mailServer {
	return &mailServer{trouble: tr, started: time.Now(), tried: make(map[string]bool), delivered: make(map[string]bool)}
}

func (s *mailServer) ping(context.Context) error {
	if time.Since(s.started) < s.outage {
		return errDown
	}
	return nil
}

func (s *mailServer) deliver(ctx context.Context, _ memsqs.Message, mail Mail) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	s.mu.Lock()
	first := !s.tried[mail.To]
	s.tried[mail.To] = true
	s.mu.Unlock()

	// After a restart, no attempt is slow, even if the first process has not reached its job.
	restarted := s.restart && time.Since(s.started) > time.Second
	if first && !restarted {
		select {
		case <-time.After(s.firstTry):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	bad := !slices.Contains(s.deliverable(), mail.To)
	if bad && s.panics {
		panic("bad job")
	}
	if bad || first && s.failsOnce || s.ping(ctx) != nil {
		return errDown
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delivered[mail.To] = true
	return nil
}

func (s *mailServer) recipients() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.delivered))
}

// A program is a sample whose queues are open.
type program struct {
	jobs, dead memsqs.AnyQueue
	send       func(ctx context.Context, address string) error // nil sends a mailJob to jobs
	run        func(context.Context) error
}

// A sample builds a program whose handlers call the server.
type sample func(t *testing.T, store *durable.Store, server *mailServer) program

// endure checks that a sample delivers all good mails, and gives up on the bad one.
func endure(t *testing.T, tr trouble, build sample) {
	t.Chdir(t.TempDir()) // for the database of an outbox
	memsqstest.Test(t, func(t *testing.T) {
		server := newMailServer(tr)
		start := func() (p program, stop func()) {
			store, err := durable.Open("queues.db", durable.Options{SyncInterval: time.Hour})
			require.NoError(t, err)
			p = build(t, store, server)
			ctx, cancel := context.WithCancel(t.Context())
			var running sync.WaitGroup
			running.Go(func() {
				if err := p.run(ctx); !errors.Is(err, context.Canceled) {
					assert.NoError(t, err)
				}
			})
			stop = sync.OnceFunc(func() {
				cancel()
				running.Wait()
				assert.NoError(t, store.Close())
			})
			t.Cleanup(stop)
			return p, stop
		}

		p, stop := start()
		for _, to := range addresses {
			if p.send != nil {
				require.NoError(t, p.send(t.Context(), to))
			} else {
				require.NoError(t, mailJob.Send(t.Context(), p.jobs, Mail{To: to}, pubsub.WithGroup(to)))
			}
		}
		time.Sleep(5 * time.Second)
		if tr.restart {
			stop()
			require.Empty(t, server.recipients(), "the restart must interrupt the jobs")
			p, _ = start()
			time.Sleep(5 * time.Second) // Keep it running for a readiness probe, even if the jobs end at once.
		}
		for p.jobs.Stats().Messages > 0 {
			require.Less(t, time.Since(server.started), 4*24*time.Hour, "jobs are stuck")
			time.Sleep(time.Minute)
		}
		assert.Equal(t, tr.deliverable(), server.recipients())
		assert.Equal(t, len(addresses)-len(tr.deliverable()), p.dead.Stats().Messages)
	})
}

// standard returns the queues of the first service.
func standard(t *testing.T, store *durable.Store) program {
	jobs, dead, err := openQueues(store.Queue)
	require.NoError(t, err)
	return program{jobs: jobs, dead: dead}
}

// fifo returns FIFO queues with the settings of the first service.
func fifo(t *testing.T, store *durable.Store) program {
	dead, err := store.FIFOQueue(memsqs.Config{Name: "dead.fifo", Retention: memsqs.Forever})
	require.NoError(t, err)
	jobs, err := store.FIFOQueue(memsqs.Config{Name: "jobs.fifo", Retention: memsqs.Forever, DeadLetterQueue: dead, MaxReceiveCount: 5})
	require.NoError(t, err)
	return program{jobs: jobs, dead: dead}
}

// handledBy gives p the Consumer of the first service, with another handler.
func (p program) handledBy(handle handler) program {
	c := newConsumer(p.jobs)
	c.Handler = handle
	p.run = c.Run
	return p
}

func (s *mailServer) route() pubsub.Route { return mailJob.Route(s.deliver) }

func TestConsumersEndureTroubles(t *testing.T) {
	for name, build := range map[string]sample{
		"first service": func(t *testing.T, store *durable.Store, s *mailServer) program {
			return standard(t, store).handledBy(pubsub.ByKind(s.route()))
		},
		"withLimits": func(t *testing.T, store *durable.Store, s *mailServer) program {
			return standard(t, store).handledBy(pubsub.ByKind(withLimits(s.route(), 3, 10*time.Second)))
		},
		"coalesce": func(t *testing.T, store *durable.Store, s *mailServer) program {
			return fifo(t, store).handledBy(coalesce(s.route().Handler))
		},
		"forward": func(t *testing.T, store *durable.Store, s *mailServer) program {
			p := fifo(t, store).handledBy(s.route().Handler)
			p.send = func(ctx context.Context, to string) error {
				return forward(ctx, p.jobs, `{"To":"`+to+`"}`, map[string]string{"customer": to})
			}
			return p
		},
		"newWebhookConsumer": func(t *testing.T, store *durable.Store, s *mailServer) program {
			c, jobs, dead, err := newWebhookConsumer(store, s.route())
			require.NoError(t, err)
			return program{jobs: jobs, dead: dead, run: c.Run}
		},
		"newBatchConsumer": func(t *testing.T, store *durable.Store, s *mailServer) program {
			p := standard(t, store)
			p.run = newBatchConsumer(p.jobs, func(ctx context.Context, msgs []memsqs.Message) error {
				var errs []error
				for _, m := range msgs {
					errs = append(errs, s.route().Handler(ctx, memsqs.Message{Body: m.Body}))
				}
				return errors.Join(errs...)
			}).Run
			return p
		},
		"eventRoute": func(t *testing.T, store *durable.Store, s *mailServer) program {
			p := standard(t, store).handledBy(pubsub.ByKind(eventRoute(func(ctx context.Context, order int) error {
				return s.deliver(ctx, memsqs.Message{}, Mail{To: addresses[order]})
			})))
			p.send = func(ctx context.Context, to string) error {
				event := fmt.Sprintf(`{"detail-type":"Order Paid","detail":{"order":%d}}`, slices.Index(addresses, to))
				_, err := p.jobs.Send(ctx, memsqs.SendInput{Body: event})
				return err
			}
			return p
		},
	} {
		for _, tr := range troubles {
			t.Run(name+"/"+tr.name, func(t *testing.T) { endure(t, tr, build) })
		}
	}
}

func TestReceiveLoopsEndureTroubles(t *testing.T) {
	// careful adds the heartbeat and the backoff of the guide to a handler.
	careful := func(q memsqs.AnyQueue, handle handler) handler {
		return func(ctx context.Context, m memsqs.Message) error {
			err := withHeartbeat(ctx, q, m, func(ctx context.Context) error { return handle(ctx, m) })
			if err != nil {
				return errors.Join(err, retryLater(ctx, q, m, err))
			}
			return nil
		}
	}
	plain := func(_ memsqs.AnyQueue, handle handler) handler { return handle }
	for name, loop := range map[string]struct {
		open func(*testing.T, *durable.Store) program
		wrap func(memsqs.AnyQueue, handler) handler
	}{
		"standard":          {standard, plain},
		"FIFO":              {fifo, plain},
		"standard, careful": {standard, careful},
		"FIFO, careful":     {fifo, careful},
	} {
		build := func(t *testing.T, store *durable.Store, s *mailServer) program {
			p := loop.open(t, store)
			p.run = func(ctx context.Context) error { return receiveLoop(ctx, p.jobs, loop.wrap(p.jobs, s.route().Handler)) }
			return p
		}
		for _, tr := range troubles {
			if !tr.panics { // The loop leaves a panic to its caller.
				t.Run(name+"/"+tr.name, func(t *testing.T) { endure(t, tr, build) })
			}
		}
	}
}
