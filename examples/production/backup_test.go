package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs/durable"
)

// These tests run on the simulated clock of synctest, which starts at midnight on 2000-01-01.

const day = 24 * time.Hour

// daily returns a schedule for a new store with one job.
func daily(t *testing.T) *backupSchedule {
	queues := newQueues()
	store := openStore(t, t.TempDir(), queues)
	require.NoError(t, mailJob.Send(t.Context(), queues.sender("jobs"), Mail{To: "you@example.com"}))
	return &backupSchedule{store: store, dir: t.TempDir(), every: day}
}

// runFor runs a schedule like a process that is stopped after d.
func runFor(s *backupSchedule, d time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	s.run(ctx)
}

func namesIn(t *testing.T, dir string) (names []string) {
	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	for _, file := range files {
		names = append(names, file.Name())
	}
	return names
}

// backupsOf returns the names of the backups that are made at midnight on the given days of January.
func backupsOf(days ...string) (names []string) {
	for _, d := range days {
		names = append(names, backupPrefix+"200001"+d+"T000000.000Z.db")
	}
	return names
}

func TestRestartsNeitherDelayNorRepeatABackup(t *testing.T) {
	captureLog(t)
	synctest.Test(t, func(t *testing.T) {
		s := daily(t)
		for range 3 {
			runFor(s, 17*time.Hour)
		}
		require.Equal(t, backupsOf("01", "02", "03"), namesIn(t, s.dir))
	})
}

func TestOnlyItsOwnOldBackupsAreDeleted(t *testing.T) {
	captureLog(t)
	synctest.Test(t, func(t *testing.T) {
		s := daily(t)
		others := []string{
			"backup-19990101-000000.db", "19991231T120000.000Z.db", "queues.db",
			backupPrefix + "before-upgrade.db",
			backupPrefix + "19990101T000000.000Z.db.partial-17",
			backupPrefix + "20990101T000000.000Z.db", // from a wrong clock
		}
		for _, name := range others {
			require.NoError(t, os.WriteFile(filepath.Join(s.dir, name), nil, 0o600))
		}
		const folder = backupPrefix + "19990102T000000.000Z.db"
		require.NoError(t, os.Mkdir(filepath.Join(s.dir, folder), 0o700))
		others = append(others, folder)

		runFor(s, 8*day+time.Hour)
		newest := backupsOf("03", "04", "05", "06", "07", "08", "09")
		require.ElementsMatch(t, append(newest, others...), namesIn(t, s.dir))
	})
}

func TestFailedBackupDeletesNothingAndIsRetriedSoon(t *testing.T) {
	log := captureLog(t)
	synctest.Test(t, func(t *testing.T) {
		s := daily(t)
		old := backupsOf("01", "02", "03", "04", "05", "06", "07", "08")
		for _, name := range old {
			require.NoError(t, os.WriteFile(filepath.Join(s.dir, name), nil, 0o600))
		}
		time.Sleep(8 * day)
		require.NoError(t, s.store.Close())
		runFor(s, 11*time.Minute)
		require.Equal(t, old, namesIn(t, s.dir))
		require.Equal(t, 3, strings.Count(log.String(), "the backup has failed"), log.String())
	})
}

func TestBackupsResumeAfterAFailure(t *testing.T) {
	captureLog(t)
	synctest.Test(t, func(t *testing.T) {
		s := daily(t)
		require.NoError(t, os.Remove(s.dir))
		time.AfterFunc(time.Minute, func() { os.Mkdir(s.dir, 0o700) })
		runFor(s, time.Hour)
		require.Equal(t, []string{backupPrefix + "20000101T000500.000Z.db"}, namesIn(t, s.dir))
		require.False(t, s.failing.Load())
	})
}

// Otherwise the alert would last until the next backup, which can be a day away.
func TestFailureEndsWhenARecentBackupIsBack(t *testing.T) {
	captureLog(t)
	synctest.Test(t, func(t *testing.T) {
		s := daily(t)
		runFor(s, time.Hour)
		require.NoError(t, os.Rename(s.dir, s.dir+"-unmounted"))
		runFor(s, time.Minute)
		require.True(t, s.failing.Load())
		require.NoError(t, os.Rename(s.dir+"-unmounted", s.dir))
		runFor(s, time.Minute)
		require.False(t, s.failing.Load())
		require.Equal(t, backupsOf("01"), namesIn(t, s.dir))
	})
}

// The names are read as UTC, so a name in local time would shift the schedule.
func TestNameOfABackupIsInUTC(t *testing.T) {
	midnight := time.Date(2000, time.January, 1, 9, 0, 0, 0, time.FixedZone("Tokyo", 9*60*60))
	require.Equal(t, backupsOf("01")[0], new(backupSchedule).path(midnight))
}

func TestBackupCanBeRestored(t *testing.T) {
	log := captureLog(t)
	synctest.Test(t, func(t *testing.T) {
		s := daily(t)
		runFor(s, time.Hour)
		require.NotContains(t, log.String(), "failed", "a shutdown is no failure")

		dir := t.TempDir()
		backup := filepath.Join(s.dir, backupsOf("01")[0])
		require.NoError(t, durable.Restore(t.Context(), backup, filepath.Join(dir, "queues.db")))
		require.Equal(t, 1, countJobs(openStore(t, dir, newQueues()))["jobs"])
	})
}
