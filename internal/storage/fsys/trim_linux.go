package fsys

import (
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func systemTrim(f File, length int64) error {
	if f.Fd() == vfs.InvalidFd {
		return nil
	}
	return Uninterrupted(func() error { return syscall.Ftruncate(int(f.Fd()), length) })
}
