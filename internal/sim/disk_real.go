package sim

import (
	"errors"
	"fmt"
	"io"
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
	"github.com/oncemq/oncemq/internal/testkit/testdisk"
)

// realDisk holds the real log and state on in-memory file systems. It is slower than the fakes, but exercises
// the product's own recovery from torn and lost blocks.
//
// The log and the state have separate file systems, because Pebble writes in the background at unpredictable
// times. A crash keeps exactly the synced part of Pebble's files, which depends only on the calls that were
// made.
type realDisk struct {
	logFiles   *testdisk.CrashDisk
	stateFiles fsys.FS
	segment    int64                // the size of a log segment in bytes
	open       []func() error       // functions that close the open handles, in order
	log        *wal.Log             // the log of the running process
	state      *realState           // the state of the running process
	left       testdisk.CrashReport // the damage that the last power loss did
	losesAll   bool                 // a power loss drops all unsynced data
	lostSynced bool                 // a power loss has followed syncs that lied
	corruption error                // corruption that Pebble found in the background
}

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

// openReal opens the real log and state.
func (d *Disk) openReal() (replica.Log, replica.State, error) {
	r := d.real
	r.close()
	r.logFiles.Unplug(d.powerGone)
	log, err := r.openLog(testdisk.FaultFS(r.logFiles, d.decide), d.rng.Uint64)
	if err != nil {
		return nil, nil, err
	}
	if err := fsys.MakeDirs(r.logFiles, realStateDir); err != nil {
		return nil, nil, err
	}
	files, layout := &linkedFS{FS: r.stateFiles, log: r.logFiles}, storedstate.Layout()
	layout.MinBulkBytes = 1 // the bodies of a simulation are small
	stateDir, err := datadir.Open(datadir.Options{Dir: "/data", FS: files, Node: 1, Random: d.rng.Uint64})
	if err != nil {
		return nil, nil, err
	}
	r.open = append(r.open, stateDir.Close)
	state, err := stateDir.OpenState(kv.StateOptions{
		SpillInApply: true, CacheBytes: 256 << 10, MemTableBytes: 1 << 20, Fatal: func(err error) { r.corruption = err },
		Layout: layout, Log: log,
	})
	if err != nil {
		return nil, nil, err
	}
	flushing := &realState{State: state, d: d}
	r.open = append([]func() error{flushing.Close}, r.open...)
	r.log, r.state = log, flushing
	return log, flushing, nil
}

// checkpoint flushes the open state, and returns a copy of it with its applied index.
func (r *realDisk) checkpoint() (values map[string][]byte, applied uint64, err error) {
	if err := r.state.Flush(); err != nil {
		return nil, 0, err
	}
	values = map[string][]byte{}
	err = r.state.IterateRange(nil, nil, func(key, value []byte) bool {
		values[string(key)] = append([]byte{}, value...)
		return true
	})
	return values, r.state.AppliedIndex(), err
}

// openLog opens the log, with small segments so that it often starts a new one.
func (r *realDisk) openLog(files fsys.FS, random func() uint64) (*wal.Log, error) {
	dir, err := datadir.Open(datadir.Options{Dir: "/data", FS: files, Node: 1, Random: random})
	if err != nil {
		return nil, err
	}
	r.open = append(r.open, dir.Close)
	log, err := dir.OpenLog(wal.LogOptions{SegmentBytes: r.segment, TailBytes: 16 << 10, SpareSegments: 2})
	if err != nil {
		return nil, err
	}
	r.open = append([]func() error{log.Close}, r.open...)
	return log, nil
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
	log, err := offline.openLog(files, func() uint64 { return 0 })
	if err != nil {
		return image, err
	}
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
	names, err := r.stateFiles.List("/data/state")
	if err != nil {
		return "", err
	}
	var tables []string
	for _, name := range names {
		if strings.HasSuffix(name, ".sst") {
			tables = append(tables, "/data/state/"+name)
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
	for _, at := range []struct {
		files fsys.FS
		dir   string
	}{{r.logFiles, "/data"}, {r.logFiles, realLogDir}, {r.logFiles, realStateDir}, {r.stateFiles, realStateDir}} {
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
