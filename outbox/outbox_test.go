package outbox_test

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

// The seed fixes the set-up and the jobs. The order of goroutines is up to the scheduler.
func TestTwoOfEverything(t *testing.T) {
	seeds := uint64(4)
	if os.Getenv("MEMSQS_CI") != "" && !testing.Short() {
		seeds = 20
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("sqlite/", seed), func(t *testing.T) { inBubble(t, func(e env) { twoOfEverything(e, seed) }) })
		if seed%10 == 0 {
			t.Run(fmt.Sprint("postgres/", seed), func(t *testing.T) { twoOfEverything(onPostgres(t), seed) })
		}
	}
}

// twoOfEverything runs two services with equal names, keys and bodies in one database. Each has two
// processes and two queues, whose jobs a Topic copies to two subscribers.
func twoOfEverything(e env, seed uint64) {
	if e.driver != "sqlite" {
		e.db.SetMaxOpenConns(10)
		e.db.SetMaxIdleConns(10)
	}
	e.exec(`CREATE TABLE effects (what TEXT)`)
	random := mathrand.New(mathrand.NewPCG(seed, 0))
	draw := func() bool { return random.IntN(2) == 0 }
	sometimes := func(err error) func(context.Context) error {
		var calls atomic.Int64
		period := 3 + random.Int64N(4)
		return func(context.Context) error {
			if calls.Add(1)%period == 1 {
				return err
			}
			return nil
		}
	}
	var all []memsqs.AnyQueue
	queue := func(fifo bool, cfg memsqs.Config) memsqs.AnyQueue {
		if fifo {
			all = append(all, must(memsqs.NewFIFOQueue(cfg)))
		} else {
			all = append(all, must(memsqs.NewQueue(cfg)))
		}
		return all[len(all)-1]
	}
	names, subscribers, kinds := []string{"a", "b"}, []string{"billing", "shipping"}, []pubsub.Kind[int]{"paid", "sent"}
	var want []string
	var redrives []func()

	for _, service := range []string{"", "mail"} {
		topic, opts := new(pubsub.Topic), outbox.Options{Namespace: service, Queues: queues{}, Lease: time.Second, Logger: quiet}
		var sources []memsqs.AnyQueue
		for _, name := range names {
			q := queue(draw(), memsqs.Config{Name: name})
			opts.Queues[name], sources = tracing{hooked{q, sometimes(io.ErrUnexpectedEOF)}}, append(sources, q)
		}
		processes, named := []*outbox.Box{e.boxWith(opts), e.boxWith(opts)}, draw()
		for _, subscriber := range subscribers {
			fifo := draw()
			dead := queue(fifo, memsqs.Config{})
			cfg, consumers := memsqs.Config{DeadLetterQueue: dead, MaxReceiveCount: 2}, processes[:1]
			if named { // a queue that processes share has a name
				cfg.Name, consumers = subscriber, processes
			}
			q := queue(fifo, cfg)
			redrives = append(redrives, func() { must(dead.Redrive(ctx, q, 0)) })
			topic.Subscriptions = append(topic.Subscriptions, pubsub.Subscription{Queue: q})
			for _, box := range consumers {
				var routes []pubsub.Route
				beforeCommit, afterCommit := sometimes(io.EOF), sometimes(pubsub.Permanent(io.EOF))
				for _, kind := range kinds {
					routes = append(routes, outbox.RouteOnce(box, kind, func(ctx context.Context, tx *sql.Tx, m memsqs.Message, n int) error {
						_, err := tx.Exec(`INSERT INTO effects VALUES ($1)`, fmt.Sprintln(service, subscriber, kind, n))
						if err == nil && m.TraceHeader == "" { // a follow-up job with equal body and attributes
							_, err = (&pubsub.Publisher{Queue: q}).Publish(ctx, memsqs.SendInput{Body: m.Body, Attributes: m.Attributes, GroupID: m.GroupID, TraceHeader: "Root=1"})
						}
						return cmp.Or(err, beforeCommit(ctx))
					}))
				}
				for range 2 {
					e.consume(hooked{AnyQueue: q}, func(ctx context.Context, m memsqs.Message) error {
						return cmp.Or(pubsub.ByKind(routes...)(ctx, m), afterCommit(ctx))
					})
				}
			}
		}
		for i, q := range sources {
			fail := sometimes(io.EOF)
			e.consume(q, func(ctx context.Context, m memsqs.Message) error {
				return cmp.Or(topic.Publish(ctx, memsqs.SendInput{Body: m.Body, Attributes: m.Attributes, GroupID: m.GroupID}), fail(ctx))
			})
			e.run(processes[i])
		}
		for i := range 12 {
			kind, n, key, tx := kinds[random.IntN(2)], random.IntN(2), "", e.begin()
			in := must(kind.Message(n))
			if in.GroupID = names[random.IntN(2)]; draw() {
				key = fmt.Sprint(i)
			}
			require.NoError(e, processes[i%2].SendAt(ctx, tx, names[random.IntN(2)], in, time.Unix(1, 0), key))
			if random.IntN(4) == 0 {
				require.NoError(e, tx.Rollback())
				continue
			}
			require.NoError(e, tx.Commit())
			for _, subscriber := range slices.Repeat(subscribers, 2) { // with its follow-up
				want = append(want, fmt.Sprintln(service, subscriber, kind, n))
			}
		}
	}

	e.await("all jobs", func() bool {
		time.Sleep(50 * time.Millisecond)
		for _, redrive := range redrives {
			redrive()
		}
		return e.count("memsqs_outbox")+e.count("mail_memsqs_outbox") == 0 && e.count("effects") >= len(want) &&
			!slices.ContainsFunc(all, func(q memsqs.AnyQueue) bool { return q.Stats().Messages > 0 })
	})
	var got []string
	for rows := must(e.db.Query(`SELECT what FROM effects`)); rows.Next(); {
		got = append(got, "")
		require.NoError(e, rows.Scan(&got[len(got)-1]))
	}
	require.ElementsMatch(e, want, got)
}
