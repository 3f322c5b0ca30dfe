package main

import (
	"errors"
	"hash/maphash"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// A call is a call of a queue with its result.
type call struct {
	kind     string // send, receive, delete or change
	delivery        // of the sent message or of the receipt handle
	hide     bool   // receive, change: whether the visibility timeout is an hour or zero
	max      int    // receive: MaxMessages
	received []delivery
	err      error // delete, change
}

// A delivery is the nth receive of a message.
type delivery struct{ message, n int }

// An entry is a message in a queue, with its latest receive.
type entry struct {
	delivery
	hidden bool
}

// model returns what a queue does if only one goroutine calls it. Its state is the messages in their order. The messages
// of a FIFO queue are in one group.
func model(fifo bool) porcupine.Model {
	step := func(s []entry, c call) ([]entry, bool) {
		i := slices.IndexFunc(s, func(e entry) bool { return e.message == c.message })
		switch {
		case c.kind == "send":
			return append(s, entry{delivery: c.delivery}), true
		case c.kind == "receive":
			var received, others []entry
			var want []delivery
			for i, e := range s {
				if e.hidden || len(received) == c.max || fifo && len(received) < i {
					others = append(others, e)
					continue
				}
				e.n++
				e.hidden = c.hide
				received = append(received, e)
				want = append(want, e.delivery)
			}
			if fifo {
				return append(received, others...), slices.Equal(want, c.received)
			}
			return append(others, received...), slices.Equal(want, c.received)
		case i < 0 && c.kind == "delete":
			return s, c.err == nil
		case i < 0:
			return s, errors.Is(c.err, memsqs.ErrMessageGone)
		case fifo && (!s[i].hidden || s[i].n != c.n):
			return s, errors.Is(c.err, memsqs.ErrReceiptHandleExpired)
		}
		e := s[i]
		e.hidden = c.hide
		s = slices.Delete(s, i, i+1)
		if c.kind == "change" && fifo {
			s = slices.Insert(s, i, e)
		} else if c.kind == "change" {
			s = append(s, e)
		}
		return s, c.err == nil
	}
	seed := maphash.MakeSeed()
	return porcupine.Model{
		Init: func() any { return []entry(nil) },
		Step: func(state, input, _ any) (bool, any) {
			next, ok := step(slices.Clone(state.([]entry)), input.(call))
			return ok, next
		},
		Equal: func(a, b any) bool { return slices.Equal(a.([]entry), b.([]entry)) },
		// Overlapping sends have very many orders. Without a hash, each is compared with all others.
		Hash: func(state any) uint64 {
			var h maphash.Hash
			h.SetSeed(seed)
			for _, e := range state.([]entry) {
				maphash.WriteComparable(&h, e)
			}
			return h.Sum64()
		},
	}
}

// Concurrent calls give the same results as the same calls in some order, one after the other.
func TestQueuesAreLinearizable(t *testing.T) {
	for _, fifo := range []bool{false, true} {
		for seed := range uint64(500) {
			history := record(t, fifo, seed)
			require.Equal(t, porcupine.Ok, porcupine.CheckOperationsTimeout(model(fifo), history, time.Minute), "FIFO %v, seed %d: %+v", fifo, seed, history)
		}
	}
}

// The model refuses wrong results.
func TestModelRefusesWrongResults(t *testing.T) {
	sent, first, second := call{kind: "send", delivery: delivery{message: 1}}, []delivery{{1, 1}}, []delivery{{1, 2}}
	for _, test := range []struct {
		calls []call
		want  bool
	}{
		{[]call{sent, {kind: "receive", max: 1, received: first}, {kind: "receive", max: 1, received: second}}, true},
		{[]call{sent, {kind: "receive", max: 1, received: first, hide: true}, {kind: "receive", max: 1, received: second}}, false}, // twice
		{[]call{sent, {kind: "receive", max: 1}}, false},                                                                           // lost
	} {
		var history []porcupine.Operation
		for i, c := range test.calls {
			history = append(history, porcupine.Operation{Input: c, Call: int64(2 * i), Return: int64(2*i + 1)})
		}
		require.Equal(t, test.want, porcupine.CheckOperations(model(false), history))
		require.Equal(t, test.want, porcupine.CheckOperations(model(true), history))
	}
}

// A yieldingClock interrupts some of the calls, so that calls overlap even on one processor.
type yieldingClock struct{ readings atomic.Int64 }

func (c *yieldingClock) Now() time.Time {
	if c.readings.Add(1)%4 == 0 {
		runtime.Gosched()
	}
	return time.Now()
}

func (c *yieldingClock) AfterFunc(d time.Duration, f func()) memsqs.Timer {
	return time.AfterFunc(d, f)
}

// record returns the history of three goroutines that make ten random calls each, and of some
// receives that show which messages are left.
func record(t *testing.T, fifo bool, seed uint64) (history []porcupine.Operation) {
	ctx := t.Context()
	var q memsqs.AnyQueue
	var err error
	if fifo {
		q, err = memsqs.NewFIFOQueue(memsqs.Config{Clock: new(yieldingClock)})
	} else {
		q, err = memsqs.NewQueue(memsqs.Config{Clock: new(yieldingClock)})
	}
	require.NoError(t, err)
	var (
		mu      sync.Mutex // guards history and handles
		handles []memsqs.Message
		clock   atomic.Int64
		bodies  atomic.Int64
		running sync.WaitGroup
	)
	do := func(goroutine int, kind string, rng *rand.Rand) {
		c := call{kind: kind, hide: rng.IntN(4) > 0, max: 1 + rng.IntN(3)}
		timeout := time.Duration(0)
		if c.hide {
			timeout = time.Hour
		}
		var handle string
		if kind == "delete" || kind == "change" {
			mu.Lock()
			if len(handles) > 0 {
				m := handles[len(handles)-1-rng.IntN(min(len(handles), 4))]
				body, _ := strconv.Atoi(m.Body)
				c.delivery, handle = delivery{body, m.ReceiveCount}, m.ReceiptHandle
			}
			mu.Unlock()
			if handle == "" {
				return
			}
		}
		var received []memsqs.Message
		var err error
		start := clock.Add(1)
		switch kind {
		case "send":
			c.message = int(bodies.Add(1))
			in := memsqs.SendInput{Body: strconv.Itoa(c.message)}
			if fifo {
				in.GroupID, in.DeduplicationID = "g", in.Body
			}
			_, err = q.Send(ctx, in)
		case "receive":
			received, err = q.Receive(ctx, memsqs.ReceiveInput{MaxMessages: c.max, VisibilityTimeout: &timeout})
		case "delete":
			c.err = q.Delete(ctx, handle)
		case "change":
			c.err = q.ChangeVisibility(ctx, handle, timeout)
		}
		end := clock.Add(1)
		if err != nil {
			t.Error(err)
		}
		mu.Lock()
		defer mu.Unlock()
		for _, m := range received {
			body, _ := strconv.Atoi(m.Body)
			c.received = append(c.received, delivery{body, m.ReceiveCount})
		}
		handles = append(handles, received...)
		history = append(history, porcupine.Operation{ClientId: goroutine, Input: c, Call: start, Return: end})
	}
	for i := range 3 {
		running.Go(func() {
			rng := rand.New(rand.NewPCG(seed, uint64(i)))
			for range 10 {
				do(i, []string{"send", "send", "receive", "receive", "delete", "change"}[rng.IntN(6)], rng)
			}
		})
	}
	running.Wait()
	for range 3 {
		do(3, "receive", rand.New(rand.NewPCG(seed, 3)))
	}
	return history
}
