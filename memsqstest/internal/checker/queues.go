package checker

import (
	"cmp"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/fault"
	"github.com/memsqs/memsqs/internal/rule"
	"github.com/memsqs/memsqs/memsqstest/internal/watch"
	"github.com/memsqs/memsqs/sqshttp"
)

// A Queue is a queue of a trial.
type Queue struct {
	*watch.Queue
	Public memsqs.AnyQueue // the *memsqstest.Queue that the consumer gets
}

// Fail makes n calls of an operation fail, as memsqstest.Queue.Fail does.
func (q *Queue) Fail(n int, operation string, failure error) (repair func()) {
	return q.addRule(fault.Rule{Operation: operation, Failure: failure, Count: n, Share: 1})
}

// addRule adds a rule to the plan of failures. Call repair to remove it.
func (q *Queue) addRule(r fault.Rule) (repair func()) {
	repair, err := q.Plan.Add(r)
	if err != nil {
		panic(err) // the scenario has a bug
	}
	return repair
}

// lease returns the visibility timeout of the consumer's receives, but at most ten minutes.
func (q *Queue) lease() time.Duration {
	return min(q.Log.CallSummary().LongestLease, 10*time.Minute)
}

// queues are the three queues of a trial, and the way to reach them through HTTP. The fields do not
// change after create.
type queues struct {
	queue  *Queue // the consumer receives from this queue
	dead   *Queue
	output *Queue

	client      *http.Client
	url         string
	endpoint    Endpoint // nil in a bubble
	maxReceives int
}

// create creates the queues for a scenario, at q.endpoint if there is one.
func (q *queues) create(t testing.TB, host Host, s *scenario, p *profile, lender Lender) error {
	var (
		server *sqshttp.Server
		clock  memsqs.Clock
		err    error
	)
	if q.endpoint != nil {
		server, q.url, clock = q.endpoint.Site()
	} else {
		q.url = "http://localhost"
		server, err = host.NewServer()
		if err != nil {
			return err
		}
	}
	suffix := ""
	if s.usesFIFO(&p.Options) {
		suffix = ".fifo"
	}

	dead := memsqs.Config{Name: "memsqs-dead-letters" + suffix, Retention: rule.MaxRetention, Clock: clock}
	if q.dead, err = host.NewQueue(t, dead, lender); err != nil {
		return err
	}
	output := memsqs.Config{Name: "memsqs-output", Retention: rule.MaxRetention, Clock: clock}
	if p.allFIFO() {
		output.Name += suffix
		output.ContentBasedDeduplication = true
	}
	if q.output, err = host.NewQueue(t, output, lender); err != nil {
		return err
	}
	source := memsqs.Config{
		Name:              cmp.Or(p.QueueName, "queue"+suffix),
		VisibilityTimeout: new(cmp.Or(p.VisibilityTimeout, 30*time.Second)),
		Retention:         dead.Retention - 24*time.Hour, // a pubsub.Consumer warns unless it is shorter
		Clock:             clock,
	}
	q.maxReceives = cmp.Or(s.maxReceives, 5)
	q.setRedrivePolicy(&source)
	if q.queue, err = host.NewQueue(t, source, lender); err != nil {
		return err
	}
	if q.endpoint == nil {
		q.queue.Trace = &watch.Trace{Log: q.queue.Log}
	}

	for _, each := range []*Queue{q.dead, q.output, q.queue} {
		each.Log.Adopts = true
		if err := server.Add(each.Public); err != nil {
			return err
		}
	}
	for _, earlier := range p.clients {
		earlier.Transport = server
	}
	q.client = &http.Client{Transport: server}
	lender.Lend(q.client)
	return nil
}

func (q *queues) all() []*Queue { return []*Queue{q.queue, q.dead, q.output} }

func (q *queues) setRedrivePolicy(cfg *memsqs.Config) {
	cfg.DeadLetterQueue = q.dead.Public
	cfg.MaxReceiveCount = q.maxReceives
}

// restoreRedrivePolicy undoes a redrive policy that the consumer has set, because the scenario must
// decide how many attempts a message has.
func (q *queues) restoreRedrivePolicy() {
	dead := q.queue.Config().DeadLetterQueue
	if dead != nil && dead.Config().Name != q.dead.Config().Name {
		q.queue.Configure(q.setRedrivePolicy) // fails only if the consumer has deleted the queue
	}
}

// deleted returns the name of a queue that the consumer has deleted, or "".
func (q *queues) deleted() string {
	for _, each := range q.all() {
		if errors.Is(each.Err(), memsqs.ErrClosed) {
			return each.Config().Name
		}
	}
	return ""
}
