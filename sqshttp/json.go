package sqshttp

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/memsqs/memsqs/internal/query"
)

// This file implements the AWS JSON 1.0 protocol.

func (c *call) doJSON() (any, error) {
	target := c.Header.Get("X-Amz-Target")
	name, ok := strings.CutPrefix(target, "AmazonSQS.")
	do := operations[name]
	if ok && do != nil {
		c.operation = name
	}
	if err := c.verify(); err != nil {
		return nil, err
	}
	if c.Method != http.MethodPost {
		return nil, methodNotAllowed.errorf("The method of the request is %.20q; it must be POST.", c.Method)
	}
	if !ok && strings.Contains(target, ".") {
		return nil, c.notServed("the operation", target)
	}
	if !ok || do == nil {
		return nil, unknownOperation.errorf("There is no operation %.100q.", target)
	}
	return do(c, c.decodeJSON)
}

// decodeJSON decodes the request body into in. An empty body counts as an empty object.
func (c *call) decodeJSON(in any) error {
	if len(c.body) == 0 {
		return nil
	}
	if err := query.CountJSON(c.body); err != nil {
		return err
	}
	if len(c.body) > 2<<20 && !utf8.Valid(c.body) { // refuse early, because markInvalid can double the size
		return serialization.errorf("The body of the request is not UTF-8.")
	}
	err := json.Unmarshal(markInvalid(c.body), in)
	// Check for bad base64 first, because Go 1.27 wraps that error in an UnmarshalTypeError.
	if _, ok := errors.AsType[base64.CorruptInputError](err); ok {
		return serialization.errorf("The body of the request is not valid: a binary value is not base64.")
	}
	if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return wrongType(e)
	}
	if err != nil {
		return serialization.errorf("The body of the request is not valid: %v.", err)
	}
	return nil
}

// wrongType returns the error for a JSON value of the wrong type (rule 23.8). The texts of SQS
// follow no pattern, and are known for only a few pairs of types.
func wrongType(e *json.UnmarshalTypeError) *apiError {
	got, _, _ := strings.Cut(e.Value, " ")
	kind := e.Type.Kind()
	switch {
	case got == "number" && kind == reflect.String:
		return serialization.errorf("NUMBER_VALUE cannot be converted to String")
	case got == "object" && kind == reflect.String:
		return serialization.errorf("Start of structure or map found where not expected")
	case got == "number" && kind == reflect.Slice:
		return serialization.errorf("Unexpected field type")
	}
	want := map[reflect.Kind]string{reflect.Int: "an Integer", reflect.String: "a String", reflect.Slice: "a List"}[kind]
	return serialization.errorf("%s_VALUE can not be converted to %s", strings.ToUpper(got), cmp.Or(want, "a Structure"))
}

// The pattern escapes matches three things in JSON text: an escaped surrogate pair, an escaped
// unpaired surrogate, and the start of any other escape sequence.
var escapes = regexp.MustCompile(`\\u[dD][89abAB]..\\u[dD][c-fC-F]..|\\u[dD][89a-fA-F]..|\\.`)

// markInvalid replaces invalid UTF-8 and unpaired surrogates with U+FFFF. That character is not
// allowed in a message, so the server refuses the send. Package json would replace them with
// U+FFFD, which is allowed.
func markInvalid(body []byte) []byte {
	if !utf8.Valid(body) {
		body = bytes.ToValidUTF8(body, []byte("\uffff"))
	}
	if !bytes.Contains(body, []byte(`\ud`)) && !bytes.Contains(body, []byte(`\uD`)) {
		return body
	}
	return escapes.ReplaceAllFunc(body, func(escape []byte) []byte {
		if len(escape) == len(`\ud83d`) {
			return []byte(`\uffff`)
		}
		return escape
	})
}

func (c *call) jsonResponse(out any, refused *apiError) *http.Response {
	const contentType = "application/x-amz-json-1.0"
	if refused != nil {
		resp := c.response(refused.status, contentType, toJSON(struct {
			Type    string `json:"__type"`
			Message string `json:"message"`
		}{refused.name, refused.message}))
		resp.Header["X-Amzn-Query-Error"] = []string{refused.code + ";" + refused.faultType()} // rule 23.5
		return resp
	}
	if out, _ := out.(receiveMessageOutput); out.large {
		return c.streamResponse(contentType, func(w *bufio.Writer) { writeMessages(w, slices.Values(out.Messages)) })
	}
	var body []byte
	if out != nil { // rule 23.2
		body = toJSON(out)
	}
	return c.response(http.StatusOK, contentType, body)
}

// writeMessages writes a JSON object with a list of messages. It encodes one message at a time to
// save memory, because each message can be large.
func writeMessages[M any](w *bufio.Writer, messages iter.Seq[M]) {
	e := json.NewEncoder(oneLine{w})
	e.SetEscapeHTML(false)
	w.WriteString(`{"Messages":[`)
	separator := ""
	for m := range messages {
		w.WriteString(separator)
		if e.Encode(m) != nil {
			return // the client has disconnected
		}
		separator = ","
	}
	w.WriteString("]}")
}

// oneLine is a writer that drops the line break that a json.Encoder writes after each value.
type oneLine struct{ w *bufio.Writer }

func (o oneLine) Write(p []byte) (int, error) {
	_, err := o.w.Write(bytes.TrimSuffix(p, []byte("\n")))
	return len(p), err
}

// toJSON returns v as JSON, without escaping the characters that are special in HTML.
func toJSON(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		panic(err) // the types of this package can all be encoded
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}
