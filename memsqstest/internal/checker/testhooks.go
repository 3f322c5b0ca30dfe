package checker

import (
	"slices"
	"time"
)

// The checker needs a Host, so most of its tests are in package memsqstest. This file lets them play
// single scenarios and read the findings.

// Reports plays the first scenario and then the scenario with the given name. It returns the
// failures and warnings of the named scenario, as the user would see them.
func (c *Check) Reports(name string) (failures, warnings []string) {
	i := slices.Index(namesOf(scenarios), name)
	if i < 0 {
		c.t.Fatalf("there is no scenario %q", name)
	}
	o := c.try(c.t, firstMessage)
	c.profile.learn(o)
	if s := scenarios[i]; !s.first {
		o = c.confirm(c.t, s)
	}
	for _, f := range o.failures {
		failures = append(failures, o.describe(f))
	}
	for _, w := range o.warnings {
		warnings = append(warnings, "warning: "+o.describe(w))
	}
	return failures, warnings
}

// FirstFailure plays the scenarios until one fails, and returns that scenario's name and report. It
// returns "" if all pass.
func (c *Check) FirstFailure() string {
	all := scenariosWith(failure, warning)
	for seed := range c.profile.Seeds {
		all = append(all, seedScenario(seed))
	}
	for _, s := range all {
		if !c.profile.runs(s) {
			continue
		}
		o := c.try(c.t, s)
		if len(o.failures) > 0 {
			return s.name + ": " + o.describe(o.failures[0])
		}
		if s.first {
			c.profile.learn(o)
		}
		if !c.profile.handles {
			return s.name + ": no call of Handle"
		}
	}
	return ""
}

// Freezes reports whether the consumer stops the bubble's clock in the first scenario. It waits for
// only 100 milliseconds instead of frozenAfter, to keep tests fast.
func (c *Check) Freezes() bool {
	r := c.newTrial(firstMessage)
	r.playInBubble(c.t, c.host, 100*time.Millisecond)
	return hasKind(r.outcome().failures, frozenClock)
}

// ScenarioNames returns the names of the scenarios that run before the randomised runs, in their order.
func ScenarioNames() []string { return namesOf(scenariosWith(failure, warning)) }

// AdviceNames returns the names of the final scenarios.
func AdviceNames() []string { return namesOf(scenariosWith(advice)) }
