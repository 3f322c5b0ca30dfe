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

// Options configure a [Server]. The zero Options are the defaults.
type Options struct {
	// Region and Account appear in the ARNs and URLs of queues. Empty means "us-east-1" and
	// "000000000000". A client that signs its requests sees its own region instead.
	Region  string
	Account string

	// Clock tells the time to the server, and to the queues that clients create. Nil means
	// package time.
	Clock memsqs.Clock

	// Logger logs requests: at level Warn if the server could not finish them, at level Info if it
	// refused them, and otherwise at level Debug. Nil means no log. If a request finds no queue, the
	// attribute "queue_url" has the URL or the name that it asked for. Package snshttp warns here of
	// messages that a topic cannot deliver.
	Logger *slog.Logger

	// Relaxed lifts three limits of AWS: a queue can be purged at any time, not only once a minute;
	// the name of a deleted queue can be used again at once; and Subscribe accepts a queue's URL.
	Relaxed bool

	// Verify has the secret access keys of the clients, by access key id. If there are any, the
	// server refuses requests without a valid signature. Otherwise it ignores signatures.
	//
	// The date of a signature must be within 15 minutes of the server's time. If you set Clock,
	// the first request of a client can fail for that reason. Most AWS SDKs then take the time from the
	// reply and try again. The SDK for Python does not.
	Verify map[string]string

	// MaxMemory is how many bytes the heap of the process can have. If it has more, sends fail with
	// RequestThrottled, and SDKs try again. Clients can still receive and delete messages. Zero
	// means no limit.
	//
	// MaxMemory also allows one queue, topic and subscription for each 16 KiB, and one waiting
	// receive for each 128 KiB, but at least 100 of each. Large requests and replies take turns.
	MaxMemory int64

	// OnAdd is called with each queue before clients can use it, if it is not nil. It must not call
	// the server.
	OnAdd func(memsqs.AnyQueue)

	// Control enables the control endpoints below /_memsqs/, for every client.
	Control bool

	// AllowedOrigins are the origins of web pages that can use the server, as in
	// "http://localhost:3000". The server refuses requests of all other pages.
	AllowedOrigins []string

	// If the server listens on a loopback address, clients must call it by a local name, such as
	// "localhost" or "host.docker.internal". AllowedHosts adds other names, for example that of a
	// proxy on the same machine.
	//
	// This protects the server from web sites whose host name points to your machine (DNS
	// rebinding). If the server listens on another address, clients can call it by any name.
	AllowedHosts []string
}

// A Server serves queues to clients of Amazon SQS. Use [NewServer] to create one. All methods are
// safe for concurrent use.
type Server struct {
	opts          Options
	receivesEnded context.Context // done after EndReceives
	endReceives   context.CancelFunc
	plan          fault.Plan                      // which calls fail
	sns           atomic.Pointer[service.Service] // set by Mount

	// These enforce MaxMemory.
	heap              heapMeter
	requests, replies *budget
	longPolls         atomic.Int64

	mu               sync.Mutex // guards the fields below, and those of the queues
	store            Store      // of the queues that clients create, or nil
	queues           map[string]*queue
	deleted          map[string]time.Time // names that cannot be used again yet
	deadLetterQueues map[string]bool      // names that a RedrivePolicy has had
}

// A queue is a queue with the things that only SQS knows about it.
type queue struct {
	memsqs.AnyQueue
	withFaults memsqs.AnyQueue  // the same queue, for operations on messages, which can fail on demand
	observers  []fault.Observer // of the test queues inside AnyQueue
	name       string
	created    bool              // by a client, not added by Go code
	attributes map[string]string // the ones that AnyQueue does not have
	tags       map[string]string
	purgedAt   time.Time
	tasks      []*moveTask // the latest 10, oldest first
}

// NewServer returns a server without queues.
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
	s.receivesEnded.Done() // creates its channel outside of any synctest bubble
	return s
}

// Region returns the server's region.
func (s *Server) Region() string { return s.opts.Region }

// Add makes a queue available to clients under its Name, until the queue is closed. A queue can be
// added to several servers.
//
// If the queue is nil or closed, or its name is in use or not valid in Amazon SQS, the error is
// [memsqs.ErrInvalidParameterValue].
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
		return refuse(name, err.message)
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

// Reset removes all queues and topics, and ends all failures, even the calls that [Server.Fail] has
// left without an answer. It closes the queues that clients have created. The queues that were added
// stay open.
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

// EndReceives makes all waiting and later receives return at once, without messages. Everything
// else works as before.
//
// The Shutdown method of an [http.Server] waits for all requests, even for receives that wait for
// messages. To end them, pass EndReceives to [http.Server.RegisterOnShutdown].
func (s *Server) EndReceives() { s.endReceives() }

// now returns the time on the server's clock.
func (s *Server) now() time.Time {
	if s.opts.Clock == nil {
		return time.Now()
	}
	return s.opts.Clock.Now()
}

// find returns a queue, or nil. A queue whose Journal has failed still exists, and answers with the failure. s.mu must
// be held.
func (s *Server) find(name string) *queue {
	if q := s.queues[name]; q != nil && !errors.Is(q.Err(), memsqs.ErrClosed) {
		return q
	}
	return nil
}

// find returns the queue that a client names by its URL or its name (rules 25.2, 25.3). The name is the
// last part of the URL; the rest makes no difference. Without a URL, the path of the request
// names the queue (rules 23.6, 24.7). s.mu must be held.
func (c *call) find(url string) (*queue, error) {
	url = strings.TrimRight(cmp.Or(url, c.URL.Path), "/")
	if q := c.server.find(url[strings.LastIndex(url, "/")+1:]); q != nil {
		return q, nil
	}
	refused := c.noQueue()
	refused.unknownURL = new(fmt.Sprintf("%.500s", url))
	return nil, refused
}

// findForMessages is find for the operations on messages, which do not hold s.mu.
func (c *call) findForMessages(url string) (memsqs.AnyQueue, error) {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	q, err := c.find(url)
	if err != nil {
		return nil, err
	}
	return q.withFaults, nil
}

// url returns the URL of a queue, with the address that the client has used.
func (c *call) url(name string) string {
	return c.endpoint() + "/" + c.server.opts.Account + "/" + name
}

// arn returns the ARN of a queue.
func (c *call) arn(name string) string {
	return "arn:aws:sqs:" + c.region + ":" + c.server.opts.Account + ":" + name
}

// nameInARN returns the name of the queue with the given ARN, or "" if it is not one of a queue.
// Region and account make no difference.
func nameInARN(arn string) string {
	part := strings.SplitN(arn, ":", 7)
	if len(part) != 6 || part[0] != "arn" || part[2] != "sqs" {
		return ""
	}
	return part[5]
}
