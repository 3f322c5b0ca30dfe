package services_test

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

// openDatabase opens a database with the guide's settings and its table of users.
func openDatabase(t *testing.T, path string) *sql.DB {
	db, err := sql.Open("sqlite", path+"?_pragma=busy_timeout(10000)&_pragma=journal_mode(wal)&_txlock=immediate")
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	db.SetMaxOpenConns(1)
	_, err = db.Exec(`CREATE TABLE IF NOT EXISTS users (address TEXT, points INTEGER DEFAULT 0)`)
	require.NoError(t, err)
	return db
}

func inTransaction(db *sql.DB, f func(*sql.Tx) error) error {
	tx, err := db.Begin()
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := f(tx); err != nil {
		return err
	}
	return tx.Commit()
}

// runBox runs an outbox that rarely polls, until the test ends or stop is called.
func runBox(t *testing.T, db *sql.DB, jobs pubsub.Sender) (box *outbox.Box, stop func()) {
	box, err := outbox.New(t.Context(), db, outbox.Options{Queues: map[string]pubsub.Sender{"jobs": jobs}, PollInterval: time.Minute})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { box.Run(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return box, stop
}

func TestSetupKeepsAJobThroughAnOutageAndARestart(t *testing.T) {
	t.Chdir(t.TempDir())
	memsqstest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		openDatabase(t, "app.db")
		jobs := memsqstest.NewQueue(t, memsqs.Config{Name: "jobs"})
		repair := jobs.Fail(-1, "", memsqstest.Code("ServiceUnavailable"))
		require.NoError(t, withOutbox(ctx, jobs, func(db *sql.DB, box *outbox.Box) error {
			defer time.Sleep(10 * time.Second)
			return inTransaction(db, func(tx *sql.Tx) error { return signUp(ctx, box, tx, "ann@example.com") })
		}))
		require.Zero(t, jobs.Stats().Messages)

		repair()
		require.NoError(t, withOutbox(ctx, jobs, func(*sql.DB, *outbox.Box) error {
			start := time.Now()
			assert.Equal(t, "ann@example.com", memsqstest.RequireJob(t, jobs, mailJob).To)
			assert.Less(t, time.Since(start), time.Second, "the first process has released its lease")
			return nil
		}))
	})
}

func TestStuckRowsAreLogged(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	memsqstest.Test(t, func(t *testing.T) {
		db := openDatabase(t, filepath.Join(t.TempDir(), "app.db"))
		box, stop := runBox(t, db, newQueue(t))
		stop()
		require.NoError(t, mailJob.Send(t.Context(), box.Sender(db, "jobs"), Mail{}))
		require.NoError(t, logStuckRows(t.Context(), box))
		assert.NotContains(t, logged.String(), "stuck")
		time.Sleep(2 * time.Minute)
		require.NoError(t, logStuckRows(t.Context(), box))
		assert.Contains(t, logged.String(), "outbox for jobs is stuck")
	})
}

func TestOwnSendWakesAnOutboxThatRarelyPolls(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		db := openDatabase(t, filepath.Join(t.TempDir(), "app.db"))
		jobs := memsqstest.NewQueue(t, memsqs.Config{})
		box, _ := runBox(t, db, jobs)
		time.Sleep(10*time.Minute + time.Second)
		start := time.Now()
		require.NoError(t, inTransaction(db, func(tx *sql.Tx) error {
			defer time.Sleep(100 * time.Millisecond) // The commit comes later than the send.
			return signUp(t.Context(), box, tx, "ann@example.com")
		}))
		memsqstest.RequireJob(t, jobs, mailJob)
		assert.Less(t, time.Since(start), time.Second)
	})
}

func TestRequireJobLetsDrainSeeTheJobOfAnOutbox(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		db := openDatabase(t, filepath.Join(t.TempDir(), "app.db"))
		jobs := memsqstest.NewQueue(t, memsqs.Config{})
		jobs.Fail(1, "SendMessage", memsqstest.Slow(time.Second))
		box, _ := runBox(t, db, jobs)
		require.NoError(t, mailJob.Send(t.Context(), box.Sender(db, "jobs"), Mail{To: "ann@example.com"}))

		require.NoError(t, newConsumer(jobs).Drain(t.Context()))
		assert.Zero(t, jobs.Stats().Deleted)

		memsqstest.RequireJob(t, jobs, mailJob)
		require.NoError(t, newConsumer(jobs).Drain(t.Context()))
		assert.EqualValues(t, 1, jobs.Stats().Deleted)
	})
}

func TestReminderOutlastsARestartUnlessItIsCancelled(t *testing.T) {
	for cancelled, want := range map[bool]int{false: 1, true: 0} {
		memsqstest.Test(t, func(t *testing.T) {
			ctx := t.Context()
			db := openDatabase(t, filepath.Join(t.TempDir(), "app.db"))
			jobs := newQueue(t)
			box, stop := runBox(t, db, jobs)
			require.NoError(t, inTransaction(db, func(tx *sql.Tx) error { return remind(ctx, box, tx) }))
			stop()

			time.Sleep(71 * time.Hour)
			box, _ = runBox(t, db, jobs)
			if cancelled {
				require.NoError(t, inTransaction(db, func(tx *sql.Tx) error { return cancelReminder(ctx, box, tx) }))
			}
			time.Sleep(time.Hour - time.Second)
			assert.Zero(t, jobs.Stats().Messages)
			time.Sleep(2 * time.Second)
			assert.Equal(t, want, jobs.Stats().Messages)
		})
	}
}

func TestSecondCommandSendsThroughTheOutbox(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "app.db")
		jobs := memsqstest.NewQueue(t, memsqs.Config{})
		runBox(t, openDatabase(t, path), jobs)
		time.Sleep(time.Hour)

		require.NoError(t, sendFromCommand(t.Context(), openDatabase(t, path), Mail{To: "ann@example.com"}))
		time.Sleep(time.Minute) // the PollInterval
		assert.Equal(t, "ann@example.com", memsqstest.RequireJob(t, jobs, mailJob).To)
	})
}

func TestLaterJobsOvertakeAFIFOJobThatIsSnoozedInTheOutbox(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		db := openDatabase(t, filepath.Join(t.TempDir(), "app.db"))
		jobs := newFIFOQueue(t)
		box, _ := runBox(t, db, jobs)
		for _, text := range []string{"first", "second"} {
			require.NoError(t, mailJob.Send(t.Context(), box.Sender(db, "jobs"), Mail{Text: text}, pubsub.WithGroup("ann")))
		}
		ready := time.Now().Add(time.Hour)
		var done []string
		c := newConsumer(jobs)
		c.Handler = pubsub.ByKind(mailJob.Route(func(ctx context.Context, _ memsqs.Message, m Mail) error {
			if m.Text == "first" && time.Now().Before(ready) {
				return mailJob.Send(ctx, box.SenderAt(db, "jobs", ready, ""), m, pubsub.WithGroup("ann"))
			}
			done = append(done, m.Text)
			return nil
		}))
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
		defer cancel()
		require.NoError(t, c.Run(ctx))
		assert.Equal(t, []string{"second", "first"}, done)
	})
}

func TestRepeatedSnoozeInsideRouteOnce(t *testing.T) {
	for name, tt := range map[string]struct {
		inTransaction bool
		effects       int
	}{
		"in the handler's transaction": {true, 1},
		"straight to the queue":        {false, 2},
	} {
		t.Run(name, func(t *testing.T) {
			memsqstest.Test(t, func(t *testing.T) {
				db := openDatabase(t, filepath.Join(t.TempDir(), "app.db"))
				jobs, _ := inMemory(t)
				box, _ := runBox(t, db, jobs)
				require.NoError(t, mailJob.Send(t.Context(), box.Sender(db, "jobs"), Mail{}))
				c := newConsumer(jobs)
				c.Handler = pubsub.ByKind(outbox.RouteOnce(box, mailJob, func(ctx context.Context, tx *sql.Tx, m memsqs.Message, mail Mail) error {
					snoozed := Mail{Text: "snoozed"}
					if mail == snoozed {
						_, err := tx.ExecContext(ctx, `INSERT INTO users (address) VALUES ('ann')`)
						return err
					}
					if tt.inTransaction {
						assert.NoError(t, mailJob.Send(ctx, box.SenderAt(tx, "jobs", time.Now().Add(time.Minute), ""), snoozed))
					} else {
						assert.NoError(t, mailJob.Send(ctx, jobs, snoozed, pubsub.WithDelay(time.Minute)))
					}
					if m.ReceiveCount == 1 {
						return errors.New("the process dies before the commit")
					}
					return nil
				}))
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				require.NoError(t, c.Run(ctx))
				var effects int
				require.NoError(t, db.QueryRow(`SELECT count(*) FROM users`).Scan(&effects))
				assert.Equal(t, tt.effects, effects)
			})
		})
	}
}
