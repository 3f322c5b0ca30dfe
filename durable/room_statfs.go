//go:build linux || darwin || freebsd

package durable

import (
	"os"

	"golang.org/x/sys/unix"
)

// diskSpace returns the size and the free bytes of the volume of f, or zeros if they are unknown.
func diskSpace(f *os.File) (total, free int64) {
	var s unix.Statfs_t
	if unix.Statfs(f.Name(), &s) != nil {
		return 0, 0
	}
	return int64(s.Blocks) * int64(s.Bsize), int64(s.Bavail) * int64(s.Bsize)
}
