package durable

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

func TestRestartKeepsBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := newPath(t)
		s, q := openOrders(t, path, Options{})
		send(t, q, "a")
		attempts := 0
		for start := range 5 {
			c := pubsub.Consumer{Queue: q, Backoff: pubsub.Constant(time.Hour), Logger: slog.New(slog.DiscardHandler),
				Handler: func(context.Context, memsqs.Message) error { attempts++; return errors.New("later") }}
			ctx, cancel := context.WithTimeout(t.Context(), 14*time.Minute)
			c.Run(ctx)
			cancel()
			require.Equal(t, 1+start/4, attempts)
			if start%2 == 1 {
				path = crash(t, path)
			}
			require.NoError(t, s.Close())
			s, q = openOrders(t, path, Options{})
			require.Equal(t, "later", q.Peek(1)[0].Failure.Error)
		}
	})
}

// One message kills the process. Those that were in flight with it do not become dead letters.
func TestPoisonMessageSparesOthers(t *testing.T) {
	for _, suffix := range []string{"", ".fifo"} {
		path := newPath(t)
		var q, dead memsqs.AnyQueue
		start := func() *Store {
			s := openStore(t, path, Options{noSync: true})
			q, dead = sampleQueues(t, s, suffix, memsqs.Config{})
			return s
		}
		start()
		send(t, q, "a", "poison", "b", "c")
		require.Len(t, receive(t, q), 4)
		path = crash(t, path)
		require.NoError(t, start().Close(), "a clean start in between forgets nothing")
		start()
		send(t, q, "new")
		var handled [][]string
		for msgs := receive(t, q); len(msgs) > 0; msgs = receive(t, q) {
			if slices.Contains(bodies(msgs), "poison") {
				path = crash(t, path)
				start()
				continue
			}
			handled = append(handled, bodies(msgs))
			for _, m := range msgs {
				require.NoError(t, q.Delete(t.Context(), m.ReceiptHandle))
			}
		}
		require.Equal(t, [][]string{{"a", "new"}, {"b"}, {"c"}}, handled)
		require.Equal(t, []string{"poison"}, bodies(receive(t, dead)))
		require.Contains(t, dead.Peek(1)[0].Failure.Error, "the program ended")
	}
}

func TestCloseInterruptsNothing(t *testing.T) {
	path := newPath(t)
	s, q := openOrders(t, path, Options{})
	send(t, q, "a", "b")
	receive(t, q)
	require.NoError(t, s.Close())
	_, q = openOrders(t, path, Options{})
	require.Len(t, receive(t, q), 2)
}

// Each kind of damage is an error, until one start sets it aside. A failed start takes no room of a Limit.
func TestSetAsideDamaged(t *testing.T) {
	for damage, want := range map[string]struct{ left, aside int }{
		"UPDATE messages SET body = 'x' WHERE rowid > 1":  {1, 2},
		"UPDATE messages SET due = 'x' WHERE rowid = 2":   {2, 1},
		"UPDATE messages SET body_id = 1 WHERE rowid = 3": {2, 1},
		"UPDATE bodies SET body = upper(body)":            {1, 2},
		"DELETE FROM bodies WHERE id = 2":                 {2, 1},
		"DELETE FROM messages WHERE rowid = 1":            {2, 0},
		"UPDATE removed SET id = 'x'":                     {3, 0},
		"UPDATE queues SET clock = 'x', last_number = 1":  {3, 0},
		"DELETE FROM metadata":                            {3, 0},
	} {
		t.Run(damage, func(t *testing.T) {
			path, cfg := newPath(t), memsqs.Config{Name: "jobs.fifo", Limit: &memsqs.Limit{MaxMessages: 4}}
			s := openStore(t, path, Options{noSync: true})
			q := openIn(t, s, cfg)
			for _, body := range []string{"a", long("b"), long("c"), "d"} {
				_, err := q.Send(t.Context(), memsqs.SendInput{Body: body, GroupID: "g", DeduplicationID: body[:1]})
				require.NoError(t, err)
			}
			require.NoError(t, q.Delete(t.Context(), q.Peek(4)[3].ReceiptHandle))
			require.NoError(t, s.Close())
			execute(t, path, damage)

			s, err := Open(path, Options{noSync: true})
			if err == nil {
				_, err = s.FIFOQueue(cfg)
				require.NoError(t, s.Close())
			}
			require.ErrorIs(t, err, ErrDamaged)
			require.True(t, cfg.Limit.Fits(4, 0))
			var log logBuffer
			for _, opts := range []Options{{SetAsideDamaged: true, Logger: log.logger()}, {}} {
				s = openStore(t, path, opts)
				require.Len(t, receive(t, openIn(t, s, cfg)), want.left)
				require.Equal(t, []QueueInfo{{Name: cfg.Name, FIFO: true, Open: true, Messages: want.left, Damaged: want.aside}}, s.Queues())
				require.NoError(t, s.Close())
			}
			require.Equal(t, max(1, want.aside), strings.Count(log.String(), "queue=jobs.fifo"))
		})
	}
}

// A queue is opened again while a message moves into it. The message is there, unless the queue was removed.
func TestReopenDuringMove(t *testing.T) {
	for _, remove := range []bool{false, true} {
		s, cfg := openStore(t, newPath(t), Options{noSync: true, BodyCache: 1}), memsqs.Config{Name: "dead"}
		dead, moving := openIn(t, s, cfg), make(chan struct{})
		slow := journalFunc(func(c *memsqs.Change) error {
			if c.Event == memsqs.EventMoved {
				close(moving)
				time.Sleep(100 * time.Millisecond) // a bubble cannot wait for a mutex
			}
			return nil
		})
		q := openIn(t, s, memsqs.Config{Name: "orders", Journals: []memsqs.Journal{slow}})
		send(t, q, long("a"))
		handle, moved := receive(t, q)[0].ReceiptHandle, make(chan error)
		go func() { moved <- q.MoveToDeadLetterQueue(t.Context(), handle, dead, nil) }()
		<-moving
		if dead.Close(); remove {
			require.NoError(t, s.Remove("dead"))
		}
		again := openIn(t, s, cfg)
		require.NoError(t, <-moved)
		require.Len(t, receive(t, again), int(bit(!remove)))
		require.EqualValues(t, bit(!remove), s.Queues()[0].Messages)
		requireNoOrphans(t, s)
	}
}

func TestNilPointerAsClock(t *testing.T) {
	s := openStore(t, newPath(t), Options{noSync: true})
	_, err := s.Queue(memsqs.Config{Name: "orders", Clock: (*memsqs.ManualClock)(nil)})
	require.ErrorIs(t, err, memsqs.ErrInvalidConfig)
}

// backlogOf returns a file whose queue orders has n messages with the given attributes.
func backlogOf(t *testing.T, n int, attributes func(i int) map[string]memsqs.Attribute) string {
	path := newPath(t)
	s, q := openOrders(t, path, Options{noSync: true, SyncInterval: time.Hour})
	for i := range n {
		require.NoError(t, errorOf(q.Send(t.Context(), memsqs.SendInput{Body: "job", Attributes: attributes(i)})))
	}
	require.NoError(t, s.Close())
	return path
}

func TestStartDecodesRepeatedAttributesOnce(t *testing.T) {
	const n = 1000
	allocations := func(kinds int) float64 {
		path := backlogOf(t, n, func(i int) map[string]memsqs.Attribute { return smallMessage(i % kinds).Attributes })
		return testing.AllocsPerRun(1, func() {
			s, _ := openOrders(t, path, Options{noSync: true})
			require.NoError(t, s.Close())
		}) / n
	}
	// The exact numbers depend on the version of Go, but each decoding needs a map and its entries.
	require.Less(t, allocations(5), allocations(n)-2)
}

func TestStartKeepsTheAttributesOfMessagesApart(t *testing.T) {
	const n = 5 * maxRemembered
	attributes := func(i int) map[string]memsqs.Attribute {
		value := i // Every other message has a value of its own.
		if i%2 == 1 {
			value = i % 3
		}
		padding := strings.Repeat("-", value%2*maxRememberedSize)
		return map[string]memsqs.Attribute{
			"text":  {DataType: "String", StringValue: fmt.Sprint(value, padding)},
			"bytes": {DataType: "Binary", BinaryValue: []byte{1, byte(value)}},
		}
	}
	_, q := openOrders(t, backlogOf(t, n, attributes), Options{noSync: true, SyncInterval: time.Hour})
	for i := range n {
		msgs, err := q.Receive(t.Context(), memsqs.ReceiveInput{})
		require.NoError(t, err)
		require.Equal(t, attributes(i), msgs[0].Attributes)
		msgs[0].Attributes["bytes"].BinaryValue[0] = 9
		delete(msgs[0].Attributes, "text")
	}
}
