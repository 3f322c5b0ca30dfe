package checker

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/memsqs/memsqs/internal/fault"
	"github.com/memsqs/memsqs/memsqstest/internal/watch"
)

// In these scenarios, calls to SQS fail. A scenario uses the error AccessDenied when the consumer
// itself must see the failure, because the SDKs do not retry that error.

var throttledCall = &scenario{
	name:  "throttled call",
	about: "two receives are throttled, and a delete fails",
	play: func(r *trial) {
		r.queue.Fail(2, "ReceiveMessage", fault.Code("RequestThrottled"))
		r.queue.Fail(1, "DeleteMessage", fault.Code("InternalError"))
		r.tasks.put(2, task{})
		r.start()
	},
}

var failedEntries = &scenario{
	name:        "failed entries",
	about:       "the handler fails once for a message, and the deletes of two others fail",
	variantOf:   []*scenario{throttledCall, poisonMessage, oneBadMessage},
	maxReceives: 10,
	cures:       cures{lostMessage: "find the failed entries of a batch by their ids, and repeat only those"},
	play: func(r *trial) {
		r.queue.Fail(2, "DeleteMessage", fault.Code("InternalError"))
		r.tasks.put(1, task{failures: 1})
		r.tasks.put(4, task{})
		r.start()
		r.drain()
		if !r.profile.lambda {
			checkEntries(r)
		}
	},
}

// checkEntries warns if the consumer has not retried the failed entries of a DeleteMessageBatch.
func checkEntries(r *trial) {
	deletes := r.queue.Trace.Since(0, "DeleteMessage")
	for i, call := range deletes {
		refused := call.Refused()
		repeats := func(later watch.Entry) bool {
			return slices.ContainsFunc(later.Delete, func(handle string) bool { return slices.Contains(refused, handle) })
		}
		if len(refused) > 0 && !slices.ContainsFunc(deletes[i+1:], repeats) {
			r.findings.warn(ignoredEntry, "a DeleteMessageBatch succeeded except for %d of its %d entries", len(refused), len(call.Delete))
			return
		}
	}
}

var failedSend = &scenario{
	name:              "failed send",
	about:             "the first sends to each queue fail, and so does env.Park",
	variantOf:         []*scenario{poisonMessage},
	allowsDeadLetters: inAnyCase,
	cures:             cures{lostMessage: "delete a message only after its result or its copy is stored; a batch can fail in single entries"},
	play: func(r *trial) {
		for _, q := range r.queues.all() {
			q.Fail(3, "SendMessage", fault.Code("AccessDenied"))
		}
		r.tasks.put(1, task{})
		r.start()
		r.drain()
		r.tasks.put(1, task{failures: always})
	},
}

var manyErrors = &scenario{
	name:        "many errors",
	about:       "again and again, one receive and one delete fail",
	needs:       needs{requireHandle, fakeTime},
	variantOf:   []*scenario{throttledCall},
	maxReceives: 100,
	cures:       cures{stuckQueue: "free a worker's slot after a failed call, too, and reset the pause after a success"},
	play: func(r *trial) {
		const rounds = 40
		r.start()
		survived := 0
		for range rounds {
			r.queue.Fail(1, "ReceiveMessage", fault.Code("InternalError"))
			r.queue.Fail(1, "DeleteMessage", fault.Code("InternalError"))
			r.tasks.put(1, task{})
			r.drain()
			if r.consumer.lastCrash() == "" {
				survived++
			}
		}
		if survived >= 2 && survived < rounds {
			r.findings.warn(countedErrors, "after %d rounds with successes in between, %s", survived, r.consumer.lastCrash())
		}
		checkPauses(r)
	},
}

// checkPauses warns if the consumer's pause after a failed receive keeps growing, even though
// receives succeed between the failures. The thresholds are generous, to allow for jitter.
func checkPauses(r *trial) {
	pauses := r.queue.Trace.Pauses()
	if len(pauses) < 20 {
		return
	}
	early := r.queue.Trace.LongestOfFirstPauses(2)
	late := slices.Sorted(slices.Values(pauses[10:]))
	median := late[len(late)/2]
	if median < 2*time.Second || median <= 4*early {
		return
	}
	// Only jitter can make the early pauses that short by chance. Without jitter, a further play
	// could hide the bug, because the consumer may keep its long pause from this one.
	report := r.findings.warn
	if hasJitter := late[0] < median/2; hasJitter {
		report = r.findings.suspect
	}
	report(growingPause, "the pause after one failed receive grew from %s to %s, although receives succeeded in between", watch.Short(early), watch.Short(median))
}

var lostAnswer = &scenario{
	name:  "lost answer",
	about: "a receive and a delete take effect, but their answers get lost",
	play: func(r *trial) {
		r.queue.Fail(1, "ReceiveMessage", fault.LostAnswer)
		r.queue.Fail(1, "DeleteMessage", fault.LostAnswer)
		r.tasks.put(1, task{})
		r.start()
		r.drain()
		r.tasks.put(1, task{})
	},
}

var duplicateDelivery = &scenario{
	name:  "duplicate delivery",
	about: "SQS delivers a message twice",
	play: func(r *trial) {
		r.queue.Fail(1, "ReceiveMessage", fault.Duplicate)
		r.tasks.put(1, task{})
		r.start()
		r.drain()
		r.tasks.put(1, task{}) // this message is delivered after the duplicate
	},
}

var outage = &scenario{
	name:        "outage",
	about:       "all calls for messages fail for a while",
	maxReceives: 100,
	play: func(r *trial) {
		r.start()
		r.waitForPoll()
		// The SDKs do not retry AccessDenied, so during the first outage their backoff cannot hide
		// a busy loop in the consumer.
		for i, code := range []string{"AccessDenied", "ServiceUnavailable"} {
			repair := r.queue.Fail(-1, "", fault.Code(code))
			r.tasks.put(1, task{})
			r.sleep(r.pace.outages[i])
			repair()
		}
	},
}

var longOutage = &scenario{
	name:        "long outage",
	about:       "all calls fail for up to two hours, and later a handler fails forty times",
	needs:       needs{ownLoop, fakeTime},
	variantOf:   []*scenario{outage},
	severity:    warning,
	maxReceives: 100,
	cures: cures{
		busyLoop:    "limit the exponent of a backoff, or the pause overflows",
		invalidCall: "limit the exponent of a backoff, or the timeout overflows",
		stuckQueue:  "free a worker's slot after each failure, and never give up; only ctx.Err() tells of a stop, because a handler's own calls can be cancelled too",
		hangingStop: "limit the time for which a stop repeats a failed call",
	},
	play: func(r *trial) {
		r.start()
		r.waitForPoll()
		if r.profile.runs(throttledCall, poisonMessage) {
			failEachOnce(r)
		}
		repair := r.queue.Fail(-1, "", fault.Code("ServiceUnavailable"))
		r.waitForCalls(2*time.Hour, 100)
		checkLongestPause(r)
		repair()
		r.tasks.put(1, task{})
		r.drain()
		if r.profile.runs(twentyFailures) {
			// Wait only briefly for each retry, because the scenario twentyFailures has already
			// tested longer backoffs.
			r.pace.backoff = 5 * time.Second
			r.tasks.put(1, task{failures: 40, contextErrors: true})
			r.drain()
		}
		if r.profile.runs(restarts...) {
			stopDuringPause(r)
		}
		if r.profile.runs(stopAfterWork) {
			stopDuringDelete(r, fault.Code("ServiceUnavailable"))
		}
	},
}

// failEachOnce makes a receive, a handler and a delete fail once each, and warns if the consumer
// exits with an error or a panic.
func failEachOnce(r *trial) {
	r.queue.Fail(1, "ReceiveMessage", fault.Code("RequestThrottled"))
	r.queue.Fail(1, "DeleteMessage", fault.Code("InternalError"))
	r.tasks.put(1, task{failures: 1})
	r.drain()
	if crash := r.consumer.lastCrash(); crash != "" {
		r.findings.warn(endsAtError, "before the outage, a receive, a handler and a delete failed once; %s", crash)
	}
}

var unansweredCall = &scenario{
	name:              "unanswered call",
	about:             "a receive, a delete and a change of a visibility timeout get no answer",
	needs:             needs{ownLoop, fakeTime},
	variantOf:         []*scenario{lostAnswer, throttledCall},
	severity:          warning,
	maxReceives:       100,
	allowsDeadLetters: inAnyCase,
	cures: cures{
		stuckQueue:  "after a call has missed its deadline, free the worker's slot and go on; only ctx.Err() tells of a stop",
		hangingStop: "give the last deletes of a stop a deadline, too",
	},
	play: func(r *trial) {
		const patience = 5 * time.Minute
		r.start()
		r.waitForPoll()
		var endless []string
		try := func(operation string, like task, within time.Duration) {
			if !givesUp(r, operation, like, within) {
				endless = append(endless, operation+" ("+watch.Short(within)+")")
			}
			r.drain()
			r.tasks.put(1, task{})
			r.drain()
		}
		try("ReceiveMessage", task{}, patience)
		try("DeleteMessage", task{}, patience)
		// Consumers change a visibility timeout as a heartbeat or as a backoff, so this step needs
		// a handler that is slow and then fails.
		if r.profile.runs(poisonMessage, slowHandler) {
			within := min(patience, max(3*r.queue.lease(), 90*time.Second))
			try("ChangeMessageVisibility", task{leases: 4, failures: 1}, within)
		}
		if len(endless) > 0 {
			r.findings.warn(noDeadline, "the consumer still waited for the answer to %s", strings.Join(endless, ", "))
		} else if r.profile.runs(stopAfterWork) {
			stopDuringDelete(r, fault.NoAnswer)
		}
	},
}

// givesUp sends a message for the given task, and leaves the next call of the operation unanswered.
// It returns true if the consumer abandons that call within the given time, or never calls the
// operation.
func givesUp(r *trial, operation string, like task, within time.Duration) bool {
	q := r.queue
	before := q.Trace.Len()
	repair := q.Fail(1, operation, fault.NoAnswer)
	defer q.Plan.HangUp()
	defer repair()
	r.tasks.put(1, like)
	var calls []watch.Entry
	r.wait(r.pace.stuck, func() bool {
		calls = q.Trace.Since(before, operation)
		needsNone := operation != "ReceiveMessage" && q.Stats().Messages == 0
		return len(calls) > 0 || needsNone
	})
	if len(calls) == 0 {
		return true
	}
	// Several calls may have started at the same instant as the first one, and any of them can be
	// the unanswered call.
	unanswered := func(call watch.Entry) bool { return call.Start.Equal(calls[0].Start) && call.End.IsZero() }
	ended := func() bool { return !slices.ContainsFunc(q.Trace.Since(before, operation), unanswered) }
	r.wait(within, ended)
	return ended()
}

var failedDeletes = &scenario{
	name:              "failed deletes",
	about:             "for a minute, each DeleteMessageBatch fails as a whole, while more than ten messages are handled",
	needs:             needs{ownLoop, fakeTime},
	variantOf:         []*scenario{throttledCall, outage},
	severity:          advice,
	allowsDeadLetters: inAnyCase,
	cures:             cures{invalidCall: "split a list of deletes into batches of 1 to 10 entries with different ids, even if it has kept the entries of a failed call"},
	play: func(r *trial) {
		repair := r.queue.Fail(-1, "DeleteMessageBatch", fault.Code("AccessDenied"))
		r.tasks.put(overBatch, task{})
		r.start()
		r.waitLong(time.Minute, func() bool { return r.queue.Stats().Messages == 0 })
		repair()
		// This message causes another delete, even if all earlier messages are dead letters by now.
		r.tasks.put(1, task{})
	},
}

// seedScenario returns the scenario for one randomised run, in which the seed decides which calls
// fail.
func seedScenario(seed int) *scenario {
	return &scenario{
		name:        fmt.Sprint("seed ", seed),
		about:       "a fifth of all calls fail at random",
		ordered:     seed%2 == 1,
		maxReceives: 1000,
		play: func(r *trial) {
			r.queue.addRule(fault.Rule{Failure: fault.Any, Count: -1, Share: 0.2, Seed: uint64(seed)})
			r.start()
			for i := range 3 {
				r.tasks.put(2, task{group: fmt.Sprint("customer-", i%2)})
				r.sleep(r.pace.restart)
			}
		},
	}
}
