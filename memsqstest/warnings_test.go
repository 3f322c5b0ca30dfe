package memsqstest_test

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

func TestCheckWarnings(t *testing.T) {
	hour := memsqs.Config{Retention: time.Hour}
	for want, test := range map[string]func(t testing.TB) *memsqstest.Queue{
		`message "a" was still being handled 15s after its visibility timeout had ended`: func(t testing.TB) *memsqstest.Queue {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			q.Put("a")
			m := receive(t, q)[0]
			time.Sleep(20 * time.Second)
			require.NoError(t, q.ChangeVisibility(t.Context(), m.ReceiptHandle, 10*time.Second))
			time.Sleep(25 * time.Second)
			require.NoError(t, q.Delete(t.Context(), m.ReceiptHandle))
			return q
		},
		`message "a" was handled by two receivers at the same time`: func(t testing.TB) *memsqstest.Queue {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			q.Put("a")
			m := receive(t, q)[0]
			time.Sleep(30 * time.Second)
			receive(t, q)
			time.Sleep(time.Second)
			require.NoError(t, q.DeleteBatch(t.Context(), []string{m.ReceiptHandle}))
			return q
		},
		`message group "g" was handled by two receivers at the same time`: func(t testing.TB) *memsqstest.Queue {
			q := memsqstest.NewFIFOQueue(t, memsqs.Config{})
			q.PutGroup("g", "a", "b")
			m := receive(t, q)[0]
			time.Sleep(31 * time.Second)
			receive(t, q)
			require.Error(t, q.ChangeVisibilityBatch(t.Context(), []memsqs.VisibilityChange{{ReceiptHandle: m.ReceiptHandle}}))
			return q
		},
		"a.fifo is a standard queue": func(t testing.TB) *memsqstest.Queue {
			return memsqstest.NewQueue(t, memsqs.Config{Name: "a.fifo"})
		},
		"is 30 nanoseconds": func(t testing.TB) *memsqstest.Queue {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			q.Receive(t.Context(), memsqs.ReceiveInput{VisibilityTimeout: new(time.Duration(30))})
			return q
		},
		"write 60 * time.Second": func(t testing.TB) *memsqstest.Queue {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			q.Put("a")
			require.NoError(t, q.ChangeVisibility(t.Context(), receive(t, q)[0].ReceiptHandle, 60))
			return q
		},
		"the full 12 hours": func(t testing.TB) *memsqstest.Queue {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			q.Put("a")
			require.NoError(t, q.ChangeVisibility(t.Context(), receive(t, q)[0].ReceiptHandle, 12*time.Hour))
			return q
		},
		"20 receives in a row had no messages and no wait time": func(t testing.TB) *memsqstest.Queue {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			for range 20 {
				receive(t, q)
			}
			return q
		},
		`all 10 messages have the message group "g"`: func(t testing.TB) *memsqstest.Queue {
			q := memsqstest.NewFIFOQueue(t, memsqs.Config{})
			q.PutGroup("g", "0", "1", "2", "3", "4", "5", "6", "7", "8", "9")
			return q
		},
		"the test makes more calls of SendMessageBatch fail than there were": func(t testing.TB) *memsqstest.Queue {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			q.Fail(1, "SendMessageBatch", memsqstest.LostAnswer)
			return q
		},
		"the dead-letter queue keeps messages for 1h, and queue queue for 96h": func(t testing.TB) *memsqstest.Queue {
			dead := memsqstest.NewQueue(t, hour)
			return memsqstest.NewQueue(t, memsqs.Config{DeadLetterQueue: dead, MaxReceiveCount: 1})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			require.Contains(t, failure(t, func(t testing.TB) { test(t).CheckWarnings() }), want)
		})
	}
}

// Careful programs get no warnings.
func TestCheckWarningsPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memsqstest.NewFIFOQueue(t, memsqs.Config{WaitTime: 20 * time.Second})
		q.PutGroup("g", "a", "b", "c")
		for range 2 {
			msgs := receive(t, q)
			for range 10 {
				time.Sleep(20 * time.Second)
				for _, m := range msgs {
					require.NoError(t, q.ChangeVisibility(t.Context(), m.ReceiptHandle, 30*time.Second))
				}
			}
			require.NoError(t, q.ChangeVisibility(t.Context(), msgs[1].ReceiptHandle, 0))
			require.NoError(t, q.Delete(t.Context(), msgs[0].ReceiptHandle))
			time.Sleep(30 * time.Second)
		}
		for range 30 {
			_, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
			require.NoError(t, err)
		}
		q.CheckWarnings()
	})
}

func TestWatchOnAnEndpointReportsOnlyItsOwnFlood(t *testing.T) {
	const badEntry = "&DeleteMessageBatchRequestEntry.1.Id=a&DeleteMessageBatchRequestEntry.1.ReceiptHandle=bad"
	for name, tt := range map[string]struct {
		action       string
		beforeWatch  bool
		warnsOfCalls bool
	}{
		"short polls":                 {action: "ReceiveMessage&QueueUrl=mine", warnsOfCalls: true},
		"refused deletes":             {action: "DeleteMessage&QueueUrl=mine&ReceiptHandle=bad", warnsOfCalls: true},
		"invalid receives":            {action: "ReceiveMessage&QueueUrl=mine&WaitTimeSeconds=21", warnsOfCalls: true},
		"before Watch":                {action: "ReceiveMessage&QueueUrl=mine", beforeWatch: true},
		"neighbour's short polls":     {action: "ReceiveMessage&QueueUrl=neighbour"},
		"neighbour's invalid batch":   {action: "DeleteMessageBatch&QueueUrl=neighbour"},
		"neighbour's invalid entry":   {action: "DeleteMessageBatch&QueueUrl=neighbour" + badEntry},
		"neighbour's removed queue":   {action: "ReceiveMessage&QueueUrl=removed"},
		"neighbour's refused Publish": {action: "Publish&Message=a&TopicArn=arn:aws:sns:us-east-1:000000000000:none"},
	} {
		t.Run(name, func(t *testing.T) {
			host := &recorder{TB: t} // the test of the endpoint, which its own queues fail
			defer host.cleanUp()
			test := &recorder{TB: t}
			defer test.cleanUp()
			e := memsqstest.Serve(host, memsqstest.ServeOptions{LikeContainer: true})
			mine := e.NewQueue(memsqs.Config{Name: "mine"})
			neighbour := e.NewQueue(memsqs.Config{Name: "neighbour"})
			call := requestsTo(t, &http.Client{Transport: e.Server}, "http://localhost")

			// A busy machine can be too slow for a flood, so go on until the queue has seen one.
			flood := func(q *memsqstest.Queue, r *recorder) {
				for start := time.Now(); !r.failed; q.CheckWarnings() {
					require.Less(t, time.Since(start), time.Minute, "no warning")
					for range 1000 {
						call(tt.action)
					}
				}
			}
			if tt.beforeWatch {
				flood(mine, host)
			}
			watched := memsqstest.Watch(test, mine)
			if tt.warnsOfCalls {
				flood(watched, test)
				require.Regexp(t, `^the program makes 200 fruitless calls within a second; .*\n$`, test.output.String())
				return
			}
			flood(neighbour, host)
			watched.CheckWarnings()
			require.False(t, test.failed, test.output.String())
		})
	}
}

func TestWatchCountsEachMethodCallOnce(t *testing.T) {
	e := memsqstest.Serve(t, memsqstest.ServeOptions{LikeContainer: true})
	q := memsqstest.Watch(t, e.NewQueue(memsqs.Config{}))
	for range 199 {
		require.Error(t, q.Delete(t.Context(), "bad"))
	}
	q.CheckWarnings()
}

func TestFloodIsNoWarningWithoutAnEndpoint(t *testing.T) {
	q := memsqstest.Watch(t, memsqstest.NewQueue(t, memsqs.Config{}))
	for range 1000 {
		require.Error(t, q.Delete(t.Context(), "bad"))
	}
	q.CheckWarnings()
}
