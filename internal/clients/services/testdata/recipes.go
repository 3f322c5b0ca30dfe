// production_test.go adds this file to a copy of examples/production. It stands in for the services
// that the recipes call, and lets the test send jobs and see their effects.

package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/outbox"
)

func download(context.Context, string) error { return errNotReady }

var (
	errThrottled = errors.New("too many requests")
	calls        atomic.Int64 // the number of calls of sendThrottled
)

// sendThrottled refuses its first call.
func sendThrottled(context.Context, memsqs.Message, Mail) error {
	if calls.Add(1) == 1 {
		return errThrottled
	}
	return nil
}

func isThrottled(err error) bool { return errors.Is(err, errThrottled) }

var insertedRows atomic.Int64

func insertEvents(_ context.Context, msgs []memsqs.Message) error {
	insertedRows.Add(int64(len(msgs)))
	return nil
}

func addRoutes(mux *http.ServeMux, queues queueList, db *sql.DB, box *outbox.Box) {
	mux.HandleFunc("/send", func(w http.ResponseWriter, r *http.Request) {
		if err := sendJobs(r.Context(), queues, db, box); err != nil {
			fmt.Fprint(w, err)
		}
	})
	mux.HandleFunc("/calls", func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, calls.Load()) })
	mux.HandleFunc("/rows", func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, insertedRows.Load()) })
	mux.HandleFunc("/points", func(w http.ResponseWriter, r *http.Request) {
		var points int
		if err := db.QueryRow(`SELECT points FROM users`).Scan(&points); err != nil {
			fmt.Fprint(w, err)
			return
		}
		fmt.Fprint(w, points)
	})
}

func sendJobs(ctx context.Context, queues queueList, db *sql.DB, box *outbox.Box) error {
	const address = "you@example.com"
	if _, err := db.Exec(`CREATE TABLE users AS SELECT $1 AS address, 0 AS points`, address); err != nil {
		return err
	}
	// Send one bonus twice, as the outbox can after a crash.
	bonus, err := bonusJob.Message(address)
	if err != nil {
		return err
	}
	bonus.Attributes[outbox.IDAttribute] = memsqs.Attribute{DataType: "String", StringValue: "17"}
	if _, err := queues.sender("bonuses").SendBatch(ctx, []memsqs.SendInput{bonus, bonus}); err != nil {
		return err
	}
	if _, err := queues.sender("events").SendBatch(ctx, []memsqs.SendInput{{Body: "a"}, {Body: "b"}, {Body: "c"}}); err != nil {
		return err
	}
	return errors.Join(
		bonusJob.Send(ctx, box.Sender(db, "bonuses"), address),
		shipJob.Send(ctx, queues.sender("jobs"), Order{ID: "17", Address: address}),
		exportJob.Send(ctx, queues.sender("exports"), Export{Customer: address, Deadline: time.Now().Add(time.Hour)}),
		mailJob.Send(ctx, queues.sender("newsletter"), Mail{To: address}),
	)
}
