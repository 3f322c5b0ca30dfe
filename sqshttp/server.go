package sqshttp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/fault"
	"github.com/memsqs/memsqs/internal/service"
)

// Options configure a [Server]. The zero value selects the defaults.
type Options struct {
	// Region and Account appear in the ARNs and URLs of queues. The defaults are "us-east-1" and
	// "000000000000". A client that signs its requests sees its own region instead.
	Region  string
	Account string

	// Clock is the source of time for the server, and for the queues that clients create. If it is
	// nil, they use package time.
	Clock memsqs.Clock

	// Logger logs each AWS request: at level Warn if the server could not finish it, at level Info
	// if the server refused it, and otherwise at level Debug. If Logger is nil, nothing is logged.
	//
	// If a request names a queue that does not exist, the log attribute "queue_url" holds the
	// requested URL or name. Package snshttp also uses Logger, to warn about messages that a topic
	// cannot deliver.
	Logger *slog.Logger

	// Relaxed lifts five restrictions of AWS:
	//
	//   - Clients can purge a queue at any time, not only once a minute.
	//   - Clients can reuse the name of a deleted queue at once.
	//   - CreateQueue accepts another value for a tag of an existing queue, and keeps the old tags.
	//   - The Subscribe operation of SNS accepts a queue's URL in place of its ARN.
	//   - The RedrivePolicy of an SNS subscription can have a maxReceiveCount, which has no effect.
	Relaxed bool

	// Verify maps the access key ids of clients to their secret access keys. If it has any entries,
	// the server refuses requests without a valid signature. Otherwise the server does not check
	// signatures.
	//
	// The date of a signature must be within 15 minutes of the server's time, so a client's first
	// request can fail if you set Clock. Most AWS SDKs then take the time from the reply and retry,
	// but the SDK for Python does not. A presigned URL is valid for as long as its X-Amz-Expires
	// says, or for 15 minutes if it has none.
	Verify map[string]string

	// MaxMemory limits the heap of the whole process, in bytes. At the limit, sends fail with
	// RequestThrottled, which SDKs retry. Clients can still receive and delete messages. Zero means
	// no limit.
	//
	// MaxMemory implies further limits. The server allows one queue, one topic and one subscription
	// per 16 KiB, and one long poll per 128 KiB, but always at least 100 of each. Large requests
	// and replies wait for their turn, so that they do not all use memory at once.
	MaxMemory int64

	// OnAdd, if it is not nil, is called with each new queue before clients can use the queue. It
	// must not call the server, because the server is locked during the call.
	OnAdd func(memsqs.AnyQueue)

	// Control enables the control endpoints under /_memsqs/, and the metrics at /metrics. Every
	// client can use them. The package comment lists the endpoints.
	Control bool

	// AllowedOrigins lists the origins of the web pages that may use the server, such as
	// "http://localhost:3000". The server refuses requests from all other pages.
	AllowedOrigins []string

	// AllowedHosts lists extra host names under which clients may call the server, such as the name
	// of a proxy on the same machine. Write each name in lower case and without a port.
	//
	// A request that arrives on a loopback address must use an IP address, a name in AllowedHosts,
	// or a local name such as "localhost" or "host.docker.internal". This protects the server from
	// web sites that make their host name resolve to your machine (DNS rebinding). A request that
	// arrives on any other address can use any name.
	AllowedHosts []string
}

// A Server serves queues to Amazon SQS clients. Use [NewServer] to create one. All methods are safe
// for concurrent use.
type Server struct {
	opts          Options
	receivesEnded context.Context // EndReceives cancels this context
	endReceives   context.CancelFunc
	plan          fault.Plan                      // decides which calls get an injected failure
	sns           atomic.Pointer[service.Service] // serves topics; it is nil until Mount is called

	// These fields enforce MaxMemory.
	heap              heapMeter
	requests, replies *budget
	longPolls         atomic.Int64

	mu               sync.Mutex // guards the fields below, and the fields of each queue struct
	store            Store      // keeps the queues that clients create; it is nil until Restore
	queues           map[string]*queue
	deleted          map[string]time.Time // when each queue was deleted; its name is blocked for a minute
	deadLetterQueues map[string]bool      // every queue name that a RedrivePolicy has referred to
}

// A queue is a memsqs queue together with the state that only the SQS API needs, such as tags.
type queue struct {
	memsqs.AnyQueue

	// withFaults wraps AnyQueue so that tests can make calls fail. Operations on messages call the
	// queue through this wrapper.
	withFaults *fault.Queue

	// observers holds the observers (see watch.go) that the queue already had when it was added to
	// the server. The server assumes that each one belongs to a memsqstest queue: either AnyQueue
	// itself, or a queue that AnyQueue wraps. A memsqstest queue injects its own failures.
	observers []fault.Observer

	name       string
	created    bool              // a client created the queue; false if Go code added it
	attributes map[string]string // the SQS attributes that AnyQueue does not store
	tags       map[string]string
	purgedAt   time.Time
	tasks      []*moveTask // the latest 10 message move tasks, oldest first
}

// NewServer returns a server that has no queues yet.
func NewServer(opts Options) *Server {
	opts.Region = cmp.Or(opts.Region, "us-east-1")
	opts.Account = cmp.Or(opts.Account, "000000000000")
	opts.Logger = cmp.Or(opts.Logger, slog.New(slog.DiscardHandler))
	s := &Server{
		opts:             opts,
		requests:         newBudget(opts.MaxMemory / 16),
		replies:          newBudget(opts.MaxMemory / 8),
		queues:           make(map[string]*queue),
		deleted:          make(map[string]time.Time),
		deadLetterQueues: make(map[string]bool),
	}
	s.receivesEnded, s.endReceives = context.WithCancel(context.Background())
	// The first call of Done creates the context's channel. Make that call now, so that the channel
	// does not belong to the synctest bubble of the first request.
	s.receivesEnded.Done()
	return s
}

// Region returns the server's region.
func (s *Server) Region() string { return s.opts.Region }

// Add makes a queue available to clients under the Name in its Config, until the queue is closed.
// You can add the same queue to several servers.
//
// Add returns [memsqs.ErrInvalidParameterValue] if the queue is nil or closed, or if its name is
// already in use or is not valid in Amazon SQS.
func (s *Server) Add(q memsqs.AnyQueue) error {
	refuse := func(name, detail string) error {
		return &memsqs.Error{Code: memsqs.ErrInvalidParameterValue, Queue: name, Detail: detail}
	}
	if q == nil || q == (*memsqs.Queue)(nil) || q == (*memsqs.FIFOQueue)(nil) {
		return refuse("", "the queue is nil")
	}
	name := q.Config().Name
	if q.Err() != nil {
		return refuse(name, "the queue is closed")
	}
	if err := checkName(name, q.FIFO()); err != nil {
		return refuse(name, strings.TrimSuffix(err.message, "."))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.find(name) != nil {
		return refuse(name, "the server has another queue with this name")
	}
	s.register(&queue{AnyQueue: q, name: name, attributes: s.newAttributes(q.FIFO())})
	return nil
}

// Queue returns the queue with the given name, or nil if there is none.
func (s *Server) Queue(name string) memsqs.AnyQueue {
	s.mu.Lock()
	defer s.mu.Unlock()
	if q := s.find(name); q != nil {
		return q.AnyQueue
	}
	return nil
}

// Queues returns all queues, sorted by name.
func (s *Server) Queues() []memsqs.AnyQueue {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []memsqs.AnyQueue
	for _, name := range slices.Sorted(maps.Keys(s.queues)) {
		if q := s.find(name); q != nil {
			all = append(all, q.AnyQueue)
		}
	}
	return all
}

// Reset removes all queues and topics. It closes the queues that clients created, but queues from
// [Server.Add] stay open. Reset also removes all injected failures, and ends the calls that
// [Server.Fail] has left without an answer.
func (s *Server) Reset() {
	if sns := s.mounted(); sns != nil {
		sns.Reset()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, q := range s.queues {
		q.stopTasks()
		if q.created {
			s.close(q)
		}
	}
	clear(s.queues)
	clear(s.deleted)
	clear(s.deadLetterQueues)
	s.plan.Clear()
}

// EndReceives makes all waiting and future receives return at once, without messages. All other
// operations work as before.
//
// Use it for a graceful shutdown. [http.Server.Shutdown] waits for all requests, including long
// polls, so pass EndReceives to [http.Server.RegisterOnShutdown].
func (s *Server) EndReceives() { s.endReceives() }

// now returns the time on the server's clock.
func (s *Server) now() time.Time {
	if s.opts.Clock == nil {
		return time.Now()
	}
	return s.opts.Clock.Now()
}

// find returns the queue with the given name, or nil if it does not exist or is closed. A queue
// whose Journal has failed is still returned, so that clients get the failure as an error. s.mu
// must be held.
func (s *Server) find(name string) *queue {
	if q := s.queues[name]; q != nil && !errors.Is(q.Err(), memsqs.ErrClosed) {
		return q
	}
	return nil
}

// find returns the queue that a client names by URL or by name (rules 25.2, 25.3). c.server.mu must
// be held.
func (c *call) find(url string) (*queue, error) {
	if q := c.server.find(c.queueName(url)); q != nil {
		return q, nil
	}
	refused := c.noQueue()
	refused.unknownURL = new(fmt.Sprintf("%.500s", c.queueURL(url)))
	return nil, refused
}

// queueURL returns url without trailing slashes. If url is empty, the path of the request names the
// queue (rules 23.6, 24.7).
func (c *call) queueURL(url string) string { return strings.TrimRight(cmp.Or(url, c.URL.Path), "/") }

// queueName returns the queue name in a URL, which is its last segment. The rest does not count.
func (c *call) queueName(url string) string {
	url = c.queueURL(url)
	return url[strings.LastIndex(url, "/")+1:]
}

// findForMessages is like find, but locks c.server.mu itself, because operations on messages run
// without that lock. It returns queue.withFaults, so that injected failures apply.
func (c *call) findForMessages(url string) (memsqs.AnyQueue, error) {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	q, err := c.find(url)
	if err != nil {
		return nil, err
	}
	return q.withFaults, nil
}

// url returns the URL of a queue, based on the address at which the client called the server.
func (c *call) url(name string) string {
	return c.endpoint() + "/" + c.server.opts.Account + "/" + name
}

// arn returns the ARN of a queue.
func (c *call) arn(name string) string {
	return "arn:aws:sqs:" + c.region + ":" + c.server.opts.Account + ":" + name
}

// nameInARN returns the queue name in an ARN, or "" if arn is not the ARN of a queue. It ignores
// the region and the account.
func nameInARN(arn string) string {
	part := strings.SplitN(arn, ":", 7)
	if len(part) != 6 || part[0] != "arn" || part[2] != "sqs" {
		return ""
	}
	return part[5]
}
