package text_test

import (
	"math/big"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs/internal/text"
)

// Rule 2.5.
func TestAllowedCharacters(t *testing.T) {
	for _, s := range []string{
		"", "\t\n\r", " ", "\x7f", "\u0080", "\ud7ff", "\ue000", "\ufffd", "\U00010000", "\U0001fffe", "\U0010ffff",
	} {
		require.Equal(t, -1, text.IndexDisallowed("ä"+s+"b"), "%+q", s)
	}
	for _, s := range []string{
		"\x00", "\x08", "\x0b", "\x0c", "\x0e", "\x1f", "\ufffe", "\uffff",
		"\x80", "\xff", "\xc0\x80", "\xe2\x82", "\xed\xa0\x80", "\xed\xbf\xbf", "\xf4\x90\x80\x80", // not UTF-8
	} {
		require.Equal(t, 2, text.IndexDisallowed("ä"+s+"b"), "%+q", s)
	}
}

// Rule 12.2.
func TestIDs(t *testing.T) {
	for c := range 256 {
		require.Equal(t, c > ' ' && c <= '~', text.IsID("a"+string([]byte{byte(c)})), "%q", c)
	}
	require.False(t, text.IsID(""))
	require.True(t, text.IsID(strings.Repeat("x", 128)))
	require.False(t, text.IsID(strings.Repeat("x", 129)))
	require.False(t, text.IsID("ä"))
}

// Rule 3.5.
func TestNumbers(t *testing.T) {
	nines := strings.Repeat("9", 38)
	zeros := strings.Repeat("0", 1000)
	for want, numbers := range map[bool][]string{
		true: {
			"0", "-0", "+0", "00", "0.0", ".0", "0e0", "0e125", "0e-128",
			"1", "-1", "+1", "007", "1.", ".5", "-.5", "1.50", "1e0", "1E5", "1e+5", "1e-5", "1.e1", ".1e1", "1e005",
			nines, "-" + nines, "0." + nines, nines[:20] + "." + nines[:18], // 38 digits
			zeros + nines, "1" + zeros[:37], "1." + zeros[:37], "0." + zeros[:90] + nines, // and leading zeros
			"9.99e125", "-1e125", "0.1e126", "9." + nines[:37] + "e125", // the largest
			"1e-128", "-1e-128", "0.1e-127", "1000e-131", "1.1e-128", "0." + zeros[:127] + "1", // the smallest
			"0." + zeros + "1e1001", "1e" + zeros + "5",
		},
		false: {
			"", " ", " 1", "1 ", "1\n", "ten", "-", "+", ".", "-.", "e", "e5", ".e5", "1e", "1e+", "1e-", "1e5.", "1e1.5", "1e1e1",
			"--1", "+-1", "1-", "1+1", "1,5", "1_000", "1.2.3", "..1", "0x10", "0b1", "1/2", "1p5", "NaN", "Inf", "infinity",
			"１", "٣", "½", "1\x00", "\xff",
			nines + "9", "1" + nines, "0." + nines + "9", nines + ".1", nines[:20] + "." + nines[:19], "1." + zeros[:37] + "1",
			"1" + zeros[:38], "1" + zeros[:100], "1." + zeros[:38], "1." + zeros[:100], "1" + zeros + "e-1000",
			"1e126", "-1e126", "0.1e127", "0e126", "0e-129", "0e-100000", "0e999999999999999999999", "0e-999999999999999999999",
			"1e127", "-1e127", "1.1e126", "2e126", "1" + zeros[:127], "10e126", "1e999999999999999999999", "1" + zeros,
			"1e-129", "-1e-129", "9.9e-129", "0.9e-128", "0." + zeros[:128] + "1", "1e-999999999999999999999", "0." + zeros + "1",
		},
	} {
		for _, s := range numbers {
			require.Equal(t, want, text.IsNumber(s), "%q", s)
		}
	}
}

// A plain number has the same value, and only one spelling.
func FuzzPlainNumber(f *testing.F) {
	for _, s := range []string{"+012.50e1", "-.05", "120e-1", "-0e5", "1e-128", "99.9E124", "1e126", "x", ""} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		got := text.PlainNumber(s)
		require.LessOrEqual(t, len(got), len(s)+130)
		if text.IsNumber(s) {
			want, _ := new(big.Rat).SetString(s)
			places, _ := want.FloatPrec()
			require.Equal(t, want.FloatString(places), got)
		}
	})
}

func TestUUIDs(t *testing.T) {
	seen := make(map[string]bool)
	for range 1000 {
		id := text.NewUUID()
		require.Regexp(t, `^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`, id)
		require.False(t, seen[id])
		seen[id] = true
	}
}
