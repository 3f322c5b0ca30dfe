package checker

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"
)

// A profile is what a check knows about the consumer. It decides which scenarios run. Each trial
// gets a copy, which does not change.
type profile struct {
	Options
	traits
	knownFaults   []*kind // the first scenario has found these, so the others do not report them
	realTime      bool    // the trials run at an endpoint, because of Loopback or a mutex
	probedBacklog bool    // see watchdog.canSleep
}

// traits are the features of a consumer's design that the first scenario shows.
type traits struct {
	handles  bool           // it calls Env.Handle
	forwards bool           // it sends results to Env.OutputQueue
	lambda   bool           // it uses RunLambda
	limit    time.Duration  // the time limit of its handlers, or zero
	took     time.Duration  // the time from its first receive until the queue was empty
	clients  []*http.Client // the clients that it has been given, and may keep using
}

// learn keeps what the first scenario has shown.
func (p *profile) learn(first outcome) {
	p.traits = first.traits
	if p.Loopback { // the server stays the same, so no client must be pointed at a new one
		p.clients = nil
	}
	for _, f := range first.failures {
		p.knownFaults = append(p.knownFaults, f.kind)
	}
}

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

// runs reports whether the check runs all of the given scenarios. A step that repeats another
// scenario asks first, because the user may have skipped that scenario for a reason.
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
