// This file runs the first service with all samples that fit it at once.

package services_test

import (
	"context"
	"database/sql"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/durable"
	"github.com/memsqs/memsqs/otelmemsqs"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

// records are the effects of a service that outlast its restarts.
type records struct {
	history strings.Builder
	handled atomic.Int32 // successes that an earlier hook has seen
	shipped atomic.Int32
	points  atomic.Int32 // of all users, when the service last stopped
}

// everything is the first service with an outbox, encryption, telemetry and the recipes. Each
// sign-up causes a mail, a bonus and an event.
func (r *records) everything(t *testing.T, store *durable.Store, server *mailServer) program {
	stored, dead, err := openQueues(store.Queue)
	require.NoError(t, err)
	jobs := encrypted{stored, newKey(t, "a")}

	db := openDatabase(t, "app.db")
	box, err := outbox.New(t.Context(), db, outbox.Options{
		Queues:        map[string]pubsub.Sender{"jobs": otelmemsqs.Telemetry{}.Sender("jobs", jobs)},
		CompactOnce:   true,
		OnceRetention: memsqs.Forever,
		PollInterval:  time.Minute,
	})
	require.NoError(t, err)

	mail := withLimits(server.route(), 3, time.Minute)
	mail.Handler = retryFor(72*time.Hour, mail.Handler)
	c := newConsumer(jobs)
	c.Handler = pubsub.ByKind(mail, bonusRoute(box), eventRoute(func(context.Context, int) error {
		r.shipped.Add(1)
		return nil
	}))
	c.Rate = pubsub.Rate{Messages: 100, Per: time.Minute}
	c.Grace = 50 * time.Second
	c.Hooks.Handled = func(_ memsqs.Message, err error, _ time.Duration) {
		if err == nil {
			r.handled.Add(1)
		}
	}
	var telemetry otelmemsqs.Telemetry
	telemetry.Instrument("jobs", c)
	require.NoError(t, telemetry.Observe(func() []memsqs.AnyQueue { return []memsqs.AnyQueue{stored, dead} }))
	keepHistory(c, slog.New(slog.NewTextHandler(&r.history, nil)))

	send := func(ctx context.Context, address string) error {
		err := inTransaction(db, func(tx *sql.Tx) error {
			if err := signUp(ctx, box, tx, address); err != nil {
				return err
			}
			return bonusJob.Send(ctx, box.Sender(tx, "jobs"), address)
		})
		if err != nil {
			return err
		}
		event := memsqs.SendInput{Body: `{"detail-type":"Order Paid","detail":{"order":17}}`}
		return newTopic(jobs, jobs).Publish(ctx, event) // Only the archive takes an event.
	}
	run := func(ctx context.Context) error {
		var running sync.WaitGroup
		running.Go(func() { box.Run(ctx) })
		running.Go(func() {
			time.Sleep(time.Second)
			assert.Equal(t, http.StatusOK, status(ready(c)))
		})
		err := runWithPings(ctx, c, server.ping)
		running.Wait()
		var points int32
		assert.NoError(t, db.QueryRow(`SELECT sum(points) FROM users`).Scan(&points))
		r.points.Store(points)
		return err
	}
	return program{jobs: stored, dead: dead, send: send, run: run}
}

func TestAllSamplesWorkTogether(t *testing.T) {
	longOutage := trouble{name: "long outage at the start", outage: 2 * time.Hour}
	for _, tr := range append(slices.Clone(troubles), longOutage) {
		t.Run(tr.name, func(t *testing.T) {
			var r records
			endure(t, tr, r.everything)

			mails := len(tr.deliverable())
			done := mails + 2*len(addresses)
			assert.EqualValues(t, len(addresses), r.points.Load())
			assert.EqualValues(t, len(addresses), r.shipped.Load())
			assert.EqualValues(t, done, r.handled.Load())
			assert.Equal(t, done, strings.Count(r.history.String(), "msg=done"))
			assert.Equal(t, len(addresses)-mails, strings.Count(r.history.String(), "given up"))
		})
	}
}
