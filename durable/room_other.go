//go:build !linux && !darwin && !freebsd && !windows

package durable

import "os"

func diskSpace(*os.File) (total, free int64) { return 0, 0 }
