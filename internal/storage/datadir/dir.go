package datadir

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"
	"syscall"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// Names in a data directory.
const (
	lockName  = "LOCK"
	stampName = fsys.StampFile
)

// Options says which directory is opened, by whom.
type Options struct {
	// Dir is the data directory; it is made where it does not exist.
	Dir string
	// FS is the file system, the operating system's where nil.
	FS fsys.FS
	// Node is the node's raft id; a directory of another node is refused.
	Node uint64
	// Cluster is the cluster id that the caller expects, zero where it does not know any.
	Cluster [16]byte
	// CheckLevel refuses a state's feature level, and says by which version it was raised; it is asked before anything is
	// written. Nil: every level is taken.
	CheckLevel func(level uint32, version string) error
	// SafetyOff opens or makes a directory marked "safety off": nothing is synced. A directory with the other mark is
	// refused either way.
	SafetyOff bool
	// Recover has a stamp that is gone or damaged made anew from what the log says of itself; the directory is marked with
	// LostPromise then.
	Recover bool
	// Random draws the directory's key and the nonces of segments, crypto/rand where nil. For simulators.
	Random func() uint64
}

// Dir is an opened data directory, locked against other processes. Its methods may be called by any goroutine.
type Dir struct {
	fs   fsys.FS
	path string
	lock io.Closer
	draw func() uint64 // Options.Random

	marking sync.Mutex // one SetLost at a time

	mu    sync.Mutex
	stamp Stamp  // guarded by mu
	key   uint64 // salts the log's checksums; never changes
	level uint32 // of the LEVEL file, if levelRead; guarded by mu

	levelRead bool
}

// Open locks the directory, makes it and its stamp where they do not exist, and checks the stamp. Errors: ErrLocked,
// ErrForeign, ErrVersion, ErrSafety, ErrCorrupt (a log without a stamp, a stamp that can't be read), ErrDisk.
func Open(opts Options) (*Dir, error) {
	d := &Dir{fs: opts.FS, path: opts.Dir, draw: opts.Random}
	if d.draw == nil {
		d.draw = random64
	}
	if d.fs == nil {
		d.fs = fsys.Default
	}
	if err := fsys.MakeDirs(d.fs, d.path); err != nil {
		return nil, fmt.Errorf("creating the data directory %s: %w", d.path, err)
	}
	lock, err := d.fs.Lock(d.Path(lockName))
	if err != nil {
		return nil, lockError(d.path, err)
	}
	d.lock = lock
	if err := d.load(opts); err != nil {
		lock.Close()
		return nil, err
	}
	return d, nil
}

// lockError tells a lock that someone holds from a directory that can't be written to.
func lockError(path string, err error) error {
	errno, isErrno := errors.AsType[syscall.Errno](err)
	_, opening := errors.AsType[*fs.PathError](err)
	switch held := errno == syscall.EAGAIN || errno == syscall.EACCES && !opening; { // fcntl may answer either
	case !isErrno || held:
	case errno == syscall.ENOLCK || errors.Is(errno, errors.ErrUnsupported):
		return fmt.Errorf("locking %s/%s: %w; the file system must support POSIX locks", path, lockName, err)
	case errors.Is(errno, fs.ErrPermission) || errno == syscall.EROFS:
		return fmt.Errorf("locking %s/%s: %w; the directory must be writable for the user that runs the node",
			path, lockName, err)
	default:
		return fmt.Errorf("locking %s/%s: %w", path, lockName, err)
	}
	return fmt.Errorf("%w: %s (%w); stop the other process, or give this node a directory of its own", storage.ErrLocked,
		path, err)
}

// load reads and checks the stamp, or writes the first one into an empty directory.
func (d *Dir) load(opts Options) error {
	empty, err := Empty(d.fs, d.path)
	if err != nil {
		return fmt.Errorf("reading the data directory %s: %w", d.path, err)
	}
	if !empty {
		// A killed process may have renamed the identity file without syncing, and this start acts on what it reads.
		if err := fsys.SyncDir(d.fs, d.path); err != nil {
			return fmt.Errorf("%w: syncing %s: %w", storage.ErrDisk, d.path, err)
		}
		if marked, err := restoring(d.fs, d.path); err != nil {
			return err
		} else if marked { // its last step is missing
			if err := d.endRestore(); err != nil {
				return err
			}
		}
		stamp, key, err := readStamp(d.fs, d.Path(stampName))
		if opts.Recover && errors.Is(err, storage.ErrCorrupt) {
			stamp, key, err = d.rebirth(opts, err)
		}
		if err != nil {
			return err
		}
		d.stamp, d.key = stamp, key
		if err := stamp.check(d.path, opts); err != nil {
			return err
		}
		return d.checkLevel(opts.CheckLevel)
	}
	d.key = d.draw()
	d.stamp = Stamp{Cluster: opts.Cluster, Node: opts.Node, SafetyOff: opts.SafetyOff}
	return writeStamp(d.fs, d.path, d.stamp, d.key)
}

// Empty reports that the directory does not exist or holds nothing of a node yet (no stamp, no log, no state). A nil file
// system is the operating system's. ErrUnfinished: a backup was being restored into it.
func Empty(files fsys.FS, dir string) (bool, error) {
	if files == nil {
		files = fsys.Default
	}
	names, err := files.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	if _, err := restoring(files, dir); err != nil {
		return false, err
	}
	for _, name := range names {
		_, generation := parseGenerationName(name)
		if generation || slices.Contains([]string{stampName, badStampName, wal.DirName, kv.DirName}, name) {
			return false, nil
		}
	}
	return err == nil, err
}

// Stamp is the directory's stamp.
func (d *Dir) Stamp() Stamp {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stamp
}

// SetCluster writes the cluster id and history into the stamp, atomically and synced. An id once set is never changed
// (ErrForeign), and history never goes back.
func (d *Dir) SetCluster(cluster [16]byte, history uint16) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	stamp := d.stamp
	if stamp.Cluster != [16]byte{} && stamp.Cluster != cluster {
		return fmt.Errorf("%w: %s belongs to cluster %x and can't join %x; use an empty directory for another cluster",
			storage.ErrForeign, d.path, stamp.Cluster, cluster)
	}
	if history < stamp.History {
		return fmt.Errorf("%w: %s has history %d, the cluster says %d; it was restored from something older: join with an empty directory",
			storage.ErrForeign, d.path, stamp.History, history)
	}
	stamp.Cluster, stamp.History = cluster, history
	return d.restamp(stamp)
}

// setHasLog notes that the directory's log was begun.
func (d *Dir) setHasLog() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	stamp := d.stamp
	stamp.HasLog = true
	return d.restamp(stamp)
}

// restamp replaces the stamp. d.mu is held.
func (d *Dir) restamp(stamp Stamp) error {
	if stamp == d.stamp {
		return nil
	}
	if err := writeStamp(d.fs, d.path, stamp, d.key); err != nil {
		return err
	}
	d.stamp = stamp
	return nil
}

// Path is the path of a file or directory of the given name in the data directory, for a caller that keeps more there.
func (d *Dir) Path(name string) string { return d.fs.PathJoin(d.path, name) }

// Close releases the lock. Close Log and State first.
func (d *Dir) Close() error { return d.lock.Close() }

// OpenLog opens or creates the log of the current generation, as [wal.Open] does. Open a directory's log only once.
func (d *Dir) OpenLog(opts wal.LogOptions) (*wal.Log, error) {
	opts.NoSync = opts.NoSync || d.Stamp().SafetyOff
	return wal.Open(d.logIn(d.base()), opts)
}

// logIn describes the log of the generation in the directory parent.
func (d *Dir) logIn(parent string) wal.Location {
	return wal.Location{
		FS: d.fs, Parent: parent, Key: d.key, Random: d.draw, Exists: d.Stamp().HasLog, Created: d.setHasLog,
		Owner: func() wal.Identity {
			s := d.Stamp()
			return wal.Identity{Cluster: s.Cluster, Node: s.Node, History: s.History}
		},
	}
}

// OpenState opens or creates the state of the current generation. Errors: ErrCorrupt, ErrVersion.
func (d *Dir) OpenState(opts kv.StateOptions) (*kv.State, error) {
	opts.Random = d.draw
	return kv.Open(d.fs, d.base(), opts)
}

// FS is the file system that holds the directory.
func (d *Dir) FS() fsys.FS { return d.fs }

// random64 is a number that nobody can foresee.
func random64() uint64 {
	var b [8]byte
	rand.Read(b[:])
	return binary.LittleEndian.Uint64(b[:])
}
