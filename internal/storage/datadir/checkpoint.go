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

// Checkpoint is a copy of the state at one applied index, hard-linked, that stands still while the state goes on. Its methods
// may be called by any goroutine.
type Checkpoint struct {
	// Manifest describes it; never changed.
	Manifest Manifest

	encoded []byte
	fs      fsys.FS
	path    string
}

// MakeCheckpoint makes a checkpoint of the state, with the checksum of each file. about fills in what only its caller knows of
// the state in it: term, digest and voters; the state is open for reading during the call. It reads all files: about two seconds
// for each gigabyte. ErrCorrupt: a block of a table is damaged, and nobody could use the checkpoint.
func (d *Dir) MakeCheckpoint(s *kv.State, about func(m *Manifest, in *kv.State) error) (*Checkpoint, error) {
	return d.makeCheckpoint(s, about, func(fs fsys.FS, path string) (int64, uint64, error) {
		bytes, sum, err := sumFile(fs, path)
		if err == nil && strings.HasSuffix(path, ".sst") {
			if bad := kv.CheckTable(fs, path); bad != nil {
				err = storage.Damaged(storage.LostState, fmt.Errorf("%w: table %s: %w", storage.ErrCorrupt, path, bad))
			}
		}
		return bytes, sum, err
	})
}

// MakeBackup is MakeCheckpoint without the checksums, which are zero: whoever reads the files once sees what is in them. It
// takes as long as flushing does.
func (d *Dir) MakeBackup(s *kv.State, about func(m *Manifest, in *kv.State) error) (*Checkpoint, error) {
	return d.makeCheckpoint(s, about, func(fs fsys.FS, path string) (int64, uint64, error) {
		info, err := fs.Stat(path)
		if err != nil {
			return 0, 0, err
		}
		return info.Size(), 0, nil
	})
}

// makeCheckpoint is MakeCheckpoint; measure is a file's length and checksum.
func (d *Dir) makeCheckpoint(
	s *kv.State, about func(*Manifest, *kv.State) error, measure func(fsys.FS, string) (int64, uint64, error),
) (*Checkpoint, error) {
	stamp := d.Stamp()
	c := &Checkpoint{fs: d.fs, Manifest: Manifest{Cluster: stamp.Cluster, History: stamp.History, Node: stamp.Node}}
	rand.Read(c.Manifest.ID[:])
	c.path = d.fs.PathJoin(d.Path(checkpointName), hex.EncodeToString(c.Manifest.ID[:]))
	if _, err := s.Checkpoint(c.path); err != nil {
		return nil, err
	}
	if err := c.describe(s.Group(), about, measure); err != nil {
		return nil, errors.Join(err, c.Remove())
	}
	return c, nil
}

// describe fills the manifest in.
func (c *Checkpoint) describe(
	group uint16, about func(*Manifest, *kv.State) error, measure func(fsys.FS, string) (int64, uint64, error),
) error {
	names, err := c.fs.List(c.path)
	if err != nil {
		return fmt.Errorf("listing %s: %w", c.path, err)
	}
	slices.Sort(names)
	m := &c.Manifest
	for _, name := range names {
		if !flatName(name) {
			continue // the lock
		}
		f := CheckpointFile{Name: name}
		if f.Bytes, f.Sum, err = measure(c.fs, c.fs.PathJoin(c.path, name)); err != nil {
			return err
		}
		m.Files = append(m.Files, f)
	}
	view, err := kv.View(c.fs, c.path, group)
	if err != nil {
		return err
	}
	m.Index = view.AppliedIndex()
	if err = errors.Join(about(m, view), view.Close()); err != nil {
		return err
	}
	c.encoded = m.Encode()
	_, err = DecodeManifest(c.encoded) // nobody could fetch it otherwise
	return err
}

// sumFile is the length and the checksum of a file.
func sumFile(fs fsys.FS, path string) (bytes int64, sum uint64, err error) {
	f, err := fs.Open(path, fsys.SequentialReadsOption)
	if err != nil {
		return 0, 0, fmt.Errorf("opening %s: %w", path, err)
	}
	defer f.Close()
	h := xxhash.New()
	if bytes, err = fsys.Copy(h, f); err != nil {
		return 0, 0, fmt.Errorf("%w: reading %s: %w", storage.ErrCorrupt, path, err)
	}
	return bytes, h.Sum64(), nil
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
	f, err := c.fs.Open(c.fs.PathJoin(c.path, c.Manifest.Files[file-1].Name), fsys.SequentialReadsOption)
	if err != nil {
		return nil, err
	}
	return &sectionFile{section{at: f, offset: offset, end: size}, f}, nil
}

// Remove deletes the checkpoint. Who reads a file of it can go on.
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

// verifyState verifies the files of a checkpoint as a whole: every block of every table, the applied index, and what
// check finds in the state, which is open for reading during the call.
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
	return errors.Join(err, view.Close())
}
