package memsqs_test

import (
	"crypto/rand"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// A queue that starts from what a journal has stored goes on where the earlier queue was.
func TestSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(memoryStore)
		cfg := memsqs.Config{Snapshot: &memsqs.Snapshot{Key: [2]uint64{1, 2}}, Journals: []memsqs.Journal{s}, ContentBasedDeduplication: true}
		q := newFIFOQueue(t, cfg)
		for _, body := range []string{"a", "b", "c", "d"} {
			sendInput(t, q, memsqs.SendInput{Body: body, GroupID: body})
			time.Sleep(time.Second)
		}
		first := receive(t, q, memsqs.ReceiveInput{MaxMessages: 2})
		deleteAll(t, q, first[0])
		before := q.Peek(10)

		cfg.Snapshot = s.snapshot("")
		again := newFIFOQueue(t, cfg)
		require.Equal(t, before, again.Peek(10))
		sendInput(t, again, memsqs.SendInput{Body: "a", GroupID: "a"})
		sendInput(t, again, memsqs.SendInput{Body: "d", GroupID: "d"})
		require.EqualValues(t, 2, again.Stats().Deduplicated)
		deleteAll(t, again, first[1])
		require.Equal(t, 2, again.Stats().Messages)
	})
}

// The sequence numbers of a queue increase even if it was empty in between.
func TestSnapshotOfEmptyQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(memoryStore)
		last := ""
		for range 3 {
			q := newFIFOQueue(t, memsqs.Config{Snapshot: s.snapshot(""), Journals: []memsqs.Journal{s}, Retention: time.Minute})
			sent := sendInput(t, q, memsqs.SendInput{Body: "a", GroupID: "a", DeduplicationID: rand.Text()})
			require.Greater(t, sent.SequenceNumber, last)
			last = sent.SequenceNumber
			deleteAll(t, q, receiveOne(t, q))
			time.Sleep(time.Hour)
		}
	})
}

// A stored message counts towards the Limit, and has the Delay of the new configuration.
func TestSnapshotWithNewConfig(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(memoryStore)
		cfg := memsqs.Config{Journals: []memsqs.Journal{s}, Delay: time.Minute, Limit: &memsqs.Limit{MaxMessages: 1}}
		send(t, newFIFOQueue(t, cfg), "a")

		cfg.Snapshot, cfg.Delay, cfg.Limit = s.snapshot(""), time.Second, &memsqs.Limit{MaxMessages: 1}
		again := newFIFOQueue(t, cfg)
		_, err := again.Send(t.Context(), memsqs.SendInput{Body: "b", GroupID: "b", DeduplicationID: "b"})
		require.ErrorIs(t, err, memsqs.ErrQueueFull)
		receiveNone(t, again)
		time.Sleep(time.Second)
		deleteAll(t, again, receiveOne(t, again))
		send(t, again, "b")
	})
}

// Messages that have left their queue arrive in order, even if the program stops before the other queue has them.
func TestSnapshotOfMovedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(memoryStore)
		var crashed *memsqs.Snapshot
		crash := journalFunc(func(c *memsqs.Change) error {
			if c.Event == memsqs.EventArrived && crashed == nil {
				crashed = s.snapshot("dead") // which does not know yet that the messages have arrived
			}
			return nil
		})
		dead := newFIFOQueue(t, memsqs.Config{Name: "dead", Journals: []memsqs.Journal{crash, s}})
		q := newFIFOQueue(t, memsqs.Config{Journals: []memsqs.Journal{s}, DeadLetterQueue: dead, MaxReceiveCount: 1})
		send(t, q, "a-1", "a-2", "a-3")
		handBack := memsqs.ReceiveInput{MaxMessages: 10, VisibilityTimeout: seconds(0)}
		require.Len(t, receive(t, q, handBack), 3)
		receiveNone(t, q)

		last := newFIFOQueue(t, memsqs.Config{})
		again := newFIFOQueue(t, memsqs.Config{Snapshot: crashed, DeadLetterQueue: last, MaxReceiveCount: 1})
		msgs := receive(t, again, handBack)
		require.Equal(t, []string{"a-1", "a-2", "a-3"}, bodies(msgs))
		require.Equal(t, 2, msgs[0].ReceiveCount)
	})
}

// A dead letter has no Delay, even if it has never been received and the program stops.
func TestSnapshotOfDeadLetterWithoutReceives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(memoryStore)
		var snapshots []*memsqs.Snapshot // before and after the message has arrived
		note := journalFunc(func(*memsqs.Change) error {
			snapshots = append(snapshots, s.snapshot("dead"))
			return nil
		})
		dead := newFIFOQueue(t, memsqs.Config{Name: "dead", Journals: []memsqs.Journal{note, s, note}, Delay: time.Minute})
		q := newFIFOQueue(t, memsqs.Config{Name: "jobs", Journals: []memsqs.Journal{s}})
		send(t, q, "a")
		require.NoError(t, q.MoveToDeadLetterQueue(t.Context(), q.Peek(1)[0].ReceiptHandle, dead, nil))
		require.Len(t, snapshots, 2)
		for _, snapshot := range snapshots {
			receiveOne(t, newFIFOQueue(t, memsqs.Config{Snapshot: snapshot, Delay: time.Minute}))
		}
	})
}

// The earlier queue can have been closed before its first change.
func TestSnapshotOfUnusedQueue(t *testing.T) {
	send(t, newQueue(t, memsqs.Config{Snapshot: new(memoryStore).snapshot("")}), "a") // with a monotonic clock
}

// Snapshot.Removed can also have an older message with the same deduplication id.
func TestSnapshotRemembersLatestDuplicate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(memoryStore)
		q := newFIFOQueue(t, memsqs.Config{Journals: []memsqs.Journal{s}})
		in := memsqs.SendInput{Body: "a", GroupID: "a", DeduplicationID: "x"}
		for range 2 {
			time.Sleep(5 * time.Minute)
			sendInput(t, q, in)
			deleteAll(t, q, receiveOne(t, q))
		}
		slices.Reverse(s.queue("").removed)
		again := newFIFOQueue(t, memsqs.Config{Snapshot: s.snapshot("")})
		sendInput(t, again, in)
		require.EqualValues(t, 1, again.Stats().Deduplicated)
	})
}

func TestSnapshotCountsExpiredMessages(t *testing.T) {
	s := new(memsqs.Snapshot)
	s.Messages = func(func(memsqs.Record) bool) { s.Expired = 3 }
	require.EqualValues(t, 3, newQueue(t, memsqs.Config{Snapshot: s}).Stats().Expired)
}
