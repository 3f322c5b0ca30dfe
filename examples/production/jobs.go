package main

import (
	"context"
	"fmt"
	"log"
	"strings"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// Mail is the data of a job. It travels as JSON, so its fields must be exported.
type Mail struct {
	// ID is unique for each job. Unlike the id of the message, it stays the same when you retry a
	// dead letter.
	ID       string
	To, Text string
}

// mailJob ties the name "mail" to the type Mail, for senders and handlers alike.
const mailJob pubsub.Kind[Mail] = "mail"

// sendMail handles a job. After an ordinary error, the job is tried again.
func sendMail(ctx context.Context, m memsqs.Message, mail Mail) error {
	if !strings.Contains(mail.To, "@") {
		return pubsub.Permanent(fmt.Errorf("%q is not an address", mail.To)) // A retry would not help.
	}
	// Call your mail provider here, with ctx. A job can run again after a crash, so pass mail.ID as
	// the idempotency key. The quotes keep a client from forging lines of the log.
	log.Printf("mail %s to %q: %s", mail.ID, mail.To, mail.Text)
	return nil
}

// newConsumer returns the worker pool. ByKind takes one route for each kind of job.
func newConsumer(jobs pubsub.Receiver) *pubsub.Consumer {
	return &pubsub.Consumer{
		Queue:          jobs,
		Handler:        pubsub.ByKind(mailJob.Route(sendMail)),
		Backoff:        pubsub.Exponential(time.Minute, time.Hour), // Five attempts take up to 15 minutes.
		HandlerTimeout: 5 * time.Minute,                            // Frees the job of a handler that hangs.
		Grace:          jobGrace,
	}
}

// openQueues opens the queue of jobs, and the dead-letter queue that gets a job after five failures.
// Without Forever, both would drop a job after four days.
func openQueues(newQueue func(memsqs.Config) (*memsqs.Queue, error)) (jobs, dead *memsqs.Queue, err error) {
	dead, err = newQueue(memsqs.Config{Name: "jobs-dead", Retention: memsqs.Forever})
	if err != nil {
		return nil, nil, err
	}
	jobs, err = newQueue(memsqs.Config{Name: "jobs", Retention: memsqs.Forever, DeadLetterQueue: dead, MaxReceiveCount: 5})
	return jobs, dead, err
}
