//go:build !linux

package fsys

// systemTrim does nothing, because Preallocate reserves space only on Linux.
func systemTrim(File, int64) error { return nil }
