package databases

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/outbox"
)

func TestRefusedMessageBlocksOnlyItsGroup(t *testing.T) {
	onBoth(t, func(e env) {
		q := must(memsqs.NewFIFOQueue(memsqs.Config{Name: "q.fifo", MaxMessageSize: 1024}))
		var log strings.Builder
		box := e.boxWith(outbox.Options{ // through the AWS SDK, Send cannot know the limit
			Queues: queues{"q": awssqs.NewQueue(awssqstest.ClientOf(e, q), "http://127.0.0.1/000000000000/q.fifo")},
			Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		largeA, largeB := strings.Repeat("a", 2000), strings.Repeat("b", 2000)
		tx := e.begin()
		e.send(box, tx, "a1", largeA, "a3", largeB, "b2", strings.Repeat("c", 2000))
		e.send(box, tx, slices.Repeat([]string{"c"}, 510)...) // more than a round
		e.send(box, tx, "d1")
		require.NoError(e, tx.Commit())
		stop := e.run(box)
		e.awaitRows(515)
		require.Equal(e, []string{"a1", "d1"}, bodies(q, ""))
		stats := must(box.Stats(ctx))["q"]
		require.Equal(e, outbox.Stats{Waiting: 512, Due: 512, Blocked: 512, Refused: 3, OldestDue: stats.OldestDue}, stats)
		refused := must(box.Refused(ctx, 2))
		require.Len(e, refused, 2)
		require.Equal(e, largeA, refused[0].Message.Body)
		require.Contains(e, refused[0].Reason, "1024")

		require.NoError(e, q.Configure(func(c *memsqs.Config) { c.MaxMessageSize = 4096 }))
		require.False(e, must(box.Discard(ctx, refused[0].ID+1)), "only blocked")
		require.True(e, must(box.Retry(ctx, refused[0].ID)))
		require.True(e, must(box.Discard(ctx, refused[1].ID)))
		e.awaitRows(511)
		require.Equal(e, []string{"a1", largeA, "a3"}, bodies(q, "a"))
		require.Equal(e, []string{"b2"}, bodies(q, "b"))
		stop()
		require.Equal(e, 3, strings.Count(log.String(), "level=ERROR"))
	})
}

func TestRefusedMessageBlocksNothingInAStandardQueue(t *testing.T) {
	onBoth(t, func(e env) {
		e.send(e.box(newQueue()), e.db, "a damaged", strings.Repeat("a", 2000), "a3")
		e.exec(`UPDATE memsqs_outbox SET attributes = '{' WHERE body = 'a damaged'`)
		q := must(memsqs.NewQueue(memsqs.Config{Limit: &memsqs.Limit{MaxBytes: 1000}}))
		box := e.box(q)
		e.run(box)
		e.await("two refusals", func() bool { return len(must(box.Refused(ctx, 10))) == 2 })
		e.send(box, e.db, "a4")
		e.awaitRows(2)
		require.Equal(e, []string{"a3", "a4"}, bodies(q, ""))
	})
}

func TestDiscardWhileRowsAreBeingBlocked(t *testing.T) {
	onBoth(t, func(e env) {
		q := must(memsqs.NewFIFOQueue(memsqs.Config{MaxMessageSize: 1024}))
		box, lenient := e.boxWith(outbox.Options{Queues: queues{"q": q}, PollInterval: time.Millisecond}), e.box(newFIFOQueue())
		for i := range 40 {
			e.send(lenient, e.db, strings.Repeat("a", 2000), fmt.Sprintf("a%02d", i))
		}
		e.run(box)
		e.await("all messages", func() bool {
			for _, r := range must(box.Refused(ctx, 1)) {
				require.True(e, must(box.Discard(ctx, r.ID)))
			}
			return q.Stats().Messages == 40
		})
		require.IsIncreasing(e, bodies(q, ""))
	})
}
