package kv

import (
	"errors"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// gatherBytes is the size of a write to a table.
const gatherBytes = 256 << 10

// gatheringFS is what Pebble makes tables through. It writes each block in two pieces that end anywhere; Linux takes large, aligned ones for less than half the CPU. Nobody
// reads a table before it is synced and closed.
type gatheringFS struct{ fsys.FS }

// Create implements vfs.FS.
func (g gatheringFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := g.FS.Create(name, c)
	if err != nil || !strings.HasSuffix(name, ".sst") {
		return f, err
	}
	return &gatheringFile{File: f}, nil
}

// gatheringFile is a file that is written from its beginning to its end, by one goroutine.
type gatheringFile struct {
	vfs.File
	held []byte
	err  error // of a write; final, since what was held is lost
}

// Write implements vfs.File.
func (f *gatheringFile) Write(b []byte) (n int, err error) {
	for n < len(b) && f.err == nil {
		more := min(len(b)-n, gatherBytes-len(f.held))
		if f.held, n = append(f.held, b[n:n+more]...), n+more; len(f.held) == gatherBytes {
			f.flush()
		}
	}
	return n, f.err
}

func (f *gatheringFile) flush() {
	if len(f.held) > 0 && f.err == nil {
		_, f.err = f.File.Write(f.held)
	}
	f.held = f.held[:0]
}

// Sync implements vfs.File.
func (f *gatheringFile) Sync() error { return f.behindFlush(f.File.Sync) }

// SyncData implements vfs.File.
func (f *gatheringFile) SyncData() error { return f.behindFlush(f.File.SyncData) }

func (f *gatheringFile) behindFlush(sync func() error) error {
	if f.flush(); f.err != nil {
		return f.err
	}
	return sync()
}

// SyncTo implements vfs.File. It never says that all is on disk: some may be held here.
func (f *gatheringFile) SyncTo(length int64) (fullSync bool, err error) {
	_, err = f.File.SyncTo(length)
	return false, err
}

// Close implements vfs.File.
func (f *gatheringFile) Close() error {
	f.flush()
	return errors.Join(f.err, f.File.Close())
}
