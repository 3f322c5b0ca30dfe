package memsqstest_test

import (
	"context"
	"crypto/rand"
	"encoding/xml"
	"fmt"
	"io"
	"net"
	"net/http"
	neturl "net/url"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

// startEndpoint returns an endpoint as TestMain has it, and a function that sends it a request.
func startEndpoint(t *testing.T, opts memsqstest.ServeOptions) (*memsqstest.Endpoint, func(query string) string) {
	e, err := memsqstest.Start(opts)
	require.NoError(t, err)
	t.Cleanup(e.Close)
	return e, func(query string) string { return get(t.Context(), http.DefaultClient, e.URL+"?Action="+query) }
}

func TestStartAndClose(t *testing.T) {
	_, err := memsqstest.Start(memsqstest.ServeOptions{HandlerTime: -1})
	require.ErrorContains(t, err, "HandlerTime")

	t.Setenv("AWS_PROFILE", "before")
	t.Setenv("AWS_ENDPOINT_URL", "")
	os.Unsetenv("AWS_ENDPOINT_URL")
	client := http.DefaultClient
	e, _ := startEndpoint(t, memsqstest.ServeOptions{})
	require.Equal(t, e.URL, os.ExpandEnv("$AWS_ENDPOINT_URL$AWS_PROFILE"))
	require.Panics(t, func() { e.NewQueue(memsqs.Config{Name: "no such name"}) })
	e.Close()
	_, isSet := os.LookupEnv("AWS_ENDPOINT_URL")
	require.False(t, isSet)
	require.Equal(t, "before", os.Getenv("AWS_PROFILE"))
	require.Same(t, client, http.DefaultClient)
}

func TestReset(t *testing.T) {
	e, call := startEndpoint(t, memsqstest.ServeOptions{})
	for _, body := range []string{"first", "second"} {
		output := failure(t, func(t testing.TB) {
			e.Reset(t)
			require.NotContains(t, call("ListQueues"), "orders")
			require.NotContains(t, call("ListTopics"), "orders")
			call("CreateTopic&Name=orders")
			call("CreateQueue&QueueName=orders")
			call("SendMessage&QueueUrl=orders&MessageBody=" + body)
			q := e.Queue("orders")
			require.Equal(t, []string{"CreateQueue", "SendMessage"}, operationsOf(q.Calls()))
			e.Server.Fail(-1, "", memsqstest.Code("ServiceUnavailable"))
			q.WaitEmpty(0)
		})
		require.Contains(t, output, "still has 1 messages")
		require.Regexp(t, `^[^"]*"`+body+`"[^"]*$`, output, "the log has only the messages of this test")
	}
}

// A sibling is a test that runs at the same time as another.
type sibling struct{ testing.TB }

func (s sibling) Name() string { return s.TB.Name() + "2" }

func TestResetRefusesParallelTests(t *testing.T) {
	e, _ := startEndpoint(t, memsqstest.ServeOptions{})
	e.Reset(t)
	t.Run("subtest", func(t *testing.T) { e.Reset(t) })
	e.NewQueue(memsqs.Config{})
	require.Contains(t, failure(t, func(t testing.TB) { e.Reset(sibling{t}) }), "remove t.Parallel")
	require.NotNil(t, e.Server.Queue("queue"))
}

func TestTestsShareAQueueOfTestMain(t *testing.T) {
	e, call := startEndpoint(t, memsqstest.ServeOptions{LikeContainer: true})
	e.NewQueue(memsqs.Config{Name: "orders"})
	for range 2 {
		t.Run("", func(t *testing.T) {
			q := memsqstest.Watch(t, e.Server.Queue("orders"))
			require.NotContains(t, call("PurgeQueue&QueueUrl=orders"), "Error")
			q.Fail(-1, "", memsqstest.Code("RequestThrottled"))
			require.Contains(t, call("SendMessage&QueueUrl=orders&MessageBody=a"), "RequestThrottled")
			require.Equal(t, []string{"PurgeQueue", "SendMessage"}, operationsOf(q.Calls()))
		})
	}
	require.Len(t, e.Server.Queue("orders").Config().Journals, 1, "the logs of the tests have ended")
}

func TestLikeContainer(t *testing.T) {
	e, call := startEndpoint(t, memsqstest.ServeOptions{LikeContainer: true, HandlerTime: time.Millisecond})
	e.Reset(t)
	for _, query := range []string{"CreateQueue&QueueName=q", "PurgeQueue", "PurgeQueue", "DeleteQueue", "CreateQueue&QueueName=q"} {
		require.NotContains(t, call(query+"&QueueUrl=q"), "Error", query)
	}
	q := e.Queue("q")
	q.Put("a")
	m := memsqstest.Take[memsqs.Message](q)
	for range 10 {
		require.NotContains(t, call("ReceiveMessage&QueueUrl=q"), "Body")
		time.Sleep(10 * time.Millisecond)
	}
	time.AfterFunc(10*time.Millisecond, func() { q.Delete(t.Context(), m.ReceiptHandle) })
	q.WaitEmpty(time.Minute)
}

func TestLogShowsEachSkip(t *testing.T) {
	output := failure(t, func(t testing.TB) {
		e := memsqstest.Serve(t, memsqstest.ServeOptions{HandlerTime: 20 * time.Millisecond})
		q := e.NewQueue(memsqs.Config{VisibilityTimeout: new(time.Hour)})
		q.Put("a")
		for q.Count("a", memsqs.EventReceived) < 3 {
			get(t.Context(), http.DefaultClient, e.QueueURL("queue")+"?Action=ReceiveMessage&WaitTimeSeconds=20")
		}
		t.Error("the message has come back")
	})
	require.Regexp(t, `(?s)the clock skips 59m.*timed out.*the clock skips 59m.*timed out.*set ServeOptions.LikeContainer`, output)
}

// consume deletes the messages of a queue, except those with the body "poison", until ctx is done.
func consume(ctx context.Context, url string) {
	for ctx.Err() == nil {
		var m struct {
			Body   string `xml:"ReceiveMessageResult>Message>Body"`
			Handle string `xml:"ReceiveMessageResult>Message>ReceiptHandle"`
		}
		answer := get(ctx, new(http.Client), url+"?Action=ReceiveMessage&WaitTimeSeconds=20")
		if xml.Unmarshal([]byte(answer), &m) != nil || m.Body == "" {
			time.Sleep(10 * time.Millisecond)
		} else if m.Body != "poison" {
			get(ctx, new(http.Client), url+"?Action=DeleteMessage&ReceiptHandle="+neturl.QueryEscape(m.Handle))
		}
	}
}

// tableTest runs a table test twice on one endpoint, as -count 2 does. Its first subtest fails, and
// leaves a message and a failure behind. Only that subtest may fail, and only it may print a log.
func tableTest(t *testing.T, queueName func(*testing.T, *memsqstest.Endpoint) string) {
	output := inProcess(t, false, func() {
		endpoint, _ := startEndpoint(t, memsqstest.ServeOptions{LikeContainer: true})
		for _, round := range []string{"first", "second"} {
			t.Run(round, func(t *testing.T) {
				for _, body := range []string{"poison", "order-1", "order-2"} {
					t.Run(body, func(t *testing.T) {
						name := queueName(t, endpoint)
						q := memsqstest.Watch(t, endpoint.NewQueue(memsqs.Config{Name: name}))
						go consume(t.Context(), endpoint.QueueURL(name))
						q.Put(body)
						q.Wait(time.Minute, body, memsqs.EventReceived)
						if body == "poison" {
							q.Fail(-1, "", memsqstest.Code("ServiceUnavailable"))
							q.WaitEmpty(time.Millisecond)
						}
						q.WaitEmpty(time.Minute)
						require.Len(t, q.Calls("DeleteMessage"), 1)
						fmt.Println("passed:", t.Name())
					})
				}
			})
		}
	})
	var failed []string
	for _, match := range regexp.MustCompile(`--- FAIL: \w+/(\S+/\S+)`).FindAllStringSubmatch(output, -1) {
		failed = append(failed, match[1])
	}
	require.Equal(t, []string{"first/poison", "second/poison"}, failed, output)
	require.Equal(t, 4, strings.Count(output, "passed:"), output)
	require.Equal(t, 2, strings.Count(output, "what happened"), output)
	require.Equal(t, 2, strings.Count(output, "still has 1 messages"), output)
	require.NotRegexp(t, `"order-\d"|panic|parent test|DATA RACE`, output)
}

func TestTableWithOwnNames(t *testing.T) {
	tableTest(t, func(*testing.T, *memsqstest.Endpoint) string { return "orders-" + rand.Text() })
}

func TestParallelTableWithOwnNames(t *testing.T) {
	tableTest(t, func(t *testing.T, _ *memsqstest.Endpoint) string {
		t.Parallel()
		return "orders-" + rand.Text()
	})
}

func TestTableWithAFixedName(t *testing.T) {
	tableTest(t, func(t *testing.T, e *memsqstest.Endpoint) string {
		e.Reset(t)
		return "orders"
	})
}

// The server needs a moment to read a request, so the test allows a few late ones on a busy machine.
func TestResetKeepsTheLastPollFromTheNextQueue(t *testing.T) {
	e, _ := startEndpoint(t, memsqstest.ServeOptions{LikeContainer: true})
	const rounds = 20
	taken := 0
	for range rounds {
		e.Reset(t)
		receive(t, e.NewQueue(memsqs.Config{}))
		conn, err := net.Dial("tcp", strings.TrimPrefix(e.URL, "http://"))
		require.NoError(t, err)
		fmt.Fprint(conn, "GET /queue?Action=ReceiveMessage HTTP/1.0\r\n\r\n")
		e.Reset(t)
		e.NewQueue(memsqs.Config{}).Put("of the next test")
		answer, err := io.ReadAll(conn)
		require.NoError(t, err)
		require.NoError(t, conn.Close())
		taken += strings.Count(string(answer), "of the next test")
	}
	require.Less(t, taken, rounds/2)
}

// resetPause is how long Reset lets the server read late polls.
const resetPause = 5 * time.Millisecond

// A slow machine can only make Reset take longer. That could hide a missing pause, so the test has
// several rounds.
func TestResetPausesEvenIfNoPollHasArrived(t *testing.T) {
	e, _ := startEndpoint(t, memsqstest.ServeOptions{LikeContainer: true})
	for range 10 {
		e.NewQueue(memsqs.Config{})
		start := time.Now()
		e.Reset(t)
		require.GreaterOrEqual(t, time.Since(start), resetPause)
	}
}

func TestResetInABubblePausesOnlyAfterAReceive(t *testing.T) {
	e, _ := startEndpoint(t, memsqstest.ServeOptions{LikeContainer: true})
	requirePause := func(want time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			e.Reset(t)
			require.Equal(t, want, time.Since(start))
		})
	}
	e.NewQueue(memsqs.Config{}).Put("a")
	requirePause(0)
	receive(t, e.NewQueue(memsqs.Config{}))
	requirePause(resetPause)
}

func TestNameInUse(t *testing.T) {
	e, _ := startEndpoint(t, memsqstest.ServeOptions{})
	output := failure(t, func(t testing.TB) {
		e.Reset(t)
		e.NewQueue(memsqs.Config{Name: "orders"})
		e.NewQueue(memsqs.Config{Name: "orders"})
	})
	require.Contains(t, output, `"orders"; append rand.Text() to the name, or call Endpoint.Reset`)
}

func TestLogShowsTheResetOfAnotherTest(t *testing.T) {
	e, _ := startEndpoint(t, memsqstest.ServeOptions{})
	output := failure(t, func(tb testing.TB) {
		memsqstest.Watch(tb, e.NewQueue(memsqs.Config{}))
		t.Run("other", func(t *testing.T) { e.Reset(t) })
		tb.Error("wrong")
	})
	require.Contains(t, output, t.Name()+"/other calls Endpoint.Reset, which removes the queue")
}

// Package testing panics if a test logs after its end.
func TestCloseLeavesTheQueueOfAnEndedTestAlone(t *testing.T) {
	e, _ := startEndpoint(t, memsqstest.ServeOptions{})
	var ended *recorder
	output := failure(t, func(t testing.TB) {
		ended = t.(*recorder)
		q := memsqstest.NewQueue(t, memsqs.Config{})
		require.NoError(t, e.Server.Add(q))
		t.Error("wrong")
	})
	memsqstest.Watch(t, e.Server.Queue("queue")).Put("of a later test")
	e.Close()
	require.Equal(t, output, ended.output.String())
}

func TestEndpointPrintsWhatAWatchHasMissed(t *testing.T) {
	output := failure(t, func(t testing.TB) {
		q := memsqstest.Serve(t, memsqstest.ServeOptions{}).NewQueue(memsqs.Config{})
		q.Put("before Watch")
		memsqstest.Watch(t, q)
		t.Error("wrong")
	})
	require.Contains(t, output, "before Watch")
}

func TestWatchedQueueCanBeADeadLetterQueue(t *testing.T) {
	e, call := startEndpoint(t, memsqstest.ServeOptions{LikeContainer: true})
	dead := memsqstest.Watch(t, e.NewQueue(memsqs.Config{Name: "dead"}))
	q := memsqstest.Watch(t, e.NewQueue(memsqs.Config{DeadLetterQueue: dead, MaxReceiveCount: 1}))
	q.PutMessage(memsqs.Message{Body: "poison", ReceiveCount: 2})
	call("ReceiveMessage&QueueUrl=queue")
	require.Contains(t, call("ReceiveMessage&QueueUrl=dead"), "poison")
	require.Equal(t, 1, dead.Count("poison", memsqs.EventArrived))
}
