package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// settings are those of one life.
type settings struct {
	length        time.Duration // of the time with outages and pauses
	aftermath     time.Duration // a further time before the stop, which outlasts what a Consumer remembers
	retention     time.Duration
	attempts      int
	runs          int
	drain         bool
	healthy       bool // no new messages, and nothing fails
	calm          bool // no outage begins
	crashes       bool
	handlerStops  bool // a running handler cancels the context of Run, if there is one at the end
	countsLag     bool
	fullAfter     time.Duration // when the disk begins to fail, or zero
	readsDeadline bool          // the middleware around the handler
	interval      time.Duration // between the rounds of steady traffic, or zero
	glitch        glitch

	concurrency, prefetch, maxCalls, batchSize     int
	visibility, timeout, grace, backoff, batchWait time.Duration
	rate                                           pubsub.Rate
}

func (s *settings) lease() time.Duration { return cmp.Or(s.visibility, 30*time.Second) }

func (s *settings) handlers() int { return cmp.Or(s.concurrency, 10) }

// backoffAt is the Backoff of the Consumer.
func (s *settings) backoffAt(receives int) time.Duration { return s.backoff * time.Duration(receives) }

func (w *world) drawSettings(before *settings) settings {
	d := w.dice
	s := settings{
		attempts: pick(d, 1, 1, 2, 3, 25), runs: pick(d, 1, 1, 1, 2), drain: d.oneIn(4),
		concurrency: pick(d, 0, 1, 2, 3, 25, 1000), maxCalls: pick(d, 0, 1, 3),
		visibility: pick(d, 0, d.between(time.Second, time.Minute), d.between(time.Second, 12*time.Hour)),
		crashes:    w.kind == file && d.oneIn(2),
	}
	steady := w.kind == sdk && before == nil && (w.net.cutter.after > 0 || d.oneIn(3)) && !d.oneIn(4)
	if steady { // it takes long polls to meet a timeout
		s.drain = false
		s.visibility = pick(d, 0, d.between(30*time.Second, 12*time.Hour))
	}
	// The number of calls bounds the length of a life, so that a seed stays cheap.
	polls := min(s.lease()/3, 20*time.Second)
	switch {
	case w.kind == sdk && s.drain:
		s.length = 12 * time.Second
	case w.kind == sdk:
		s.length = 15 * polls
	case s.drain && w.kind == wrapped && w.disk: // its receives wait for only a moment
		s.length = min(200*polls, 2*time.Minute)
	case w.kind == file:
		s.length = min(5*s.lease(), 1000*polls)
	default:
		s.length = min(30*s.lease(), 4000*polls)
	}
	s.length = d.upTo(s.length)
	s.timeout = pick(d, 0, d.upTo(s.length/2))
	s.grace = pick(d, 0, -1, d.upTo(s.length))
	s.backoff = pick(d, 0, d.upTo(s.length/4), d.upTo(s.length/4), d.upTo(13*time.Hour))
	if d.oneIn(3) {
		s.batchSize, s.batchWait = pick(d, 1, 2, 4, 100), pick(d, 0, d.upTo(s.length), d.upTo(s.length), day)
	}
	if d.oneIn(4) {
		s.rate = pubsub.Rate{Messages: pick(d, 1, 2, 12), Per: d.upTo(s.length)}
	}
	s.retention = pick(d, 4*day, d.between(time.Minute, 14*day), time.Minute+d.moment(s.length)).Truncate(time.Second)
	if w.drawsForever() {
		s.retention = memsqs.Forever
	}
	if before != nil && !d.oneIn(4) {
		s.retention, s.attempts = before.retention, before.attempts
	}
	if w.kind != sdk && d.oneIn(10) { // a backlog expires behind the Rate
		s.retention = time.Minute
		s.rate = pubsub.Rate{Messages: 1, Per: d.between(10*time.Second, 3*time.Minute)}
		s.length = max(s.length, d.between(time.Minute, 4*time.Minute))
		s.drain = s.drain || !w.disk
	}
	s.countsLag = w.kind == sdk && before == nil && s.runs == 1 && d.oneIn(2)
	s.prefetch, s.readsDeadline = pick(d, 0, 0, 1, 20, 1000), d.oneIn(4)
	if w.kind == file && w.disk && !s.crashes && d.oneIn(2) {
		s.fullAfter = d.upTo(s.length)
	}
	if w.kind == sdk && !s.drain && d.oneIn(3) {
		s.aftermath = 30*polls + d.moment(60*polls)
	}
	if steady {
		w.drawSteadyTraffic(&s)
	}
	s.handlerStops = !s.crashes && d.oneIn(2)
	return s
}

// A life is a process from its start to its stop or crash.
type life struct {
	settings
	w        *world
	consumer *pubsub.Consumer
	killed   chan struct{} // closed by a crash
	stopping stopRecord

	began, stopped, crashed time.Duration
	started                 time.Duration // the runs; a slow disk can delay that
	closed                  time.Duration // when the runs had returned and the file was closed
	failed                  time.Duration // the first sync
	clockStep               time.Duration // after this life
	backlog                 []*message    // in the queue when the Consumer starts
	left                    map[*message]time.Duration
	pauses                  []span
	abandoned               []span // polls that were cut, from then to their end
	polls                   pollRecord
	policies                []policyChange
	returns                 []runResult
	warnings                int // of the dead-letter queue's retention
}

// A policyChange is a new MaxReceiveCount of the queue.
type policyChange struct {
	at       time.Duration
	attempts int
}

type runResult struct {
	at  time.Duration
	err error
}

func (l *life) graceEnd() time.Duration { return l.stopped + max(0, cmp.Or(l.grace, 20*time.Second)) }

func (w *world) live(s settings) {
	l := &life{settings: s, w: w, began: w.now(), killed: make(chan struct{}), left: make(map[*message]time.Duration)}
	l.stopping = newStopRecord()
	l.record(func() {
		w.lives = append(w.lives, l)
		w.note("life %+v", s)
		w.net.plan(l)
	})
	w.open(l)
	l.newConsumer()

	ctx, stop := context.WithCancel(context.Background())
	var senders, runs sync.WaitGroup
	if !s.healthy {
		l.send(ctx, &senders)
		synctest.Wait()
	}
	l.record(func() {
		l.started = w.now()
		l.backlog = slices.DeleteFunc(slices.Clone(w.messages), func(m *message) bool { return m.sent == 0 || m.left != 0 || m.setAside })
	})
	for range s.runs {
		runs.Go(func() {
			run := l.consumer.Run
			if s.drain {
				run = l.consumer.Drain
			}
			err := run(ctx)
			l.record(func() {
				l.returns = append(l.returns, runResult{w.now(), err})
				w.note("Run returns %v", err)
			})
		})
	}
	if s.interval > 0 {
		senders.Go(func() { l.sendSteadily(ctx, &senders) })
	}
	l.operate(ctx, &senders)
	if s.crashes {
		synctest.Wait()
		w.crash()
	}
	if s.handlerStops {
		l.beginQuietStop()
	}
	l.record(func() {
		l.stopped = w.now()
		w.note("stop; crash: %t", s.crashes)
		if s.crashes {
			l.crashed = w.now()
			close(l.killed)
		}
	})
	l.stop(stop)
	runs.Wait()
	senders.Wait()
	w.closeStore()
	l.record(func() { l.closed = w.now() })
}

func (l *life) newConsumer() {
	c := &pubsub.Consumer{
		Handler: l.handler(), Hooks: l.hooks(), Logger: l.logger(),
		Concurrency: l.concurrency, Prefetch: l.prefetch, MaxCalls: l.maxCalls, Rate: l.rate,
		VisibilityTimeout: l.visibility, HandlerTimeout: l.timeout, Grace: l.grace, Backoff: l.backoffAt,
	}
	var dead pubsub.Sender
	if c.Queue, dead = l.w.net.connect(l); l.w.consumerPolicy {
		c.DeadLetterQueue, c.MaxReceiveCount = dead, l.consumerAttempts()
	}
	if l.w.discards {
		c.DeadLetterQueue = l.w.discard()
	}
	l.consumer = c
}

// consumerAttempts returns the MaxReceiveCount of a Consumer that has a DeadLetterQueue.
func (l *life) consumerAttempts() int {
	if l.w.countless {
		return 0
	}
	return l.attempts + l.w.extraAttempts
}

// operate sends, pauses, resumes and changes the redrive policy at random moments, until the life is over.
func (l *life) operate(ctx context.Context, senders *sync.WaitGroup) {
	w, d := l.w, l.w.dice
	var moments []time.Duration
	for i := d.IntN(8); i > 0 && !l.healthy; i-- {
		moments = append(moments, l.began+d.moment(l.length))
	}
	for slices.Sort(moments); len(moments) > 0; moments = moments[1:] {
		time.Sleep(moments[0] - w.now())
		synctest.Wait()
		l.checkBusy()
		if d.oneIn(2) && l.purge() {
			time.Sleep(min(time.Second, l.began+l.length-w.now())) // to see that Drain ends in time
		}
		switch d.IntN(7) {
		case 0, 1:
			pause := d.upTo(l.length)
			l.record(func() {
				l.pauses = append(l.pauses, span{w.now(), w.now() + pause})
				w.note("pause for %v", pause)
			})
			l.consumer.Pause(pause)
			if end := w.now() + pause; end < l.began+l.length { // to see that the pause ends in time
				moments = append(moments, end)
				slices.Sort(moments)
			}
		case 2:
			l.record(func() {
				for i := range l.pauses {
					l.pauses[i].to = min(l.pauses[i].to, w.now())
				}
				w.note("resume")
			})
			l.consumer.Resume()
		case 3:
			l.changePolicy()
			l.send(ctx, senders)
		default:
			l.send(ctx, senders)
		}
	}
	time.Sleep(l.began + l.length - w.now())

	if l.interval > 0 {
		time.Sleep(l.began + steadyRounds*l.interval - w.now())
	}
	if l.glitch.tries > 0 {
		time.Sleep(recovery)
	}

	// Now the Consumer must notice what has been repaired or changed.
	if l.aftermath > 0 {
		for range 4 {
			if d.oneIn(3) {
				l.changePolicy()
			}
			time.Sleep(l.aftermath / 8)
			l.send(ctx, senders)
			time.Sleep(l.aftermath / 8)
		}
	}
}

// changePolicy gives the queue another MaxReceiveCount, if no other count competes with it.
func (l *life) changePolicy() {
	w := l.w
	competes := w.consumerPolicy && !w.countless
	if !w.queuePolicy || competes || w.kind == file { // a change would wait for the disk
		return
	}
	attempts := pick(w.dice, 1, 2, 3, 25, 25)
	l.record(func() {
		l.policies = append(l.policies, policyChange{w.now(), attempts})
		w.note("MaxReceiveCount is now %d", attempts)
	})
	require.NoError(w.t, w.queue.Configure(func(cfg *memsqs.Config) { cfg.MaxReceiveCount = attempts }))
}

// purge empties a queue in process behind the back of a Drain that has no message, and reports
// whether it has. All goroutines must be blocked.
func (l *life) purge() bool {
	w := l.w
	held := slices.ContainsFunc(w.deliveries(), func(d *delivery) bool { return d.life == l && d.ended == 0 })
	if !l.drain || len(l.returns) > 0 || held || w.kind == sdk || w.disk { // a purge would wait for the disk
		return false
	}
	require.NoError(w.t, w.queue.Purge(context.Background()))
	return true
}

var attributes = map[string]memsqs.Attribute{"key": {DataType: "Binary", BinaryValue: []byte("k")}}

// send sends some messages in the background, because they may have to wait for room.
func (l *life) send(ctx context.Context, senders *sync.WaitGroup) {
	l.sendSome(ctx, senders, l.w.dice, pick(l.w.dice, 1, 1, 2, 3, 4, 12))
}

func (l *life) sendSome(ctx context.Context, senders *sync.WaitGroup, d dice, n int) {
	w := l.w
	in := make([]memsqs.SendInput, n)
	l.record(func() {
		for i := range in {
			m := &message{number: len(w.messages), group: fmt.Sprint("g", d.IntN(w.groups))}
			w.messages = append(w.messages, m)
			in[i] = memsqs.SendInput{Body: fmt.Sprintf("%0*d", 1+m.number%3*150, m.number), GroupID: m.group, Attributes: attributes}
		}
	})
	p := pubsub.Publisher{Queue: w.queue}
	senders.Go(func() {
		if _, err := p.PublishAll(ctx, in); err != nil && ctx.Err() == nil && !errors.Is(err, errDisk) {
			w.broken(8, "PublishAll did not wait for room: %v", err)
		}
	})
}
