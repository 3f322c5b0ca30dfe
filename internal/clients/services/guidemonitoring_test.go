// This file has the code of docs/monitoring.md.

package services_test

import (
	"context"
	"log"
	"net/http"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/otelmemsqs"
	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

func ready(c *pubsub.Consumer) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		h := c.Health()
		if !h.Running || h.Err != nil {
			http.Error(w, "not ready", http.StatusServiceUnavailable)
		}
	}
}

func instrument(consumer *pubsub.Consumer, jobs, dead *memsqs.Queue) error {
	var telemetry otelmemsqs.Telemetry
	telemetry.Instrument("jobs", consumer) // Durations, errors and traces of the handlers.
	queues := func() []memsqs.AnyQueue { return []memsqs.AnyQueue{jobs, dead} }
	if err := telemetry.Observe(queues); err != nil { // Queue lengths and ages.
		return err
	}
	return nil
}

func logStuckRows(ctx context.Context, box *outbox.Box) error {
	stats, err := box.Stats(ctx)
	for queue, s := range stats {
		if s.Refused > 0 || s.Due > 0 && time.Since(s.OldestDue) > time.Minute {
			log.Printf("outbox for %s is stuck: %d waiting, %d due, %d refused", queue, s.Waiting, s.Due, s.Refused)
		}
	}
	return err
}
