package main

import (
	"context"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/durable"
	"github.com/memsqs/memsqs/pubsub"
)

const maxReceiveCount = 3 // how often a job is tried

// A queue is in this process or on Amazon SQS.
type queue interface {
	pubsub.Sender
	pubsub.Receiver
	Count(context.Context) (memsqs.Stats, error)
	MoveTo(context.Context, queue) (moved int, err error)
}

// A localQueue hides no method of its queue: a Consumer needs them to find the dead-letter queue.
type localQueue struct{ *memsqs.Queue }

func (q localQueue) Count(context.Context) (memsqs.Stats, error) { return q.Stats(), nil }
func (q localQueue) MoveTo(ctx context.Context, to queue) (int, error) {
	return q.Redrive(ctx, to.(localQueue).Queue, 0)
}

type sqsQueue struct{ *awssqs.Queue }

func (q sqsQueue) Count(ctx context.Context) (memsqs.Stats, error) { return q.Stats(ctx) }
func (q sqsQueue) MoveTo(ctx context.Context, to queue) (int, error) {
	return q.Redrive(ctx, to.(sqsQueue).Queue, 0)
}

// open opens the queue of jobs and its dead-letter queue, which gets a job after three failures.
func open(ctx context.Context, where string) (jobs, failed queue, closeQueues func() error, err error) {
	newQueue, closeQueues := memsqs.NewQueue, func() error { return nil }
	switch {
	case strings.HasPrefix(where, "http://"), strings.HasPrefix(where, "https://"):
		cfg, err := config.LoadDefaultConfig(ctx)
		if err != nil {
			return nil, nil, nil, err
		}
		client := sqs.NewFromConfig(cfg)
		// The first queue needs a redrive policy that names the second.
		jobs, failed = sqsQueue{awssqs.NewQueue(client, where)}, sqsQueue{awssqs.NewQueue(client, where+"-failed")}
		_, err = failed.Count(ctx) // fails if the URL is wrong or credentials are missing
		return jobs, failed, closeQueues, err
	case where != "memory":
		store, err := durable.Open(where, durable.Options{})
		if err != nil {
			return nil, nil, nil, err
		}
		newQueue, closeQueues = store.Queue, store.Close
	}
	// After its retention, a queue drops a message. A failed job keeps its age.
	const day = 24 * time.Hour
	f, err := newQueue(memsqs.Config{Name: "jobs-failed", Retention: 14 * day})
	if err != nil {
		return nil, nil, nil, err
	}
	j, err := newQueue(memsqs.Config{Name: "jobs", Retention: 7 * day, DeadLetterQueue: f, MaxReceiveCount: maxReceiveCount})
	return localQueue{j}, localQueue{f}, closeQueues, err
}
