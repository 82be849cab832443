//go:build !linux

package fsys

import "github.com/cockroachdb/pebble/v2/vfs"

// DropCached does nothing on this system, so reads may come from the page cache.
func DropCached(vfs.File, int64, int64) {}
