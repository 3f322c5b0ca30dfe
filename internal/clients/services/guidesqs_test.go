// This file has the code of docs/amazon-sqs.md.

package services_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/durable"
	"github.com/memsqs/memsqs/pubsub"
)

func chooseQueue(ctx context.Context, where string) (jobs, dead pubsub.Queue, done func() error, err error) {
	nothingToClose := func() error { return nil }
	switch {
	case where == "memory":
		jobs, dead, err = openQueues(memsqs.NewQueue)
		return jobs, dead, nothingToClose, err
	case strings.Contains(where, "://"):
		cfg, err := config.LoadDefaultConfig(ctx)
		if err != nil {
			return nil, nil, nil, err
		}
		client := sqs.NewFromConfig(cfg)
		return awssqs.NewQueue(client, where), awssqs.NewQueue(client, where+"-dead"), nothingToClose, nil
	}
	store, err := durable.Open(where, durable.Options{BodyCache: 64 << 20})
	if err != nil {
		return nil, nil, nil, err
	}
	jobs, dead, err = openQueues(store.Queue)
	if err != nil {
		store.Close()
		return nil, nil, nil, err
	}
	return jobs, dead, store.Close, nil
}

func replaceLoop(client *sqs.Client, url string, handle func(context.Context, memsqs.Message) error) *pubsub.Consumer {
	return &pubsub.Consumer{
		Queue:             awssqs.NewQueue(client, url),
		Handler:           handle,
		Backoff:           pubsub.Constant(5 * time.Minute), // When a failed job is tried again.
		VisibilityTimeout: 5 * time.Minute,                  // When a job comes back after a crash.
		Grace:             5 * time.Minute,                  // How long a shutdown waits for a job.
		Concurrency:       1,                                // Raise it if handle is safe for concurrent use.
	}
}

func readyOnSQS(c *pubsub.Consumer) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		h := c.Health()
		awaitsAnswer := h.LastAnswer.IsZero() && !h.Paused
		if !h.Running || h.Err != nil || awaitsAnswer {
			http.Error(w, "not ready", http.StatusServiceUnavailable)
		}
	}
}

func printDeadLetters(ctx context.Context, w io.Writer, dead pubsub.Receiver) error {
	in := memsqs.ReceiveInput{MaxMessages: 10, WaitTime: new(2 * time.Second), VisibilityTimeout: new(time.Minute)}
	for range 10 {
		msgs, err := dead.Receive(ctx, in)
		if err != nil || len(msgs) == 0 {
			return err
		}
		for _, m := range msgs {
			fmt.Fprintf(w, "%q: %q\n", m.Body, m.Attributes[pubsub.DeadLetterReason].StringValue)
		}
	}
	return nil
}

type Event struct {
	Type   string          `json:"detail-type"`
	Detail json.RawMessage `json:"detail"`
}

func eventRoute(ship func(ctx context.Context, order int) error) pubsub.Route {
	return pubsub.Kind[Event]("").Route(func(ctx context.Context, m memsqs.Message, e Event) error {
		if e.Type != "Order Paid" {
			return fmt.Errorf("unknown event %q", e.Type)
		}
		var detail struct{ Order int }
		if err := json.Unmarshal(e.Detail, &detail); err != nil {
			return pubsub.Permanent(err)
		}
		return ship(ctx, detail.Order)
	})
}
