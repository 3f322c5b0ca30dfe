package durable

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/windows"
)

// On Windows, a lock belongs to its handle, so SQLite's locks survive when the process closes
// another handle. The store therefore needs no shared locks of its own.

func (f *files) lockOwner() error {
	const flags = windows.LOCKFILE_EXCLUSIVE_LOCK | windows.LOCKFILE_FAIL_IMMEDIATELY
	err := windows.LockFileEx(windows.Handle(f.db.Fd()), flags, 0, 1, 0, &windows.Overlapped{Offset: ownerByte})
	if err == windows.ERROR_LOCK_VIOLATION {
		return ErrInUse
	}
	return err
}

func (f *files) unlockOwner() {
	windows.UnlockFileEx(windows.Handle(f.db.Fd()), 0, 1, 0, &windows.Overlapped{Offset: ownerByte})
}

func (f *files) lockShared() error        { return nil }
func (f *files) unlockShared()            {}
func (f *watchedFile) isMountPoint() bool { return false }
func (f *watchedFile) syncData() error    { return f.Sync() }

// inPlace is always true on Windows. os.OpenFile does not pass FILE_SHARE_DELETE, so nobody can
// delete or rename the file while it is open (see dwShareMode of CreateFileW). Nor can anybody
// replace the file, or rename a directory above it (see FILE_RENAME_INFORMATION). inPlace does not
// call sameFile, which would fail under Wine.
func (f *watchedFile) inPlace() bool { return true }

func diskSpace(f *os.File) (total, free int64) {
	var available, size uint64
	dir, err := windows.UTF16PtrFromString(filepath.Dir(f.Name()))
	if err != nil || windows.GetDiskFreeSpaceEx(dir, &available, &size, nil) != nil {
		return 0, 0
	}
	return int64(size), int64(available)
}
