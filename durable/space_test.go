package durable

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

func TestFileShrinks(t *testing.T) {
	for _, how := range []string{"purge", "purge and close", "remove", "drain"} {
		synctest.Test(t, func(t *testing.T) {
			path := newPath(t)
			s, q := openOrders(t, path, Options{noSync: true, SyncInterval: time.Second, walSize: 256 << 10})
			fill(t, q, 300, 20_000)
			send(t, openIn(t, s, memsqs.Config{Name: "other"}), long("stays"))
			require.NoError(t, s.flush())
			require.Greater(t, fileSize(t, path), 6_000_000)
			switch how {
			case "remove":
				require.NoError(t, s.Remove("orders"))
			case "drain":
				for _, m := range q.Peek(300) {
					require.NoError(t, q.Delete(t.Context(), m.ReceiptHandle))
				}
			default:
				require.NoError(t, q.Purge(t.Context()))
			}
			if how == "purge and close" {
				require.NoError(t, s.Close())
			} else {
				time.Sleep(time.Minute)
				require.Less(t, fileSize(t, path+"-wal"), 1<<20, how)
			}
			require.Less(t, fileSize(t, path), 100_000, how)
			header, err := os.ReadFile(path)
			require.NoError(t, err)
			require.EqualValues(t, 1, header[67], "the vacuum is incremental again")
			other := openIn(t, openStore(t, crash(t, path), Options{noSync: true}), memsqs.Config{Name: "other"})
			require.Equal(t, []string{long("stays")}, bodies(receive(t, other)))
		})
	}
}

// With much data to move, the file shrinks in steps.
func TestLargeFileShrinks(t *testing.T) {
	if trials(0, 1) == 0 {
		t.Skip("the test writes 70 MB; set MEMSQS_CI")
	}
	synctest.Test(t, func(t *testing.T) {
		path := newPath(t)
		s, q := openOrders(t, path, Options{noSync: true, BodyCache: 1})
		other := openIn(t, s, memsqs.Config{Name: "other"})
		fill(t, q, 35, 1<<20)
		fill(t, other, 35, 1<<20)
		require.NoError(t, q.Purge(t.Context()))
		require.Greater(t, fileSize(t, path), 60<<20)
		time.Sleep(time.Minute)
		require.Less(t, fileSize(t, path)+fileSize(t, path+"-wal"), 45<<20)
		require.Equal(t, 35, len(other.Peek(100)))
	})
}

func TestWALShrinksAfterReader(t *testing.T) {
	for _, idle := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			path := newPath(t)
			_, q := openOrders(t, path, Options{noSync: true, walSize: 100_000})
			reader, err := connect(path, "ro")
			require.NoError(t, err)
			require.NoError(t, reader.exec("BEGIN; SELECT * FROM backlog"))
			fill(t, q, 10, 100_000)
			time.Sleep(5500 * time.Millisecond)
			require.Greater(t, fileSize(t, path+"-wal"), 1_000_000)
			require.NoError(t, reader.close())
			if idle {
				time.Sleep(time.Minute)
			} else {
				fill(t, q, 20, 1)
			}
			require.Less(t, fileSize(t, path+"-wal"), 200_000)
		})
	}
}

func TestTransactionIsBoundedByBytes(t *testing.T) {
	path := newPath(t)
	s, q := openOrders(t, path, Options{noSync: true, SyncInterval: time.Hour})
	fill(t, q, 15, 1<<20)
	require.NoError(t, s.flush())
	require.Less(t, fileSize(t, path+"-wal"), maxWaitingBytes+2<<20)
}

func TestFailedCheckpointIsReported(t *testing.T) {
	if path := childPath(); path != "" {
		s, q := openOrders(t, path, Options{walSize: 100_000})
		q.Send(t.Context(), memsqs.SendInput{Body: strings.Repeat("x", 200_000)})
		fmt.Println(s.Err())
		return
	}
	need(t, "strace")
	path := newPath(t)
	require.NoError(t, openStore(t, path, Options{}).Close())
	out := runChild(t, path, "strace", "-f", "-o", os.DevNull, "-P", path, "-e", "trace=fsync", "-e", "inject=fsync:error=EIO")
	require.Contains(t, out, "the store has failed: the checkpoint failed")
	_, q := openOrders(t, path, Options{})
	require.Equal(t, 1, q.Stats().Messages)
}
