package page

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/memsqs/memsqs"
)

// A search looks for a text in other texts. It ignores case, the amount of white space, and any
// white space around JSON punctuation. So a text that is copied from the dashboard, which indents
// JSON, still matches the original.
type search struct {
	text   []byte // the text to find, normalized
	buffer []byte // reused, because one search can process millions of texts
}

func newSearch(text string) *search {
	text = strings.TrimSpace(invisible(text))
	// The dashboard ends a shortened text with "…", which the visitor may have copied too.
	text = cmp.Or(strings.TrimSuffix(text, "…"), text)
	return &search{text: normalize(nil, text)}
}

// search.in reports whether any of the texts matches the search. An empty search matches
// everything.
func (s *search) in(texts ...string) bool {
	if len(s.text) == 0 {
		return true
	}
	for _, text := range texts {
		s.buffer = normalize(slices.Grow(s.buffer[:0], len(text)), text)
		if bytes.Contains(s.buffer, s.text) {
			return true
		}
	}
	return false
}

// inFields is like search.in, but a short search text does not match fields that look like random
// ids. Otherwise a search for "17" would match about one id in ten.
func (s *search) inFields(fields ...string) bool {
	return slices.ContainsFunc(fields, func(field string) bool {
		isShort := 0 < len(s.text) && len(s.text) < 8
		if isShort && len(field) >= 32 && strings.Trim(field, "-0123456789abcdefABCDEFGHIJKLMNOPQRSTUVWXYZ") == "" {
			return false
		}
		return s.in(field)
	})
}

// inMessage reports whether a message matches. It reads the body only if no other field matches.
func (s *search) inMessage(m *memsqs.Summary) (bool, error) {
	if s.inFields(m.ID, m.GroupID, m.DeduplicationID, m.DeadLetterSource, m.Failure.Error) {
		return true, nil
	}
	for name, a := range m.Attributes() {
		// Skip the names of the dead-letter attributes, or a search for "count" or "letter" would
		// match every dead letter.
		if s.inFields(a.StringValue) || !slices.Contains(deadLetterAttributes, name) && s.in(name) {
			return true, nil
		}
	}
	body, err := m.Body()
	if errors.Is(err, memsqs.ErrMessageGone) {
		return false, nil
	}
	return s.in(body), err
}

// normalize appends text to dst in lower case. It turns white space between words into a single
// space, and drops all other white space.
func normalize(dst []byte, text string) []byte {
	afterWord, space := false, false
	for _, r := range text {
		switch {
		case unicode.IsSpace(r):
			space = afterWord
		case r == '{', r == '}', r == '[', r == ']', r == ',', r == ':':
			dst = append(dst, byte(r))
			afterWord = false
			space = false
		default:
			if space {
				dst = append(dst, ' ')
			}
			dst = utf8.AppendRune(dst, unicode.ToLower(r))
			afterWord = true
			space = false
		}
	}
	return dst
}
