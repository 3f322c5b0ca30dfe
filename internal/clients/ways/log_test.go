package ways

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/pubsub"
)

// deny makes the next n calls of an operation on q fail for lack of a permission, or all of them if
// n is negative. It returns the queue to use in place of q.
func (e *env) deny(q memsqs.AnyQueue, n int, operation string) memsqs.AnyQueue {
	denial := memsqstest.Code("AccessDenied")
	if e.sdk {
		e.server.Fail(n, operation, denial)
		return q
	}
	watched := memsqstest.Watch(e.t, q)
	watched.Fail(n, operation, denial)
	return watched
}

func TestDeniedExtensionNamesItsCures(t *testing.T) {
	const (
		call  = "ChangeMessageVisibilityBatch"
		entry = "ChangeMessageVisibility"
	)
	for name, tt := range map[string]struct {
		operation string
		denials   int
		timeout   time.Duration
		handled   bool
	}{
		"denied call":        {operation: call, denials: -1},
		"denied entry":       {operation: entry, denials: -1},
		"permission granted": {operation: call, denials: 3, handled: true},
		"longer timeout":     {operation: call, denials: -1, timeout: time.Minute, handled: true},
	} {
		t.Run(name, func(t *testing.T) {
			onEachWay(t, func(t *testing.T, e *env) {
				dead := e.create(memsqs.Config{Name: "dead"})
				q := e.create(memsqs.Config{Name: "jobs", DeadLetterQueue: dead, MaxReceiveCount: 2})
				e.put(q, "slow")
				var log strings.Builder
				c := &pubsub.Consumer{
					Handler: func(context.Context, memsqs.Message) error {
						time.Sleep(45 * time.Second)
						return nil
					},
					VisibilityTimeout: tt.timeout,
					Logger:            slog.New(slog.NewTextHandler(&log, nil)),
				}
				require.NoError(t, e.drain(e.deny(q, tt.denials, tt.operation), c))
				require.Equal(t, tt.handled, len(bodies(dead)) == 0)
				require.Equal(t, 1, strings.Count(log.String(), "grant sqs:ChangeMessageVisibility"))
			})
		})
	}
}

// Renewals start after a third of the visibility timeout.
func TestAdvisedVisibilityTimeoutEndsTheDenials(t *testing.T) {
	const work = 45 * time.Second
	onEachWay(t, func(t *testing.T, e *env) {
		q := e.create(memsqs.Config{Name: "jobs"})
		denying := e.deny(q, -1, "ChangeMessageVisibility")
		run := func(timeout time.Duration) (log string, health error) {
			e.put(q, timeout.String())
			var text strings.Builder
			c := &pubsub.Consumer{VisibilityTimeout: timeout, Logger: slog.New(slog.NewTextHandler(&text, nil))}
			c.Handler = func(context.Context, memsqs.Message) error {
				time.Sleep(work)
				health = c.Health().Err
				return nil
			}
			require.NoError(t, e.drain(denying, c))
			return text.String(), health
		}
		log, health := run(work + time.Second)
		require.Contains(t, log, "above three times the time of the slowest handler")
		require.Error(t, health)

		log, health = run(3*work + time.Second)
		require.Empty(t, log)
		require.NoError(t, health)
	})
}

// Through the SDK, the server moves these dead letters, because the Consumer may not send.
func TestEachDeadLetterHasOneLine(t *testing.T) {
	onEachWay(t, func(t *testing.T, e *env) {
		dead := e.create(memsqs.Config{Name: "dead"})
		q := e.create(memsqs.Config{Name: "jobs", DeadLetterQueue: dead, MaxReceiveCount: 3})
		e.put(q, "a", "b", "c")
		e.server.Fail(-1, "SendMessage", memsqstest.Code("AccessDenied"))
		var log strings.Builder
		require.NoError(t, e.drain(q, &pubsub.Consumer{
			Handler: func(context.Context, memsqs.Message) error { return errStock },
			Backoff: pubsub.Constant(time.Second),
			Logger:  slog.New(slog.NewTextHandler(&log, nil)),
		}))
		require.Len(t, bodies(dead), 3)
		require.Equal(t, 3, strings.Count(log.String(), "a dead letter"))
		require.Equal(t, e.sdk, strings.Contains(log.String(), "the queue will make"))
		for _, m := range dead.Peek(3) {
			require.Regexp(t, `level=WARN .* a dead letter" error=.* message=`+m.ID+` .*receives=3`, log.String())
		}
	})
}

func TestEndlessRetriesNameTheirCure(t *testing.T) {
	onEachWay(t, func(t *testing.T, e *env) {
		q := e.create(memsqs.Config{Name: "jobs", Retention: memsqs.Forever})
		e.put(q, "a")
		time.Sleep(5 * 24 * time.Hour)
		var log strings.Builder
		c := &pubsub.Consumer{
			Handler: func(context.Context, memsqs.Message) error { return errStock },
			Logger:  slog.New(slog.NewTextHandler(&log, nil)),
		}
		require.ErrorIs(t, e.drain(q, c), context.DeadlineExceeded)
		want := 1
		if e.sdk { // the server reports a retention of 14 days
			want = 0
		}
		require.Equal(t, want, strings.Count(log.String(), "set MaxReceiveCount"))
	})
}
