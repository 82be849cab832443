//go:build !linux

package node

// inMemory returns false, because the kind of a file system is unknown on this platform.
func inMemory(string) bool { return false }
