package kv

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// Space reports the free space of the disk. It must be safe for concurrent use.
type Space interface {
	// Available measures how many bytes the node can still write. The state calls it whenever its tables grow.
	Available() int64
	// CompactionFloor is how many of those bytes a compaction must leave for flushes and the log.
	CompactionFloor() int64
}

// compactionCategory is the write category of the tables that a compaction writes. Flushes have another.
const compactionCategory vfs.DiskWriteCategory = "pebble-compaction"

// refusalPause delays a compaction after one that did not fit, because Pebble tries some of them again at once.
const refusalPause = time.Second

// errCompactionTooLarge aborts a compaction. Pebble removes its output, and keeps its input.
var errCompactionTooLarge = errors.New("the compaction does not fit on the disk")

// compactionFS fails a compaction that runs out of space. One that waited would hold on to the space that flushes
// need, and only flushed deletions free any. Pebble runs one compaction at a time.
type compactionFS struct {
	fsys.FS         // creates the other files; its writes wait for space
	direct  fsys.FS // creates the tables of compactions
	space   Space

	written atomic.Int64 // bytes written by the current compaction
	refused atomic.Bool  // the last compaction did not fit
}

// ended is Pebble's callback for the end of a compaction.
func (c *compactionFS) ended(info pebble.CompactionInfo) {
	c.written.Store(0)
	c.refused.Store(errors.Is(info.Err, errCompactionTooLarge))
}

// Create implements vfs.FS.
func (c *compactionFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if category != compactionCategory {
		f, err := c.FS.Create(name, category)
		if err != nil {
			return nil, err
		}
		return measuredFile{f, c.space}, nil
	}
	if c.refused.Load() && c.written.Load() == 0 {
		time.Sleep(refusalPause)
	}
	f, err := c.direct.Create(name, category)
	if err != nil {
		return nil, tooLargeIfFull(err)
	}
	return compactionFile{f, c}, nil
}

func tooLargeIfFull(err error) error {
	if fsys.IsFull(err) {
		return errCompactionTooLarge
	}
	return err
}

// measuredFile measures the disk's free space on every write, so that senders are stopped in time.
type measuredFile struct {
	vfs.File
	space Space
}

// Write implements vfs.File.
func (f measuredFile) Write(b []byte) (int, error) {
	f.space.Available()
	return f.File.Write(b)
}

// compactionFile is a table that a compaction writes.
type compactionFile struct {
	vfs.File
	fs *compactionFS
}

// Write implements vfs.File. A compaction may use the free space above the floor, or else half of the space
// that was free when it started. The second rule matters after a purge, when a compaction's output is small and
// may be the only way to get above the floor again.
func (f compactionFile) Write(b []byte) (int, error) {
	written, left := f.fs.written.Add(int64(len(b))), f.fs.space.Available()-int64(len(b))
	if left < min(written, f.fs.space.CompactionFloor()) {
		return 0, errCompactionTooLarge
	}
	n, err := f.File.Write(b)
	return n, tooLargeIfFull(err)
}

// awaitCompactions delays a write while level 0 is too deep. It replaces Pebble's own write stall. That would
// also wait for a compaction that does not fit, and so block the very deletions that would make it fit.
func (c *compactionFS) awaitCompactions(db *pebble.DB, closing *atomic.Bool) {
	for c != nil && !c.refused.Load() && !closing.Load() {
		if m := db.Metrics(); m.Levels[0].Sublevels < maxSublevels || m.Compact.NumInProgress == 0 {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}
