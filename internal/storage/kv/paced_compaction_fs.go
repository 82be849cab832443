package kv

import (
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

const (
	// A compaction pauses for maxPauseFactor times as long as it has worked, while level 0 has at most
	// compactSublevels. The factor falls to 0 at hurrySublevels, well before writes would wait for the compaction.
	maxPauseFactor = 3
	hurrySublevels = 20
	// maxCompactionPause limits one pause, so that a stall of the disk does not earn a long one.
	maxCompactionPause = 20 * time.Millisecond
)

// compactionPace spreads a compaction over time. At full speed it takes a core and most of the disk for seconds, and
// the log's syncs wait behind its writes. It is safe for concurrent use.
type compactionPace struct {
	sublevels atomic.Int32 // the depth of level 0 at the last spill
	lowSpace  atomic.Bool  // a compaction may be what frees space, so it must not wait
}

// pause returns how long a compaction waits after it has worked for the given time.
func (p *compactionPace) pause(worked time.Duration) time.Duration {
	if p.lowSpace.Load() {
		return 0
	}
	const span = hurrySublevels - compactSublevels
	slack := time.Duration(min(max(hurrySublevels-p.sublevels.Load(), 0), span))
	return min(worked*maxPauseFactor, maxCompactionPause) * slack / span
}

// pacedCompactionFS pauses between the writes of a compaction. Flushes are never delayed.
type pacedCompactionFS struct {
	fsys.FS
	pace    *compactionPace
	closing *atomic.Bool // no pauses while closing, when they would only delay Close
}

// Create implements vfs.FS.
func (p pacedCompactionFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := p.FS.Create(name, category)
	if err != nil || category != compactionCategory {
		return f, err
	}
	return &pacedTable{File: f, fs: p, resumed: time.Now()}, nil
}

// pacedTable is a table that a compaction writes.
type pacedTable struct {
	vfs.File
	fs      pacedCompactionFS
	resumed time.Time // the end of the last pause
}

// Write implements vfs.File.
func (f *pacedTable) Write(b []byte) (int, error) {
	n, err := f.File.Write(b)
	if !f.fs.closing.Load() {
		time.Sleep(f.fs.pace.pause(time.Since(f.resumed)))
	}
	f.resumed = time.Now()
	return n, err
}
