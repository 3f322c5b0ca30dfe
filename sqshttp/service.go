package sqshttp

import (
	"errors"
	"strings"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/fault"
	"github.com/memsqs/memsqs/internal/query"
	"github.com/memsqs/memsqs/internal/service"
)

// This file handles requests for AWS services other than SQS.

// Mount is internal: package snshttp calls it to add topics to the server. Use that package
// instead.
func (s *Server) Mount(sns service.Service) error {
	if sns == nil {
		return errors.New("sqshttp: the service is nil")
	}
	sns.Start(service.Host{
		Region:       s.opts.Region,
		Account:      s.opts.Account,
		Logger:       s.opts.Logger,
		Relaxed:      s.opts.Relaxed,
		Now:          s.now,
		Plan:         &s.plan,
		Queue:        s.subscribedQueue,
		Save:         s.saveSNS,
		CheckMemory:  s.checkMemory,
		MaxResources: s.limit(memoryPerQueue),
	})
	if !s.sns.CompareAndSwap(nil, &sns) {
		return errors.New("sqshttp: the server already serves topics")
	}
	return s.restoreSNS()
}

// subscribedQueue returns the named queue so that a topic can deliver to it, or nil if there is no
// such queue. Tests that watch the queue see these deliveries, and can make them fail.
func (s *Server) subscribedQueue(name string) memsqs.AnyQueue {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.find(name)
	if q == nil {
		return nil
	}
	return fault.Observed(q.AnyQueue, q.observers)
}

// mounted returns the service that Mount has added, or nil.
func (s *Server) mounted() service.Service {
	if sns := s.sns.Load(); sns != nil {
		return *sns
	}
	return nil
}

// serviceOf returns the service that a Query request is for: "sqs", "sns" or "sts". The operation
// alone does not always tell, because SQS and SNS both have AddPermission and RemovePermission.
func (c *call) serviceOf(form *query.Form) string {
	version, _ := form.Get("Version")
	_, hasTopic := form.Get("TopicArn")
	isSQS := operations[c.operation] != nil
	sns := c.server.mounted()
	isTopicPermission := hasTopic && strings.HasSuffix(c.operation, "Permission")
	isOnlySNS := !isSQS && (version == "2010-03-31" || sns != nil && sns.Has(c.operation))
	if isTopicPermission || isOnlySNS {
		return "sns"
	}
	if c.operation == "GetCallerIdentity" || !isSQS && version == "2011-06-15" {
		return "sts"
	}
	return "sqs"
}

// doSTS answers GetCallerIdentity. Set-up tools call it to learn the account id, which they need to
// build ARNs.
func (c *call) doSTS() (any, error) {
	if c.operation != "GetCallerIdentity" {
		return nil, c.notServed("the STS action", c.operation)
	}
	account := c.server.opts.Account
	return struct{ Arn, UserId, Account string }{"arn:aws:iam::" + account + ":user/memsqs", account, account}, nil
}

func (c *call) doSNS(form *query.Form) (any, error) {
	sns := c.server.mounted()
	if sns == nil || !sns.Has(c.operation) {
		return nil, c.notServed("the SNS action", c.operation)
	}
	if err := c.Context().Err(); err != nil {
		return nil, err
	}
	c.joinAll()
	reserved := 0
	defer func() { c.server.heap.allocated(reserved) }()
	reserve := func(total int) error {
		if limit := c.server.opts.MaxMemory; limit > 0 && int64(total) > limit {
			return requestThrottled.errorf("The copies of the message need %d bytes, more than the server's memory limit. Raise the limit.", total)
		}
		err := c.server.reserve(total - reserved)
		if err == nil {
			reserved = total
		}
		return err
	}
	out, err := sns.Do(c.Context(), &service.Call{
		Operation:   c.operation,
		Region:      c.region,
		Endpoint:    c.endpoint(),
		TraceHeader: c.traceHeader(),
		Reserve:     reserve,
		Decode:      func(in any) error { return query.SNS.Decode(form, in) },
		EntryFailed: func(err error) { c.noteRefusal("an entry of "+c.operation, c.injectedError(err)) },
	})
	return out, c.injectedError(err)
}

// otherService returns the AWS service that the request's signature names, if the server does not
// support that service. Otherwise it returns "". It ignores the signature if the server knows the
// operation, because tools such as Postman sign SQS calls with an arbitrary service name.
func (c *call) otherService() string {
	_, name := credentialOf(c.Request).scope()
	if name == "sqs" || name == "sns" || c.service != "sqs" || operations[c.operation] != nil {
		return ""
	}
	return name
}

// refuseService returns the error for a request to an unsupported service. It also selects a reply
// format that the clients of that service can parse.
func (c *call) refuseService(name string) error {
	c.service = name
	c.query = name == "s3" || c.query && c.operation != ""
	return c.notServed("the service", name)
}

// notServed returns the error for a service or an operation that the server does not support.
func (c *call) notServed(kind, name string) *apiError {
	served := "Amazon SQS, and topics of Amazon SNS that deliver to queues"
	if c.server.mounted() == nil {
		served = "Amazon SQS; package snshttp adds topics of Amazon SNS"
	}
	return unknownOperation.errorf("memsqs does not serve %s %.100q. It serves %s.", kind, name, served)
}
