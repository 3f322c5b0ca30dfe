package memsqstest_test

import (
	"context"
	"io"
	"net/http"
	"strconv"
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

// get makes a call in the Query protocol, and returns the answer or the error.
func get(ctx context.Context, client *http.Client, url string) string {
	r, err := http.NewRequestWithContext(ctx, "GET", url, nil)
	if err != nil {
		return err.Error()
	}
	resp, err := client.Do(r)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return string(body)
}

func TestBusyLoops(t *testing.T) {
	outage := func(q *memsqstest.Queue) { q.Fail(-1, "", memsqstest.Code("ServiceUnavailable")) }
	for name, tt := range map[string]struct {
		calls, warning string
		setUp          func(*memsqstest.Queue)
	}{
		"outage":       {"queue?Action=ReceiveMessage", "ServiceUnavailable", outage},
		"sends":        {"queue?Action=SendMessage&MessageBody=a", "ServiceUnavailable", outage},
		"wrong name":   {"other?Action=ReceiveMessage", "NonExistentQueue", nil},
		"invalid call": {"queue?Action=ReceiveMessage&WaitTimeSeconds=30", "WaitTimeSeconds", nil},
		"wrong handle": {"queue?Action=DeleteMessage&ReceiptHandle=a", "receipt handle is invalid", nil},
		"short polls":  {"queue?Action=ReceiveMessage", "no wait time", nil},
		"counting":     {"queue?Action=GetQueueAttributes", "the same answer again", nil},
		"no topic":     {"?Action=Publish&Message=a&TopicArn=arn:aws:sns:us-east-1:000000000000:a", "NotFound", nil},
		"two calls":    {"?Action=GetQueueUrl&QueueName=queue queue?Action=ReceiveMessage", "ServiceUnavailable", outage},
		"same message": {"queue?Action=ReceiveMessage&VisibilityTimeout=0", "come back again", func(q *memsqstest.Queue) { q.Put("a") }},
		"latency": {"queue?Action=ReceiveMessage", "ServiceUnavailable", func(q *memsqstest.Queue) {
			q.Fail(-1, "", memsqstest.Slow(5*time.Millisecond))
			outage(q)
		}},
	} {
		if testing.Short() && name != "two calls" && name != "wrong name" {
			continue
		}
		t.Run(name, inBubble(func(t *testing.T) {
			var turns atomic.Int64
			output := failure(t, func(t testing.TB) {
				q := memsqstest.NewQueue(t, memsqs.Config{})
				if tt.setUp != nil {
					tt.setUp(q)
				}
				client := memsqstest.HTTPClient(t, q)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				for range 3 {
					go func() {
						for ctx.Err() == nil && turns.Add(1) < 3000 {
							for call := range strings.FieldsSeq(tt.calls) {
								get(ctx, client, "http://localhost/"+call)
							}
						}
					}()
				}
				time.Sleep(time.Hour)
				q.CheckWarnings()
			})
			require.Less(t, turns.Load(), int64(3000))
			warning, _, _ := strings.Cut(output, "\n")
			require.Contains(t, warning, tt.warning)
		}))
	}
}

func TestLoopThatSendsNewBodiesIsSlowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		output := failure(t, func(t testing.TB) {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			q.Fail(-1, "SendMessage", memsqstest.Code("ServiceUnavailable"))
			client, start := memsqstest.HTTPClient(t, q), time.Now()
			for i := 0; i < 3000 && time.Since(start) == 0; i++ {
				get(t.Context(), client, "http://localhost/queue?Action=SendMessage&MessageBody="+strconv.Itoa(i))
			}
			q.CheckWarnings()
		})
		require.Contains(t, output, "calls SendMessage in a loop without a pause")
	})
}

// failNext receives up to ten messages in a long poll, and hides each of them for the backoff.
func failNext(t testing.TB, q *memsqstest.Queue, backoff time.Duration) {
	msgs, err := q.Receive(t.Context(), memsqs.ReceiveInput{MaxMessages: 10, WaitTime: new(20 * time.Second)})
	require.NoError(t, err)
	require.NotEmpty(t, msgs)
	for _, m := range msgs {
		require.NoError(t, q.ChangeVisibility(t.Context(), m.ReceiptHandle, backoff))
	}
}

// Each release has a new receipt handle, so this loop fills the brake's map several times.
func TestLoopOfReleasesIsSlowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const span = 12 * time.Hour // so long that the map also fills while the loop is slowed
		start := time.Now()
		output := failure(t, func(t testing.TB) {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			q.Put("poison")
			for i := 0; i < 22_000 && time.Since(start) < span; i++ {
				failNext(t, q, 0)
			}
			q.CheckWarnings()
		})
		require.GreaterOrEqual(t, time.Since(start), span)
		require.Contains(t, output, "calls ReceiveMessage in a loop without a pause")
	})
}

func TestManyRetriesWithABackoffAreNotSlowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const attempts = 22_000
		start := time.Now()
		q := memsqstest.NewQueue(t, memsqs.Config{})
		q.Put("poison")
		for range attempts {
			failNext(t, q, time.Second)
		}
		require.Equal(t, (attempts-1)*time.Second, time.Since(start))
		q.CheckWarnings()
	})
}

// The first round fills the brake's map, but has too few receives for a busy loop. The receives
// after the backoff must not add to that count.
func TestBackoffOfALargeBacklogIsNotSlowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const messages = 19_000
		const backoff = 5 * time.Second
		q := memsqstest.NewQueue(t, memsqs.Config{})
		for range messages {
			q.PutMessage(memsqs.Message{Body: "old", ReceiveCount: 21})
		}
		start := time.Now()
		for range messages + 2_000 {
			msgs, err := q.Receive(t.Context(), memsqs.ReceiveInput{WaitTime: new(20 * time.Second)})
			require.NoError(t, err)
			require.NoError(t, q.ChangeVisibility(t.Context(), msgs[0].ReceiptHandle, backoff))
		}
		require.Equal(t, backoff, time.Since(start))
		q.CheckWarnings()
	})
}

func TestSlowedLoopIsNotLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{VisibilityTimeout: new(12 * time.Hour)})
		client := memsqstest.HTTPClient(t)
		go func() {
			for t.Context().Err() == nil {
				get(t.Context(), client, "http://localhost/queue?Action=ReceiveMessage")
			}
		}()
		q.Put("after the queue is there")
		time.Sleep(time.Hour)
		require.NoError(t, client.Transport.(*sqshttp.Server).Add(q))
		q.Wait(time.Nanosecond, "after the queue is there", memsqs.EventReceived)

		time.Sleep(time.Hour)
		q.Put("after empty receives")
		q.Wait(time.Nanosecond, "after empty receives", memsqs.EventReceived)

		repair := q.Fail(-1, "", memsqstest.Code("ServiceUnavailable"))
		time.Sleep(time.Hour)
		q.Put("after an outage")
		repair()
		q.Wait(time.Nanosecond, "after an outage", memsqs.EventReceived)
	})
}

func TestCarefulProgramsAreNotSlowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		client, start := memsqstest.HTTPClient(t, q), time.Now()
		for range 2100 { // asks for the URL before each send
			get(t.Context(), client, "http://localhost/?Action=GetQueueUrl&QueueName=queue")
			get(t.Context(), client, "http://localhost/queue?Action=SendMessage&MessageBody=a")
		}
		q.Fail(-1, "", memsqstest.Code("ServiceUnavailable"))
		var pollers sync.WaitGroup
		for range 100 {
			pollers.Go(func() {
				for range 30 {
					get(t.Context(), client, "http://localhost/queue?Action=ReceiveMessage")
					time.Sleep(time.Microsecond)
				}
			})
		}
		pollers.Wait()
		require.Equal(t, 30*time.Microsecond, time.Since(start))
		q.CheckWarnings()
	})
}
