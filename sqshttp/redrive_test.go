package sqshttp

import (
	"encoding/base64"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// newDeadLetterQueue returns a server on which "dead" is the dead-letter queue of "q", and has messages.
func newDeadLetterQueue(t *testing.T, messages int) *Server {
	t.Helper()
	s := newServer(t, Options{})
	mustCall[any](t, s, "CreateQueue", in{"QueueName": "dead"})
	setAttributes(t, s, "q", in{"VisibilityTimeout": "0", "RedrivePolicy": redrivePolicy("dead", "1")})
	for i := range messages {
		send(t, s, "q", fmt.Sprint(i))
	}
	for s.Queue("dead").Stats().Messages < messages {
		receive(t, s, "q")
	}
	return s
}

func startTask(t *testing.T, s *Server, perSecond int) (handle string) {
	t.Helper()
	return mustCall[startMoveTaskOutput](t, s, "StartMessageMoveTask", in{"SourceArn": arn("dead"), "DestinationArn": arn("q"), "MaxNumberOfMessagesPerSecond": perSecond}).TaskHandle
}

func latestTask(t *testing.T, s *Server) moveTaskEntry {
	t.Helper()
	return mustCall[listMoveTasksOutput](t, s, "ListMessageMoveTasks", in{"SourceArn": arn("dead")}).Results[0]
}

// Without a destination, each message goes back to its source (rule 16.2), where it can be received again
// (rule 16.3).
func TestMoveTaskWithoutADestination(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newDeadLetterQueue(t, 2)
		mustCall[any](t, s, "StartMessageMoveTask", in{"SourceArn": arn("dead")})
		require.Equal(t, moveTaskEntry{
			ApproximateNumberOfMessagesMoved:  2,
			ApproximateNumberOfMessagesToMove: 2,
			SourceArn:                         arn("dead"),
			StartedTimestamp:                  time.Now().UnixMilli(),
			Status:                            "COMPLETED",
		}, latestTask(t, s))
		require.Equal(t, []string{"0", "1"}, bodies(receive(t, s, "q")))
	})
}

// A running task has a handle (rules 16.15, 16.17), and its queue can have no other one (rule 16.9).
func TestMoveTaskWithARate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newDeadLetterQueue(t, 10)
		start := time.Now().UnixMilli()
		handle := startTask(t, s, 1)
		time.Sleep(1500 * time.Millisecond)
		running := moveTaskEntry{
			ApproximateNumberOfMessagesMoved:  2,
			ApproximateNumberOfMessagesToMove: 10,
			DestinationArn:                    arn("q"),
			MaxNumberOfMessagesPerSecond:      new(1),
			SourceArn:                         arn("dead"),
			StartedTimestamp:                  start,
			Status:                            "RUNNING",
			TaskHandle:                        handle,
		}
		require.Equal(t, running, latestTask(t, s))
		content, err := base64.StdEncoding.DecodeString(handle)
		require.NoError(t, err)
		require.Regexp(t, `^{"taskId":"[0-9a-f-]{36}","sourceArn":"`+arn("dead")+`"}$`, string(content))
		_, text := refusal(t, s, "StartMessageMoveTask", in{"SourceArn": arn("dead")})
		require.Equal(t, "There is already a task running. Only one active task is allowed for a source queue arn at a given time.", text)

		// Moved messages stay moved (rules 16.12, 16.14).
		cancel := in{"TaskHandle": handle}
		require.Equal(t, 2, mustCall[cancelMoveTaskOutput](t, s, "CancelMessageMoveTask", cancel).ApproximateNumberOfMessagesMoved)
		time.Sleep(time.Minute)
		running.Status, running.TaskHandle = "CANCELLED", ""
		require.Equal(t, running, latestTask(t, s))
		_, text = refusal(t, s, "CancelMessageMoveTask", cancel)
		require.Equal(t, "Only active tasks can be cancelled.", text)
	})
}

// A slowJournal waits until it is closed when more than 1,000 messages have arrived.
type slowJournal struct {
	arrived int
	closed  chan struct{}
}

func (j *slowJournal) Write(c *memsqs.Change) error {
	if c.Event == memsqs.EventArrived {
		if j.arrived++; j.arrived > 1000 {
			<-j.closed
		}
	}
	return nil
}

// The call does not wait until all messages have moved.
func TestMoveTaskWithManyMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newDeadLetterQueue(t, 0)
		for i := range 5000 {
			send(t, s, "dead", fmt.Sprint(i))
		}
		j := &slowJournal{closed: make(chan struct{})}
		require.NoError(t, s.Queue("q").Configure(func(cfg *memsqs.Config) { cfg.Journals = []memsqs.Journal{j} }))
		mustCall[any](t, s, "StartMessageMoveTask", in{"SourceArn": arn("dead"), "DestinationArn": arn("q")})
		require.Equal(t, "RUNNING", latestTask(t, s).Status)
		close(j.closed)
		time.Sleep(time.Minute)
		require.Equal(t, "COMPLETED", latestTask(t, s).Status)
		require.Equal(t, 5000, s.Queue("q").Stats().Messages)
	})
}

// If the destination is deleted, the task fails (rule 16.16).
func TestMoveTaskWhoseDestinationIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newDeadLetterQueue(t, 10)
		startTask(t, s, 1)
		mustCall[any](t, s, "DeleteQueue", in{"QueueUrl": "q"})
		time.Sleep(1500 * time.Millisecond)
		task := latestTask(t, s)
		require.Equal(t, "FAILED", task.Status)
		require.Equal(t, "AWS.SimpleQueueService.NonExistentQueue", task.FailureReason)
		require.Equal(t, 9, s.Queue("dead").Stats().Messages)
	})
}

// The latest ten tasks are listed, newest first (rule 16.15).
func TestListMessageMoveTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newDeadLetterQueue(t, 0)
		for range 12 {
			startTask(t, s, 1)
			time.Sleep(time.Second)
		}
		tasks := mustCall[listMoveTasksOutput](t, s, "ListMessageMoveTasks", in{"SourceArn": arn("dead"), "MaxResults": 10}).Results
		require.Len(t, tasks, 10)
		for i, task := range tasks {
			require.Equal(t, time.Now().Add(-time.Duration(i+1)*time.Second).UnixMilli(), task.StartedTimestamp)
		}
	})
}

func TestMoveTasksRefuse(t *testing.T) {
	s := newDeadLetterQueue(t, 1)
	handle := func(content string) in { return in{"TaskHandle": base64.StdEncoding.EncodeToString([]byte(content))} }
	const (
		badARN      = "You must use this format to specify the SourceArn: arn:<partition>:<service>:<region>:<account-id>:<resource-id>" // rule 16.11
		noSource    = "The resource that you specified for the SourceArn parameter doesn't exist."                                       // rule 16.11
		badTaskText = "Value for parameter TaskHandle is invalid."                                                                       // rule 16.12
	)
	calls := map[string]refused{
		"not a dead-letter queue": {"StartMessageMoveTask", in{"SourceArn": arn("q")}, "InvalidParameterValue", "Source queue must be configured as a Dead Letter Queue."}, // rule 16.1
		"unknown destination":     {"StartMessageMoveTask", in{"SourceArn": arn("dead"), "DestinationArn": arn("none")}, "ResourceNotFoundException", "The resource that you specified for the DestinationArn parameter doesn't exist."},
		"same destination":        {"StartMessageMoveTask", in{"SourceArn": arn("dead"), "DestinationArn": arn("dead")}, "InvalidParameterValue", "Source queue arn and destination queue arn cannot be the same."},
		"destination of FIFO":     {"StartMessageMoveTask", in{"SourceArn": arn("dead"), "DestinationArn": arn("q.fifo")}, "InvalidParameterValue", "The source queue and destination queue must be of the same queue type."},
		"rate of 0":               {"StartMessageMoveTask", in{"SourceArn": arn("dead"), "MaxNumberOfMessagesPerSecond": 0}, "InvalidParameterValue", "Value for parameter MaxNumberOfMessagesPerSecond is invalid. Reason: You must enter a number that's between 1 and 500."}, // rule 16.8
		"rate of 501":             {"StartMessageMoveTask", in{"SourceArn": arn("dead"), "MaxNumberOfMessagesPerSecond": 501}, "InvalidParameterValue", "Value for parameter MaxNumberOfMessagesPerSecond is invalid. Reason: You must enter a number that's between 1 and 500."},
		"no handle":               {"CancelMessageMoveTask", in{}, "MissingParameter", "The request must contain the parameter TaskHandle."},
		"handle not in base64":    {"CancelMessageMoveTask", in{"TaskHandle": "{}"}, "InvalidParameterValue", badTaskText},
		"handle without a queue":  {"CancelMessageMoveTask", handle(`{"taskId":"x"}`), "InvalidParameterValue", badTaskText},
		"handle of no queue":      {"CancelMessageMoveTask", handle(`{"taskId":"x","sourceArn":"` + arn("none") + `"}`), "ResourceNotFoundException", noSource},
		"unknown handle":          {"CancelMessageMoveTask", handle(`{"taskId":"x","sourceArn":"` + arn("dead") + `"}`), "ResourceNotFoundException", "Task does not exist."},
		"eleven results":          {"ListMessageMoveTasks", in{"SourceArn": arn("dead"), "MaxResults": 11}, "InvalidParameterValue", "Value for parameter MaxResults is invalid. Reason: You must enter a number that's between 1 and 10."},
	}
	for _, operation := range []string{"StartMessageMoveTask", "ListMessageMoveTasks"} {
		calls[operation+" without a source"] = refused{operation, in{}, "MissingParameter", "The request must contain the parameter SourceArn."}
		calls[operation+" with a name"] = refused{operation, in{"SourceArn": "dead"}, "InvalidParameterValue", badARN}
		calls[operation+" with an unknown source"] = refused{operation, in{"SourceArn": arn("none")}, "ResourceNotFoundException", noSource}
	}
	requireRefused(t, s, calls)
}

func TestMoveTaskWaitsForMessagesInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newDeadLetterQueue(t, 3)
		receive(t, s, "dead", in{"MaxNumberOfMessages": 1})
		startTask(t, s, 500)
		time.Sleep(29 * time.Second)
		task := latestTask(t, s)
		require.Equal(t, "RUNNING", task.Status)
		require.Equal(t, 3, task.ApproximateNumberOfMessagesToMove)
		require.Equal(t, 2, task.ApproximateNumberOfMessagesMoved)
		time.Sleep(3 * time.Second)
		require.Equal(t, "COMPLETED", latestTask(t, s).Status)
		require.Equal(t, []string{"1", "2", "0"}, bodies(receive(t, s, "q")))
	})
}

func TestMoveTaskFailsWithoutASource(t *testing.T) {
	s := newDeadLetterQueue(t, 0)
	send(t, s, "dead", "sent directly")
	mustCall[any](t, s, "StartMessageMoveTask", in{"SourceArn": arn("dead")})
	task := latestTask(t, s)
	require.Equal(t, "FAILED", task.Status)
	require.Equal(t, "CouldNotDetermineMessageSource", task.FailureReason)
	require.Len(t, receive(t, s, "dead"), 1)
}
