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
	lockName     = "LOCK"
	identityName = fsys.IdentityFile
)

// Options specifies the directory to open, and the identity of the node that opens it.
type Options struct {
	// Dir is the path of the data directory. Open creates it if necessary.
	Dir string
	// FS is the file system. The default is the operating system's.
	FS fsys.FS
	// Node is the node's Raft ID. Open refuses another node's directory.
	Node uint64
	// Cluster is the cluster ID that the caller expects, or zero to accept any.
	Cluster [16]byte
	// CheckLevel returns an error if this binary cannot run the cluster's feature level, which is the version
	// of its replicated behaviour. version names the binary that raised the level. Open calls CheckLevel before
	// it touches the log or the state. If it is nil, every level is accepted.
	CheckLevel func(level uint32, version string) error
	// SafetyOff selects a directory whose log is never synced. The setting is stored when the directory is
	// created, and Open refuses a different one later.
	SafetyOff bool
	// Recover makes Open rebuild a missing or corrupt identity file from the log's segment headers. The
	// directory is then marked with storage.LostPromise: the node may have forgotten its vote and acknowledged
	// entries, and must recover from its peers.
	Recover bool
	// Random generates the key that salts the log's checksums, and the nonces of log segments. The default is
	// crypto/rand; simulators set it.
	Random func() uint64
}

// Dir is an open data directory, locked against other processes. It is safe for concurrent use.
//
// The directory holds the Raft log and the state, which is the broker's data after applying the log. Together
// they are a generation, and are only ever replaced together. The identity file names the directory's owner and
// its current generation.
type Dir struct {
	fs     fsys.FS
	path   string
	lock   io.Closer
	random func() uint64 // Options.Random

	marking sync.Mutex // serializes MarkLoss

	mu    sync.Mutex
	id    Identity // guarded by mu
	key   uint64   // salts the log's checksums; never changes
	level uint32   // contents of the LEVEL file if levelRead is true; guarded by mu

	levelRead bool
}

// Open locks the directory and checks its identity file against opts. It creates both if they do not exist.
//
// It returns ErrCorrupt if the identity file is unreadable, or is missing although there is a log or a state.
// The other errors are ErrLocked, ErrForeign, ErrVersion, ErrSafety, ErrUnfinished and ErrDisk.
func Open(opts Options) (*Dir, error) {
	d := &Dir{fs: opts.FS, path: opts.Dir, random: opts.Random}
	if d.random == nil {
		d.random = random64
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

// lockError returns ErrLocked if another process holds the lock. Otherwise it explains the real cause, such as
// a read-only directory.
func lockError(path string, err error) error {
	errno, isErrno := errors.AsType[syscall.Errno](err)
	_, opening := errors.AsType[*fs.PathError](err)
	switch held := errno == syscall.EAGAIN || (errno == syscall.EACCES && !opening); { // fcntl may return either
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

// load reads and checks the identity file, or writes the first one into an empty directory.
func (d *Dir) load(opts Options) error {
	empty, err := Empty(d.fs, d.path)
	if err != nil {
		return fmt.Errorf("reading the data directory %s: %w", d.path, err)
	}
	if !empty {
		// A killed process may have replaced the identity file without syncing the directory. Sync it now, so
		// that a power loss cannot bring back the old file after this start has acted on the new one.
		if err := fsys.SyncDir(d.fs, d.path); err != nil {
			return fmt.Errorf("%w: syncing %s: %w", storage.ErrDisk, d.path, err)
		}
		if marked, err := restoring(d.fs, d.path); err != nil {
			return err
		} else if marked { // a restore finished, but crashed before it removed its marker
			if err := d.endRestore(); err != nil {
				return err
			}
		}
		id, key, err := readIdentityFile(d.fs, d.Path(identityName))
		if opts.Recover && errors.Is(err, storage.ErrCorrupt) {
			id, key, err = d.rebuildIdentity(opts, err)
		}
		if err != nil {
			return err
		}
		d.id, d.key = id, key
		if err := id.Check(d.path, opts); err != nil {
			return err
		}
		return d.checkLevel(opts.CheckLevel)
	}
	d.key = d.random()
	d.id = Identity{Cluster: opts.Cluster, Node: opts.Node, SafetyOff: opts.SafetyOff}
	return writeIdentityFile(d.fs, d.path, d.id, d.key)
}

// Empty reports whether dir is missing, or has no identity file, log or state yet. It returns ErrUnfinished if
// a restore into dir was interrupted. If files is nil, it uses the operating system's file system.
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
		if generation || slices.Contains([]string{identityName, corruptIdentityName, wal.DirName, kv.DirName}, name) {
			return false, nil
		}
	}
	return err == nil, err
}

// Identity returns the contents of the identity file.
func (d *Dir) Identity() Identity {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.id
}

// SetCluster stores the cluster ID and the timeline (the cluster's number of restores) in the identity file,
// atomically and durably. It returns ErrForeign if that would change an ID that is already set, or lower the
// timeline.
func (d *Dir) SetCluster(cluster [16]byte, timeline uint16) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	id := d.id
	if id.Cluster != [16]byte{} && id.Cluster != cluster {
		return fmt.Errorf("%w: %s belongs to cluster %x and can't join %x; use an empty directory for another cluster",
			storage.ErrForeign, d.path, id.Cluster, cluster)
	}
	if timeline < id.Timeline {
		return fmt.Errorf("%w: %s is on timeline %d, but the cluster is on timeline %d; "+
			"the cluster was restored from older data: join with an empty directory",
			storage.ErrForeign, d.path, id.Timeline, timeline)
	}
	id.Cluster, id.Timeline = cluster, timeline
	return d.setIdentity(id)
}

// setHasLog records that the log was created, so that a missing log counts as corruption from now on.
func (d *Dir) setHasLog() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	id := d.id
	id.HasLog = true
	return d.setIdentity(id)
}

// setIdentity replaces the identity file if id differs from it. The caller must hold d.mu.
func (d *Dir) setIdentity(id Identity) error {
	if id == d.id {
		return nil
	}
	if err := d.checkOwner(); err != nil {
		return err
	}
	if err := writeIdentityFile(d.fs, d.path, id, d.key); err != nil {
		return err
	}
	d.id = id
	return nil
}

// Path returns the path of name inside the data directory.
func (d *Dir) Path(name string) string { return d.fs.PathJoin(d.path, name) }

// Close releases the lock. Close the log and the state first.
func (d *Dir) Close() error { return d.lock.Close() }

// OpenLog opens or creates the log of the current generation, as [wal.Open] does. The log must not be open
// twice at the same time.
func (d *Dir) OpenLog(opts wal.LogOptions) (*wal.Log, error) {
	opts.NoSync = opts.NoSync || d.Identity().SafetyOff
	return wal.Open(d.logLocation(d.currentDir()), opts)
}

// logLocation returns the location of the log of the generation in the directory parent.
func (d *Dir) logLocation(parent string) wal.Location {
	return wal.Location{
		FS: d.fs, Parent: parent, Key: d.key, Random: d.random, Exists: d.Identity().HasLog, Created: d.setHasLog,
		Owner: func() wal.Identity {
			s := d.Identity()
			return wal.Identity{Cluster: s.Cluster, Node: s.Node, Timeline: s.Timeline}
		},
	}
}

// OpenState opens or creates the state of the current generation, as [kv.Open] does.
func (d *Dir) OpenState(opts kv.StateOptions) (*kv.State, error) {
	opts.Random = d.random
	return kv.Open(d.fs, d.currentDir(), opts)
}

// FS returns the file system that holds the directory.
func (d *Dir) FS() fsys.FS { return d.fs }

// random64 returns a cryptographically random number.
func random64() uint64 {
	var b [8]byte
	rand.Read(b[:])
	return binary.LittleEndian.Uint64(b[:])
}
