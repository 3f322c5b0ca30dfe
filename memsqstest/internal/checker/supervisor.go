package checker

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest/internal/bubble"
)

// A Consumer runs the consumer under test until ctx is done.
type Consumer func(ctx context.Context, p *Process) error

// A Process represents the consumer from the moment a trial starts it until it has stopped,
// including any restarts after errors. It is not an operating system process. Package memsqstest
// builds an Env from it.
type Process struct {
	Queue, Dead, Output memsqs.AnyQueue
	Client              *http.Client
	URL                 string

	handler    *handler
	cancel     context.CancelFunc // cancels the consumer's context, which tells it to stop
	goroutines bubble.Family      // the consumer's goroutines, for the report of a hanging shutdown

	mu      sync.Mutex // guards current
	current processState
}

type processState struct {
	handlers    int  // the number of running calls of Handle
	stopped     bool // the trial has told the consumer to stop, and waits for it to return
	interrupted bool // the consumer was told to stop while it had work to do

	returned      bool          // the consumer has returned, and will not be restarted
	returnedAt    time.Duration // when it returned, on the clock of the queue's log
	returnedEarly bool          // the consumer returned before its context was done
	lateHandler   bool          // a call of Handle ended after the consumer had returned
}

// Handle implements memsqstest.Env.Handle.
func (p *Process) Handle(ctx context.Context, body string) error {
	return p.handler.handle(ctx, p, body)
}

func (p *Process) state() processState {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.current
}

func (p *Process) update(change func(*processState)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(&p.current)
}

func (p *Process) hasReturned() bool { return p.state().returned }

// whereItWaits returns a suffix for the report of a hanging shutdown, such as "; it waits in
// worker.flush (flush.go:12)". It returns "" if it finds no goroutine of p in the consumer's own
// code.
func (p *Process) whereItWaits() string {
	const most = 10
	places := p.goroutines.Places()
	if len(places) == 0 {
		return ""
	}
	if len(places) > most {
		places = append(places[:most], "…")
	}
	return "; it waits in " + strings.Join(places, ", ")
}

// A supervisor starts the consumer, and restarts it after an error or a panic.
type supervisor struct {
	run          Consumer
	test         *testing.T // the user's test, which the consumer may fail or skip
	queues       *queues
	handler      *handler
	findings     *findings
	restartAfter time.Duration

	// Only the goroutine that plays the scenario uses these fields.
	process   *Process   // the current process, or nil while the consumer is stopped
	processes []*Process // all processes that the trial has started

	running atomic.Int64 // the number of processes that have not returned

	mu   sync.Mutex // guards exit
	exit string     // describes the consumer's latest return that the trial did not ask for
}

const returnedNil = "the consumer has returned nil before its context was done"

func (s *supervisor) start() {
	q := s.queues
	ctx, cancel := context.WithCancel(context.Background())
	p := &Process{
		Queue:      q.queue.Public,
		Dead:       q.dead.Public,
		Output:     q.output.Public,
		Client:     q.client,
		URL:        q.url,
		handler:    s.handler,
		cancel:     cancel,
		goroutines: bubble.NewFamily(),
	}
	s.process = p
	s.processes = append(s.processes, p)
	q.queue.Log.Note("the consumer starts")
	s.running.Add(1)
	go p.goroutines.Do(ctx, func(ctx context.Context) {
		for s.runOnce(ctx, p) {
			if !bubble.Sleep(ctx, s.restartAfter) {
				break
			}
		}
		s.running.Add(-1)
		p.update(func(state *processState) {
			state.returned = true
			state.returnedAt = q.queue.Log.Elapsed()
			state.returnedEarly = ctx.Err() == nil
		})
	})
}

// runOnce calls the consumer's function, and reports whether it must be called again.
func (s *supervisor) runOnce(ctx context.Context, p *Process) (restart bool) {
	// Do not call the consumer if it has deleted a queue, because it could not even build its
	// client.
	if name := s.queues.deleted(); name != "" {
		s.findings.fault(deletedQueue, "the consumer cannot start again, because it has deleted the queue %s", name)
		return false
	}
	runCtx, kill := context.WithCancel(ctx)
	// Do not defer kill, because s.run may return nil and leave the consumer running in the
	// background.
	context.AfterFunc(ctx, kill)
	failedBefore := s.test.Failed()
	result := make(chan error)
	go bubble.Guard(func() error { return s.run(runCtx, p) }, func(err error) { result <- err })
	err := <-result

	// A real process loses all its goroutines when it crashes. To imitate that, cancel the
	// consumer's context after an error.
	exit := returnedNil
	if err != nil {
		kill()
		exit = fmt.Sprint("the consumer has ended with: ", err)
	}
	endedByItself := ctx.Err() == nil
	causedFailure := err == bubble.ErrExited || endedByItself && !failedBefore
	if s.test.Skipped() || s.test.Failed() && causedFailure {
		s.findings.fault(failedTest, "the function that runs the consumer has ended or failed the test")
		return false
	}
	if endedByItself {
		s.queues.queue.Log.Note("%s", exit)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.exit = exit
	}
	return err != nil
}

// signalStop tells the running consumer to stop, and returns its process.
func (s *supervisor) signalStop() *Process {
	p := s.process
	s.process = nil
	s.queues.queue.Log.Note("the consumer is told to stop")
	p.update(func(state *processState) { state.stopped = true })
	p.cancel()
	return p
}

// lastExit describes the consumer's latest return that the trial did not ask for. It returns "" if
// there has been none.
func (s *supervisor) lastExit() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.exit
}

// lastCrash is like lastExit, but returns "" if the consumer returned nil instead of failing or
// panicking.
func (s *supervisor) lastCrash() string {
	exit := s.lastExit()
	if exit == returnedNil {
		return ""
	}
	return exit
}

// anyProcess reports whether f is true for the state of any process that the trial has started.
func (s *supervisor) anyProcess(f func(processState) bool) bool {
	for _, p := range s.processes {
		if f(p.state()) {
			return true
		}
	}
	return false
}
