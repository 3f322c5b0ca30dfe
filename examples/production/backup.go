package main

import (
	"context"
	"errors"
	"log"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/memsqs/memsqs/durable"
)

const (
	keepBackups = 7

	// The name of a backup is backupPrefix followed by the time in UTC, so the names sort by time.
	backupPrefix = "mailer-"
	backupLayout = "20060102T150405.000Z.db"
)

// A backupSchedule makes backups of a store, and deletes the old ones.
type backupSchedule struct {
	store   *durable.Store
	dir     string
	every   time.Duration
	failing atomic.Bool // the latest attempt has failed
}

// run makes backups until ctx is done.
func (s *backupSchedule) run(ctx context.Context) {
	for {
		wait, err := s.backUpIfDue(ctx)
		if ctx.Err() != nil {
			return
		}
		s.failing.Store(err != nil)
		if err != nil {
			wait = min(s.every/4, 5*time.Minute) // The alert BackupsFail waits for this retry.
			log.Printf("the backup has failed, and is tried again in %v: %v", wait, err)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
	}
}

// backUpIfDue makes a backup, or returns the time until the next is due. It counts from the newest
// file, because a ticker starts anew with each deploy, and so might never fire.
func (s *backupSchedule) backUpIfDue(ctx context.Context) (wait time.Duration, err error) {
	times, err := s.list()
	if err != nil {
		return 0, err
	}
	if len(times) > 0 {
		due := times[len(times)-1].Add(s.every)
		if wait := time.Until(due); wait > 0 {
			return wait, nil
		}
	}
	path := s.path(time.Now())
	if err := s.store.Backup(ctx, path); err != nil {
		return 0, err
	}
	log.Printf("made the backup %s", path)
	if err := s.deleteOld(); err != nil {
		log.Printf("cannot delete old backups: %v", err)
	}
	return 0, nil
}

// deleteOld deletes all backups except the newest keepBackups.
func (s *backupSchedule) deleteOld() error {
	times, err := s.list()
	for _, t := range times[:max(0, len(times)-keepBackups)] {
		err = errors.Join(err, os.Remove(s.path(t)))
	}
	return err
}

// list returns the times of the backups, oldest first. It ignores files with other names. It also
// ignores backups from the future, because one wrong clock would otherwise put off all later ones.
func (s *backupSchedule) list() ([]time.Time, error) {
	files, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, err
	}
	var times []time.Time
	for _, file := range files {
		rest, hasPrefix := strings.CutPrefix(file.Name(), backupPrefix)
		t, err := time.Parse(backupLayout, rest)
		isBackup := hasPrefix && err == nil && file.Type().IsRegular()
		if isBackup && !t.After(time.Now()) {
			times = append(times, t)
		}
	}
	return times, nil
}

func (s *backupSchedule) path(t time.Time) string {
	return filepath.Join(s.dir, backupPrefix+t.UTC().Format(backupLayout))
}
