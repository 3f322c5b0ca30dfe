package memsqstest_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/sqshttp"
)

// startWorkers starts n workers, and returns when they all poll. The result lists the bodies that
// they have got so far, and "error" for each failed receive.
func startWorkers(t *testing.T, q memsqs.AnyQueue, n int) (deliveries func() []string) {
	var mu sync.Mutex
	var got []string
	ctx := t.Context()
	for range n {
		go func() {
			for ctx.Err() == nil {
				msgs, err := q.Receive(ctx, memsqs.ReceiveInput{WaitTime: new(20 * time.Second)})
				mu.Lock()
				got = append(got, bodies(msgs)...)
				if err != nil {
					got = append(got, "error")
				}
				mu.Unlock()
				for _, m := range msgs {
					q.Delete(ctx, m.ReceiptHandle)
				}
			}
		}()
	}
	synctest.Wait()
	return func() []string {
		synctest.Wait()
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(got)
	}
}

func TestDuplicateAndReorderWorkInAnyOrder(t *testing.T) {
	for failure, want := range map[error][]string{memsqstest.Duplicate: {"a", "a", "b"}, memsqstest.Reorder: {"b", "a"}} {
		for _, steps := range [][]string{
			{"put", "fail", "start"}, {"fail", "start", "put"}, {"start", "fail", "put"},
			{"fail", "start", "idle", "put"}, {"start", "fail", "idle", "put"},
		} {
			t.Run(fmt.Sprint(failure, steps), inBubble(func(t *testing.T) {
				q := memsqstest.NewQueue(t, memsqs.Config{})
				var deliveries func() []string
				for _, step := range steps {
					switch step {
					case "put":
						q.Put("a", "b")
					case "fail":
						q.Fail(1, "ReceiveMessage", failure)
					case "start":
						deliveries = startWorkers(t, q, 1)
					case "idle":
						time.Sleep(time.Minute)
					}
				}
				require.Equal(t, want, deliveries())
				q.CheckWarnings()
			}))
		}
	}
}

func TestManyWorkersGetExactlyTheDuplicatesOfTheTest(t *testing.T) {
	for n, want := range map[int]int{1: 6, 3: 8, 9: 10, -1: 10} {
		t.Run(fmt.Sprint(n), inBubble(func(t *testing.T) {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			deliveries := startWorkers(t, q, 8)
			q.Fail(n, "ReceiveMessage", memsqstest.Duplicate)
			q.Put("a", "b", "c", "d", "e")
			require.Len(t, deliveries(), want)
			time.Sleep(time.Minute)
			q.CheckWarnings()
		}))
	}
}

func TestReorderWaitsForTwoMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		deliveries := startWorkers(t, q, 1)
		q.Fail(1, "ReceiveMessage", memsqstest.Reorder)
		q.Put("alone")
		require.Equal(t, []string{"alone"}, deliveries())
		q.CheckWarnings()
		q.Put("a", "b")
		require.Equal(t, []string{"alone", "b", "a"}, deliveries())
	})
}

func TestReorderDoesNotWaitForAPutThatNeedsRoom(t *testing.T) {
	for room, want := range map[int]string{1: "abcdefghijkl", 2: "badcfehgjilk"} {
		t.Run(fmt.Sprint(room), inBubble(func(t *testing.T) {
			q := memsqstest.NewQueue(t, memsqs.Config{Limit: &memsqs.Limit{MaxMessages: room, Wait: true}})
			deliveries := startWorkers(t, q, 1)
			q.Fail(-1, "ReceiveMessage", memsqstest.Reorder)
			start := time.Now()
			q.Put(strings.Split("abcdefghijkl", "")...)
			q.WaitEmpty(time.Hour)
			require.Equal(t, want, strings.Join(deliveries(), ""))
			require.Less(t, time.Since(start), 20*time.Millisecond)
		}))
	}
}

func TestLogShowsOnlyTheRandomFailuresThatHadAnEffect(t *testing.T) {
	for name, tt := range map[string]struct {
		newQueue func(testing.TB, memsqs.Config) *memsqstest.Queue
		failure  error
		bodies   []string
		want     int
	}{
		"no message":        {memsqstest.NewQueue, memsqstest.Duplicate, nil, 0},
		"duplicated":        {memsqstest.NewQueue, memsqstest.Duplicate, []string{"a"}, 1},
		"duplicate in FIFO": {memsqstest.NewFIFOQueue, memsqstest.Duplicate, []string{"a"}, 0},
		"one message":       {memsqstest.NewQueue, memsqstest.Reorder, []string{"a"}, 0},
		"reordered":         {memsqstest.NewQueue, memsqstest.Reorder, []string{"a", "b"}, 1},
		"reorder in FIFO":   {memsqstest.NewFIFOQueue, memsqstest.Reorder, []string{"a", "b"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			output := failure(t, func(t testing.TB) {
				q := tt.newQueue(t, memsqs.Config{})
				q.FailRandomly(1, 0.999, "ReceiveMessage", tt.failure)
				q.Put(tt.bodies...)
				for range 5 {
					receive(t, q)
				}
				t.Error("wrong")
			})
			require.Equal(t, tt.want, strings.Count(output, "ReceiveMessage: "+tt.failure.Error()), output)
		})
	}
}

func TestDuplicateAmongOtherFailures(t *testing.T) {
	denied := memsqstest.Code("AccessDenied")
	type rule struct {
		n       int
		failure error
	}
	for name, tt := range map[string]struct {
		rules []rule
		want  []string
	}{
		"before an error":       {[]rule{{1, memsqstest.Duplicate}, {1, denied}}, []string{"a", "a", "error", "b"}},
		"unused, then an error": {[]rule{{3, memsqstest.Duplicate}, {1, denied}}, []string{"a", "a", "error", "b", "b"}},
		"after an error":        {[]rule{{1, denied}, {1, memsqstest.Duplicate}}, []string{"a", "error", "b", "b"}},
		"after a pass":          {[]rule{{1, nil}, {1, memsqstest.Duplicate}}, []string{"a", "b", "b"}},
		"after a delay":         {[]rule{{-1, memsqstest.Slow(time.Second)}, {1, memsqstest.Duplicate}}, []string{"a", "a", "b"}},
		"after a Reorder":       {[]rule{{1, memsqstest.Reorder}, {1, memsqstest.Duplicate}}, []string{"a", "b", "b"}},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			deliveries := startWorkers(t, q, 1)
			for _, r := range tt.rules {
				q.Fail(r.n, "ReceiveMessage", r.failure)
			}
			for _, body := range []string{"a", "b"} {
				q.Put(body)
				time.Sleep(2 * time.Minute)
			}
			require.Equal(t, tt.want, deliveries())
			q.CheckWarnings()
		}))
	}
}

func TestLostAnswerUsesUpNoDuplicate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		q.Put("a")
		q.Fail(1, "ReceiveMessage", memsqstest.LostAnswer)
		q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
		deliveries := startWorkers(t, q, 1)
		require.Equal(t, []string{"error"}, deliveries())
		time.Sleep(time.Minute)
		require.Equal(t, []string{"error", "a", "a"}, deliveries())
	})
}

func TestStopEndsAnUnusedDuplicate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		stop := q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
		deliveries := startWorkers(t, q, 1)
		stop()
		q.Put("a")
		require.Equal(t, []string{"a"}, deliveries())
		q.CheckWarnings()
	})
}

func TestCheckWarningsNoticesThatNoDuplicateHasOccurred(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		output := failure(t, func(t testing.TB) {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
			receive(t, q)
			q.CheckWarnings()
		})
		require.Contains(t, output, "no Duplicate has occurred")
		require.NotContains(t, output, "ReceiveMessage: Duplicate", "the log must not claim the failure")

		q := memsqstest.NewQueue(t, memsqs.Config{})
		q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
		q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
		q.Put("enough")
		startWorkers(t, q, 1)
		q.CheckWarnings()

		fifo := memsqstest.NewFIFOQueue(t, memsqs.Config{})
		fifo.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
		deliveries := startWorkers(t, fifo, 1)
		fifo.Put("once")
		require.Equal(t, []string{"once"}, deliveries())
		fifo.CheckWarnings()
	})
}

// Each way to inject the failure reaches a request that is already waiting.
func TestDuplicateReachesAWaitingRequest(t *testing.T) {
	type site struct {
		q      *memsqstest.Queue
		server *sqshttp.Server
		client *http.Client
		url    string
	}
	places := map[string]func(*testing.T) site{
		"Watch": func(t *testing.T) site {
			server := sqshttp.NewServer(sqshttp.Options{Control: true})
			s := site{server: server, client: &http.Client{Transport: server}, url: "http://localhost"}
			get(t.Context(), s.client, s.url+"?Action=CreateQueue&QueueName=queue")
			s.q = memsqstest.Watch(t, server.Queue("queue"))
			return s
		},
		"endpoint": func(t *testing.T) site {
			e, _ := startEndpoint(t, memsqstest.ServeOptions{LikeContainer: true})
			return site{memsqstest.Watch(t, e.NewQueue(memsqs.Config{})), e.Server, http.DefaultClient, e.URL}
		},
	}
	onQueue := func(_ context.Context, s site) { s.q.Fail(1, "ReceiveMessage", memsqstest.Duplicate) }
	onServer := func(_ context.Context, s site) { s.server.Fail(1, "ReceiveMessage", memsqstest.Duplicate) }
	byControl := func(ctx context.Context, s site) {
		r, _ := http.NewRequestWithContext(ctx, "POST", s.url+"/_memsqs/fail?error=Duplicate&count=1", nil)
		s.client.Do(r)
	}
	for _, tt := range []struct {
		place, way string
		fail       func(context.Context, site)
	}{
		{"Watch", "queue", onQueue}, {"Watch", "server", onServer}, {"Watch", "control API", byControl},
		{"endpoint", "queue", onQueue}, {"endpoint", "server", onServer},
	} {
		t.Run(tt.place+", "+tt.way, func(t *testing.T) {
			s := places[tt.place](t)
			poll := func(seconds string) string {
				return get(t.Context(), s.client, s.url+"?Action=ReceiveMessage&QueueUrl=queue&WaitTimeSeconds="+seconds)
			}
			waiting := make(chan string, 1)
			go func() { waiting <- poll("20") }()
			require.Eventually(t, func() bool { return s.q.Stats().Waiting == 1 }, time.Minute, time.Millisecond)
			tt.fail(t.Context(), s)
			require.NotContains(t, poll("0"), "<Body>")
			s.q.Put("twice")
			require.Contains(t, <-waiting, "twice")
			require.Contains(t, poll("0"), "twice")
			require.NotContains(t, poll("0"), "twice")
			s.q.CheckWarnings()
		})
	}
}

func TestFIFOQueueSaysThatItIgnoresAFailure(t *testing.T) {
	for _, failure := range []error{memsqstest.Duplicate, memsqstest.Reorder} {
		for name, tt := range map[string]struct {
			newQueue func(testing.TB, memsqs.Config) *memsqstest.Queue
			isRandom bool
			warns    bool
		}{
			"FIFO":     {memsqstest.NewFIFOQueue, false, true},
			"random":   {memsqstest.NewFIFOQueue, true, false},
			"standard": {memsqstest.NewQueue, false, false},
		} {
			t.Run(fmt.Sprint(failure, ", ", name), func(t *testing.T) {
				r := &recorder{TB: t}
				q := tt.newQueue(r, memsqs.Config{})
				var serverLog strings.Builder
				server := sqshttp.NewServer(sqshttp.Options{Logger: slog.New(slog.NewTextHandler(&serverLog, nil))})
				require.NoError(t, server.Add(q))
				if tt.isRandom {
					q.FailRandomly(1, 0.5, "", failure)
					server.FailRandomly(1, 0.5, "", failure)
				} else {
					q.Fail(1, "", failure)
					server.Fail(1, "", failure)
				}
				q.Put("a", "b")
				receive(t, q)
				q.CheckWarnings()
				r.cleanUp()

				require.False(t, r.failed, r.output.String())
				warning := fmt.Sprint("a FIFO queue ignores the failure ", failure)
				require.Equal(t, tt.warns, strings.Contains(r.output.String(), warning))
				require.Equal(t, tt.warns, strings.Contains(serverLog.String(), warning))
			})
		}
	}
}
