package durable

import (
	"bytes"
	"database/sql"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// Open says what is wrong with a file that it cannot use, and leaves it as it is.
func TestUnusableFiles(t *testing.T) {
	for name, test := range map[string]struct {
		prepare func(t *testing.T, path string)
		want    string
	}{
		"directory":    {func(t *testing.T, path string) { require.NoError(t, os.Mkdir(path, 0o700)) }, "unable to open database file: it is a folder"},
		"no directory": {func(t *testing.T, path string) { require.NoError(t, os.Remove(filepath.Dir(path))) }, syscall.ENOENT.Error()},
		"text": {func(t *testing.T, path string) {
			require.NoError(t, os.WriteFile(path, make([]byte, 5000), 0o600))
		}, "file is not a database"},
		"other program": {func(t *testing.T, path string) { execute(t, path, "CREATE TABLE messages (id)") }, "another program"},
		"newer version": {func(t *testing.T, path string) {
			require.NoError(t, openStore(t, path, Options{}).Close())
			execute(t, path, "PRAGMA user_version = 3")
		}, "version 3; this program can read version 2"},
	} {
		t.Run(name, func(t *testing.T) {
			path := newPath(t)
			test.prepare(t, path)
			before, _ := os.ReadFile(path)
			_, err := Open(path, Options{})
			require.ErrorContains(t, err, test.want)
			require.ErrorContains(t, err, path)
			after, _ := os.ReadFile(path)
			require.Equal(t, before, after)
		})
	}
}

func execute(t *testing.T, path, statement string, args ...any) {
	t.Helper()
	db, err := sql.Open("sqlite", path)
	require.NoError(t, err)
	defer db.Close()
	_, err = db.Exec(statement, args...)
	require.NoError(t, err)
}

// A damaged file gives an error, or all messages: never others, never a panic.
func TestDamage(t *testing.T) {
	path := filepath.Join(t.TempDir(), "queues.db")
	s := openStore(t, path, Options{noSync: true, KeepInFlight: true})
	cfg := memsqs.Config{Name: "jobs.fifo"}
	cfg.VisibilityTimeout = new(12 * time.Hour) // longer than the test takes
	q := openIn(t, s, cfg)
	for range 50 {
		send(t, q, "a", "b", "c")
		require.NoError(t, q.Delete(t.Context(), receive(t, q)[0].ReceiptHandle))
	}
	want := q.Peek(1000)
	require.NoError(t, s.Close())
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	random := rand.New(rand.NewPCG(1, 2))
	found := 0
	for i := range trials(30, 200) {
		damaged := bytes.Clone(content)
		at := 1 + random.IntN(len(damaged)-1)
		switch i % 10 {
		case 0:
			damaged = damaged[:at]
		case 1:
			clear(damaged[at/4096*4096:][:4096]) // a page
		default:
			damaged[at] ^= 1 << random.IntN(8)
		}
		path := filepath.Join(t.TempDir(), "damaged.db")
		require.NoError(t, os.WriteFile(path, damaged, 0o600))
		s, err := Open(path, Options{noSync: true, KeepInFlight: true})
		if err != nil {
			found++
			continue
		}
		if q, err := s.FIFOQueue(cfg); err != nil {
			found++
		} else {
			require.Equal(t, want, q.Peek(1000), "damage %d at %d", i, at)
		}
		require.NoError(t, s.Close())
	}
	require.Greater(t, found, trials(5, 50))
}
