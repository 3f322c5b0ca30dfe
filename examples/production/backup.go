package main

import (
	"context"
	"errors"
	"log"
	"os"
	"path/filepath"
	"strings"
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
	store *durable.Store
	dir   string
	every time.Duration
}

// run makes backups until ctx is done.
func (s backupSchedule) run(ctx context.Context) {
	retryAfter := min(s.every/4, 5*time.Minute)
	for ctx.Err() == nil {
		err := s.backUpWhenDue(ctx)
		if err != nil && ctx.Err() == nil {
			log.Printf("the backup has failed, and is tried again in %v: %v", retryAfter, err)
			sleep(ctx, retryAfter)
		}
	}
}

// backUpWhenDue makes the next backup. It counts from the newest file, because a ticker starts anew
// with each deploy, and so might never fire.
func (s backupSchedule) backUpWhenDue(ctx context.Context) error {
	times, err := s.list()
	if err != nil {
		return err
	}
	if len(times) > 0 {
		due := times[len(times)-1].Add(s.every)
		if err := sleep(ctx, time.Until(due)); err != nil {
			return err
		}
	}
	path := s.path(time.Now())
	if err := s.store.Backup(ctx, path); err != nil {
		return err
	}
	log.Printf("made the backup %s", path)
	if err := s.deleteOld(); err != nil {
		log.Printf("cannot delete old backups: %v", err)
	}
	return nil
}

// deleteOld deletes all backups except the newest keepBackups.
func (s backupSchedule) deleteOld() error {
	times, err := s.list()
	for _, t := range times[:max(0, len(times)-keepBackups)] {
		err = errors.Join(err, os.Remove(s.path(t)))
	}
	return err
}

// list returns the times of the backups, oldest first. It ignores files with other names. It also
// ignores backups from the future, because one wrong clock would otherwise put off all later ones.
func (s backupSchedule) list() ([]time.Time, error) {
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

func (s backupSchedule) path(t time.Time) string {
	return filepath.Join(s.dir, backupPrefix+t.UTC().Format(backupLayout))
}

// sleep waits for d, or returns the error of ctx if that is done first.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
