// Package text has the rules of Amazon SQS for characters, numbers and ids.
package text

import (
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"
	"strings"
)

// IsID reports whether s can be a message group id, a deduplication id or a
// receive request attempt id: 1 to 128 printable ASCII characters, and no space
// (rule 12.2).
func IsID(s string) bool {
	for _, c := range []byte(s) {
		if c <= ' ' || c > '~' {
			return false
		}
	}
	return 1 <= len(s) && len(s) <= 128
}

// IsNumber reports whether s can be the value of a Number attribute: a decimal
// number with at most 38 significant digits, and either zero or from 1e-128 to
// 1e126 in size (rule 3.5).
func IsNumber(s string) bool {
	mantissa, exponent, hasExponent := strings.Cut(strings.ToLower(s), "e")
	whole, fraction, _ := strings.Cut(trimSign(mantissa), ".")
	digits := whole + fraction
	if !isDigits(digits) {
		return false
	}
	e := 0
	if hasExponent {
		if !isDigits(trimSign(exponent)) {
			return false
		}
		for _, c := range []byte(trimSign(exponent)) {
			e = min(10*e+int(c-'0'), 1<<30) // no mantissa is long enough to make up for more
		}
		if exponent[0] == '-' {
			e = -e
		}
	}
	significant := strings.TrimLeft(digits, "0")
	e += len(whole) - 1 - (len(digits) - len(significant)) // of the first significant digit
	significant = strings.TrimRight(significant, "0")
	switch {
	case significant == "":
		return true
	case len(significant) > 38:
		return false
	}
	return -128 <= e && e < 126 || e == 126 && significant == "1"
}

func trimSign(s string) string {
	if s != "" && (s[0] == '+' || s[0] == '-') {
		return s[1:]
	}
	return s
}

func isDigits(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

// NewUUID returns a new random UUID (version 4).
func NewUUID() string { return string(AppendUUID(nil)) }

// AppendUUID appends a new random UUID to b.
func AppendUUID(b []byte) []byte {
	var bits [16]byte
	binary.BigEndian.PutUint64(bits[:8], rand.Uint64()&^0xf000|4<<12) // the version
	binary.BigEndian.PutUint64(bits[8:], rand.Uint64()>>2|2<<62)      // the variant
	var digits [32]byte
	hex.Encode(digits[:], bits[:])
	text := [36]byte{8: '-', 13: '-', 18: '-', 23: '-'}
	copy(text[0:], digits[:8])
	copy(text[9:], digits[8:12])
	copy(text[14:], digits[12:16])
	copy(text[19:], digits[16:20])
	copy(text[24:], digits[20:])
	return append(b, text[:]...)
}
