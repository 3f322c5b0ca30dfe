package durable

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// A plainLog is the fastest durable journal that can be: it appends each change to a file, and one sync serves all calls
// that wait. Nobody could read its file again.
type plainLog struct {
	file *os.File

	mu      sync.Mutex
	pending []byte
	next    *logSync
	running *logSync
}

type logSync struct {
	writer bool
	done   chan struct{}
}

func newPlainLog(b *testing.B) *plainLog {
	file, err := os.Create(filepath.Join(b.TempDir(), "log"))
	require.NoError(b, err)
	b.Cleanup(func() { file.Close() })
	return &plainLog{file: file, next: &logSync{done: make(chan struct{})}}
}

func (l *plainLog) Write(c *memsqs.Change) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending = fmt.Appendf(l.pending, "%s %s %s %d %s\n", c.Event, c.Queue, c.Message.ID, c.Message.Position.Due, c.Message.Body)
	return nil
}

func (l *plainLog) Sync() error {
	l.mu.Lock()
	s := l.next
	if len(l.pending) == 0 {
		s = l.running
	}
	if s == nil || s.writer {
		l.mu.Unlock()
		if s != nil {
			<-s.done
		}
		return nil
	}
	s.writer = true
	if earlier := l.running; earlier != nil {
		l.mu.Unlock()
		<-earlier.done
		l.mu.Lock()
	}
	text := l.pending
	l.pending, l.next, l.running = nil, &logSync{done: make(chan struct{})}, s
	l.mu.Unlock()
	_, err := l.file.Write(text)
	if err == nil {
		err = l.file.Sync()
	}
	l.mu.Lock()
	l.running = nil
	l.mu.Unlock()
	close(s.done)
	return err
}

// A cycle is a message of 1 KB that is sent, received and deleted.
func BenchmarkCycle(b *testing.B) {
	store := func(b *testing.B, opts Options) *memsqs.Queue {
		s, err := Open(filepath.Join(b.TempDir(), "queues.db"), opts)
		require.NoError(b, err)
		b.Cleanup(func() { require.NoError(b, s.Close()) })
		q, err := s.Queue(memsqs.Config{Name: "orders"})
		require.NoError(b, err)
		return q
	}
	for _, journal := range []struct {
		name string
		open func(b *testing.B) *memsqs.Queue
	}{
		{"memory", func(b *testing.B) *memsqs.Queue {
			q, err := memsqs.NewQueue(memsqs.Config{})
			require.NoError(b, err)
			return q
		}},
		{"interval=10ms", func(b *testing.B) *memsqs.Queue { return store(b, Options{SyncInterval: 10 * time.Millisecond}) }},
		{"log", func(b *testing.B) *memsqs.Queue {
			q, err := memsqs.NewQueue(memsqs.Config{Journals: []memsqs.Journal{newPlainLog(b)}})
			require.NoError(b, err)
			return q
		}},
		{"store", func(b *testing.B) *memsqs.Queue { return store(b, Options{}) }},
	} {
		for _, writers := range []int{1, 16, 64} {
			b.Run(fmt.Sprintf("%s/writers=%d", journal.name, writers), func(b *testing.B) {
				q := journal.open(b)
				body := strings.Repeat("x", 1000)
				b.ResetTimer()
				cycles(b, q, writers, b.N, body)
				b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "cycles/s")
			})
		}
	}
}

// cycles sends, receives and deletes n messages.
func cycles(b *testing.B, q memsqs.AnyQueue, writers, n int, body string) {
	ctx := b.Context()
	var left atomic.Int64
	left.Store(int64(n))
	var wg sync.WaitGroup
	for range writers {
		wg.Go(func() {
			for left.Add(-1) >= 0 {
				_, err := q.Send(ctx, memsqs.SendInput{Body: body})
				msgs, receiveErr := q.Receive(ctx, memsqs.ReceiveInput{})
				err = errors.Join(err, receiveErr)
				for _, m := range msgs {
					err = errors.Join(err, q.Delete(ctx, m.ReceiptHandle))
				}
				if err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
}

// BenchmarkRatio compares two queues in short turns, and reports the median ratio of their speeds.
func BenchmarkRatio(b *testing.B) {
	compare := func(b *testing.B, q, base memsqs.AnyQueue, writers, size int) {
		body := strings.Repeat("x", size)
		turn := func(q memsqs.AnyQueue) float64 {
			start := time.Now()
			cycles(b, q, writers, 200+16*writers, body) // enough for a checkpoint
			return time.Since(start).Seconds()
		}
		var ratios []float64
		for b.Loop() {
			ratios = append(ratios, turn(base)/turn(q))
		}
		slices.Sort(ratios)
		b.ReportMetric(ratios[len(ratios)/2], "ratio")
		b.ReportMetric(0, "ns/op")
	}
	for _, writers := range []int{1, 16, 64} {
		b.Run(fmt.Sprint("store:log/writers=", writers), func(b *testing.B) {
			log, err := memsqs.NewQueue(memsqs.Config{Journals: []memsqs.Journal{newPlainLog(b)}})
			require.NoError(b, err)
			_, q := openOrders(b, newPath(b), Options{})
			compare(b, q, log, writers, 1024)
		})
		for _, size := range []int{1024, 100_000} {
			b.Run(fmt.Sprintf("cache:none/writers=%d/bytes=%d", writers, size), func(b *testing.B) {
				_, q := openOrders(b, newPath(b), Options{BodyCache: 64 << 20})
				_, base := openOrders(b, newPath(b), Options{})
				compare(b, q, base, writers, size)
			})
		}
	}
}

// BenchmarkOpen opens a backlog of small messages, whose two attributes either differ or repeat.
func BenchmarkOpen(b *testing.B) {
	const n = 200_000
	for _, attributes := range []string{"different", "repeated"} {
		path := newPath(b)
		s, q := openOrders(b, path, Options{SyncInterval: time.Second, BodyCache: 64 << 20})
		for i := range n {
			in := smallMessage(i)
			if attributes == "repeated" {
				in.Attributes = smallMessage(i % 5).Attributes
			}
			require.NoError(b, errorOf(q.Send(b.Context(), in)))
		}
		require.NoError(b, s.Close())
		for _, cache := range []int64{64 << 20, 0} {
			b.Run(fmt.Sprintf("%s/BodyCache=%d", attributes, cache), func(b *testing.B) {
				var q memsqs.AnyQueue
				before := heap()
				for b.Loop() {
					s, err := Open(path, Options{BodyCache: cache})
					require.NoError(b, err)
					q = openIn(b, s, memsqs.Config{Name: "orders"})
					require.NoError(b, s.Close())
				}
				b.ReportMetric(float64(heap()-before)/n, "B/message")
				b.ReportMetric(float64(b.Elapsed())/float64(b.N*q.Stats().Messages), "ns/message")
			})
		}
	}
}
