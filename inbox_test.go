package memsqs

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// If the flag is cleared after a put, no operation looks into the inbox, and the message is missing
// from both queues. No clock or journal runs at that moment, so the test can only provoke the race.
func TestRaceInboxIsFilledWhileItHasTransfers(t *testing.T) {
	var b inbox
	var finished atomic.Int64
	const senders = 8
	var wg sync.WaitGroup
	for range senders {
		wg.Go(func() {
			defer finished.Add(1)
			for range 20_000 {
				b.put(transfer{})
			}
		})
	}
	overlooked := 0
	for finished.Load() < senders {
		b.takeAll()
		b.mu.Lock()
		if len(b.transfers) > 0 && !b.filled.Load() {
			overlooked++
		}
		b.mu.Unlock()
	}
	wg.Wait()
	require.Zero(t, overlooked)
}
