package durable

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBackupHasUnsyncedChanges(t *testing.T) {
	s, q := openOrders(t, newPath(t), Options{SyncInterval: time.Hour})
	send(t, q, "a")
	backup, path := filepath.Join(t.TempDir(), "it's 100%.db"), newPath(t)
	require.NoError(t, s.Backup(t.Context(), backup))
	require.NoError(t, Restore(t.Context(), backup, path))
	_, q = openOrders(t, path, Options{})
	require.Equal(t, []string{"a"}, bodies(receive(t, q)))
}

func TestFailedBackupLeavesNoFile(t *testing.T) {
	s, _ := openOrders(t, newPath(t), Options{})
	backup := newPath(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, s.Backup(ctx, backup), context.Canceled)
	require.NoError(t, s.Close())
	require.ErrorIs(t, s.Backup(t.Context(), backup), os.ErrClosed)
	left, err := os.ReadDir(filepath.Dir(backup))
	require.NoError(t, err)
	require.Empty(t, left)
}

// An idle store has not yet noticed what has happened to its files.
func TestBackupOfReplacedFileFails(t *testing.T) {
	onlyLinux(t)
	for name, script := range map[string]string{
		"restored in a shell": "mkdir replaced && mv queues.db* replaced/ && cp backup.db queues.db",
		"overwritten":         "cp backup.db queues.db",
		"removed":             "rm queues.db",
		"without its WAL":     "rm queues.db-wal",
	} {
		t.Run(name, func(t *testing.T) {
			path := newPath(t)
			s, q := openOrders(t, path, Options{})
			send(t, q, "a")
			require.NoError(t, s.Backup(t.Context(), filepath.Join(filepath.Dir(path), "backup.db")))
			send(t, q, "b")
			shell(t, path, script)
			backup := newPath(t)
			require.Regexp(t, "removed or replaced|overwritten", s.Backup(t.Context(), backup))
			left, err := os.ReadDir(filepath.Dir(backup))
			require.NoError(t, err)
			require.Empty(t, left)
		})
	}
}

func TestBadBackupIsNotRestored(t *testing.T) {
	path, backup := newPath(t), newPath(t)
	s, q := openOrders(t, path, Options{})
	send(t, q, "a")
	require.NoError(t, s.Close())
	whole, err := os.ReadFile(path)
	require.NoError(t, err)
	require.ErrorIs(t, Restore(t.Context(), backup, path), os.ErrNotExist)
	for _, content := range [][]byte{nil, []byte("CREATE TABLE queues"), whole[:len(whole)/2]} {
		require.NoError(t, os.WriteFile(backup, content, 0o600))
		require.Error(t, Restore(t.Context(), backup, path))
	}
	_, q = openOrders(t, path, Options{})
	require.Equal(t, []string{"a"}, bodies(receive(t, q)))
}
