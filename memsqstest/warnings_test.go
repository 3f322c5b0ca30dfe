package memsqstest_test

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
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
		`message "b" was still being handled 15s after`: func(t testing.TB) *memsqstest.Queue {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			q.Put("b")
			m := receive(t, q)[0]
			q.Fail(1, "ChangeMessageVisibility", memsqstest.Code("MessageNotInflight"))
			require.ErrorIs(t, q.ChangeVisibility(t.Context(), m.ReceiptHandle, 10*time.Second), memsqs.ErrMessageGone)
			require.NoError(t, q.ChangeVisibility(t.Context(), m.ReceiptHandle, 10*time.Second))
			time.Sleep(25 * time.Second)
			require.NoError(t, q.Delete(t.Context(), m.ReceiptHandle))
			return q
		},
		`message "c" was still being handled 30s after`: func(t testing.TB) *memsqstest.Queue {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			q.Put("c")
			m := receive(t, q)[0]
			require.ErrorIs(t, q.ChangeVisibility(t.Context(), m.ReceiptHandle, 13*time.Hour), memsqs.ErrInvalidParameterValue)
			time.Sleep(time.Minute)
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
		"A long poll that was already waiting does not count": func(t testing.TB) *memsqstest.Queue {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			go q.Receive(t.Context(), longPoll)
			synctest.Wait()
			q.Fail(1, "ReceiveMessage", memsqstest.LostAnswer)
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

func TestProgramNeedNotAbandonAPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		q.Fail(1, "ReceiveMessage", memsqstest.AbandonedPoll)
		deliveries := startWorkers(t, q, 1)
		q.Put("a")
		require.Equal(t, []string{"a"}, deliveries())
		q.CheckWarnings()
	})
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

func TestHeartbeatOfAGoneMessageEndsItsLease(t *testing.T) {
	// Each function receives a message, makes it go, and returns its receipt handle.
	for cause, lose := range map[string]func(*testing.T, *memsqstest.Queue) string{
		"the retention": func(t *testing.T, q *memsqstest.Queue) string {
			time.Sleep(50 * time.Second)
			return receiveOne(t, q).ReceiptHandle
		},
		"a copy, during a retry": func(t *testing.T, q *memsqstest.Queue) string {
			q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
			first, second := receiveOne(t, q), receiveOne(t, q)
			require.NoError(t, q.ChangeVisibility(t.Context(), first.ReceiptHandle, 0))
			retry := receiveOne(t, q)
			require.NoError(t, q.Delete(t.Context(), second.ReceiptHandle))
			return retry.ReceiptHandle
		},
	} {
		for name, tt := range map[string]struct {
			after   time.Duration
			failure error
			isLate  bool
		}{
			"on time":       {20 * time.Second, nil, false},
			"late":          {40 * time.Second, nil, true},
			"another error": {20 * time.Second, memsqstest.Code("InternalError"), true},
		} {
			t.Run(cause+", "+name, inBubble(func(t *testing.T) {
				r := &recorder{TB: t}
				defer r.cleanUp()
				q := memsqstest.NewQueue(r, memsqs.Config{Retention: time.Minute})
				q.Put("a")
				handle := lose(t, q)
				time.Sleep(tt.after)
				q.Fail(1, "ChangeMessageVisibility", tt.failure)
				require.ErrorIs(t, q.ChangeVisibility(t.Context(), handle, time.Second), cmp.Or(tt.failure, memsqs.ErrMessageGone))
				time.Sleep(time.Minute)
				require.NoError(t, q.Delete(t.Context(), handle))
				q.CheckWarnings()
				require.Equal(t, tt.isLate, r.failed, r.output.String())
			}))
		}
	}
}

// onEndpoint returns a queue called "q" of a new endpoint, and a function that sends it requests.
func onEndpoint(t testing.TB) (*memsqstest.Queue, request) {
	e := memsqstest.Serve(t, memsqstest.ServeOptions{LikeContainer: true})
	return e.NewQueue(memsqs.Config{Name: "q"}), requestsTo(t, &http.Client{Transport: e.Server}, e.QueueURL("q"))
}

// untilWarning repeats turn until q fails r. A busy machine can be too slow for a flood at first.
func untilWarning(t *testing.T, q *memsqstest.Queue, r *recorder, turn func()) {
	for start := time.Now(); !r.failed; q.CheckWarnings() {
		require.Less(t, time.Since(start), time.Minute, "no warning")
		for range 1000 {
			turn()
		}
	}
}

const floodWarning = "the program makes 200 fruitless calls within a second; "

func TestFloodAfterWatchIsOnlyPrinted(t *testing.T) {
	host, test := &recorder{TB: t}, &recorder{TB: t}
	q, call := onEndpoint(host)
	watched := memsqstest.Watch(test, q)
	untilWarning(t, q, host, func() { call("DeleteMessage&ReceiptHandle=bad") })
	watched.CheckWarnings()
	test.cleanUp()
	host.cleanUp()
	require.False(t, test.failed, test.output.String())
	require.Contains(t, host.output.String(), "warning: "+floodWarning)
}

func TestWatchChecksTheWaitTimesOfItsOwnCallsOnly(t *testing.T) {
	host, test := &recorder{TB: t}, &recorder{TB: t}
	q, call := onEndpoint(host)
	watched := memsqstest.Watch(test, q)
	untilWarning(t, q, host, func() { call("ReceiveMessage") })
	watched.CheckWarnings()
	require.False(t, test.failed, test.output.String())
	untilWarning(t, watched, test, func() { watched.Receive(t.Context(), memsqs.ReceiveInput{}) })
	test.cleanUp()
	host.cleanUp()
	require.Contains(t, test.output.String(), "had no messages and no wait time")
}

func TestFloodCountsEachMessageSeparately(t *testing.T) {
	// Each call makes no progress, and is about the message with the given receipt handle.
	for name, fruitless := range map[string]func(q *memsqstest.Queue, call request, handle string){
		"heartbeat": func(q *memsqstest.Queue, _ request, handle string) {
			q.ChangeVisibility(t.Context(), handle, time.Hour)
		},
		"heartbeat in a batch": func(q *memsqstest.Queue, _ request, handle string) {
			q.ChangeVisibilityBatch(t.Context(), []memsqs.VisibilityChange{{ReceiptHandle: handle, Timeout: time.Hour}})
		},
		"heartbeat in a request": func(_ *memsqstest.Queue, call request, handle string) {
			call("ChangeMessageVisibility&VisibilityTimeout=3600&ReceiptHandle=" + handle)
		},
		"refused send": func(q *memsqstest.Queue, _ request, handle string) {
			q.Send(t.Context(), memsqs.SendInput{Body: handle + "\x00"})
		},
		"refused batch": func(q *memsqstest.Queue, _ request, handle string) {
			q.SendBatch(t.Context(), []memsqs.SendInput{{Body: handle + "\x00"}})
		},
		"send that the server refuses": func(_ *memsqstest.Queue, call request, handle string) {
			call("SendMessage&DelaySeconds=901&MessageBody=" + handle)
		},
		"change that the server refuses": func(_ *memsqstest.Queue, call request, handle string) {
			call("ChangeMessageVisibility&ReceiptHandle=" + handle)
		},
		"refused Publish": func(_ *memsqstest.Queue, call request, handle string) {
			call("Publish" + newsTopic + "&Message=" + handle)
		},
		"refused PublishBatch": func(_ *memsqstest.Queue, call request, handle string) {
			const entry = "&PublishBatchRequestEntries.member.1."
			call("PublishBatch" + newsTopic + entry + "Id=a" + entry + "Message=" + handle)
		},
	} {
		t.Run(name, func(t *testing.T) {
			test := &recorder{TB: t}
			defer test.cleanUp()
			q, call := onEndpoint(test)
			var handles []string
			for range 30 {
				q.Put("a")
				m, err := q.Receive(t.Context(), memsqs.ReceiveInput{VisibilityTimeout: new(time.Hour)})
				require.NoError(t, err)
				handles = append(handles, m[0].ReceiptHandle)
			}
			for _, handle := range slices.Repeat(handles, 20) {
				fruitless(q, call, handle)
			}
			q.CheckWarnings()
			require.False(t, test.failed, test.output.String())

			untilWarning(t, q, test, func() { fruitless(q, call, handles[0]) })
			require.Contains(t, test.output.String(), floodWarning)
		})
	}
}

func TestFloodCountsEachQueueSeparately(t *testing.T) {
	for name, action := range map[string]string{
		"missing queue":  "GetQueueUrl&QueueName=missing-",
		"refused create": "CreateQueue&Attribute.1.Name=DelaySeconds&Attribute.1.Value=901&QueueName=new-",
	} {
		t.Run(name, func(t *testing.T) {
			test := &recorder{TB: t}
			defer test.cleanUp()
			e := memsqstest.Serve(test, memsqstest.ServeOptions{LikeContainer: true})
			q := e.NewQueue(memsqs.Config{})
			call := requestsTo(t, &http.Client{Transport: e.Server}, e.URL)
			for i := range 1000 {
				require.Contains(t, call(action+strconv.Itoa(i)), "<Error>")
			}
			q.CheckWarnings()
			require.False(t, test.failed, test.output.String())

			untilWarning(t, q, test, func() { call(action + "again") })
			require.Contains(t, test.output.String(), floodWarning)
		})
	}
}

func TestFloodCountsTheRetriesOfEachMessageSeparately(t *testing.T) {
	test := &recorder{TB: t}
	defer test.cleanUp()
	q, _ := onEndpoint(test)
	q.Put(slices.Repeat([]string{"a"}, 30)...)
	retry := func() {
		m, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
		require.NoError(t, err)
		require.NoError(t, q.ChangeVisibility(t.Context(), m[0].ReceiptHandle, 0))
	}
	for range 30 * 50 {
		retry()
	}
	q.CheckWarnings()
	require.False(t, test.failed, test.output.String())

	require.NoError(t, q.Purge(t.Context()))
	q.Put("poison")
	untilWarning(t, q, test, retry)
	require.Contains(t, test.output.String(), "come back again and again")
}

func TestFloodIsNoWarningWithoutAnEndpoint(t *testing.T) {
	q := memsqstest.Watch(t, memsqstest.NewQueue(t, memsqs.Config{}))
	for range 1000 {
		require.Error(t, q.Delete(t.Context(), "bad"))
	}
	q.CheckWarnings()
}
