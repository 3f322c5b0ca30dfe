package memsqstest_test

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/sqshttp"
)

// This file tests the messages that Duplicate and Reorder hold for the next receive.

// receiveOne receives exactly one message.
func receiveOne(t testing.TB, q memsqs.AnyQueue) memsqs.Message {
	t.Helper()
	msgs, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
	require.NoError(t, err)
	require.Len(t, msgs, 1)
	return msgs[0]
}

// poll passes each message to handle, one at a time, until the test ends.
func poll(t *testing.T, q memsqs.AnyQueue, handle func(context.Context, memsqs.Message)) {
	ctx := t.Context()
	go func() {
		for ctx.Err() == nil {
			msgs, _ := q.Receive(ctx, memsqs.ReceiveInput{WaitTime: new(20 * time.Second)})
			for _, m := range msgs {
				handle(ctx, m)
			}
		}
	}()
}

// timeOfWaitEmpty returns how long WaitEmpty takes.
func timeOfWaitEmpty(q *memsqstest.Queue, within time.Duration) time.Duration {
	start := time.Now()
	q.WaitEmpty(within)
	return time.Since(start)
}

// serverWith returns a server for q, and a function that sends it requests for q.
func serverWith(t testing.TB, q memsqs.AnyQueue) (*sqshttp.Server, request) {
	server := sqshttp.NewServer(sqshttp.Options{})
	require.NoError(t, server.Add(q))
	return server, requestsTo(t, &http.Client{Transport: server}, "http://localhost/queue")
}

// handleIn returns the receipt handle in the answer to a receive.
func handleIn(answer string) string {
	_, rest, _ := strings.Cut(answer, "<ReceiptHandle>")
	handle, _, _ := strings.Cut(rest, "<")
	return handle
}

func TestWaitEmptyEndsWhenTheCopyIsHandled(t *testing.T) {
	type ending func(context.Context, *memsqstest.Queue, string)
	for name, end := range map[string]ending{
		"delete":  func(ctx context.Context, q *memsqstest.Queue, h string) { q.Delete(ctx, h) },
		"batch":   func(ctx context.Context, q *memsqstest.Queue, h string) { q.DeleteBatch(ctx, []string{h}) },
		"release": func(ctx context.Context, q *memsqstest.Queue, h string) { q.ChangeVisibility(ctx, h, 0) },
		"failed delete": func(ctx context.Context, q *memsqstest.Queue, h string) {
			q.Fail(1, "DeleteMessage", memsqstest.Code("InternalError"))
			q.Delete(ctx, h)
		},
		"backoff": func(ctx context.Context, q *memsqstest.Queue, h string) {
			q.ChangeVisibilityBatch(ctx, []memsqs.VisibilityChange{{ReceiptHandle: h, Timeout: time.Minute, Failure: memsqs.Failure{Error: "no"}}})
		},
	} {
		for _, takes := range []time.Duration{0, 10 * time.Second, 10 * time.Minute} {
			t.Run(fmt.Sprint(name, " after ", takes), inBubble(func(t *testing.T) {
				q := memsqstest.NewQueue(t, memsqs.Config{VisibilityTimeout: new(time.Hour)})
				q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
				q.Put("a")
				var handled atomic.Int64
				poll(t, q, func(ctx context.Context, m memsqs.Message) {
					time.Sleep(takes)
					if handled.Add(1) == 1 {
						q.Delete(ctx, m.ReceiptHandle)
					} else {
						end(ctx, q, m.ReceiptHandle)
					}
				})
				require.Equal(t, 2*takes, timeOfWaitEmpty(q, time.Hour))
				require.EqualValues(t, 2, handled.Load())
				q.CheckWarnings()
			}))
		}
	}
}

func TestWaitEmptyGivesUpOnAnIgnoredCopy(t *testing.T) {
	for name, tt := range map[string]struct {
		takes        time.Duration // to handle the first delivery
		receivesCopy bool
		idle, within time.Duration
		want         time.Duration
	}{
		"never received":           {within: time.Hour, want: 21 * time.Second},
		"never deleted":            {receivesCopy: true, within: time.Hour, want: 21 * time.Second},
		"slow, and never received": {takes: 25 * time.Second, within: time.Hour, want: 21 * time.Second},
		"slow, and never deleted":  {takes: 25 * time.Second, receivesCopy: true, within: time.Hour, want: 50 * time.Second},
		"short limit":              {receivesCopy: true, within: time.Second, want: time.Second},
		"no limit at all":          {receivesCopy: true},
		"long ago":                 {receivesCopy: true, idle: time.Minute, within: time.Hour},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
			q.Put("a")
			m := receiveOne(t, q)
			time.Sleep(tt.takes)
			require.NoError(t, q.Delete(t.Context(), m.ReceiptHandle))
			if tt.receivesCopy {
				receiveOne(t, q)
			}
			time.Sleep(tt.idle)
			require.Equal(t, tt.want, timeOfWaitEmpty(q, tt.within))
			if tt.want < tt.within {
				require.Zero(t, timeOfWaitEmpty(q, time.Hour), "a second wait")
			}
			q.CheckWarnings()
		}))
	}
}

// ignoreCopy lets a message be duplicated. It deletes the first delivery after the given time, and
// then receives the copy.
func ignoreCopy(t *testing.T, q *memsqstest.Queue, call request, takes time.Duration) {
	q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
	q.Put("a")
	handle := handleIn(call("ReceiveMessage&VisibilityTimeout=3600"))
	time.Sleep(takes)
	call("DeleteMessage&ReceiptHandle=" + handle)
	require.Contains(t, call("ReceiveMessage"), "<Body>a")
}

// handleBoth lets a message be duplicated, and deletes both deliveries at once.
func handleBoth(q *memsqstest.Queue, call request) {
	q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
	q.Put("b")
	for range 2 {
		call("DeleteMessage&ReceiptHandle=" + handleIn(call("ReceiveMessage")))
	}
}

func TestWaitEmptyHasTwoSecondsOfPatienceInRealTime(t *testing.T) {
	t.Parallel()
	shared, _, call := sharedQueue(t)
	q := memsqstest.Watch(t, shared)
	start := time.Now()
	ignoreCopy(t, q, call, 0)
	q.WaitEmpty(time.Hour)
	require.GreaterOrEqual(t, time.Since(start), 2*time.Second)
}

func TestIgnoredCopyDoesNotProlongTheNextWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared, _, call := sharedQueue(t)
		q := memsqstest.Watch(t, shared)
		ignoreCopy(t, q, call, 0)
		require.Equal(t, 21*time.Second, timeOfWaitEmpty(q, time.Hour))
		handleBoth(q, call)
		require.Zero(t, timeOfWaitEmpty(q, time.Hour))
	})
}

func TestEarlierTestDoesNotProlongTheWait(t *testing.T) {
	for name, tt := range map[string]struct {
		next func(*testing.T, *memsqstest.Queue, request)
		want time.Duration
	}{
		"with its ignored copy": {func(_ *testing.T, q *memsqstest.Queue, call request) { handleBoth(q, call) }, 0},
		"with its slow handler": {func(t *testing.T, q *memsqstest.Queue, call request) { ignoreCopy(t, q, call, 0) }, 21 * time.Second},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			shared, _, call := sharedQueue(t)
			earlier := &recorder{TB: t}
			ignoreCopy(t, memsqstest.Watch(earlier, shared), call, 10*time.Minute)
			earlier.cleanUp()

			q := memsqstest.Watch(t, shared)
			tt.next(t, q, call)
			require.Equal(t, tt.want, timeOfWaitEmpty(q, time.Hour))
		}))
	}
}

func TestPurgeEndsTheWaitForACopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
		q.Put("a")
		require.NoError(t, q.Delete(t.Context(), receiveOne(t, q).ReceiptHandle))
		time.AfterFunc(time.Second, func() { q.Purge(t.Context()) })
		require.Equal(t, time.Second, timeOfWaitEmpty(q, time.Hour))
	})
}

func TestWaitEmptyEndsWhenLambdaHasRefusedTheCopy(t *testing.T) {
	type event struct{ Records []struct{ MessageID string } }
	for name, refuse := range map[string]func(id string) (json.RawMessage, error){
		"error": func(string) (json.RawMessage, error) { return nil, errors.New("already in progress") },
		"panic": func(string) (json.RawMessage, error) { panic("already in progress") },
		"partial response": func(id string) (json.RawMessage, error) {
			return fmt.Appendf(nil, `{"batchItemFailures": [{"itemIdentifier": %q}]}`, id), nil
		},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
			q.Put("a")
			var invocations atomic.Int64
			go q.RunLambda(t.Context(), func(e event) (json.RawMessage, error) {
				if invocations.Add(1) > 1 {
					return refuse(e.Records[0].MessageID)
				}
				time.Sleep(time.Second)
				return nil, nil
			}, memsqstest.LambdaOptions{ReportBatchItemFailures: true})
			require.Equal(t, time.Second, timeOfWaitEmpty(q, time.Hour))
			require.EqualValues(t, 2, invocations.Load())
		}))
	}
}

func TestWaitEmptyFollowsHeartbeatsOfTheCopy(t *testing.T) {
	for name, extend := range map[string]func(context.Context, *memsqstest.Queue, string){
		"single": func(ctx context.Context, q *memsqstest.Queue, h string) { q.ChangeVisibility(ctx, h, 30*time.Second) },
		"batch": func(ctx context.Context, q *memsqstest.Queue, h string) {
			q.ChangeVisibilityBatch(ctx, []memsqs.VisibilityChange{{ReceiptHandle: h, Timeout: 30 * time.Second}})
		},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
			q.Put("a")
			poll(t, q, func(ctx context.Context, m memsqs.Message) {
				for i := 0; i < 6 && m.ReceiveCount == 2; i++ {
					time.Sleep(15 * time.Second)
					extend(ctx, q, m.ReceiptHandle)
				}
				q.Delete(ctx, m.ReceiptHandle)
			})
			require.Equal(t, 90*time.Second, timeOfWaitEmpty(q, time.Hour))
			q.CheckWarnings()
		}))
	}
}

func TestWaitEmptyWaitsForTheMessagesThatACopyCauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
		q.Put("order")
		poll(t, q, func(ctx context.Context, m memsqs.Message) {
			time.Sleep(time.Second)
			if m.Body == "order" && m.ReceiveCount == 2 {
				q.Send(ctx, memsqs.SendInput{Body: "second charge"})
			}
			q.Delete(ctx, m.ReceiptHandle)
		})
		q.WaitEmpty(time.Hour)
		require.Equal(t, 1, q.Count("second charge", memsqs.EventDeleted))
	})
}

func TestWaitEmptyWaitsForDuplicatesFromEveryRule(t *testing.T) {
	for name, fail := range map[string]func(*memsqstest.Queue, *sqshttp.Server){
		"random": func(q *memsqstest.Queue, _ *sqshttp.Server) { q.FailRandomly(1, 0.999, "", memsqstest.Duplicate) },
		"server": func(_ *memsqstest.Queue, s *sqshttp.Server) { s.Fail(1, "", memsqstest.Duplicate) },
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			server, call := serverWith(t, q)
			fail(q, server)
			q.Put("a")
			go func() {
				for range 2 {
					answer := call("ReceiveMessage")
					time.Sleep(19 * time.Second)
					call("DeleteMessage&ReceiptHandle=" + handleIn(answer))
				}
			}()
			require.Equal(t, 38*time.Second, timeOfWaitEmpty(q, time.Hour))
			q.CheckWarnings()
		}))
	}
}

// Rule 8.1.
func TestCopyHasItsOwnHandle(t *testing.T) {
	type use func(ctx context.Context, q, inner memsqs.AnyQueue, handle string) error
	for name, use := range map[string]use{
		"delete": func(ctx context.Context, q, _ memsqs.AnyQueue, h string) error { return q.Delete(ctx, h) },
		"delete on the original queue": func(ctx context.Context, _, inner memsqs.AnyQueue, h string) error {
			return inner.Delete(ctx, h)
		},
		"move": func(ctx context.Context, q, _ memsqs.AnyQueue, h string) error {
			if _, _, err := memsqs.Progress(q, h); err != nil {
				return err
			}
			return q.MoveToDeadLetterQueue(ctx, h, memsqstest.NewQueue(t, memsqs.Config{}), nil)
		},
	} {
		for i, which := range []string{"first", "second"} {
			t.Run(name+" with the "+which, func(t *testing.T) {
				inner, err := memsqs.NewQueue(memsqs.Config{})
				require.NoError(t, err)
				q := memsqstest.Watch(t, inner)
				q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
				q.Put("a")
				handles := []string{receiveOne(t, q).ReceiptHandle, receiveOne(t, q).ReceiptHandle}
				require.NotEqual(t, handles[0], handles[1])
				other := memsqstest.NewQueue(t, memsqs.Config{})
				require.ErrorIs(t, other.Delete(t.Context(), handles[i]), memsqs.ErrReceiptHandleIsInvalid)

				require.NoError(t, use(t.Context(), q, inner, handles[i]))
				require.Zero(t, q.Stats().Messages)
				q.CheckWarnings()
			})
		}
	}
}

func TestHeartbeatOfADuplicateSurvivesTheOtherDelete(t *testing.T) {
	const refused = "not available for visibility timeout change" // rule 7.11
	heartbeats := map[string]string{
		"single": "ChangeMessageVisibility&VisibilityTimeout=30&ReceiptHandle=",
		"batch": "ChangeMessageVisibilityBatch&ChangeMessageVisibilityBatchRequestEntry.1.Id=a" +
			"&ChangeMessageVisibilityBatchRequestEntry.1.VisibilityTimeout=30&ChangeMessageVisibilityBatchRequestEntry.1.ReceiptHandle=",
	}
	for _, by := range []string{"queue", "server", "Watch", "server without a test"} {
		for name, heartbeat := range heartbeats {
			for deleted, which := range []string{"first", "second"} {
				t.Run(fmt.Sprint(by, ", ", name, ", ", which, " is deleted"), inBubble(func(t *testing.T) {
					q, server, call := sharedQueue(t)
					var tested *memsqstest.Queue
					switch by {
					case "queue", "server":
						tested = memsqstest.Watch(t, q)
						server, call = serverWith(t, tested)
					case "Watch":
						tested = memsqstest.Watch(t, q)
					}
					if strings.HasPrefix(by, "server") {
						server.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
					} else {
						tested.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
					}
					call("SendMessage&MessageBody=a")
					handles := []string{handleIn(call("ReceiveMessage")), handleIn(call("ReceiveMessage"))}
					slow := handles[1-deleted]
					call("DeleteMessage&ReceiptHandle=" + handles[deleted])
					require.Contains(t, call(heartbeat+handles[deleted]), refused)
					if tested != nil {
						tested.WaitEmpty(time.Hour) // gives up on the slow delivery
					}
					for range 10 {
						require.NotContains(t, call(heartbeat+slow), "<Code>")
						time.Sleep(20 * time.Second)
					}
					call("DeleteMessage&ReceiptHandle=" + slow)
					require.Contains(t, call(heartbeat+slow), refused)
					if tested != nil {
						tested.CheckWarnings()
					}
				}))
			}
		}
	}
}

func TestOnlyTheDuplicateOfABatchSurvivesADelete(t *testing.T) {
	q := memsqstest.NewQueue(t, memsqs.Config{})
	q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
	q.Put("a", "b")
	first, second, other := receiveOne(t, q), receiveOne(t, q), receiveOne(t, q)
	require.NoError(t, q.DeleteBatch(t.Context(), []string{first.ReceiptHandle, other.ReceiptHandle}))
	err := q.ChangeVisibilityBatch(t.Context(), []memsqs.VisibilityChange{
		{ReceiptHandle: second.ReceiptHandle, Timeout: time.Minute}, {ReceiptHandle: other.ReceiptHandle, Timeout: time.Minute},
	})
	var batch *memsqs.BatchError
	require.ErrorAs(t, err, &batch)
	require.Len(t, batch.Failed, 1)
	require.ErrorIs(t, batch.Failed[1], memsqs.ErrMessageGone)
	require.ErrorIs(t, q.ChangeVisibility(t.Context(), second.ReceiptHandle, -1), memsqs.ErrInvalidParameterValue)
}

func TestPurgeEndsTheHeartbeatsOfADuplicate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
		q.Put("a")
		m := receiveOne(t, q)
		require.NoError(t, q.Purge(t.Context()))
		for range 5 {
			time.Sleep(20 * time.Second)
			require.ErrorIs(t, q.ChangeVisibility(t.Context(), m.ReceiptHandle, 30*time.Second), memsqs.ErrMessageGone)
		}
		q.CheckWarnings()
	})
}

func TestBackoffShortensOnlyItsOwnLease(t *testing.T) {
	for name, tt := range map[string]struct {
		backsOff, deletes int
		takes             time.Duration
		isLate            bool
	}{
		"the copy is on time":      {0, 1, 29 * time.Second, false},
		"the first is on time":     {1, 0, 29 * time.Second, false},
		"the copy is late":         {0, 1, 31 * time.Second, true},
		"the first is late":        {1, 0, 31 * time.Second, true},
		"late for its own timeout": {1, 1, 2 * time.Second, true},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			r := &recorder{TB: t}
			defer r.cleanUp()
			q := memsqstest.NewQueue(r, memsqs.Config{})
			q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
			q.Put("a")
			handles := []string{receiveOne(t, q).ReceiptHandle, receiveOne(t, q).ReceiptHandle}
			require.NoError(t, q.ChangeVisibility(t.Context(), handles[tt.backsOff], time.Second))
			time.Sleep(tt.takes)
			require.NoError(t, q.Delete(t.Context(), handles[tt.deletes]))
			q.CheckWarnings()
			require.Equal(t, tt.isLate, r.failed, r.output.String())
		}))
	}
}

func TestReleaseEndsTheLeasesOfBothDeliveries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
		q.Put("a")
		first, second := receiveOne(t, q), receiveOne(t, q)
		require.NoError(t, q.ChangeVisibility(t.Context(), second.ReceiptHandle, 0))
		time.Sleep(time.Minute)
		require.NoError(t, q.DeleteBatch(t.Context(), []string{first.ReceiptHandle, second.ReceiptHandle}))
		q.CheckWarnings()
	})
}

func TestLateDeleteOfAServersCopyGetsAWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		output := failure(t, func(t testing.TB) {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			server, call := serverWith(t, q)
			server.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
			q.Put("a")
			call("ReceiveMessage")
			second := handleIn(call("ReceiveMessage"))
			time.Sleep(45 * time.Second)
			call("DeleteMessage&ReceiptHandle=" + second)
			q.CheckWarnings()
		})
		require.Contains(t, output, "still being handled 15s after")
	})
}

func TestHeartbeatOfAServersCopyGetsAnInjectedError(t *testing.T) {
	q := memsqstest.NewQueue(t, memsqs.Config{})
	server, call := serverWith(t, q)
	server.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
	q.Put("a")
	call("ReceiveMessage")
	second := handleIn(call("ReceiveMessage"))
	q.Fail(1, "ChangeMessageVisibility", memsqstest.Code("MessageNotInflight"))
	require.Contains(t, call("ChangeMessageVisibility&VisibilityTimeout=30&ReceiptHandle="+second), "MessageNotInflight")
}

func TestBothHandlesShareOneTimeout(t *testing.T) {
	for name, tt := range map[string]struct {
		extends, deletes int
		takes            time.Duration
		isLate           bool
	}{
		"older handle deletes": {1, 0, 50 * time.Second, false},
		"older handle extends": {0, 1, 50 * time.Second, false},
		"too late":             {1, 1, 70 * time.Second, true},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			r := &recorder{TB: t}
			defer r.cleanUp()
			q := memsqstest.NewQueue(r, memsqs.Config{})
			q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
			q.Put("a")
			handles := []string{receiveOne(t, q).ReceiptHandle, receiveOne(t, q).ReceiptHandle}
			require.NoError(t, q.ChangeVisibility(t.Context(), handles[tt.extends], time.Minute))
			time.Sleep(tt.takes)
			require.NoError(t, q.Delete(t.Context(), handles[tt.deletes]))
			q.CheckWarnings()
			require.Equal(t, tt.isLate, r.failed, r.output.String())
		}))
	}
}

func TestCheckConsumerTellsHandlesFromIDs(t *testing.T) {
	t.Run("work remembered by handle", func(t *testing.T) {
		var done sync.Map
		findings := memsqstest.Findings(t, "duplicate delivery", options{Once: true}, loop{message: func(ctx context.Context, env *memsqstest.Env, m memsqs.Message) {
			if _, isDone := done.Load(m.ReceiptHandle); isDone || env.Handle(ctx, m.Body) == nil {
				done.Store(m.ReceiptHandle, true)
				env.Queue.Delete(ctx, m.ReceiptHandle)
			}
		}}.run)
		require.NotEmpty(t, findings)
	})
	t.Run("entry ids from handles", func(t *testing.T) {
		findings := memsqstest.Findings(t, "duplicate delivery", options{}, func(ctx context.Context, env *memsqstest.Env) error {
			for ctx.Err() == nil {
				var entries string
				for i := 1; i <= 2; i++ {
					msgs, _ := env.Queue.Receive(ctx, memsqs.ReceiveInput{WaitTime: new(time.Second)})
					if len(msgs) == 0 || env.Handle(ctx, msgs[0].Body) != nil {
						break
					}
					h := msgs[0].ReceiptHandle
					entries += fmt.Sprintf("&DeleteMessageBatchRequestEntry.%d.Id=%x&DeleteMessageBatchRequestEntry.%[1]d.ReceiptHandle=%[3]s", i, sha256.Sum256([]byte(h)), h)
				}
				if entries != "" {
					get(ctx, env.HTTPClient, env.QueueURL+"?Action=DeleteMessageBatch"+entries)
				}
			}
			return nil
		})
		require.Empty(t, findings)
	})
}

// sharedQueue returns a queue that outlives its tests, and its server.
func sharedQueue(t *testing.T) (memsqs.AnyQueue, *sqshttp.Server, request) {
	q, err := memsqs.NewQueue(memsqs.Config{Name: "queue"})
	require.NoError(t, err)
	server, call := serverWith(t, q)
	return q, server, call
}

func TestHeldMessageEndsWithItsTest(t *testing.T) {
	for _, failure := range []error{memsqstest.Duplicate, memsqstest.Reorder} {
		for _, by := range []string{"queue", "server"} {
			t.Run(fmt.Sprint(failure, " of the ", by), func(t *testing.T) {
				shared, server, call := sharedQueue(t)
				t.Run("first", func(t *testing.T) {
					q := memsqstest.Watch(t, shared)
					if by == "queue" {
						q.Fail(1, "ReceiveMessage", failure)
					} else {
						server.Fail(1, "ReceiveMessage", failure)
					}
					q.Put("a", "b")
					require.Contains(t, call("ReceiveMessage&MaxNumberOfMessages=10"), "<Body>b")
				})
				t.Run("second", func(t *testing.T) {
					memsqstest.Watch(t, shared)
					require.NotContains(t, call("ReceiveMessage"), "<Body>")
					require.Equal(t, 2, shared.Stats().InFlight, "no message is lost")
				})
			})
		}
	}
}

func TestHeldMessageOutlivesAnotherTest(t *testing.T) {
	shared, _, call := sharedQueue(t)
	q := memsqstest.Watch(t, shared)
	q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
	q.Put("a")
	t.Run("other", func(t *testing.T) {
		memsqstest.Watch(t, shared)
		require.Contains(t, call("ReceiveMessage"), "<Body>a")
	})
	require.Contains(t, call("ReceiveMessage"), "<Body>a")
}

func TestWaitingPollForgetsTheRulesOfAnEndedTest(t *testing.T) {
	shared, _, call := sharedQueue(t)
	answer := make(chan string, 1)
	t.Run("first", func(t *testing.T) {
		q := memsqstest.Watch(t, shared)
		q.Fail(1, "ReceiveMessage", memsqstest.Reorder)
		go func() { answer <- call("ReceiveMessage&WaitTimeSeconds=20") }()
		require.Eventually(t, func() bool { return q.Stats().Waiting == 1 }, time.Minute, time.Millisecond)
	})
	memsqstest.Watch(t, shared).Put("a", "b")
	require.Contains(t, <-answer, "<Body>a")
}

func TestPurgeDropsHeldMessages(t *testing.T) {
	for _, failure := range []error{memsqstest.Duplicate, memsqstest.Reorder} {
		for _, by := range []string{"request", "watched queue", "original queue", "request without a test"} {
			t.Run(fmt.Sprint(failure, ", ", by), func(t *testing.T) {
				q, server, call := sharedQueue(t)
				switch by {
				case "watched queue":
					q = memsqstest.Watch(t, q)
				case "request", "original queue":
					memsqstest.Watch(t, q)
				}
				server.Fail(1, "ReceiveMessage", failure)
				call("SendMessage&MessageBody=a")
				call("SendMessage&MessageBody=b")
				require.Contains(t, call("ReceiveMessage"), "<Body>")
				if strings.HasPrefix(by, "request") {
					call("PurgeQueue")
				} else {
					require.NoError(t, q.Purge(t.Context()))
				}
				require.NotContains(t, call("ReceiveMessage"), "<Body>")
			})
		}
	}
}

func TestReorderedMessageGetsItsWholeTimeout(t *testing.T) {
	for _, by := range []string{"queue", "server"} {
		// The longer handler keeps its message with a heartbeat, while the held message times out.
		for _, takes := range []time.Duration{19 * time.Second, 45 * time.Second} {
			t.Run(fmt.Sprint(by, ", ", takes), inBubble(func(t *testing.T) {
				dead := memsqstest.NewQueue(t, memsqs.Config{Name: "dead"})
				q := memsqstest.NewQueue(t, memsqs.Config{DeadLetterQueue: dead, MaxReceiveCount: 1})
				server, call := serverWith(t, q)
				if by == "queue" {
					q.Fail(1, "ReceiveMessage", memsqstest.Reorder)
				} else {
					server.Fail(1, "ReceiveMessage", memsqstest.Reorder)
				}
				q.Put("a", "b")

				b := handleIn(call("ReceiveMessage"))
				call("ChangeMessageVisibility&VisibilityTimeout=60&ReceiptHandle=" + b)
				time.Sleep(takes)
				call("DeleteMessage&ReceiptHandle=" + b)
				a := call("ReceiveMessage")
				require.Contains(t, a, "<Body>a")
				time.Sleep(29 * time.Second)
				require.NotContains(t, call("ReceiveMessage"), "<Body>")
				call("DeleteMessage&ReceiptHandle=" + handleIn(a))

				q.CheckWarnings()
				require.Zero(t, dead.Stats().Messages)
				require.Equal(t, 1, q.Count("a", memsqs.EventReceived))
				require.Equal(t, 1, q.Count("a", memsqs.EventDeleted))
				require.Zero(t, q.Count("a", memsqs.EventVisibilityChanged))
				require.Equal(t, 1, q.Count("b", memsqs.EventVisibilityChanged))
				require.Len(t, q.Calls("ChangeMessageVisibility"), 1)
			}))
		}
	}
}

func TestReorderedMessageTimesOutAsItsReceiveSays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		output := failure(t, func(tb testing.TB) {
			q := memsqstest.NewQueue(tb, memsqs.Config{})
			q.Fail(1, "ReceiveMessage", memsqstest.Reorder)
			q.Put("a", "b")
			require.NoError(t, q.Delete(t.Context(), receiveOne(t, q).ReceiptHandle))
			time.Sleep(10 * time.Second)
			q.Fail(1, "ChangeMessageVisibility", memsqstest.Code("AccessDenied"))
			msgs, err := q.Receive(t.Context(), memsqs.ReceiveInput{VisibilityTimeout: new(time.Minute)})
			require.NoError(t, err)
			require.WithinDuration(t, time.Now().Add(time.Minute), msgs[0].InvisibleUntil, 0)
			time.Sleep(time.Minute)
			require.Equal(t, 2, receiveOne(t, q).ReceiveCount)
			q.CheckWarnings()
		})
		require.Contains(t, output, "more calls of ChangeMessageVisibility fail than there were")
		require.Regexp(t, `10s  reordered .* "a"  delivered only now, hidden until 1m10s\n +1m10s  timed out`, output)
	})
}

func TestReorderedMessageIsDeliveredOnce(t *testing.T) {
	for name, tt := range map[string]struct {
		timeout   time.Duration
		meanwhile func(*testing.T, *memsqstest.Queue)
		want      []string
	}{
		"12 hours": {12 * time.Hour, func(*testing.T, *memsqstest.Queue) {}, []string{"a"}},
		"taken by another receive": {time.Second, func(t *testing.T, q *memsqstest.Queue) {
			require.Equal(t, "a", memsqstest.Take[memsqs.Message](q).Body)
		}, nil},
		"deleted": {time.Hour, func(t *testing.T, q *memsqstest.Queue) {
			require.NoError(t, q.Delete(t.Context(), q.Peek(1)[0].ReceiptHandle))
		}, nil},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			q := memsqstest.NewQueue(t, memsqs.Config{VisibilityTimeout: &tt.timeout})
			q.Fail(1, "ReceiveMessage", memsqstest.Reorder)
			q.Put("a", "b")
			require.NoError(t, q.Delete(t.Context(), receiveOne(t, q).ReceiptHandle))
			time.Sleep(time.Minute)
			tt.meanwhile(t, q)
			require.ElementsMatch(t, tt.want, bodies(receive(t, q)))
			require.Empty(t, receive(t, q))
			q.CheckWarnings()
		}))
	}
}
