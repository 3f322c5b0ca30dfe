// Pageservice is the service whose dashboard page.test.mjs tests. It has typed jobs in an SQLite
// file and a Consumer, and prints the dashboard's address when it starts.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"strings"
	"time"

	_ "modernc.org/sqlite"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/durable"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/page"
	"github.com/memsqs/memsqs/pubsub"
)

// A job tells its handler whether to fail, and with which error.
type job struct {
	Order     int    `json:"order"`
	Error     string `json:"error,omitempty"`
	Permanent bool   `json:"permanent,omitempty"`
}

func handle(_ context.Context, _ memsqs.Message, j job) error {
	switch {
	case j.Permanent:
		return pubsub.Permanent(errors.New(j.Error))
	case j.Error != "":
		return errors.New(j.Error)
	}
	return nil
}

func main() {
	file := flag.String("file", "", "the `path` of the store")
	consume := flag.Bool("consume", true, "handle the jobs")
	backlog := flag.Int("backlog", 0, "add a queue with `n` small messages, and one with large bodies in the file")
	deadLetters := flag.Int("dead-letters", 0, "add the queue jobs, and `n` dead letters of it")
	withOutboxes := flag.Bool("outboxes", false, "add an outbox with rows, and one whose database is locked")
	flag.Parse()

	ctx := context.Background()
	store := must(durable.Open(*file, durable.Options{BodyCache: 1}))
	dead := must(store.Queue(memsqs.Config{Name: "mail-dead"}))
	mail := must(store.Queue(memsqs.Config{Name: "mail", DeadLetterQueue: dead, MaxReceiveCount: 5}))
	queues := []memsqs.AnyQueue{mail, dead}
	if *backlog > 0 {
		small := must(memsqs.NewQueue(memsqs.Config{Name: "backlog"}))
		large := must(store.Queue(memsqs.Config{Name: "large"}))
		for i := range *backlog {
			must(small.Send(ctx, memsqs.SendInput{Body: fmt.Sprint("order ", i)}))
		}
		for i := range 200 {
			must(large.Send(ctx, memsqs.SendInput{Body: fmt.Sprint("order ", i, strings.Repeat(".", 100_000))}))
		}
		queues = append(queues, small, large)
	}
	if *deadLetters > 0 {
		queues = append(queues, incident(ctx, *deadLetters)...)
	}
	page.Record(mail)
	page.Record(dead)
	if *consume {
		c := pubsub.Consumer{
			Queue:   mail,
			Handler: pubsub.ByKind(pubsub.Kind[job]("invoice").Route(handle), pubsub.Kind[job]("welcome").Route(handle)),
			Backoff: func(int) time.Duration { return 55*time.Minute - time.Second },
			Logger:  slog.New(slog.DiscardHandler),
		}
		go func() { log.Fatal(c.Run(ctx)) }()
	}

	handler := page.Handler{Queues: queues}
	if *withOutboxes {
		handler.Outboxes = outboxes(ctx, *file, mail)
	}
	http.Handle("/", handler)
	http.HandleFunc("/send/{kind}", func(w http.ResponseWriter, r *http.Request) {
		var j job
		if err := json.NewDecoder(r.Body).Decode(&j); err != nil {
			log.Fatal(err)
		}
		in := must(pubsub.Kind[job](r.PathValue("kind")).Message(j))
		fmt.Fprint(w, must(mail.Send(ctx, in)).MessageID)
	})
	http.HandleFunc("/allocated", func(w http.ResponseWriter, _ *http.Request) {
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		fmt.Fprint(w, stats.TotalAlloc)
	})
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	fmt.Printf("http://%s\n", listener.Addr())
	log.Fatal(http.Serve(listener, nil))
}

// incident returns a queue and its dead-letter queue with n dead letters. They have two kinds, 200
// groups and two reasons, and a search for any of those would find too much.
func incident(ctx context.Context, n int) []memsqs.AnyQueue {
	dead := must(memsqs.NewQueue(memsqs.Config{Name: "jobs-dead"}))
	jobs := must(memsqs.NewQueue(memsqs.Config{Name: "jobs", DeadLetterQueue: dead, MaxReceiveCount: 1}))
	kinds := []pubsub.Kind[string]{"mail", `mail & "請求書"`}
	reasons := []string{"no database\nand no cache", "no database"}
	for i := range n {
		in := must(kinds[i%2].Message(fmt.Sprintf("order %d of ada@webmail.example", i)))
		in.GroupID = fmt.Sprint("customer-", i/4%200)
		must(jobs.Send(ctx, in))
		m := must(jobs.Receive(ctx, memsqs.ReceiveInput{}))[0]
		m.Attributes[pubsub.DeadLetterReason] = memsqs.Attribute{DataType: "String", StringValue: reasons[i/2%2]}
		if err := jobs.MoveToDeadLetterQueue(ctx, m.ReceiptHandle, nil, m.Attributes); err != nil {
			log.Fatal(err)
		}
	}
	return []memsqs.AnyQueue{jobs, dead}
}

// outboxes returns two outboxes for the dashboard. "shop" has a scheduled job, a cron job and a row
// that its queue will refuse. "billing" hangs, because an open transaction locks its database.
func outboxes(ctx context.Context, file string, mail pubsub.Sender) map[string]page.Outbox {
	sms := must(memsqs.NewQueue(memsqs.Config{Name: "sms"})) // The dashboard does not list this queue.
	open := func(name string) (*outbox.Box, *sql.DB) {
		db := must(sql.Open("sqlite", file+name+"?_pragma=busy_timeout(60000)&_txlock=exclusive"))
		queues := map[string]pubsub.Sender{"mail": mail, "sms": sms}
		return must(outbox.New(ctx, db, outbox.Options{Queues: queues, Logger: slog.New(slog.DiscardHandler)})), db
	}
	shop, db := open("shop")
	if err := errors.Join(
		shop.SendAt(ctx, db, "mail", memsqs.SendInput{Body: "reminder"}, time.Now().Add(time.Hour), "17"),
		shop.Repeat(ctx, "digest", "mail", memsqs.SendInput{Body: "digest"}, func(t time.Time) time.Time { return t.Add(6 * time.Hour) }),
		shop.Send(ctx, db, "sms", memsqs.SendInput{Body: strings.Repeat("x", 2000)}),
		sms.Configure(func(cfg *memsqs.Config) { cfg.MaxMessageSize = 1024 }),
	); err != nil {
		log.Fatal(err)
	}
	go func() { log.Fatal(shop.Run(ctx)) }()
	billing, db := open("billing")
	must(db.Begin())
	return map[string]page.Outbox{"shop": shop, "billing": billing}
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}
