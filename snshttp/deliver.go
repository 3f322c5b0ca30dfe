package snshttp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/internal/fault"
	"github.com/memsqs/memsqs/internal/snsenvelope"
	"github.com/memsqs/memsqs/internal/snsfilter"
	"github.com/memsqs/memsqs/pubsub"
)

// A delivery holds the messages that are still to be sent to one subscription, in order.
type delivery struct {
	*subscription
	messages []memsqs.SendInput
}

// fanOut delivers publications to the queues that subscribe to t.
func (c *call) fanOut(t *topic, all []*publication) error {
	if t.fifo != nil {
		return c.fanOutInOrder(t, all)
	}
	deliveries, err := c.route(t, all)
	if err != nil {
		return err
	}
	_, err = c.deliverAll(deliveries)
	return err
}

// route applies the filter policies and builds the messages for each subscription. It returns an
// error if the server has too little memory for all the copies.
func (c *call) route(t *topic, all []*publication) ([]delivery, error) {
	const overhead = 500 // estimated bytes that a queue needs for a message, besides its content
	deliveries := make([]delivery, len(t.subscriptions))
	size := overhead
	for _, p := range all {
		n := snsenvelope.Notification{
			MessageID: p.MessageId, SequenceNumber: p.SequenceNumber, TopicARN: c.arn(t.name),
			Subject: p.subject, Message: p.Body, Time: c.host.Now(), Attributes: p.Attributes,
			Endpoint: c.Endpoint, SignatureVersion: t.Settings["SignatureVersion"],
		}
		envelopeSize := sync.OnceValue(func() int { return len(n.Body()) })
		selected := c.filter(t, p)
		for _, i := range selected {
			if t.subscriptions[i].raw() {
				size += overhead + p.Size()
			} else {
				size += overhead + envelopeSize()
			}
		}
		if err := c.Reserve(size); err != nil {
			return nil, err
		}
		for _, i := range selected {
			s := t.subscriptions[i]
			in := p.SendInput
			if !s.raw() {
				n.SubscriptionID = s.id
				in.Body, in.Attributes = n.Body(), nil
			}
			if t.fifo != nil && !isFIFO(s.queue) {
				in.GroupID, in.DeduplicationID = "", ""
			}
			deliveries[i] = delivery{s, append(deliveries[i].messages, in)}
		}
	}
	return unfinished(deliveries), nil
}

// unfinished returns the deliveries that still have messages to send. It filters the slice in
// place.
func unfinished(all []delivery) []delivery {
	return slices.DeleteFunc(all, func(d delivery) bool { return len(d.messages) == 0 })
}

// filter returns the indexes of the subscriptions that should get p. A subscription gets p if its
// filter policy matches, or if it has no filter policy.
func (c *call) filter(t *topic, p *publication) (selected []int) {
	// Filter only one large message at a time, because decoded JSON can take 50 times the memory of
	// its text.
	if p.Size() > 8<<10 {
		c.decoding.Lock()
		defer c.decoding.Unlock()
	}
	body := sync.OnceValue(func() snsfilter.Input { return snsfilter.Body(p.Body) })
	attributes := sync.OnceValue(func() snsfilter.Input { return snsfilter.Attributes(p.Attributes) })
	for i, s := range t.subscriptions {
		input := attributes
		if s.filtersBody() {
			input = body
		}
		if s.filter == nil || s.filter.Match(input()) {
			selected = append(selected, i)
			continue
		}
		level := slog.LevelDebug
		// Dropping messages is a filter's normal job, but a malformed attribute is a mistake of the
		// publisher and deserves a warning.
		if input().Malformed {
			level = slog.LevelWarn
		}
		if log := c.host.Logger; log.Enabled(c.ctx, level) {
			log.Log(c.ctx, level, "a filter dropped a message", "topic", t.name, "queue", s.queue, "id", p.MessageId,
				"scope", s.Settings.get("FilterPolicyScope"), "reason", s.filter.Explain(input()))
		}
	}
	return selected
}

// deliverAll attempts all deliveries, and returns the unfinished ones with the first error. It
// sends to the queues concurrently, so that durable queues can share one write to their store.
func (c *call) deliverAll(all []delivery) (left []delivery, err error) {
	for some := range slices.Chunk(all, 100) {
		errs := make([]error, len(some))
		var wg sync.WaitGroup
		for i := 1; i < len(some); i++ {
			wg.Go(func() { errs[i] = c.deliver(&some[i]) })
		}
		errs[0] = c.deliver(&some[0])
		wg.Wait()
		err = cmp.Or(err, cmp.Or(errs...))
	}
	return unfinished(all), err
}

// deliver sends the messages of d in order. It removes a message from d once the queue has accepted
// it or has refused it permanently. After an error, d holds the remaining messages, so that the
// caller can retry them.
func (c *call) deliver(d *delivery) error {
	for len(d.messages) > 0 {
		for _, err := range c.send(d.queue, d.messages) {
			if isFinal(err) {
				err = c.deadLetter(d, err)
			}
			if errors.Is(err, memsqs.ErrQueueFull) {
				return throttling.errorf("A queue of the topic is full: %v", err)
			}
			if err != nil {
				return fmt.Errorf("delivering to queue %s: %w", d.queue, err)
			}
			d.messages = d.messages[1:]
		}
	}
	return nil
}

// deadLetter sends the first message of d to the subscription's dead-letter queue. It drops the
// message with a warning if the dead-letter queue is missing or refuses the message permanently.
func (c *call) deadLetter(d *delivery, reason error) error {
	// The queues of a closed store fail as if they had been deleted. A closed store must make the
	// publish fail, not drop the message, so check that the store still works. This Save changes
	// nothing, because no topic has an empty key.
	if err := c.host.Save("", ""); err != nil {
		return err
	}
	log := c.host.Logger.With("topic", d.topic, "queue", d.queue, "reason", reason)
	if d.deadLetterQueue != "" {
		log = log.With("dead_letter_queue", d.deadLetterQueue)
		err := c.send(d.deadLetterQueue, d.messages[:1])[0]
		if err == nil {
			log.InfoContext(c.ctx, "a message went to the dead-letter queue of a subscription")
		}
		if !isFinal(err) {
			return err
		}
		log = log.With("dead_letter_reason", err)
	}
	log.WarnContext(c.ctx, "a message could not be delivered, and is dropped")
	return nil
}

// isFinal reports whether err is permanent, so that the queue would refuse the message again. SNS
// calls this a client-side error.
func isFinal(err error) bool {
	// Pass an empty Description, so that the verdict depends only on err. It does not matter
	// whether the queue is closed now, because a queue that a disk error has closed can be
	// reopened.
	if v := (pubsub.Description{}).Judge(err); v == pubsub.BadMessage || v == pubsub.QueueGone {
		return true
	}
	code, _, _ := fault.Describe(err)
	return strings.Contains(code, "AccessDenied") || code == "QueueDoesNotExist"
}

// send sends all the messages as one batch if that is safe, and otherwise only the first message.
// It returns one result, nil or an error, for each message that it tried to send. If a batch fails
// as a whole, it returns a single error.
func (c *call) send(queue string, messages []memsqs.SendInput) []error {
	q := c.host.Queue(queue)
	if q == nil {
		return []error{&memsqs.Error{Code: memsqs.ErrClosed, Queue: queue, Detail: "the queue does not exist"}}
	}
	ctx := c.ctx
	limit := q.Config().Limit
	_, standard := q.(*memsqs.Queue)
	_, fifo := q.(*memsqs.FIFOQueue)
	if (standard || fifo) && limit == nil {
		// An unwrapped queue without a Limit never waits for room and has no injected failures. It
		// is therefore safe to finish the send even if the client has disconnected. A batch is safe
		// too, because no message can overtake another that must be retried. A wrapped queue must
		// not get a batch, because the wrapper may override Send but not SendBatch.
		ctx = context.WithoutCancel(ctx)
		_, err := q.SendBatch(ctx, messages)
		errs := make([]error, len(messages))
		if refused, ok := errors.AsType[*memsqs.BatchError](err); ok {
			for i, err := range refused.Failed {
				errs[i] = err
			}
			return errs
		}
		if err == nil {
			return errs
		}
		if !errors.Is(err, memsqs.ErrBatchTooLong) {
			return []error{err}
		}
	}
	_, err := q.Send(ctx, messages[0])
	return []error{err}
}
