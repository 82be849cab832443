package datadir

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
)

// checkpointName is the directory of the checkpoints that are offered; a start empties it.
const checkpointName = "checkpoint"

// Checkpoint is a copy of the state at one applied index, hard-linked, that stands still while the state goes on. Its
// methods may be called by any goroutine.
type Checkpoint struct {
	// Manifest describes it; never changed.
	Manifest Manifest

	encoded []byte
	fs      fsys.FS
	path    string
}

// MakeCheckpoint makes a checkpoint of the state, with the checksum of each file. about fills in what only its caller
// knows of the state in it: term, digest and voters; the state is open for reading during the call. It reads all files:
// about two seconds for each gigabyte. ErrCorrupt: a block of a table or a value is damaged, and nobody could use the
// checkpoint.
func (d *Dir) MakeCheckpoint(s *kv.State, about func(m *Manifest, in *kv.State) error) (*Checkpoint, error) {
	verified := func(m *Manifest, in *kv.State) error {
		if err := in.VerifyValues(); err != nil {
			return err
		}
		return about(m, in)
	}
	return d.makeCheckpoint(s, verified, func(fs fsys.FS, path string, bytes int64) (uint64, error) {
		sum, err := sumFile(fs, path, bytes)
		if err == nil && strings.HasSuffix(path, ".sst") {
			if bad := kv.CheckTable(fs, path); bad != nil {
				err = storage.Damaged(storage.LostState, fmt.Errorf("%w: table %s: %w", storage.ErrCorrupt, path, bad))
			}
		}
		return sum, err
	})
}

// MakeBackup is MakeCheckpoint without the checksums, which are zero: whoever reads the files once sees what is in
// them. It takes as long as flushing does.
func (d *Dir) MakeBackup(s *kv.State, about func(m *Manifest, in *kv.State) error) (*Checkpoint, error) {
	return d.makeCheckpoint(s, about, func(fsys.FS, string, int64) (uint64, error) { return 0, nil })
}

// summer returns the checksum of the first bytes of a file.
type summer func(fs fsys.FS, path string, bytes int64) (uint64, error)

// makeCheckpoint is MakeCheckpoint with sum for the checksums of the files.
func (d *Dir) makeCheckpoint(s *kv.State, about func(*Manifest, *kv.State) error, sum summer) (*Checkpoint, error) {
	stamp := d.Stamp()
	c := &Checkpoint{fs: d.fs, Manifest: Manifest{Cluster: stamp.Cluster, History: stamp.History, Node: stamp.Node}}
	rand.Read(c.Manifest.ID[:])
	c.path = d.fs.PathJoin(d.Path(checkpointName), hex.EncodeToString(c.Manifest.ID[:]))
	if _, err := s.Checkpoint(c.path); err != nil {
		return nil, err
	}
	if err := c.describe(s.Group(), about, sum); err != nil {
		return nil, errors.Join(err, c.Remove())
	}
	return c, nil
}

// describe fills the manifest in.
func (c *Checkpoint) describe(group uint16, about func(*Manifest, *kv.State) error, sum summer) error {
	view, err := kv.View(c.fs, c.path, group)
	if err != nil {
		return err
	}
	m := &c.Manifest
	m.Index = view.AppliedIndex()
	if err = c.listFiles(view, sum); err == nil {
		err = about(m, view)
	}
	if err = errors.Join(err, view.Close()); err != nil {
		return err
	}
	c.encoded = m.Encode()
	_, err = DecodeManifest(c.encoded) // nobody could fetch it otherwise
	return err
}

// listFiles puts the files into the manifest. Of a value file it takes only the part that ends with its last value,
// because the log may still be appending to it.
func (c *Checkpoint) listFiles(view *kv.State, sum summer) error {
	names, err := c.fs.List(c.path)
	if err != nil {
		return fmt.Errorf("listing %s: %w", c.path, err)
	}
	used, err := view.ValueFiles()
	if err != nil {
		return err
	}
	slices.Sort(names)
	for _, name := range names {
		path, f := c.fs.PathJoin(c.path, name), CheckpointFile{Name: name, Bytes: used[name]}
		switch {
		case !flatName(name), kv.IsValueFile(name) && f.Bytes == 0: // the lock, or an unused value file
			continue
		case !kv.IsValueFile(name):
			info, err := c.fs.Stat(path)
			if err != nil {
				return err
			}
			f.Bytes = info.Size()
		}
		if f.Sum, err = sum(c.fs, path, f.Bytes); err != nil {
			return err
		}
		c.Manifest.Files = append(c.Manifest.Files, f)
	}
	return nil
}

// sumFile is a summer.
func sumFile(fs fsys.FS, path string, bytes int64) (uint64, error) {
	f, err := fs.Open(path, fsys.SequentialReadsOption)
	if err != nil {
		return 0, fmt.Errorf("opening %s: %w", path, err)
	}
	defer func() { _ = f.Close() }() // it was only read
	h := xxhash.New()
	if _, err = fsys.Copy(h, io.LimitReader(f, bytes)); err != nil {
		return 0, storage.ReadError(path, err)
	}
	return h.Sum64(), nil
}

// Open opens a file for reading from offset on: 0 is the manifest, n the n-th of its files. The caller closes it.
func (c *Checkpoint) Open(file uint64, offset int64) (io.ReadCloser, error) {
	size := int64(len(c.encoded))
	if file > uint64(len(c.Manifest.Files)) {
		return nil, fmt.Errorf("oncemq: a checkpoint of %d files has no file %d", len(c.Manifest.Files), file)
	}
	if file > 0 {
		size = c.Manifest.Files[file-1].Bytes
	}
	if offset < 0 || offset > size {
		return nil, fmt.Errorf("oncemq: file %d of the checkpoint has %d bytes, none at %d", file, size, offset)
	}
	if file == 0 {
		return io.NopCloser(&section{at: memory(c.encoded), offset: offset, end: size}), nil
	}
	name := c.Manifest.Files[file-1].Name
	path := c.fs.PathJoin(c.path, name)
	f, err := c.fs.Open(path, fsys.SequentialReadsOption)
	if err != nil {
		return nil, err
	}
	var at io.ReaderAt = f
	if kv.IsValueFile(name) {
		at = linkedFile{f, c.fs, path}
	}
	return &sectionFile{section{at: at, offset: offset, end: size}, f}, nil
}

// linkedFile reads a value file only while it has its name. Without that, the log may reuse the file.
type linkedFile struct {
	file io.ReaderAt
	fs   fsys.FS
	path string
}

// ReadAt implements io.ReaderAt.
func (f linkedFile) ReadAt(b []byte, offset int64) (int, error) {
	n, err := f.file.ReadAt(b, offset)
	if _, gone := f.fs.Stat(f.path); gone != nil {
		return 0, gone
	}
	return n, err
}

// Remove deletes the checkpoint. Reading an open value file then fails; other open files can still be read.
func (c *Checkpoint) Remove() error { return c.fs.RemoveAll(c.path) }

// section reads a file up to the length that the manifest says.
type section struct {
	at          io.ReaderAt
	offset, end int64
}

func (s *section) Read(b []byte) (int, error) {
	if s.offset >= s.end {
		return 0, io.EOF
	}
	b = b[:min(int64(len(b)), s.end-s.offset)]
	n, err := s.at.ReadAt(b, s.offset)
	s.offset += int64(n)
	if n == len(b) {
		err = nil
	}
	return n, err
}

type sectionFile struct {
	section
	io.Closer
}

// memory is bytes as a file.
type memory []byte

func (m memory) ReadAt(b []byte, offset int64) (int, error) {
	n := copy(b, m[offset:])
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}

// DropCheckpoints removes the checkpoints that an earlier life of a damaged node has offered.
func (d *Dir) DropCheckpoints() error {
	if err := d.fs.RemoveAll(d.Path(checkpointName)); err != nil {
		return fmt.Errorf("removing %s: %w", d.Path(checkpointName), err)
	}
	return nil
}

// verifyState verifies the files of a checkpoint as a whole: every block of every table, every value, the applied
// index, and what check finds in the state, which is open for reading during the call.
func verifyState(
	files fsys.FS, path string, group uint16, m *Manifest, check func(m *Manifest, in *kv.State) error,
) (err error) {
	defer func() {
		if p := recover(); p != nil { // of Pebble, over what should never be in a file
			err = fmt.Errorf("%w: %v", storage.ErrFetched, p)
		}
	}()
	names := make([]string, len(m.Files))
	for i := range names {
		names[i] = m.Files[i].Name
	}
	if err := kv.VerifyTables(files, path, names); err != nil {
		return err
	}
	view, err := kv.View(files, path, group)
	if err != nil {
		return fmt.Errorf("%w: %w", storage.ErrFetched, err)
	}
	if view.AppliedIndex() != m.Index {
		err = fmt.Errorf("%w: its state has entry %d applied, its manifest says %d", storage.ErrFetched, view.AppliedIndex(),
			m.Index)
	}
	if err == nil && check != nil {
		err = check(m, view)
	}
	if err == nil {
		if bad := view.VerifyValues(); bad != nil { // not wrapped: it is not this node's directory that is corrupt
			err = fmt.Errorf("%w: %s", storage.ErrFetched, storage.Describe(bad))
		}
	}
	return errors.Join(err, view.Close())
}
