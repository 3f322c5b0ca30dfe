package memsqstest_test

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

// The mutations are model-labelled, and were fixed before the check ran on them. A harmful one can
// lose or strand a message, make a good one a dead letter, let a timeout run out during the work,
// spin, make an invalid call, or spoil a stop. A harmless one only costs time, or a duplicate after
// a failure or a stop.
var (
	harmful = []mutant{
		"loop ignores the stop", "does not wait for batches", "takes no slot", "keeps the slot after an error",
		"keeps the slot when idle", "keeps the slot after a batch", "receives eleven", "no wait time",
		"waits 30 seconds", "receives with 30 nanoseconds", "receives with 5 seconds", "no pause after an error",
		"returns after an error", "pauses a day after an error", "returns when idle", "drops the last of a batch",
		"no heartbeat", "heartbeat never ends", "heartbeat ends with the stop", "heartbeat at the timeout",
		"heartbeat each minute", "heartbeat without a pause", "one heartbeat", "heartbeat gives up",
		"extends by zero", "extends by 5 seconds", "extends by 30 nanoseconds", "extends by 12 hours",
		"extends by message id", "extends only the first", "extends all but the last", "extends no finished message",
		"extends no waiting message", "malformed body ends the batch", "reads 64 KiB", "never handles",
		"ignores the handler's error", "handles in the background", "failure ends the batch", "deletes the rest on a stop",
		"parks every failure unsent", "ignores a failed copy", "copies no body", "backoff without a limit",
		"deletes the whole batch", "deletes by message id", "never deletes", "deletes an empty batch",
		"deletes with an ended context", "repeats the wrong entries", "repeats a delete without a pause or limit",
	}
	harmless = []mutant{
		"receives one", "waits 5 seconds", "receive ignores the stop", "heartbeat each second",
		"extends by 5 minutes", "deletes a malformed body", "finishes the batch on a stop", "stop cancels the handler",
		"never parks", "no backoff", "ignores failed entries", "repeats all entries",
	}
)

func TestMutants(t *testing.T) {
	for i, m := range slices.Concat(harmful, harmless) {
		if i%8 != 0 && !fullSize() {
			continue
		}
		t.Run(string(m), func(t *testing.T) {
			finding := memsqstest.FirstFinding(t, options{RequireHandle: true, Heartbeats: true, Seeds: 20}, m.run)
			t.Log(finding)
			require.Equal(t, slices.Contains(harmful, m), finding != "")
		})
	}
}

// A mutant is a plain consumer with heartbeats and batches, in which the named line is dropped or
// changed. The zero mutant is correct.
type mutant string

// vary returns the value that a mutant has in place of the right one.
func vary[V any](m mutant, right V, wrong map[mutant]V) V {
	if v, ok := wrong[m]; ok {
		return v
	}
	return right
}

type (
	durations = map[mutant]time.Duration
	contexts  = map[mutant]context.Context
	batches   = map[mutant][]memsqs.Message
)

func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func (m mutant) run(ctx context.Context, env *memsqstest.Env) error {
	var running sync.WaitGroup
	if m != "does not wait for batches" {
		defer running.Wait()
	}
	slots := make(chan struct{}, 4)
	freeUnless := func(dropped mutant) {
		if m != dropped {
			<-slots
		}
	}
	for ctx.Err() == nil || m == "loop ignores the stop" {
		if m != "takes no slot" {
			slots <- struct{}{}
		}
		msgs, err := env.Queue.Receive(vary(m, ctx, contexts{"receive ignores the stop": context.Background()}), memsqs.ReceiveInput{
			MaxMessages:       vary(m, 10, map[mutant]int{"receives eleven": 11, "receives one": 1}),
			WaitTime:          new(vary(m, 20*time.Second, durations{"no wait time": 0, "waits 30 seconds": 30 * time.Second, "waits 5 seconds": 5 * time.Second})),
			VisibilityTimeout: new(vary(m, 30*time.Second, durations{"receives with 30 nanoseconds": 30, "receives with 5 seconds": 5 * time.Second})),
		})
		switch {
		case err != nil && m == "returns after an error", err == nil && len(msgs) == 0 && m == "returns when idle":
			return nil
		case err != nil:
			freeUnless("keeps the slot after an error")
			pause(ctx, vary(m, time.Second, durations{"no pause after an error": 0, "pauses a day after an error": 24 * time.Hour}))
		case len(msgs) == 0:
			freeUnless("keeps the slot when idle")
		default:
			running.Go(func() {
				defer freeUnless("keeps the slot after a batch")
				m.process(ctx, env, vary(m, msgs, batches{"drops the last of a batch": msgs[:len(msgs)-1]}))
			})
		}
	}
	return nil
}

func (m mutant) process(ctx context.Context, env *memsqstest.Env, msgs []memsqs.Message) {
	work := context.WithoutCancel(ctx)
	beat, endBeat := context.WithCancel(vary(m, work, contexts{"heartbeat ends with the stop": ctx}))
	var mu sync.Mutex
	held := msgs
	if m != "no heartbeat" {
		go m.heartbeat(vary(m, beat, contexts{"heartbeat never ends": work}), env, func() []memsqs.Message {
			mu.Lock()
			defer mu.Unlock()
			return held
		})
	}
	var done, failed []memsqs.Message
	for i, msg := range msgs {
		if ctx.Err() != nil && m != "finishes the batch on a stop" {
			done = append(done, vary(m, nil, batches{"deletes the rest on a stop": msgs[i:]})...)
			break
		}
		mu.Lock()
		held = vary(m, msgs, batches{
			"extends only the first": msgs[:1], "extends all but the last": msgs[:len(msgs)-1],
			"extends no finished message": msgs[i:], "extends no waiting message": msgs[:i+1],
		})
		mu.Unlock()
		var order struct{ ID string }
		err := json.Unmarshal([]byte(vary(m, msg.Body, map[mutant]string{"reads 64 KiB": msg.Body[:min(len(msg.Body), 64<<10)]})), &order)
		if err != nil && m == "malformed body ends the batch" {
			break
		}
		if err == nil {
			err = m.handle(vary(m, work, contexts{"stop cancels the handler": ctx}), env, order.ID)
		} else if m == "deletes a malformed body" {
			err = nil
		}
		if err != nil && m == "failure ends the batch" {
			break
		}
		if err == nil || m.park(work, env, msg) {
			done = append(done, msg)
		} else {
			failed = append(failed, msg)
		}
	}
	endBeat()
	if m != "never deletes" {
		m.delete(vary(m, work, contexts{"deletes with an ended context": beat}), env, vary(m, done, batches{"deletes the whole batch": msgs}), msgs)
	}
	for _, msg := range vary(m, failed, batches{"no backoff": nil}) {
		backoff := time.Second << min(msg.ReceiveCount, 30)
		env.Queue.ChangeVisibility(work, msg.ReceiptHandle, vary(m, min(backoff, time.Minute), durations{"backoff without a limit": backoff}))
	}
}

func (m mutant) handle(ctx context.Context, env *memsqstest.Env, id string) error {
	switch m {
	case "never handles":
	case "ignores the handler's error":
		env.Handle(ctx, id)
	case "handles in the background":
		go env.Handle(ctx, id)
	default:
		return env.Handle(ctx, id)
	}
	return nil
}

// park copies a message to the dead-letter queue on its last receive, and reports whether it did.
func (m mutant) park(ctx context.Context, env *memsqstest.Env, msg memsqs.Message) bool {
	if msg.ReceiveCount < env.Queue.Config().MaxReceiveCount || m == "never parks" {
		return m == "parks every failure unsent"
	}
	_, err := env.DeadLetterQueue.Send(ctx, memsqs.SendInput{Body: vary(m, msg.Body, map[mutant]string{"copies no body": "failed"})})
	return err == nil || m == "ignores a failed copy"
}

func (m mutant) heartbeat(ctx context.Context, env *memsqstest.Env, held func() []memsqs.Message) {
	for pause(ctx, vary(m, 10*time.Second, durations{
		"heartbeat at the timeout": 30 * time.Second, "heartbeat each minute": time.Minute,
		"heartbeat without a pause": 0, "heartbeat each second": time.Second,
	})) {
		var changes []memsqs.VisibilityChange
		for _, msg := range held() {
			changes = append(changes, memsqs.VisibilityChange{
				ReceiptHandle: vary(m, msg.ReceiptHandle, map[mutant]string{"extends by message id": msg.ID}),
				Timeout: vary(m, 30*time.Second, durations{
					"extends by zero": 0, "extends by 5 seconds": 5 * time.Second, "extends by 30 nanoseconds": 30,
					"extends by 12 hours": 12 * time.Hour, "extends by 5 minutes": 5 * time.Minute,
				}),
			})
		}
		if err := env.Queue.ChangeVisibilityBatch(ctx, changes); m == "one heartbeat" || err != nil && m == "heartbeat gives up" {
			return
		}
	}
}

func (m mutant) delete(ctx context.Context, env *memsqstest.Env, done, all []memsqs.Message) {
	if len(done) == 0 && m != "deletes an empty batch" {
		return
	}
	for try := 0; try == 0 || m == "repeats a delete without a pause or limit" || try < 3 && pause(ctx, time.Second); try++ {
		var handles []string
		for _, msg := range done {
			handles = append(handles, vary(m, msg.ReceiptHandle, map[mutant]string{"deletes by message id": msg.ID}))
		}
		err := env.Queue.DeleteBatch(ctx, handles)
		batch, partly := errors.AsType[*memsqs.BatchError](err)
		if err == nil || partly && m == "ignores failed entries" {
			return
		}
		if partly && m != "repeats all entries" {
			sent := vary(m, done, batches{"repeats the wrong entries": all})
			done = nil
			for _, i := range slices.Sorted(maps.Keys(batch.Failed)) {
				done = append(done, sent[i])
			}
		}
	}
}
