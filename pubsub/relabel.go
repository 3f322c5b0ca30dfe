package pubsub

import (
	"maps"

	"github.com/memsqs/memsqs"
)

// relabelRedriven returns m as a handler of the queue gets it. A redrive keeps the attributes of a
// dead letter, so a DeadLetterSource that names the message's own queue describes only its past.
//
// It takes pointers because it runs for every message, and the copies showed in BenchmarkJob.
func relabelRedriven(m *memsqs.Message, queue *Description) *memsqs.Message {
	source := m.Attributes[DeadLetterSource].StringValue
	if source == "" || source != queue.Name() {
		return m
	}
	relabelled := *m
	relabelled.Attributes = relabelSource(m.Attributes)
	return &relabelled
}

// relabelSource returns the attributes with a label on the DataType of their DeadLetterSource. It
// leaves the given map alone.
//
// Package outbox takes a message with a plain String there for a dead letter of that queue, and
// skips it if the job has taken effect in that queue. With the label, a forwarded message is a job
// of each queue that gets it.
func relabelSource(attributes map[string]memsqs.Attribute) map[string]memsqs.Attribute {
	source := attributes[DeadLetterSource]
	if source.DataType != "String" {
		return attributes
	}
	source.DataType = "String.parent"
	attributes = maps.Clone(attributes)
	attributes[DeadLetterSource] = source
	return attributes
}
