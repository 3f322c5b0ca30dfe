package memsqs_test

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// crash returns the configuration with which a queue starts after a crash has interrupted its receivers.
func crash(s *memoryStore) memsqs.Config {
	q := s.queue("")
	for i := range q.messages {
		if r := &q.messages[i]; r.Position.Due > q.latest.Age && !r.Retrying {
			r.Interrupted, r.Position.Due = true, q.latest.Age
		}
	}
	return memsqs.Config{Journals: []memsqs.Journal{s}, Snapshot: s.snapshot("")}
}

func TestInterruptedMessagesComeOneAtATime(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		s := new(memoryStore)
		q := newQ(crash(s))
		send(t, q, "a", "b", "c", "d", "e")
		receiveAll(t, q, "a", "b", "c", "d", "e")

		q = newQ(crash(s))
		a := receiveAll(t, q, "a")[0]
		changeVisibility(t, q, a, time.Minute) // a heartbeat does not end the trial
		send(t, q, "new")
		deleteAll(t, q, receiveAll(t, q, "new")...)
		require.Equal(t, memsqs.ReasonInterrupted, q.Explain().Reason)
		require.Contains(t, q.Explain().String(), "wait for message "+a.ID)

		q = newQ(crash(s)) // the message that has crashed again goes last
		b := receiveAll(t, q, "b")
		waiting := startReceive(t.Context(), q, longPoll)
		deleteAll(t, q, b...)
		giveBack(t, q, requireAnswer(t, waiting, 0, "c")[0], time.Hour, memsqs.Failure{Error: "failed"})
		receiveAll(t, q, "d")
		time.Sleep(30 * time.Second)
		deleteAll(t, q, receiveAll(t, q, "e", "d")...)
		require.Equal(t, 3, receiveAll(t, q, "a")[0].ReceiveCount)
	})
}

func TestInterruptedMessagesDoNotExpireUntried(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		s := new(memoryStore)
		q := newQ(crash(s))
		send(t, q, "a", "b", "c")
		receiveAll(t, q, "a", "b", "c")
		time.Sleep(20 * time.Minute)

		cfg := crash(s)
		cfg.Retention, cfg.VisibilityTimeout = time.Hour, new(time.Hour)
		q = newQ(cfg)
		receiveAll(t, q, "a")
		time.Sleep(20*time.Minute - time.Second)
		requireAnswer(t, startReceive(t.Context(), q, memsqs.ReceiveInput{WaitTime: seconds(20)}), time.Second, "b")
		receiveAll(t, q, "c")
	})
}

func TestTurnOfAnInterruptedMessageIsBounded(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		s := new(memoryStore)
		q := newQ(crash(s))
		send(t, q, "postponed", "hangs", "patient", "last")
		receiveAll(t, q, "postponed", "hangs", "patient", "last")

		q = newQ(crash(s))
		changeVisibility(t, q, receiveAll(t, q, "postponed")[0], 6*time.Hour)
		time.Sleep(29 * time.Second)
		hangs := requireAnswer(t, startReceive(t.Context(), q, longPoll), time.Second, "hangs")[0]
		for range 30 * 3 {
			receiveNone(t, q)
			time.Sleep(20 * time.Second)
			changeVisibility(t, q, hangs, time.Hour)
		}
		require.Len(t, receive(t, q, memsqs.ReceiveInput{VisibilityTimeout: new(12 * time.Hour)}), 1)
		time.Sleep(30*time.Minute - time.Second)
		requireAnswer(t, startReceive(t.Context(), q, longPoll), time.Second, "last")
	})
}

// With random calls and crashes, receivers never have two interrupted messages, FIFO groups keep
// their order, and no message is left behind.
func TestInterruptedMessagesInGroups(t *testing.T) {
	defer memsqs.SetLimits(1000, 2)()
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		rng := rand.New(rand.NewPCG(1, 2))
		s := new(memoryStore)
		q := newQ(crash(s))
		var held []memsqs.Message
		trial, trials := "", 0
		for i := range 3000 {
			switch n := rng.IntN(20); {
			case n == 0:
				q, held, trial = newQ(crash(s)), nil, ""
			case n < 5:
				sendInput(t, q, memsqs.SendInput{Body: strconv.Itoa(i), GroupID: strconv.Itoa(rng.IntN(3))})
			case n < 10:
				left, reason := q.Peek(1e6), q.Explain().Reason
				msgs := receive(t, q, memsqs.ReceiveInput{MaxMessages: 1 + rng.IntN(10)})
				require.Equal(t, reason == "", len(msgs) > 0)
				for _, m := range msgs {
					at := slices.IndexFunc(left, func(p memsqs.MessageState) bool { return p.ID == m.ID || q.FIFO() && p.GroupID == m.GroupID })
					require.Equal(t, m.ID, left[at].ID)
					if left[at].Interrupted {
						require.Empty(t, trial)
						trial, trials = m.ID, trials+1
					}
					left = slices.Delete(left, at, at+1)
				}
				held = append(held, msgs...)
			case len(held) > 0:
				at := rng.IntN(len(held))
				if n < 18 {
					deleteAll(t, q, held[at])
				} else {
					changeVisibility(t, q, held[at], 0)
				}
				if held[at].ID == trial {
					trial = ""
				}
				held = slices.Delete(held, at, at+1)
			}
			require.NoError(t, q.Check())
		}
		require.Greater(t, trials, 50)
		deleteAll(t, q, held...)
		for range q.Stats().Messages {
			deleteAll(t, q, receiveOne(t, q))
		}
	})
}
