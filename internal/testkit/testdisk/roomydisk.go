package testdisk

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// RoomyDisk makes FS look like a disk of 200 GiB that always has 100 GiB free. A node on it has the thresholds of a
// large disk, whatever the host's size, and never sees what other programs write.
type RoomyDisk struct{ fsys.FS }

// GetDiskUsage implements FS.
func (RoomyDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{TotalBytes: 200 << 30, AvailBytes: 100 << 30, UsedBytes: 100 << 30}, nil
}
