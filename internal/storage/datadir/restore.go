package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// restoreName is the marker file of a restore in progress. The restore writes the identity file last, so no
// node may start from a directory that has the marker but no identity file.
const restoreName = "RESTORE"

// restoreText is the contents of the marker, for operators.
const restoreText = "A backup is being restored into this directory. " +
	"If no restore is running, it was interrupted: run it again.\n"

// RestoreOptions specifies the directory that a restore creates.
type RestoreOptions struct {
	// Dir must be missing or empty, or hold the remains of an interrupted restore.
	Dir string
	// FS is the file system. The default is the operating system's.
	FS fsys.FS
	// Node is the ID of the node that will own the directory. Voters are the IDs of all nodes of the new
	// cluster, in ascending order.
	Node   uint64
	Voters []uint64
	// Group is the Raft group.
	Group uint16
}

// Restore creates a data directory from a backup. The directory gets the backup's state, and an empty log that
// starts after it. Its timeline, the count of restores, is one higher than the backup's, so that no transaction
// ID is reused (rule C1 in internal/rules.md). It gets no cluster ID; the restored nodes agree on a new
// one, as the nodes of a new cluster do.
//
// For each of the manifest's files, in order, the caller passes the contents to Write and then calls Done.
// Finally it calls Finish. A Restore is not safe for concurrent use.
type Restore struct {
	opts     RestoreOptions
	manifest Manifest
	dir      *Dir
	stateDir string

	current int // index in manifest.Files of the current file
	file    fsys.File
	bytes   int64
	flushed int64 // offset up to which writeback was started
	hash    *xxhash.Digest
}

// BeginRestore creates the directory if necessary, locks it, and removes the remains of an interrupted restore.
// It ignores the checksums in m, because a backup has each checksum after its file, and the caller passes it to
// Done. It fails with ErrLocked or ErrNotEmpty, or if the disk is too full or a write fails.
func BeginRestore(opts RestoreOptions, m Manifest) (r *Restore, err error) {
	d := &Dir{fs: opts.FS, path: opts.Dir, random: random64}
	if d.fs == nil {
		d.fs = fsys.Default
	}
	if m.Timeline == 1<<16-1 {
		return nil, errors.New(
			"oncemq: the backup has the last of 65,536 timeline numbers, so no new one can be started")
	}
	if err := fsys.MakeDirs(d.fs, d.path); err != nil {
		return nil, fmt.Errorf("creating the data directory %s: %w", d.path, err)
	}
	if d.lock, err = d.fs.Lock(d.Path(lockName)); err != nil {
		return nil, lockError(d.path, err)
	}
	defer func() {
		if err != nil {
			d.lock.Close()
		}
	}()
	r = &Restore{opts: opts, manifest: m, dir: d, stateDir: d.Path(kv.DirName)}
	r.manifest.Files = slices.Clone(m.Files)
	if err := r.ensureEmpty(); err != nil {
		return nil, err
	}
	if _, free := d.DiskBytes(); free > 0 && uint64(m.Bytes())+restoreSlack > free {
		return nil, fmt.Errorf("the backup's state has %d bytes, and %d are free in %s: %w; free some, or restore to another disk",
			m.Bytes(), free, d.path, fsys.ErrNoSpace)
	}
	d.key = d.random()
	d.id = Identity{Node: opts.Node, Timeline: m.Timeline + 1, HasLog: true} // written by Finish
	if err := fsys.ReplaceFile(d.fs, d.path, restoreName, []byte(restoreText)); err != nil {
		return nil, err
	}
	return r, fsys.MakeDirs(d.fs, r.stateDir)
}

// restoreSlack is the space that a restore needs in addition to the backup's files, for the log's first
// segment.
const restoreSlack = 128 << 20

// ensureEmpty removes the remains of an interrupted restore, and refuses a directory with any other contents.
func (r *Restore) ensureEmpty() error {
	d := r.dir
	names, err := d.fs.List(d.path)
	if err != nil {
		return fmt.Errorf("listing %s: %w", d.path, err)
	}
	if slices.Contains(names, restoreName) && !slices.Contains(names, identityName) {
		for _, name := range []string{wal.DirName, kv.DirName, votersName} {
			if err := d.fs.RemoveAll(d.Path(name)); err != nil {
				return fmt.Errorf("removing the files of an interrupted restore: %w", err)
			}
		}
		return nil
	}
	for _, name := range names {
		// The Helm chart mounts .tmp as its pods' /tmp.
		if !slices.Contains([]string{lockName, restoreName + ".tmp", "lost+found", ".tmp"}, name) {
			return fmt.Errorf("%w: %s holds %s; use another directory, or empty this one if its contents aren't needed",
				storage.ErrNotEmpty, d.path, name)
		}
	}
	return nil
}

// Write appends b to the current file. It may modify b, but does not keep it. It returns ErrFetched if the file
// would be longer than the manifest specifies.
func (r *Restore) Write(b []byte) error {
	if r.current >= len(r.manifest.Files) {
		return fmt.Errorf("%w: %d bytes after its last file", storage.ErrFetched, len(b))
	}
	want := &r.manifest.Files[r.current]
	if r.bytes+int64(len(b)) > want.Bytes {
		return fmt.Errorf("%w: file %s should have %d bytes, but %d arrived at offset %d",
			storage.ErrFetched, want.Name, want.Bytes, len(b), r.bytes)
	}
	if err := r.create(); err != nil {
		return err
	}
	_, _ = r.hash.Write(b) // hash first, because a fsys.File may modify the buffer
	if _, err := r.file.WriteAt(b, r.bytes); err != nil {
		return fmt.Errorf("writing %s: %w", r.currentPath(), err)
	}
	r.bytes += int64(len(b))
	if r.bytes-r.flushed >= syncStep {
		r.flushed = r.bytes
		if _, err := r.file.SyncTo(r.bytes); err != nil {
			return fmt.Errorf("writing %s: %w", r.currentPath(), err)
		}
	}
	return nil
}

// create creates the current file unless it is already open.
func (r *Restore) create() (err error) {
	if r.file == nil {
		r.hash = xxhash.New()
		r.bytes = 0
		r.flushed = 0
		if r.file, err = r.dir.fs.Create(r.currentPath(), fsys.WriteCategoryUnspecified); err != nil {
			return fmt.Errorf("creating %s: %w", r.currentPath(), err)
		}
	}
	return nil
}

// currentPath returns the path of the current file.
func (r *Restore) currentPath() string {
	return r.dir.fs.PathJoin(r.stateDir, r.manifest.Files[r.current].Name)
}

// Done syncs the current file and moves on to the next. It returns ErrFetched if bytes are missing, or if the
// checksum is not sum.
func (r *Restore) Done(sum uint64) error {
	if r.current >= len(r.manifest.Files) {
		return fmt.Errorf("%w: an end-of-file marker after its last file", storage.ErrFetched)
	}
	if err := r.create(); err != nil { // Write was not called for an empty file
		return err
	}
	want := &r.manifest.Files[r.current]
	if r.bytes != want.Bytes || r.hash.Sum64() != sum {
		return fmt.Errorf("%w: file %s has %d bytes with checksum %016x; it should have %d with %016x",
			storage.ErrFetched, want.Name, r.bytes, r.hash.Sum64(), want.Bytes, sum)
	}
	want.Sum = sum
	err := errors.Join(r.file.Sync(), r.file.Close())
	r.file = nil
	if err != nil {
		return fmt.Errorf("syncing %s: %w", r.currentPath(), err)
	}
	r.current, r.bytes = r.current+1, 0
	return nil
}

// Finish verifies the state as [Fetch.Finish] does, and returns ErrFetched if that fails. It then writes the
// log, the voters and, last, the identity file.
func (r *Restore) Finish(check func(m *Manifest, in *kv.State) error) error {
	d, m := r.dir, &r.manifest
	if r.current < len(m.Files) {
		return fmt.Errorf("%w: file %s is missing", storage.ErrFetched, m.Files[r.current].Name)
	}
	if err := verifyState(d.fs, r.stateDir, r.opts.Group, m, check); err != nil {
		return err
	}
	if err := fsys.SyncDir(d.fs, r.stateDir); err != nil {
		return err
	}
	// The vote is empty, because no node of the new cluster has voted yet. Its first leader will have a higher
	// term.
	state := wal.HardState{Term: m.Term, Commit: m.Index}
	opts := wal.LogOptions{Group: r.opts.Group}
	if err := opts.SetDefaults(); err != nil {
		return err
	}
	if err := d.createEmptyLog(d.path, opts, wal.Anchor{Index: m.Index, Term: m.Term}, 1, state); err != nil {
		return fmt.Errorf("creating the log in %s: %w", d.Path(wal.DirName), err)
	}
	if err := d.SetVoters(r.opts.Voters); err != nil {
		return err
	}
	if err := writeIdentityFile(d.fs, d.path, d.id, d.key); err != nil { // this commits the restore
		return err
	}
	return d.endRestore()
}

// Close releases the directory's lock. Unless Finish has succeeded, the directory is unusable until it is
// restored again.
func (r *Restore) Close() error {
	var err error
	if r.file != nil {
		err = r.file.Close()
	}
	return errors.Join(err, r.dir.lock.Close())
}

// endRestore removes the restore marker.
func (d *Dir) endRestore() error {
	if err := d.fs.Remove(d.Path(restoreName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("removing %s: %w", d.Path(restoreName), err)
	}
	return fsys.SyncDir(d.fs, d.path)
}

// restoring reports whether dir has the restore marker. If there is no identity file beside the marker, the
// restore did not finish, and restoring also returns ErrUnfinished.
func restoring(files fsys.FS, dir string) (bool, error) {
	mark, id := files.PathJoin(dir, restoreName), files.PathJoin(dir, identityName)
	if _, err := files.Stat(mark); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, fmt.Errorf("looking for %s: %w", mark, err)
	}
	if _, err := files.Stat(id); errors.Is(err, fs.ErrNotExist) {
		return true, fmt.Errorf("%w: %s; restore the backup again, or empty the directory", storage.ErrUnfinished, dir)
	} else if err != nil {
		return true, fmt.Errorf("looking for %s: %w", id, err)
	}
	return true, nil
}
