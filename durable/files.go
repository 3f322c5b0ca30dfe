package durable

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/gofrs/flock"
)

// files guards the files of a database against other processes.
type files struct {
	path         string
	lock         *flock.Flock // on the name
	db, wal, shm watchedFile
}

// A watchedFile is a file that SQLite has open too. On Unix, closing it drops SQLite's locks on it.
type watchedFile struct {
	*os.File
	info os.FileInfo
}

func (f *watchedFile) open(path string, flag int) (err error) {
	if f.File, err = os.OpenFile(path, flag, 0o600); err == nil {
		f.info, err = f.Stat()
	}
	return err
}

// byteAt returns a byte of the file, or -1.
func (f *watchedFile) byteAt(offset int64) int {
	var b [1]byte
	if _, err := f.ReadAt(b[:], offset); err != nil {
		return -1
	}
	return int(b[0])
}

// ownerByte is locked by the store that has a file, under any name. It follows the bytes that
// SQLite locks, in a page that SQLite never uses.
const ownerByte = 1<<30 + 512

// resolve returns a path without symbolic links, so that two paths to one file have the same lock.
func resolve(path string) (string, error) {
	if path == "" {
		return "", errors.New("the path is empty")
	}
	abs, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	if _, err := os.Lstat(abs); err == nil {
		return filepath.EvalSymlinks(abs)
	}
	_, parameters, _ := strings.Cut(filepath.Base(path), "?")
	switch {
	case strings.HasPrefix(path, ":memory:"):
		return "", errors.New("a store needs a file; for a queue in memory, use memsqs.NewQueue")
	case strings.HasPrefix(path, "file:"), strings.HasPrefix(path, "sqlite:"), strings.HasPrefix(path, "sqlite3:"),
		strings.Contains(parameters, "="):
		return "", errors.New(`a store needs a file; use a path such as "queues.db", without a scheme or parameters`)
	}
	dir, err := filepath.EvalSymlinks(filepath.Dir(abs))
	return filepath.Join(dir, filepath.Base(abs)), err
}

// lockFiles locks the file at path, or returns ErrInUse. It creates a missing file. SQLite gives
// the -wal and -shm files the same mode.
func lockFiles(path string) (*files, error) {
	f := &files{path: path, lock: flock.New(path + ".lock")}
	if locked, err := f.lock.TryLock(); err != nil {
		return nil, err
	} else if !locked {
		return nil, ErrInUse
	}
	if err := f.db.open(path, os.O_RDWR|os.O_CREATE); err != nil {
		f.close()
		return nil, fmt.Errorf("unable to open database file: %w", err)
	}
	if err := f.lockOwner(); err != nil {
		f.close()
		return nil, err
	}
	return f, nil
}

// isBackup reports whether the header of the file says that it has no WAL, as after VACUUM INTO.
func (f *files) isBackup() bool { return f.db.byteAt(18) == 1 }

// checkPair refuses a backup that lies beside the WAL of another file. SQLite would mix the two.
func (f *files) checkPair() error {
	if wal, err := os.Stat(f.path + "-wal"); err == nil && wal.Size() > 0 && f.isBackup() {
		return fmt.Errorf("the file is a backup, but %s belongs to the file that it replaced; move the -wal file away", wal.Name())
	}
	return nil
}

// pin notes which files SQLite has opened, and keeps other processes from deleting them where the
// system allows it.
func (f *files) pin() error {
	if err := errors.Join(f.wal.open(f.path+"-wal", os.O_RDONLY), f.shm.open(f.path+"-shm", os.O_RDONLY)); err != nil {
		return err
	}
	return f.lockShared()
}

// unpin lets SQLite delete the WAL.
func (f *files) unpin() {
	f.unlockShared()
	f.wal.Close()
	f.shm.Close()
}

var errMoved = errors.New("has been removed or replaced")

// check returns the size of the WAL, or an error if the next start would not find the latest commit.
func (f *files) check() (walSize int64, err error) {
	for _, file := range []*watchedFile{&f.db, &f.wal, &f.shm} {
		if !file.inPlace() {
			return 0, fmt.Errorf("%s %w", file.info.Name(), errMoved)
		}
	}
	walSize, err = f.wal.Seek(0, io.SeekEnd)
	if walSize > 0 && f.wal.byteAt(0) == 0 || f.isBackup() { // a truncated WAL has lost its header
		return 0, errors.New("another program has overwritten the file or its WAL")
	}
	return walSize, err
}

// sameFile reports whether the name of f still leads to f.
func (f *watchedFile) sameFile() bool {
	info, err := os.Stat(f.Name())
	return err == nil && os.SameFile(info, f.info)
}

func (f *files) close() {
	f.unlockOwner()
	f.db.Close()
	f.lock.Close()
}
