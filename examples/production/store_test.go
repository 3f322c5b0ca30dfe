package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

func TestEachEntryGetsQueuesThatKeepItsJobs(t *testing.T) {
	queues := withFIFO()
	openStore(t, t.TempDir(), queues)
	for _, q := range queues {
		t.Run(q.name, func(t *testing.T) {
			jobs, dead := q.local[0], q.local[1]
			require.Equal(t, q.name, jobs.Config().Name)
			require.Equal(t, q.attempts, jobs.Config().MaxReceiveCount)
			require.Same(t, dead, jobs.Config().DeadLetterQueue)
			require.Regexp(t, `-dead(\.fifo)?$`, dead.Config().Name, "alerts.yml needs such a name")
			for _, each := range q.local {
				require.Equal(t, memsqs.Forever, each.Config().Retention)
				require.Equal(t, strings.HasSuffix(q.name, ".fifo"), each.FIFO())
			}
		})
	}
}
