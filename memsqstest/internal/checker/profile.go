package checker

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"
)

// A profile holds everything that a check knows about the consumer, and decides which scenarios
// run. Each trial gets its own copy, which does not change during the trial.
type profile struct {
	Options
	traits

	// knownFaults are the kinds of fault that the first scenario has found. The other scenarios do
	// not report them again.
	knownFaults []*kind

	// realTime says that the trials run against an Endpoint instead of in a bubble, either because
	// Options.Loopback is set or because a mutex of the consumer has stopped a bubble's clock.
	realTime bool

	// probedBacklog is set once a trial with a backlog of messages has run watchdog.probe, which
	// tests whether the consumer holds a mutex while it calls the handler. The probe is slow, so
	// later trials with few messages skip it; see watchdog.canSleep.
	probedBacklog bool
}

// traits describe how a consumer is designed. The first scenario finds them out.
type traits struct {
	handles  bool           // the consumer calls Env.Handle
	forwards bool           // the consumer sends results to Env.OutputQueue
	lambda   bool           // the consumer uses memsqstest.RunLambda
	limit    time.Duration  // the timeout of a handler's context, or zero if it has none
	took     time.Duration  // the time from the first receive until the queue was empty
	clients  []*http.Client // the clients that the consumer has been given, and may keep using
}

// learn stores the traits and the faults that the first scenario has found.
func (p *profile) learn(first outcome) {
	p.traits = first.traits
	// Each trial redirects the clients in p.clients to that trial's server. With Loopback, all
	// trials share one server, so no client needs to be redirected.
	if p.Loopback {
		p.clients = nil
	}
	for _, f := range first.failures {
		p.knownFaults = append(p.knownFaults, f.kind)
	}
}

// neverStops reports whether the consumer's stop has hung even in the first scenario.
func (p *profile) neverStops() bool { return slices.Contains(p.knownFaults, hangingStop) }

// whySkip returns the reason why a scenario does not run, or "" if it runs.
func (p *profile) whySkip(s *scenario) string {
	if p.skips(s) {
		return "ConsumerOptions.Skip names it"
	}
	if slices.ContainsFunc(s.variantOf, p.skips) {
		return fmt.Sprintf("it is a variant of %q, and ConsumerOptions.Skip names one of them", namesOf(s.variantOf))
	}
	for _, need := range s.needs {
		if !need.isMet(p) {
			return need.skipReason
		}
	}
	return ""
}

// runs reports whether all of the given scenarios are enabled for this consumer. Call it before a
// step that repeats the situation of another scenario, because the user may have skipped that
// scenario on purpose.
func (p *profile) runs(all ...*scenario) bool {
	return !slices.ContainsFunc(all, func(s *scenario) bool { return p.whySkip(s) != "" })
}

// A traitRecorder collects the traits that the consumer shows during a trial.
type traitRecorder struct {
	mu     sync.Mutex // guards traits
	traits traits
}

func (r *traitRecorder) update(change func(*traits)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.traits)
}

func (r *traitRecorder) get() traits {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.traits
}

// Lend implements [Lender].
func (r *traitRecorder) Lend(client *http.Client) {
	r.update(func(t *traits) { t.clients = append(t.clients, client) })
}
