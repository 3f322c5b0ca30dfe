// This file checks what docs/repairs.md says about renaming a queue behind an outbox.

package services_test

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/durable"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

func moveMessages(ctx context.Context, store *durable.Store, oldName string, to memsqs.AnyQueue) error {
	old, err := store.Queue(memsqs.Config{Name: oldName, Retention: memsqs.Forever})
	if err != nil {
		return err
	}
	defer old.Close()
	for m := range memsqs.Browse(old) {
		if m.State == memsqs.InFlight { // End the backoff, because Redrive would skip the message or wait for it.
			if err := old.ChangeVisibility(ctx, m.ReceiptHandle(), 0); err != nil {
				return err
			}
		}
	}
	_, err = old.Redrive(ctx, to, 0)
	return err
}

// openStore opens the file queues.db in the current directory, until the test ends.
func openStore(t *testing.T) *durable.Store {
	store, err := durable.Open("queues.db", durable.Options{SyncInterval: time.Hour})
	require.NoError(t, err)
	t.Cleanup(func() { store.Close() })
	return store
}

// slowSender takes a millisecond for each call, so that concurrent senders take turns.
type slowSender struct{ pubsub.Queue }

func (q slowSender) Unwrap() pubsub.Queue { return q.Queue }

func (q slowSender) Send(ctx context.Context, in memsqs.SendInput) (memsqs.SendResult, error) {
	time.Sleep(time.Millisecond)
	return q.Queue.Send(ctx, in)
}

func (q slowSender) SendBatch(ctx context.Context, in []memsqs.SendInput) ([]memsqs.SendResult, error) {
	time.Sleep(time.Millisecond)
	return q.Queue.SendBatch(ctx, in)
}

func TestRenamedFIFOQueueKeepsItsOrderUnderItsOldNameInTheOutbox(t *testing.T) {
	for name, ordered := range map[string]bool{"old.fifo": true, "new.fifo": false} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			memsqstest.Test(t, func(t *testing.T) {
				db := openDatabase(t, "app.db")
				newBox := func(queues map[string]pubsub.Sender) *outbox.Box {
					box, err := outbox.New(t.Context(), db, outbox.Options{Queues: queues})
					require.NoError(t, err)
					return box
				}
				sent := 0
				send := func(to pubsub.Sender, n int) {
					for range n {
						sent++
						require.NoError(t, stepJob.Send(t.Context(), to, fmt.Sprintf("%02d", sent), pubsub.WithGroup("ann")))
					}
				}

				store := openStore(t)
				old, err := store.FIFOQueue(memsqs.Config{Name: "old.fifo"})
				require.NoError(t, err)
				send(old, 5)
				send(newBox(map[string]pubsub.Sender{"old.fifo": old}).Sender(db, "old.fifo"), 30)

				renamed, err := store.FIFOQueue(memsqs.Config{Name: "new.fifo"})
				require.NoError(t, err)
				_, err = old.Redrive(t.Context(), renamed, 0)
				require.NoError(t, err)
				queues := map[string]pubsub.Sender{"old.fifo": slowSender{renamed}}
				queues[name] = slowSender{renamed}
				box := newBox(queues)
				send(box.Sender(db, name), 1)
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				box.Run(ctx)

				var bodies []string
				for _, m := range renamed.Peek(100) {
					bodies = append(bodies, m.Body)
				}
				require.Len(t, bodies, sent)
				assert.Equal(t, ordered, slices.IsSorted(bodies), bodies)
			})
		})
	}
}

// A job has taken effect, but is still in its queue, as after a crash.
func TestOnceRepeatsAJobThatMovesToARenamedQueue(t *testing.T) {
	for name, tt := range map[string]struct {
		drainFirst bool
		effects    int
	}{
		"moved":         {false, 2},
		"drained first": {true, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			memsqstest.Test(t, func(t *testing.T) {
				db := openDatabase(t, "app.db")
				store := openStore(t)
				old, err := store.Queue(memsqs.Config{Name: "old"})
				require.NoError(t, err)
				box, stop := runBox(t, db, old)
				require.NoError(t, stepJob.Send(t.Context(), box.Sender(db, "jobs"), "bonus"))
				time.Sleep(time.Minute)
				stop()

				effects := 0
				once := outbox.RouteOnce(box, stepJob, func(context.Context, *sql.Tx, memsqs.Message, string) error {
					effects++
					return nil
				})
				stop = runConsumer(t, &pubsub.Consumer{Queue: old, Backoff: pubsub.Constant(time.Hour), Handler: func(ctx context.Context, m memsqs.Message) error {
					assert.NoError(t, once.Handler(ctx, m))
					return errDown
				}})
				time.Sleep(time.Minute)
				stop()
				require.Equal(t, 1, effects)

				if tt.drainFirst {
					require.NoError(t, (&pubsub.Consumer{Queue: old, Handler: once.Handler}).Drain(t.Context()))
				}
				require.NoError(t, store.Close())
				store = openStore(t)
				renamed, err := store.Queue(memsqs.Config{Name: "new"})
				require.NoError(t, err)
				require.NoError(t, moveMessages(t.Context(), store, "old", renamed))
				require.NoError(t, (&pubsub.Consumer{Queue: renamed, Handler: once.Handler}).Drain(t.Context()))
				assert.Equal(t, tt.effects, effects)
			})
		})
	}
}

func TestMovedDeadLetterLosesItsFailureAndSendTime(t *testing.T) {
	t.Chdir(t.TempDir())
	memsqstest.Test(t, func(t *testing.T) {
		store := openStore(t)
		jobs, dead, err := openQueues(store.Queue)
		require.NoError(t, err)
		require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{}))
		c := newConsumer(jobs)
		c.Handler = func(context.Context, memsqs.Message) error { return errDown }
		require.NoError(t, c.Drain(t.Context()))
		before := dead.Peek(1)[0]
		require.Equal(t, "down", before.Failure.Error)
		require.NoError(t, store.Close())

		store = openStore(t)
		renamed, err := store.Queue(memsqs.Config{Name: "renamed"})
		require.NoError(t, err)
		require.NoError(t, moveMessages(t.Context(), store, "jobs-dead", renamed))
		after := renamed.Peek(1)[0]
		assert.Zero(t, after.Failure)
		assert.True(t, after.SentAt.After(before.SentAt))
		assert.Equal(t, "down", after.Attributes[pubsub.DeadLetterReason].StringValue)
	})
}
