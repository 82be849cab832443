package testdisk

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// FailingDisk fails the writes, syncs or opens of files while the matching field holds an error. A failing write
// stores half of its bytes.
type FailingDisk struct {
	fsys.FS
	OnWrite, OnSync, OnOpen error
}

type faultFile struct {
	vfs.File
	fs *FailingDisk
}

// OpenReadWrite implements fsys.FS.
func (fs *FailingDisk) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	if fs.OnOpen != nil {
		return nil, fs.OnOpen
	}
	f, err := fs.FS.OpenReadWrite(name, c, o...)
	return &faultFile{f, fs}, err
}

func (f *faultFile) WriteAt(b []byte, at int64) (int, error) {
	if f.fs.OnWrite != nil {
		n, _ := f.File.WriteAt(b[:len(b)/2], at)
		return n, f.fs.OnWrite
	}
	return f.File.WriteAt(b, at)
}

func (f *faultFile) SyncData() error {
	if f.fs.OnSync != nil {
		return f.fs.OnSync
	}
	return f.File.SyncData()
}
