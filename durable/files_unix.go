//go:build unix && !linux

package durable

import "golang.org/x/sys/unix"

// On these systems, the store uses POSIX locks, which the process loses when it closes any
// descriptor of the file. If another process then deletes the WAL, files.check notices it and stops
// the store.

func (f *files) lockOwner() error {
	err := unix.FcntlFlock(f.db.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK, Start: ownerByte, Len: 1})
	if err == unix.EAGAIN || err == unix.EACCES {
		return ErrInUse
	}
	return err
}

// lockShared locks ownerByte again. SQLite unlocks the whole file before it starts a WAL, which
// also releases the lock that lockOwner took.
func (f *files) lockShared() error { return f.lockOwner() }

func (f *files) unlockOwner()             {}
func (f *files) unlockShared()            {}
func (f *watchedFile) inPlace() bool      { return f.sameFile() }
func (f *watchedFile) isMountPoint() bool { return false }
func (f *watchedFile) syncData() error    { return f.Sync() }
