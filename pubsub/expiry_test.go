package pubsub_test

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// An expiryRecorder adds each log line about expired messages to a journal, as in "61 expired 2".
type expiryRecorder struct {
	slog.Handler
	j *journal
}

func (j *journal) expiryLogger() *slog.Logger {
	return slog.New(expiryRecorder{slog.DiscardHandler, j})
}

func (expiryRecorder) Enabled(context.Context, slog.Level) bool { return true }

func (h expiryRecorder) Handle(_ context.Context, r slog.Record) error {
	for a := range r.Attrs {
		if r.Message == "pubsub: messages have expired" && a.Key == "messages" {
			h.j.add("expired %v", a.Value)
		}
	}
	return nil
}

// An unwrapper shows its queue only through Unwrap.
type unwrapper struct{ pubsub.Queue }

func (q unwrapper) Unwrap() pubsub.Queue { return q.Queue }

// waysToAQueue returns q, and q in each kind of wrapper.
func waysToAQueue(q memsqs.AnyQueue) map[string]pubsub.Queue {
	return map[string]pubsub.Queue{"bare": q, "embedded": struct{ memsqs.AnyQueue }{q}, "Unwrap": unwrapper{q}}
}

func TestExpiryBehindTheRateIsLoggedWithItsCure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{Name: "jobs", Retention: 5 * time.Minute})
		send(t, q, numbered(10)...)
		var log strings.Builder
		c := &pubsub.Consumer{
			Queue: q, Handler: newJournal().sleeper(0), Logger: slog.New(slog.NewTextHandler(&log, nil)),
			Rate: pubsub.Rate{Messages: 1, Per: 2 * time.Minute},
		}
		runFor(t, c, time.Hour)
		_, line, _ := strings.Cut(log.String(), " ")
		require.Equal(t, `level=ERROR msg="pubsub: messages have expired" messages=7 retention=5m0s `+
			`cure="give the queue a longer Retention, or memsqs.Forever" queue=jobs`+"\n", line)
	})
}

func TestExpiryBehindAFailingFIFOMessageIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newFIFOQueue(t, memsqs.Config{Retention: time.Hour})
		send(t, q, "g:a", "g:b", "g:c")
		j := newJournal()
		c := &pubsub.Consumer{Queue: q, Handler: j.failing(math.MaxInt, errors.New("no")), Logger: j.expiryLogger()}
		runFor(t, c, 2*time.Hour)
		require.Equal(t, []string{"3601 expired 3"}, j.of("expired"))
	})
}

func TestExpiryDuringAPauseIsLoggedEachMinuteAndAtTheStop(t *testing.T) {
	for way := range waysToAQueue(nil) {
		synctest.Test(t, func(t *testing.T) {
			q := newQueue(t, memsqs.Config{Retention: time.Minute})
			j := newJournal()
			c := &pubsub.Consumer{Queue: waysToAQueue(q)[way], Handler: j.sleeper(0), Logger: j.expiryLogger()}
			c.Pause(math.MaxInt64)
			stop := start(t, c)
			for range 10 {
				send(t, q, "a")
				time.Sleep(10 * time.Second)
			}
			j.until(t, 155)
			require.NoError(t, stop())
			require.Equal(t, []string{"61 expired 1", "121 expired 6", "155 expired 3"}, j.of("expired"), way)
		})
	}
}

func TestSeveralRunsLogAnExpiryOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{Retention: time.Minute})
		j := newJournal()
		var stops []func() error
		for range 2 {
			c := &pubsub.Consumer{Queue: q, Handler: j.sleeper(0), Logger: j.expiryLogger()}
			c.Pause(math.MaxInt64)
			stops = append(stops, start(t, c), start(t, c))
		}
		for _, stop := range stops {
			send(t, q, "a", "b")
			time.Sleep(100 * time.Second)
			require.NoError(t, stop())
		}
		require.Equal(t, []string{"61 expired 2", "161 expired 2", "261 expired 2", "361 expired 2"}, j.of("expired"))
	})
}

func TestExpiryBeforeTheRunIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{Retention: time.Minute})
		j := newJournal()
		send(t, q, "a", "b")
		j.until(t, 100)
		c := &pubsub.Consumer{Queue: q, Handler: j.sleeper(0), Logger: j.expiryLogger()}
		require.NoError(t, c.Drain(t.Context()))
		require.NoError(t, c.Drain(t.Context()))
		require.Equal(t, []string{"100 expired 2"}, j.of("expired"))
	})
}

// A blockedWriter signals its first write on entered, and ends each write when resume is closed.
type blockedWriter struct{ entered, resume chan struct{} }

func (w blockedWriter) Write(line []byte) (int, error) {
	select {
	case w.entered <- struct{}{}:
	default:
	}
	<-w.resume
	return len(line), nil
}

// waitUntilBlocked is like synctest.Wait, which would hang while a goroutine waits for a mutex.
func waitUntilBlocked() {
	active := regexp.MustCompile(`\[(running|runnable).*synctest bubble`)
	stacks := make([]byte, 1<<20)
	for {
		n := runtime.Stack(stacks, true)
		onlyCallerIsActive := len(active.FindAll(stacks[:n], 2)) < 2
		if onlyCallerIsActive {
			return
		}
		runtime.Gosched()
	}
}

func TestStopWaitsForAnExpiryReportUnderWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{Retention: time.Minute})
		send(t, q, "a")
		log := blockedWriter{entered: make(chan struct{}, 1), resume: make(chan struct{})}
		c := &pubsub.Consumer{Queue: q, Handler: newJournal().sleeper(0), Logger: slog.New(slog.NewTextHandler(log, nil))}
		c.Pause(math.MaxInt64)
		stop := start(t, c)
		<-log.entered

		ended := make(chan error, 1)
		go func() { ended <- stop() }()
		waitUntilBlocked()
		endedEarly := len(ended) > 0
		close(log.resume)
		require.NoError(t, <-ended)
		require.False(t, endedEarly, "Run has returned before the report was in the log")
	})
}

func TestJobWithForeverIsRetriedAfterTenYears(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dead := newQueue(t, memsqs.Config{Retention: memsqs.Forever})
		q := newQueue(t, memsqs.Config{Retention: memsqs.Forever, DeadLetterQueue: dead, MaxReceiveCount: 5})
		send(t, q, "a")
		j := newJournal()
		c := &pubsub.Consumer{Queue: q, Handler: j.failing(2, errors.New("no"))}
		c.Pause(memsqs.Forever / 10)
		require.NoError(t, c.Drain(t.Context()))
		require.Len(t, j.of("begins"), 3)
		require.Zero(t, dead.Stats().Messages)
	})
}
