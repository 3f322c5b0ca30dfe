package memsqstest_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/sqshttp"
)

// leaveAfter returns a context that is done after d.
func leaveAfter(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func TestNoAnswer(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		q.Fail(2, "SendMessage", memsqstest.NoAnswer)
		start := time.Now()
		_, err := q.Send(leaveAfter(t, time.Hour), memsqs.SendInput{Body: "a"})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		_, err = q.SendBatch(leaveAfter(t, time.Hour), []memsqs.SendInput{{Body: "a"}, {Body: "b"}})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, 2*time.Hour, time.Since(start))
		require.Zero(t, q.Stats().Messages)

		_, err = q.Send(t.Context(), memsqs.SendInput{Body: "a"})
		require.NoError(t, err)
	})
}

func TestAbandonedPoll(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{WaitTime: 20 * time.Second})
		leave := func() {
			start := time.Now()
			_, err := q.Receive(leaveAfter(t, time.Second), memsqs.ReceiveInput{})
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.Equal(t, time.Second, time.Since(start))
		}
		q.Fail(2, "", memsqstest.AbandonedPoll)

		q.Fail(1, "ReceiveMessage", memsqstest.Code("OverLimit"))
		_, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
		require.ErrorIs(t, err, memsqstest.Code("OverLimit"), "later rules still apply")
		msgs, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
		require.NoError(t, err, "a client that stays gets its answer, and does not count")
		require.Empty(t, msgs)

		leave()
		require.Equal(t, 1, q.Stats().Waiting)
		time.Sleep(20 * time.Second)
		require.Zero(t, q.Stats().Waiting, "the poll ends with its wait time")

		leave()
		q.Put("taken")
		require.Equal(t, 1, q.Stats().InFlight)

		leave()
		q.Put("left")
		require.Equal(t, 1, q.Stats().Visible)
	})
}

func TestPollThatIsNotChosenEndsWithItsClient(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{WaitTime: 20 * time.Second})
		q.FailRandomly(1, 0, "", memsqstest.AbandonedPoll)
		_, err := q.Receive(leaveAfter(t, time.Second), memsqs.ReceiveInput{})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Zero(t, q.Stats().Waiting)
	})
}

func TestFailReachesEveryOperationByName(t *testing.T) {
	const arn = "arn:aws:sqs:us-east-1:000000000000:queue"
	for operation := range strings.FieldsSeq(`AddPermission CancelMessageMoveTask CreateQueue DeleteQueue GetQueueAttributes GetQueueUrl
		ListDeadLetterSourceQueues ListMessageMoveTasks ListQueueTags ListQueues RemovePermission SetQueueAttributes
		StartMessageMoveTask TagQueue UntagQueue CreateTopic ListTopics`) {
		q, other := memsqstest.NewQueue(t, memsqs.Config{}), memsqstest.NewQueue(t, memsqs.Config{Name: "other"})
		client := memsqstest.HTTPClient(t, q, other)
		url := "http://localhost?QueueUrl=queue&QueueName=queue&Name=topic&SourceArn=" + arn + "&Action=" + operation
		q.Fail(-1, "", memsqstest.Code("Unnamed"))
		q.Fail(1, operation, memsqstest.Code("Named"))
		if operation == "GetQueueUrl" {
			require.NotContains(t, get(t.Context(), client, strings.ReplaceAll(url, "=queue", "=other")), "Named")
		}
		require.Contains(t, get(t.Context(), client, url), "Named", operation)
		require.NotRegexp(t, "Named|Unnamed", get(t.Context(), client, url), operation)
	}
}

func TestFailReachesAQueueThatTheProgramHasCreated(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		server := sqshttp.NewServer(sqshttp.Options{})
		call := func(query string) string {
			return get(leaveAfter(t, time.Second), &http.Client{Transport: server}, "http://localhost?QueueUrl=q&Action="+query)
		}
		call("CreateQueue&QueueName=q")
		q := memsqstest.Watch(t, server.Queue("q"))
		q.Fail(1, "PurgeQueue", memsqstest.Code("AccessDenied"))
		require.Contains(t, call("PurgeQueue"), "AccessDenied")

		q.Fail(1, "", memsqstest.AbandonedPoll)
		call("ReceiveMessage&WaitTimeSeconds=20")
		q.Put("taken")
		require.Equal(t, 1, q.Stats().InFlight)

		q.Fail(1, "", memsqstest.Duplicate)
		q.Put("twice")
		require.Contains(t, call("ReceiveMessage"), "twice")
		require.Contains(t, call("ReceiveMessage"), "twice")
		q.CheckWarnings()
	})
}

func TestPurgeWithoutAnswerBlocksNoOtherCall(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		client := memsqstest.HTTPClient(t, q)
		q.Fail(1, "PurgeQueue", memsqstest.NoAnswer)
		go get(t.Context(), client, "http://localhost?Action=PurgeQueue&QueueUrl=queue")
		time.Sleep(time.Second)
		require.Contains(t, get(t.Context(), client, "http://localhost?Action=ListQueues"), "/queue")
	})
}

func TestNilFailureLetsCallsPass(t *testing.T) {
	type rule struct {
		n         int
		operation string
		failure   error
	}
	const single, batch = "SendMessage", "SendMessageBatch"
	broken, slow := memsqstest.Code("InternalError"), memsqstest.Slow(time.Second)

	// Each word of want is a call, and each letter an entry: passes, fails, or is slow.
	for name, tt := range map[string]struct {
		rules []rule
		want  string
	}{
		"third call":          {[]rule{{2, single, nil}, {1, single, broken}}, "p p f p"},
		"in turns":            {[]rule{{1, single, broken}, {1, single, nil}, {1, single, broken}}, "f p f p"},
		"second entry":        {[]rule{{1, single, nil}, {1, single, broken}}, "pfp p"},
		"across batches":      {[]rule{{3, single, nil}, {1, single, broken}}, "pp pf"},
		"second batch":        {[]rule{{1, batch, nil}, {1, batch, broken}}, "pp p ff pp"},
		"any operation":       {[]rule{{1, "", nil}, {1, "", broken}}, "pp ff pp"},
		"earlier entry fails": {[]rule{{1, single, broken}, {1, batch, nil}, {1, single, broken}}, "fp fp"},
		"other operation":     {[]rule{{1, "DeleteMessage", nil}, {1, single, broken}}, "f p"},
		"later delay":         {[]rule{{1, single, broken}, {1, single, nil}, {1, single, slow}}, "f p s p"},
		"earlier delay":       {[]rule{{1, single, slow}, {1, single, nil}, {1, single, broken}}, "s f p"},
		"none":                {[]rule{{0, single, nil}, {1, single, broken}}, "f p"},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			for _, r := range tt.rules {
				q.Fail(r.n, r.operation, r.failure)
			}
			var got []string
			for call := range strings.FieldsSeq(tt.want) {
				got = append(got, sendEntries(t, q, len(call)))
			}
			require.Equal(t, tt.want, strings.Join(got, " "))
			q.CheckWarnings()
		}))
	}
}

// sendEntries sends one message or a batch. It returns a letter for each message: p if it passes, f
// if it fails, and s if it is slow.
func sendEntries(t *testing.T, q *memsqstest.Queue, n int) string {
	in := memsqs.SendInput{Body: "a"}
	start := time.Now()
	results := make([]memsqs.SendResult, n)
	if n == 1 {
		results[0], _ = q.Send(t.Context(), in)
	} else {
		sent, _ := q.SendBatch(t.Context(), slices.Repeat([]memsqs.SendInput{in}, n))
		copy(results, sent)
	}
	letters := ""
	for _, r := range results {
		switch {
		case r.MessageID == "":
			letters += "f"
		case time.Since(start) > 0:
			letters += "s"
		default:
			letters += "p"
		}
	}
	return letters
}

func TestNilFailureLetsPollsPass(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{WaitTime: 20 * time.Second})
		q.Fail(1, "ReceiveMessage", nil)
		q.Fail(1, "ReceiveMessage", memsqstest.AbandonedPoll)
		for abandoned := range 2 {
			q.Receive(leaveAfter(t, time.Second), memsqs.ReceiveInput{})
			require.Equal(t, abandoned, q.Stats().Waiting)
		}
	})
}

func TestNilFailureLetsRequestsPass(t *testing.T) {
	const topic = "&TopicArn=arn:aws:sns:us-east-1:000000000000:news"
	for _, action := range []string{"SendMessage&MessageBody=a", "GetQueueAttributes", "PurgeQueue", "Publish&Message=a" + topic} {
		operation, _, _ := strings.Cut(action, "&")
		e, call := startEndpoint(t, memsqstest.ServeOptions{LikeContainer: true})
		call("CreateTopic&Name=news")
		q := memsqstest.Watch(t, e.NewQueue(memsqs.Config{}))
		for _, fail := range []func(int, string, error) func(){q.Fail, e.Server.Fail} {
			fail(1, operation, nil)
			fail(1, operation, memsqstest.Code("Second"))
			require.NotContains(t, call(action+"&QueueUrl=queue"), "Error", operation)
			require.Contains(t, call(action+"&QueueUrl=queue"), "Second", operation)

			stop := fail(-1, operation, nil)
			fail(1, operation, memsqstest.Code("Later"))
			require.NotContains(t, call(action+"&QueueUrl=queue"), "Error", operation)
			require.NotContains(t, call(action+"&QueueUrl=queue"), "Error", operation)
			stop()
			require.Contains(t, call(action+"&QueueUrl=queue"), "Later", operation)
		}
	}
}

func TestFailRandomlyNeedsAFailure(t *testing.T) {
	output := failure(t, func(t testing.TB) { memsqstest.NewQueue(t, memsqs.Config{}).FailRandomly(1, 0.5, "", nil) })
	require.Contains(t, output, "there is no failure")
	require.Panics(t, func() { sqshttp.NewServer(sqshttp.Options{}).FailRandomly(1, 0.5, "", nil) })
}

func TestFailTakesAnyError(t *testing.T) {
	q := memsqstest.NewQueue(t, memsqs.Config{})
	q.Fail(1, "SendMessage", io.ErrClosedPipe)
	_, err := memsqstest.HTTPClient(t, q).Get("http://localhost/queue?Action=SendMessage&MessageBody=a")
	require.ErrorIs(t, err, io.ErrClosedPipe)
}

func TestIncompleteErrorInAnEntryStillMatches(t *testing.T) {
	q := memsqstest.NewQueue(t, memsqs.Config{})
	failure := &net.OpError{Op: "dial"} // its Error method panics
	q.Fail(1, "SendMessage", failure)
	_, err := q.SendBatch(t.Context(), []memsqs.SendInput{{Body: "a"}, {Body: "b"}})
	var batch *memsqs.BatchError
	require.ErrorAs(t, err, &batch)
	require.ErrorIs(t, batch.Failed[0], failure)
	var got *net.OpError
	require.ErrorAs(t, batch.Failed[0], &got)
	require.Same(t, failure, got)
}
