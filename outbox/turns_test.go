package outbox_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBusyGroupsTakeTurns(t *testing.T) {
	inBubble(t, func(e env) {
		q := newFIFOQueue()
		box, tx := e.box(hooked{q, func(context.Context) error { time.Sleep(20 * time.Millisecond); return nil }}), e.begin()
		for i := range 2100 {
			e.send(box, tx, fmt.Sprintf("%c%04d", `a"c`[i/700], i))
		}
		e.send(box, tx, "quiet")
		require.NoError(e, tx.Commit())
		e.run(box)
		time.Sleep(3 * time.Second)
		require.Len(e, bodies(q, "quiet"), 1)
		for _, group := range `a"c` {
			require.NotEmpty(e, bodies(q, string(group)))
			require.IsIncreasing(e, bodies(q, string(group)))
		}
	})
}

func TestBusyGroupIsSentWholeAndInOrder(t *testing.T) {
	t.Parallel()
	onBoth(t, func(e env) {
		q, arrived := newFIFOQueue(), false
		box, tx := e.box(hooked{q, func(context.Context) error {
			if arrived = arrived || len(bodies(q, "quiet")) > 0; !arrived {
				time.Sleep(50 * time.Millisecond)
			}
			return nil
		}}), e.begin()
		for i := range 700 {
			e.send(box, tx, fmt.Sprintf(`\%03d`, i))
		}
		e.send(box, tx, "quiet")
		require.NoError(e, tx.Commit())
		e.run(box)
		e.awaitRows(0)
		require.Contains(e, bodies(q, "")[:200], "quiet")
		require.Len(e, bodies(q, `\`), 700)
		require.IsIncreasing(e, bodies(q, `\`))
	})
}
