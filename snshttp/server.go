// Package snshttp serves the part of Amazon SNS that feeds SQS: topics whose subscribers are
// queues. Use it to develop and test programs that use the SNS client of an AWS SDK.
//
// [Serve] adds topics to a server of package sqshttp. That server then answers the clients of both
// services, at its address or in a [testing/synctest] bubble. The server's options, store, injected
// failures and Reset method apply to topics too.
//
// When Publish returns, the message is already in the queues. The server never makes outgoing
// requests. The signature in an envelope is a placeholder, which no verifier accepts.
//
// Start with the guide [SNS topics], which links to the rules and the differences from Amazon SNS.
//
// [SNS topics]: https://github.com/memsqs/memsqs/blob/main/docs/sns.md
package snshttp

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/memsqs/memsqs/internal/service"
	"github.com/memsqs/memsqs/sqshttp"
)

// A Server holds the SNS topics of a [sqshttp.Server]. All methods are safe for concurrent use.
type Server struct{ b backend }

// Serve adds SNS topics to an SQS server. Call it before clients use the server. You can call it
// before or after [sqshttp.Server.Restore].
//
// The server's Fail then works for every SNS operation. A failure of "Publish" also applies to the
// entries of a PublishBatch.
//
// Serve returns an error if the server already serves topics, or if a stored topic is damaged.
func Serve(queues *sqshttp.Server) (*Server, error) {
	if queues == nil {
		return nil, errors.New("snshttp: the server is nil")
	}
	s := new(Server)
	if err := queues.Mount(&s.b); err != nil {
		return nil, err
	}
	return s, nil
}

// Topics returns the names of all topics, sorted.
func (s *Server) Topics() []string {
	s.b.mu.Lock()
	defer s.b.mu.Unlock()
	return slices.Sorted(maps.Keys(s.b.topics))
}

// TopicsOf returns the names of the topics to which a queue is subscribed, sorted.
func (s *Server) TopicsOf(queue string) []string {
	s.b.mu.Lock()
	defer s.b.mu.Unlock()
	return slices.Sorted(slices.Values(s.b.topicsOf[queue]))
}

// A backend implements [service.Service]. It is separate from Server so that the methods of that
// interface do not become part of the public API.
type backend struct {
	host   service.Host
	recent recent
	// decoding is held while filter policies are applied to a large message, so that only one such
	// message is decoded at a time.
	decoding sync.Mutex

	mu            sync.Mutex // guards the fields below and the fields of every topic
	topics        map[string]*topic
	topicsOf      map[string][]string // maps a queue's name to the topics that it subscribes to
	subscriptions int
	filters       int // the number of subscriptions that have a filter policy
}

// A call is a request that the server is answering.
type call struct {
	*backend
	*service.Call
	ctx context.Context
}

// The type leniency holds a request parameter that Amazon SNS does not have. If MemsqsLenient is
// true, the server accepts a policy that AWS would refuse, as long as the policy works in memsqs.
// Policies restored from the store get the same treatment. The memsqs command sets the parameter so
// that configuration files with such policies still load.
type leniency struct{ MemsqsLenient bool }

// operations maps the name of each supported SNS operation to its handler. A handler returns a nil
// output if the operation has no result.
var operations = map[string]func(*call) (any, error){
	"Publish":      operation((*call).publish),
	"PublishBatch": operation((*call).publishBatch),

	// The remaining operations hold backend.mu from start to end.
	"AddPermission":             lockedOperation((*call).addPermission),
	"ConfirmSubscription":       lockedOperation((*call).confirmSubscription),
	"CreateTopic":               lockedOperation((*call).createTopic),
	"DeleteTopic":               lockedOperation((*call).deleteTopic),
	"GetDataProtectionPolicy":   lockedOperation((*call).getDataProtectionPolicy),
	"GetSubscriptionAttributes": lockedOperation((*call).getSubscriptionAttributes),
	"GetTopicAttributes":        lockedOperation((*call).getTopicAttributes),
	"ListSubscriptions":         lockedOperation((*call).listSubscriptions),
	"ListSubscriptionsByTopic":  lockedOperation((*call).listSubscriptionsByTopic),
	"ListTagsForResource":       lockedOperation((*call).listTags),
	"ListTopics":                lockedOperation((*call).listTopics),
	"PutDataProtectionPolicy":   lockedOperation((*call).putDataProtectionPolicy),
	"RemovePermission":          lockedOperation((*call).removePermission),
	"SetSubscriptionAttributes": lockedOperation((*call).setSubscriptionAttributes),
	"SetTopicAttributes":        lockedOperation((*call).setTopicAttributes),
	"Subscribe":                 lockedOperation((*call).subscribe),
	"TagResource":               lockedOperation((*call).tag),
	"Unsubscribe":               lockedOperation((*call).unsubscribe),
	"UntagResource":             lockedOperation((*call).untag),
}

// operation returns a handler that decodes the request's parameters and passes them to the function
// do.
func operation[In any](do func(*call, *In) (any, error)) func(*call) (any, error) {
	return func(c *call) (any, error) {
		in := new(In)
		if err := c.Decode(in); err != nil {
			return nil, err
		}
		return do(c, in)
	}
}

// lockedOperation is like the function operation, but its handler also applies injected failures,
// and holds backend.mu while the function do runs.
func lockedOperation[In any](do func(*call, *In) (any, error)) func(*call) (any, error) {
	return operation(func(c *call, in *In) (out any, err error) {
		err = c.host.Plan.Do(c.ctx, c.Operation, nil, func(error) (err error) {
			c.mu.Lock()
			defer c.mu.Unlock()
			out, err = do(c, in)
			return err
		})
		return out, err
	})
}

func (b *backend) Start(host service.Host) {
	b.host = host
	b.topics = make(map[string]*topic)
	b.topicsOf = make(map[string][]string)
}

func (b *backend) Has(operation string) bool { return operations[operation] != nil }

func (b *backend) Do(ctx context.Context, c *service.Call) (any, error) {
	b.Expire()
	return operations[c.Operation](&call{b, c, ctx})
}

func (b *backend) Expire() { b.recent.expire(b.host.Now()) }

func (b *backend) Reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.recent.clear()
	for _, t := range b.topics {
		if err := b.removeTopic(t); err != nil {
			b.host.Logger.Warn("the reset could not remove a topic", "topic", t.name, "error", err)
		}
	}
}
