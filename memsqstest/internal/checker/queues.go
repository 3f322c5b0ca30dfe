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

// A Queue is one of a trial's queues. It records its calls, and can make them fail.
type Queue struct {
	*watch.Queue
	Public memsqs.AnyQueue // the *memsqstest.Queue that the consumer gets
}

// Fail makes the next n calls of an operation fail, as memsqstest.Queue.Fail does. If n is
// negative, the calls fail until repair is called. An empty operation matches every operation on
// messages, such as a send, a receive or a delete.
func (q *Queue) Fail(n int, operation string, failure error) (repair func()) {
	return q.addRule(fault.Rule{Operation: operation, Failure: failure, Count: n, Share: 1})
}

// addRule makes calls fail as r describes, until repair is called.
func (q *Queue) addRule(r fault.Rule) (repair func()) {
	repair, err := q.Plan.Add(r)
	if err != nil {
		panic(err) // the scenario has a bug
	}
	return repair
}

// lease returns the longest visibility timeout that the consumer's receives have used, capped at
// ten minutes.
func (q *Queue) lease() time.Duration {
	return min(q.Log.CallSummary().LongestLease, 10*time.Minute)
}

// queues holds the three queues of a trial, and the HTTP client and URL that reach them. The fields
// do not change after create has returned.
type queues struct {
	queue  *Queue // the consumer receives from this queue
	dead   *Queue // the dead-letter queue
	output *Queue // the consumer may send its results to this queue

	client      *http.Client
	url         string
	endpoint    Endpoint // nil if the trial runs in a bubble
	maxReceives int
}

// create creates the queues for a scenario, and adds them to a server. In real time, that is the
// server of q.endpoint. In a bubble, it is a new server that uses no network.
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
	q.dead, err = host.NewQueue(t, dead, lender)
	if err != nil {
		return err
	}
	output := memsqs.Config{Name: "memsqs-output", Retention: rule.MaxRetention, Clock: clock}
	if p.allFIFO() {
		output.Name += suffix
		output.ContentBasedDeduplication = true
	}
	q.output, err = host.NewQueue(t, output, lender)
	if err != nil {
		return err
	}
	source := memsqs.Config{
		Name:              cmp.Or(p.QueueName, "queue"+suffix),
		VisibilityTimeout: new(cmp.Or(p.VisibilityTimeout, 30*time.Second)),
		// A pubsub.Consumer warns unless the dead-letter queue has the longer retention.
		Retention: dead.Retention - 24*time.Hour,
		Clock:     clock,
	}
	q.maxReceives = cmp.Or(s.maxReceives, 5)
	q.setRedrivePolicy(&source)
	q.queue, err = host.NewQueue(t, source, lender)
	if err != nil {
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

// allMessages is a limit for Peek that no trial reaches.
const allMessages = 10_000

// isDeadLetter reports whether the message of t has become a dead letter. It checks the log too,
// because the consumer may have configured its own dead-letter queue.
func (q *queues) isDeadLetter(t *task) bool {
	return q.queue.Log.Count(t.messageID, memsqs.EventMoved) > 0 || t.isAmong(q.dead.Peek(allMessages))
}

func (q *queues) setRedrivePolicy(cfg *memsqs.Config) {
	cfg.DeadLetterQueue = q.dead.Public
	cfg.MaxReceiveCount = q.maxReceives
}

// restoreRedrivePolicy puts the trial's redrive policy back if the consumer has set another
// dead-letter queue, because the scenario must decide how many attempts a message gets.
func (q *queues) restoreRedrivePolicy() {
	dead := q.queue.Config().DeadLetterQueue
	if dead != nil && dead.Config().Name != q.dead.Config().Name {
		q.queue.Configure(q.setRedrivePolicy) // ignore the error, which only a deleted queue causes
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
