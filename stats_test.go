package memsqs_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// Rules 18.15, 18.17.
func TestStatsOfEachState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{Name: "q"})
		want := memsqs.Stats{Name: "q"}
		require.Equal(t, want, q.Stats())
		send(t, q, "a", "b", "c")
		time.Sleep(time.Second)
		sendInput(t, q, memsqs.SendInput{Body: "d", Delay: seconds(5)})
		receiveNext(t, q, "a")
		want.Messages, want.Visible, want.InFlight, want.Delayed = 4, 2, 1, 1
		want.OldestAge, want.Sent, want.Received = time.Second, 4, 1
		require.Equal(t, want, q.Stats())
	})
}

func TestStatsTotals(t *testing.T) {
	onDeadLetterPair(t, memsqs.Config{Retention: time.Minute}, memsqs.Config{}, func(t *testing.T, q, dead queue) {
		want := memsqs.Stats{}
		requireStats := func() {
			t.Helper()
			want.Visible = want.Messages - want.InFlight
			if q.FIFO() {
				want.Groups = want.Messages
				if want.Deduplications = int(want.Sent + dead.Stats().Redriven); want.Purged > 0 {
					want.Deduplications = 0
				}
			}
			require.Equal(t, want, q.Stats())
		}
		send(t, q, "a", "b", "c", "d")
		want.Sent, want.Messages = 4, 4
		requireStats()

		msgs := receiveNext(t, q, "a", "b", "c")
		want.Received, want.InFlight = 3, 3
		requireStats()

		deleteAll(t, q, msgs[0], msgs[0])
		want.Deleted, want.Messages, want.InFlight = 1, 3, 2
		requireStats()

		changeVisibility(t, q, msgs[1], 0)
		want.Returned, want.InFlight = 1, 1
		requireStats()

		time.Sleep(30 * time.Second)
		want.Returned, want.InFlight, want.OldestAge = 2, 0, 30*time.Second
		requireStats()

		receiveAll(t, q, "d")
		want.Received, want.InFlight, want.DeadLettered, want.Messages = 4, 1, 2, 1
		requireStats()

		time.Sleep(30 * time.Second)
		want.InFlight, want.Expired, want.Messages, want.OldestAge = 0, 1, 0, 0
		requireStats()

		requireMoved(t, 2, dead, nil)
		want.Messages = 2
		requireStats()
		require.EqualValues(t, 2, dead.Stats().Redriven)

		require.NoError(t, q.Purge(t.Context()))
		want.Purged, want.Messages = 2, 0
		requireStats()
	})
}

// A message that is visible already does not count as returned.
func TestStatsOfVisibleMessage(t *testing.T) {
	q := newQueue(t, memsqs.Config{})
	send(t, q, "a")
	m := receiveOne(t, q)
	for range 3 {
		changeVisibility(t, q, m, 0)
	}
	require.EqualValues(t, 1, q.Stats().Returned)
}

func TestStatsOfFIFOQueue(t *testing.T) {
	q := newFIFOQueue(t, memsqs.Config{ContentBasedDeduplication: true})
	for _, group := range []string{"g", "g", "h"} {
		sendInput(t, q, memsqs.SendInput{Body: "body of " + group, GroupID: group})
	}
	s := q.Stats()
	require.Equal(t, [3]int{2, 2, 1}, [3]int{int(s.Sent), s.Groups, int(s.Deduplicated)})
}

func TestStatsOfWaitingReceives(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		q := newQ(memsqs.Config{})
		for _, wait := range []float64{1, 2, 3} {
			startReceive(t.Context(), q, memsqs.ReceiveInput{WaitTime: seconds(wait)})
		}
		for waiting := 3; waiting >= 0; waiting-- {
			require.Equal(t, waiting, q.Stats().Waiting)
			time.Sleep(time.Second)
		}
	})
}

// The receipt handles of Peek work in every state of a message, in both kinds of queue.
func TestHandlesOfPeek(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		standard := newQueue(t, memsqs.Config{Delay: time.Minute})
		fifo, err := memsqs.NewFIFOQueue(memsqs.Config{Delay: time.Minute, ContentBasedDeduplication: true})
		require.NoError(t, err)
		for _, q := range []memsqs.AnyQueue{standard, fifo} {
			time.Sleep(13 * time.Hour) // more than a message can be hidden after its receive
			for _, body := range []string{"a", "b", "c"} {
				_, err := q.Send(t.Context(), memsqs.SendInput{Body: body, GroupID: "g"})
				require.NoError(t, err)
			}
			state := func(i int) memsqs.State { return q.Peek(i + 1)[i].State }
			show := func(i int) {
				t.Helper()
				require.NoError(t, q.ChangeVisibility(t.Context(), q.Peek(i + 1)[i].ReceiptHandle, 0))
				require.Equal(t, memsqs.Visible, state(i))
			}
			show(0)
			require.NoError(t, q.ChangeVisibility(t.Context(), q.Peek(2)[1].ReceiptHandle, time.Second))
			require.Equal(t, memsqs.Delayed, state(1))
			msgs, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
			require.NoError(t, err)
			require.Equal(t, "a", msgs[0].Body)
			show(0)
			for i := range 3 {
				require.NoError(t, q.Delete(t.Context(), q.Peek(1)[0].ReceiptHandle))
				require.Equal(t, 2-i, q.Stats().Messages)
			}
			require.Equal(t, uint64(3), q.Stats().Deleted)

			_, err = q.Send(t.Context(), memsqs.SendInput{Body: "dead letter", GroupID: "g"})
			require.NoError(t, err)
			show(0)
			msgs, err = q.Receive(t.Context(), memsqs.ReceiveInput{})
			require.NoError(t, err)
			require.NoError(t, q.MoveToDeadLetterQueue(t.Context(), msgs[0].ReceiptHandle, q, nil))
			require.NoError(t, q.ChangeVisibility(t.Context(), q.Peek(1)[0].ReceiptHandle, time.Minute))
			show(0)

			_, err = q.Receive(t.Context(), memsqs.ReceiveInput{})
			require.NoError(t, err)
			time.Sleep(13 * time.Hour)
			require.NoError(t, q.ChangeVisibility(t.Context(), q.Peek(1)[0].ReceiptHandle, time.Minute))
			require.NoError(t, q.MoveToDeadLetterQueue(t.Context(), q.Peek(1)[0].ReceiptHandle, q, nil))
		}
	})
}
