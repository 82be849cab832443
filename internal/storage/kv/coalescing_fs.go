package kv

import (
	"errors"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// coalesceBytes is the size of a write to a table.
const coalesceBytes = 256 << 10

// coalescingFS buffers Pebble's writes to tables. Pebble writes each block in two unaligned pieces, and Linux
// needs less than half the CPU time for large, aligned writes. Buffering is safe because no table is read
// before it is synced and closed.
type coalescingFS struct{ fsys.FS }

// Create implements vfs.FS.
func (g coalescingFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := g.FS.Create(name, c)
	if err != nil || !strings.HasSuffix(name, ".sst") {
		return f, err
	}
	return &coalescingFile{File: f}, nil
}

// coalescingFile is a table that one goroutine writes sequentially.
type coalescingFile struct {
	vfs.File
	pending []byte
	err     error // the first write error, which is final because the buffered bytes are lost
}

// Write implements vfs.File.
func (f *coalescingFile) Write(b []byte) (n int, err error) {
	for n < len(b) && f.err == nil {
		more := min(len(b)-n, coalesceBytes-len(f.pending))
		f.pending, n = append(f.pending, b[n:n+more]...), n+more
		if len(f.pending) == coalesceBytes {
			f.flush()
		}
	}
	return n, f.err
}

func (f *coalescingFile) flush() {
	if len(f.pending) > 0 && f.err == nil {
		_, f.err = f.File.Write(f.pending)
	}
	f.pending = f.pending[:0]
}

// Sync implements vfs.File.
func (f *coalescingFile) Sync() error { return f.flushAndSync(f.File.Sync) }

// SyncData implements vfs.File.
func (f *coalescingFile) SyncData() error { return f.flushAndSync(f.File.SyncData) }

func (f *coalescingFile) flushAndSync(sync func() error) error {
	f.flush()
	if f.err != nil {
		return f.err
	}
	return sync()
}

// SyncTo implements vfs.File. It never reports a full sync, because some bytes may still be buffered.
func (f *coalescingFile) SyncTo(length int64) (fullSync bool, err error) {
	_, err = f.File.SyncTo(length)
	return false, err
}

// Close implements vfs.File.
func (f *coalescingFile) Close() error {
	f.flush()
	return errors.Join(f.err, f.File.Close())
}
