package snshttp

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// This file adds and removes topics and subscriptions: first in the store, then in memory. Each is
// one JSON text, whose key is the end of its ARN: "TOPIC" or "TOPIC:ID". Except for Restore, the
// methods need b.mu.

// The quotas of AWS.
const (
	maxTopics            = 100_000
	maxSubscriptions     = 12_500_000
	maxFIFOSubscriptions = 100 // of a topic
	maxFilters           = 10_000
	maxTopicFilters      = 200
)

// limit returns a quota of AWS, or the lower one that follows from the memory limit.
func (b *backend) limit(quota int) int { return min(quota, cmp.Or(b.host.MaxResources, quota)) }

func (b *backend) Restore(saved map[string]string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(saved)) { // a topic comes before its subscriptions
		if err := b.restore(key, []byte(saved[key])); err != nil {
			return fmt.Errorf("snshttp: restoring topic %s: %w", key, err)
		}
	}
	return nil
}

func (b *backend) restore(key string, text []byte) error {
	name, id, isSubscription := strings.Cut(key, ":")
	switch exists := b.topics[name] != nil; {
	case !isSubscription && exists:
		return errors.New("the server has another topic with this name")
	case !isSubscription:
		b.topics[name] = new(newTopic(name))
		err := json.Unmarshal(text, b.topics[name])
		if problem := policyProblem(b.topics[name].Settings["Policy"]); problem != "" {
			b.host.Logger.Warn("Amazon SNS would refuse a stored Policy", "topic", name, "reason", problem)
		}
		return err
	case !exists: // the program was killed during removeTopic
		return b.host.Save(key, "")
	}
	s := &subscription{topic: name, id: id}
	if err := cmp.Or(json.Unmarshal(text, s), s.parse()); err != nil {
		return err
	}
	if s.filter != nil && s.filter.Refusal != nil {
		b.host.Logger.Warn("Amazon SNS would refuse a stored FilterPolicy", "topic", name, "queue", s.queue, "reason", s.filter.Refusal)
	}
	b.link(s)
	return nil
}

// checkRoom refuses to replace a text if the server has no room. A full server still accepts a
// shorter text, and a small one: consumers subscribe their queue before they can empty it.
func (b *backend) checkRoom(old, text string) error {
	const expansion = 40 // of JSON in memory, for a filter policy that lists short values
	if len(text) <= max(len(old), 256) {
		return nil
	}
	return b.host.CheckMemory(expansion * len(text))
}

func (b *backend) putTopic(t *topic) error {
	if err := b.checkRoom(toJSON(b.topics[t.name]), toJSON(t)); err != nil {
		return err
	}
	if err := b.host.Save(t.name, toJSON(t)); err != nil {
		return err
	}
	b.topics[t.name] = t
	return nil
}

// removeTopic removes the topic first, so that a kill cannot leave it with some of its queues.
func (b *backend) removeTopic(t *topic) (err error) {
	if err := b.host.Save(t.name, ""); err != nil {
		return err
	}
	for _, s := range t.subscriptions {
		err = cmp.Or(err, b.host.Save(s.name(), ""))
		b.unlink(s)
	}
	delete(b.topics, t.name)
	return err
}

func (b *backend) putSubscription(s *subscription) error {
	if err := b.host.Save(s.name(), toJSON(s)); err != nil {
		return err
	}
	if old := b.subscription(s.name()); old != nil {
		b.unlink(old)
	}
	b.link(s)
	return nil
}

func (b *backend) removeSubscription(s *subscription) error {
	if err := b.host.Save(s.name(), ""); err != nil {
		return err
	}
	b.unlink(s)
	return nil
}

// link adds a subscription to its topic.
func (b *backend) link(s *subscription) {
	t := b.topics[s.topic]
	i, _ := t.index(s.id)
	t.subscriptions = slices.Concat(t.subscriptions[:i], []*subscription{s}, t.subscriptions[i:])
	b.topicsOf[s.queue] = append(b.topicsOf[s.queue], s.topic)
	b.subscriptions++
	b.filters += countFilters(s)
}

// unlink undoes link.
func (b *backend) unlink(s *subscription) {
	t := b.topics[s.topic]
	i, _ := t.index(s.id)
	t.subscriptions = slices.Concat(t.subscriptions[:i], t.subscriptions[i+1:])
	b.topicsOf[s.queue] = slices.DeleteFunc(b.topicsOf[s.queue], func(name string) bool { return name == s.topic })
	if len(b.topicsOf[s.queue]) == 0 {
		delete(b.topicsOf, s.queue)
	}
	b.subscriptions--
	b.filters -= countFilters(s)
}

func toJSON(v any) string {
	text, _ := json.Marshal(v) // the values of this package have only strings and valid JSON
	return string(text)
}
