//go:build !linux

package fsys

import "github.com/cockroachdb/pebble/v2/vfs"

// DropCached does nothing here: what is read may come from memory.
func DropCached(vfs.File, int64, int64) {}
