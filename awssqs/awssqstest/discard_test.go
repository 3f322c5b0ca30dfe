package awssqstest_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/pubsub"
)

// The redrive policy allows three attempts. The lower limit decides whether the message is kept.
func TestDiscardOnSQS(t *testing.T) {
	for attempts, kept := range map[int]bool{2: false, 3: false, 4: true} {
		memsqstest.Test(t, func(t *testing.T) {
			dead, err := memsqs.NewFIFOQueue(memsqs.Config{Name: "dead.fifo"})
			require.NoError(t, err)
			jobs, err := memsqs.NewFIFOQueue(memsqs.Config{Name: "jobs.fifo", DeadLetterQueue: dead, MaxReceiveCount: 3})
			require.NoError(t, err)
			queue := awssqs.NewQueue(awssqstest.ClientOf(t, jobs, dead), "http://localhost/000000000000/jobs.fifo")
			publisher := pubsub.Publisher{Queue: queue}
			_, err = publisher.PublishAll(t.Context(), []memsqs.SendInput{{Body: "bad"}, {Body: "good"}})
			require.NoError(t, err)

			var log strings.Builder
			var handled []string
			c := pubsub.Consumer{
				Queue: queue, DeadLetterQueue: pubsub.Discard, MaxReceiveCount: attempts,
				Logger: slog.New(slog.NewTextHandler(&log, nil)),
				Handler: func(_ context.Context, m memsqs.Message) error {
					handled = append(handled, m.Body)
					if m.Body == "bad" {
						return errors.New("no such customer")
					}
					return nil
				},
			}
			require.NoError(t, c.Drain(t.Context()))
			require.Equal(t, strings.Repeat("bad ", min(attempts, 3))+"good", strings.Join(handled, " "))
			require.Equal(t, !kept, strings.Contains(log.String(), `the message is discarded" error="no such customer"`))
			if kept {
				require.Equal(t, "no such customer", dead.Peek(1)[0].Attributes[pubsub.DeadLetterReason].StringValue)
			} else {
				require.Zero(t, dead.Stats().Messages)
			}
		})
	}
}
