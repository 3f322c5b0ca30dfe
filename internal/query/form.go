package query

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// MaxValues is how many values a request can have, with all its lists and maps. The largest valid
// batch has about 700. A decoded value can take 100 times the memory of its text.
const MaxValues = 4000

// A TooManyError says that a request has more than MaxValues values.
type TooManyError struct {
	Parameter string // in which the request reaches the limit
	Elements  int    // of that parameter, if it is a list or a map
}

func (e *TooManyError) Error() string {
	return fmt.Sprintf("The parameter %.100q has too many values. A request can have %d in all.", e.Parameter, MaxValues)
}

func malformed(format string, args ...any) error {
	return &Error{http.StatusBadRequest, "MalformedInput", fmt.Sprintf(format, args...)}
}

// A Form has the parameters of a request.
type Form struct {
	root    param
	values  int           // the number of params below root
	tooMany *TooManyError // or nil
}

// A param is a parameter of a form, or a part of its name. For example, Tag.1.Key=a is the param
// Tag, which has the part 1, which has the part Key, which has the value a.
type param struct {
	value string
	parts map[string]*param
}

// Parse reads a form from its texts: the query of a URL, and a body. Its error is an [*Error].
// The values are copies, so a stored value does not keep the whole request in memory.
func Parse(texts ...[]byte) (*Form, error) {
	f := new(Form)
	for _, text := range texts {
		for pair := range bytes.SplitSeq(text, []byte("&")) {
			name, value, _ := bytes.Cut(pair, []byte("="))
			if f.tooMany != nil && string(name) != "Action" && string(name) != "Version" {
				f.count(name)
			} else if err := f.add(string(name), string(value)); err != nil {
				return nil, malformed("%v", err)
			}
		}
	}
	return f, nil
}

// add adds a parameter whose name and value are escaped.
func (f *Form) add(name, value string) (err error) {
	if name == "" {
		return nil
	}
	if name, err = url.QueryUnescape(name); err != nil {
		return err
	}
	p := &f.root
	parts := strings.SplitN(name, ".", 9) // known names have up to 8 parts
	for _, part := range parts {
		if p.parts[part] == nil {
			if p.parts == nil {
				p.parts = make(map[string]*param)
			}
			p.parts[part] = new(param)
			f.values++
		}
		p = p.parts[part]
	}
	if f.values > MaxValues && f.tooMany == nil {
		f.tooMany = &TooManyError{Parameter: parts[0]}
		f.count([]byte(name))
	}
	p.value, err = url.QueryUnescape(value)
	return err
}

// count notes the highest index of the parameter that has too many values.
func (f *Form) count(name []byte) {
	if first, rest, _ := bytes.Cut(name, []byte(".")); string(first) == f.tooMany.Parameter {
		index, _, _ := bytes.Cut(bytes.TrimPrefix(rest, []byte("member.")), []byte("."))
		n, _ := strconv.Atoi(string(index))
		f.tooMany.Elements = max(f.tooMany.Elements, n)
	}
}

// Get returns the value of a parameter whose name has no dots.
func (f *Form) Get(name string) (value string, ok bool) {
	if p := f.root.parts[name]; p != nil {
		return p.value, true
	}
	return "", false
}

// Decode reads a form into input, a pointer to a struct. It ignores unknown parameters. Its error
// is an [*Error] or a [*TooManyError].
func (p Protocol) Decode(f *Form, input any) error {
	if f.tooMany != nil {
		return f.tooMany
	}
	operation, _ := f.Get("Action")
	return codec{p, operation}.decode(reflect.ValueOf(input).Elem(), "", &f.root)
}

// elements returns the elements of a list or a map, in the order of their numbers. A single element
// can come without a number.
func (c codec) elements(p *param) ([]*param, error) {
	if c.protocol == SNS {
		p = cmp.Or(p.parts["member"], p.parts["entry"], p)
	}
	byNumber := make(map[int]*param)
	for part, e := range p.parts {
		if n, err := strconv.Atoi(part); err == nil {
			if n < 1 { // rule 24.4
				return nil, malformed("%s is not a valid index", part)
			}
			byNumber[n] = e
		}
	}
	if len(byNumber) == 0 && (p.value != "" || p.parts != nil) {
		return []*param{p}, nil
	}
	var all []*param
	for _, n := range slices.Sorted(maps.Keys(byNumber)) {
		all = append(all, byNumber[n])
	}
	return all, nil
}

// decode sets v, which is called name, to the value of p.
func (c codec) decode(v reflect.Value, name string, p *param) (err error) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return c.decode(v.Elem(), name, p)
	case reflect.Struct:
		for _, f := range reflect.VisibleFields(v.Type()) {
			// The SDKs for Java send Tags.1.Key, not Tag.1.Key.
			for _, name := range slices.Compact([]string{f.Name, c.name(f)}) {
				if part := p.parts[name]; part != nil && !f.Anonymous && f.IsExported() {
					if err := c.decode(v.FieldByIndex(f.Index), name, part); err != nil {
						return err
					}
				}
			}
		}
	case reflect.Map:
		elements, err := c.elements(p)
		if err != nil {
			return err
		}
		v.Set(reflect.MakeMap(v.Type()))
		key, value := c.mapNames(name)
		for _, e := range elements {
			element := reflect.New(v.Type().Elem()).Elem()
			if part := e.parts[value]; part != nil { // clients leave out empty values
				if err := c.decode(element, value, part); err != nil {
					return err
				}
			}
			if part := e.parts[key]; part != nil {
				v.SetMapIndex(reflect.ValueOf(part.value), element)
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			b, err := base64.StdEncoding.DecodeString(p.value)
			if err != nil {
				return malformed("The value of parameter %s is not base64.", name)
			}
			v.SetBytes(b)
			return nil
		}
		elements, err := c.elements(p)
		if err != nil {
			return err
		}
		v.Set(reflect.MakeSlice(v.Type(), len(elements), len(elements)))
		for i, e := range elements {
			if err := c.decode(v.Index(i), name, e); err != nil {
				return err
			}
		}
	case reflect.Int:
		n, err := strconv.ParseInt(p.value, 10, 32)
		if err != nil {
			return malformed("Value %.30s for parameter %s is invalid. Reason: Must be an integer.", p.value, name)
		}
		v.SetInt(n)
	case reflect.Bool:
		b, err := strconv.ParseBool(p.value)
		if err != nil {
			return malformed("Value %.30s for parameter %s is invalid. Reason: Must be true or false.", p.value, name)
		}
		v.SetBool(b)
	case reflect.String:
		v.SetString(p.value)
	}
	return nil
}
