package sim

import (
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/oncemq/oncemq/internal/cluster/replica"
	storedstate "github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

// realDisk holds the real log and state on in-memory file systems. It is slower than the fakes, but exercises
// the product's own recovery from torn and lost blocks.
//
// Pebble's files have a file system of their own, because Pebble writes in the background at unpredictable times. A
// crash keeps exactly the synced part of them, which depends only on the calls that were made.
type realDisk struct {
	logFiles   *testdisk.CrashDisk
	stateFiles fsys.FS
	segment    int64                // the size of a log segment in bytes
	space      *diskSpace           // nil if the disk is unlimited
	open       []func() error       // functions that close the open handles, in order
	dir        *datadir.Dir         // the directory of the running process
	log        *wal.Log             // the log of the running process
	state      *realState           // the state of the running process
	generation string               // the path of the directory that held the log and the state at the last start
	fetchedOf  int                  // the node whose checkpoint was fetched last
	installed  *datadir.Manifest    // the checkpoint that the last start has installed, or nil
	left       testdisk.CrashReport // the damage that the last power loss did
	losesAll   bool                 // a power loss drops all unsynced data
	lostSynced bool                 // a power loss has followed syncs that lied
	corruption error                // corruption that Pebble found in the background
}

// realDataDir is the path of a real disk's data directory.
const realDataDir = "/data"

const (
	// DiskOptions.FlushBytes is clamped to this range. The upper limit keeps Pebble from flushing on its own.
	// The lower limit keeps the number of tables small, because each flush creates one.
	realFlushBytes, realFlushLeast = 128 << 10, 2 << 10
	// realTables is the number of flushes between compactions.
	realTables = 8
)

func newRealDisk(segment int64) *realDisk {
	return &realDisk{logFiles: testdisk.NewCrashDisk(), stateFiles: testdisk.NewMemFS(), segment: segment}
}

// openReal installs a fetched checkpoint if there is one, and opens the real log and state.
func (d *Disk) openReal() (_ replica.Log, _ replica.State, err error) {
	r := d.real
	r.close()
	r.installed = nil
	r.logFiles.Unplug(d.powerGone)
	files := &splitFS{FS: testdisk.FaultFS(r.logFiles, d.decide), disk: r.logFiles, pebble: r.stateFiles}
	if err := r.openDir(files, d.rng.Uint64); err != nil {
		return nil, nil, err
	}
	logOptions := r.logOptions()
	stateOptions := r.stateOptions()
	if r.space != nil {
		r.space.open(r)
		defer r.space.started()
	}
	if r.installed, err = r.dir.Install(logOptions); err != nil {
		return nil, nil, err
	}
	if r.space != nil {
		r.space.limit(&logOptions, &stateOptions)
	}
	if err := r.openLog(logOptions); err != nil {
		return nil, nil, err
	}
	r.generation = path.Dir(r.log.Path())
	stateOptions.Log = r.log
	state, err := r.dir.OpenState(stateOptions)
	if err != nil {
		return nil, nil, err
	}
	r.state = &realState{State: state, d: d}
	r.open = append([]func() error{r.state.Close}, r.open...)
	return r.log, r.state, nil
}

func (r *realDisk) openDir(files fsys.FS, random func() uint64) (err error) {
	if r.dir, err = datadir.Open(datadir.Options{Dir: realDataDir, FS: files, Node: 1, Random: random}); err != nil {
		return err
	}
	r.open = append(r.open, r.dir.Close)
	return nil
}

// logOptions has small segments, so that the log often starts a new one.
func (r *realDisk) logOptions() wal.LogOptions {
	return wal.LogOptions{SegmentBytes: r.segment, TailBytes: 16 << 10, SpareSegments: 2}
}

func (r *realDisk) stateOptions() kv.StateOptions {
	layout := storedstate.Layout()
	layout.MinBulkBytes = 1 // the bodies of a simulation are small
	return kv.StateOptions{
		SpillInApply: true, CacheBytes: 256 << 10, MemTableBytes: 1 << 20, Fatal: func(err error) { r.corruption = err },
		Layout: layout,
	}
}

func (r *realDisk) openLog(options wal.LogOptions) error {
	log, err := r.dir.OpenLog(options)
	if err != nil {
		return err
	}
	r.log = log
	r.open = append([]func() error{log.Close}, r.open...)
	return nil
}

// close closes all handles. It ignores errors, because the simulated process is dead.
func (r *realDisk) close() {
	for _, c := range r.open {
		_ = c()
	}
	r.open = nil
}

// crash replaces both file systems with what a power loss leaves of them.
func (r *realDisk) crash(d *Disk) {
	r.lostSynced = r.lostSynced || d.lied
	past := *r
	rng := d.rng
	if r.losesAll {
		rng = nil
	}
	r.logFiles, r.left = r.logFiles.Crash(rng)
	r.stateFiles = testdisk.CrashFS(r.stateFiles, 0, 0)
	past.close()
	r.open = nil
}

// mayLackBodies reports whether the disk has lost data that it reported as synced. The log can still be intact,
// if the loss is in segments that only the state refers to. The node then finds the loss when it reads a body.
func (d *Disk) mayLackBodies() bool { return d.real != nil && d.real.lostSynced }

// image returns the part of the log that would survive any power loss.
func (r *realDisk) image() (image logImage, err error) {
	offline := realDisk{segment: r.segment}
	defer offline.close()
	files, _ := r.logFiles.Crash(nil)
	if err := offline.openDir(files, func() uint64 { return 0 }); err != nil {
		return image, err
	}
	if err := offline.openLog(offline.logOptions()); err != nil {
		return image, err
	}
	log := offline.log
	image.base, image.state = log.FirstIndex()-1, log.HardState()
	if log.LastIndex() > image.base {
		image.entries, err = log.Entries(nil, image.base+1, log.LastIndex()+1, 0)
	}
	return image, err
}

// flip flips a bit in the log, in the identity file or in a table of the state, and describes the place.
func (r *realDisk) flip(d *Disk) (where string, err error) {
	if d.rng.IntN(4) > 0 {
		name, at := r.logFiles.Flip(d.rng, func(name string) bool {
			return strings.HasSuffix(name, ".seg") || strings.HasSuffix(name, "/STAMP") && d.rng.IntN(8) == 0
		})
		return fmt.Sprintf("byte %d of %s", at, name), nil
	}
	stateDir := path.Join(r.generation, kv.DirName)
	names, err := r.stateFiles.List(stateDir)
	if err != nil {
		return "", err
	}
	var tables []string
	for _, name := range names {
		if strings.HasSuffix(name, ".sst") {
			tables = append(tables, path.Join(stateDir, name))
		}
	}
	if len(tables) == 0 {
		return "no table", nil
	}
	slices.Sort(tables)
	name := tables[d.rng.IntN(len(tables))]
	at, err := testdisk.FlipBit(r.stateFiles, name, d.rng)
	return fmt.Sprintf("byte %d of %s", at, name), err
}

// decide returns the fault for a write to the log, or for a sync if bytes is 0.
func (d *Disk) decide(_ string, bytes int) testdisk.Fault {
	switch {
	case bytes == 0 && d.lying:
		d.lied = true
		return testdisk.Fault{Lie: true}
	case bytes == 0 && d.tearing:
		d.tearing = false
		return testdisk.Fault{Err: syscall.EIO}
	}
	if bytes == 0 {
		return testdisk.Fault{}
	}
	err := d.writeError()
	if err == nil {
		return testdisk.Fault{}
	}
	if errors.Is(err, syscall.ENOSPC) {
		return testdisk.Fault{Err: err, Bytes: d.rng.IntN(min(bytes, 32))} // less than a batch
	}
	if d.rng.IntN(3) > 0 {
		d.tearing = true // the write succeeds, and its sync fails
		return testdisk.Fault{}
	}
	// A batch is padded, so a partial write often contains all of its data.
	return testdisk.Fault{Err: err, Bytes: d.rng.IntN(2) * d.rng.IntN(bytes)}
}

// realState wraps the real state. It flushes as often as the fake does, and compacts periodically.
type realState struct {
	*kv.State
	d       *Disk
	bytes   int
	flushes int
	closed  bool
}

// Close implements replica.State. It may be called twice, because the end of the process also closes all
// handles.
func (s *realState) Close() error {
	if s.closed {
		return nil
	}
	s.closed = true
	return s.State.Close()
}

// Apply implements replica.State.
func (s *realState) Apply(b *kv.Batch, applied uint64) error {
	if b != nil {
		s.bytes += b.Len()
	}
	err := s.State.Apply(b, applied)
	if err == nil {
		err = s.d.real.corruption
	}
	if err != nil || s.bytes < min(max(s.d.opts.FlushBytes, realFlushLeast), realFlushBytes) {
		return err
	}
	if err := s.Flush(); !errors.Is(err, storage.ErrFull) {
		return err
	}
	return nil
}

// Flush implements replica.State.
func (s *realState) Flush() error {
	if s.d.failing || s.d.full {
		return diskError(statePath, s.d.writeError())
	}
	s.bytes = 0
	if err := s.State.Flush(); err != nil {
		return err
	}
	if s.flushes++; s.flushes%realTables == 0 {
		return s.Compact()
	}
	return nil
}

// Clean implements replica.State.
func (s *realState) Clean(tight bool) error {
	if s.d.failing || s.d.full {
		return nil // Clean would flush, and Pebble's file system cannot inject the fault
	}
	return s.State.Clean(tight)
}

// each calls fn with the name and contents of every file, for the hash of the run. It skips the contents of
// Pebble's manifests, which contain the real time, and Pebble's own empty logs, which it deletes in the background.
func (r *realDisk) each(fn func(b []byte)) {
	piece := make([]byte, 16<<10)
	logDir, stateDir := path.Join(r.generation, wal.DirName), path.Join(r.generation, kv.DirName)
	for _, at := range []struct {
		files fsys.FS
		dir   string
	}{{r.logFiles, realDataDir}, {r.logFiles, logDir}, {r.logFiles, stateDir}, {r.stateFiles, stateDir}} {
		names, err := at.files.List(at.dir)
		if err != nil {
			continue
		}
		slices.Sort(names)
		for _, name := range names {
			if at.files == r.stateFiles && strings.HasSuffix(name, ".log") {
				continue
			}
			fn([]byte(name))
			if strings.HasPrefix(name, "MANIFEST") {
				continue
			}
			f, err := at.files.Open(at.files.PathJoin(at.dir, name))
			if err != nil {
				continue
			}
			for n := len(piece); n == len(piece); {
				n, _ = io.ReadFull(f, piece) // a read error changes the hash too
				fn(piece[:n])
			}
			_ = f.Close()
		}
	}
}
