package memsqs_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// deadLetterOf sends and receives the message "job", and returns its dead letter.
func deadLetterOf(t *testing.T, q queue) memsqs.SendInput {
	send(t, q, "job")
	m := receiveOne(t, q)
	return memsqs.SendInput{Body: m.Body, GroupID: m.GroupID, DeadLetterOf: &memsqs.Origin{Queue: q, Message: &m}}
}

func TestSendMovesADeadLetterOnce(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		jobs, dead, audit := newQ(memsqs.Config{Name: "jobs"}), newQ(memsqs.Config{}), newQ(memsqs.Config{})
		in := deadLetterOf(t, jobs)
		in.Attributes = map[string]memsqs.Attribute{"reason": {DataType: "String", StringValue: "bad"}}
		id := in.DeadLetterOf.Message.ID
		require.Equal(t, id, sendInput(t, dead, in).MessageID)
		require.Equal(t, id, sendInput(t, dead, in).MessageID)
		require.NotEqual(t, id, sendInput(t, audit, in).MessageID)

		requireCounts(t, jobs, 0, 0, 0)
		require.EqualValues(t, 1, jobs.Stats().DeadLettered)
		for _, q := range []queue{dead, audit} {
			m := receiveAll(t, q, "job")[0]
			require.Equal(t, "jobs", m.DeadLetterSource)
			require.Equal(t, in.Attributes, m.Attributes)
		}
	})
}

func TestChangedDeadLetterIsACopyThatCanGoBack(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		jobs, dead := newQ(memsqs.Config{}), newQ(memsqs.Config{})
		in := deadLetterOf(t, jobs)
		in.Body = "redacted"
		sendInput(t, dead, in)
		requireCounts(t, jobs, 0, 1, 0)
		deleteAll(t, jobs, *in.DeadLetterOf.Message)
		_, err := dead.Redrive(t.Context(), nil, 0)
		require.NoError(t, err)
		receiveAll(t, jobs, "redacted")
	})
}

func TestNoDeadLetterAfterTheVisibilityTimeout(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		jobs, dead := newQ(memsqs.Config{}), newQ(memsqs.Config{})
		in := deadLetterOf(t, jobs)
		time.Sleep(time.Minute)
		_, err := dead.Send(t.Context(), in)
		require.ErrorIs(t, err, memsqs.ErrReceiptHandleExpired)
		receiveNone(t, dead)
		receiveAll(t, jobs, "job")
	})
}

func TestOriginWithoutAWayBackIsIgnored(t *testing.T) {
	jobs := newFIFOQueue(t, memsqs.Config{Name: "jobs", ContentBasedDeduplication: true})
	dead := newQueue(t, memsqs.Config{})
	for _, o := range []*memsqs.Origin{deadLetterOf(t, jobs).DeadLetterOf, {}, {Message: new(memsqs.Message)}} {
		sendInput(t, dead, memsqs.SendInput{Body: "job", DeadLetterOf: o})
		require.Empty(t, receiveOne(t, dead).DeadLetterSource)
	}
	requireCounts(t, jobs, 0, 1, 0)
}

func TestDeadLetterThatCannotMoveIsACopy(t *testing.T) {
	onBothKinds(t, func(t *testing.T, newQ func(memsqs.Config) queue) {
		for _, spoil := range []func(*memsqs.Origin){
			func(o *memsqs.Origin) { o.Queue.Close() },
			func(o *memsqs.Origin) { o.Message.ReceiptHandle = "of a wrapper" },
		} {
			in, dead := deadLetterOf(t, newQ(memsqs.Config{Name: "jobs"})), newQ(memsqs.Config{})
			spoil(in.DeadLetterOf)
			sendInput(t, dead, in)
			require.False(t, in.DeadLetterOf.Moved())
			require.Equal(t, "jobs", receiveOne(t, dead).DeadLetterSource)
		}
	})
}
