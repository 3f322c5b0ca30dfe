package outbox_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/outbox"
)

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
