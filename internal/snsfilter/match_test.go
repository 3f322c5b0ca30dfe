package snsfilter

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// bodies match their policy, unless they have a reason.
var bodies = []struct{ policy, body, reason string }{
	{`{"a": [1], "b": [2]}`, `{"a": 1, "b": 2, "c": 3}`, ``},
	{`{"a": [1], "b": [2]}`, `{"a": 1, "b": "2"}`, `b is "2", and must match [2]`},
	{`{"a": [{"numeric": [">", 5]}]}`, `{"a": [1, 2]}`, `a is [1,2], and must match [{"numeric":[">",5]}]`},
	{`{"a": {"b": [1]}}`, `{"a": 1}`, `a.b is missing, and must match [1]`},
	{`{"a": {"b": [{"exists": false}]}}`, `{"a": 1}`, ``},
	{`{"a.b": {"c": [1]}}`, `{"a": {"b.c": 1}}`, ``},
	{`{"a": [1], "a.b": [2]}`, `{"a": 1, "a.b": 2}`, ``},
	{`{"r": {"a": [1], "b": [2]}}`, `{"r": [{"a": 0}, [{"a": 1, "b": 2}]]}`, ``},
	{`{"r": {"a": [1], "b": [2]}}`, `{"r": [{"a": 1}, {"b": 2}]}`, `r.a is missing, and must match [1]`},
	{`{"a": [1], "$or": [{"b": [1]}, {"c": [1]}]}`, `{"a": 1, "c": 1}`, ``},
	{`{"a": [1], "$or": [{"b": [1]}, {"c": [1]}]}`, `{"b": 1, "c": 1}`, `a is missing, and must match [1]`},
	{`{"r": {"$or": [{"b": [1]}, {"c": [1]}]}}`, `{"r": {"b": 0}}`, `r.b is 0, and must match [1]; r.c is missing, and must match [1]`},
	{`{"a": [{"exists": false}]}`, `text`, `the body is not a JSON object`},
	{`{"a": [{"exists": false}]}`, `null`, `the body is not a JSON object`},
}

func TestBodies(t *testing.T) {
	for _, c := range bodies {
		p, in := parse(t, c.policy), Body(c.body)
		if assert.Equal(t, c.reason == "", p.Match(in), c); c.reason != "" {
			assert.Equal(t, c.reason, p.Explain(in))
		}
	}
}

func TestAttributes(t *testing.T) {
	in := Attributes(map[string]memsqs.Attribute{
		"s": {DataType: "String", StringValue: "5"},
		"n": {DataType: "Number.int", StringValue: "+05.0"},
		"l": {DataType: "String.Array", StringValue: `["a", 7, null]`},
		"b": {DataType: "Binary", BinaryValue: []byte("a")},
	})
	assert.True(t, parse(t, `{"s": ["5"], "n": [5], "l": [7], "b": [{"exists": false}]}`).Match(in))
	assert.False(t, parse(t, `{"$or": [{"s": [5]}, {"n": ["5"]}, {"l": ["b"]}, {"b": ["a"]}]}`).Match(in))

	absent := parse(t, `{"x": [{"exists": false}]}`)
	for reason, attributes := range map[string]map[string]memsqs.Attribute{
		"the message has no attributes":          nil,
		"the String.Array l is not a JSON array": {"l": {DataType: "String.Array", StringValue: "a, b"}},
	} {
		assert.False(t, absent.Match(Attributes(attributes)))
		assert.Equal(t, reason, absent.Explain(Attributes(attributes)))
	}
}

// Each mismatch has a reason, and nesting both the policy and the body changes nothing.
func FuzzPolicy(f *testing.F) {
	for _, c := range bodies {
		f.Add(c.policy, c.body)
	}
	for _, c := range patterns {
		f.Add(`{"k": [`+c.pattern+`]}`, `{"k": `+strings.Fields(c.yes)[0]+`}`)
	}
	f.Fuzz(func(t *testing.T, policy, body string) {
		p, _ := Parse(policy)
		if p == nil {
			return
		}
		in := Body(body)
		require.True(t, p.Match(in) || p.Explain(in) != "")
		if nested, _ := Parse(`{"n": ` + policy + `}`); nested != nil && in.problem == "" {
			require.Equal(t, p.Match(in), nested.Match(Body(`{"n": [`+body+`]}`)))
		}
	})
}
