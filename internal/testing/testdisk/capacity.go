package testdisk

import (
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// blockBytes is the unit in which files take space.
const blockBytes = 4096

// SetCapacity sets the disk's size in bytes, beyond which writes and Preallocate fail with ENOSPC. A file takes
// whole blocks, and its hard links take no more. The disk that Crash returns is unlimited.
func (d *CrashDisk) SetCapacity(bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.capacity = bytes
}

// GetDiskUsage implements FS. It returns zeros if the disk is unlimited.
func (d *CrashDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.capacity == 0 {
		return vfs.DiskUsage{}, nil
	}
	used := d.used()
	return vfs.DiskUsage{
		TotalBytes: uint64(d.capacity), UsedBytes: uint64(used), AvailBytes: uint64(max(0, d.capacity-used)),
	}, nil
}

// used returns the space of all files. The caller must hold d.mu.
func (d *CrashDisk) used() (bytes int64) {
	seen := make(map[*inode]bool, len(d.names))
	for _, f := range d.names {
		if !seen[f] {
			seen[f], bytes = true, bytes+f.space(0)
		}
	}
	return bytes
}

// space returns the space that the file takes once it reaches up to end.
func (f *inode) space(end int) int64 {
	return int64(max(len(f.data), f.reserved, end)+blockBytes-1) / blockBytes * blockBytes
}

// grow returns ENOSPC unless there is space for f to reach up to end. The caller must hold d.mu.
func (d *CrashDisk) grow(f *inode, end int) error {
	if more := f.space(end) - f.space(0); d.capacity > 0 && more > 0 && d.used()+more > d.capacity {
		return syscall.ENOSPC
	}
	return nil
}

// Preallocate takes space without changing the file's length.
func (f *crashFile) Preallocate(offset, length int64) error {
	f.d.mu.Lock()
	defer f.d.mu.Unlock()
	if err := f.d.grow(f.f, int(offset+length)); err != nil {
		return err
	}
	f.f.reserved = max(f.f.reserved, int(offset+length))
	return nil
}
