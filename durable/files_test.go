package durable

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

func onlyLinux(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the test needs Linux")
	}
}

func TestReadingOwnFilesLosesNothing(t *testing.T) {
	onlyLinux(t)
	path := newPath(t)
	_, q := openOrders(t, path, Options{})
	for _, statement := range []string{"SELECT count(*) FROM backlog", "ANALYZE", "VACUUM", "PRAGMA wal_checkpoint(TRUNCATE)"} {
		fill(t, q, 5, 1000)
		require.NoError(t, os.CopyFS(t.TempDir(), os.DirFS(filepath.Dir(path)))) // drops all locks of SQLite
		time.Sleep(time.Millisecond)
		shell(t, path, "sqlite3 queues.db '"+statement+"'")
		fill(t, q, 5, 1000)
		require.Equal(t, "ok\n", shell(t, path, "sqlite3 queues.db 'PRAGMA integrity_check'"), statement)
	}
	_, q = openOrders(t, crash(t, path), Options{})
	require.Equal(t, 40, q.Stats().Messages)
}

// openWithoutLocks returns a queue with the message "a", whose store has lost SQLite's locks.
func openWithoutLocks(t *testing.T, path string) memsqs.AnyQueue {
	s, q := openOrders(t, path, Options{})
	send(t, q, "a")
	s.db.files.unlockShared() // as on other systems
	crash(t, path)            // reads the file
	return q
}

// If the store has lost its locks, sqlite3 before version 3.51 deletes the WAL, and later versions
// leave it alone. The store must acknowledge a send only if the WAL is still there.
func TestReaderOfAnUnlockedFileLosesNothing(t *testing.T) {
	onlyLinux(t)
	path := newPath(t)
	q := openWithoutLocks(t, path)
	shell(t, path, "sqlite3 queues.db 'SELECT * FROM backlog'")
	_, walErr := os.Stat(path + "-wal")
	_, err := q.Send(t.Context(), memsqs.SendInput{Body: "b"})
	want := []string{"a", "b"}
	if walErr == nil {
		require.NoError(t, err)
	} else {
		require.ErrorIs(t, err, ErrFailed)
		want = want[:1]
	}
	_, q = openOrders(t, crash(t, path), Options{})
	require.Subset(t, bodies(receive(t, q)), want) // a failed send may have taken effect too
}

func TestNoWriteToFileThatIsGone(t *testing.T) {
	onlyLinux(t)
	for script, keeps := range map[string]bool{
		"rm queues.db-wal": true, "rm queues.db-shm": true, "cp queues.db-wal x; mv x queues.db-wal": true,
		"rm queues.db": false, ": > queues.db-wal": false,
	} {
		path := newPath(t)
		q := openWithoutLocks(t, path)
		shell(t, path, script)
		_, err := q.Send(t.Context(), memsqs.SendInput{Body: "b"})
		require.ErrorIs(t, err, ErrFailed, script)
		if keeps {
			_, q = openOrders(t, crash(t, path), Options{})
			require.Contains(t, bodies(receive(t, q)), "a", script)
		}
	}
}

func TestHardLinkIsInUse(t *testing.T) {
	if path := childPath(); path != "" {
		_, err := Open(path, Options{})
		fmt.Println(err)
		return
	}
	path := newPath(t)
	s := openStore(t, path, Options{})
	require.NoError(t, os.Link(path, path+".link"))
	require.Contains(t, runChild(t, path+".link"), ErrInUse.Error())
	require.NoError(t, s.Close())
	openStore(t, path, Options{})
}

func TestNewFilesArePrivate(t *testing.T) {
	onlyLinux(t)
	path := newPath(t)
	require.NoError(t, openStore(t, path, Options{}).Backup(t.Context(), path+".backup"))
	for _, suffix := range []string{"", "-wal", "-shm", ".lock", ".backup"} {
		info, err := os.Stat(path + suffix)
		require.NoError(t, err)
		require.EqualValues(t, 0o600, info.Mode(), suffix)
	}
}

func TestNamesOfSQLiteAreRefused(t *testing.T) {
	onlyLinux(t)
	t.Chdir(t.TempDir())
	for _, name := range []string{"", ":memory:", "file::memory:?cache=shared", "file:q.db", "q.db?_pragma=foreign_keys(1)", "sqlite:///q.db"} {
		_, err := Open(name, Options{})
		require.Regexp(t, "needs a file|is empty", err, name)
	}
	for _, name := range []string{"why?.db", "100% #1.db", "./:memory:", ":memory:"} { // which exists by then
		require.NoError(t, openStore(t, name, Options{}).Close())
		require.NotZero(t, fileSize(t, name))
	}
}

// A copy that has been used is refused beside the WAL of another start, and stays as it is.
func TestUsedBackupBesideOldWAL(t *testing.T) {
	path, backup := newPath(t), newPath(t)
	opts := Options{noSync: true, walSize: 50_000}
	s, q := openOrders(t, path, opts)
	send(t, q, "a")
	require.NoError(t, s.Backup(t.Context(), backup))
	require.NoError(t, openStore(t, backup, opts).Close())
	content, err := os.ReadFile(backup)
	require.NoError(t, err)
	for i := range 12 { // over several checkpoints
		send(t, q, "b")
		_, own := openOrders(t, crash(t, path), opts)
		require.Equal(t, i+2, own.Stats().Messages)
		mixed := crash(t, path)
		require.NoError(t, os.WriteFile(mixed, content, 0o600))
		require.ErrorContains(t, errorOf(Open(mixed, opts)), "move the -wal file away")
		after, _ := os.ReadFile(mixed)
		require.Equal(t, content, after)
	}
}
