package memsqs_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// requireFull requires that there is no room for a message.
func requireFull(t *testing.T, q memsqs.AnyQueue) {
	t.Helper()
	in := memsqs.SendInput{Body: "one too many", GroupID: "g"}
	if q.FIFO() {
		in.DeduplicationID = "new"
	}
	_, err := q.Send(t.Context(), in)
	require.ErrorIs(t, err, memsqs.ErrQueueFull)
}

func TestLimitRefusesSends(t *testing.T) {
	for name, limit := range map[string]*memsqs.Limit{"messages": {MaxMessages: 3}, "bytes": {MaxBytes: 12}} {
		t.Run(name, func(t *testing.T) {
			q := newQueue(t, memsqs.Config{Limit: limit, VisibilityTimeout: seconds(30)})
			send(t, q, "aaaa", "bbbb", "cccc")
			requireFull(t, q)
			m := receive(t, q, memsqs.ReceiveInput{})[0]
			requireFull(t, q) // messages in flight count
			deleteAll(t, q, m)
			send(t, q, "dddd")
			requireFull(t, q)
			require.NoError(t, q.Purge(t.Context()))
			send(t, q, "aaaa", "bbbb", "cccc")
		})
	}
}

func TestLimitRefusesWholeBatches(t *testing.T) {
	q := newQueue(t, memsqs.Config{Limit: &memsqs.Limit{MaxMessages: 3, Wait: true}})
	send(t, q, "a", "b")
	batch := make([]memsqs.SendInput, 4)
	for i := range batch {
		batch[i].Body = "c"
	}
	_, err := q.SendBatch(t.Context(), batch) // it can never get in, so it does not wait
	require.ErrorIs(t, err, memsqs.ErrQueueFull)
	require.Equal(t, 2, q.Stats().Messages)

	_, err = q.SendBatch(t.Context(), []memsqs.SendInput{{}, {Body: "c"}}) // an invalid message needs no room
	requireFailed(t, err, map[int]error{0: memsqs.ErrMissingParameter})
	require.Equal(t, 3, q.Stats().Messages)
}

func TestLimitIsShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := &memsqs.Limit{MaxMessages: 4}
		long := newQueue(t, memsqs.Config{Limit: limit})
		short := newQueue(t, memsqs.Config{Limit: limit, Retention: time.Minute})
		closed := newQueue(t, memsqs.Config{Limit: limit})
		send(t, long, "a")
		send(t, short, "b")
		send(t, closed, "c", "d")
		requireFull(t, long)

		require.NoError(t, closed.Close())
		send(t, long, "e", "f")
		requireFull(t, long)

		time.Sleep(time.Minute) // the message in short expires, and nobody calls short
		send(t, long, "g")
		requireFull(t, long)
	})
}

func TestLimitForgetsGarbage(t *testing.T) {
	limit := &memsqs.Limit{MaxMessages: 2}
	q := newQueue(t, memsqs.Config{Limit: limit})
	func() {
		dropped, err := memsqs.NewQueue(memsqs.Config{Limit: limit})
		require.NoError(t, err)
		send(t, dropped, "a", "b")
	}()
	runtime.GC()
	send(t, q, "a", "b")
	requireFull(t, q)
}

func TestLimitAlwaysAdmitsAcceptedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := &memsqs.Limit{MaxMessages: 1}
		dead := newFIFOQueue(t, memsqs.Config{Limit: limit})
		q := newFIFOQueue(t, memsqs.Config{DeadLetterQueue: dead, MaxReceiveCount: 1})
		in := memsqs.SendInput{Body: "a", GroupID: "g", DeduplicationID: "id"}
		require.Equal(t, sendInput(t, dead, in), sendInput(t, dead, in))

		send(t, q, "b", "c")
		for range 3 {
			receive(t, q, memsqs.ReceiveInput{MaxMessages: 10, VisibilityTimeout: seconds(0)})
		}
		require.Equal(t, 3, dead.Stats().Messages)
		requireFull(t, dead)
		moved, err := dead.Redrive(t.Context(), nil, 0)
		require.NoError(t, err)
		require.Equal(t, 2, moved)
		requireFull(t, dead)
	})
}

// Sends that wait get room in the order in which they came.
func TestLimitMakesSendsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{Limit: &memsqs.Limit{MaxMessages: 1, Wait: true}, Retention: time.Hour})
		send(t, q, "0")
		var sent sync.WaitGroup
		for i := range 4 {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			sent.Go(func() {
				_, err := q.Send(ctx, memsqs.SendInput{Body: fmt.Sprint(i + 1)})
				if i == 1 {
					require.ErrorIs(t, err, context.Canceled)
				} else {
					require.NoError(t, err)
				}
			})
			synctest.Wait()
			if i == 1 {
				cancel()
				synctest.Wait()
			}
		}
		for _, want := range []string{"0", "1", "3"} {
			m := receiveOne(t, q)
			require.Equal(t, want, m.Body)
			deleteAll(t, q, m)
			synctest.Wait()
		}
		sent.Wait()

		start := time.Now()
		send(t, q, "5") // there is room when "4" expires
		require.Equal(t, time.Hour, time.Since(start))
	})
}

func TestCloseEndsWaitForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := &memsqs.Limit{MaxMessages: 1, Wait: true}
		q, other := newQueue(t, memsqs.Config{Limit: limit}), newQueue(t, memsqs.Config{Limit: limit})
		send(t, other, "a")
		done := make(chan error)
		go func() {
			_, err := q.Send(t.Context(), memsqs.SendInput{Body: "b"})
			done <- err
		}()
		synctest.Wait()
		require.NoError(t, q.Close())
		require.ErrorIs(t, <-done, memsqs.ErrClosed)
		require.Equal(t, 1, other.Stats().Messages)
		deleteAll(t, other, receiveOne(t, other))
		send(t, other, "c")
	})
}

// Producers that are ten times as fast as the consumer lose nothing and use no more memory.
func TestLimitWithFastProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{Limit: &memsqs.Limit{MaxMessages: 50, Wait: true}, WaitTime: 20 * time.Second})
		for p := range 10 {
			go func() {
				for i := range 100 {
					time.Sleep(time.Millisecond)
					if _, err := q.Send(t.Context(), memsqs.SendInput{Body: fmt.Sprint(p, i)}); err != nil {
						t.Error(err)
					}
				}
			}()
		}
		seen := make(map[string]bool)
		for len(seen) < 1000 {
			m := receive(t, q, memsqs.ReceiveInput{})[0]
			require.False(t, seen[m.Body])
			seen[m.Body] = true
			require.LessOrEqual(t, q.Stats().Messages, 50)
			time.Sleep(time.Millisecond)
			deleteAll(t, q, m)
		}
		require.Zero(t, q.Stats().Messages)
	})
}

// If a journal fails during a batch, the rest of the batch takes no room from other queues.
func TestFailedJournalFreesRoom(t *testing.T) {
	limit := &memsqs.Limit{MaxMessages: 3}
	q := newQueue(t, memsqs.Config{Limit: limit, Journals: []memsqs.Journal{new(failingJournal)}})
	_, err := q.SendBatch(t.Context(), []memsqs.SendInput{{Body: "a"}, {Body: "b"}, {Body: "c"}})
	require.Equal(t, errDisk, err)
	send(t, newQueue(t, memsqs.Config{Limit: limit}), "a", "b", "c")
}

// A callbackClock calls a function when it is asked for the time.
type callbackClock struct{ onNow func() }

func (c *callbackClock) Now() time.Time {
	c.onNow()
	return time.Now()
}

func (c *callbackClock) AfterFunc(d time.Duration, f func()) memsqs.Timer {
	return time.AfterFunc(d, f)
}

// A queue can be closed just before a send starts to wait for room.
func TestCloseBeforeWaitForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := &memsqs.Limit{MaxMessages: 1, Wait: true}
		q := newQueue(t, memsqs.Config{Limit: limit})
		clock := &callbackClock{func() {}}
		other := newQueue(t, memsqs.Config{Limit: limit, Clock: clock})
		send(t, other, "a")
		clock.onNow = func() { q.Close() } // when the send looks for expired messages
		_, err := q.Send(t.Context(), memsqs.SendInput{Body: "b"})
		require.ErrorIs(t, err, memsqs.ErrClosed)
	})
}

// While a send waits for room, messages can arrive that expire before all others.
func TestRoomOfLaterMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := &memsqs.Limit{MaxMessages: 1, Wait: true}
		q := newQueue(t, memsqs.Config{Limit: limit})
		short := newQueue(t, memsqs.Config{Limit: limit, Retention: 90 * time.Second})
		send(t, q, "a")
		go send(t, short, "b")
		synctest.Wait()
		sent := make(chan bool)
		go func() {
			send(t, q, "c")
			close(sent)
		}()
		synctest.Wait()
		time.Sleep(time.Second)
		deleteAll(t, q, receiveOne(t, q))
		start := time.Now()
		<-sent
		require.Equal(t, 90*time.Second, time.Since(start))
	})
}

// A message that moves between two queues of a Limit keeps its room, although other sends wait for it.
func TestMovesKeepRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := &memsqs.Limit{MaxMessages: 10, Wait: true}
		q, to := newQueue(t, memsqs.Config{Limit: limit}), newQueue(t, memsqs.Config{Limit: limit})
		for range 10 {
			send(t, q, "a")
		}
		for range 10 {
			go q.Send(t.Context(), memsqs.SendInput{Body: "b"})
		}
		synctest.Wait()
		requireMoved(t, 10, q, to)
		synctest.Wait()
		require.Equal(t, 10, to.Stats().Messages)
		require.Zero(t, q.Stats().Messages)
		require.NoError(t, to.Purge(t.Context()))
		synctest.Wait()
		require.Equal(t, 10, q.Stats().Messages)
	})
}

func TestSendThatExceedsTheWholeLimitIsAlsoInvalid(t *testing.T) {
	for _, wait := range []bool{false, true} {
		q := newQueue(t, memsqs.Config{Limit: &memsqs.Limit{MaxMessages: 2, MaxBytes: 4, Wait: wait}})
		_, large := q.Send(t.Context(), memsqs.SendInput{Body: "12345"})
		_, many := q.SendBatch(t.Context(), []memsqs.SendInput{{Body: "a"}, {Body: "b"}, {Body: "c"}})
		for field, err := range map[string]error{"MaxBytes of the Limit is 4": large, "MaxMessages of the Limit is 2": many} {
			require.Equal(t, memsqs.ErrQueueFull, err.(*memsqs.Error).Code)
			require.ErrorIs(t, err, memsqs.ErrInvalidParameterValue)
			require.ErrorContains(t, err, field)
		}
	}

	q := newQueue(t, memsqs.Config{Limit: &memsqs.Limit{MaxBytes: 4}})
	send(t, q, "1234")
	_, err := q.Send(t.Context(), memsqs.SendInput{Body: "1234"})
	require.ErrorIs(t, err, memsqs.ErrQueueFull)
	require.NotErrorIs(t, err, memsqs.ErrInvalidParameterValue, "it fits when the first one has left")
}

func TestErrorOfAFullQueueNamesOnlyTheBoundsThatAreSet(t *testing.T) {
	for want, limit := range map[string]*memsqs.Limit{
		"the limit is 2 messages":               {MaxMessages: 2},
		"the limit is 150 bytes":                {MaxBytes: 150},
		"the limit is 2 messages and 150 bytes": {MaxMessages: 2, MaxBytes: 150},
	} {
		t.Run(want, func(t *testing.T) {
			q := newQueue(t, memsqs.Config{Limit: limit})
			body := strings.Repeat("x", 60)
			send(t, q, body, body)
			_, err := q.Send(t.Context(), memsqs.SendInput{Body: body})
			require.ErrorIs(t, err, memsqs.ErrQueueFull)
			require.Regexp(t, want+"$", err.Error())
		})
	}
}
