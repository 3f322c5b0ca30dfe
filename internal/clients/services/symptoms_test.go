// This file checks the causes that the guides and docs/troubleshooting.md give for rare symptoms.

package services_test

import (
	"context"
	"database/sql"
	"io"
	"log"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/durable"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/pubsub"
)

// afterCrash opens what a crash would leave of the idle store in the current directory: a copy of
// its files. It also returns the path of the copy.
func afterCrash(t *testing.T, store *durable.Store) (restarted *durable.Store, path string) {
	require.NoError(t, store.Sync(t.Context()))
	path = filepath.Join(t.TempDir(), "queues.db")
	for _, suffix := range []string{"", "-wal"} {
		content, err := os.ReadFile("queues.db" + suffix)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(path+suffix, content, 0o600))
	}
	restarted, err := durable.Open(path, durable.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, restarted.Close()) })
	return restarted, path
}

// crashInLastAttempt restarts the first service after a crash in the fifth attempt of its only job.
func crashInLastAttempt(t *testing.T) (jobs, dead *memsqs.Queue, path string) {
	store := openStore(t)
	before := standard(t, store).jobs
	require.NoError(t, mailJob.Send(t.Context(), before, Mail{To: "ann@example.com"}))
	crash(t, before, 4)
	_, err := before.Receive(t.Context(), memsqs.ReceiveInput{})
	require.NoError(t, err)

	store, path = afterCrash(t, store)
	jobs, dead, err = openQueues(store.Queue)
	require.NoError(t, err)
	return jobs, dead, path
}

func TestDeadLettersArePrintedWithTheirReasons(t *testing.T) {
	t.Chdir(t.TempDir())
	memsqstest.Test(t, func(t *testing.T) {
		jobs, dead, _ := crashInLastAttempt(t)
		require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{To: "nobody"}))
		require.NoError(t, newConsumer(jobs).Drain(t.Context()))

		var printed strings.Builder
		log.SetOutput(&printed)
		defer log.SetOutput(io.Discard)
		require.NoError(t, redriveAll(t.Context(), dead))
		assert.Regexp(t, `ann@example.com.*: the program ended while a receiver had the message`, printed.String())
		assert.Regexp(t, `nobody.*is not an address`, printed.String())
	})
}

func TestBacklogShowsAMoveWhenItsLongPollEnds(t *testing.T) {
	t.Chdir(t.TempDir())
	memsqstest.Test(t, func(t *testing.T) {
		jobs, dead, path := crashInLastAttempt(t)
		db, err := sql.Open("sqlite", path)
		require.NoError(t, err)
		defer db.Close()
		queueInFile := func() (name string) {
			require.NoError(t, db.QueryRow("SELECT queue FROM backlog").Scan(&name))
			return name
		}

		stop := runConsumer(t, newConsumer(jobs))
		defer stop()
		time.Sleep(19 * time.Second)
		assert.Equal(t, 1, dead.Stats().Messages)
		assert.Equal(t, "jobs", queueInFile())
		time.Sleep(2 * time.Second)
		assert.Equal(t, "jobs-dead", queueInFile())
	})
}

func TestShutdownInTheLastAttemptMakesADeadLetter(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		jobs, dead := inMemory(t)
		require.NoError(t, mailJob.Send(t.Context(), jobs, Mail{To: "ann@example.com"}))
		crash(t, jobs, 4)
		c := newConsumer(jobs)
		c.Handler = func(ctx context.Context, _ memsqs.Message) error {
			<-ctx.Done()
			return ctx.Err()
		}
		stop := runConsumer(t, c)
		time.Sleep(time.Second)
		stop()
		assert.Equal(t, 1, dead.Stats().Messages)
	})
}

func TestBackoffGetsTheWholeCountOfAMovedDeadLetter(t *testing.T) {
	forEachDeadLetter(t, func(t *testing.T, d deadLetter, dead pubsub.Queue) {
		var got int
		c := newConsumer(dead)
		c.Handler = func(context.Context, memsqs.Message) error { return errDown }
		c.DeadLetterQueue = pubsub.Discard
		c.MaxReceiveCount = 1
		c.Backoff = func(failures int) time.Duration {
			got = failures
			return time.Second
		}
		require.NoError(t, c.Drain(t.Context()))
		if copied := d.sdk && !d.byQueue; copied {
			assert.Equal(t, 1, got)
		} else {
			assert.Equal(t, 6, got)
		}
	})
}

func TestHealthMissesRetriesThatFillMaxInFlight(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		jobs, err := memsqs.NewQueue(memsqs.Config{MaxInFlight: 5})
		require.NoError(t, err)
		putRows(t, jobs, 6)
		c := &pubsub.Consumer{
			Queue:   jobs,
			Handler: func(context.Context, memsqs.Message) error { return errDown },
			Backoff: pubsub.Constant(time.Hour),
		}
		runConsumer(t, c)
		time.Sleep(30 * time.Minute)
		assert.Equal(t, 1, jobs.Stats().Visible)
		assert.NoError(t, c.Health().Err)
	})
}

func TestLimitOfAttemptsInLambdaNeverRunsAMovedDeadLetter(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		stored := deadLetter{byQueue: true}.queue(t)
		dead := memsqstest.Watch(t, stored.(memsqs.AnyQueue))
		runs := 0
		route := mailJob.Route(func(context.Context, memsqs.Message, Mail) error {
			runs++
			return nil
		})
		handler := lambdaHandler(pubsub.ByKind(withLimits(route, 3, time.Second)))
		go dead.RunLambda(t.Context(), handler, memsqstest.LambdaOptions{ReportBatchItemFailures: true})
		time.Sleep(10 * time.Minute)
		assert.Greater(t, dead.Stats().Received, uint64(3))
		assert.Zero(t, runs)
	})
}

func TestEachClientHasItsOwnTagsPolicyAndKey(t *testing.T) {
	q := memsqstest.NewQueue(t, memsqs.Config{Name: "orders"})
	url := new("orders")
	settings := func(client *sqs.Client) (tags, attributes map[string]string) {
		listed, err := client.ListQueueTags(t.Context(), &sqs.ListQueueTagsInput{QueueUrl: url})
		require.NoError(t, err)
		got, err := client.GetQueueAttributes(t.Context(), &sqs.GetQueueAttributesInput{QueueUrl: url, AttributeNames: []types.QueueAttributeName{"All"}})
		require.NoError(t, err)
		return listed.Tags, got.Attributes
	}
	first := awssqstest.ClientOf(t, q)
	_, err := first.TagQueue(t.Context(), &sqs.TagQueueInput{QueueUrl: url, Tags: map[string]string{"team": "shop"}})
	require.NoError(t, err)
	_, err = first.SetQueueAttributes(t.Context(), &sqs.SetQueueAttributesInput{QueueUrl: url, Attributes: map[string]string{"KmsMasterKeyId": "key"}})
	require.NoError(t, err)
	_, err = first.AddPermission(t.Context(), &sqs.AddPermissionInput{QueueUrl: url, Label: new("a"), Actions: []string{"SendMessage"}, AWSAccountIds: []string{"123456789012"}})
	require.NoError(t, err)

	tags, attributes := settings(first)
	assert.NotEmpty(t, tags)
	assert.Contains(t, attributes, "Policy")
	assert.Contains(t, attributes, "KmsMasterKeyId")
	tags, attributes = settings(awssqstest.ClientOf(t, q))
	assert.Empty(t, tags)
	assert.NotContains(t, attributes, "Policy")
	assert.NotContains(t, attributes, "KmsMasterKeyId")
}

func TestURLMustEndWithTheNameOfTheQueue(t *testing.T) {
	for url, found := range map[string]bool{
		"orders": true,
		"https://sqs.eu-west-1.amazonaws.com/123456789012/orders": true,
		"https://example.com/test-queue":                          false,
		"queue-url":                                               false,
	} {
		t.Run(url, func(t *testing.T) {
			q := memsqstest.NewQueue(t, memsqs.Config{Name: "orders"})
			_, err := awssqstest.ClientOf(t, q).SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: &url, MessageBody: new("a")})
			assert.Equal(t, found, err == nil, err)
		})
	}
}
