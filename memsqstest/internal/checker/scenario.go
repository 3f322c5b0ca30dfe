package checker

import "slices"

// A scenario is a situation that a consumer meets in production.
type scenario struct {
	name  string // names the subtest, and identifies the scenario in Options.Skip
	about string // describes the situation in a report

	// The function play creates the situation, by sending messages and making calls fail. After
	// play has returned, the trial waits until the queue is empty, stops the consumer, and looks
	// for lost messages and dead letters.
	play func(*trial)

	// The scenario runs only if all of these conditions are met. The first condition that is not
	// met supplies the reason for skipping the scenario.
	needs needs

	// variantOf lists the scenarios that this one builds on. If Options.Skip names any of them,
	// this scenario is skipped too, because the consumer would fail it for the same reason.
	variantOf []*scenario

	severity severity
	failsFor []*kind // the faults that fail the test even with the severity warning
	cures    cures

	first       bool // the scenario runs before all others, to find out the consumer's traits
	ordered     bool // the scenario uses a FIFO queue if Options.Order is set
	maxReceives int  // the queue's MaxReceiveCount; zero means 5, which AWS recommends

	// checksHeartbeat is called if a message became visible while its handler ran. It reports
	// whether the consumer has thereby broken the promise Options.Heartbeats. If checksHeartbeat is
	// nil, the scenario does not check that promise.
	checksHeartbeat func(*Queue, *Process) bool

	// allowsDeadLetters reports whether good messages may end in the dead-letter queue. If it is
	// nil, they may not.
	allowsDeadLetters func(*trial) bool
}

// The type cures holds a scenario's own advice for some kinds of fault. That advice overrides
// kind.cure.
type cures map[*kind]string

// A severity says whether the faults that a scenario finds fail the test.
type severity int

const (
	// The severity failure means that every fault fails the test.
	failure severity = iota

	// The severity warning means that faults are reported as warnings. Only lostMessage,
	// frozenClock, failedTest and the kinds in scenario.failsFor still fail the test. Such a
	// scenario runs only if the earlier ones have passed.
	warning

	// The severity advice means that every fault is a warning, which fails the test only with
	// Options.Strict. Users know these as the final scenarios. They run last, because they could
	// leave the consumer in a state that makes another scenario fail.
	advice
)

// failsOn reports whether a fault of the given kind fails the test.
func (s *scenario) failsOn(k *kind) bool {
	if s.severity == warning {
		// frozenClock and failedTest must count as failures, because the check ends after them.
		always := []*kind{lostMessage, frozenClock, failedTest}
		return slices.Contains(always, k) || slices.Contains(s.failsFor, k)
	}
	return s.severity == failure
}

func (s *scenario) usesFIFO(opts *Options) bool {
	return opts.allFIFO() || slices.Contains(s.needs, fifoConsumer) || s.ordered && opts.Order
}

func namesOf(all []*scenario) []string {
	names := make([]string, len(all))
	for i, s := range all {
		names[i] = s.name
	}
	return names
}

// A need is a condition for running a scenario.
type need struct {
	isMet      func(*profile) bool
	skipReason string
}

type needs []*need

var (
	// A scenario with this condition runs only if the user sets Options.RequireHandle. A test that
	// does not set the option may assert that all bodies are valid and that errors are rare, and
	// the scenario would break those assertions.
	requireHandle = &need{
		func(p *profile) bool { return p.RequireHandle },
		"it runs only with RequireHandle",
	}
	promiseHeartbeats = &need{
		func(p *profile) bool { return p.Heartbeats },
		"it is for the promise Heartbeats",
	}
	promiseRecovers = &need{
		func(p *profile) bool { return p.Recovers },
		"it is for the promise Recovers",
	}
	ownLoop = &need{
		func(p *profile) bool { return !p.lambda },
		"AWS makes the calls and runs the workers for a Lambda handler",
	}
	callsHandle = &need{
		func(p *profile) bool { return p.handles },
		"it needs a consumer that calls env.Handle; if yours should, it may have dropped a body that it cannot read",
	}
	// A scenario with this condition gets a FIFO queue.
	fifoConsumer = &need{
		func(p *profile) bool { return p.promisesGroups() || p.allFIFO() },
		`it is for consumers of FIFO queues: set Order, Concurrent, or a QueueName that ends with ".fifo"`,
	}
	fakeTime = &need{
		func(p *profile) bool { return !p.realTime },
		"it takes too long without a bubble",
	}
	// A scenario with this condition has a handler that outlasts the visibility timeout.
	timeForSlowHandlers = &need{
		func(p *profile) bool { return !p.realTime || p.Heartbeats },
		"without a bubble, it takes longer than the visibility timeout in real time, so it runs only for Heartbeats",
	}
)

// everyMessage is a scenario.checksHeartbeat function that always blames the consumer if a message
// becomes visible while its handler runs.
func everyMessage(*Queue, *Process) bool { return true }

// ifHeartbeatEnded is a scenario.checksHeartbeat function for scenarios in which a call to extend
// the visibility timeout fails. It blames the consumer only if the consumer made no further
// extension after the failed one. If the next extension merely comes too late, the consumer is not
// at fault, because in production the SDK would have retried the failed call.
func ifHeartbeatEnded(q *Queue, _ *Process) bool { return q.Log.CallSummary().ExtensionFailed }

// inAnyCase is a scenario.allowsDeadLetters function that always lets good messages end in the
// dead-letter queue.
func inAnyCase(*trial) bool { return true }
