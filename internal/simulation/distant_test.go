package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
	"github.com/memsqs/memsqs/sqshttp"
)

// A load is a stream or a backlog of messages behind the AWS SDK, with 20 ms for each call.
type load struct {
	groups int           // of a FIFO queue; zero for a standard queue
	work   time.Duration // handlers take from a half to one and a half of it
	length time.Duration // of the measurement, after a start of a quarter of that
	gap    time.Duration // the mean of the random time between two sends; zero for a backlog
}

// send sends the messages of the load, until ctx is done.
func (l load) send(ctx context.Context, q pubsub.Sender) {
	p := pubsub.Publisher{Queue: q}
	random := rand.New(rand.NewPCG(1, 2))
	for i := 0; i < 2000 && ctx.Err() == nil; i++ {
		time.Sleep(time.Duration(random.ExpFloat64() * float64(l.gap)))
		p.Publish(ctx, memsqs.SendInput{Body: "job", GroupID: fmt.Sprint(i % max(l.groups, 1))})
	}
}

type handler = func(context.Context, memsqs.Message) error

// measure returns the messages per second of consume, and its requests for each message.
func (l load) measure(t *testing.T, consume func(context.Context, pubsub.Receiver, handler)) (rate, cost float64) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, setup: setup{fifo: l.groups > 0}}
		q := w.newQueue(memsqs.Config{Name: "jobs", WaitTime: 20 * time.Second})
		ctx, stop := context.WithCancel(t.Context())
		var sending sync.WaitGroup
		defer sending.Wait()
		sending.Go(func() { l.send(ctx, q) })
		synctest.Wait()
		var requests, started, done atomic.Int64
		client := w.client(false, func(server *sqshttp.Server, r *http.Request) (*http.Response, error) {
			requests.Add(1)
			time.Sleep(10 * time.Millisecond)
			defer time.Sleep(10 * time.Millisecond)
			return server.Do(r)
		}, q)
		time.AfterFunc(l.length/4, func() {
			requests.Store(0)
			before := done.Load()
			time.Sleep(l.length)
			n := float64(done.Load() - before)
			rate, cost = n/l.length.Seconds(), float64(requests.Load())/n
			stop()
		})
		consume(ctx, client("jobs"), func(context.Context, memsqs.Message) error {
			time.Sleep(l.work/2 + l.work*time.Duration(started.Add(1)*617%1000)/1000)
			done.Add(1)
			return nil
		})
		require.EqualValues(t, done.Load(), q.Stats().Deleted)
	})
	return rate, cost
}

// plainLoop receives ten messages at a time for ten workers, and deletes ten at a time. It knows
// nothing of failures or groups.
func plainLoop(ctx context.Context, q pubsub.Receiver, handle handler) {
	calls, workers := context.WithoutCancel(ctx), make(chan struct{}, 10)
	var deletes sync.WaitGroup
	defer deletes.Wait()
	for ctx.Err() == nil {
		msgs, _ := q.Receive(calls, memsqs.ReceiveInput{MaxMessages: 10})
		var batch sync.WaitGroup
		var handles []string
		for _, m := range msgs {
			workers <- struct{}{}
			handles = append(handles, m.ReceiptHandle)
			batch.Go(func() { handle(ctx, m); <-workers })
		}
		deletes.Go(func() { batch.Wait(); q.DeleteBatch(calls, handles) })
	}
}

// With -v, this test prints the figures for docs/performance.md.
func TestDistantConsumer(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	for _, tt := range []struct {
		name string
		load
		prefetch   int
		batch      bool
		rate, cost float64 // the bars
	}{
		{"handlers of 1 ms", load{0, ms, 2 * s, 0}, 0, false, 450, 0.22},
		{"handlers of 1 s", load{0, s, 40 * s, 0}, 0, false, 9.5, 1.15},
		{"handlers of 50 ms", load{0, 50 * ms, 4 * s, 0}, 0, false, 120, 0.55},
		{"handlers of 50 ms, Prefetch", load{0, 50 * ms, 4 * s, 0}, 20, false, 195, 0.22},
		{"100 FIFO groups", load{100, 50 * ms, 2 * s, 0}, 0, false, 135, 1.45},
		{"100 FIFO groups, Prefetch", load{100, 50 * ms, 2 * s, 0}, 20, false, 195, 1.35},
		{"one FIFO group, batch of 5 s", load{1, ms, 20 * s, 0}, 0, true, 35, 2.1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			rate, cost := tt.measure(t, func(ctx context.Context, q pubsub.Receiver, handle handler) {
				c := pubsub.Consumer{Queue: q, Handler: handle, Prefetch: tt.prefetch}
				if tt.batch {
					c.Handler = pubsub.InBatches(10, 5*s, func(ctx context.Context, msgs []memsqs.Message) error { return handle(ctx, msgs[0]) })
				}
				if err := c.Run(ctx); err != nil {
					t.Error(err)
				}
			})
			t.Logf("Consumer:   %5.1f messages/s, %.2f requests each", rate, cost)
			require.GreaterOrEqual(t, rate, tt.rate)
			require.LessOrEqual(t, cost, tt.cost)
			if tt.groups == 0 {
				rate, cost = tt.measure(t, plainLoop)
				t.Logf("plain loop: %5.1f messages/s, %.2f requests each", rate, cost)
			}
		})
	}
}

// Without a backlog, a plain loop rarely gets several messages from one receive either.
func TestDistantConsumerWithoutABacklog(t *testing.T) {
	consumer := func(ctx context.Context, q pubsub.Receiver, handle handler) {
		if err := (&pubsub.Consumer{Queue: q, Handler: handle}).Run(ctx); err != nil {
			t.Error(err)
		}
	}
	for perSecond, dearer := range map[time.Duration]bool{1: false, 5: false, 10: false, 50: true} {
		t.Run(fmt.Sprintf("%d per second", perSecond), func(t *testing.T) {
			gap := time.Second / perSecond
			l := load{groups: 100, work: 50 * time.Millisecond, length: 400 * gap, gap: gap}
			_, cost := l.measure(t, consumer)
			_, plainCost := l.measure(t, plainLoop)
			t.Logf("requests for each message: Consumer %.2f, plain loop %.2f", cost, plainCost)
			require.Equal(t, dearer, cost > 1.05*plainCost)
		})
	}
}
