package testdisk

import (
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// smallDiskBytes is the size of a SmallDisk.
const smallDiskBytes = 1000 << 20

// reserveFile is the file in which a data directory reserves space.
const reserveFile = "RESERVE"

// SmallDisk makes FS look like a disk of 1,000 MiB whose free space the test sets. Only the reserve file takes
// space on it. It is safe for concurrent use if FS is.
type SmallDisk struct {
	fsys.FS
	// Free is the free space in bytes without the reserve. It must be at least Held.
	Free atomic.Uint64
	held atomic.Int64
}

// Held returns the current size of the reserve in bytes.
func (d *SmallDisk) Held() int64 { return d.held.Load() }

// GetDiskUsage implements FS.
func (d *SmallDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{TotalBytes: smallDiskBytes, AvailBytes: d.Free.Load() - uint64(d.held.Load())}, nil
}

// OpenReadWrite implements FS.
func (d *SmallDisk) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.FS.OpenReadWrite(name, c, o...)
	if err != nil || d.PathBase(name) != reserveFile {
		return f, err
	}
	return smallReserve{f, d}, nil
}

// Remove implements FS.
func (d *SmallDisk) Remove(name string) error {
	if d.PathBase(name) == reserveFile {
		d.held.Store(0)
	}
	return d.FS.Remove(name)
}

// smallReserve is the reserve file. It records its size without allocating it.
type smallReserve struct {
	vfs.File
	d *SmallDisk
}

func (f smallReserve) Preallocate(_, size int64) error { f.d.held.Store(size); return nil }
