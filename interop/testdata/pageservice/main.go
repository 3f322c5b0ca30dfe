// Pageservice is the Go program that page.test.mjs looks at: typed jobs in a file, a Consumer and
// the page. It prints its address.
package main

import (
	"context"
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

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/durable"
	"github.com/memsqs/memsqs/page"
	"github.com/memsqs/memsqs/pubsub"
)

// A job says how its handler fails.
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
	flag.Parse()

	ctx := context.Background()
	store := must(durable.Open(*file, durable.Options{BodyCache: 1}))
	dead := must(store.Queue(memsqs.Config{Name: "mail-dead"}))
	mail := must(store.Queue(memsqs.Config{Name: "mail", DeadLetterQueue: dead, MaxReceiveCount: 5}))
	queues := []memsqs.AnyQueue{mail, dead}
	if *backlog > 0 {
		small, large := must(memsqs.NewQueue(memsqs.Config{Name: "backlog"})), must(store.Queue(memsqs.Config{Name: "large"}))
		for i := range *backlog {
			must(small.Send(ctx, memsqs.SendInput{Body: fmt.Sprint("order ", i)}))
		}
		for i := range 200 {
			must(large.Send(ctx, memsqs.SendInput{Body: fmt.Sprint("order ", i, strings.Repeat(".", 100_000))}))
		}
		queues = append(queues, small, large)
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

	http.Handle("/", page.Handler{Queues: queues})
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

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}
