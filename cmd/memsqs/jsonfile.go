package main

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// A node is a JSON value in a file that a person has written.
type node struct {
	place    string // of its name, as in queues.json:3
	name     string // in the enclosing object
	text     json.RawMessage
	members  []*node // of an object, in the order of the file
	elements []*node // of an array
}

func (n *node) isObject() bool { return n.text[0] == '{' }
func (n *node) isString() bool { return n.text[0] == '"' }
func (n *node) isNull() bool   { return n.text[0] == 'n' }

// member returns the last member with a name, or nil.
func (n *node) member(name string) *node {
	for _, m := range slices.Backward(n.members) {
		if m.name == name {
			return m
		}
	}
	return nil
}

// dropRepeats keeps only the last member of each name, at any depth. It returns the members that
// have replaced another.
func (n *node) dropRepeats() (repeats []*node) {
	last := make(map[string]*node)
	for _, m := range n.members {
		if last[m.name] != nil {
			repeats = append(repeats, m)
		}
		last[m.name] = m
	}
	n.members = slices.DeleteFunc(n.members, func(m *node) bool { return last[m.name] != m })
	for _, m := range slices.Concat(n.members, n.elements) {
		repeats = append(repeats, m.dropRepeats()...)
	}
	if len(repeats) > 0 { // the server gets a policy as text; a map keeps the last value
		var value any
		d := json.NewDecoder(bytes.NewReader(n.text))
		d.UseNumber()
		d.Decode(&value)
		n.text, _ = json.Marshal(value)
	}
	return repeats
}

// errorf returns an error that begins with the place of n.
func (n *node) errorf(format string, args ...any) error {
	return fmt.Errorf("%s: %w", n.place, fmt.Errorf(format, args...))
}

// A memberError is an error in a member of a value.
type memberError struct {
	error
	path []string
}

func (e memberError) Unwrap() error { return e.error }

// at notes the names that lead to the member that has caused err. It returns nil if err is nil.
func at(err error, path ...string) error {
	if err == nil {
		return nil
	}
	if inner, ok := errors.AsType[memberError](err); ok {
		path = slices.Concat(path, inner.path)
	}
	return memberError{err, path}
}

// cause returns the member that at has noted in err, or else n.
func (n *node) cause(err error) *node {
	e, _ := errors.AsType[memberError](err)
	for _, name := range e.path {
		if m := n.member(name); m != nil {
			n = m
		}
	}
	return n
}

// toUTF8 returns the text of a file without a byte order mark. Windows PowerShell writes UTF-16.
func toUTF8(text []byte) []byte {
	var order binary.ByteOrder
	switch {
	case len(text) < 2 || len(text)%2 != 0:
	case text[0] == 0xff && text[1] == 0xfe, text[1] == 0:
		order = binary.LittleEndian
	case text[0] == 0xfe && text[1] == 0xff, text[0] == 0:
		order = binary.BigEndian
	}
	if order != nil {
		var units []uint16
		for unit := range slices.Chunk(text, 2) {
			units = append(units, order.Uint16(unit))
		}
		text = []byte(string(utf16.Decode(units)))
	}
	text = bytes.TrimLeft(text, "\ufeff")
	return []byte(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)))
}

var stringOrComment = regexp.MustCompile(`"(?:[^"\\\n]|\\.)*"?|(?://|#).*|(?s:/\*.*?\*/)`)

// withoutComments removes comments. The other text stays on its lines.
func withoutComments(text []byte) []byte {
	return stringOrComment.ReplaceAllFunc(text, func(match []byte) []byte {
		if match[0] == '"' {
			return match
		}
		return []byte(" " + strings.Repeat("\n", bytes.Count(match, []byte("\n"))))
	})
}

const jsonSpace = " \t\r\n"

// A jsonFile is a file in UTF-8.
type jsonFile struct {
	path string
	text []byte
}

// place returns the name of the file and the line that has the byte at an offset.
func (f jsonFile) place(offset int) string {
	return fmt.Sprintf("%s:%d", f.path, 1+bytes.Count(f.text[:offset], []byte("\n")))
}

// parse returns the value in the file. An error quotes one character at most, because the file
// can have secrets.
func (f jsonFile) parse() (*node, error) {
	f.text = bytes.TrimRight(withoutComments(f.text), jsonSpace+"\x00\x1a")
	if offset, problem := syntaxProblem(f.text); problem != "" {
		return nil, fmt.Errorf("%s: %s", f.place(offset), problem)
	}
	d := json.NewDecoder(bytes.NewReader(f.text))
	d.UseNumber()
	return f.next(d, "", len(f.text)-len(bytes.TrimLeft(f.text, jsonSpace))), nil
}

// next reads a value whose name is at an offset. The text is valid JSON, so d cannot fail.
func (f jsonFile) next(d *json.Decoder, name string, offset int) *node {
	n := &node{place: f.place(offset), name: name}
	start := len(f.text) - len(bytes.TrimLeft(f.text[d.InputOffset():], jsonSpace+":,"))
	if f.text[start] != '{' && f.text[start] != '[' {
		d.Decode(&n.text)
		return n
	}
	d.Token()
	for f.text[start] == '[' && d.More() {
		n.elements = append(n.elements, f.next(d, "", offset))
	}
	for d.More() {
		name, _ := d.Token()
		n.members = append(n.members, f.next(d, name.(string), int(d.InputOffset())))
	}
	d.Token()
	n.text = f.text[start:d.InputOffset()]
	return n
}

// syntaxProblem says why a text is not JSON, and where to correct it. It returns "" for JSON.
func syntaxProblem(text []byte) (offset int, problem string) {
	for i, r := range string(text) {
		if r == 0 || r == utf8.RuneError && !bytes.HasPrefix(text[i:], []byte("\ufffd")) {
			return i, "the text is not UTF-8 or UTF-16; save the file as UTF-8"
		}
	}
	e, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage)))
	switch {
	case !ok:
		return 0, ""
	case len(text) == 0:
		return 0, "the file is empty"
	case strings.Contains(e.Error(), "unexpected end"):
		return len(text), "the file ends too early; a closing brace or quote is missing"
	}
	offset = int(e.Offset) - 1
	found, _ := utf8.DecodeRune(text[offset:])
	before := bytes.TrimRight(text[:offset], jsonSpace)
	says := func(s string) bool { return strings.Contains(e.Error(), s) }
	switch {
	case says("after top-level value") && json.Valid(before) && bytes.HasSuffix(before, []byte("}")):
		return len(before), "text follows the brace that closes the outer object; remove that brace or the text"
	case says("in string literal"):
		return offset, "a closing quote is missing, or a string contains a control character"
	case says("escape"):
		return offset, `a string has an unknown escape; write \\ for a backslash`
	case (found == '}' || found == ']') && bytes.HasSuffix(before, []byte(",")):
		return len(before), fmt.Sprintf("remove the comma before %q", found)
	case found == '"' && (says("after object key:value") || says("after array element")):
		return len(before), "a comma is missing after the value"
	case says("after object key") && !says("key:value"):
		return len(before), "a colon is missing after the name"
	}
	return offset, fmt.Sprintf("unexpected %q; JSON has names and texts in straight double quotes, plain numbers, true and false", found)
}
