package services_test

import (
	"context"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/durable"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/pubsub"
)

func TestMain(m *testing.M) {
	os.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	log.SetOutput(io.Discard)
	m.Run()
}

func TestGuidesHaveThisCode(t *testing.T) {
	read := func(path string) string {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		return strings.ReplaceAll(string(text), "\t", "") // A copy of statements is inside a function.
	}
	files, err := filepath.Glob("guide*_test.go")
	require.NoError(t, err)
	copies := read("rename_test.go")
	for _, file := range files {
		copies += read(file)
	}
	// production_test.go runs this block itself, because it compiles only inside the example.
	copies += strings.ReplaceAll(codeBlock(t, "amazon-sqs.md", "func chooseQueues"), "\t", "")
	for _, guide := range []struct{ page, pattern string }{
		{"services.md", "```go\n((?:func|for _|deadMails).*?)```"},
		{"services.md", "```go\npackage main\n.*?\n\\)\n\n(.*?)\nfunc run"}, // program_test.go runs the rest
		{"amazon-sqs.md", "```go\n((?:func|type) .*?)```"},                  // program_test.go runs the rest
		{"lambda.md", "```go\n(.*?)```"},
		{"monitoring.md", "```go\n((?:func|stats,) .*?)```"}, // program_test.go runs the rest
		{"outbox.md", "```go\n((?:func|const|db,|box,|later|inTime,) .*?)```"},
		{"recipes.md", "```go\n(.*?)```"},
		{"queues.md", "```go\n(func .*?)```"},
		{"repairs.md", "```go\n(.*?)```"},
	} {
		blocks := regexp.MustCompile("(?s)"+guide.pattern).FindAllStringSubmatch(read("../../../docs/"+guide.page), -1)
		require.NotEmpty(t, blocks, guide.page)
		for _, block := range blocks {
			require.True(t, strings.Contains(copies, block[1]), "no file has a copy of this code of %s:\n%s", guide.page, block[1])
		}
	}
}

// inMemory returns the queues of the guide.
func inMemory(t *testing.T) (jobs, dead *memsqs.Queue) {
	jobs, dead, err := openQueues(memsqs.NewQueue)
	require.NoError(t, err)
	return jobs, dead
}

func newQueue(t *testing.T) *memsqs.Queue {
	q, err := memsqs.NewQueue(memsqs.Config{})
	require.NoError(t, err)
	return q
}

func newFIFOQueue(t *testing.T) *memsqs.FIFOQueue {
	q, err := memsqs.NewFIFOQueue(memsqs.Config{})
	require.NoError(t, err)
	return q
}

func TestSameJobsRunOnEachQueue(t *testing.T) {
	endpoint := memsqstest.Serve(t, memsqstest.ServeOptions{})
	remoteDead := endpoint.NewQueue(memsqs.Config{Name: "jobs-dead"})
	remoteJobs := endpoint.NewQueue(memsqs.Config{Name: "jobs", DeadLetterQueue: remoteDead, MaxReceiveCount: 5})
	file := filepath.Join(t.TempDir(), "queues.db")
	for _, where := range []string{"memory", file, endpoint.QueueURL("jobs")} {
		jobs, dead, done, err := chooseQueue(t.Context(), where)
		require.NoError(t, err)
		require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{To: "ann@example.com"}))
		require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{To: "nobody"}))
		require.NoError(t, newConsumer(jobs).Drain(t.Context()))

		letters, err := dead.Receive(t.Context(), memsqs.ReceiveInput{MaxMessages: 10})
		require.NoError(t, err)
		require.Len(t, letters, 1, where)
		assert.Contains(t, letters[0].Body, "nobody")
		require.NoError(t, done())
	}
	assert.FileExists(t, file)
	assert.EqualValues(t, 2, remoteJobs.Stats().Deleted)
}

func TestDeadLettersOnSQSArePrintedAndThenRedriven(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		storedJobs, storedDead := inMemory(t)
		client := awssqstest.ClientOf(t, storedJobs, storedDead)
		jobs := awssqs.NewQueue(client, "jobs")
		dead := awssqs.NewQueue(client, "jobs-dead")
		for range 25 {
			require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{To: "nobody"}))
		}
		require.NoError(t, newConsumer(jobs).Drain(t.Context()))

		var printed strings.Builder
		require.NoError(t, printDeadLetters(t.Context(), &printed, dead))
		assert.Equal(t, 25, strings.Count(printed.String(), "is not an address"))

		time.Sleep(time.Minute)
		_, err := dead.Redrive(t.Context(), jobs, 0)
		require.NoError(t, err)
		assert.Equal(t, 25, storedJobs.Stats().Messages)
	})
}

func TestDrainReturnsNilWhenAJobHasExpired(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		jobs := newQueue(t)
		require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{To: "nobody"}))
		require.NoError(t, newConsumer(jobs).Drain(t.Context()))
		assert.EqualValues(t, 1, jobs.Stats().Expired)
	})
}

func TestDrainAfterRunHandlesTheJobsThatWaitInMemory(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		q := newQueue(t)
		for range 100 {
			require.NoError(t, pubsub.Kind[string]("mail").Send(t.Context(), q, "hello"))
		}
		c := pubsub.Consumer{Queue: q, Handler: func(context.Context, memsqs.Message) error {
			time.Sleep(200 * time.Millisecond)
			return nil
		}}
		ctx, stop := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer stop()
		require.NoError(t, c.Run(ctx))
		require.NotZero(t, q.Stats().Messages)

		ctx, stop = context.WithTimeout(t.Context(), 5*time.Second)
		defer stop()
		require.NoError(t, c.Drain(ctx))
		require.Zero(t, q.Stats().Messages)
	})
}

func TestRedriveEndsAlthoughTheJobsFailAgain(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		jobs, dead := inMemory(t)
		go newConsumer(jobs).Run(t.Context())
		for range 200 {
			require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{To: "nobody"}))
		}
		time.Sleep(time.Minute)
		require.NoError(t, redriveAll(t.Context(), dead))
		time.Sleep(time.Minute)
		assert.EqualValues(t, 200, dead.Stats().Redriven)
		assert.Equal(t, 200, dead.Stats().Messages)
	})
}

func TestOrderedJobIsGivenUpAfterSomeHours(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "queues.db")
		store, err := durable.Open(path, durable.Options{})
		require.NoError(t, err)
		require.NoError(t, sendInOrder(t.Context(), store))
		require.NoError(t, store.Close())

		store, err = durable.Open(path, durable.Options{})
		require.NoError(t, err)
		defer store.Close()
		dead, err := store.FIFOQueue(memsqs.Config{Name: "mails-dead.fifo"})
		require.NoError(t, err)
		mails, err := store.FIFOQueue(memsqs.Config{Name: "mails.fifo", DeadLetterQueue: dead, MaxReceiveCount: 10})
		require.NoError(t, err)
		c := newConsumer(mails)
		c.Handler = func(context.Context, memsqs.Message) error { return errDown }
		start := time.Now()
		require.NoError(t, c.Drain(t.Context()))
		assert.InDelta(t, 3, time.Since(start).Hours(), 1.1)
		assert.Equal(t, 1, dead.Stats().Messages)
	})
}

func TestOneDeduplicationIDDropsAJobOfAnotherKind(t *testing.T) {
	jobs := newFIFOQueue(t)
	id := pubsub.WithDeduplicationID("order 17")
	require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{}, pubsub.WithGroup("ann"), id))
	require.NoError(t, pubsub.Kind[int]("ship").Send(t.Context(), jobs, 17, pubsub.WithGroup("bob"), id))
	assert.Equal(t, 1, jobs.Stats().Messages)
}

// status returns the status code with which a probe answers.
func status(probe http.HandlerFunc) int {
	w := httptest.NewRecorder()
	probe(w, httptest.NewRequest("GET", "/ready", nil))
	return w.Code
}

func TestProbeIsReadyWhileTheQueueAnswers(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		jobs := memsqstest.NewQueue(t, memsqs.Config{})
		c := newConsumer(jobs)
		statusAfter := func(d time.Duration) int {
			time.Sleep(d)
			return status(ready(c))
		}
		assert.Equal(t, http.StatusServiceUnavailable, statusAfter(2*time.Minute))
		go c.Run(t.Context())
		assert.Equal(t, http.StatusOK, statusAfter(time.Second), "an idle service is ready at once")
		repair := jobs.Fail(-1, "ReceiveMessage", memsqstest.Code("InternalError"))
		assert.Equal(t, http.StatusServiceUnavailable, statusAfter(2*time.Minute))
		repair()
		assert.Equal(t, http.StatusOK, statusAfter(2*time.Minute))
	})
}

func TestDeployOfANewKind(t *testing.T) {
	type MailV2 struct{ To []string }
	const mailJobV2 pubsub.Kind[MailV2] = "mail.v2"
	memsqstest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		jobs, dead := inMemory(t)
		var handled atomic.Int32
		oldWorker := newConsumer(jobs)
		newWorker := newConsumer(jobs)
		newWorker.Handler = pubsub.ByKind(mailJob.Route(sendMail), mailJobV2.Route(func(context.Context, memsqs.Message, MailV2) error {
			handled.Add(1)
			return nil
		}))

		// An old worker ignores a new field. A new kind, or another type of a field, makes a dead letter.
		require.NoError(t, pubsub.Kind[struct{ To, Language string }]("mail").Send(ctx, jobs, struct{ To, Language string }{"a@example.com", "de"}))
		require.NoError(t, mailJobV2.Send(ctx, jobs, MailV2{}))
		require.NoError(t, pubsub.Kind[MailV2]("mail").Send(ctx, jobs, MailV2{To: []string{"a@example.com"}}))
		require.NoError(t, oldWorker.Drain(ctx))
		require.Equal(t, 2, dead.Stats().Messages)

		// A new worker handles both kinds, and the redriven job of the new kind.
		_, err := dead.Redrive(ctx, jobs, 0)
		require.NoError(t, err)
		require.NoError(t, mailJob.Send(ctx, jobs, Mail{To: "a@example.com"}))
		require.NoError(t, mailJobV2.Send(ctx, jobs, MailV2{}))
		require.NoError(t, newWorker.Drain(ctx))
		assert.EqualValues(t, 2, handled.Load())
		assert.Equal(t, 1, dead.Stats().Messages)
	})
}
