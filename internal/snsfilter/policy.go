// Package snsfilter parses and applies the filter policies of Amazon SNS. docs/sns.md and
// docs/sns-behaviour.md list the rules.
//
// Values of type any in this package hold decoded JSON.
package snsfilter

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The limits that AWS sets for a filter policy. Parse must never become stricter, because existing
// data files contain policies that it accepted earlier. To enforce a new rule, set Policy.Refusal
// instead of returning an error.
const (
	MaxSize           = 256 << 10
	maxKeys           = 5
	maxCombinations   = 150
	maxWildcards      = 3 // per pattern
	maxWildcardPoints = 100
	maxNumber         = 1e9
)

// A Policy is a parsed filter policy. It is safe for concurrent use.
type Policy struct {
	// Nested reports whether the policy has nested keys. These are allowed only in a policy that
	// filters the message body.
	Nested bool
	// Refusal, if not nil, is the reason why AWS would refuse the policy. Match still works.
	Refusal error
	rules   rules
}

// The type rules holds a policy in disjunctive normal form: every $or is expanded into
// alternatives. A message matches if it meets all the conditions of at least one alternative.
type rules struct {
	alternatives [][]*condition
	combinations int // the policy's complexity as AWS counts it; at most maxCombinations
}

// A condition is one key of a policy with its list of patterns. The condition is met if any of the
// patterns matches.
type condition struct {
	key      string // nested keys are joined with dots
	patterns []pattern
	source   []any // the patterns as decoded JSON, which Explain shows
}

// A syntaxError describes an invalid policy, in the wording of AWS wherever that is known.
type syntaxError string

func (e syntaxError) Error() string { return string(e) }

func errorf(format string, args ...any) error { return syntaxError(fmt.Sprintf(format, args...)) }

const errTooComplex = syntaxError("Filter policy is too complex")

var errTooManyKeys = errorf("Filter policy can not have more than %d keys", maxKeys)

// Parse parses a filter policy. An empty text and an empty object mean that there is no filter, so
// Parse returns nil for them.
func Parse(text string) (*Policy, error) {
	if text == "" {
		return nil, nil
	}
	if len(text) > MaxSize {
		return nil, errorf("Filter policy has %d bytes; it can have at most %d", len(text), MaxSize)
	}
	var value any
	if err := json.Unmarshal([]byte(text), &value); err != nil {
		return nil, errorf("failed to parse JSON. %.200s", err)
	}
	object, ok := value.(map[string]any)
	if !ok {
		return nil, errorf("Filter is not an object")
	}
	if len(object) == 0 {
		return nil, nil
	}
	var p parser
	r, err := p.object(nil, object)
	if err != nil {
		return nil, err
	}
	policy := &Policy{Nested: p.nested, rules: r}
	// AWS counts a key once for each branch of $or in which it appears.
	if p.conditions > maxKeys {
		policy.Refusal = errTooManyKeys
	}
	return policy, nil
}

// A parser parses one policy. It counts keys, conditions and wildcard points (see patternParser),
// because AWS limits their totals in a policy.
type parser struct {
	nested         bool
	keys           []string
	conditions     int
	wildcardPoints int
}

// The method object parses a JSON object in a policy. A message must match every key of that
// object.
func (p *parser) object(path []string, object map[string]any) (rules, error) {
	if len(object) == 0 {
		return rules{}, errorf("Empty objects are not allowed")
	}
	all := rules{[][]*condition{nil}, 1}
	for _, key := range slices.Sorted(maps.Keys(object)) {
		r, err := p.field(path, key, object[key])
		if err != nil {
			return rules{}, err
		}
		all.combinations *= r.combinations
		if all.combinations > maxCombinations {
			return rules{}, errTooComplex
		}
		var product [][]*condition
		for _, a := range all.alternatives {
			for _, b := range r.alternatives {
				product = append(product, slices.Concat(a, b))
			}
		}
		all.alternatives = product
	}
	return all, nil
}

func (p *parser) field(path []string, key string, value any) (rules, error) {
	if len(path) >= maxCombinations {
		return rules{}, errTooComplex
	}
	switch value := value.(type) {
	case map[string]any:
		p.nested = true
		return p.object(append(path, key), value)
	case []any:
		if key == "$or" {
			return p.or(path, value)
		}
		return p.condition(append(path, key), value)
	}
	return rules{}, errorf("%.100q must be an object or an array", key)
}

func (p *parser) or(path []string, branches []any) (all rules, err error) {
	for _, branch := range branches {
		object, ok := branch.(map[string]any)
		if !ok {
			return rules{}, errorf("Only objects are allowed in $or")
		}
		r, err := p.object(path, object)
		if err != nil {
			return rules{}, err
		}
		all.combinations += r.combinations
		if all.combinations > maxCombinations {
			return rules{}, errTooComplex
		}
		all.alternatives = append(all.alternatives, r.alternatives...)
	}
	if len(branches) < 2 {
		return rules{}, errorf("There must be at least 2 objects in $or")
	}
	return all, nil
}

func (p *parser) condition(path []string, values []any) (rules, error) {
	key := strings.Join(path, ".")
	if i := slices.Index(p.keys, key); i >= 0 {
		key = p.keys[i] // share the string, so that a long key is stored only once
	} else {
		p.keys = append(p.keys, key)
	}
	p.conditions++
	combinations := len(values) * len(path)
	switch {
	case len(values) == 0:
		return rules{}, errorf("Empty arrays are not allowed")
	case len(p.keys) > maxKeys:
		return rules{}, errTooManyKeys
	case combinations > maxCombinations:
		return rules{}, errTooComplex
	}
	c := &condition{key: key, source: values}
	var list patternParser
	for _, value := range values {
		pattern, err := list.parse(value)
		if err != nil {
			return rules{}, err
		}
		c.patterns = append(c.patterns, pattern)
	}
	if list.wildcardPoints > 0 {
		p.wildcardPoints += (list.wildcardPoints + list.negations) * len(values)
	}
	if p.wildcardPoints > maxWildcardPoints {
		return rules{}, errorf("%v: its wildcards have more than %d points", errTooComplex, maxWildcardPoints)
	}
	return rules{[][]*condition{{c}}, combinations}, nil
}
