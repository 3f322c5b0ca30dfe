package memsqstest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/fault"
)

// ConsumerOptions configure [CheckConsumer]. The zero ConsumerOptions are the defaults.
type ConsumerOptions struct {
	// These are promises that a correct consumer need not make. Each needs [Env.Handle].
	Once       bool // Handle succeeds only once for a message, even if SQS delivers it again
	Order      bool // the messages of a FIFO group are handled in order, even after a failure
	Heartbeats bool // a message stays hidden while its handler runs
	Concurrent bool // a slow message does not hold back other FIFO groups

	// Body returns the body of a good message. Put the id, a UUID, into the part that the consumer
	// passes to Handle. Nil means {"id":"<id>"}.
	Body func(id string) string

	// Attributes are sent with each message.
	Attributes map[string]memsqs.Attribute

	// QueueName is for a consumer that knows the name of its queue. With a name that ends with
	// ".fifo", all scenarios use a FIFO queue.
	QueueName string

	// VisibilityTimeout is that of the queue. Zero means 30 seconds.
	VisibilityTimeout time.Duration

	// Loopback runs each scenario with [Serve] instead of a bubble. Use it for a consumer that
	// builds its own client, uses the network, or never stops. Its own pauses then take real time.
	Loopback bool

	// Seeds is the number of runs with random failures. Zero means 20, or 2 with Loopback. A
	// negative number means none.
	Seeds int

	// Skip has the names of scenarios to leave out, as in "poison message".
	Skip []string
}

// An Env is what a consumer needs in a scenario of [CheckConsumer].
type Env struct {
	Queue           *Queue // for awssqstest.ClientOf, awssqstest.Config, pubsub and RunLambda
	DeadLetterQueue *Queue
	QueueName       string
	QueueURL        string
	HTTPClient      *http.Client // reaches both queues; see [HTTPClient]
	Endpoint        string       // the start of QueueURL; only with Loopback does a server listen

	trial  *trial
	cancel context.CancelFunc

	// trial.mu guards these.
	running  int  // calls of Handle
	returned bool // the consumer has, and is not started again
	overlaps bool // Handle has run after that
}

// CheckConsumer looks for the usual bugs of a consumer. It runs scenarios such as "poison message"
// and "outage" as subtests, each with new queues in a [testing/synctest] bubble. If they pass, it
// runs seeds with random failures. docs/testing.md lists the scenarios.
//
//	memsqstest.CheckConsumer(t, memsqstest.ConsumerOptions{}, func(ctx context.Context, env *memsqstest.Env) error {
//		return worker.New(awssqstest.ClientOf(t, env.Queue), env.QueueURL, env.Handle).Run(ctx)
//	})
//
// The function run must build a new consumer, run it until ctx is done, and return when it has
// stopped. If run returns an error or panics before that, it is started again, as by a supervisor.
//
// Without promises in opts, the test fails only for what is always wrong: a lost message, a healthy
// dead letter, a stuck queue, a busy loop, an invalid call, or a stop that hangs or leaves handlers
// running. A kind of fault that the first scenario finds is not reported again.
//
// If the consumer does not call [Env.Handle], the scenarios with a failing or slow handler are
// skipped, and a deleted message counts as handled.
func CheckConsumer(t *testing.T, opts ConsumerOptions, run func(ctx context.Context, env *Env) error) {
	t.Helper()
	c := &consumerCheck{ConsumerOptions: opts, run: run}
	if err := c.validate(); err != nil {
		t.Fatal("memsqstest.CheckConsumer: ", err)
	}
	// The first scenario shows whether the consumer calls Handle, so it runs whatever -run selects.
	first := c.try(t, scenarios[0])
	c.learn(first)
	if slices.ContainsFunc(first.findings, func(f finding) bool { return f.kind.endsCheck }) {
		first.report(t)
		t.FailNow()
	}
	if !c.handles && (c.Once || c.Order || c.Heartbeats || c.Concurrent) {
		t.Fatal("memsqstest.CheckConsumer: the consumer has not called env.Handle, so its promises cannot be checked")
	}
	passed := true
	subtest := func(s scenario) {
		t.Helper()
		passed = t.Run(s.name, func(t *testing.T) {
			t.Helper()
			if reason := c.whySkip(s); reason != "" {
				t.Skip(reason)
			}
			if s.first {
				first.report(t)
			} else {
				c.try(t, s).report(t)
			}
		}) && passed
	}
	for _, s := range scenarios {
		subtest(s)
	}
	for seed := 0; seed < cmp.Or(c.Seeds, c.pace().seeds) && passed; seed++ {
		subtest(seedScenario(seed, c.Order && seed%2 == 1))
	}
}

// A consumerCheck is a call of CheckConsumer.
type consumerCheck struct {
	ConsumerOptions
	run func(context.Context, *Env) error

	// From the first scenario:
	handles     bool          // the consumer calls Env.Handle
	known       []*kind       // of faults
	handlerTime time.Duration // for ServeOptions
}

// maxHandlerTime is how long a consumer can keep a message with Loopback, outside of Env.Handle.
const maxHandlerTime = 6 * time.Second

func (c *consumerCheck) validate() error {
	var names []string
	for _, s := range scenarios {
		names = append(names, s.name)
	}
	for _, name := range c.Skip {
		if !slices.Contains(names, name) {
			return fmt.Errorf("there is no scenario %q to skip; the scenarios are %q", name, names)
		}
	}
	switch {
	case fault.InBubble():
		return errors.New("the test is in a bubble; remove synctest.Test, because each scenario has its own")
	case c.run == nil:
		return errors.New("the function is nil; it must run the consumer")
	case (c.Order || c.Concurrent) && c.QueueName != "" && !c.allFIFO():
		return fmt.Errorf(`QueueName is %q; it must end with ".fifo" for Order and Concurrent`, c.QueueName)
	}
	return nil
}

func (o *ConsumerOptions) allFIFO() bool { return strings.HasSuffix(o.QueueName, ".fifo") }

// learn keeps what the first scenario has shown.
func (c *consumerCheck) learn(first outcome) {
	c.handles = first.handles
	c.handlerTime = min(defaultHandlerTime+2*first.took, maxHandlerTime)
	for _, f := range first.findings {
		c.known = append(c.known, f.kind)
	}
}

// whySkip says why a scenario does not run, if that is so.
func (c *consumerCheck) whySkip(s scenario) string {
	switch {
	case slices.Contains(c.Skip, s.name):
		return "ConsumerOptions.Skip names it"
	case s.needsHandle && !c.handles:
		return "it needs a consumer that calls env.Handle; if yours should, it may have dropped a body that it cannot read"
	case s.fifo && !c.Order && !c.Concurrent && !c.allFIFO():
		return `it is for consumers of FIFO queues: set Order, Concurrent, or a QueueName that ends with ".fifo"`
	case s.slow && c.Loopback && !c.Heartbeats:
		return "with Loopback, it takes longer than the visibility timeout in real time, so it runs only for Heartbeats"
	}
	return ""
}

// A pace has the lengths of a scenario's steps.
type pace struct {
	poll    time.Duration // the longest pause between two looks at the state
	restart time.Duration // after the consumer has failed
	settle  time.Duration // in which the consumer finishes what it has begun
	outage  time.Duration
	stop    time.Duration // after which a stop hangs
	stuck   time.Duration // without progress
	seeds   int
}

func (c *consumerCheck) pace() pace {
	if c.Loopback {
		const ms = time.Millisecond
		return pace{poll: tick, restart: 100 * ms, settle: 50 * ms, outage: time.Second, stop: stall, stuck: 2 * stall, seeds: 2}
	}
	return pace{poll: time.Second, restart: time.Second, settle: time.Minute, outage: 2 * time.Minute, stop: 2 * time.Minute, stuck: time.Hour, seeds: 20}
}
