package kv

import (
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// pacedRemoveFS spaces out Pebble's deletions of large files. A file system that discards freed blocks delays
// the log's syncs while it does so, by 2 ms per MiB on a slow virtual disk, and a compaction deletes many
// tables at once. So each deletion is followed by a pause in proportion to the time that it took. Pebble's own
// pacing is too coarse, because it allows a whole second's worth of deletions at once.
type pacedRemoveFS struct {
	fsys.FS
	closing *atomic.Bool // no pauses while closing, when they would only delay Close
}

// Remove implements vfs.FS.
func (f pacedRemoveFS) Remove(name string) error {
	began := time.Now()
	err := f.FS.Remove(name)
	large := strings.HasSuffix(name, ".sst") || IsValueFile(filepath.Base(name))
	if took := time.Since(began); took > time.Millisecond && !f.closing.Load() && large {
		time.Sleep(min(4*took, 100*time.Millisecond))
	}
	return err
}
