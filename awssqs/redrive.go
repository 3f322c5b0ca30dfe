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
	maxOutage   = 2 * time.Minute  // how long Redrive repeats a call that fails
	maxStopTime = 10 * time.Second // how long Redrive tries to stop its task
	maxTasks    = 10               // that SQS lists (rule 16.15)
)

// Redrive moves the messages of a dead-letter queue to another queue, and waits for SQS to finish.
// It returns roughly how many messages have moved. maxPerSecond can be up to 500; with zero, SQS
// chooses the rate.
//
// SQS redrives only a queue that the redrive policy of another queue names. If a queue is only the
// DeadLetterQueue of a pubsub.Consumer, the error is [memsqs.ErrInvalidParameterValue]. So give its
// source a redrive policy that names it.
//
// If target is nil, each message goes back to the queue from which it came. SQS stops at a copy that
// a pubsub.Consumer has sent. Redrive then moves the rest itself, one at a time, which is slower.
// It fails at a copy without [pubsub.DeadLetterSource]. So it is better to name the queue.
//
// If SQS throttles a call or its answer is lost, Redrive tries again for up to two minutes.
//
// Before Redrive returns an error, for example because ctx is done, it tells SQS to stop. If that
// does not succeed in ten seconds, the error says so. Moved messages stay moved.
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

// A moveTask is the message move task of one call of Redrive.
//
// SQS has no way to repeat a start safely, and lists finished tasks without their handles. So a
// moveTask finds itself by comparing the list of tasks with the list before its start.
type moveTask struct {
	q       *Queue
	in      sqs.StartMessageMoveTaskInput
	earlier []taskEntry

	unanswered bool    // a start has failed, but may have taken effect
	handle     *string // while the task is known to run
	status     string  // empty until SQS lists the task
	reason     string  // of a failure
	moved      int
	seen       time.Time // when SQS has last told its status
	total      int       // messages in the queue at the start
}

type taskEntry = types.ListMessageMoveTasksResultEntry

// prepare asks SQS for everything that start needs.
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

// start starts the task, unless an earlier call has started it.
func (t *moveTask) start(ctx context.Context) error {
	if t.unanswered {
		if err := t.update(ctx); err != nil || t.status != "" {
			return err
		}
	}
	// A retry of the SDK could start a second task.
	out, stubbed, err := ask(ctx, t.q, t.q.client.StartMessageMoveTask, &t.in, func(o *sqs.Options) { o.Retryer = aws.NopRetryer{} })
	if err == nil && aws.ToString(out.TaskHandle) == "" && !stubbed {
		err = t.q.unconfirmed("it has no TaskHandle")
	}
	if err != nil {
		t.unanswered = t.unanswered || !isFinal(err)
		return err
	}
	t.handle = out.TaskHandle
	t.earlier = t.earlier[:min(len(t.earlier), maxTasks-1)] // the oldest one leaves the list
	return nil
}

// wait returns when the task has ended.
func (t *moveTask) wait(ctx context.Context) error {
	t.seen = time.Now()
	for {
		if err := persist(ctx, t.update); err != nil {
			return err
		}
		if t.handle == nil && t.status == "" { // only a stub starts a task without a handle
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

// moveRest moves the messages that a failed task has left.
func (t *moveTask) moveRest(ctx context.Context, maxPerSecond int) (err error) {
	for err == nil && t.moved < t.total {
		next := time.Now().Add(time.Second / time.Duration(cmp.Or(maxPerSecond, 500)))
		err = persist(ctx, t.moveOne)
		sleep(ctx, time.Until(next))
	}
	return err
}

func (t *moveTask) moveOne(ctx context.Context) error {
	msgs, err := t.q.Receive(ctx, memsqs.ReceiveInput{WaitTime: new(redrivePoll), VisibilityTimeout: new(maxOutage / 4)})
	if err != nil {
		return err
	}
	if len(msgs) == 0 { // wait only for messages in flight
		stats, err := t.q.Stats(ctx)
		if err == nil && stats.Messages == 0 {
			t.total = t.moved
		}
		return err
	}
	m := msgs[0]
	if err = t.q.sendBack(ctx, m); err != nil {
		t.q.ChangeVisibility(ctx, m.ReceiptHandle, 0) // if this fails, m comes back later
	} else if err = t.q.Delete(ctx, m.ReceiptHandle); err == nil {
		t.moved++
	}
	return err
}

// sendBack sends a copy of a dead letter to its source.
func (q *Queue) sendBack(ctx context.Context, m memsqs.Message) error {
	unknown := &memsqs.Error{Code: memsqs.ErrNoSource, Queue: q.Name(), Detail: "the redrive is FAILED: CouldNotDetermineMessageSource; name a queue for message " + m.ID}
	name := cmp.Or(m.DeadLetterSource, m.Attributes[pubsub.DeadLetterSource].StringValue)
	if name == "" || strings.Contains(name, "/") {
		return unknown
	}
	source := q.sibling(name)
	if m.DeadLetterSource == "" { // any sender can set the attribute
		if s, err := source.Settings(ctx); err != nil {
			return err
		} else if dead, ok := s.DeadLetterQueue.(*Queue); !ok || dead.url != q.url {
			return unknown
		}
		for _, name := range []string{pubsub.DeadLetterSource, pubsub.DeadLetterReason, pubsub.DeadLetterReceiveCount} {
			delete(m.Attributes, name) // the source may have no room for them
		}
	}
	in := memsqs.SendInput{Body: m.Body, Attributes: m.Attributes, TraceHeader: m.TraceHeader, GroupID: m.GroupID}
	if q.FIFO() {
		in.DeduplicationID = m.ID // rule 16.4
	}
	_, err := source.Send(ctx, in)
	return err
}

// stop cancels the task, if it runs.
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

// update reads the state of the task. That is the first task with our destination after the earlier ones.
func (t *moveTask) update(ctx context.Context) error {
	tasks, err := t.list(ctx)
	earlier := make(map[int64]int) // by start time; tasks can start in the same millisecond
	for _, task := range t.earlier {
		earlier[task.StartedTimestamp]++
	}
	for _, task := range slices.Backward(tasks) {
		if len(t.earlier) > 0 && task.StartedTimestamp < t.earlier[0].StartedTimestamp {
			continue // the oldest one stays while a new task is not listed yet
		}
		earlier[task.StartedTimestamp]--
		if earlier[task.StartedTimestamp] < 0 && aws.ToString(task.DestinationArn) == aws.ToString(t.in.DestinationArn) {
			return t.read(task)
		}
	}
	return err
}

// read takes the state of the task from its entry in the list.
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
	t.status, t.reason = status, aws.ToString(task.FailureReason)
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

// persist repeats a call until it succeeds, its error is final, or maxOutage has passed.
func persist(ctx context.Context, call func(context.Context) error) error {
	start := time.Now()
	for pause := 100 * time.Millisecond; ; pause = min(2*pause, 5*time.Second) {
		attempt, cancel := context.WithTimeout(ctx, maxOutage/4) // an answer may never come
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

// isFinal reports whether SQS has refused a call, and would refuse it again.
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
