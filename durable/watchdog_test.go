package durable

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

func TestSlowWriteIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		s, q := openOrders(t, newPath(t), Options{Logger: log.logger()})
		send(t, q, "a", "b")
		msgs := receive(t, q)
		// deleteOnSlowDisk returns while the write of a delete hangs. Each write asks for the free space.
		deleteOnSlowDisk := func(m memsqs.Message) (thaw func()) {
			thawed := make(chan struct{})
			s.db.volume.latest = room{}
			s.db.volume.diskSpace = func(f *os.File) (total, free int64) {
				<-thawed
				return diskSpace(f)
			}
			deleted := make(chan error)
			go func() { deleted <- q.Delete(t.Context(), m.ReceiptHandle) }()
			return func() {
				close(thawed)
				require.NoError(t, <-deleted)
			}
		}
		thaw := deleteOnSlowDisk(msgs[0])
		time.Sleep(9 * time.Second)
		thaw()

		thaw = deleteOnSlowDisk(msgs[1]) // the timer of the earlier writes is still set
		time.Sleep(9 * time.Second)
		early := log.String()
		time.Sleep(2 * time.Second)
		first := log.String()
		time.Sleep(30 * time.Second)
		err := s.Err()
		thaw()
		time.Sleep(time.Hour)
		require.Empty(t, early)
		requireLines(t, first, []string{"level=WARN", "a write has not ended", "queues.db", "after=10s"})
		require.Equal(t, first, log.String())
		require.NoError(t, err)
	})
}
