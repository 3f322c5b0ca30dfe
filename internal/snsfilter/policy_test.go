package snsfilter

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func parse(t *testing.T, text string) *Policy {
	t.Helper()
	p, err := Parse(text)
	require.NoError(t, err, "%.200s", text)
	return p
}

// list returns a JSON array with n times a value.
func list(n int, value string) string { return "[" + strings.Repeat(value+",", n-1) + value + "]" }

func TestEmptyPolicyIsNoFilter(t *testing.T) {
	assert.Nil(t, parse(t, ""))
	assert.Nil(t, parse(t, " { } "))
}

func TestOnlyObjectsNest(t *testing.T) {
	assert.True(t, parse(t, `{"$or": [{"a": {"b": [1]}}, {"c": [1]}]}`).Nested)
	assert.False(t, parse(t, `{"$or": [{"a.b": [1]}, {"c": [{"exists": true}]}]}`).Nested)
}

func TestMalformedPolicies(t *testing.T) {
	for text, want := range map[string]string{
		`{"a": [1]} x`:          "failed to parse JSON",
		`[]`:                    "not an object",
		`null`:                  "not an object",
		`{"a": "b"}`:            `"a" must be an object or an array`,
		`{"a": {}}`:             "Empty objects",
		`{"a": []}`:             "Empty arrays",
		`{"$or": []}`:           "at least 2",
		`{"$or": [{"a": [1]}]}`: "at least 2",
		`{"$or": [1, 2]}`:       "Only objects",
	} {
		_, err := Parse(text)
		assert.ErrorContains(t, err, want, text)
	}
}

func TestLimits(t *testing.T) {
	for _, c := range []struct {
		most   int
		want   string
		policy func(n int) string
	}{
		{150, "too complex", func(n int) string { return `{"a":` + list(n, "1") + `}` }},
		{50, "too complex", func(n int) string { return `{"a":` + list(n, "1") + `,"b":[1,2,3]}` }},
		{75, "too complex", func(n int) string { return `{"a":{"b":` + list(n, "1") + `}}` }},
		{25, "too complex", func(n int) string { return `{"a":[1,2],"$or":` + list(n, `{"b":[1,2,3]}`) + `}` }},
		{150, "too complex", func(n int) string { return strings.Repeat(`{"a":`, n) + "[1]" + strings.Repeat("}", n) }},
		{5, "5 keys", func(n int) string { return `{"` + strings.Join(strings.Split("abcdef"[:n], ""), `":[1],"`) + `":[1]}` }},
		{10, "100 points", func(n int) string { return `{"a":` + list(n, `{"wildcard":"a*"}`) + `}` }},
		{4, "100 points", func(n int) string { return `{"a":` + list(n, `{"wildcard":"*a*"}`) + `}` }},
		{7, "100 points", func(n int) string { return `{"a":` + list(n, `{"anything-but":{"wildcard":"a*"}}`) + `}` }},
		{3, "3 wildcards", func(n int) string { return `{"a":[{"wildcard":"` + strings.Repeat("a*", n) + `"}]}` }},
		{256 << 10, "at most 262144", func(n int) string { return `{"a":["` + strings.Repeat("x", n-10) + `"]}` }},
	} {
		parse(t, c.policy(c.most))
		_, err := Parse(c.policy(c.most + 1))
		assert.ErrorContains(t, err, c.want, c.policy(c.most)[:20])
	}
}

func TestKeysCountInEachBranch(t *testing.T) {
	for _, form := range []string{`{"a":[1],"$or":LIST}`, `{"$or":[{"b":[1]},{"$or":LIST}]}`, `{"b":[1],"n":{"$or":LIST}}`} {
		assert.NoError(t, parse(t, strings.Replace(form, "LIST", list(4, `{"b":[1]}`), 1)).Refusal)
		assert.ErrorContains(t, parse(t, strings.Replace(form, "LIST", list(5, `{"b":[1]}`), 1)).Refusal, "5 keys")
	}
}
