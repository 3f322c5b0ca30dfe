package memsqs_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// A bodyStore is a memoryStore that keeps the bodies for its queues.
type bodyStore struct {
	memoryStore
	loads  int
	onLoad func(body string) error // can be nil
}

func (*bodyStore) LoadsBodies() {}

func (s *bodyStore) config(name string, others ...memsqs.Journal) memsqs.Config {
	snapshot := s.snapshot(name)
	snapshot.StoreBody = func(body string) memsqs.StoredBody {
		if body == "short" {
			return nil
		}
		return &storedBody{s, body}
	}
	return memsqs.Config{Name: name, Snapshot: snapshot, Journals: append(others, s)}
}

type storedBody struct {
	store *bodyStore
	text  string
}

func (b *storedBody) Len() int { return len(b.text) }

func (b *storedBody) Load() (string, error) {
	b.store.loads++
	if b.store.onLoad != nil {
		if err := b.store.onLoad(b.text); err != nil {
			return "", err
		}
	}
	return b.text, nil
}

func TestStoredBodyIsLoadedOnlyWhenNeeded(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		s := new(bodyStore)
		send(t, newQ(s.config("q")), "stored")
		require.Empty(t, s.queue("q").messages[0].Body)
		cfg := s.config("q")
		cfg.Limit = &memsqs.Limit{MaxBytes: 11}
		q, dead := newQ(cfg), newQ(s.config("dead"))
		for m := range memsqs.Browse(q) {
			require.NoError(t, q.MoveToDeadLetterQueue(t.Context(), m.ReceiptHandle(), dead, nil))
		}
		moved, err := dead.Redrive(t.Context(), nil, 0)
		require.NoError(t, err)
		require.Equal(t, 1, moved)
		send(t, q, "short")
		require.False(t, cfg.Limit.Fits(1, 1))
		require.Zero(t, s.loads)

		s.onLoad = func(string) error { return q.Check() } // which needs the lock
		require.Equal(t, []string{"stored", "short"}, contents(q))
		deleteAll(t, q, receiveAll(t, q, "stored", "short")...)
		require.Equal(t, 2, s.loads)
		require.True(t, cfg.Limit.Fits(1, 11))
		waiting := startReceive(t.Context(), q, longPoll)
		send(t, q, "awaited")
		requireAnswer(t, waiting, 0, "awaited")
	})
}

func TestJournalsGetStoredBodies(t *testing.T) {
	s := new(bodyStore)
	var got []string
	log := journalFunc(func(c *memsqs.Change) error {
		for _, r := range []*memsqs.Record{&c.Message, c.Moved} {
			if r != nil {
				require.Nil(t, r.StoredBody)
				got = append(got, string(c.Event)+" "+r.Body)
			}
		}
		return nil
	})
	q, dead := newQueue(t, s.config("q", log)), newQueue(t, s.config("dead", log))
	send(t, q, "a")
	require.NoError(t, q.MoveToDeadLetterQueue(t.Context(), receiveOne(t, q).ReceiptHandle, dead, nil))
	require.Empty(t, s.queue("dead").messages[0].Body)
	deleteAll(t, dead, dead.Peek(1)[0].Message)
	require.Equal(t, []string{"sent a", "received a", "moved a", "moved a", "arrived a", "deleted a"}, got)
}

func TestDamagedBodyIsSkipped(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		s := &bodyStore{onLoad: func(body string) error {
			if body == "g-bad" {
				return fmt.Errorf("damaged: %w", memsqs.ErrMessageGone)
			}
			return nil
		}}
		q := newQ(s.config(""))
		send(t, q, "g-bad", "g-bad", "g-1", "g-2", "g-bad", "g-3")
		in := memsqs.ReceiveInput{AttemptID: "id"}
		first := receive(t, q, in)
		require.Equal(t, []string{"g-1"}, bodies(first))
		if q.FIFO() {
			require.Equal(t, first, receive(t, q, in))
		}
		deleteAll(t, q, first...)
		deleteAll(t, q, receiveAll(t, q, "g-2", "g-3")...)
		send(t, q, "g-bad", "g-4")
		require.Equal(t, "g-4", q.Peek(1)[0].Body)
		require.Len(t, s.queue("").messages, 1)
	})
}

func TestPurgeWhileBodyLoads(t *testing.T) {
	s := new(bodyStore)
	q := newQueue(t, s.config(""))
	send(t, q, "purged")
	s.onLoad = func(string) error {
		s.onLoad = nil
		require.NoError(t, q.Purge(t.Context()))
		send(t, q, "next")
		return memsqs.ErrMessageGone
	}
	receiveAll(t, q, "next")
	require.Zero(t, q.Stats().Deleted)
}

// A store that cannot read closes the queue, and still has each message exactly once.
func TestBodyCannotBeLoaded(t *testing.T) {
	broken := errors.New("input/output error")
	quiet := journalFunc(func(*memsqs.Change) error { return nil })
	for _, call := range []string{"receive", "dead letter", "redrive"} {
		t.Run(call, func(t *testing.T) {
			s := new(bodyStore)
			other, cfg := newQueue(t, s.config("other")), s.config("q")
			if call != "receive" {
				cfg = s.config("q", quiet)
				cfg.DeadLetterQueue, cfg.MaxReceiveCount = other, 1
			}
			cfg.VisibilityTimeout = seconds(0)
			q := newQueue(t, cfg)
			send(t, q, "a", "b")
			receiveAll(t, q, "a", "b")
			s.onLoad = func(string) error { return broken }
			var err error
			if call == "redrive" {
				_, err = q.Redrive(t.Context(), other, 0)
			} else {
				_, err = q.Receive(t.Context(), memsqs.ReceiveInput{})
			}
			require.ErrorIs(t, err, broken)
			require.ErrorIs(t, q.Err(), broken)
			s.onLoad = nil
			require.Equal(t, []string{"a", "b"}, append(contents(newQueue(t, s.config("other"))), contents(newQueue(t, s.config("q")))...))
		})
	}
}
