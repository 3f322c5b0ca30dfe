package memsqstest

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/sqshttp"
)

// A trial is one scenario with one consumer. After a finding, its waits return at once, so a
// scenario needs no checks between its steps.
type trial struct {
	ConsumerOptions
	scenario scenario
	run      func(context.Context, *Env) error
	pace     pace
	known    []*kind      // faults that are not reported again
	looks    atomic.Int64 // at the state; it stops growing if the bubble's clock stands still

	queue, dead *Queue
	template    Env
	consumer    *Env   // the latest start
	interrupted []*Env // the earlier ones

	mu       sync.Mutex // guards the fields below; locked before the queues
	tasks    []*task
	handles  bool          // the consumer calls Env.Handle
	exit     string        // how the consumer has last ended by itself
	took     time.Duration // see outcome
	findings []finding
	log      string
}

// try runs a scenario.
func (c *consumerCheck) try(t *testing.T, s scenario) outcome {
	t.Helper()
	r := &trial{ConsumerOptions: c.ConsumerOptions, scenario: s, run: c.run, pace: c.pace(), known: c.known, handles: c.handles}
	if c.Loopback {
		e := serve(t, ServeOptions{HandlerTime: cmp.Or(c.handlerTime, maxHandlerTime)})
		defer e.close()
		r.play(t, e)
	} else {
		r.playInBubble(t, 20*time.Second)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return outcome{s, slices.Clone(r.findings), r.handles, r.took, r.log}
}

// playInBubble plays the scenario in a bubble. It abandons the bubble if goroutines remain in it,
// or if its clock stands still for the given real time.
func (r *trial) playInBubble(t *testing.T, patience time.Duration) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer func() {
			if v := recover(); v != nil && !strings.HasPrefix(fmt.Sprint(v), "deadlock: main bubble goroutine has exited") {
				panic(v)
			}
		}()
		synctest.Test(t, func(*testing.T) {
			r.play(t, nil)
			time.Sleep(r.pace.settle)
		})
	}()
	for looks, still := int64(0), 0; still < 10; still++ {
		select {
		case <-ended:
			return
		case <-time.After(patience / 10):
		}
		if n := r.looks.Load(); n != looks {
			looks, still = n, -1
		}
	}
	r.found(frozenClock, "for %v of real time, a goroutine has been busy or has waited for something outside the bubble", patience)
}

// play plays the scenario, at an endpoint unless e is nil.
func (r *trial) play(t *testing.T, e *Endpoint) {
	if err := r.setUp(t, e); err != nil {
		r.found(badSetUp, "%v", err)
		return
	}
	r.scenario.play(r)
	r.drain()
	r.sleep(r.pace.settle)
	r.drain()
	drained := !r.isOver() && r.queue.Stats().Messages == 0
	r.stop()
	if drained {
		r.account()
	}
	r.look()
}

func (r *trial) setUp(t *testing.T, e *Endpoint) (err error) {
	suffix := ""
	if r.scenario.fifo || r.allFIFO() {
		suffix = ".fifo"
	}
	cfg := memsqs.Config{Name: "memsqs-dead-letters" + suffix, Retention: 14 * 24 * time.Hour}
	var server *sqshttp.Server
	url := "http://localhost"
	if e != nil {
		server, url, cfg.Clock = e.Server, e.URL, e.clock
	} else if server, err = newServer(sqshttp.Options{}); err != nil {
		return err
	}
	if r.dead, err = create(t, cfg); err != nil {
		return err
	}
	cfg.Name, cfg.VisibilityTimeout = cmp.Or(r.QueueName, "queue"+suffix), new(cmp.Or(r.VisibilityTimeout, 30*time.Second))
	cfg.Retention -= 24 * time.Hour // or a pubsub.Consumer warns
	cfg.DeadLetterQueue, cfg.MaxReceiveCount = r.dead, cmp.Or(r.scenario.maxReceives, 5)
	if r.queue, err = create(t, cfg); err != nil {
		return err
	}
	r.template = Env{
		Queue: r.queue, DeadLetterQueue: r.dead, QueueName: cfg.Name, QueueURL: queueURL(url, cfg.Name),
		HTTPClient: &http.Client{Transport: server}, Endpoint: url, trial: r,
	}
	return cmp.Or(server.Add(r.dead), server.Add(r.queue))
}

// start starts the consumer under a supervisor.
func (r *trial) start() {
	if r.isOver() {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	env := new(r.template)
	env.cancel, r.consumer = cancel, env
	r.queue.log.note("the consumer starts")
	go func() {
		for r.runOnce(ctx, env) != nil && sleep(ctx, r.pace.restart) {
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		env.returned = true
	}()
}

func (r *trial) runOnce(ctx context.Context, env *Env) error {
	// A process that fails takes its goroutines with it.
	process, kill := context.WithCancel(ctx)
	result := make(chan error)
	go guard(func() error { return r.run(process, env) }, func(err error) { result <- err })
	err := <-result
	exit := "the consumer has returned nil before its context was done"
	if context.AfterFunc(ctx, kill); err != nil {
		kill()
		exit = fmt.Sprint("the consumer has ended with: ", err)
	}
	if ctx.Err() == nil {
		r.queue.log.note("%s", exit)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.exit = exit
	}
	return err
}

// stop stops the consumer and waits for it, even after a finding.
func (r *trial) stop() {
	env := r.consumer
	if env == nil {
		return
	}
	r.consumer = nil
	r.queue.log.note("the consumer is told to stop")
	env.cancel()
	limit := r.pace.stop
	if slices.Contains(r.known, hangingStop) {
		limit = r.pace.settle
	}
	skipped := time.Now()
	if !r.poll(limit, func() bool {
		if e := r.queue.endpoint; e != nil && time.Since(skipped) > busyTime && e.handlers.Load() == 0 && e.endPolls() {
			skipped = time.Now()
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		return env.returned
	}) && !r.isOver() {
		r.found(hangingStop, "the consumer still runs %s after its context was done", short(limit))
	}
}

// interrupt stops a consumer that has work to do.
func (r *trial) interrupt() {
	if r.consumer != nil {
		r.interrupted = append(r.interrupted, r.consumer)
	}
	r.stop()
}

// stopWhenBusy starts the consumer, and stops it as soon as it works on a message.
func (r *trial) stopWhenBusy() {
	received := r.queue.Stats().Received
	r.start()
	r.wait(r.pace.stop, func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		stats := r.queue.Stats()
		return r.consumer.running > 0 || stats.Messages == 0 || !r.handles && stats.Received > received
	})
	r.interrupt()
}

// waitForPoll waits until the consumer asks for messages.
func (r *trial) waitForPoll() {
	r.wait(r.pace.stop, func() bool { return r.queue.Stats().Waiting > 0 || r.queue.log.callSummary().received })
}

// drain waits until the queue is empty and no handler runs.
func (r *trial) drain() {
	progress, progressed := 0, time.Now()
	changes, changed := 0, time.Now()
	untouched := time.Now() // the latest look before the first receive
	r.wait(math.MaxInt64, func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		running := r.consumer.running > 0 || slices.ContainsFunc(r.interrupted, func(e *Env) bool { return e.running > 0 })
		stats := r.queue.Stats()
		if stats.Received == 0 {
			untouched = time.Now()
		}
		if stats.Messages == 0 && !running {
			r.took = max(r.took, time.Since(untouched))
			return true
		}
		if n := r.queue.log.changeCount(); n != changes || running {
			changes, changed = n, time.Now()
		} else if time.Since(changed) > r.pace.settle {
			r.skipBackoff()
		}
		n := min(int(stats.Received), 200)
		for _, t := range r.tasks {
			n += min(t.attempts, 25)
		}
		if n != progress {
			progress, progressed = n, time.Now()
		}
		limit := r.pace.stuck
		if calls := r.queue.log.callSummary(); !r.Loopback {
			limit += 2 * calls.longestWait
		} else if r.scenario.slow {
			limit += 2 * calls.longestLease
		}
		if time.Since(progressed) > limit {
			r.foundLocked(stuckQueue, "no progress for %s, with %d visible and %d hidden messages%s", short(limit), stats.Visible, stats.Messages-stats.Visible, r.hints())
		}
		return false
	})
}

// skipBackoff makes the messages visible if all of them only wait for their next attempt. A backoff
// of hours is correct, but would take thousands of long polls. r.mu must be held.
func (r *trial) skipBackoff() {
	msgs := r.queue.Peek(len(r.tasks))
	for _, m := range msgs {
		if m.State != memsqs.InFlight || !slices.ContainsFunc(r.tasks, func(t *task) bool { return t.messageID == m.ID && t.resting }) {
			return
		}
	}
	r.queue.log.note("the test cuts the wait for the next attempt short")
	for _, t := range r.tasks {
		if t.resting {
			t.resting = false
			r.queue.inner.ChangeVisibility(context.Background(), r.queue.latestHandle(t.messageID), 0) // if it fails, the wait goes on
		}
	}
}

func (r *trial) sleep(d time.Duration) { r.wait(d, func() bool { return false }) }

// wait waits until done returns true, the time is over, or there is a finding.
func (r *trial) wait(within time.Duration, done func() bool) {
	r.poll(within, func() bool {
		r.look()
		return r.isOver() || done()
	})
}

// poll waits until done returns true, and reports whether it did so in the given time.
func (r *trial) poll(within time.Duration, done func() bool) bool {
	for start := time.Now(); !done(); r.looks.Add(1) {
		waited := time.Since(start)
		if waited >= within {
			return false
		}
		time.Sleep(min(tick+waited/20, r.pace.poll))
	}
	return true
}

// look looks for the faults that can happen at any time.
func (r *trial) look() {
	calls := r.queue.log.callSummary()
	r.mu.Lock()
	defer r.mu.Unlock()
	if invalid := cmp.Or(calls.invalid, r.dead.log.callSummary().invalid); invalid != "" {
		r.foundLocked(invalidCall, "SQS refuses %s", invalid)
	}
	if loop := cmp.Or(calls.flood, calls.loop); loop != "" {
		r.foundLocked(busyLoop, "%s", loop)
	}
	if slices.Contains(r.queue.lambdaWarnings(), ignoredFailures) {
		r.foundLocked(lostMessage, "%s", ignoredFailures)
	}
	if slices.ContainsFunc(r.interrupted, func(e *Env) bool { return e.overlaps }) {
		r.foundLocked(earlyStop, "a handler ran after the consumer had returned")
	}
}

// isOver reports whether a finding ends the scenario. The first scenario goes on where it can, to
// learn as much as possible.
func (r *trial) isOver() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.findings, func(f finding) bool { return f.kind.endsCheck || !r.scenario.first })
}

// hints returns what else may explain a finding. r.mu must be held.
func (r *trial) hints() string {
	hints := append([]string{""}, r.queue.lambdaWarnings()...)
	if r.exit != "" {
		hints = append(hints, r.exit)
	}
	return strings.Join(append(hints, r.queue.log.diagnosis()...), "; ")
}

func (r *trial) found(k *kind, format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.foundLocked(k, format, args...)
}

// foundLocked adds a finding, unless there is one of its kind. r.mu must be held.
func (r *trial) foundLocked(k *kind, format string, args ...any) {
	if slices.Contains(r.known, k) || slices.ContainsFunc(r.findings, func(f finding) bool { return f.kind == k }) {
		return
	}
	r.findings = append(r.findings, finding{k, strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", " ")})
	if k != frozenClock && r.queue != nil { // a queue cannot be used from outside its bubble
		r.log = r.queue.log.String()
	}
}
