package services_test

import (
	"context"
	"database/sql"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/outbox"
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
		return string(text)
	}
	for _, guide := range []struct{ page, file, pattern string }{
		{"services.md", "guide_test.go", "```go\n((?:func|type) .*?)```"},
		{"services.md", "guide_test.go", "```go\npackage main\n.*?\n\\)\n\n(.*?)\nfunc run"}, // run takes a fixed port
		{"outbox.md", "guide_test.go", "```go\n(func sendFromCommand.*?)```"},
		{"recipes.md", "guiderecipes_test.go", "```go\n(.*?)```"},
		{"queues.md", "guidequeues_test.go", "```go\n(func .*?)```"},
	} {
		blocks := regexp.MustCompile("(?s)"+guide.pattern).FindAllStringSubmatch(read("../../../docs/"+guide.page), -1)
		require.NotEmpty(t, blocks, guide.page)
		for _, block := range blocks {
			require.True(t, strings.Contains(read(guide.file), block[1]), "%s lacks this code of %s:\n%s", guide.file, guide.page, block[1])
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

func TestOneDeduplicationIDDropsAJobOfAnotherKind(t *testing.T) {
	jobs := newFIFOQueue(t)
	id := pubsub.WithDeduplicationID("order 17")
	require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{}, pubsub.WithGroup("ann"), id))
	require.NoError(t, pubsub.Kind[int]("ship").Send(t.Context(), jobs, 17, pubsub.WithGroup("bob"), id))
	assert.Equal(t, 1, jobs.Stats().Messages)
}

func TestSecondCommandSendsThroughTheOutbox(t *testing.T) {
	path := filepath.Join(t.TempDir(), "app.db")
	open := func() *sql.DB {
		db, err := sql.Open("sqlite", path+"?_pragma=busy_timeout(10000)&_pragma=journal_mode(wal)&_txlock=immediate")
		require.NoError(t, err)
		t.Cleanup(func() { db.Close() })
		return db
	}
	jobs, _ := inMemory(t)
	box, err := outbox.New(t.Context(), open(), outbox.Options{Queues: map[string]pubsub.Sender{"jobs": jobs}})
	require.NoError(t, err)
	var running sync.WaitGroup
	running.Go(func() { box.Run(t.Context()) })
	t.Cleanup(running.Wait)

	require.NoError(t, sendFromCommand(t.Context(), open(), Mail{To: "ann@example.com"}))
	msgs, err := jobs.Receive(t.Context(), memsqs.ReceiveInput{WaitTime: new(20 * time.Second)})
	require.NoError(t, err)
	require.Len(t, msgs, 1)
	assert.Contains(t, msgs[0].Body, "ann@example.com")
}

func TestProbeIsReadyWhileTheQueueAnswers(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		jobs := memsqstest.NewQueue(t, memsqs.Config{})
		c := newConsumer(jobs)
		statusAfter := func(d time.Duration) int {
			time.Sleep(d)
			w := httptest.NewRecorder()
			ready(c)(w, httptest.NewRequest("GET", "/ready", nil))
			return w.Code
		}
		assert.Equal(t, http.StatusServiceUnavailable, statusAfter(2*time.Minute))
		go c.Run(t.Context())
		assert.Equal(t, http.StatusServiceUnavailable, statusAfter(time.Second), "the queue has not answered yet")
		assert.Equal(t, http.StatusOK, statusAfter(2*time.Minute))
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
