package fault

import (
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestBrakeStaysSmallAmongThousandsOfQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b brake
		for i := range maxRuns + 1 {
			b.count(callKey{queue: strconv.Itoa(i), operation: "ReceiveMessage"}, noMessages)
		}
		require.Less(t, len(b.runs), maxRuns/2)
	})
}

// A program that looks up the queue's URL while it releases a backlog is no loop.
func TestFullBrakeKeepsOnlyRunsWithoutAnInput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b brake
		receive := callKey{queue: "orders", operation: "ReceiveMessage"}
		lookup := callKey{operation: "GetQueueUrl", input: "orders"}
		b.count(receive, oldMessages)
		b.count(lookup, NoChange)
		b.evict()
		require.Contains(t, b.runs, receive)
		require.NotContains(t, b.runs, lookup)
	})
}
