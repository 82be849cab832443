package testdisk

import (
	"math/rand/v2"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// Fault is the result of one write or sync of a file. The zero value lets the call succeed.
type Fault struct {
	// Err is the error that the call returns. On a CrashDisk, the data of a failed sync is not durable, and
	// later syncs skip it.
	Err error
	// Bytes is the number of bytes that a write stores before it fails.
	Bytes int
	// Lie makes a sync report success without doing anything.
	Lie bool
}

// FaultFS returns a view of fs that injects faults. It calls decide before every write of a file, with the
// number of bytes, and before every sync of a file, with 0. Directories are not affected.
func FaultFS(fs fsys.FS, decide func(name string, bytes int) Fault) fsys.FS {
	return &failingFS{fs, decide}
}

type failingFS struct {
	fsys.FS
	decide func(name string, bytes int) Fault
}

type failingFile struct {
	vfs.File
	fs   *failingFS
	name string
}

func (fs *failingFS) file(name string, f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &failingFile{f, fs, name}, nil
}

func (fs *failingFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, c)
	return fs.file(name, f, err)
}

func (fs *failingFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.OpenReadWrite(name, c, o...)
	return fs.file(name, f, err)
}

func (fs *failingFS) ReuseForWrite(old, name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.ReuseForWrite(old, name, c)
	return fs.file(name, f, err)
}

func (f *failingFile) Write(b []byte) (int, error) {
	return f.write(b, f.File.Write)
}

func (f *failingFile) WriteAt(b []byte, at int64) (int, error) {
	return f.write(b, func(b []byte) (int, error) { return f.File.WriteAt(b, at) })
}

func (f *failingFile) write(b []byte, write func([]byte) (int, error)) (int, error) {
	fault := f.fs.decide(f.name, len(b))
	if fault.Err == nil {
		return write(b)
	}
	n, err := write(b[:min(fault.Bytes, len(b))])
	if err == nil {
		err = fault.Err
	}
	return n, err
}

func (f *failingFile) Sync() error { return f.sync(f.File.Sync) }

func (f *failingFile) SyncData() error { return f.sync(f.File.SyncData) }

func (f *failingFile) sync(sync func() error) error {
	switch fault := f.fs.decide(f.name, 0); {
	case fault.Err != nil:
		if cf, ok := f.File.(*crashFile); ok {
			cf.d.mu.Lock()
			cf.f.forget()
			cf.d.mu.Unlock()
		}
		return fault.Err
	case fault.Lie:
		return nil
	default:
		return sync()
	}
}

// FlipBit durably flips a random bit of a file, and returns its offset.
func FlipBit(fs fsys.FS, name string, rng *rand.Rand) (offset int64, err error) {
	f, err := fs.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || info.Size() == 0 {
		return 0, err
	}
	offset = rng.Int64N(info.Size())
	var b [1]byte
	if _, err = f.ReadAt(b[:], offset); err != nil {
		return offset, err
	}
	b[0] ^= 1 << rng.IntN(8)
	if _, err = f.WriteAt(b[:], offset); err != nil {
		return offset, err
	}
	return offset, f.Sync()
}
