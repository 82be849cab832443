package kv

import (
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// restingFS is what Pebble deletes through. A file system that discards what is deleted holds the log's sync up meanwhile, for 2 ms a MiB on a slow virtual disk, and a
// compaction leaves many tables at once. So each deletion is followed by a rest, as long as this disk needs. Pebble's own pacing lets a second's worth through at once.
type restingFS struct {
	fsys.FS
	closing *atomic.Bool // nobody is held up any more, but who waits for the end
}

// Remove implements vfs.FS.
func (f restingFS) Remove(name string) error {
	began := time.Now()
	err := f.FS.Remove(name)
	large := strings.HasSuffix(name, ".sst") || IsValueFile(filepath.Base(name))
	if took := time.Since(began); took > time.Millisecond && !f.closing.Load() && large {
		time.Sleep(min(4*took, 100*time.Millisecond))
	}
	return err
}
