package fsys

import (
	"sync/atomic"

	"github.com/oncemq/oncemq/internal/storage"
)

// Witness is a view of a file system that remembers the first read that failed for a reason other than
// corruption. Code that treats every failed read as corruption can run on it safely, provided that its result
// is discarded if Err is not nil. It is safe for concurrent use.
type Witness struct {
	FS
	first atomic.Pointer[error]
}

// Err returns nil, or a storage.ErrUnreadable.
func (w *Witness) Err() error {
	if err := w.first.Load(); err != nil {
		return *err
	}
	return nil
}

func (w *Witness) note(err error) error {
	if unreadable := storage.Unreadable(err); unreadable != nil {
		w.first.CompareAndSwap(nil, &unreadable)
	}
	return err
}

// Open implements FS.
func (w *Witness) Open(name string, opts ...OpenOption) (File, error) {
	f, err := w.FS.Open(name, opts...)
	if err != nil {
		return nil, w.note(err)
	}
	return witnessedFile{f, w}, nil
}

// OpenDir implements FS.
func (w *Witness) OpenDir(name string) (File, error) {
	f, err := w.FS.OpenDir(name)
	return f, w.note(err)
}

// List implements FS.
func (w *Witness) List(dir string) ([]string, error) {
	names, err := w.FS.List(dir)
	return names, w.note(err)
}

// Stat implements FS.
func (w *Witness) Stat(name string) (FileInfo, error) {
	info, err := w.FS.Stat(name)
	return info, w.note(err)
}

type witnessedFile struct {
	File
	witness *Witness
}

// Read implements File.
func (f witnessedFile) Read(b []byte) (int, error) {
	n, err := f.File.Read(b)
	return n, f.witness.note(err)
}

// ReadAt implements File.
func (f witnessedFile) ReadAt(b []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(b, offset)
	return n, f.witness.note(err)
}

// Stat implements File.
func (f witnessedFile) Stat() (FileInfo, error) {
	info, err := f.File.Stat()
	return info, f.witness.note(err)
}
