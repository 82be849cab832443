package fsys

import "golang.org/x/sys/unix"

// syncFileSystem makes everything on the file system of an open file durable.
func syncFileSystem(fd uintptr) error { return unix.Syncfs(int(fd)) }
