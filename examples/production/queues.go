package main

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/otelmemsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// A queue is an entry of the list in jobs.go.
type queue struct {
	name     string          // a name that ends with ".fifo" makes a FIFO queue
	attempts int             // after this many failures, a job becomes a dead letter
	consumer pubsub.Consumer // leave out its Queue

	// The start sets these fields.
	sender pubsub.Sender
	local  []memsqs.AnyQueue // the queue and its dead-letter queue; nil on Amazon SQS
}

// connect gives the entry its opened queue, and adds the metrics of sends and handlers.
func (q *queue) connect(jobs pubsub.Queue) {
	var telemetry otelmemsqs.Telemetry
	q.sender = telemetry.Sender(q.name, jobs)
	q.consumer.Queue = jobs
	telemetry.Instrument(q.name, &q.consumer)
}

// A queueList has all queues of the service.
type queueList []*queue

// sender returns the sender for a queue. Send all jobs through it, or no alert sees the sends that
// fail. It panics if the list has no such queue, so that a wrong name ends the start.
func (queues queueList) sender(name string) pubsub.Sender {
	for _, q := range queues {
		if q.name == name {
			return q.sender
		}
	}
	panic(fmt.Sprintf("there is no queue %q; add it to the list in jobs.go", name))
}

// local returns the queues in this process, including the dead-letter queues.
func (queues queueList) local() (all []memsqs.AnyQueue) {
	for _, q := range queues {
		all = append(all, q.local...)
	}
	return all
}

// consume runs the Consumers until ctx is done or one of them fails. All of them then stop
// concurrently, so further queues do not make a shutdown longer.
func (queues queueList) consume(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, q := range queues {
		group.Go(func() error {
			if err := q.consumer.Run(ctx); err != nil {
				return fmt.Errorf("queue %s: %w", q.name, err)
			}
			return nil
		})
	}
	return group.Wait()
}
