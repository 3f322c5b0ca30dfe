// This file has the code of docs/lambda.md.

package services_test

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"log"
	"math"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-lambda-go/events"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

func lambdaHandler(handle func(context.Context, memsqs.Message) error) func(context.Context, events.SQSEvent) (events.SQSEventResponse, error) {
	try := func(ctx context.Context, m memsqs.Message) (err error) {
		defer func() {
			if v := recover(); v != nil {
				err = fmt.Errorf("panic: %v\n%s", v, debug.Stack())
			}
		}()
		return handle(ctx, m)
	}
	return func(ctx context.Context, event events.SQSEvent) (response events.SQSEventResponse, _ error) {
		// Stop in time to respond, because a timeout would fail the finished jobs too.
		if deadline, ok := ctx.Deadline(); ok {
			var cancel context.CancelFunc
			ctx, cancel = context.WithDeadline(ctx, deadline.Add(-500*time.Millisecond))
			defer cancel()
		}
		blocked := make(map[string]error) // The failure that holds back each FIFO group.
		for _, record := range event.Records {
			m := messageOf(record)
			err := cmp.Or(blocked[m.GroupID], ctx.Err())
			if err == nil {
				err = try(ctx, m)
			}
			if err == nil {
				continue
			}
			log.Printf("message %s: %v", m.ID, err)
			response.BatchItemFailures = append(response.BatchItemFailures, events.SQSBatchItemFailure{ItemIdentifier: m.ID})
			if strings.HasSuffix(record.EventSourceARN, ".fifo") {
				blocked[m.GroupID] = fmt.Errorf("waits for message %s", m.ID)
			}
		}
		return response, nil
	}
}

func messageOf(r events.SQSMessage) memsqs.Message {
	number := func(name string) int64 {
		n, _ := strconv.ParseInt(r.Attributes[name], 10, 64)
		return n
	}
	attributes := make(map[string]memsqs.Attribute)
	for name, a := range r.MessageAttributes {
		attribute := memsqs.Attribute{DataType: a.DataType, BinaryValue: a.BinaryValue}
		if a.StringValue != nil {
			attribute.StringValue = *a.StringValue
		}
		attributes[name] = attribute
	}
	return memsqs.Message{
		ID:              r.MessageId,
		Body:            r.Body,
		Attributes:      attributes,
		GroupID:         r.Attributes["MessageGroupId"],
		ReceiveCount:    int(number("ApproximateReceiveCount")),
		SentAt:          time.UnixMilli(number("SentTimestamp")),
		FirstReceivedAt: time.UnixMilli(number("ApproximateFirstReceiveTimestamp")),
	}
}

func newLambda(routes ...pubsub.Route) func(context.Context, events.SQSEvent) (events.SQSEventResponse, error) {
	var limited []pubsub.Route
	for _, route := range routes {
		limited = append(limited, withLimits(route, math.MaxInt, 5*time.Second)) // The redrive policy limits the attempts.
	}
	return lambdaHandler(pubsub.ByKind(limited...))
}

func routeOnceIn[T any](box *outbox.Box, queue string, kind pubsub.Kind[T], handle func(context.Context, *sql.Tx, memsqs.Message, T) error) pubsub.Route {
	return kind.Route(func(ctx context.Context, m memsqs.Message, job T) error {
		once := box.Once(queue+":"+string(kind), func(ctx context.Context, tx *sql.Tx, m memsqs.Message) error {
			return handle(ctx, tx, m, job)
		})
		return once(ctx, m)
	})
}
