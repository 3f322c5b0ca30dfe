package snsfilter

import (
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// patterns have values that match and others that do not, separated by spaces.
var patterns = []struct{ pattern, yes, no string }{
	{`"a"`, `"a" ["b","a"] [["a"]]`, `"A" "ab" null [] {"a":"a"}`},
	{`"5", true, null`, `"5" true null`, `5 "true" false {}`},
	{`301.5`, `301.5 3.015e2`, `"301.5" 301.500001 301.499999 301.50001`},
	{`{"prefix": "ab"}`, `"ab" "abc"`, `"Ab" "cab" 1`},
	{`{"suffix": "ab"}`, `"cab"`, `"abc"`},
	{`{"prefix": {"equals-ignore-case": "äB"}}`, `"Äbc"`, `"cäb"`},
	{`{"equals-ignore-case": "äB"}`, `"Äb"`, `"äbc"`},
	{`{"wildcard": "a*b*ba"}`, `"abba" "a-b-b-ba"`, `"aba" "abbac"`},
	{`{"wildcard": "\\**\\\\"}`, `"*x\\"`, `"x\\" "*x"`},
	{`{"cidr": "10.0.0.7/24"}`, `"10.0.0.0" "10.0.0.255"`, `"10.0.1.0" "x" "::1"`},
	{`{"cidr": "2001:db8::/32"}`, `"2001:DB8::1"`, `"2001:db9::1"`},
	{`{"numeric": [">", 0, "<=", 5]}`, `0.00001 5`, `0 5.00001 "3"`},
	{`{"numeric": [">=", -1e9, "<", 5]}`, `-1e9 4.99999`, `-1000000001 5`},
	{`{"numeric": [">", 1.23456, "<", 1.23457]}`, `1.234561 1.234565 1.2345699`, `1.23456 1.23457`},
	{`{"numeric": [">", 0]}`, `0.000004 1e-128`, `0 -0.0 -0.000004`},
	{`{"anything-but": 0.1234567}`, `0.12346 0.1234568`, `0.1234567`},
	{`{"numeric": ["=", 2]}`, `2.0`, `1 3`},
	{`{"exists": true}`, `"" null 0 [1]`, `[] {} {"b":1}`},
	{`{"exists": false}`, `[] {}`, `null [1]`},
	{`{"anything-but": "a"}`, `"b" 1 ["a","b"]`, `"a" ["a"] []`},
	{`{"anything-but": [1, 2]}`, `3`, `1 2.0`},
	{`{"anything-but": {"prefix": "a"}}`, `"ba"`, `"ab" {}`},
	{`{"anything-but": {"suffix": ["a", "b"]}}`, `"ac"`, `"ca" "cb"`},
	{`{"anything-but": {"wildcard": "*a*"}}`, `"b"`, `"bab"`},
}

func TestPatterns(t *testing.T) {
	for _, c := range patterns {
		p := parse(t, `{"k": [`+c.pattern+`]}`)
		for want, values := range map[bool]string{true: c.yes, false: c.no} {
			for value := range strings.FieldsSeq(values) {
				in := Body(`{"k": ` + value + `}`)
				require.Empty(t, in.problem)
				assert.Equal(t, want, p.Match(in), "%s with %s", c.pattern, value)
			}
		}
		assert.Equal(t, c.pattern == `{"exists": false}`, p.Match(Body(`{"other": 1}`)), c.pattern)
	}
}

func TestMalformedPatterns(t *testing.T) {
	for pattern, want := range map[string]string{
		`[1]`:                                "Match value must be",
		`{}`:                                 "Only one key",
		`{"like": "a"}`:                      "Unrecognized match type like",
		`{"suffix": 1}`:                      "suffix match pattern must be a string",
		`{"exists": "no"}`:                   "true or false",
		`{"cidr": "a"}`:                      "one '/' required",
		`{"cidr": "a/b"}`:                    "must be an integer",
		`{"cidr": "a/8"}`:                    "Nonstandard IP address: a",
		`{"cidr": "10.0.0.0/33"}`:            "0 to 32",
		`{"wildcard": "a**"}`:                "Consecutive",
		`{"wildcard": "a\\"}`:                "Invalid escape",
		`{"anything-but": []}`:               "Empty arrays",
		`{"anything-but": [null]}`:           "must be a string",
		`{"anything-but": {"exists": true}}`: "Unsupported anything-but pattern: exists",
		`1000000001`:                         "1.0E9",
		`{"numeric": 1}`:                     "must be an array",
		`{"numeric": []}`:                    "Invalid member",
		`{"numeric": [1, "<"]}`:              "Invalid member in numeric match: 1",
		`{"numeric": ["!=", 1]}`:             "Unrecognized numeric range operator",
		`{"numeric": ["=", "1"]}`:            "Value of equals must be numeric",
		`{"numeric": [">", 1, "<"]}`:         "Value of < must be numeric",
		`{"numeric": [">", 1, 2]}`:           "Bad value",
		`{"numeric": [">", 1, ">", 2]}`:      "Bad numeric range operator",
		`{"numeric": ["<", 2, ">", 1]}`:      "Too many elements",
		`{"numeric": [">=", 1, "<=", 1]}`:    "Bottom must be less than top",
		`{"numeric": [">", 1, "<", 2, "<"]}`: "Too many terms",
	} {
		_, err := Parse(`{"k": [` + pattern + `]}`)
		assert.ErrorContains(t, err, want, pattern)
	}
}

// A wildcard matches the same texts as a regular expression.
func FuzzWildcard(f *testing.F) {
	f.Add("a*b*ba", "abba")
	f.Add(`\**\\`, `*x\`)
	f.Fuzz(func(t *testing.T, wildcard, text string) {
		match, err := new(patternParser).parseWildcard(wildcard)
		if err != nil || !utf8.ValidString(wildcard) || !utf8.ValidString(text) {
			return
		}
		expression := strings.NewReplacer(`\\\\`, `\\`, `\\\*`, `\*`, `\*`, `.*`).Replace(regexp.QuoteMeta(wildcard))
		require.Equal(t, regexp.MustCompile(`(?s)^`+expression+`$`).MatchString(text), match(text))
	})
}
