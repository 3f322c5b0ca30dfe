package checker

import "slices"

// A scenario is a situation that a consumer meets in production.
type scenario struct {
	name  string // the name of the subtest, and in Options.Skip
	about string // describes the situation in a report

	// play causes the situation. Afterwards, the trial waits until the queue is empty, stops the
	// consumer, and looks for lost messages and dead letters.
	play func(*trial)

	// needs lists the conditions under which the scenario runs. The first unmet one explains the skip.
	needs needs

	// variantOf lists the scenarios that this one builds on. If Options.Skip names one of them, this
	// one is skipped too, because the consumer could not pass it either.
	variantOf []*scenario

	severity severity
	failsFor []*kind // with severity warning, these faults still fail the test
	cures    cures

	first       bool // it runs before all others, and shows the consumer's traits
	ordered     bool // it uses a FIFO queue if the consumer promises Order
	maxReceives int  // the queue's MaxReceiveCount; zero means 5, which AWS recommends

	// checksHeartbeat is called if a message became visible while its handler ran. It reports whether
	// that breaks the promise Heartbeats. Nil means never.
	checksHeartbeat func(*Queue, *Process) bool

	// allowsDeadLetters reports whether good messages may end as dead letters. Nil means never.
	allowsDeadLetters func(*trial) bool
}

// cures replace the usual cures of some kinds of fault.
type cures map[*kind]string

// A severity says what the faults of a scenario do to the test.
type severity int

const (
	// With failure, every fault fails the test.
	failure severity = iota

	// With warning, a fault is a warning, except for a lost message and the kinds in failsFor. The
	// scenario runs only if the earlier ones have passed.
	warning

	// With advice, every fault is a warning, and not even Options.FailOnWarnings fails the test. The
	// scenario runs last, so that no state that it leaves in the consumer can fail another one.
	advice
)

// failsOn reports whether a fault of the given kind fails the test.
func (s *scenario) failsOn(k *kind) bool {
	if s.severity == warning {
		always := []*kind{lostMessage, frozenClock, failedTest} // the check ends after the last two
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
	// Without RequireHandle, a user's test may assert that bodies are valid and that errors are few.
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
	// A scenario with this need gets a FIFO queue.
	fifoConsumer = &need{
		func(p *profile) bool { return p.promisesGroups() || p.allFIFO() },
		`it is for consumers of FIFO queues: set Order, Concurrent, or a QueueName that ends with ".fifo"`,
	}
	fakeTime = &need{
		func(p *profile) bool { return !p.realTime },
		"it takes too long without a bubble",
	}
	// A scenario with this need has a handler that outlasts the visibility timeout.
	timeForSlowHandlers = &need{
		func(p *profile) bool { return !p.realTime || p.Heartbeats },
		"without a bubble, it takes longer than the visibility timeout in real time, so it runs only for Heartbeats",
	}
)

// everyMessage is a value of scenario.checksHeartbeat: no message may become visible.
func everyMessage(*Queue, *Process) bool { return true }

// ifHeartbeatEnded is a value of scenario.checksHeartbeat for a scenario that makes extensions fail.
// It blames the consumer only if the failed extension was its last. A later one may come too late
// here, but in production the SDK would have repeated the failed call.
func ifHeartbeatEnded(q *Queue, _ *Process) bool { return q.Log.CallSummary().ExtensionFailed }

// inAnyCase is a value of scenario.allowsDeadLetters.
func inAnyCase(*trial) bool { return true }
