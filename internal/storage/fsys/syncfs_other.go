//go:build !linux

package fsys

// syncFileSystem does nothing: only Linux can sync one file system and wait for it.
func syncFileSystem(uintptr) error { return nil }
