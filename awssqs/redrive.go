package awssqs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

const (
	redrivePoll = time.Second      // how often Redrive asks SQS whether all messages have moved
	maxOutage   = 2 * time.Minute  // how long Redrive retries a failing call
	maxStopTime = 10 * time.Second // how long Redrive tries to stop its task
	maxTasks    = 10               // the most tasks that SQS lists (rule 16.15)
)

// Redrive moves the messages of the dead-letter queue q to target, and waits for SQS to finish. It
// returns the approximate number of moved messages. maxPerSecond can be up to 500; with zero, SQS
// chooses the rate.
//
// SQS allows a redrive only if another queue names q in its redrive policy. If q is only the
// DeadLetterQueue of a pubsub.Consumer, the error is [memsqs.ErrInvalidParameterValue]. To fix
// that, name q in the source queue's redrive policy.
//
// If target is nil, each message goes back to its source queue. You need that if several queues
// share q; otherwise naming the target is faster. A pubsub.Consumer sends its dead letters as
// copies. SQS does not know the source of a copy, and stops at the first one. Redrive then moves
// the remaining messages itself, one at a time. It fails if a copy lacks the attribute
// [pubsub.DeadLetterSource]. A job that fails again meanwhile can be moved and counted again in
// place of another job, so check afterwards what is left in q.
//
// If SQS throttles a call or a reply is lost, Redrive retries the call for up to two minutes.
//
// Before Redrive returns an error, for example because ctx is done, it tells SQS to stop the
// redrive. If that does not succeed within ten seconds, the error says so. Messages that have
// already moved are not moved back.
func (q *Queue) Redrive(ctx context.Context, target *Queue, maxPerSecond int) (moved int, err error) {
	t := moveTask{q: q}
	if maxPerSecond != 0 {
		t.in.MaxNumberOfMessagesPerSecond = new(clampInt32(maxPerSecond))
	}
	err = persist(ctx, func(ctx context.Context) error { return t.prepare(ctx, target) })
	if err == nil {
		err = persist(ctx, t.start)
	}
	if err == nil {
		err = t.wait(ctx)
	}
	if t.reason == "CouldNotDetermineMessageSource" && t.moved < t.total {
		err = t.moveRest(ctx, maxPerSecond)
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), maxStopTime)
		defer cancel()
		if stopErr := persist(ctx, t.stop); stopErr != nil {
			err = fmt.Errorf("%w; the redrive of queue %s may still be running: %v", err, q.Name(), stopErr)
		}
	}
	return t.moved, err
}

// A moveTask tracks the SQS message move task of one call of Redrive.
//
// StartMessageMoveTask is not idempotent, so it cannot simply be retried after a lost reply. SQS
// also lists finished tasks without their handles. So a moveTask identifies its task by comparing
// the current list of tasks with the list from before the start.
type moveTask struct {
	q       *Queue
	in      sqs.StartMessageMoveTaskInput
	earlier []taskEntry // the tasks that SQS listed before the start, newest first

	unanswered bool    // a call to start the task has failed, but may have taken effect
	handle     *string // the task's handle; nil unless the task is known to be running
	status     string  // empty until SQS lists the task
	reason     string  // why the task has failed, according to SQS
	moved      int
	seen       time.Time // when SQS last reported the task's status
	total      int       // the number of messages in the queue when the task started
}

type taskEntry = types.ListMessageMoveTasksResultEntry

// prepare reads the ARNs of the queues and the list of earlier tasks, because moveTask.start needs
// them.
func (t *moveTask) prepare(ctx context.Context, target *Queue) (err error) {
	if t.in.SourceArn, err = t.q.arn(ctx); err != nil {
		return err
	}
	if target != nil {
		if t.in.DestinationArn, err = target.arn(ctx); err != nil {
			return err
		}
	}
	t.earlier, err = t.list(ctx)
	return err
}

// start starts the task, unless an earlier call whose reply was lost has already started it.
func (t *moveTask) start(ctx context.Context) error {
	if t.unanswered {
		if err := t.update(ctx); err != nil || t.status != "" {
			return err
		}
	}
	// Turn off the SDK's retries, because a retry could start a second task.
	out, stubbed, err := ask(ctx, t.q, t.q.client.StartMessageMoveTask, &t.in, func(o *sqs.Options) { o.Retryer = aws.NopRetryer{} })
	if err == nil && aws.ToString(out.TaskHandle) == "" && !stubbed {
		err = t.q.unconfirmed("it has no TaskHandle")
	}
	if err != nil {
		t.unanswered = t.unanswered || !isFinal(err)
		return err
	}
	t.handle = out.TaskHandle
	// If the list of tasks was full, the new task pushes the oldest one out.
	t.earlier = t.earlier[:min(len(t.earlier), maxTasks-1)]
	return nil
}

// wait polls SQS until the task has ended. It returns an error if the task has not completed.
func (t *moveTask) wait(ctx context.Context) error {
	t.seen = time.Now()
	for {
		if err := persist(ctx, t.update); err != nil {
			return err
		}
		if t.handle == nil && t.status == "" { // only a test stub starts a task without a handle
			return nil
		}
		if time.Since(t.seen) > maxOutage {
			return t.q.unconfirmed("SQS has not listed the task of the redrive for %v", maxOutage)
		}
		switch t.status {
		case "COMPLETED":
			return nil
		case "FAILED", "CANCELLED":
			return fmt.Errorf("awssqs: redrive of queue %s is %s: %s", t.q.Name(), t.status, t.reason)
		}
		if !sleep(ctx, redrivePoll) {
			return ctx.Err()
		}
	}
}

// moveRest moves the messages that a failed task has left in the queue, one at a time.
func (t *moveTask) moveRest(ctx context.Context, maxPerSecond int) (err error) {
	for err == nil && t.moved < t.total {
		next := time.Now().Add(time.Second / time.Duration(cmp.Or(maxPerSecond, 500)))
		err = persist(ctx, t.moveOne)
		sleep(ctx, time.Until(next))
	}
	return err
}

// moveOne receives one message, sends it back to its source queue, and deletes it.
func (t *moveTask) moveOne(ctx context.Context) error {
	msgs, err := t.q.Receive(ctx, memsqs.ReceiveInput{WaitTime: new(redrivePoll), VisibilityTimeout: new(maxOutage / 4)})
	if err != nil {
		return err
	}
	// If no message is visible, finish only if the queue is really empty. Otherwise the caller
	// tries again, because messages in flight may return.
	if len(msgs) == 0 {
		stats, err := t.q.Stats(ctx)
		if err == nil && stats.Messages == 0 {
			t.total = t.moved
		}
		return err
	}
	m := msgs[0]
	if err = t.q.sendBack(ctx, m); err != nil {
		t.q.ChangeVisibility(ctx, m.ReceiptHandle, 0) // if this fails, m returns after its timeout
	} else if err = t.q.Delete(ctx, m.ReceiptHandle); err == nil {
		t.moved++
	}
	return err
}

// sendBack sends a copy of a dead letter to its source queue.
func (q *Queue) sendBack(ctx context.Context, m memsqs.Message) error {
	unknown := &memsqs.Error{Code: memsqs.ErrNoSource, Queue: q.Name(), Detail: "the redrive is FAILED: CouldNotDetermineMessageSource; name a queue for message " + m.ID}
	name := cmp.Or(m.DeadLetterSource, m.Attributes[pubsub.DeadLetterSource].StringValue)
	if name == "" || strings.Contains(name, "/") {
		return unknown
	}
	source := q.sibling(name)
	// If SQS has not recorded the source, the name comes from a message attribute, which any sender
	// can set. So check that q really is the dead-letter queue of the named queue.
	if m.DeadLetterSource == "" {
		if s, err := source.Settings(ctx); err != nil {
			return err
		} else if dead, ok := s.DeadLetterQueue.(*Queue); !ok || dead.url != q.url {
			return unknown
		}
		for _, name := range []string{pubsub.DeadLetterSource, pubsub.DeadLetterReason, pubsub.DeadLetterReceiveCount} {
			delete(m.Attributes, name) // with these attributes, m may exceed the source's limits
		}
	}
	in := memsqs.SendInput{Body: m.Body, Attributes: m.Attributes, TraceHeader: m.TraceHeader, GroupID: m.GroupID}
	if q.FIFO() {
		in.DeduplicationID = m.ID // rule 16.4
	}
	_, err := source.Send(ctx, in)
	return err
}

// stop cancels the task if it is running.
func (t *moveTask) stop(ctx context.Context) error {
	if t.handle == nil && t.unanswered {
		if err := t.update(ctx); err != nil {
			return err
		}
	}
	if t.handle == nil {
		return nil
	}
	out, _, err := ask(ctx, t.q, t.q.client.CancelMessageMoveTask, &sqs.CancelMessageMoveTaskInput{TaskHandle: t.handle})
	if err == nil {
		t.moved = max(t.moved, int(out.ApproximateNumberOfMessagesMoved))
	} else if t.update(ctx) == nil && t.handle == nil {
		return nil // the task has ended anyway
	}
	return err
}

// update lists the queue's tasks, and copies the state of our task into t. Our task is the oldest
// one that has our destination and is not in t.earlier. If SQS does not list it yet, t stays
// unchanged.
func (t *moveTask) update(ctx context.Context) error {
	tasks, err := t.list(ctx)
	// Count how many earlier tasks have each start time, because several tasks can start in the
	// same millisecond.
	earlier := make(map[int64]int)
	for _, task := range t.earlier {
		earlier[task.StartedTimestamp]++
	}
	for _, task := range slices.Backward(tasks) {
		if len(t.earlier) > 0 && task.StartedTimestamp < t.earlier[0].StartedTimestamp {
			// Skip old tasks. If moveTask.start has removed the oldest task from t.earlier, SQS
			// still lists that task until ours appears, and it must not be mistaken for ours.
			continue
		}
		earlier[task.StartedTimestamp]--
		isNew := earlier[task.StartedTimestamp] < 0
		sameDestination := aws.ToString(task.DestinationArn) == aws.ToString(t.in.DestinationArn)
		if isNew && sameDestination {
			return t.read(task)
		}
	}
	return err
}

// read copies the state of the task from its entry in SQS's list into t.
func (t *moveTask) read(task taskEntry) error {
	status := aws.ToString(task.Status)
	switch status {
	case "RUNNING":
		t.handle = cmp.Or(task.TaskHandle, t.handle)
	case "CANCELLING", "CANCELLED", "COMPLETED", "FAILED":
		t.handle = nil
	default:
		return t.q.unconfirmed("the status of the redrive is %q", status)
	}
	t.status = status
	t.reason = aws.ToString(task.FailureReason)
	t.moved = int(task.ApproximateNumberOfMessagesMoved)
	t.total = int(aws.ToInt64(task.ApproximateNumberOfMessagesToMove))
	t.seen = time.Now()
	return nil
}

// list returns the latest tasks of the queue, newest first.
func (t *moveTask) list(ctx context.Context) ([]taskEntry, error) {
	out, _, err := ask(ctx, t.q, t.q.client.ListMessageMoveTasks, &sqs.ListMessageMoveTasksInput{SourceArn: t.in.SourceArn, MaxResults: aws.Int32(maxTasks)})
	if err != nil {
		return nil, err
	}
	return out.Results, nil
}

// persist retries a call until it succeeds, SQS refuses it for good, or maxOutage has passed.
func persist(ctx context.Context, call func(context.Context) error) error {
	start := time.Now()
	for pause := 100 * time.Millisecond; ; pause = min(2*pause, 5*time.Second) {
		attempt, cancel := context.WithTimeout(ctx, maxOutage/4) // in case the call hangs
		err := call(attempt)
		cancel()
		if err == nil || isFinal(err) || time.Since(start) >= maxOutage {
			return err
		}
		if !sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

// isFinal reports whether a retry would be pointless: either err is nil, or SQS has refused the
// call and would refuse it again.
func isFinal(err error) bool { return pubsub.Description{}.Judge(err) != pubsub.TryAgain }

// sleep waits for d. It returns false if ctx is done first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
