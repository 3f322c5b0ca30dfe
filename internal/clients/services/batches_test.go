// This file tests the recipe "Batches".

package services_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

// A table stores all rows of a statement or none. Like a database, it does not say which row was bad.
type table struct {
	check func(ctx context.Context, rows []string) error // decides whether a statement fails

	mu         sync.Mutex // guards the fields below
	rows       []string
	statements int
}

func (tb *table) insert(ctx context.Context, msgs []memsqs.Message) error {
	var rows []string
	for _, m := range msgs {
		rows = append(rows, m.Body)
	}
	err := tb.check(ctx, rows)
	tb.mu.Lock()
	defer tb.mu.Unlock()
	tb.statements++
	if err == nil {
		tb.rows = append(tb.rows, rows...)
	}
	return err
}

// putRows sends n different rows to q, and returns them.
func putRows(t *testing.T, q memsqs.AnyQueue, n int) (rows []string) {
	for i := range n {
		rows = append(rows, fmt.Sprint(i))
		_, err := q.Send(t.Context(), memsqs.SendInput{Body: rows[i]})
		require.NoError(t, err)
	}
	return rows
}

func TestRowsAreInsertedInBatches(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		events := memsqstest.NewQueue(t, memsqs.Config{})
		events.Put(slices.Repeat([]string{"click"}, 250)...)
		var mu sync.Mutex
		var sizes []int
		c := newBatchConsumer(events, func(_ context.Context, msgs []memsqs.Message) error {
			mu.Lock()
			defer mu.Unlock()
			sizes = append(sizes, len(msgs))
			return nil
		})
		require.NoError(t, c.Drain(t.Context()))
		assert.ElementsMatch(t, []int{100, 100, 50}, sizes)
	})
}

func TestOnlyBadRowsBecomeDeadLetters(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		events, dead := inMemory(t)
		rows := putRows(t, events, 300)
		isBad := func(row string) bool { return row == "17" || row == "117" || row == "299" }
		tb := &table{check: func(_ context.Context, rows []string) error {
			if slices.ContainsFunc(rows, isBad) {
				return errors.New("value too long")
			}
			return nil
		}}
		require.NoError(t, newBatchConsumer(events, tb.insert).Drain(t.Context()))
		assert.ElementsMatch(t, slices.DeleteFunc(rows, isBad), tb.rows)
		assert.Equal(t, 3, dead.Stats().Messages)
		assert.EqualValues(t, 297+3*5, events.Stats().Received, "a good row needs only one attempt")
	})
}

// The filter works in place, so it moves each later row to another index.
func TestFilterInInsertLosesNoRow(t *testing.T) {
	isSkipped := func(row string) bool { return strings.HasSuffix(row, "0") }
	for name, tt := range map[string]struct {
		bad      []string
		outage   time.Duration
		received int
	}{
		"a bad row": {bad: []string{"17"}, received: 99 + 5},
		"an outage": {outage: 10 * time.Second, received: 10 + 90*2},
	} {
		t.Run(name, func(t *testing.T) {
			memsqstest.Test(t, func(t *testing.T) {
				events, dead := inMemory(t)
				rows := putRows(t, events, 100)
				isBad := func(row string) bool { return slices.Contains(tt.bad, row) }
				start := time.Now()
				tb := &table{check: func(_ context.Context, rows []string) error {
					if time.Since(start) < tt.outage || slices.ContainsFunc(rows, isBad) {
						return errDown
					}
					return nil
				}}
				c := newBatchConsumer(events, func(ctx context.Context, msgs []memsqs.Message) error {
					msgs = slices.DeleteFunc(msgs, func(m memsqs.Message) bool { return isSkipped(m.Body) })
					if len(msgs) == 0 {
						return nil
					}
					return tb.insert(ctx, msgs)
				})
				require.NoError(t, c.Drain(t.Context()))

				var deadRows []string
				for _, m := range dead.Peek(100) {
					deadRows = append(deadRows, m.Body)
				}
				assert.Equal(t, tt.bad, deadRows)
				assert.ElementsMatch(t, slices.DeleteFunc(rows, isSkipped), append(tb.rows, deadRows...))
				assert.EqualValues(t, tt.received, events.Stats().Received)
			})
		})
	}
}

func TestBatchWhoseRowsAllSucceedAloneIsDone(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		events, _ := inMemory(t)
		rows := putRows(t, events, 100)
		tb := &table{check: func(_ context.Context, rows []string) error {
			if len(rows) > 1 {
				return errors.New("the statement is too large")
			}
			return nil
		}}
		require.NoError(t, newBatchConsumer(events, tb.insert).Drain(t.Context()))
		assert.ElementsMatch(t, rows, tb.rows)
		assert.Equal(t, 101, tb.statements)
		assert.EqualValues(t, 100, events.Stats().Received)
	})
}

func TestShutdownNeitherLosesNorRepeatsARow(t *testing.T) {
	for name, tt := range map[string]struct {
		failsAfter time.Duration // how long the statement for the whole batch takes
		stored     int           // how many rows are stored within the Grace
		statements int
	}{
		"during the batch":       {failsAfter: time.Hour, stored: 0, statements: 1},
		"during the single rows": {failsAfter: 0, stored: 20, statements: 101},
	} {
		t.Run(name, func(t *testing.T) {
			memsqstest.Test(t, func(t *testing.T) {
				events, _ := inMemory(t)
				rows := putRows(t, events, 100)
				tb := &table{check: func(ctx context.Context, rows []string) error {
					takes := time.Second
					var result error
					if len(rows) > 1 {
						takes = tt.failsAfter
						result = errDown
					}
					select {
					case <-time.After(takes):
						return result
					case <-ctx.Done():
						return ctx.Err()
					}
				}}
				stop := runConsumer(t, newBatchConsumer(events, tb.insert))
				time.Sleep(500 * time.Millisecond)
				stop()
				assert.Len(t, tb.rows, tt.stored)
				assert.Equal(t, tt.statements, tb.statements)

				tb.check = func(context.Context, []string) error { return nil }
				require.NoError(t, newBatchConsumer(events, tb.insert).Drain(t.Context()))
				assert.ElementsMatch(t, rows, tb.rows)
			})
		})
	}
}

func TestEachInterruptedRowWaitsForABatchOfItsOwn(t *testing.T) {
	t.Chdir(t.TempDir())
	memsqstest.Test(t, func(t *testing.T) {
		store := openStore(t)
		events := standard(t, store).jobs
		for range 100 {
			require.NoError(t, mailJob.Send(t.Context(), events, Mail{}))
			_, err := events.Receive(t.Context(), memsqs.ReceiveInput{})
			require.NoError(t, err)
		}
		store, _ = afterCrash(t, store)

		start := time.Now()
		c := newBatchConsumer(standard(t, store).jobs, func(context.Context, []memsqs.Message) error { return nil })
		require.NoError(t, c.Drain(t.Context()))
		assert.Equal(t, 100*time.Second, time.Since(start).Truncate(time.Second))
	})
}
