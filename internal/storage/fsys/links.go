package fsys

import (
	"errors"
	"io/fs"
	"syscall"
)

// Links returns the number of hard links to a file, or 0 if the file system does not report it. An in-memory
// file system can report it with a method Links on the result of info.Sys.
func Links(info fs.FileInfo) uint64 {
	if counted, ok := info.Sys().(interface{ Links() uint64 }); ok {
		return counted.Links()
	}
	return systemLinks(info)
}

// IsOutOfFiles reports whether err is only a lack of file descriptors, in this process or in the system.
func IsOutOfFiles(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}
