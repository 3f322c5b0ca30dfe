package main

import (
	"context"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs/outbox"
	"github.com/memsqs/memsqs/pubsub"
)

// A process is a service with its own connections and queues, in the current directory.
type process struct {
	*service
	t    *testing.T
	stop func()
}

func start(t *testing.T, where string) process {
	db, err := openDatabase("shop.db")
	require.NoError(t, err)
	jobs, failed, closeQueues, err := open(t.Context(), where)
	require.NoError(t, err)
	box, err := outbox.New(t.Context(), db, outbox.Options{Queues: map[string]pubsub.Sender{"jobs": jobs}, CompactOnce: true, PollInterval: time.Hour})
	require.NoError(t, err)
	s := &service{db, box, jobs, failed}
	require.NoError(t, s.prepare(t.Context()))
	p := process{s, t, sync.OnceFunc(func() { closeQueues(); db.Close() })}
	t.Cleanup(p.stop)
	return p
}

func (p process) runFor(d time.Duration) {
	ctx, cancel := context.WithTimeout(p.t.Context(), d)
	defer cancel()
	assert.NoError(p.t, p.run(ctx))
}

func (p process) request(method, path, body string) string {
	w := httptest.NewRecorder()
	p.handler().ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(body)))
	require.Equal(p.t, http.StatusOK, w.Code, w.Body)
	return strings.TrimSpace(w.Body.String())
}

func (p process) query(statement string) (result string) {
	require.NoError(p.t, p.db.QueryRow(statement).Scan(&result))
	return result
}

func TestFailedJob(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, where := range []string{"memory", "http-jobs.db"} {
		synctest.Test(t, func(t *testing.T) {
			p := start(t, where)
			p.request("POST", "/jobs", "mail to Ann")
			p.request("POST", "/jobs", "mail to nobody")
			require.Equal(t, "2 waiting, 0 in flight, 0 failed", p.request("GET", "/", ""))
			p.runFor(time.Minute)
			require.Equal(t, "0 waiting, 0 in flight, 1 failed", p.request("GET", "/", ""))
			require.Contains(t, p.request("GET", "/queues/?queue=jobs", ""), "last 1 min: 2 in, 2 out")
			require.Contains(t, p.request("GET", "/queues/?queue=jobs-failed", ""), "last 1 min: 1 in, 0 out")
			require.Equal(t, "1 moved back", p.request("POST", "/retry", ""))
			require.Equal(t, "1 waiting, 0 in flight, 0 failed", p.request("GET", "/", ""))
		})
	}
	require.FileExists(t, "http-jobs.db")
}

func TestOnlyAnUnpaidOrderGetsAReminder(t *testing.T) {
	t.Chdir(t.TempDir())
	var mails strings.Builder
	log.SetOutput(&mails)
	defer log.SetOutput(os.Stderr)
	synctest.Test(t, func(t *testing.T) {
		p := start(t, "jobs.db")
		early, late := p.request("POST", "/orders?customer=early", ""), p.request("POST", "/orders?customer=late", "")
		p.runFor(71 * time.Hour)
		require.Contains(t, p.request("POST", "/orders/"+early+"/pay", ""), "cancelled: true")
		p.stop()

		p = start(t, "jobs.db")
		p.runFor(2 * time.Hour)
		require.Equal(t, "early 1", p.query(`SELECT customer || ' ' || points FROM bonus`))
		require.Contains(t, p.request("POST", "/orders/"+late+"/pay", ""), "cancelled: false")
		require.Equal(t, 2, strings.Count(mails.String(), "thank you"))
		require.Contains(t, mails.String(), `"late": please pay`)
		require.NotContains(t, mails.String(), `"early": please pay`)
	})
}

func TestNightlyJobStaysSingle(t *testing.T) {
	t.Chdir(t.TempDir())
	synctest.Test(t, func(t *testing.T) { // starts on 2000-01-01 at midnight
		runTwo := func(d time.Duration) {
			var running sync.WaitGroup
			for _, p := range []process{start(t, "a.db"), start(t, "b.db")} {
				running.Go(func() { p.runFor(d); p.stop() })
			}
			running.Wait()
		}
		runTwo(12 * time.Hour)
		runTwo(12 * time.Hour) // stops at midnight
		runTwo(49 * time.Hour)
		time.Sleep(72 * time.Hour) // an outage
		runTwo(24 * time.Hour)
		p := start(t, "memory")
		require.Equal(t, "02,03,04,05,08", p.query(`SELECT group_concat(substr(day, 9) ORDER BY day) FROM reports`))
		require.Contains(t, p.request("GET", "/queues/", ""), ">report<")
	})
}
