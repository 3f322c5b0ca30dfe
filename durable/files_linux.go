package durable

import (
	"cmp"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// SQLite uses POSIX locks, which belong to the process. The process loses them when it closes any
// descriptor of the file. The next sqlite3 command would then believe that it is the only user, and
// delete the WAL.
//
// So the store takes its own copies of the two locks that mean "in use". The copies are open file
// description (OFD) locks, which last as long as their own descriptor. The driver has a switch for
// OFD locks, but the switch would affect every database in the program, and does not cover the -shm
// file.
const (
	sharedByte = 1<<30 + 2 // each connection holds a read lock on this byte of the database file
	inUseByte  = 128       // each connection holds a read lock on this byte of the -shm file
)

func (f *files) lockOwner() error { return f.db.lockByte(ownerByte, unix.F_WRLCK) }
func (f *files) unlockOwner()     { f.db.lockByte(ownerByte, unix.F_UNLCK) }

func (f *files) lockShared() error {
	return cmp.Or(f.db.lockByte(sharedByte, unix.F_RDLCK), f.shm.lockByte(inUseByte, unix.F_RDLCK))
}

func (f *files) unlockShared() {
	f.db.lockByte(sharedByte, unix.F_UNLCK)
	f.shm.lockByte(inUseByte, unix.F_UNLCK)
}

func (f *watchedFile) lockByte(offset int64, kind int16) error {
	switch err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: kind, Start: offset, Len: 1}); err {
	case unix.EAGAIN, unix.EACCES:
		return ErrInUse
	case unix.EINVAL: // OFD locks are not supported, but files.check still notices a deleted WAL
		return nil
	default:
		return err
	}
}

// inPlace is like sameFile, but avoids asking for the file's timestamps. After such a query, Linux
// updates the timestamps at the next write, and the next sync must then save them too.
func (f *watchedFile) inPlace() bool {
	var now unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, f.Name(), 0, unix.STATX_INO, &now)
	was := f.info.Sys().(*syscall.Stat_t)
	sameInode := err == nil && now.Ino == was.Ino && unix.Mkdev(now.Dev_major, now.Dev_minor) == uint64(was.Dev)
	return sameInode || f.sameFile()
}

// isMountPoint reports whether f is mounted by itself, as after "docker run -v ./queues.db:...".
// Before Linux 5.8, it always returns false.
func (f *watchedFile) isMountPoint() bool {
	var s unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, f.Name(), 0, 0, &s)
	return err == nil && s.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0
}

// syncData is like Sync, but skips the file's timestamps, which can cost a second write.
func (f *watchedFile) syncData() error {
	for {
		if err := unix.Fdatasync(int(f.Fd())); err != unix.EINTR {
			return os.NewSyscallError("fdatasync", err)
		}
	}
}

// diskSpace returns the total and the free bytes of the volume that holds f, or zeros if they are
// unknown.
func diskSpace(f *os.File) (total, free int64) {
	var s unix.Statfs_t
	unix.Statfs(f.Name(), &s)
	return int64(s.Blocks) * int64(s.Frsize), int64(s.Bavail) * int64(s.Frsize)
}
