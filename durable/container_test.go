package durable

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// These tests imitate the file systems of containers.

// withoutTemporaryFiles runs the test in a process in which SQLite cannot create a temporary file.
// That needs no root, because /proc/self/fd passes SQLite's check for a writable folder, but can
// hold no file. f gets a path in a writable folder.
//
// Whether SQLite wants a temporary file depends on the number and the size of the messages. So if
// you change either in a test, check that the test still fails without the setting temp_store.
func withoutTemporaryFiles(t *testing.T, f func(path string)) {
	onlyLinux(t)
	if path := childPath(); path != "" {
		f(path)
		return
	}
	t.Parallel()
	requireChildPasses(t, newPath(t), "env", "SQLITE_TMPDIR=/proc/self/fd")
}

func TestPurgeAndRemoveNeedNoTemporaryFile(t *testing.T) {
	for name, empty := range map[string]func(*Store, memsqs.AnyQueue) error{
		"purge":  func(_ *Store, q memsqs.AnyQueue) error { return q.Purge(t.Context()) },
		"remove": func(s *Store, _ memsqs.AnyQueue) error { return s.Remove("orders") },
	} {
		t.Run(name, func(t *testing.T) {
			withoutTemporaryFiles(t, func(path string) {
				s, q := openOrders(t, path, Options{noSync: true})
				fill(t, q, 500, 1000)
				require.NoError(t, empty(s, q))
				require.NoError(t, s.Close())
				_, q = openOrders(t, path, Options{})
				require.Zero(t, q.Stats().Messages)
			})
		})
	}
}

func TestFIFOTrafficNeedsNoTemporaryFile(t *testing.T) {
	withoutTemporaryFiles(t, func(path string) {
		clock := memsqs.NewManualClock(time.Now())
		s := openStore(t, path, Options{SyncInterval: time.Hour, noSync: true})
		q := openIn(t, s, memsqs.Config{Name: "jobs.fifo", Clock: clock})
		for range 8 * 60 { // ten jobs a second, until the store has deleted old deduplication ids
			for i := range 10 {
				send(t, q, fmt.Sprint("job-", i))
			}
			require.Equal(t, 10, drain(t, q))
			clock.Advance(time.Second)
			require.NoError(t, s.flush())
		}
		ids, err := s.db.read("SELECT count(*) FROM removed")
		require.NoError(t, err)
		require.LessOrEqual(t, ids[0].number(), int64(6*60*10))
		require.NoError(t, s.Close())
	})
}

// The pragma makes the clean-up after a purge fail for lack of a temporary file. The next start must
// finish that clean-up, or the store would fail again after each restart.
func TestFileThatWasStuckWithoutTemporaryFilesWorks(t *testing.T) {
	withoutTemporaryFiles(t, func(path string) {
		s, q := openOrders(t, path, Options{noSync: true})
		require.NoError(t, s.db.exec("COMMIT; PRAGMA temp_store = 1; BEGIN IMMEDIATE"))
		send(t, openIn(t, s, memsqs.Config{Name: "other"}), "a")
		fill(t, q, 500, 1000)
		require.ErrorIs(t, q.Purge(t.Context()), ErrFailed)
		s.Close()

		s = openStore(t, path, Options{})
		require.Equal(t, []string{"a"}, bodies(receive(t, openIn(t, s, memsqs.Config{Name: "other"}))))
		require.NoError(t, s.Close())
		require.Less(t, fileSize(t, path), 100_000, "the purged bodies are gone")
	})
}

func TestEveryConnectionKeepsTemporaryDataInMemory(t *testing.T) {
	withoutTemporaryFiles(t, func(path string) {
		s, q := openOrders(t, path, Options{noSync: true})
		fill(t, q, 5, 1<<20)
		const largeSort = "SELECT body FROM bodies ORDER BY body"
		_, err := s.db.read(largeSort)
		require.NoError(t, err)
		source, err := connect(path, "ro") // as for Backup and Restore
		require.NoError(t, err)
		defer source.close()
		require.NoError(t, source.exec(largeSort))
	})
}

// This test passes even without the setting temp_store. It guards against a later need for a
// temporary file, such as the VACUUM in database.allowShrinking.
func TestMigrationBackupAndRestoreNeedNoTemporaryFile(t *testing.T) {
	withoutTemporaryFiles(t, func(string) {
		path := crash(t, "testdata/format1/killed.db")
		checkSample(t, "testdata/format1", "killed", path, Options{})
		s := openStore(t, path, Options{noSync: true})
		q := openIn(t, s, memsqs.Config{Name: "new"})
		fill(t, q, 500, 1000)
		fill(t, q, 3, 1<<20) // more than SQLite's cache holds
		require.NoError(t, s.Backup(t.Context(), path+".backup"))
		require.NoError(t, s.Close())
		require.NoError(t, Restore(t.Context(), path+".backup", path))

		s = openStore(t, path, Options{noSync: true})
		q = openIn(t, s, memsqs.Config{Name: "new"})
		require.Equal(t, 503, q.Stats().Messages)
	})
}

// dumpedStore leaves the closed file of a store at path, with three messages in the queue orders.
// They are larger than SQLite's cache, so a VACUUM needs a temporary file.
func dumpedStore(t *testing.T, path string) {
	s, q := openOrders(t, path, Options{noSync: true})
	fill(t, q, 3, 1<<20)
	require.NoError(t, s.Close())
}

func TestDumpOfTheGuideNeedsNoTemporaryFile(t *testing.T) {
	need(t, "sqlite3")
	manual(t) // skips the test outside the repository, which the child cannot do
	withoutTemporaryFiles(t, func(path string) {
		dumpedStore(t, path)
		recipe(t, path, "Back up with a dump", 0)
		recipe(t, path, "Restore", 0)
		s, q := openOrders(t, path, Options{})
		require.Equal(t, 3, q.Stats().Messages)
		require.NoError(t, s.Close())
		require.NoError(t, Restore(t.Context(), filepath.Join(filepath.Dir(path), "backup.db"), path))
		_, q = openOrders(t, path, Options{})
		require.Equal(t, 3, q.Stats().Messages)
	})
}

func TestErrorForAPlainDumpNamesTMPDIR(t *testing.T) {
	need(t, "sqlite3")
	withoutTemporaryFiles(t, func(path string) {
		dumpedStore(t, path)
		shell(t, path, "sqlite3 queues.db .dump | sqlite3 queues.db.dump")
		_, err := Open(path+".dump", Options{})
		require.ErrorContains(t, err, "TMPDIR, which must be writable")
		require.Equal(t, "3\n", shell(t, path, "sqlite3 queues.db.dump 'SELECT count(*) FROM backlog'"))
	})
}

func TestPlainDumpNeedsATemporaryFileOnlyOnce(t *testing.T) {
	path := newPath(t)
	dumpedStore(t, path)
	shell(t, path, "sqlite3 queues.db .dump | sqlite3 queues.db.dump")
	s, q := openOrders(t, path+".dump", Options{})
	require.Equal(t, 3, q.Stats().Messages)
	settings, err := s.db.row("SELECT * FROM pragma_auto_vacuum, pragma_temp_store")
	require.NoError(t, err)
	require.Equal(t, columns{int64(2), int64(2)}, settings)
}

func TestFileThatIsMountedWithoutItsFolderIsLogged(t *testing.T) {
	onVolume(t, 4, func(onHost string) {
		logOf := func(path, body string) string {
			var log logBuffer
			s, q := openOrders(t, path, Options{Logger: log.logger()})
			send(t, q, body)
			require.NoError(t, s.Close())
			return log.String()
		}
		mount := func(from, to string) {
			require.NoError(t, exec.Command("mount", "--bind", from, to).Run())
			t.Cleanup(func() { exec.Command("umount", to).Run() })
		}
		require.Empty(t, logOf(onHost, "on the host"))

		folder := t.TempDir()
		mount(filepath.Dir(onHost), folder)
		require.Empty(t, logOf(filepath.Join(folder, "queues.db"), "in a mounted folder"))

		link := newPath(t)
		require.NoError(t, os.Symlink(onHost, link))
		require.Empty(t, logOf(link, "behind a link"), "the WAL is beside the link's target")

		alone := newPath(t)
		require.NoError(t, os.WriteFile(alone, nil, 0o600))
		mount(onHost, alone)
		log := logOf(alone, "mounted alone")
		require.Regexp(t, `level=ERROR .* cure="mount the folder, not the file"`, log)
		require.Equal(t, 1, strings.Count(log, "\n"))

		_, q := openOrders(t, onHost, Options{})
		require.Equal(t, 4, q.Stats().Messages)
	})
}
