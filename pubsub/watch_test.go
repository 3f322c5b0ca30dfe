package pubsub_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// A stopLog adds the lines about a stop to a journal.
type stopLog struct {
	*journal
	id string
}

func (l stopLog) Write(line []byte) (int, error) {
	switch s := string(line); {
	case !strings.Contains(s, "message="+l.id):
	case strings.Contains(s, "the stop waits for a handler"):
		l.add("waits")
	case strings.Contains(s, "holds up the stop"):
		l.add("stuck")
	}
	return len(line), nil
}

func TestLogNamesTheMessageThatHoldsUpAStop(t *testing.T) {
	for name, tt := range map[string]struct {
		grace, work time.Duration
		want        []string
	}{
		"quick":         {0, 5 * time.Second, nil},
		"within Grace":  {0, 15 * time.Second, []string{"6 waits"}},
		"beyond Grace":  {0, 50 * time.Second, []string{"6 waits", "24 stuck"}},
		"without Grace": {-1, 50 * time.Second, []string{"4 stuck"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newQueue(t, memsqs.Config{})
				send(t, q, "a")
				log := stopLog{newJournal(), q.Peek(1)[0].ID}
				runFor(t, &pubsub.Consumer{
					Queue: q, Grace: tt.grace, Logger: slog.New(slog.NewTextHandler(log, nil)),
					Handler: func(context.Context, memsqs.Message) error { time.Sleep(tt.work); return nil },
				}, time.Second)
				require.Equal(t, tt.want, log.lines)
			})
		})
	}
}

func TestLogNamesOnlyTenHandlersAtAStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		send(t, q, numbered(100)...)
		var log strings.Builder
		runFor(t, &pubsub.Consumer{
			Queue: q, Concurrency: 100, Handler: newJournal().sleeper(10 * time.Second),
			Logger: slog.New(slog.NewTextHandler(&log, nil)),
		}, time.Second)
		require.Equal(t, 10, strings.Count(log.String(), "busy=100"))
	})
}

// The first job of a run has no others with which the warning could compare it.
func TestWarningOfASlowHandlerNamesAMissingHandlerTimeout(t *testing.T) {
	for name, tt := range map[string]struct {
		timeout time.Duration
		want    string
	}{
		"unset": {0, `msg="pubsub: handler runs for a long time; to cancel handlers that hang, set HandlerTimeout" age=1m0s`},
		"set":   {time.Hour, `msg="pubsub: handler runs for a long time" age=1m0s`},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newQueue(t, memsqs.Config{})
				send(t, q, "a")
				var logs logbook
				c := &pubsub.Consumer{Queue: q, Handler: newJournal().sleeper(90 * time.Second), HandlerTimeout: tt.timeout, Logger: logs.logger()}
				require.NoError(t, c.Drain(t.Context()))
				require.Len(t, logs.lines, 1)
				require.Contains(t, logs.lines[0], tt.want)
			})
		})
	}
}
