package pubsub

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"reflect"
	"strings"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/snsenvelope"
)

// KindAttribute is the attribute that has the [Kind] of a message.
const KindAttribute = "kind"

// A Kind names the messages whose body is a T in JSON. Senders and receivers share its
// declaration, so the compiler checks that they use the same type:
//
//	const welcome pubsub.Kind[User] = "welcome"
//
// The empty Kind stands for messages without a [KindAttribute], such as the events of Amazon S3
// or EventBridge.
type Kind[T any] string

// Message returns a message of this kind, with v as its body. [Kind.Send] creates and sends it in
// one call. Message fails if package encoding/json cannot encode v.
//
// Only exported fields are encoded. If all data of v is in unexported fields, Message logs a warning
// with [slog.Default], and returns the message without that data. To omit a field on purpose, give
// it the tag `json:"-"`.
//
// With ContentBasedDeduplication, equal values are duplicates only if they have the same kind.
func (k Kind[T]) Message(v T) (memsqs.SendInput, error) {
	var body strings.Builder
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(&v); err != nil { // a pointer, to find a MarshalJSON of *T
		return memsqs.SendInput{}, fmt.Errorf("pubsub: kind %q: %w", string(k), err)
	}
	in := memsqs.SendInput{
		Body:       strings.TrimSuffix(body.String(), "\n"),
		Attributes: make(map[string]memsqs.Attribute),
	}
	if field := lostField(&v, in.Body); field != "" {
		slog.Warn("pubsub: the job loses all its data, because encoding/json skips unexported fields; export them",
			"kind", string(k), "type", fmt.Sprintf("%T", v), "field", field)
	}
	// JSON allows these two characters, but a body does not (rule 2.5).
	in.Body = strings.ReplaceAll(in.Body, "\ufffe", `\ufffe`)
	in.Body = strings.ReplaceAll(in.Body, "\uffff", `\uffff`)
	if k != "" {
		in.ContentPrefix = string(k) + "\x00" // which no body contains
		in.Attributes[KindAttribute] = memsqs.Attribute{DataType: "String", StringValue: string(k)}
	}
	return in, nil
}

// Route returns a route for [ByKind] that decodes the messages of this kind and calls handle.
// A body that does not parse is a [Permanent] error. Fields that T does not have are ignored.
//
// If the body is an envelope of Amazon SNS, the route decodes the message inside. But it decodes the
// envelope itself into a map, and into a struct that has TopicArn or only fields of an envelope.
func (k Kind[T]) Route(handle func(ctx context.Context, m memsqs.Message, v T) error) Route {
	return Route{string(k), func(ctx context.Context, m memsqs.Message) error {
		var v T
		err := json.Unmarshal([]byte(m.Body), &v)
		if body, kind, ok := openEnvelope(m); ok && (err != nil || !snsenvelope.IsFor(reflect.ValueOf(&v))) {
			if kind != "" && kind != string(k) {
				return unknownKind(kind)
			}
			v = *new(T)
			err = json.Unmarshal([]byte(body), &v)
		}
		if err != nil {
			return Permanent(fmt.Errorf("pubsub: kind %q: cannot read the body as %T: %w", string(k), v, err))
		}
		return handle(ctx, m, v)
	}}
}

// openEnvelope returns the body and the kind in an envelope of Amazon SNS.
func openEnvelope(m memsqs.Message) (body, kind string, ok bool) {
	if _, raw := m.Attributes[KindAttribute]; raw {
		return "", "", false
	}
	return snsenvelope.Open(m.Body, KindAttribute)
}

func unknownKind(kind string) error {
	return fmt.Errorf("pubsub: unknown kind %.100q; give ByKind a route for it", kind)
}

// A Route is the handler for one kind of message. [Kind.Route] creates one for JSON. Set the
// fields yourself for other bodies.
type Route struct {
	Kind    string // empty for messages without a kind
	Handler func(context.Context, memsqs.Message) error
}

// ByKind returns a Handler for a [Consumer] that passes each message to the route for its kind.
// If the kind is in an envelope of Amazon SNS, the route gets the Body inside.
//
// If a kind has no route, or more than one, its messages fail with an ordinary error. They are
// tried again, because a newer version of the program may be able to handle them.
func ByKind(routes ...Route) func(context.Context, memsqs.Message) error {
	byKind := make(map[string][]Route)
	for _, r := range routes {
		if r.Handler != nil {
			byKind[r.Kind] = append(byKind[r.Kind], r)
		}
	}
	return func(ctx context.Context, m memsqs.Message) error {
		kind := m.Attributes[KindAttribute].StringValue
		if body, inner, ok := openEnvelope(m); ok && inner != "" && (byKind[inner] != nil || byKind[""] == nil) {
			ctx = withEnvelope(ctx, m)
			m.Body, kind = body, inner
		}
		switch found := byKind[kind]; {
		case len(found) == 1:
			return found[0].Handler(ctx, m)
		case len(found) > 1:
			return fmt.Errorf("pubsub: kind %q has %d routes; give ByKind only one", kind, len(found))
		case kind == "":
			return fmt.Errorf("pubsub: the message has no attribute %q; create it with Kind.Message", KindAttribute)
		default:
			return unknownKind(kind)
		}
	}
}
