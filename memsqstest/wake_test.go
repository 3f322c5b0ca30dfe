package memsqstest_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

// This file tests what wakes a wait. Closing a bubble's channel from outside crashes the binary, so
// the tests that share an endpoint with a bubble run in processes of their own.

func TestOtherTestsCanUseAQueueAfterABubbleHasWaited(t *testing.T) {
	waits := map[string]func(*testing.T, memsqs.AnyQueue){
		"returns at once": func(t *testing.T, shared memsqs.AnyQueue) {
			memsqstest.Watch(t, shared).WaitEmpty(time.Hour)
		},
		"returns at an event": func(t *testing.T, shared memsqs.AnyQueue) {
			q := memsqstest.Watch(t, shared)
			time.AfterFunc(time.Second, func() { q.Put("a") })
			q.Wait(time.Hour, "a", memsqs.EventSent)
		},
		"times out": func(t *testing.T, shared memsqs.AnyQueue) {
			failure(t, func(t testing.TB) { memsqstest.Watch(t, shared).Wait(time.Hour, "a", memsqs.EventSent) })
		},
	}
	for name, wait := range waits {
		t.Run(name, func(t *testing.T) {
			inProcess(t, true, func() {
				e, _ := startEndpoint(t, memsqstest.ServeOptions{LikeContainer: true})
				synctest.Test(t, func(t *testing.T) { wait(t, e.NewQueue(memsqs.Config{})) })
				synctest.Test(t, func(t *testing.T) { require.NoError(t, e.Server.Queue("queue").Purge(t.Context())) })
				e.Reset(t)
				require.Empty(t, e.Server.Queues())
			})
		})
	}
}

func TestNotesOfOtherTestsLeaveAWaitingBubbleAlone(t *testing.T) {
	inProcess(t, true, func() {
		e, call := startEndpoint(t, memsqstest.ServeOptions{LikeContainer: true})
		// These channels belong to no bubble, so the bubble's clock stops while it waits for them.
		waiting := make(chan struct{})
		noted := make(chan struct{})
		go func() {
			defer close(noted)
			<-waiting
			call("GetQueueUrl&QueueName=missing")
			e.Reset(t)
		}()
		synctest.Test(t, func(t *testing.T) {
			time.AfterFunc(time.Second, func() {
				close(waiting)
				<-noted
			})
			output := failure(t, func(t testing.TB) {
				q := memsqstest.Watch(t, e.NewQueue(memsqs.Config{}))
				q.Wait(time.Hour, "a", memsqs.EventSent)
			})
			require.Contains(t, output, `finds no queue for "missing"`)
			require.Contains(t, output, "calls Endpoint.Reset")
		})
	})
}

func TestWaitsOfOtherTestsLeaveAWaitingBubbleAlone(t *testing.T) {
	inProcess(t, true, func() {
		// The queue has the endpoint's clock, so it works both inside and outside a bubble.
		e, _ := startEndpoint(t, memsqstest.ServeOptions{})
		q := memsqstest.Watch(t, e.NewQueue(memsqs.Config{}))
		// These channels belong to no bubble, so the bubble's clock stops while it waits for them.
		waiting := make(chan struct{})
		returned := make(chan struct{})
		go func() {
			defer close(returned)
			<-waiting
			q.WaitEmpty(time.Hour)
		}()
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			time.AfterFunc(time.Second, func() {
				close(waiting)
				<-returned
				q.Put("a")
			})
			q.Wait(time.Hour, "a", memsqs.EventSent)
			require.Equal(t, time.Second, time.Since(start))
		})
	})
}

func TestEventWakesAWaitAfterAnotherWaitHasReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{})
		start := time.Now()
		time.AfterFunc(time.Second, func() { q.WaitEmpty(time.Hour) })
		time.AfterFunc(time.Minute, func() { q.Put("a") })
		q.Wait(time.Hour, "a", memsqs.EventSent)
		require.Equal(t, time.Minute, time.Since(start))
	})
}

// The failed receive does not reach the queue, so the expiry shows only when WaitEmpty looks again.
func TestInjectedFailureWakesAWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{Retention: time.Minute})
		start := time.Now()
		q.Put("a")
		q.Fail(1, "ReceiveMessage", memsqstest.Code("InternalError"))
		time.AfterFunc(2*time.Minute, func() { q.Receive(t.Context(), memsqs.ReceiveInput{}) })
		q.WaitEmpty(time.Hour)
		require.Equal(t, 2*time.Minute, time.Since(start))
	})
}
