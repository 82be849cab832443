//go:build unix

package fsys

import (
	"io/fs"
	"syscall"
)

func systemLinks(info fs.FileInfo) uint64 {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return uint64(stat.Nlink) //nolint:unconvert // it is narrower on other platforms
	}
	return 0
}
