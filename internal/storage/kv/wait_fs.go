package kv

import (
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// waitFS makes Pebble's writes wait for free space instead of failing. Pebble cannot handle a disk that is full
// for a while: it retries a failed flush in a tight loop, and exits the process if it cannot write its
// manifest. With waitFS, Pebble only sees a slow write.
type waitFS struct {
	fsys.FS
	dir  string // ends with a separator; writes outside it, such as checkpoints, fail as usual
	wait func(err error) (again bool)

	mu        sync.Mutex
	waiting   int           // number of writes that are waiting; guarded by mu
	changed   chan struct{} // closed and replaced whenever waiting changes; guarded by mu
	enabled   bool          // start was called; guarded by mu
	abandoned bool          // wait has returned false; guarded by mu
	giveUp    func()        // called when wait returns false
}

// start enables waiting. It is called after the state is open, so that Open fails on a full disk instead of
// blocking.
func (w *waitFS) start(giveUp func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.enabled, w.giveUp = true, giveUp
}

// full reports whether a write is waiting or was abandoned, and returns a channel that is closed when that may
// have changed. It returns false if w is nil.
func (w *waitFS) full() (bool, <-chan struct{}) {
	if w == nil {
		return false, nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.waiting > 0, w.changed
}

// await returns the error from result. It returns with finished false as soon as a write waits. w may be nil.
func (w *waitFS) await(result <-chan error) (finished bool, err error) {
	for {
		full, changed := w.full()
		if full {
			return false, nil
		}
		select {
		case err := <-result:
			return true, err
		case <-changed:
		}
	}
}

func (w *waitFS) count(by int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting += by
	close(w.changed)
	w.changed = make(chan struct{})
}

// retry waits for free space if err means a full disk, and reports whether to repeat the write to name. If
// w.wait gives up, the process is about to exit, and retry blocks forever, because Pebble would act on any
// result.
func (w *waitFS) retry(name string, err error) bool {
	w.mu.Lock()
	on := w.enabled
	w.mu.Unlock()
	if err == nil || !on || !fsys.IsFull(err) || !strings.HasPrefix(name, w.dir) {
		return false
	}
	w.count(1)
	if w.wait(err) {
		w.count(-1)
		return true
	}
	w.mu.Lock()
	giveUp := w.giveUp
	w.abandoned = true
	w.mu.Unlock()
	giveUp()
	select {}
}

// Create implements vfs.FS.
func (w *waitFS) Create(name string, c vfs.DiskWriteCategory) (f vfs.File, err error) {
	for try := true; try; try = w.retry(name, err) {
		f, err = w.FS.Create(name, c)
	}
	return w.file(name, f, err)
}

// OpenReadWrite implements vfs.FS.
func (w *waitFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (f vfs.File, err error) {
	for try := true; try; try = w.retry(name, err) {
		f, err = w.FS.OpenReadWrite(name, c, o...)
	}
	return w.file(name, f, err)
}

// ReuseForWrite implements vfs.FS.
func (w *waitFS) ReuseForWrite(old, name string, c vfs.DiskWriteCategory) (f vfs.File, err error) {
	for try := true; try; try = w.retry(name, err) {
		f, err = w.FS.ReuseForWrite(old, name, c)
	}
	return w.file(name, f, err)
}

// Rename implements vfs.FS.
func (w *waitFS) Rename(old, name string) (err error) {
	for try := true; try; try = w.retry(name, err) {
		err = w.FS.Rename(old, name)
	}
	return err
}

// Link implements vfs.FS.
func (w *waitFS) Link(old, name string) (err error) {
	for try := true; try; try = w.retry(name, err) {
		err = w.FS.Link(old, name)
	}
	return err
}

func (w *waitFS) file(name string, f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &waitFile{f, w, name}, nil
}

// waitFile is a file of a waitFS. It never retries a failed sync, not even on a full disk (C14).
type waitFile struct {
	vfs.File
	fs   *waitFS
	name string
}

// Write implements vfs.File.
func (f *waitFile) Write(b []byte) (n int, err error) {
	for try := true; try; try = f.fs.retry(f.name, err) {
		var m int
		m, err = f.File.Write(b[n:])
		n += m
	}
	return n, err
}

// WriteAt implements vfs.File.
func (f *waitFile) WriteAt(b []byte, at int64) (n int, err error) {
	for try := true; try; try = f.fs.retry(f.name, err) {
		var m int
		m, err = f.File.WriteAt(b[n:], at+int64(n))
		n += m
	}
	return n, err
}
