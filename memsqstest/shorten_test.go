package memsqstest_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

// logOf returns the output of a test that runs in a bubble and then fails. It replaces the ids of
// messages with "ID".
func logOf(t *testing.T, test func(t testing.TB, q *memsqstest.Queue)) (output string) {
	t.Helper()
	memsqstest.Test(t, func(t *testing.T) {
		output = failure(t, func(t testing.TB) {
			test(t, memsqstest.NewQueue(t, memsqs.Config{}))
			t.Error("wrong")
		})
	})
	return regexp.MustCompile(`\b[0-9a-f]{8} "`).ReplaceAllString(output, `ID "`)
}

// consumeFor passes each message that it receives to handle, until the time is over.
func consumeFor(t testing.TB, q *memsqstest.Queue, d time.Duration, handle func(context.Context, memsqs.Message)) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	for ctx.Err() == nil {
		msgs, _ := q.Receive(ctx, memsqs.ReceiveInput{WaitTime: new(20 * time.Second)})
		for _, m := range msgs {
			handle(ctx, m)
		}
	}
}

func TestLongLogSumsUpTheRoundsOfAMessage(t *testing.T) {
	output := logOf(t, func(t testing.TB, q *memsqstest.Queue) {
		q.Put("a")
		q.Fail(1, "DeleteMessage", memsqstest.Code("InternalError"))
		consumeFor(t, q, time.Hour, func(ctx context.Context, m memsqs.Message) {
			if m.ReceiveCount == 1 || m.ReceiveCount == 100 {
				q.Delete(ctx, m.ReceiptHandle)
			}
		})
	})
	require.Equal(t, `wrong
what happened in queue queue:
       0s  sent         ID "a"
       0s  received     ID "a"  receive 1, hidden until 30s
       0s  failure      DeleteMessage: InternalError: the test makes this call fail
      30s  timed out    ID "a"
      30s  received     ID "a"  receive 2, hidden until 1m
       1m  timed out    ID "a"
       1m  received     ID "a"  receive 3, hidden until 1m30s
    1m30s  timed out    ID "a"
   49m30s  repeated     ID "a"  since 1m30s: 97× received, 96× timed out; last received (receive 100, hidden until 50m)
   49m30s  deleted      ID "a"
       1h  now: the queue is empty
`, output)
}

func TestLogOfAFewMessagesIsShortHoweverLongTheTestRuns(t *testing.T) {
	type handler = func(context.Context, *memsqstest.Queue, memsqs.Message)
	remove := func(ctx context.Context, q *memsqstest.Queue, m memsqs.Message) { q.Delete(ctx, m.ReceiptHandle) }
	for name, tt := range map[string]struct {
		failure error // of all deletes
		handle  handler
		want    string
	}{
		"no delete": {nil, func(context.Context, *memsqstest.Queue, memsqs.Message) {}, "timed out"},
		"backoff": {nil, func(ctx context.Context, q *memsqstest.Queue, m memsqs.Message) {
			q.ChangeVisibility(ctx, m.ReceiptHandle, time.Duration(m.ReceiveCount)*time.Second)
		}, "extended"},
		"heartbeat and release": {nil, func(ctx context.Context, q *memsqstest.Queue, m memsqs.Message) {
			for _, timeout := range []time.Duration{time.Minute, time.Minute, 0} {
				time.Sleep(10 * time.Second)
				q.ChangeVisibility(ctx, m.ReceiptHandle, timeout)
			}
		}, "released"},
		"failed deletes": {memsqstest.Code("InternalError"), remove, "InternalError"},
		"refused deletes": {nil, func(ctx context.Context, q *memsqstest.Queue, m memsqs.Message) {
			q.Delete(ctx, m.ID)
		}, "is not a receipt handle"},
		"varying delays": {nil, func(ctx context.Context, q *memsqstest.Queue, m memsqs.Message) {
			q.Fail(1, "ReceiveMessage", memsqstest.Slow(time.Duration(m.ReceiveCount)*time.Millisecond))
		}, "Slow"},
	} {
		for messages := 1; messages <= 5; messages++ {
			for _, runs := range []time.Duration{2 * time.Minute, 10 * time.Minute, 3 * time.Hour} {
				t.Run(fmt.Sprint(name, "/", messages, "/", runs), func(t *testing.T) {
					output := logOf(t, func(t testing.TB, q *memsqstest.Queue) {
						q.Put(strings.Fields("a b c d e")[:messages]...)
						q.Fail(-1, "DeleteMessage", tt.failure)
						consumeFor(t, q, runs, func(ctx context.Context, m memsqs.Message) { tt.handle(ctx, q, m) })
					})
					require.Less(t, strings.Count(output, "\n"), 35, output)
					require.Equal(t, messages, strings.Count(output, " sent "))
					require.Contains(t, output, tt.want)
				})
			}
		}
	}
}

func TestLongLogKeepsDifferentFailuresApart(t *testing.T) {
	output := logOf(t, func(t testing.TB, q *memsqstest.Queue) {
		q.Put("a")
		for _, status := range []string{"500", "403", "429"} {
			q.Fail(20, "DeleteMessage", errors.New("status "+status))
		}
		consumeFor(t, q, time.Hour, func(ctx context.Context, m memsqs.Message) { q.Delete(ctx, m.ReceiptHandle) })
	})
	require.Regexp(t, `(?s)status 500 \(18 times.*status 403 \(18 times.*status 429 \(18 times`, output)
}

func TestLogOfManyMessagesShowsTheFewRoundsOfOne(t *testing.T) {
	output := logOf(t, func(t testing.TB, q *memsqstest.Queue) {
		q.Put(strings.Fields("a b c d e f g h i slow")...)
		consumeFor(t, q, time.Hour, func(ctx context.Context, m memsqs.Message) {
			if m.Body == "slow" && m.ReceiveCount < 3 {
				q.ChangeVisibility(ctx, m.ReceiptHandle, time.Second<<m.ReceiveCount)
			} else {
				q.Delete(ctx, m.ReceiptHandle)
			}
		})
	})
	require.Contains(t, output, `extended     ID "slow"  hidden until 6s`)
	require.NotContains(t, output, "repeated")
}

func TestLogOfAFailingLambdaHandlerIsShort(t *testing.T) {
	output := logOf(t, func(t testing.TB, q *memsqstest.Queue) {
		q.Put("a", "b", "c")
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour-time.Second)
		defer cancel()
		q.RunLambda(ctx, func(context.Context, sqsEvent) (int, error) { return total(nil), nil }, lambdaOptions{})
	})
	require.Less(t, strings.Count(output, "\n"), 35, output)
	require.Regexp(t, `(?s)panic: runtime error.*\(\d+ times, the last at 59m30s\)`, output)
}

func TestLogOfManyMessagesKeepsItsBeginningItsFailuresAndItsRefusals(t *testing.T) {
	output := logOf(t, func(t testing.TB, q *memsqstest.Queue) {
		for i := range 1000 {
			q.Put(fmt.Sprint("m", i))
			m := receive(t, q)[0]
			if i >= 300 && i < 400 { // These must not crowd out the refusal.
				q.Fail(1, "PurgeQueue", errors.New(fmt.Sprint("broken", i)))
				q.Purge(t.Context())
			}
			if i == 500 {
				q.Delete(t.Context(), "bad")
			}
			q.Delete(t.Context(), m.ReceiptHandle)
		}
	})
	require.Regexp(t, `(?s)queue:\n +0s  sent +ID "m0"\n.*\n  … 2970 events are left out\n`+
		` +0s  failure +PurgeQueue: broken300\n.*refused +DeleteMessage: .*deleted +ID "m999"\n`, output)
	require.Less(t, strings.Count(output, "\n"), 140)
}
