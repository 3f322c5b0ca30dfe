// This file has the code of docs/outbox.md. The tests in internal/databases run the samples that
// need PostgreSQL or another library.

package services_test

import (
	"context"
	"database/sql"
	"log"
	"sync"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

// withOutbox calls serve after the guide's setup, which puts its database into the current directory.
func withOutbox(ctx context.Context, jobs pubsub.Sender, serve func(*sql.DB, *outbox.Box) error) error {
	db, err := sql.Open("sqlite", "app.db?_pragma=busy_timeout(10000)&_pragma=journal_mode(wal)&_txlock=immediate")
	if err != nil {
		return err
	}
	defer db.Close()
	db.SetMaxOpenConns(1) // SQLite has one writer. Inside a transaction, use tx; a call of db would deadlock.

	box, err := outbox.New(ctx, db, outbox.Options{
		Queues:      map[string]pubsub.Sender{"jobs": jobs},
		CompactOnce: true, // Makes the records of RouteOnce smaller. Set it in every new program.
	})
	if err != nil {
		return err
	}
	boxCtx, stopBox := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { box.Run(boxCtx) })
	defer running.Wait() // Let Run finish before the store and the database close.
	defer stopBox()
	return serve(db, box)
}

func signUp(ctx context.Context, box *outbox.Box, tx *sql.Tx, address string) error {
	if _, err := tx.ExecContext(ctx, `INSERT INTO users (address) VALUES ($1)`, address); err != nil {
		return err
	}
	return mailJob.Send(ctx, box.Sender(tx, "jobs"), Mail{To: address, Text: "welcome"}, pubsub.WithGroup(address))
}

func remind(ctx context.Context, box *outbox.Box, tx *sql.Tx) error {
	later := box.SenderAt(tx, "jobs", time.Now().Add(72*time.Hour), "remind-17")
	return mailJob.Send(ctx, later, Mail{To: "you@example.com", Text: "please pay order 17"}, pubsub.WithGroup("you@example.com"))
}

func cancelReminder(ctx context.Context, box *outbox.Box, tx *sql.Tx) error {
	inTime, err := box.Cancel(ctx, tx, "remind-17")
	if err == nil && !inTime {
		log.Print("the reminder has already been sent, or there was none")
	}
	return err
}

const bonusJob pubsub.Kind[string] = "bonus"

func bonusRoute(box *outbox.Box) pubsub.Route {
	return outbox.RouteOnce(box, bonusJob, func(ctx context.Context, tx *sql.Tx, m memsqs.Message, address string) error {
		_, err := tx.ExecContext(ctx, `UPDATE users SET points = points + 1 WHERE address = $1`, address)
		return err
	})
}
