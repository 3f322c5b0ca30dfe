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

// failMessages leaves n messages of a tenant in a backoff. The queue must have no visible messages.
func failMessages(t *testing.T, q *memsqs.Queue, tenant string, n int) {
	for range n {
		sendInput(t, q, memsqs.SendInput{Body: tenant, GroupID: tenant})
		m := receive(t, q, memsqs.ReceiveInput{})[0]
		change := memsqs.VisibilityChange{ReceiptHandle: m.ReceiptHandle, Timeout: time.Hour, Failure: memsqs.Failure{Error: "down"}}
		require.NoError(t, q.ChangeVisibilityBatch(t.Context(), []memsqs.VisibilityChange{change}))
	}
}

// A tenant has 30 messages in flight, beside 500 of another tenant (rule 17.2).
func TestNoisyThresholdLeavesRetriesOutOfTheTotal(t *testing.T) {
	for name, tt := range map[string]struct {
		threshold    int
		retriesStart bool
		noisy        []string
	}{
		"the rule of SQS":     {threshold: 0},
		"a low threshold":     {threshold: 2, noisy: []string{"flood"}},
		"a threshold of 30":   {threshold: 30, noisy: []string{"flood"}},
		"the retries started": {threshold: 2, retriesStart: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newQueue(t, memsqs.Config{NoisyThreshold: tt.threshold})
				failMessages(t, q, "broken", 500)
				if tt.retriesStart {
					time.Sleep(time.Hour)
					for range 50 {
						receive(t, q, memsqs.ReceiveInput{MaxMessages: 10})
					}
				}
				for range 100 {
					sendInput(t, q, memsqs.SendInput{Body: "flood", GroupID: "flood"})
				}
				for range 3 {
					receive(t, q, memsqs.ReceiveInput{MaxMessages: 10})
				}
				require.Equal(t, tt.noisy, q.Stats().Noisy)
			})
		})
	}
}

// With one handler, only its retries can show that a tenant takes more than its share.
func TestRetriesCountForTheirOwnTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{NoisyThreshold: 2})
		failMessages(t, q, "broken", 5)
		for _, tenant := range []string{"broken", "broken", "quiet"} {
			sendInput(t, q, memsqs.SendInput{Body: tenant, GroupID: tenant})
		}
		deleteAll(t, q, receive(t, q, memsqs.ReceiveInput{})...)
		time.Sleep(10 * time.Minute) // The tenant still has messages in flight, so it stays noisy.
		require.Equal(t, []string{"quiet"}, bodies(receive(t, q, memsqs.ReceiveInput{})))
	})
}
