package memsqstest_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

// callLimit is the timeout of a call to the queue, besides the wait time of a receive.
const callLimit = 5 * time.Second

// A designRun is a consumer of the family in family_test.go, from one start to its stop.
type designRun struct {
	design
	env  *memsqstest.Env
	stop context.Context // ends with the stop
	work context.Context // for the handlers; ends when the grace period is over
	busy sync.Map        // the ids of the messages that are being handled

	// Each use has its own numbers, so that the order of goroutines changes them as little as possible.
	pauses, retries, lanes *dice
}

// A delivery is a received message, whose heartbeat runs until endHeartbeat is called.
type delivery struct {
	memsqs.Message
	endHeartbeat func()
}

// A job is one message, or the messages of one FIFO group that came in one batch.
type job []delivery

// The type dice is a seeded source of random numbers for several goroutines.
type dice struct {
	mu     sync.Mutex
	source *rand.Rand
}

// roll returns a number from 0 up to, but not including, 1.
func (d *dice) roll() float64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.source.Float64()
}

func (b backoff) after(failures int, random *dice) time.Duration {
	d := min(b.first<<min(failures-1, 20), b.most)
	return d - time.Duration(b.jitter*random.roll()*float64(d))
}

// consumer returns a consumer whose random numbers differ between its starts, but not between two
// runs of the test.
func (d design) consumer() func(context.Context, *memsqstest.Env) error {
	var streams atomic.Uint64
	newDice := func() *dice { return &dice{source: rand.New(rand.NewPCG(d.seed, streams.Add(1)))} }
	return func(ctx context.Context, env *memsqstest.Env) error {
		work, cancel := withGrace(ctx, d.grace)
		defer cancel()
		r := &designRun{design: d, env: env, stop: ctx, work: work, pauses: newDice(), retries: newDice(), lanes: newDice()}
		var workers sync.WaitGroup
		r.dispatch(&workers)
		workers.Wait()
		return nil
	}
}

// withGrace returns a context that ends some time after ctx.
func withGrace(ctx context.Context, grace time.Duration) (context.Context, context.CancelFunc) {
	work, cancel := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() {
		pause(work, grace)
		cancel()
	})
	return work, cancel
}

// dispatch starts the workers, and supplies them with jobs until the stop.
func (r *designRun) dispatch(workers *sync.WaitGroup) {
	if r.layout == ownLoops {
		for range r.workers {
			workers.Go(func() { r.receive(r.process) })
		}
		return
	}
	channels := make([]chan job, 1)
	if r.layout == fixedLanes {
		channels = make([]chan job, r.workers)
	}
	for i := range channels {
		channels[i] = make(chan job)
		defer close(channels[i])
	}
	for i := range r.workers {
		workers.Go(func() {
			for j := range channels[i%len(channels)] {
				r.process(j)
			}
		})
	}
	// The checker's ids are random, so a real hash of them would differ between runs of the test.
	laneOf := make(map[string]int)
	r.receive(func(j job) {
		key := r.key(j[0].Message)
		if _, known := laneOf[key]; !known {
			laneOf[key] = int(r.lanes.roll() * float64(len(channels)))
		}
		channels[laneOf[key]] <- j
	})
}

// key is equal for the messages that must be handled one after the other.
func (r *designRun) key(m memsqs.Message) string {
	if r.fifo {
		return m.GroupID
	}
	return m.Body
}

// receive polls until the stop, and passes each job to take.
func (r *designRun) receive(take func(job)) {
	polls := r.stop
	if r.finishesPoll {
		polls = context.WithoutCancel(polls)
	}
	for failures := 0; r.stop.Err() == nil; {
		poll, cancel := context.WithTimeout(polls, r.wait+callLimit)
		msgs, err := r.env.Queue.Receive(poll, memsqs.ReceiveInput{MaxMessages: r.batch, WaitTime: &r.wait})
		cancel()
		if err != nil {
			failures++
			pause(r.stop, r.pause.after(failures, r.pauses))
			continue
		}
		failures = 0
		for _, j := range r.jobsOf(msgs) {
			take(j)
		}
	}
}

// jobsOf starts the heartbeats of a batch, and divides it into jobs.
func (r *designRun) jobsOf(msgs []memsqs.Message) (jobs []job) {
	for _, m := range msgs {
		i := slices.IndexFunc(jobs, func(j job) bool { return r.fifo && j[0].GroupID == m.GroupID })
		if i < 0 {
			i = len(jobs)
			jobs = append(jobs, nil)
		}
		jobs[i] = append(jobs[i], delivery{m, r.startHeartbeat(m)})
	}
	return jobs
}

func (r *designRun) startHeartbeat(m memsqs.Message) (end func()) {
	held, cancel := context.WithCancel(context.Background())
	var beating sync.WaitGroup
	beating.Go(func() {
		for r.heartbeat > 0 && pause(held, r.heartbeat) {
			hide(held, r.env, m, r.visibility)
		}
	})
	return func() {
		cancel()
		beating.Wait()
	}
}

// process handles the messages of a job in order. After a failure, it releases the rest.
func (r *designRun) process(j job) {
	goesOn := true
	for _, m := range j {
		if goesOn && r.work.Err() == nil {
			goesOn = r.settle(m)
			continue
		}
		m.endHeartbeat()
		hide(context.Background(), r.env, m.Message, 0)
	}
}

// settle handles a message, and then deletes it or arranges its retry. It reports whether the
// handler has succeeded.
func (r *designRun) settle(m delivery) bool {
	if _, isDuplicate := r.busy.LoadOrStore(m.ID, true); isDuplicate && r.skipsBusy {
		m.endHeartbeat()
		return false
	}
	err := r.handle(m.Body)
	r.busy.Delete(m.ID)
	m.endHeartbeat()

	call, cancel := context.WithTimeout(context.Background(), callLimit)
	defer cancel()
	switch {
	case err == nil:
		r.env.Queue.Delete(call, m.ReceiptHandle)
	case r.work.Err() != nil:
		hide(call, r.env, m.Message, 0)
	case r.copies > 0:
		if r.sendCopy(call, m.Message) == nil {
			r.env.Queue.Delete(call, m.ReceiptHandle)
		}
	case r.retry.first > 0:
		hide(call, r.env, m.Message, r.retryDelay(m.ReceiveCount))
	}
	return err == nil
}

func (r *designRun) handle(body string) (err error) {
	if r.recovers {
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("panic: %v", p)
			}
		}()
	}
	return r.env.Handle(r.work, body)
}

// retryDelay is in whole seconds, because SQS has no smaller unit.
func (r *designRun) retryDelay(failures int) time.Duration {
	return r.retry.after(failures, r.retries).Truncate(time.Second)
}

// sendCopy sends a delayed copy of a failed message, or parks the message after its last attempt.
func (r *designRun) sendCopy(ctx context.Context, m memsqs.Message) error {
	failures, _ := strconv.Atoi(m.Attributes["failures"].StringValue)
	failures++
	if failures > r.copies {
		return r.env.Park(ctx, m.Body)
	}
	_, err := r.env.Queue.Send(ctx, memsqs.SendInput{
		Body:       m.Body,
		Delay:      new(r.retryDelay(failures)),
		Attributes: map[string]memsqs.Attribute{"failures": {DataType: "Number", StringValue: strconv.Itoa(failures)}},
	})
	return err
}

// hide changes the visibility timeout of a message. If that fails, the old timeout brings it back.
func hide(ctx context.Context, env *memsqstest.Env, m memsqs.Message, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	env.Queue.ChangeVisibility(ctx, m.ReceiptHandle, d)
}
