package checker

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// An outcome is the result of a trial.
type outcome struct {
	scenario      *scenario
	failures      []finding
	warnings      []finding
	slips         []string // one-line warnings, most of them from Queue.SlipWarnings
	hopeless      bool     // the trial has found a fault whose kind sets endsCheck
	waitsForMutex bool     // a mutex of the consumer has stopped the clock, and ended the trial
	stillRuns     bool     // the consumer has not returned, because its stop hangs or its bubble is stuck
	traits        traits
	log           string // the queue's log, as it was at the latest fault
}

func (o outcome) describe(f finding) string {
	cure := cmp.Or(o.scenario.cures[f.kind], f.kind.cure)
	return fmt.Sprintf("%s\nscenario: %s\nhappened: %s\ncost:     %s\ncure:     %s",
		f.kind.name, o.scenario.about, f.happened, f.kind.cost, cure)
}

// mayBeChance reports whether the trial has found a warning that can come by chance, and nothing
// else.
func (o outcome) mayBeChance() bool {
	isCertain := func(w finding) bool { return !w.byChance }
	foundMore := len(o.failures) > 0 || len(o.slips) > 0 || slices.ContainsFunc(o.warnings, isCertain)
	return len(o.warnings) > 0 && !foundMore
}

// A reporter turns outcomes into test failures and warnings. One bug usually shows up in many
// scenarios, so the reporter explains each kind of fault only once.
type reporter struct {
	opts        *Options
	explainedIn map[*kind]string // for each kind of failure, the scenario that reported it first
	warned      map[string]bool  // the warnings that have been reported, to avoid repeats
}

func newReporter(opts *Options) reporter {
	return reporter{
		opts:        opts,
		explainedIn: make(map[*kind]string),
		warned:      make(map[string]bool),
	}
}

// hasReported reports whether a fault of the given kind has failed the test.
func (r *reporter) hasReported(k *kind) bool { return r.explainedIn[k] != "" }

func (r *reporter) report(t *testing.T, o outcome) {
	t.Helper()
	warn := func(key, text string) {
		t.Helper()
		if r.warned[key] {
			return
		}
		r.warned[key] = true
		if r.opts.failsOnWarningsOf(o.scenario) {
			t.Error(text)
		} else {
			printWarning(t, text)
		}
	}
	for _, slip := range o.slips {
		warn(slip, slip)
	}
	for _, w := range o.warnings {
		// Warnings with the same key are printed only once. The key includes the scenario's cure,
		// because a different cure indicates a different bug.
		warn(w.kind.name+o.scenario.cures[w.kind], o.describe(w))
	}

	needsLog := false
	for _, f := range o.failures {
		if r.hasReported(f.kind) {
			t.Errorf("as in %q: %s", r.explainedIn[f.kind], f.happened)
			continue
		}
		r.explainedIn[f.kind] = o.scenario.name
		t.Error(o.describe(f))
		needsLog = true
	}
	if needsLog && o.log != "" {
		t.Log(o.log)
	}
	if o.waitsForMutex {
		t.Skip("the consumer waits for a mutex during a slow call, which stops the clock of a bubble")
	}
}

// printWarning prints a warning to standard error. Unlike t.Log, it does not need -v.
func printWarning(t *testing.T, text string) {
	fmt.Fprintf(os.Stderr, "memsqstest: %s: warning: %s\n", t.Name(), strings.ReplaceAll(text, "\n", "\n    "))
}
