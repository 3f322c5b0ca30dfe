package memsqs_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// giveBack gives a received message back with a Failure.
func giveBack(t testing.TB, q queue, m memsqs.Message, backoff time.Duration, f memsqs.Failure) {
	t.Helper()
	change := memsqs.VisibilityChange{ReceiptHandle: m.ReceiptHandle, Timeout: backoff, Failure: f}
	require.NoError(t, q.ChangeVisibilityBatch(t.Context(), []memsqs.VisibilityChange{change}))
}

// A Failure stays with its message through a restart, the next attempt and the dead-letter queue.
func TestFailure(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		requireState := func(q queue, state memsqs.State, retrying bool, f memsqs.Failure) {
			t.Helper()
			m := q.Peek(1)[0]
			require.Equal(t, []any{state, retrying, f}, []any{m.State, m.Retrying, m.Failure})
		}
		s := new(memoryStore)
		dead := newQ(memsqs.Config{Name: "dead", Journals: []memsqs.Journal{s}})
		cfg := memsqs.Config{Journals: []memsqs.Journal{s}, DeadLetterQueue: dead, MaxReceiveCount: 2}
		q := newQ(cfg)
		send(t, q, "a")
		first, second := memsqs.Failure{Error: "timeout", MaxAttempts: 2}, memsqs.Failure{Error: "refused"}
		giveBack(t, q, receiveOne(t, q), time.Hour, first)
		requireState(q, memsqs.InFlight, true, first)

		cfg.Snapshot = s.snapshot("")
		q = newQ(cfg)
		require.Equal(t, 1, q.Stats().Retrying)
		requireVisibleAfter(t, q, time.Hour)
		requireState(q, memsqs.Visible, true, first)
		m := receiveOne(t, q)
		changeVisibility(t, q, m, time.Minute)
		requireState(q, memsqs.InFlight, false, first)

		giveBack(t, q, m, 0, second)
		receiveNone(t, q)
		requireState(dead, memsqs.Visible, false, second)
		_, err := dead.Redrive(t.Context(), nil, 0)
		require.NoError(t, err)
		requireState(q, memsqs.Visible, false, memsqs.Failure{})
	})
}

// A late receiver cannot say that the attempt of another receiver has failed.
func TestFailureOfEarlierReceive(t *testing.T) {
	q := newQueue(t, memsqs.Config{VisibilityTimeout: seconds(0)})
	send(t, q, "a")
	late := receiveOne(t, q)
	receiveOne(t, q)
	giveBack(t, q, late, time.Hour, memsqs.Failure{Error: "late"})
	require.False(t, q.Peek(1)[0].Retrying)
	requireCounts(t, q, 0, 1, 0)
}

func TestFailureIsShortText(t *testing.T) {
	q := newQueue(t, memsqs.Config{})
	send(t, q, "a")
	for given, want := range map[string]string{
		"a\x00\xff\uffff\nb":      "a\ufffd\ufffd\ufffd\nb",
		strings.Repeat("x", 1024): strings.Repeat("x", 1024),
		strings.Repeat("€", 1e6):  strings.Repeat("€", 341),
	} {
		giveBack(t, q, receiveOne(t, q), 0, memsqs.Failure{Error: given})
		require.Equal(t, want, q.Peek(1)[0].Failure.Error)
	}
}

func TestProgressOfDeadLetter(t *testing.T) {
	onDeadLetterPair(t, memsqs.Config{}, memsqs.Config{Retention: time.Hour}, func(t *testing.T, q, dead queue) {
		send(t, q, "a")
		old := receiveOne(t, q)
		time.Sleep(time.Minute)
		receiveNone(t, q)
		receives, retention, err := memsqs.Progress(dead, receiveOne(t, dead).ReceiptHandle)
		require.NoError(t, err)
		require.Equal(t, 1, receives)
		require.Equal(t, map[bool]time.Duration{false: 59 * time.Minute, true: time.Hour}[q.FIFO()], retention)
		_, _, err = memsqs.Progress(q, old.ReceiptHandle)
		require.ErrorIs(t, err, memsqs.ErrMessageGone)
	})
}
