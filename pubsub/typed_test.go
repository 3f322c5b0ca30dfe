package pubsub_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"math"
	"math/big"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/snsenvelope"
	"github.com/memsqs/memsqs/pubsub"
)

func ExampleKind() {
	type User struct{ Name string }
	const welcome pubsub.Kind[User] = "welcome"

	ctx := context.Background()
	q, _ := memsqs.NewQueue(memsqs.Config{})
	if err := welcome.Send(ctx, q, User{Name: "gopher"}); err != nil {
		log.Fatal(err)
	}

	c := pubsub.Consumer{Queue: q, Handler: pubsub.ByKind(
		welcome.Route(func(ctx context.Context, m memsqs.Message, u User) error {
			fmt.Println("welcome,", u.Name)
			return nil
		}),
	)}
	c.Drain(ctx)
	// Output: welcome, gopher
}

func requireTypedValueArrives[T any](t *testing.T, kind pubsub.Kind[T], v T) {
	t.Helper()
	q, err := memsqs.NewQueue(memsqs.Config{})
	require.NoError(t, err)
	in, err := kind.Message(v)
	require.NoError(t, err)
	_, err = q.Send(t.Context(), in)
	require.NoError(t, err)
	var got []T
	handle := pubsub.ByKind(pubsub.Kind[T]("other").Route(nil), kind.Route(func(_ context.Context, _ memsqs.Message, v T) error {
		got = append(got, v)
		return nil
	}))
	require.NoError(t, handle(t.Context(), q.Peek(1)[0].Message))
	require.Equal(t, []T{v}, got)
}

func TestTypedValuesArriveUnchanged(t *testing.T) {
	requireTypedValueArrives(t, "text", "<\x00\\\ufffe\uffff\n😀")
	requireTypedValueArrives(t, "bytes", []byte{0, 0xff})
	requireTypedValueArrives(t, "nothing", struct{}{})
	requireTypedValueArrives(t, "methods on the pointer", *big.NewInt(math.MaxInt64))
	requireTypedValueArrives(t, "", 17)

	_, err := pubsub.Kind[float64]("price").Message(math.NaN())
	require.ErrorContains(t, err, `kind "price"`)
}

func TestByKindGivesUpOnlyBodiesThatDoNotParse(t *testing.T) {
	accept := func(context.Context, memsqs.Message, int) error { return nil }
	twice := pubsub.Kind[int]("twice").Route(accept)
	handler := pubsub.ByKind(pubsub.Kind[int]("count").Route(accept), twice, twice, pubsub.Route{})
	for kind, want := range map[pubsub.Kind[string]]struct{ receives, reason string }{
		"count": {"1", "cannot read the body as int"},
		"newer": {"3", `unknown kind "newer"; give ByKind a route for it, in every Consumer of this queue`},
		"twice": {"3", "has 2 routes"},
		"":      {"3", `no attribute "kind"`},
	} {
		synctest.Test(t, func(t *testing.T) {
			dead, _ := memsqs.NewQueue(memsqs.Config{})
			q, _ := memsqs.NewQueue(memsqs.Config{DeadLetterQueue: dead, MaxReceiveCount: 3})
			in, _ := kind.Message("text")
			_, err := q.Send(t.Context(), in)
			require.NoError(t, err)
			c := pubsub.Consumer{Queue: q, Handler: handler, Logger: slog.New(slog.DiscardHandler)}
			require.NoError(t, c.Drain(t.Context()))
			attributes := dead.Peek(1)[0].Attributes
			require.Equal(t, want.receives, attributes[pubsub.DeadLetterReceiveCount].StringValue)
			require.Contains(t, attributes[pubsub.DeadLetterReason].StringValue, want.reason)
		})
	}
}

// fromSNS returns the value that a route gets for a message in an envelope.
func fromSNS[T any](route pubsub.Kind[T], kind, message string) (got T, err error) {
	n := snsenvelope.Notification{TopicARN: "arn", Message: message}
	if kind != "" {
		n.Attributes = map[string]memsqs.Attribute{pubsub.KindAttribute: text(kind)}
	}
	handle := pubsub.ByKind(route.Route(func(_ context.Context, _ memsqs.Message, v T) error { got = v; return nil }))
	err = handle(context.Background(), memsqs.Message{Body: n.Body()})
	return got, err
}

func requireFromSNS[T any](t *testing.T, kind pubsub.Kind[T], message string, want T) {
	t.Helper()
	got, err := fromSNS(kind, string(kind), message)
	require.NoError(t, err)
	require.Equal(t, want, got)
}

func TestRouteOpensAnEnvelopeOfSNS(t *testing.T) {
	type order struct {
		Type, Message string
		Number        int
	}
	requireFromSNS(t, "", `{"Number":17}`, order{Number: 17})
	requireFromSNS(t, "", `{"Number":17}`, &order{Number: 17})
	requireFromSNS(t, "", `[17]`, []int{17})
	requireFromSNS(t, "", `17`, *big.NewInt(17))
	requireFromSNS(t, "paid", `{"Message":"hi"}`, struct{ Message string }{"hi"})

	_, err := fromSNS[order]("", "", "no JSON")
	require.ErrorContains(t, err, "cannot read the body")
	for _, route := range []pubsub.Kind[order]{"", "paid"} {
		_, err = fromSNS(route, "shipped", "{}")
		require.ErrorContains(t, err, `unknown kind "shipped"`)
	}
}

func TestRouteForEnvelopesGetsTheEnvelope(t *testing.T) {
	requireFromSNS(t, "", "text", struct{}{})
	requireFromSNS(t, "", "text", struct{ TopicARN, Own string }{TopicARN: "arn"})
	requireFromSNS(t, "", "text", struct {
		Text string `json:"message,omitempty"`
	}{"text"})
	got, err := fromSNS[map[string]any]("", "paid", "{}")
	require.NoError(t, err)
	require.Equal(t, "{}", got["Message"])
}
