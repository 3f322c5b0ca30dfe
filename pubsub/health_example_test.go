package pubsub_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// A readiness probe reports whether the Consumer runs and reaches its queue. Do not use it as a
// liveness probe: a restart does not repair a queue, and the Consumer tries again by itself.
//
// An empty queue first answers after the WaitTime, so a start can take 20 seconds to become ready.
func ExampleConsumer_Health() {
	queue, err := memsqs.NewQueue(memsqs.Config{Name: "jobs"})
	if err != nil {
		log.Fatal(err)
	}
	handled := make(chan struct{})
	consumer := &pubsub.Consumer{Queue: queue, Handler: func(context.Context, memsqs.Message) error {
		close(handled)
		return nil
	}}

	mux := http.NewServeMux()
	mux.HandleFunc("GET /ready", func(w http.ResponseWriter, _ *http.Request) {
		switch h := consumer.Health(); {
		case h.Err != nil:
			http.Error(w, "the queue fails", http.StatusServiceUnavailable)
		case !h.Running:
			http.Error(w, "the consumer does not run", http.StatusServiceUnavailable)
		case h.LastAnswer.IsZero():
			http.Error(w, "the queue has not answered yet", http.StatusServiceUnavailable)
		default:
			fmt.Fprintln(w, "ready")
		}
	})
	probe := func() {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest("GET", "/ready", nil))
		fmt.Print(w.Code, " ", w.Body)
	}

	probe()

	ctx, stop := context.WithCancel(context.Background())
	stopped := make(chan error)
	go func() { stopped <- consumer.Run(ctx) }()
	for !consumer.Health().Running {
		time.Sleep(time.Millisecond)
	}
	probe()

	if _, err := queue.Send(ctx, memsqs.SendInput{Body: "job"}); err != nil {
		log.Fatal(err)
	}
	<-handled
	probe()

	stop()
	if err := <-stopped; err != nil {
		log.Fatal(err)
	}
	// Output:
	// 503 the consumer does not run
	// 503 the queue has not answered yet
	// 200 ready
}
