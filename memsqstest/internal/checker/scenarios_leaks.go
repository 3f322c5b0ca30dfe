package checker

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/memsqs/memsqs/internal/fault"
	"github.com/memsqs/memsqs/internal/rule"
	"github.com/memsqs/memsqs/memsqstest/internal/bubble"
)

// These scenarios look for damage that grows with each failure, such as lost workers and leaked
// goroutines.

// These constants say how many failing messages a scenario sends at a time. The function checkLeaks
// sends them twice, in two rounds.
const (
	// If each failure leaks a worker, two rounds of 17 messages exhaust a pool of 32 workers.
	many = 17

	// Fewer messages suffice if they fail on every receive, because each causes several failures.
	some = 8
)

var handlerPanic = &scenario{
	name:        "panic",
	about:       "the handler panics once for each of many messages",
	needs:       needs{promiseRecovers},
	variantOf:   []*scenario{failedBatch},
	ordered:     true,
	maxReceives: 100,
	cures: cures{
		lostMessage: "after recover, return an error, for example through a named result",
		stuckQueue:  "recover inside the worker's loop, and free its slot and end its heartbeat with defer",
	},
	play: func(r *trial) { checkLeaks(r, causePanics) },
}

func causePanics(r *trial) {
	failureStep(r, "panics", func() {
		last := r.tasks.put(many, task{failures: 1, panics: true})
		r.tasks.put(1, task{group: last.group})
	})
	if crash := r.consumer.lastCrash(); crash != "" {
		r.findings.fault(endedByPanic, "%s", crash)
	}
}

var repeatedFailures = &scenario{
	name:              "repeated failures",
	about:             "bodies are malformed or come twice, and handlers fail or run out of time, again and again",
	needs:             needs{requireHandle, ownLoop, fakeTime},
	variantOf:         []*scenario{failedBatch},
	severity:          warning,
	failsFor:          []*kind{stuckQueue},
	allowsDeadLetters: inAnyCase,
	cures: cures{
		stuckQueue:  keepWorker,
		lostMessage: "delete only after a success; a handler can still fail while a duplicate arrives, or after its deadline",
	},
	play: func(r *trial) { checkLeaks(r, causeEachFailure) },
}

// causeEachFailure repeats, many times, each kind of failure that the consumer has already met in
// other scenarios.
func causeEachFailure(r *trial) {
	p := r.profile
	if p.runs(malformedBody) {
		crashedBefore := r.consumer.lastCrash() != ""
		failureStep(r, "malformed bodies", func() {
			r.tasks.put(many, task{malformed: "<malformed", failures: always})
			r.tasks.put(some, task{malformed: "{}", failures: always})
		})
		if crash := r.consumer.lastCrash(); crash != "" && !crashedBefore {
			r.findings.warn(endsAtError, "after a malformed body, %s", crash)
		}
	}
	if p.runs(poisonMessage, failedSend, throttledCall) {
		repairChanges := r.queue.Fail(many, "ChangeMessageVisibility", fault.Code("AccessDenied"))
		repairSends := r.dead.Fail(some/2, "SendMessage", fault.Code("AccessDenied"))
		failureStep(r, "poison messages, whose backoffs and copies fail", func() {
			r.tasks.put(some, task{failures: always})
		})
		repairChanges()
		repairSends()
	}
	if p.runs(duplicateDelivery) {
		repair := r.queue.Fail(-1, "ReceiveMessage", fault.Duplicate)
		// Let the running long polls end, so that the step begins with new ones.
		r.sleep(rule.MaxWaitTime)
		failureStep(r, "duplicates of messages that are being handled", func() {
			// Send the messages one by one, so that a worker is free to take each duplicate.
			for range many {
				r.tasks.put(1, task{takes: busyTime, failures: 1})
				r.sleep(busyTime / 2)
			}
		})
		repair()
	}
	if p.runs(slowHandler) && hasShortLimit(p) {
		n := min(max(2, int(10*time.Minute/p.limit)), many)
		failureStep(r, "handlers that run out of time", func() { r.tasks.put(n, task{takes: p.limit + time.Second}) })
	}
	if p.runs(failedHeartbeat) {
		repair := r.queue.Fail(-1, "ChangeMessageVisibility", fault.Code("AccessDenied"))
		failureStep(r, "failed heartbeats", func() { r.tasks.put(some, task{leases: 1.1}) })
		repair()
	}
}

// failureStep calls the given function, which must send messages that fail, and waits until the
// queue is empty. It then sends a good message, to see whether the consumer still has a worker for
// it.
func failureStep(r *trial, name string, put func()) {
	if r.findings.isOver() {
		return
	}
	r.step = name
	put()
	r.drain()
	r.tasks.put(1, task{})
	r.drain()
}

// checkLeaks calls the given function twice to cause two rounds of failures. It warns if the
// consumer loses workers or leaks goroutines.
//
// It counts the workers before the first round and after the second. It counts the goroutines of
// the idle consumer after each round. The first round lets most pools grow to their full size, so
// the goroutine count after that round is the baseline.
func checkLeaks(r *trial, round func(*trial)) {
	r.start()
	// In real time, play one round and count nothing. The timing is not exact there, and the
	// consumer's goroutines cannot be told from others.
	if r.profile.realTime {
		round(r)
		return
	}
	process := r.consumer.process
	workers := countWorkers(r)
	initial := bubble.Others()
	round(r)
	before := idleGoroutines(r)
	round(r)
	after := idleGoroutines(r)
	// If the consumer has exited while idle and was restarted, the counts are not comparable.
	if r.consumer.process != process {
		return
	}
	growth := len(after) - len(before)
	keepsGrowing := growth >= some && grewInBothRounds(initial, before, after)
	newSenders := countSenders(after) - countSenders(before)
	switch {
	case keepsGrowing || newSenders >= 2:
		r.findings.warn(goroutineLeak, "the idle consumer had %d goroutines, and %d after more failures; most of the new ones wait in %s", len(before), len(after), mostGrown(before, after))
	case growth <= -some:
		r.findings.warn(endedWorkers, "the idle consumer had %d goroutines, and %d after more failures", len(before), len(after))
	}
	left := countWorkers(r)
	if workers > 1 && left <= workers/2 {
		// If a hash of the random ids chooses the workers, both counts are random.
		r.findings.suspect(endedWorkers, "%d handlers ran at a time before the failures, and %d after them", workers, left)
	}
}

// countWorkers sends a small backlog, and returns the largest number of handlers that ran
// concurrently.
func countWorkers(r *trial) int {
	r.tasks.resetPeak()
	r.tasks.put(16, task{takes: busyTime})
	r.drain()
	return r.tasks.total().peak
}

// idleGoroutines leaves the consumer idle for some minutes, and returns the goroutines that remain.
// It warns if a heartbeat is still extending visibility timeouts by then.
func idleGoroutines(r *trial) []bubble.Goroutine {
	r.idle(3*time.Minute, 100)
	before := r.queue.Trace.Len()
	r.idle(2*time.Minute, 100)
	extensions := len(r.queue.Trace.Since(before, "ChangeMessageVisibility"))
	if extensions >= 2 {
		r.findings.warn(endlessHeartbeat, "the consumer made %d calls to change visibility timeouts, long after the last message was gone", extensions)
	}
	return bubble.Others()
}

// countSenders counts the goroutines that wait to send on a channel. They have probably leaked,
// because idle workers wait to receive.
func countSenders(all []bubble.Goroutine) (n int) {
	for _, g := range all {
		if g.WaitsToSend() {
			n++
		}
	}
	return n
}

// grewInBothRounds distinguishes a leak from a pool that starts workers on demand. A leak adds
// about the same number of goroutines in each round of failures, whereas a pool may happen to grow
// only in the second.
func grewInBothRounds(initial, between, final []bubble.Goroutine) bool {
	function := mostGrown(between, final)
	first := growthByFunction(initial, between)[function]
	second := growthByFunction(between, final)[function]
	return 2*first >= second
}

// mostGrown returns the name of the function that has gained the most waiting goroutines.
func mostGrown(before, after []bubble.Goroutine) string {
	growth := growthByFunction(before, after)
	functions := slices.Sorted(maps.Keys(growth))
	return slices.MaxFunc(functions, func(a, b string) int { return cmp.Compare(growth[a], growth[b]) })
}

// growthByFunction returns how the number of goroutines that wait in each function has changed.
func growthByFunction(before, after []bubble.Goroutine) map[string]int {
	growth := make(map[string]int)
	for _, g := range before {
		growth[g.Function()]--
	}
	for _, g := range after {
		growth[g.Function()]++
	}
	return growth
}
