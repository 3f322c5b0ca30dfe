package durable

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// onVolume runs the test in a process with a small volume of its own. f gets a path on that volume.
func onVolume(t *testing.T, mebibytes int, f func(path string)) {
	if dir := childPath(); dir != "" {
		f(filepath.Join(dir, "queues.db"))
		return
	}
	t.Parallel()
	dir := t.TempDir()
	if out, err := exec.Command("unshare", "-rm", "mount", "-t", "tmpfs", "tmpfs", dir).CombinedOutput(); err != nil {
		require.Empty(t, os.Getenv("MEMSQS_CI"), "cannot mount a volume: %v %s", err, out)
		t.Skipf("cannot mount a volume: %v %s", err, out)
	}
	mount := fmt.Sprintf(`mount -t tmpfs -o size=%dm tmpfs "$DURABLE_CHILD"; exec "$@"`, mebibytes)
	requireChildPasses(t, dir, "unshare", "-rm", "sh", "-ec", mount, "sh")
}

var lastSend atomic.Int64

// fillUp sends from several goroutines until each is refused, and returns the number of messages.
func fillUp(t *testing.T, q memsqs.AnyQueue, size int) int {
	before := q.Stats().Sent
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for refused := 0; refused < 3; {
				batch := make([]memsqs.SendInput, min(10, 1+2000/size))
				for i := range batch {
					if batch[i].Body = strings.Repeat("x", size); q.FIFO() {
						id := fmt.Sprintf("%0128d", lastSend.Add(1))
						batch[i].GroupID, batch[i].DeduplicationID = id, id
					}
				}
				if _, err := q.SendBatch(t.Context(), batch); err != nil {
					assert.ErrorIs(t, err, memsqs.ErrQueueFull)
					refused++
				}
			}
		})
	}
	wg.Wait()
	return int(q.Stats().Sent - before)
}

// drain receives and deletes all visible messages, and returns their number.
func drain(t *testing.T, q memsqs.AnyQueue) (n int) {
	for msgs := receive(t, q); len(msgs) > 0; msgs = receive(t, q) {
		var handles []string
		for _, m := range msgs {
			handles = append(handles, m.ReceiptHandle)
		}
		require.NoError(t, q.DeleteBatch(t.Context(), handles))
		n += len(msgs)
	}
	return n
}

// Each way to free room works on a full volume, also after a restart. Then sends go on.
func TestFullVolume(t *testing.T) {
	for i, how := range []string{"drain", "purge", "remove", "expire", "redrive", "fail"} {
		t.Run(how, func(t *testing.T) {
			onVolume(t, trials(2, 4), func(path string) {
				for j, size := range []int{2100, 10, 50_000}[:trials(1, 3)] {
					opts := []Options{{}, {SyncInterval: time.Hour, BodyCache: 1}, {SyncInterval: time.Hour, WriteThrough: true}}[(i+j)%3]
					freeRoom(t, path, how, size, opts)
					require.NoError(t, os.Remove(path))
				}
			})
		})
	}
}

// SQLite writes free pages to the WAL while it shrinks a file, if they exceed its cache.
func TestShrinkOnFullVolume(t *testing.T) {
	onVolume(t, 16, func(path string) { freeRoom(t, path, "expire", 2100, Options{}) })
}

func freeRoom(t *testing.T, path, how string, size int, opts Options) {
	ctx, clock := t.Context(), memsqs.NewManualClock(time.Now())
	cfg := memsqs.Config{Name: "orders", Clock: clock, Retention: time.Hour}
	s := openStore(t, path, opts)
	q := openIn(t, s, cfg)
	sent := fillUp(t, q, size)
	require.Greater(t, sent*(size+300), 400_000)
	for len(receive(t, q)) > 0 { // so the start writes each row
	}
	require.NoError(t, s.Close())
	s = openStore(t, path, opts)
	q, dead := openIn(t, s, cfg), openIn(t, s, memsqs.Config{Name: "dead", Clock: clock})
	switch how {
	case "purge":
		require.NoError(t, q.Purge(ctx))
	case "remove":
		require.NoError(t, s.Remove("orders"))
	case "expire":
		clock.Advance(2 * time.Hour)
	case "redrive":
		require.NoError(t, errorOf(q.Redrive(ctx, dead, 0)))
		require.Equal(t, sent, drain(t, dead))
	case "fail":
		text := strings.Repeat("e", 1000)
		reason := map[string]memsqs.Attribute{"reason": {DataType: "String", StringValue: text}}
		for msgs := receive(t, q); len(msgs) > 0; msgs = receive(t, q) {
			if err := q.MoveToDeadLetterQueue(ctx, msgs[0].ReceiptHandle, dead, reason); !errors.Is(err, memsqs.ErrQueueFull) {
				require.NoError(t, err)
			}
			for _, m := range msgs[1:] {
				require.NoError(t, giveBack(q, m.ReceiptHandle, time.Minute, text))
			}
		}
		require.NotZero(t, dead.Stats().Messages)
		clock.Advance(time.Minute)
		fallthrough
	default:
		require.Equal(t, sent, drain(t, q)+drain(t, dead))
	}
	require.Eventually(t, func() bool {
		return errorOf(dead.Send(ctx, memsqs.SendInput{Body: strings.Repeat("x", 200_000)})) == nil
	}, time.Minute, 5*time.Millisecond, size)
	require.NoError(t, s.Close())
	s = openStore(t, path, opts)
	require.Zero(t, openIn(t, s, cfg).Stats().Messages)
	require.NoError(t, s.Close())
}

func TestVolumeFullOfDeduplicationIDs(t *testing.T) {
	onVolume(t, trials(2, 4), func(path string) {
		clock := memsqs.NewManualClock(time.Now())
		q := openIn(t, openStore(t, path, Options{}), memsqs.Config{Name: "jobs.fifo", Clock: clock})
		in := memsqs.SendInput{Body: strings.Repeat("x", 100_000), GroupID: "g", DeduplicationID: "first"}
		require.NoError(t, errorOf(q.Send(t.Context(), in)))
		for fillUp(t, q, 1) > 0 {
			drain(t, q)
		}
		require.NoError(t, errorOf(q.Send(t.Context(), in)), "a duplicate needs no room")
		clock.Advance(8 * time.Minute)
		require.Greater(t, fillUp(t, q, 1), 1000)
	})
}

// A volume that grows on demand can report nearly 8 EiB of free space, whatever it holds.
func TestHugeVolumeKeepsDeduplicationIDs(t *testing.T) {
	for name, size := range map[string]int64{"nearly 8 EiB": math.MaxInt64 - 4095, "8 EiB, which overflows": math.MinInt64} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				path := newPath(t)
				cfg := memsqs.Config{Name: "jobs.fifo"}
				in := memsqs.SendInput{Body: "a", GroupID: "g", DeduplicationID: "first"}
				s := openStore(t, path, Options{})
				s.db.volume.diskSpace = func(*os.File) (total, free int64) { return size, size }
				time.Sleep(time.Second) // outdates the latest measurement
				q := openIn(t, s, cfg)
				require.NoError(t, errorOf(q.Send(t.Context(), in)))
				require.Equal(t, 1, drain(t, q))
				require.NoError(t, s.Close())

				q = openIn(t, openStore(t, path, Options{}), cfg)
				require.NoError(t, errorOf(q.Send(t.Context(), in)))
				require.Zero(t, q.Stats().Messages, "the send is a duplicate")
			})
		})
	}
}

func TestVolumeIsShared(t *testing.T) {
	onVolume(t, trials(2, 4), func(path string) {
		require.NoError(t, os.WriteFile(path+".log", make([]byte, 300_000), 0o600))
		_, first := openOrders(t, path, Options{})
		_, second := openOrders(t, path+"2", Options{})
		send(t, second, "a")
		sent := fillUp(t, first, 5000) + fillUp(t, second, 5000)
		require.NoError(t, os.Remove(path+".log"))
		fill(t, second, 10, 5000)
		require.NoError(t, os.WriteFile(path+".log", make([]byte, 700_000), 0o600))
		require.Equal(t, sent+11, drain(t, first)+drain(t, second))
	})
}

func TestBackupWithoutRoom(t *testing.T) {
	onVolume(t, trials(2, 4), func(path string) {
		s, q := openOrders(t, path, Options{})
		require.NoError(t, s.Backup(t.Context(), path+".small"))
		sent := fillUp(t, q, 50_000)
		require.ErrorContains(t, s.Backup(t.Context(), path+".backup"), "use another volume")
		require.NoError(t, s.Backup(t.Context(), newPath(t)))
		large, other := openOrders(t, newPath(t), Options{noSync: true})
		fill(t, other, 2, 1<<20)
		require.ErrorContains(t, large.Backup(t.Context(), path+".backup"), "full")
		left, _ := filepath.Glob(path + ".backup*")
		require.Empty(t, left)
		require.Equal(t, sent, drain(t, q))
		fill(t, q, sent/2, 50_000)
	})
}

// A long read keeps the WAL from starting again. Calls wait for it before the WAL fills the volume.
func TestReaderOnFullVolume(t *testing.T) {
	onVolume(t, trials(2, 4), func(path string) {
		cfg := memsqs.Config{Name: "orders", VisibilityTimeout: new(time.Hour)} // longer than the test takes
		q := openIn(t, openStore(t, path, Options{}), cfg)
		sent := fillUp(t, q, 50_000)
		reader, err := connect(path, "ro")
		require.NoError(t, err)
		require.NoError(t, reader.exec("BEGIN; SELECT * FROM queues"))
		for handle := receive(t, q)[0].ReceiptHandle; err == nil; {
			ctx, cancel := context.WithTimeout(t.Context(), hungAfter)
			err = q.ChangeVisibility(ctx, handle, time.Hour)
			cancel()
		}
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NoError(t, reader.close())
		require.Equal(t, sent-10, drain(t, q))
	})
}

// With little room, a redrive and a purge take many transactions. A crash after each is harmless.
func TestCrashBetweenSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n, frame = 10, 24 + 4096
		path, opts := newPath(t), Options{noSync: true, BodyCache: 1}
		s, q := openOrders(t, path, opts)
		dead := openIn(t, s, memsqs.Config{Name: "dead"})
		s.db.volume.latest = room{spare: 1 << 40} // which stays, because no time passes
		fill(t, dead, n, 300)
		filled := fileSize(t, path+"-wal")
		require.NoError(t, errorOf(dead.Redrive(t.Context(), q, 0)))
		moved := fileSize(t, path+"-wal")
		require.NoError(t, q.Purge(t.Context()))
		counts := make(map[int]bool)
		for size := fileSize(t, path+"-wal"); size >= filled; size -= 3 * frame { // the smallest transaction
			crashed := crash(t, path)
			require.NoError(t, os.Truncate(crashed+"-wal", int64(size)))
			s, q := openOrders(t, crashed, Options{noSync: true})
			count := drain(t, q) + drain(t, openIn(t, s, memsqs.Config{Name: "dead"}))
			require.True(t, count == n || size > moved)
			counts[count] = true
			requireNoOrphans(t, s)
			require.NoError(t, s.Close())
		}
		require.Equal(t, map[int]bool{10: true, 6: true, 2: true, 0: true}, counts)
	})
}

// Messages that leave from between others leave gaps in their pages, so moves need room.
func TestScatteredMovesOnFullVolume(t *testing.T) {
	onVolume(t, 16, func(path string) {
		s, q := openOrders(t, path, Options{SyncInterval: time.Hour})
		dead, in, sent := openIn(t, s, memsqs.Config{Name: "dead"}), smallMessage(0), 0
		for _, name := range []string{"a", "b", "c", "d", "e"} {
			in.Attributes[name] = in.Attributes["kind"]
		}
		for before := -1; sent > before; { // a refused send starts a write, which can show more room
			for before = sent; errorOf(q.Send(t.Context(), in)) == nil; {
				sent++
			}
		}
		require.Greater(t, sent, 5000)
		for i, m := range q.Peek(sent) {
			if i%5%2 == 0 {
				require.NoError(t, q.MoveToDeadLetterQueue(t.Context(), m.ReceiptHandle, dead, nil))
			}
		}
		require.NoError(t, s.Close())
	})
}

// Dead letters go on without their reasons when those have used up their room.
func TestConsumerOnFullVolume(t *testing.T) {
	onVolume(t, 2, func(path string) {
		synctest.Test(t, func(t *testing.T) {
			s, q := openOrders(t, path, Options{BodyCache: 1, SyncInterval: time.Second})
			dead := openIn(t, s, memsqs.Config{Name: "dead"})
			sent := fillUp(t, q, 500)
			c := pubsub.Consumer{
				Queue: q, DeadLetterQueue: dead, MaxReceiveCount: 2, Backoff: pubsub.Constant(time.Second), Logger: slog.New(slog.DiscardHandler),
				Handler: func(context.Context, memsqs.Message) error { return errors.New(strings.Repeat("e", 1000)) },
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			require.NoError(t, c.Drain(ctx))
			require.NoError(t, errorOf(dead.Redrive(ctx, nil, 0)))
			require.Equal(t, sent, drain(t, q))
		})
	})
}

// docs/monitoring.md advises an alert at 40% of the volume. A small volume is the worst case, because
// the reserve takes a quarter of it.
func TestSendsAreRefusedOnlyAfterTheAlertForTheDisk(t *testing.T) {
	for _, size := range []int{50, 350, 1000, 50_000} {
		t.Run(fmt.Sprint(size, " bytes"), func(t *testing.T) {
			onVolume(t, 16, func(path string) {
				s, q := openOrders(t, path, Options{})
				fillUp(t, q, size)
				total, free := diskSpace(s.db.files.db.File)
				require.Greater(t, 100*(total-free)/total, int64(40), "percent of the volume in use")
			})
		})
	}
}
