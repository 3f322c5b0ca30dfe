package sqshttp

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

func TestClientsSeeForeverAsTwoWeeks(t *testing.T) {
	s := NewServer(Options{})
	q, err := memsqs.NewQueue(memsqs.Config{Name: "jobs", Retention: memsqs.Forever})
	require.NoError(t, err)
	require.NoError(t, s.Add(q))
	require.Equal(t, "1209600", attributesOf(t, s, "jobs", "MessageRetentionPeriod")["MessageRetentionPeriod"])

	twoWeeks := in{"MessageRetentionPeriod": "1209600"}
	mustCall[any](t, s, "CreateQueue", in{"QueueName": "jobs"})
	mustCall[any](t, s, "CreateQueue", in{"QueueName": "jobs", "Attributes": twoWeeks})
	setAttributes(t, s, "jobs", in{"DelaySeconds": "1"})
	setAttributes(t, s, "jobs", twoWeeks)
	for _, value := range []string{"1209601", "3153600000", "Forever"} {
		code, _ := refusal(t, s, "SetQueueAttributes", in{"QueueUrl": "jobs", "Attributes": in{"MessageRetentionPeriod": value}})
		require.Contains(t, code, "InvalidAttributeValue")
	}
	require.Equal(t, memsqs.Forever, q.Config().Retention)

	setAttributes(t, s, "jobs", in{"MessageRetentionPeriod": "3600"})
	require.Equal(t, time.Hour, q.Config().Retention)
}

func TestRestoreKeepsForever(t *testing.T) {
	store := &memoryStore{metadata: make(map[string]string)}
	restore := func(opts Options) *Server {
		s := NewServer(opts)
		require.NoError(t, s.Restore(store))
		return s
	}
	s := restore(Options{OnAdd: func(q memsqs.AnyQueue) {
		require.NoError(t, q.Configure(func(cfg *memsqs.Config) { cfg.Retention = memsqs.Forever }))
	}})
	mustCall[any](t, s, "CreateQueue", in{"QueueName": "jobs"})
	require.Contains(t, store.metadata["jobs"], `"MessageRetentionPeriod":"1209600"`, "an older release must accept it")

	s = restore(Options{})
	require.Equal(t, memsqs.Forever, s.Queue("jobs").Config().Retention)
	setAttributes(t, s, "jobs", in{"MessageRetentionPeriod": "3600"})
	require.Equal(t, time.Hour, restore(Options{}).Queue("jobs").Config().Retention)
}
