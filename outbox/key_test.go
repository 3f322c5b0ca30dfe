package outbox_test

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

func TestCancelDuringAPostponement(t *testing.T) {
	e, later := onPostgres(t), time.Now().Add(time.Hour)
	box := e.box(newQueue())
	require.NoError(t, box.SendAt(ctx, e.db, "q", message("x"), later, "k"))
	tx, inTime := e.begin(), make(chan bool)
	require.True(t, must(box.Cancel(ctx, tx, "k")))
	require.NoError(t, box.SendAt(ctx, tx, "q", message("x"), later.Add(time.Hour), "k"))
	go func() { inTime <- must(box.Cancel(ctx, e.db, "k")) }()
	e.awaitLock(tx)
	require.NoError(t, tx.Commit())
	require.True(t, <-inTime)
	require.Zero(t, e.count("memsqs_outbox"))
}

func TestLaterRescheduleWins(t *testing.T) {
	const key = `it's $lock$`
	for _, steps := range []string{"exists cancel send wait", "exists cancel wait send", "cancel wait send", "send wait"} {
		e, later := onPostgres(t), time.Now().Add(time.Hour)
		box, first, second := e.box(newQueue()), e.begin(), e.begin()
		var waiting sync.WaitGroup
		for step := range strings.FieldsSeq(steps) {
			switch step {
			case "exists":
				require.NoError(t, box.SendAt(ctx, e.db, "q", message("old"), later, key))
			case "cancel":
				must(box.Cancel(ctx, first, key))
			case "send":
				require.NoError(t, box.SendAt(ctx, first, "q", message("first"), later, key))
			case "wait":
				waiting.Go(func() {
					assert.True(t, must(box.Cancel(ctx, second, key)), steps)
					assert.NoError(t, errors.Join(box.SendAt(ctx, second, "q", message("second"), later, key), second.Commit()))
				})
				e.awaitLock(first)
			}
		}
		require.NoError(t, first.Commit())
		waiting.Wait()
		require.Equal(t, []int{1, 1}, []int{e.count("memsqs_outbox"), e.count("memsqs_outbox WHERE body = 'second'")}, steps)
	}
}

func TestConcurrentReschedulesEachReplaceOneMessage(t *testing.T) {
	e := onPostgres(t)
	box := e.box(newQueue())
	var misses atomic.Int32
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for range 25 {
				tx := e.begin()
				if !must(box.Cancel(ctx, tx, "k")) {
					misses.Add(1)
				}
				assert.NoError(t, errors.Join(box.SendAt(ctx, tx, "q", message("x"), time.Time{}, "k"), tx.Commit()))
			}
		})
	}
	all.Wait()
	require.EqualValues(t, 1, misses.Load())
	require.Equal(t, 1, e.count("memsqs_outbox"))
}

func TestRelayWaitsInLineForABusyKey(t *testing.T) {
	e, q := onPostgres(t), newQueue()
	box, first, second := e.box(q), e.begin(), e.begin()
	send := func(tx outbox.Tx) { assert.NoError(t, box.SendAt(ctx, tx, "q", message("x"), time.Time{}, "k")) }
	send(e.db)
	send(first)
	e.run(box)
	e.awaitLock(first)
	var waiting sync.WaitGroup
	waiting.Go(func() { send(second) })
	e.await("a line", func() bool { return e.count(`pg_locks WHERE relation = 'memsqs_outbox'::regclass AND NOT granted`) > 0 })
	require.NoError(t, first.Commit())
	waiting.Wait()
	e.await("the job", func() bool { return q.Stats().Messages == 1 })
	require.NoError(t, second.Commit())
	e.await("the next job", func() bool { return q.Stats().Messages == 2 })
}

func TestKindsWithEqualKeyAndBodyBothReachAFIFOQueue(t *testing.T) {
	e, q := onSQLite(t), newFIFOQueue()
	box := e.box(q)
	e.run(box)
	for _, kind := range []pubsub.Kind[int]{"paid", "shipped", "paid"} {
		in := must(kind.Message(17))
		in.GroupID = "g"
		require.NoError(t, box.SendAt(ctx, e.db, "q", in, time.Unix(1, 0), "k"))
		e.awaitRows(0)
	}
	require.Equal(t, 2, q.Stats().Messages)
}
