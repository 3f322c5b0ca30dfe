package checker

import (
	"slices"
	"strings"
	"time"

	"github.com/memsqs/memsqs"
)

// Options has the same fields as memsqstest.ConsumerOptions, which documents them. CheckConsumer
// converts one type to the other, so the compiler ensures that the fields match.
type Options struct {
	RequireHandle     bool
	Once              bool
	Order             bool
	Heartbeats        bool
	Concurrent        bool
	GracefulStop      bool
	Recovers          bool
	FailOnWarnings    bool
	Strict            bool
	Bulk              bool
	Body              func(id string) string
	Attributes        map[string]memsqs.Attribute
	QueueName         string
	VisibilityTimeout time.Duration
	Loopback          bool
	Seeds             int
	Skip              []string
}

// allFIFO reports whether every scenario must use a FIFO queue.
func (o *Options) allFIFO() bool { return strings.HasSuffix(o.QueueName, ".fifo") }

// promisesGroups reports whether the consumer makes a promise about FIFO groups.
func (o *Options) promisesGroups() bool { return o.Order || o.Concurrent }

func (o *Options) hasPromises() bool {
	return o.promisesGroups() || o.Once || o.Heartbeats || o.GracefulStop || o.Recovers
}

// failsOnWarningsOf reports whether the warnings of a scenario fail the test.
func (o *Options) failsOnWarningsOf(s *scenario) bool {
	if s.severity == advice {
		return o.Strict
	}
	return o.Strict || o.FailOnWarnings
}

func (o *Options) skips(s *scenario) bool { return slices.Contains(o.Skip, s.name) }
