package memsqs

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// If takeAll cleared the flag after a concurrent put, no operation would look into the inbox, and the
// message would be missing from both queues.
//
// No clock or journal runs at that moment, so the test provokes the race through the mutex. Once a
// waiter has starved for a millisecond, Unlock runs the next waiter before it returns.
func TestRaceInboxIsFilledWhileItHasTransfers(t *testing.T) {
	for range 10 {
		var b inbox
		var wg sync.WaitGroup
		b.mu.Lock()
		wg.Go(func() { b.takeAll() })
		time.Sleep(time.Millisecond)
		wg.Go(func() { b.put(transfer{}) })
		time.Sleep(time.Millisecond)
		b.mu.Unlock()
		b.mu.Lock() // takeAll wakes up in vain, and notices that it starves
		time.Sleep(time.Millisecond)
		b.mu.Unlock()
		wg.Wait()
		require.Equal(t, len(b.transfers) > 0, b.filled.Load())
	}
}
