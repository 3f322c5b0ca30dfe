package memsqs_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// Three tenants send 10 messages a second each, and a fourth sends 100,000 at once. 100 consumers need a
// second for each message. The backlog of the fourth does not delay the others (rules 17.1 to 17.4).
func TestFairQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{WaitTime: 20 * time.Second})
		start := time.Now()
		for i := range 10_000 {
			in := make([]memsqs.SendInput, 10)
			for j := range in {
				in[j] = memsqs.SendInput{Body: fmt.Sprint(10*i + j), GroupID: "noisy"}
			}
			_, err := q.SendBatch(t.Context(), in)
			require.NoError(t, err)
		}
		longest := make(chan time.Duration)
		for range 100 {
			go func() {
				var wait time.Duration
				for time.Since(start) < time.Minute {
					msgs, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
					if err != nil {
						t.Error(err)
					}
					for _, m := range msgs {
						if m.GroupID != "noisy" {
							wait = max(wait, time.Since(m.SentAt))
						}
						time.Sleep(time.Second)
						if err := q.Delete(t.Context(), m.ReceiptHandle); err != nil {
							t.Error(err)
						}
					}
				}
				longest <- wait
			}()
		}
		for range 600 {
			time.Sleep(100 * time.Millisecond)
			for i := range 3 {
				_, err := q.Send(t.Context(), memsqs.SendInput{Body: "quiet", GroupID: fmt.Sprint(i)})
				require.NoError(t, err)
			}
		}
		require.Equal(t, []string{"noisy"}, q.Stats().Noisy)
		for range 100 {
			require.LessOrEqual(t, <-longest, 2*time.Second)
		}
	})
}

// Ten handlers never have 30 messages in flight.
func TestNoisyThreshold(t *testing.T) {
	for threshold, want := range map[int]string{0: "noisy", 11: "noisy", 10: "quiet", 1: "quiet"} {
		q := newQueue(t, memsqs.Config{NoisyThreshold: threshold})
		for range 100 {
			sendInput(t, q, memsqs.SendInput{Body: "noisy", GroupID: "noisy"})
		}
		sendInput(t, q, memsqs.SendInput{Body: "quiet", GroupID: "quiet"})
		deleteAll(t, q, receive(t, q, memsqs.ReceiveInput{MaxMessages: 10})...)
		require.Equal(t, []string{want}, bodies(receive(t, q, memsqs.ReceiveInput{})), threshold)
	}
	_, err := memsqs.NewQueue(memsqs.Config{NoisyThreshold: -1})
	requireRefused(t, err, memsqs.ErrInvalidConfig, "NoisyThreshold is -1")
	_, err = memsqs.NewFIFOQueue(memsqs.Config{NoisyThreshold: 5})
	requireRefused(t, err, memsqs.ErrInvalidConfig, "only for standard queues")
}
