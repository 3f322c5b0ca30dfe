package outbox_test

import (
	"context"
	"database/sql"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

func TestEnvelopeFromAnUnknownQueueIsKnownByItsID(t *testing.T) {
	onBoth(t, func(e env) {
		for id, compact := range map[string]bool{"full": false, "compact": true} {
			var got []memsqs.Message
			box := e.boxWith(outbox.Options{CompactOnce: compact, Logger: quiet})
			once := box.Once("h", func(_ context.Context, _ *sql.Tx, m memsqs.Message) error {
				got = append(got, m)
				return nil
			})
			takesEffect := func(m memsqs.Message) bool {
				before := len(got)
				require.NoError(e, once(ctx, m))
				return len(got) > before
			}
			billing, shipping := enveloped(job(id), id+" billing"), enveloped(job(id), id+" shipping")
			require.True(e, takesEffect(billing))
			require.True(e, takesEffect(shipping))
			require.True(e, takesEffect(job(id)), "a subscriber with raw delivery")
			require.False(e, takesEffect(billing))
			shipping.DeadLetterSource = "shipping"
			require.False(e, takesEffect(shipping), "a move keeps the ID")

			require.Equal(e, id, got[0].Attributes[outbox.IDAttribute].StringValue)
			require.True(e, takesEffect(got[0]), "billing forwards its message")
			require.True(e, takesEffect(got[1]), "shipping forwards an equal message")

			withoutID := enveloped(job(id+" 2"), "")
			require.True(e, takesEffect(withoutID))
			require.False(e, takesEffect(withoutID))
		}
	})
}

func TestWarningOfASkippedJobHasAdviceThatWorks(t *testing.T) {
	for name, tt := range map[string]struct {
		withConsumer bool
		cure         string
	}{
		"unnamed queue": {true, "set Config.Name"},
		"no Consumer":   {false, "make sure that each has its own name in Box.Once; RouteOnce has one name for all"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(e env) {
				var log strings.Builder
				box := e.boxWith(outbox.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
				once := box.Once("h", func(context.Context, *sql.Tx, memsqs.Message) error { return nil })
				q, m := newQueue(), job("1")
				for range 3 {
					if !tt.withConsumer {
						require.NoError(e, once(ctx, m))
						continue
					}
					must(q.Send(ctx, memsqs.SendInput{Body: m.Body, Attributes: m.Attributes}))
					require.NoError(e, (&pubsub.Consumer{Queue: q, Handler: once}).Drain(ctx))
				}
				require.Equal(e, 1, strings.Count(log.String(), "level=WARN"), log.String())
				require.Contains(e, log.String(), "if several queues get the job, "+tt.cure)
			})
		})
	}
}

func TestEnvelopeTakesEffectOnceInEachUnnamedQueue(t *testing.T) {
	inBubble(t, func(e env) {
		for range 2 { // each Box has one queue, so both queues have the empty name
			q, effects := newQueue(), 0
			for range 2 {
				must(q.Send(ctx, memsqs.SendInput{Body: enveloped(job("1"), "a").Body}))
			}
			once := e.box(q).Once("h", func(context.Context, *sql.Tx, memsqs.Message) error { effects++; return nil })
			require.NoError(e, (&pubsub.Consumer{Queue: q, Handler: once}).Drain(ctx))
			require.Equal(e, 1, effects)
		}
	})
}
