package durable

import (
	"context"
	"crypto/rand"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// openStore opens a store, and closes it at the end of the test.
func openStore(t testing.TB, path string, opts Options) *Store {
	t.Helper()
	if opts.Logger == nil {
		opts.Logger = slog.New(slog.DiscardHandler)
	}
	s, err := Open(path, opts)
	require.NoError(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

// openIn opens a queue, which is a FIFO queue if its name ends with ".fifo".
func openIn(t testing.TB, s *Store, cfg memsqs.Config) memsqs.AnyQueue {
	t.Helper()
	var q memsqs.AnyQueue
	var err error
	if strings.HasSuffix(cfg.Name, ".fifo") {
		q, err = s.FIFOQueue(cfg)
	} else {
		q, err = s.Queue(cfg)
	}
	require.NoError(t, err)
	return q
}

// crash returns a copy of a file, as it is if the program is killed now.
func crash(t testing.TB, path string) string {
	t.Helper()
	copied := filepath.Join(t.TempDir(), filepath.Base(path))
	for _, suffix := range []string{"", "-wal"} {
		content, err := os.ReadFile(path + suffix)
		if !os.IsNotExist(err) {
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(copied+suffix, content, fs.FileMode(0o600)))
		}
	}
	return copied
}

// send sends messages, each to a group of its own if the queue is a FIFO queue.
func send(t testing.TB, q memsqs.AnyQueue, bodies ...string) {
	t.Helper()
	for _, body := range bodies {
		in := memsqs.SendInput{Body: body}
		if q.FIFO() {
			in.GroupID, in.DeduplicationID = body, rand.Text()
		}
		_, err := q.Send(t.Context(), in)
		require.NoError(t, err)
	}
}

// receive receives up to ten messages.
func receive(t testing.TB, q memsqs.AnyQueue) []memsqs.Message {
	t.Helper()
	msgs, err := q.Receive(t.Context(), memsqs.ReceiveInput{MaxMessages: 10, WaitTime: new(time.Duration)})
	require.NoError(t, err)
	return msgs
}

func bodies(msgs []memsqs.Message) []string {
	var all []string
	for _, m := range msgs {
		all = append(all, m.Body)
	}
	return all
}

// tinyCache is a BodyCache for one or two bodies.
const tinyCache = 3 * maxInline

// long returns a body that is too long for the row of its message.
func long(start string) string { return start + strings.Repeat("-", maxInline) }

func newPath(t testing.TB) string { return filepath.Join(tempDir(t), "queues.db") }

// tempDir returns a temporary folder under the name that errors, logs and strace show. The name
// from t.TempDir has a symbolic link on macOS, and can have a short form like RUNNER~1 on Windows.
func tempDir(t testing.TB) string {
	t.Helper()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	return dir
}

// openOrders opens a store and its queue orders.
func openOrders(t testing.TB, path string, opts Options) (*Store, memsqs.AnyQueue) {
	t.Helper()
	s := openStore(t, path, opts)
	return s, openIn(t, s, memsqs.Config{Name: "orders"})
}

// fill sends n messages of the given size.
func fill(t testing.TB, q memsqs.AnyQueue, n, size int) {
	t.Helper()
	for range n {
		send(t, q, strings.Repeat("x", size))
	}
}

// giveBack ends an attempt with an error.
func giveBack(q memsqs.AnyQueue, handle string, backoff time.Duration, text string) error {
	return q.ChangeVisibilityBatch(context.Background(), []memsqs.VisibilityChange{
		{ReceiptHandle: handle, Timeout: backoff, Failure: memsqs.Failure{Error: text, MaxAttempts: 3}},
	})
}

func fileSize(t testing.TB, path string) int {
	t.Helper()
	info, err := os.Stat(path)
	require.NoError(t, err)
	return int(info.Size())
}

// requireNoOrphans checks that all bodies and attributes in the file belong to a message.
func requireNoOrphans(t testing.TB, s *Store) {
	t.Helper()
	require.NoError(t, s.flush())
	orphans, err := s.db.read(`SELECT id FROM bodies EXCEPT SELECT body_id FROM messages EXCEPT SELECT id FROM purged_bodies
		UNION ALL SELECT number FROM attributes WHERE (queue, number) NOT IN (SELECT queue, number FROM messages)`)
	require.NoError(t, err)
	require.Empty(t, orphans)
}

// need skips the test if a Unix program is missing, except in CI. It always skips on Windows, where
// Git can put an sh and a strace on the path that cannot limit or trace a Go program.
func need(t testing.TB, program string) {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skipf("the test needs the %s of Unix", program)
	}
	if _, err := exec.LookPath(program); err != nil {
		require.NotEqual(t, "1", os.Getenv("MEMSQS_CI"), "%v", err)
		t.Skip(err)
	}
}

// runChild runs the test in another process, in which childPath returns path. The prefix is a
// command such as strace. runChild returns what the process has printed.
func runChild(t *testing.T, path string, prefix ...string) string {
	only := "^" + strings.ReplaceAll(t.Name(), "/", "$/^") + "$" // each level is a pattern of its own
	args := append(prefix, os.Args[0], "-test.run="+only)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), "DURABLE_CHILD="+path, "GORACE=atexit_sleep_ms=0")
	out, _ := cmd.CombinedOutput()
	return string(out)
}

// requireChildPasses is like runChild, but fails the test unless it passes in the other process.
func requireChildPasses(t *testing.T, path string, prefix ...string) {
	t.Helper()
	if out := runChild(t, path, prefix...); !strings.HasPrefix(out, "PASS") {
		t.Fatal(out)
	}
}

func childPath() string { return os.Getenv("DURABLE_CHILD") }

// A logBuffer collects a log.
type logBuffer struct {
	mu   sync.Mutex
	text []byte
}

func (l *logBuffer) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = append(l.text, p...)
	return len(p), nil
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return string(l.text)
}

// trials returns the size of a long test: full in CI, and small otherwise.
func trials(small, full int) int {
	if os.Getenv("MEMSQS_CI") == "" || testing.Short() {
		return small
	}
	return full
}

func heap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}
