package memsqs_test

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

const tenYears = 10 * 365 * 24 * time.Hour

func TestForeverIsTheOnlyRetentionAboveTwoWeeks(t *testing.T) {
	for _, d := range []time.Duration{15 * 24 * time.Hour, tenYears, memsqs.Forever - 1, memsqs.Forever + 1, -memsqs.Forever, math.MaxInt64} {
		_, err := memsqs.NewQueue(memsqs.Config{Retention: d})
		requireRefused(t, err, memsqs.ErrInvalidConfig, "Retention", d.String(), "memsqs.Forever")
		require.NotContains(t, err.Error(), "unit")
	}
}

func TestRetentionWithoutAUnitGetsAHint(t *testing.T) {
	for _, d := range []time.Duration{7, 86_400, 1_209_600} {
		_, err := memsqs.NewQueue(memsqs.Config{Retention: d})
		requireRefused(t, err, memsqs.ErrInvalidConfig, "Retention", "add a unit")
	}
}

func TestForeverKeepsAMessage(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		q := newQ(memsqs.Config{Retention: memsqs.Forever})
		send(t, q, "a")
		time.Sleep(tenYears)
		require.Equal(t, tenYears, q.Stats().OldestAge)

		m := receiveOne(t, q)
		_, left, err := memsqs.Progress(q, m.ReceiptHandle)
		require.NoError(t, err)
		require.Equal(t, memsqs.Forever-tenYears, left)
		changeVisibility(t, q, m, 10*time.Second)
		answer := startReceive(t.Context(), q, memsqs.ReceiveInput{WaitTime: seconds(20)})
		deleteAll(t, q, requireAnswer(t, answer, 10*time.Second, "a")...)
	})
}

func TestConfigureToAndFromForever(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		q := newQ(memsqs.Config{Retention: time.Hour})
		send(t, q, "expired")
		time.Sleep(time.Minute)
		send(t, q, "old")
		time.Sleep(time.Hour - time.Minute)
		configure(t, q, func(cfg *memsqs.Config) { cfg.Retention = memsqs.Forever })
		time.Sleep(tenYears)
		send(t, q, "new")
		require.Equal(t, []string{"old", "new"}, contents(q))
		configure(t, q, func(cfg *memsqs.Config) { cfg.Retention = 0 })
		require.Equal(t, []string{"new"}, contents(q))
	})
}

func TestForeverWithDeadLettersAndRedrive(t *testing.T) {
	for _, retention := range []time.Duration{time.Hour, memsqs.Forever} {
		cfg, forever := memsqs.Config{Retention: retention}, memsqs.Config{Retention: memsqs.Forever}
		onDeadLetterPair(t, cfg, forever, func(t *testing.T, q, dead queue) {
			send(t, q, "a")
			time.Sleep(retention / 10)
			require.NoError(t, q.MoveToDeadLetterQueue(t.Context(), receiveOne(t, q).ReceiptHandle, nil, nil))
			time.Sleep(tenYears)
			moved, err := dead.Redrive(t.Context(), nil, 0)
			require.NoError(t, err)
			require.Equal(t, 1, moved)
			time.Sleep(time.Minute)
			receiveAll(t, q, "a")
		})
	}
}

// Only a FIFO queue starts the retention of a dead letter again (rule 15.6).
func TestForeverDoesNotPassToTheDeadLetterQueue(t *testing.T) {
	onDeadLetterPair(t, memsqs.Config{Retention: memsqs.Forever}, memsqs.Config{}, func(t *testing.T, q, dead queue) {
		send(t, q, "a")
		time.Sleep(tenYears)
		require.NoError(t, q.MoveToDeadLetterQueue(t.Context(), receiveOne(t, q).ReceiptHandle, nil, nil))
		require.Equal(t, !q.FIFO(), dead.Stats().Expired == 1)
	})
}

func TestForeverKeepsItsRoomInALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{Retention: memsqs.Forever, Limit: &memsqs.Limit{MaxMessages: 1}})
		send(t, q, "a")
		time.Sleep(tenYears)
		_, err := q.Send(t.Context(), memsqs.SendInput{Body: "b"})
		require.ErrorIs(t, err, memsqs.ErrQueueFull)
	})
}

func TestForeverDoesNotOverflowInAnOldQueue(t *testing.T) {
	clock := new(memsqs.ManualClock)
	q := newQueue(t, memsqs.Config{Retention: memsqs.Forever, Clock: clock})
	clock.Advance(14 * tenYears)
	send(t, q, "a")
	clock.Advance(math.MaxInt64)
	deleteAll(t, q, receiveAll(t, q, "a")...)
}
