package checker

import (
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/fault"
	"github.com/memsqs/memsqs/memsqstest/internal/watch"
)

// In these scenarios, the consumer is told to stop at a bad moment.

// busyTime is how long a handler takes if a stop must come while it runs. Ten such handlers fit into
// the default timeout of Lambda.
const busyTime = 200 * time.Millisecond

// restarts are the scenarios that a consumer must skip if it cannot stop and start again.
var restarts = []*scenario{stopDuringWork, messageDuringStop, quickRestart}

var stopDuringWork = &scenario{
	name:  "stop",
	about: "the consumer stops in the middle of its work, and starts again later",
	cures: cures{lostMessage: "on a stop, delete only the messages whose handlers have succeeded"},
	play: func(r *trial) {
		r.tasks.put(5, task{takes: busyTime})
		startAndInterrupt(r)
		r.sleep(r.pace.settle)
		r.resume()
	},
}

var quickRestart = &scenario{
	name:        "quick restart",
	about:       "three times, the consumer stops in the middle of its work and starts again at once",
	maxReceives: 10,
	cures:       cures{stuckQueue: "before returning, release everything that the next start needs, such as locks and the slots of workers"},
	play: func(r *trial) {
		for range 3 {
			r.tasks.put(2, task{takes: busyTime})
			startAndInterrupt(r)
		}
		r.resume()
	},
}

// startAndInterrupt starts the consumer, and stops it as soon as it works on a message.
func startAndInterrupt(r *trial) {
	before := r.queue.Stats().Received
	r.start()
	r.wait(r.pace.stop, func() bool {
		stats := r.queue.Stats()
		busy := stats.Received > before
		if r.seen.get().handles {
			busy = r.consumer.process.state().handlers > 0
		}
		return busy || stats.Messages == 0
	})
	r.interrupt()
}

var messageDuringStop = &scenario{
	name:  "message during stop",
	about: "messages arrive just after the consumer is told to stop",
	play: func(r *trial) {
		r.start()
		r.waitForPoll()
		r.consumer.process.cancel()
		time.Sleep(time.Millisecond)
		r.tasks.put(3, task{takes: busyTime})
		r.interrupt()
		checkReleased(r)
		r.sleep(r.pace.settle)
		r.resume()
	},
}

// checkReleased warns if a graceful stop has neither handled a received message nor given it back.
func checkReleased(r *trial) {
	if !r.profile.GracefulStop || r.profile.realTime { // on a network, a stop can cut off an answer
		return
	}
	tasks := r.tasks.snapshot()
	unhandled := make(map[string]bool)
	for _, t := range tasks {
		unhandled[t.messageID] = t.state.attempts == 0
	}
	n := 0
	for _, m := range r.queue.Peek(len(tasks)) {
		if m.State == memsqs.InFlight && unhandled[m.ID] {
			n++
		}
	}
	if n > 0 {
		r.findings.warn(unreleased, "the consumer returned with %d messages that it had received but never handled", n)
	}
}

var slowStop = &scenario{
	name:              "slow stop",
	about:             "the consumer is told to stop while a slow handler runs",
	needs:             needs{promiseHeartbeats, timeForSlowHandlers},
	variantOf:         []*scenario{slowHandler, stopDuringWork},
	checksHeartbeat:   func(_ *Queue, p *Process) bool { return !p.hasReturned() },
	allowsDeadLetters: inAnyCase,
	cures:             cures{noHeartbeat: "let the heartbeat end with the handler, not with the consumer's context"},
	play: func(r *trial) {
		slow := r.tasks.put(1, task{outlasts: true})
		r.start()
		r.waitForHandler(slow)
		r.consumer.process.cancel()
		r.wait(forever, func() bool { return r.tasks.stateOf(slow).running == 0 })
		r.stop()
		r.start()
	},
}

var stopAfterWork = &scenario{
	name:        "stop after work",
	about:       "after some minutes, the consumer is told to stop just as handlers finish",
	needs:       needs{ownLoop, callsHandle},
	variantOf:   append([]*scenario{throttledCall}, restarts...), // a slow delete can fail
	severity:    warning,
	failsFor:    []*kind{interruptedHandler, undeletedAtStop},
	maxReceives: 100,
	cures:       cures{hangingStop: "a send to a full channel must end with the context, or its receivers must go on until it is closed"},
	play: func(r *trial) {
		p := r.profile
		n := 40 // fills the workers and their buffers
		switch {
		case p.Bulk: // a success counts only with the rest of its batch
			n = 1
		case p.realTime:
			n = 4
		}
		r.start()
		if !p.realTime {
			// A slow delete stops the clock if it holds a mutex, so try quick deletes first.
			r.idle(2*time.Minute, 100)
			stopAsHandlersFinish(r, n)
			n = min(n, 15)
		}
		repair := r.queue.Fail(-1, "DeleteMessage", fault.Slow(deleteLatency))
		stopAsHandlersFinish(r, n)
		repair()
		if !p.realTime && !p.Bulk && p.runs(slowHandler) {
			stopBeyondGrace(r)
		}
	},
}

// stopAsHandlersFinish stops the consumer when some of n handlers have finished and others are about
// to. It then lets a new consumer handle the rest.
func stopAsHandlersFinish(r *trial, n int) {
	process := r.consumer.process
	first := r.tasks.put(1, task{takes: busyTime / 2, ignoresStop: true})
	r.tasks.put(n-1, task{takes: busyTime, ignoresStop: true})
	r.waitForHandler(first)
	if n > 1 {
		r.wait(busyTime, func() bool { return r.tasks.stateOf(first).running == 0 })
	}
	if r.findings.isOver() {
		return
	}
	r.interrupt()
	if id := undeleted(r, process); id != "" {
		report := r.findings.warn
		graceRanOut := r.tasks.total().cutShort
		if r.profile.GracefulStop && !graceRanOut {
			report = r.findings.fault
		}
		report(undeletedAtStop, "message %.8s was handled, but the consumer returned without deleting it", id)
	}
	checkReleased(r)
	r.resume()
	r.drain()
}

// stopBeyondGrace stops the consumer while two handlers outlast the usual grace periods. If the
// consumer cancels them, one succeeds and the other fails.
func stopBeyondGrace(r *trial) {
	const takes = 50 * time.Second // two of them fit into pace.stop
	process := r.consumer.process
	first := r.tasks.put(1, task{takes: takes, succeedsAtStop: true})
	r.tasks.put(1, task{takes: takes})
	r.waitForHandler(first)
	r.sleep(busyTime)
	r.stop() // not interrupt, because the consumer need not wait for handlers after its grace period
	if undeleted(r, process) == first.messageID {
		r.findings.warn(undeletedAtStop, "message %.8s was handled as the grace period ended, but the consumer returned without deleting it", first.messageID)
	}
	r.resume()
}

// undeleted returns the id of a message that was handled but not deleted when p returned, or "".
func undeleted(r *trial, p *Process) string {
	if p == nil {
		return ""
	}
	state := p.state()
	if !state.returned || state.handlers > 0 || state.lateHandler { // these are other faults
		return ""
	}
	for _, t := range r.tasks.snapshot() {
		if t.state.successes > 0 && !r.queue.Log.WasDeleted(t.messageID, state.returnedAt) {
			return t.messageID
		}
	}
	return ""
}

// stopDuringPause stops the consumer just after several receives have failed, and starts it again.
// It warns if the stop waits for the consumer's pause.
func stopDuringPause(r *trial) {
	repair := r.queue.Fail(-1, "", fault.Code("ServiceUnavailable"))
	defer repair()
	r.waitForCalls(5*time.Minute, 10)
	calls := r.queue.Trace.Len()
	r.wait(r.pace.stuck, func() bool { return r.queue.Trace.Len() > calls })
	p := r.consumer.process
	if p == nil || p.hasReturned() {
		return
	}
	stoppedAt := r.queue.Log.Elapsed()
	restartWithRepair(r, repair)
	took := p.state().returnedAt - stoppedAt
	if took >= 10*time.Second {
		r.findings.warn(stopWaitsForPause, "after a failed receive, the consumer took %s to stop, although it had no messages", watch.Short(took))
	}
}

// stopDuringDelete stops the consumer just after a handler has succeeded, while all deletes have the
// given failure. It then starts the consumer again.
func stopDuringDelete(r *trial, failure error) {
	repair := r.queue.Fail(-1, "DeleteMessage", failure)
	t := r.tasks.put(1, task{})
	r.wait(r.pace.stuck, func() bool { return r.tasks.stateOf(t).successes > 0 })
	restartWithRepair(r, repair)
}

// restartWithRepair stops the consumer while calls fail, repairs the failure, and starts it again.
func restartWithRepair(r *trial, repair func()) {
	p := r.consumer.process
	r.stop()
	repair()
	r.queue.Plan.HangUp()
	if p != nil {
		r.poll(r.pace.stuck, p.hasReturned) // a hanging stop can hold what later scenarios need
	}
	r.start()
}
