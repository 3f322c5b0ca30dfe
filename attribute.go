package memsqs

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/memsqs/memsqs/internal/text"
)

// An Attribute is a typed value that is sent with a message.
type Attribute struct {
	// DataType is "String", "Number" or "Binary". You can add a label of your own
	// after a dot, as in "Number.int64". It has at most 256 characters.
	DataType string

	// StringValue is the value of a String or a Number. It must not be empty. A
	// Number has at most 38 decimal digits, and its absolute value is 0 or 1e-128 to 1e126.
	StringValue string

	// BinaryValue is the value of a Binary. It must not be empty.
	BinaryValue []byte
}

// attributes are those of a message in a queue, in no order. They never change, so they can be
// shared. A map would take 600 bytes more.
type attributes []attribute

type attribute struct {
	name, dataType, value string
	binary                bool
}

func packAttribute(name string, a Attribute) attribute {
	if len(a.BinaryValue) > 0 {
		return attribute{name, a.DataType, string(a.BinaryValue), true}
	}
	return attribute{name, a.DataType, a.StringValue, false}
}

func (a *attribute) unpack() Attribute {
	if a.binary {
		return Attribute{DataType: a.dataType, BinaryValue: []byte(a.value)}
	}
	return Attribute{DataType: a.dataType, StringValue: a.value}
}

// unpack returns a map that the caller can change, or nil if there are no attributes.
func (as attributes) unpack() map[string]Attribute {
	if len(as) == 0 {
		return nil
	}
	byName := make(map[string]Attribute, len(as))
	for i := range as {
		byName[as[i].name] = as[i].unpack()
	}
	return byName
}

// without returns the attributes that have none of the given names.
func (as attributes) without(names []string) attributes {
	return slices.DeleteFunc(slices.Clone(as), func(a attribute) bool { return slices.Contains(names, a.name) })
}

func (as attributes) size() int {
	n := 0
	for i := range as {
		n += len(as[i].name) + len(as[i].dataType) + len(as[i].value)
	}
	return n
}

// newAttributes returns a copy of the attributes of a sender, or refuses them. The copy of nil is nil.
func (q *core) newAttributes(byName map[string]Attribute) (attributes, error) {
	switch {
	case byName == nil:
		return nil, nil
	case len(byName) > 10:
		return nil, q.errorf(ErrInvalidParameterValue, "the message has %d attributes; it can have at most 10", len(byName))
	}
	as := make(attributes, 0, len(byName))
	var firstName, firstProblem string // by name, so that the error is always the same
	for name, a := range byName {
		problem := problemWithName(name)
		if problem == "" {
			problem = a.problem()
		}
		if problem != "" && (firstProblem == "" || name < firstName) {
			firstName, firstProblem = name, problem
		}
		as = append(as, packAttribute(name, a))
	}
	if firstProblem != "" {
		return nil, q.errorf(ErrInvalidParameterValue, "attribute %s: %s", clip(firstName), firstProblem)
	}
	return as, nil
}

// problemWithName says what is wrong with the name of an attribute, if anything.
func problemWithName(name string) string {
	prefix, _, dotted := strings.Cut(name, ".")
	switch {
	case name == "":
		return "the name is empty"
	case len(name) > 256 && utf8.RuneCountInString(name) > 256:
		return fmt.Sprintf("the name has %d characters; it can have at most 256", utf8.RuneCountInString(name))
	case !dotted: // the other cases are about dots
	case strings.ToLower(prefix) == "aws", strings.ToLower(prefix) == "amazon":
		return `names that start with "AWS." or "Amazon." are reserved`
	case strings.HasPrefix(name, "."), strings.HasSuffix(name, "."), strings.Contains(name, ".."):
		return "the name cannot start or end with a dot, or contain two in a row"
	}
	for _, r := range name {
		if !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_-.", r) {
			return fmt.Sprintf("the name contains %q; it can contain letters, digits, '_', '-' and '.'", r)
		}
	}
	return ""
}

// problem says what is wrong with a, if anything.
func (a *Attribute) problem() string {
	base, label, labelled := strings.Cut(a.DataType, ".")
	switch {
	case base != "String" && base != "Number" && base != "Binary",
		labelled && (label == "" || text.IndexDisallowed(label) >= 0):
		return fmt.Sprintf(`DataType is %s; it must be "String", "Number" or "Binary", and can have a label after a dot`, clip(a.DataType))
	case len(a.DataType) > 256 && utf8.RuneCountInString(a.DataType) > 256:
		return fmt.Sprintf("DataType has %d characters; it can have at most 256", utf8.RuneCountInString(a.DataType))
	case base == "Binary" && (len(a.BinaryValue) == 0 || a.StringValue != ""):
		return "a Binary must have a BinaryValue and no StringValue"
	case base != "Binary" && (len(a.BinaryValue) != 0 || a.StringValue == ""):
		return fmt.Sprintf("a %s must have a StringValue and no BinaryValue", base)
	case base == "Number" && !text.IsNumber(a.StringValue):
		return fmt.Sprintf("StringValue is %s; a Number is decimal, with at most 38 digits, and an absolute value of 0 or 1e-128 to 1e126", clip(a.StringValue))
	}
	if bad := describeDisallowed(a.StringValue); bad != "" {
		return "StringValue contains " + bad
	}
	return ""
}
