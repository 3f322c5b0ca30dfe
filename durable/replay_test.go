package durable

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// Queues in a store answer as queues in memory do, even if the store is closed or killed, and opened again, between any
// two calls. The queues in memory are compared with the reference model in package memsqs.
func TestReplay(t *testing.T) {
	for seed := range uint64(trials(8, 40)) { // 8 have each combination of options
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			opts := Options{noSync: true, KeepInFlight: true}
			if seed%4 < 2 {
				opts.SyncInterval = time.Hour // so that a transaction has many changes
			}
			if seed%8 < 4 {
				opts.BodyCache = tinyCache
			}
			synctest.Test(t, func(t *testing.T) { replay(t, rand.New(rand.NewPCG(seed, 0)), opts, seed%2 == 0) })
		})
	}
}

// A pair is a queue in memory and the same queue in a store.
type pair struct {
	memory, stored memsqs.AnyQueue
	received       [][2]string // receipt handles
}

func replay(t *testing.T, r *rand.Rand, opts Options, fifo bool) {
	ctx := context.Background()
	dir := t.TempDir()
	path := filepath.Join(dir, "queues.db")
	suffix := map[bool]string{true: ".fifo"}[fifo]
	s := openStore(t, path, opts)
	defer func() { s.Close() }()

	var orders, dead pair
	// configure returns the configuration of the queue, or of its dead-letter queue.
	configure := func(dlq memsqs.AnyQueue) memsqs.Config {
		cfg := memsqs.Config{Name: "dead" + suffix, VisibilityTimeout: new(10 * time.Second), Retention: 10 * time.Minute}
		if dlq != nil {
			cfg.Name, cfg.Delay = "orders"+suffix, 2*time.Second
			cfg.DeadLetterQueue, cfg.MaxReceiveCount = dlq, 3
		}
		return cfg
	}
	inMemory := func(cfg memsqs.Config) memsqs.AnyQueue {
		var q memsqs.AnyQueue
		var err error
		if fifo {
			q, err = memsqs.NewFIFOQueue(cfg)
		} else {
			q, err = memsqs.NewQueue(cfg)
		}
		require.NoError(t, err)
		return q
	}
	openStored := func() {
		dead.stored = openIn(t, s, configure(nil))
		orders.stored = openIn(t, s, configure(dead.stored))
	}
	dead.memory = inMemory(configure(nil))
	orders.memory = inMemory(configure(dead.memory))
	openStored()

	for step := range 150 {
		p := &orders
		if r.IntN(4) == 0 {
			p = &dead
		}
		var call func(q memsqs.AnyQueue, side int) (any, error)
		handle := func(side int) string { return "" }
		if len(p.received) > 0 {
			pick := p.received[max(r.IntN(len(p.received)), r.IntN(len(p.received)))]
			handle = func(side int) string { return pick[side] }
		}
		name := ""
		switch n := r.IntN(100); {
		case n < 25:
			name = "send"
			in := memsqs.SendInput{Body: fmt.Sprint("body ", step, strings.Repeat("-", step%3*maxInline)), GroupID: fmt.Sprint(r.IntN(3))}
			if step%2 == 0 {
				in.Attributes = map[string]memsqs.Attribute{"a": {DataType: "String", StringValue: in.Body}}
			}
			if fifo {
				in.DeduplicationID = fmt.Sprint(r.IntN(50))
			} else if r.IntN(2) == 0 {
				in.Delay = new(time.Duration(r.IntN(5)) * time.Second)
			}
			call = func(q memsqs.AnyQueue, _ int) (any, error) { _, err := q.Send(ctx, in); return nil, err }
		case n < 50:
			name = "receive"
			in := memsqs.ReceiveInput{MaxMessages: 1 + r.IntN(4)}
			if r.IntN(3) == 0 {
				in.VisibilityTimeout = new(time.Duration(r.IntN(3)) * time.Second)
			}
			var handles [2][]string
			call = func(q memsqs.AnyQueue, side int) (any, error) {
				msgs, err := q.Receive(ctx, in)
				for i := range msgs {
					handles[side] = append(handles[side], msgs[i].ReceiptHandle)
					msgs[i] = anonymous(msgs[i])
				}
				if side == 1 && len(handles[0]) == len(handles[1]) {
					for i := range msgs {
						p.received = append(p.received, [2]string{handles[0][i], handles[1][i]})
					}
				}
				return msgs, err
			}
		case n < 62:
			name = "delete"
			call = func(q memsqs.AnyQueue, side int) (any, error) { return nil, q.Delete(ctx, handle(side)) }
		case n < 66:
			name = "fail"
			call = func(q memsqs.AnyQueue, side int) (any, error) {
				return nil, giveBack(q, handle(side), 5*time.Second, fmt.Sprint("error ", step))
			}
		case n < 72:
			name = "change visibility"
			d := time.Duration(r.IntN(20)) * time.Second
			call = func(q memsqs.AnyQueue, side int) (any, error) { return nil, q.ChangeVisibility(ctx, handle(side), d) }
		case n < 74:
			name = "purge"
			call = func(q memsqs.AnyQueue, _ int) (any, error) { return nil, q.Purge(ctx) }
		case n < 77 && (!fifo || dead.memory.Stats().InFlight == 0):
			name, p = "redrive", &dead
			call = func(q memsqs.AnyQueue, _ int) (any, error) { return q.Redrive(ctx, nil, 0) }
		case n < 90:
			time.Sleep(time.Duration(r.ExpFloat64() * float64(5*time.Second)))
			continue
		default:
			if r.IntN(2) == 0 {
				require.NoError(t, s.Close())
			} else {
				require.NoError(t, s.flush())
				path = crash(t, path)
				s.Close()
			}
			time.Sleep(time.Duration(r.IntN(3)) * 3 * time.Second)
			s = openStore(t, path, opts)
			openStored()
			requireNoOrphans(t, s)
			continue
		}
		wantValue, wantErr := call(p.memory, 0)
		value, err := call(p.stored, 1)
		require.Equal(t, wantValue, value, "step %d: %s", step, name)
		require.Equal(t, code(wantErr), code(err), "step %d: %s", step, name)
		for _, p := range []pair{orders, dead} {
			require.Equal(t, peek(p.memory), peek(p.stored), "step %d: after %s", step, name)
		}
	}
}

// code returns the code of an error, or nil.
func code(err error) error {
	var e *memsqs.Error
	if errors.As(err, &e) {
		return e.Code
	}
	return err
}

func peek(q memsqs.AnyQueue) []memsqs.MessageState {
	states := q.Peek(1000)
	for i := range states {
		states[i].Message = anonymous(states[i].Message)
	}
	return states
}

// anonymous returns m without its random ids.
func anonymous(m memsqs.Message) memsqs.Message {
	m.ID, m.ReceiptHandle, m.SequenceNumber = "", "", ""
	if len(m.DeduplicationID) == 36 { // the id of a message that has moved
		m.DeduplicationID = ""
	}
	return m
}
