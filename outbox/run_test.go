package outbox_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

func TestIDsThatCommitOutOfOrder(t *testing.T) {
	e, q := onPostgres(t), newQueue()
	box := e.box(q)
	e.run(box)
	tx := e.begin()
	e.send(box, tx, "lower id")
	e.send(box, e.db, "higher id")
	e.awaitRows(0)
	require.NoError(t, tx.Commit())
	e.awaitRows(0)
	require.Equal(t, []string{"higher id", "lower id"}, bodies(q, ""))
}

func TestOrderOfAGroupAfterAnOutage(t *testing.T) {
	onBoth(t, func(e env) {
		q := newFIFOQueue()
		box := e.box(q)
		for _, r := range []struct {
			body            string
			created, sendAt int
		}{{"a5", 1, 50}, {"a2", 2, 20}, {"a1", 10, 0}, {"a3", 30, 0}, {"a4 from a slow clock", 5, 0}} {
			e.send(box, e.db, r.body)
			e.exec(`UPDATE memsqs_outbox SET created_at = $1, send_at = $2 WHERE body = $3`, r.created, r.sendAt, r.body)
		}
		e.run(box)
		e.awaitRows(0)
		require.Equal(e, []string{"a1", "a2", "a3", "a4 from a slow clock", "a5"}, bodies(q, ""))
	})
}

func TestGroupsKeepTheirOrderEvenWithoutTheLease(t *testing.T) {
	t.Parallel()
	onBoth(t, func(e env) {
		q := newFIFOQueue()
		var calls atomic.Int64
		unreliable := hooked{q, func(context.Context) error {
			time.Sleep(5 * time.Millisecond)
			if calls.Add(1)%7 == 0 {
				return io.ErrUnexpectedEOF
			}
			return nil
		}}
		var boxes []*outbox.Box
		for i := range 3 {
			boxes = append(boxes, e.boxWith(outbox.Options{Queues: queues{"q": unreliable}, Lease: 50 * time.Millisecond}))
			e.run(boxes[i])
		}
		for i := range 200 {
			e.send(boxes[i%3], e.db, fmt.Sprintf("%c%03d", 'a'+i%13, i))
			e.exec(`DELETE FROM memsqs_outbox_leases`)
		}
		e.awaitRows(0)
		require.Equal(e, 200, q.Stats().Messages)
		for group := range 13 {
			require.IsIncreasing(e, bodies(q, string(rune('a'+group))))
		}
	})
}

func TestLease(t *testing.T) {
	for _, clockError := range []time.Duration{0, 1000 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			e, q, start := onSQLite(t), newQueue(), time.Now()
			slow := hooked{q, func(context.Context) error { time.Sleep(25 * time.Second); return nil }}
			opts := outbox.Options{Queues: queues{"q": slow}, PollInterval: time.Hour}
			e.send(e.boxWith(opts), e.db, "x")
			e.exec(`INSERT INTO memsqs_outbox_leases VALUES ('q', 'dead', $1, 10000000)`, start.Add(clockError).UnixMicro())
			e.run(e.boxWith(opts))
			e.run(e.boxWith(opts))
			time.Sleep(time.Minute)
			require.Equal(t, []string{"x"}, bodies(q, ""), "the lease lasts as long as the call")
			require.WithinDuration(t, start.Add(max(0, 11*time.Second-clockError)), q.Peek(1)[0].SentAt, time.Second)
			require.Zero(t, e.count("memsqs_outbox_leases"))
		})
	}
}

func TestQueueThatIsDownHoldsUpNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, q, closed, start := open(t, "sqlite", ":memory:"), newQueue(), newQueue(), time.Now()
		e.db.SetMaxOpenConns(1)
		closed.Close()
		hung := hooked{newQueue(), func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }}
		box := e.boxWith(outbox.Options{Queues: queues{"q": q, "closed": closed, "hung": hung}})
		require.NoError(t, box.Send(ctx, e.db, "closed", message("x")))
		require.NoError(t, box.Send(ctx, e.db, "hung", message("x")))
		require.NoError(t, box.SendAt(ctx, e.db, "hung", message("x"), start.Add(time.Hour), ""))
		stop := e.run(box)
		time.Sleep(time.Second)
		e.send(box, e.db, "x")
		time.Sleep(10 * time.Millisecond)
		require.Equal(t, 1, q.Stats().Messages)
		stop()
		require.Less(t, time.Since(start), 5*time.Second)
		start = time.UnixMicro(start.UnixMicro())
		require.Equal(t, map[string]outbox.Stats{
			"q": {}, "closed": {Waiting: 1, Due: 1, OldestDue: start}, "hung": {Waiting: 2, Due: 1, OldestDue: start},
		}, must(e.box(q).Stats(ctx)), "a Box also counts the rows of queues that it does not have")
	})
}

func TestBacklogPassesThroughASmallLimit(t *testing.T) {
	for _, wait := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			e := onSQLite(t)
			q := must(memsqs.NewQueue(memsqs.Config{Limit: &memsqs.Limit{MaxMessages: 3, Wait: wait}}))
			box := e.box(q)
			e.send(box, e.db, slices.Repeat([]string{"x"}, 40)...)
			e.run(box)
			for range 40 {
				got := must(q.Receive(ctx, memsqs.ReceiveInput{WaitTime: new(time.Second)}))
				require.Len(t, got, 1)
				require.NoError(t, q.Delete(ctx, got[0].ReceiptHandle))
			}
			e.awaitRows(0)
			require.Zero(t, q.Stats().Messages)
		})
	}
}

func TestRowThatCannotBeDeletedIsNotSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, q := onSQLite(t), newQueue()
		box := e.box(q)
		e.exec(`CREATE TRIGGER fail BEFORE DELETE ON memsqs_outbox BEGIN SELECT raise(ABORT, 'disk is full'); END`)
		e.send(box, e.db, "x")
		e.run(box)
		time.Sleep(time.Second)
		e.exec(`DROP TRIGGER fail`)
		e.awaitRows(0)
		require.Equal(t, 1, q.Stats().Messages)
	})
}

func TestRunSurvivesLostConnections(t *testing.T) {
	e, q := onPostgres(t), newFIFOQueue()
	box, name := e.box(q), rand.Text()
	other := open(t, e.driver, e.source+"&application_name="+name)
	other.run(other.box(q))
	for i := range 5 {
		e.send(box, e.db, fmt.Sprint("a", i))
		e.exec(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = $1`, name)
		e.awaitRows(0)
	}
	require.Equal(t, []string{"a0", "a1", "a2", "a3", "a4"}, bodies(q, ""))
}

func TestHealthyProcessTakesOverWithinThreeLeases(t *testing.T) {
	for _, lease := range []time.Duration{time.Second, 10 * time.Second, 10 * time.Minute} {
		for i := range time.Duration(4) {
			inBubble(t, func(e env) {
				q, end := newQueue(), time.Now().Add(3*lease)
				hung := hooked{newQueue(), func(ctx context.Context) error {
					if <-ctx.Done(); i%2 == 0 {
						<-e.Context().Done() // ignores its time limit
					}
					return ctx.Err()
				}}
				e.send(e.box(q), e.db, "x")
				for _, q := range []pubsub.Sender{hung, q} {
					e.run(e.boxWith(outbox.Options{Queues: queues{"q": q}, Lease: lease, PollInterval: time.Hour, Logger: quiet}))
					time.Sleep(lease * (i + 1) / 43)
				}
				time.Sleep(time.Until(end))
				require.Equal(e, 1, q.Stats().Messages, "lease %v, case %d", lease, i)
			})
		}
	}
}

// loseRows leaves the table like that of a standby that has never seen a row.
func (e env) loseRows() {
	time.Sleep(20 * time.Millisecond) // more than a tick of any clock
	if e.driver == "sqlite" {
		e.exec(`DELETE FROM memsqs_outbox; DELETE FROM sqlite_sequence`)
	} else {
		e.exec(`TRUNCATE memsqs_outbox RESTART IDENTITY`)
	}
}

func TestRowWithAReusedIDIsAnotherRow(t *testing.T) {
	for _, answer := range []error{nil, memsqs.ErrInvalidMessageContents} {
		onBoth(t, func(e env) {
			q, answers := newQueue(), make(chan error)
			box := e.box(hooked{q, func(context.Context) error { return <-answers }})
			e.send(box, e.db, "before")
			e.run(box)
			e.await("the send", func() bool { return q.Stats().Messages == 1 })
			e.loseRows()
			e.send(box, e.db, "after")
			answers <- answer
			close(answers)
			e.awaitRows(0)
			require.Equal(e, []string{"before", "after"}, bodies(q, ""))
		})
	}
}

func TestIdleOutboxMovesAMessageWithinAMillisecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, q := onSQLite(t), must(memsqs.NewQueue(memsqs.Config{WaitTime: time.Second}))
		box := e.box(q)
		e.run(box)
		for _, work := range []time.Duration{0, 300 * time.Microsecond, time.Millisecond} {
			time.Sleep(87 * time.Millisecond)
			tx := e.begin()
			e.send(box, tx, "first")
			time.Sleep(work / 3)
			e.send(box, tx, "second")
			time.Sleep(work - work/3)
			require.NoError(t, tx.Commit())
			committed := time.Now()
			require.NotEmpty(t, must(q.Receive(ctx, memsqs.ReceiveInput{MaxMessages: 10})))
			require.LessOrEqual(t, time.Since(committed), time.Millisecond)
			e.awaitRows(0)
			must(q.Receive(ctx, memsqs.ReceiveInput{WaitTime: new(time.Duration)}))
		}
	})
}

func TestBusyOutboxCollectsMessages(t *testing.T) {
	inBubble(t, func(e env) {
		q, rounds := newQueue(), make(map[time.Time]bool)
		box := e.box(q)
		e.run(box)
		for range 200 {
			e.send(box, e.db, "x")
			time.Sleep(200 * time.Microsecond)
		}
		e.awaitRows(0)
		for _, m := range q.Peek(200) {
			rounds[m.SentAt] = true
		}
		require.Less(e, len(rounds), 20)
	})
}

func TestRoundWaitsOnceForALocalQueue(t *testing.T) {
	inBubble(t, func(e env) {
		q := newQueue()
		box := e.box(hooked{q, func(context.Context) error { time.Sleep(100 * time.Millisecond); return nil }}) // as for a sync
		require.NoError(e, box.SendAll(ctx, e.db, "q", slices.Repeat([]memsqs.SendInput{message("x")}, 500)))
		e.run(box)
		time.Sleep(150 * time.Millisecond)
		require.Zero(e, e.count("memsqs_outbox"))
	})
}

func TestRunWarnsOfMessagesThatStayInMemory(t *testing.T) {
	inBubble(t, func(e env) {
		var log strings.Builder
		plain, wrapped, handled, unknown := newQueue(), newFIFOQueue(), newQueue(), newQueue()
		all := queues{"plain": plain, "wrapped": tracing{wrapped}, "handled": handled, "unknown": stamping{unknown}}
		box := e.boxWith(outbox.Options{Queues: all, Logger: logTo(&log)})
		for _, name := range []string{"plain", "plain", "plain", "wrapped", "handled", "unknown"} {
			require.NoError(e, box.Send(ctx, e.db, name, message("x")))
		}
		stop := e.run(box)
		e.consume(handled, func(context.Context, memsqs.Message) error { return nil })
		e.awaitRows(0)
		must(plain.Receive(ctx, memsqs.ReceiveInput{}))
		synctest.Wait()
		require.Empty(e, log.String())
		stop()
		require.Equal(e, 2, strings.Count(log.String(), "level=WARN"))
		require.Contains(e, log.String(), `queue=plain messages=3 in_flight=1 cure="use a queue of package durable or Amazon SQS"`)
		require.Contains(e, log.String(), "queue=wrapped messages=1 in_flight=0")
	})
}

func TestOnlyAStartLogsItsWaitForALease(t *testing.T) {
	for leasedAfter, lines := range map[time.Duration]int{0: 1, time.Minute: 0} {
		inBubble(t, func(e env) {
			var log strings.Builder
			q := newQueue()
			box := e.boxWith(outbox.Options{Queues: queues{"q": q}, PollInterval: time.Hour, Logger: logTo(&log)})
			stop := e.run(box)
			time.Sleep(leasedAfter)
			for range 2 {
				e.exec(`INSERT INTO memsqs_outbox_leases VALUES ('q', 'other', $1, $2)`, time.Now().UnixMicro(), time.Minute.Microseconds())
				e.send(box, e.db, "x")
				time.Sleep(2 * time.Minute)
			}
			stop()
			require.Equal(e, 2, q.Stats().Messages)
			require.Equal(e, lines, strings.Count(log.String(), `level=INFO msg="outbox: waiting for the lease`))
		})
	}
}
