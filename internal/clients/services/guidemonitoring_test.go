// This file has the code of docs/monitoring.md.

package services_test

import (
	"context"
	"log"
	"net/http"
	"time"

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

func logStuckRows(ctx context.Context, box *outbox.Box) error {
	stats, err := box.Stats(ctx)
	for queue, s := range stats {
		if s.Refused > 0 || s.Due > 0 && time.Since(s.OldestDue) > time.Minute {
			log.Printf("outbox for %s is stuck: %d waiting, %d due, %d refused", queue, s.Waiting, s.Due, s.Refused)
		}
	}
	return err
}
