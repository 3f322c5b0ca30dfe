//go:build darwin || freebsd

package durable

import (
	"os"

	"golang.org/x/sys/unix"
)

func diskSpace(f *os.File) (total, free int64) {
	var s unix.Statfs_t
	unix.Statfs(f.Name(), &s)
	return int64(s.Blocks) * int64(s.Bsize), int64(s.Bavail) * int64(s.Bsize)
}
