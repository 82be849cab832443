package node

import "golang.org/x/sys/unix"

// inMemory reports whether a directory is on a file system that a reboot empties.
func inMemory(dir string) bool {
	var info unix.Statfs_t
	if err := unix.Statfs(dir, &info); err != nil {
		return false
	}
	kind := uint32(info.Type) // the field's type depends on the architecture
	return kind == unix.TMPFS_MAGIC || kind == unix.RAMFS_MAGIC
}
