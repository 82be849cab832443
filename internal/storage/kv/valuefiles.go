package kv

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// valueFileName returns the name of a value file in the state's directory. It sorts after all of Pebble's
// files.
func valueFileName(id uint64) string { return fmt.Sprintf("values-%016x", id) }

// parseValueFileName is the inverse of valueFileName. ok is false for any other name.
func parseValueFileName(name string) (id uint64, ok bool) {
	if _, err := fmt.Sscanf(name, "values-%016x", &id); err != nil || valueFileName(id) != name {
		return 0, false
	}
	return id, true
}

// IsValueFile reports whether a file of a state's directory is a value file: a hard link to a log segment, or a copy
// of all or part of one, that holds values to which the state refers.
func IsValueFile(name string) bool {
	_, ok := parseValueFileName(name)
	return ok
}

// maxOpenValueFiles is how many value files stay open between reads.
const maxOpenValueFiles = 64

// errBadChecksum means that the bytes in a value file do not match their reference's checksum.
var errBadChecksum = errors.New("bad checksum")

// valueFiles reads and removes the value files of a state. It is safe for concurrent use.
type valueFiles struct {
	fs     fsys.FS
	dir    string
	marker atomic.Pointer[marker] // nil until the state has held a reference

	// reading is read-locked from the lookup of one reference until its value is read. A removal waits for it.
	reading sync.RWMutex
	// pinned is read-locked while an older view of the whole state is in use. A removal is put off until it is free.
	pinned sync.RWMutex

	windows windows

	mu   sync.Mutex
	open map[uint64]*openFile // guarded by mu
}

// openFile is a value file that is open for reading.
type openFile struct {
	fsys.File
	users int // guarded by valueFiles.mu
}

func (v *valueFiles) path(id uint64) string { return v.fs.PathJoin(v.dir, valueFileName(id)) }

// list returns the IDs of the value files in the directory.
func (v *valueFiles) list() (ids []uint64, err error) {
	names, err := v.fs.List(v.dir)
	for _, name := range names {
		if id, ok := parseValueFileName(name); ok {
			ids = append(ids, id)
		}
	}
	return ids, err
}

// create durably writes a new value file that consists of count pieces. After an error it removes the file.
func (v *valueFiles) create(id uint64, count int, piece func(i int) ([]byte, error)) (err error) {
	file, err := v.fs.Create(v.path(id), fsys.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	defer func() {
		if err = errors.Join(err, file.Close()); err != nil {
			_ = v.fs.Remove(v.path(id)) // if it stays, the next start finds it unused
		}
	}()
	var offset int64
	for i := range count {
		data, err := piece(i)
		if err != nil {
			return err
		}
		if _, err := file.WriteAt(data, offset); err != nil { // Write would be allowed to change data
			return err
		}
		offset += int64(len(data))
	}
	if err := file.Sync(); err != nil {
		return err
	}
	return fsys.SyncDir(v.fs, v.dir)
}

// readMode selects whether a value may come from bytes that were read ahead.
type readMode bool

const (
	readThroughWindows readMode = true
	readFromFile       readMode = false
)

// resolve expects the stored value of key in dst[start:]. If that is a list of extents, resolve replaces it
// with the actual value. The caller must hold reading or pinned.
func (v *valueFiles) resolve(key, dst []byte, start int, mode readMode) ([]byte, error) {
	if !v.marker.Load().marks(key, dst[start:]) {
		return dst, nil
	}
	var few [2]extent
	extents, err := decodeExtents(few[:0], dst[start:])
	if err != nil {
		return dst[:start], valueError(v.dir, 0, err)
	}
	size := 0
	for i := range extents {
		extents[i].literal = bytes.Clone(extents[i].literal) // dst is about to be overwritten
		size += extents[i].size()
	}
	dst = slices.Grow(dst[:start], size)
	for i := range extents {
		e, at := &extents[i], len(dst)
		if e.file == 0 {
			dst = append(dst, e.literal...)
			continue
		}
		if mode == readThroughWindows {
			if ahead, ok := v.windows.read(v, dst, &e.reference); ok {
				if dst = ahead; !e.matches(dst[at:]) {
					return dst[:start], valueError(v.path(e.file), int64(e.offset), errBadChecksum)
				}
				continue
			}
		}
		if dst, err = v.read(dst, &e.reference); err != nil {
			return dst[:start], err
		}
	}
	return dst, nil
}

// follow returns the value for what is stored under key: stored itself, or the value that it refers to, read into buf.
// The caller holds pinned.
func (v *valueFiles) follow(key, stored []byte, buf *[]byte) (value []byte, err error) {
	if !v.marker.Load().marks(key, stored) {
		return stored, nil
	}
	*buf, err = v.resolve(key, append((*buf)[:0], stored...), 0, readFromFile)
	return *buf, err
}

// read appends the value that r refers to, and verifies its checksum. It fails with ErrCorrupt, or for lack of
// file descriptors.
func (v *valueFiles) read(dst []byte, r *reference) ([]byte, error) {
	f, err := v.acquire(r.file)
	if fsys.IsOutOfFiles(err) {
		return dst, fmt.Errorf("opening the value file %s: %w", v.path(r.file), err)
	}
	if err == nil {
		dst, err = readValue(f, dst, r)
		v.release(f)
	}
	if err != nil {
		return dst, valueError(v.path(r.file), int64(r.offset), err)
	}
	return dst, nil
}

// readValue appends the value that r refers to in f, and verifies its checksum.
func readValue(f fsys.File, dst []byte, r *reference) ([]byte, error) {
	start := len(dst)
	dst = slices.Grow(dst, int(r.length))[:start+int(r.length)]
	n, err := fsys.ReadFull(f, dst[start:], int64(r.offset))
	switch {
	case err != nil:
		return dst[:start], err
	case n < int(r.length):
		return dst[:start], errors.New("the file is too short")
	case !r.matches(dst[start:]):
		return dst[:start], errBadChecksum
	}
	return dst, nil
}

// acquire opens a file, or finds it open. It stays open until release.
func (v *valueFiles) acquire(id uint64) (*openFile, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f := v.open[id]
	if f == nil {
		v.closeIdle(maxOpenValueFiles - 1)
		file, err := v.fs.Open(v.path(id))
		if fsys.IsOutOfFiles(err) {
			v.closeIdle(0)
			file, err = v.fs.Open(v.path(id))
		}
		if err != nil {
			return nil, err
		}
		if v.open == nil {
			v.open = map[uint64]*openFile{}
		}
		f = &openFile{File: file}
		v.open[id] = f
	}
	f.users++
	return f, nil
}

func (v *valueFiles) release(f *openFile) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f.users--
}

// closeIdle closes files without readers, until at most keep are open. The caller must hold v.mu.
func (v *valueFiles) closeIdle(keep int) {
	for id, f := range v.open {
		if len(v.open) <= keep {
			return
		}
		if f.users == 0 {
			_ = f.Close() // it was only read
			delete(v.open, id)
		}
	}
}

// dropCached makes the next reads of a file come from the disk.
func (v *valueFiles) dropCached(id uint64) {
	if f, err := v.acquire(id); err == nil { // the next read reports an error
		fsys.DropCached(f.File, 0, 0)
		v.release(f)
	}
}

// retire waits for readers that may still hold a reference to a file that the state no longer refers to, and closes
// the file. It returns false if the file has to stay for now, because an older view of the state is in use.
func (v *valueFiles) retire(id uint64) bool {
	if !v.pinned.TryLock() {
		return false
	}
	defer v.pinned.Unlock()
	v.reading.Lock()
	defer v.reading.Unlock()
	v.windows.forget(id)
	v.mu.Lock()
	defer v.mu.Unlock()
	if f := v.open[id]; f != nil {
		_ = f.Close() // it was only read
		delete(v.open, id)
	}
	return true
}

// close closes all files. No read may be in progress.
func (v *valueFiles) close() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.closeIdle(0)
}
