// This file has the code of docs/queues.md.

package services_test

import (
	"context"
	"fmt"
	"log"
	"sync"
	"time"

	"github.com/memsqs/memsqs"
)

func receiveLoop(ctx context.Context, q memsqs.AnyQueue, handle func(context.Context, memsqs.Message) error) error {
	for {
		msgs, err := q.Receive(ctx, memsqs.ReceiveInput{WaitTime: new(20 * time.Second)})
		if err != nil {
			return err // ctx is done, or the queue is closed.
		}
		for _, m := range msgs {
			if err := handle(ctx, m); err != nil {
				log.Printf("message %s: %v", m.ID, err)
				continue // The message comes back when its visibility timeout ends.
			}
			// Delete finished work even during a shutdown, or it would be done again.
			if err := q.Delete(context.WithoutCancel(ctx), m.ReceiptHandle); err != nil {
				log.Printf("message %s is done, but will come back: %v", m.ID, err)
			}
		}
	}
}

func withHeartbeat(ctx context.Context, q memsqs.AnyQueue, m memsqs.Message, work func(context.Context) error) error {
	// The heartbeat continues during a shutdown, until the work has returned.
	beating, stop := context.WithCancel(context.WithoutCancel(ctx))
	var heartbeat sync.WaitGroup
	defer heartbeat.Wait()
	defer stop()
	heartbeat.Go(func() {
		for {
			select {
			case <-beating.Done():
				return
			case <-time.After(10 * time.Second):
			}
			if err := q.ChangeVisibility(beating, m.ReceiptHandle, 30*time.Second); err != nil {
				log.Printf("message %s: %v", m.ID, err) // The next beat can still be in time.
			}
		}
	})
	return work(ctx)
}

func retryLater(ctx context.Context, q memsqs.AnyQueue, m memsqs.Message, cause error) error {
	return q.ChangeVisibilityBatch(ctx, []memsqs.VisibilityChange{{
		ReceiptHandle: m.ReceiptHandle,
		Timeout:       min(time.Duration(m.ReceiveCount)*time.Minute, time.Hour),
		Failure:       memsqs.Failure{Error: cause.Error()},
	}})
}

func sendTwice(ctx context.Context, fifo *memsqs.FIFOQueue) error {
	in := memsqs.SendInput{Body: "order 17 is paid", GroupID: "ann", DeduplicationID: "order-17-paid"}
	for range 2 {
		if _, err := fifo.Send(ctx, in); err != nil {
			return err
		}
	}
	fmt.Println(fifo.Stats().Messages) // Prints 1.
	return nil
}
