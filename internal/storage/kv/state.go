package kv

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// StateOptions tunes a State. The zero value is usable.
type StateOptions struct {
	// Group is the Raft group whose applied index is stored.
	Group uint16
	// CacheBytes is the size of the block cache. The default is 8 MiB. The read-ahead cache takes up to a
	// quarter of that in addition.
	CacheBytes int64
	// MemTableBytes is the size at which a memtable is flushed. The default is 64 MiB. The first memtables are
	// smaller (256 KiB, doubling each time), so that an idle node needs little memory.
	MemTableBytes uint64
	// TableBytes is the approximate size of a table. The default is 8 MiB. The levels and memtables are sized
	// in proportion, and so is the space that a compaction needs.
	TableBytes int64
	// SpillInApply makes Apply write a full buffer to Pebble itself instead of in a goroutine, and turns
	// automatic compactions off. That is slower, but the data that survives a crash then depends only on the
	// calls made. It is for simulators, which also set a MemTableBytes that is never reached.
	SpillInApply bool
	// BufferInBackground lets Apply return before a large batch is in the write buffer, so that another core can put it
	// there. Readers see no difference. The data passed to [Batch.From] must then never change.
	BufferInBackground bool
	// Cache is a block cache that several states share. If it is nil, the state has its own.
	Cache *pebble.Cache

	// Layout describes the keys.
	Layout Layout
	// Log lets the state store references to values in the log, instead of the values; see [Batch.From]. A state can
	// follow its references without it.
	Log Log
	// Random returns numbers that no client can predict. References need it.
	Random func() uint64

	// Logf receives Pebble's log lines. If it is nil, they are dropped.
	Logf func(format string, args ...any)
	// Wait is called, from any goroutine, with the error of a write that failed on a full disk. It should block
	// for a while, and return true to retry the write. It returns false if the process is about to exit. The
	// write then blocks forever, and Close leaves everything open. If Wait is nil, such a write fails like any
	// other.
	Wait func(err error) (again bool)
	// Space limits compactions and the moving of values to what fits on the disk. If it is nil, a compaction waits for
	// space like any other write.
	Space Space
	// Fatal is called from one of Pebble's goroutines if a flush or compaction fails or a table is corrupt. It
	// must exit the process. The error wraps ErrDisk or ErrCorrupt. If Fatal is nil, the state panics instead.
	Fatal func(error)
}

// State is the replicated state on disk: keys and values in Pebble, with a write buffer in front. One goroutine
// calls Apply, and any goroutine may call the other methods.
//
// A key starts with its group's ID in two big-endian bytes, and 0xFFFF is reserved for this package's own keys.
// Package state defines the rest of the key.
type State struct {
	db      *pebble.DB
	path    string
	fs      fsys.FS
	group   uint16
	applied atomic.Uint64 // the applied index, including buffered changes

	mu      sync.RWMutex
	buffer  *buffer // receives new changes; guarded by mu
	written uint64  // the applied index of the latest spill; guarded by mu
	// spilling is the buffer that a goroutine is writing to Pebble, or nil. It no longer changes. mu guards the
	// pointer.
	spilling *buffer
	spilled  sync.Cond // signalled on mu when spilling becomes nil
	spare    *buffer   // the second buffer while it is not spilling; guarded by mu
	err      error     // the error of a failed spill, which is final; guarded by mu
	closed   bool      // guarded by mu
	closing  atomic.Bool
	calls    sync.WaitGroup // the calls of unlessFull that are still running
	spiller  spiller
	// numbering is the stored one, or else that of the Layout. It does not change while the state is open.
	numbering numbering
	runs      runReader
	ahead     readAhead // caches keys that are not in runs
	inApply   bool      // StateOptions.SpillInApply
	spaceWait *waitFS   // nil if writes fail on a full disk
	abandoned bool      // a write gave up waiting for space, so the process is about to exit; guarded by mu

	inBackground bool  // StateOptions.BufferInBackground
	background   Batch // the batch that a goroutine is putting into the buffer; guarded by mu

	values  valueFiles
	linker  linker // guarded by mu
	cleaner cleaner
	// compactor frees the space of deleted keys. limited aborts compactions that do not fit on the disk, and
	// may be nil.
	compactor compactor
	limited   *compactionFS
	maxBuffer int // bytes to which the buffer grows while Pebble is busy with the previous one
	// the mover has changed the buffer, which needs a spill even at the same applied index; guarded by mu
	moved bool
}

// DirName is the directory of the state, inside the parent directory that Open is given.
const DirName = "state"

// Open opens or creates the state in the directory parent. It returns ErrCorrupt if the state is unreadable or
// a value file is missing, and ErrVersion if its format is too new.
func Open(fs fsys.FS, parent string, opts StateOptions) (*State, error) {
	s, err := open(fs, parent, opts)
	if err != nil {
		return nil, err
	}
	if err := s.findValueFiles(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// open is like Open, but does not check the value files.
func open(fs fsys.FS, parent string, opts StateOptions) (*State, error) {
	s := &State{path: fs.PathJoin(parent, DirName), fs: fs, group: opts.Group, inApply: opts.SpillInApply}
	s.inBackground = opts.BufferInBackground
	s.ahead.slots = int(cmp.Or(opts.CacheBytes, defaultCacheBytes) / 4 / pageBytes)
	if err := fs.MkdirAll(s.path, 0o700); err != nil {
		return nil, fmt.Errorf("creating the state directory %s: %w", s.path, err)
	}
	if err := fsys.SyncDir(fs, parent); err != nil {
		return nil, fmt.Errorf("%w: syncing %s: %w", storage.ErrDisk, parent, err)
	}
	if err := verifyCurrentManifest(fs, s.path); err != nil {
		return nil, s.openError(err)
	}
	files := fs
	if opts.Wait != nil {
		s.spaceWait = &waitFS{FS: fs, dir: s.path + string(filepath.Separator), wait: opts.Wait, changed: make(chan struct{})}
		files = s.spaceWait
	}
	if opts.Space != nil {
		s.limited = &compactionFS{FS: files, direct: fs, space: opts.Space}
		files = s.limited
	}
	if !opts.SpillInApply {
		files = coalescingFS{pacedRemoveFS{fatalSyncFS{files, s.path, opts.fatal(s.path)}, &s.closing}}
	}
	options := opts.pebble(files, s.path)
	if s.limited != nil {
		options.EventListener.CompactionEnd, options.L0StopWritesThreshold = s.limited.ended, neverStall
	}
	var db *pebble.DB
	err := catchFailedSync(func() (err error) {
		db, err = pebble.Open(s.path, options)
		return err
	})
	if err != nil {
		return nil, s.openError(err)
	}
	s.maxBuffer = int(min(maxBufferBytes, 2*opts.tableBytes()))
	if err := s.init(db, opts.Layout.Numbered, min(s.maxBuffer, int(options.MemTableSize))); err != nil {
		return nil, err
	}
	s.cleaner.state = s
	s.cleaner.files = files
	s.cleaner.mover.space = opts.Space
	s.compactor.open(db, opts.tableBytes())
	if err := s.linker.open(&s.values, &opts); err != nil {
		return nil, errors.Join(fmt.Errorf("listing %s: %w", s.path, err), s.Close())
	}
	if s.spaceWait != nil {
		s.spaceWait.start(s.giveUp)
	}
	return s, nil
}

// init sets s up with an open database, and closes that on an error. numbered is used if no numbering is stored
// yet. scatteredBytes is how far scattered changes may grow a write buffer.
func (s *State) init(db *pebble.DB, numbered numbering, scatteredBytes int) error {
	s.db, s.spiller = db, spiller{db: db, batch: db.NewBatch(pebble.WithMaxRetainedSizeBytes(4 * bufferBytes))}
	s.spilled.L = &s.mu
	applied, err := s.readApplied(&pebble.IterOptions{})
	if err != nil {
		return errors.Join(err, s.Close())
	}
	marker, err := readInternal(db, markerKey(s.group), decodeMarker)
	if err != nil {
		return errors.Join(s.readError(err), s.Close())
	}
	if s.numbering, err = readInternal(db, numberingKey(s.group), decodeNumbering); err != nil {
		return errors.Join(s.readError(err), s.Close())
	}
	s.runs.inUse.Store(s.numbering != nil)
	if s.numbering == nil {
		s.numbering = numbered
	}
	s.buffer, s.spare = newBuffer(s.numbering, scatteredBytes), newBuffer(s.numbering, scatteredBytes)
	s.values.fs, s.values.dir = s.fs, s.path
	s.values.marker.Store(marker)
	s.applied.Store(applied)
	s.written = applied
	return nil
}

// openError classifies a failure to open Pebble. It is corruption unless the format is too new, or a system
// call failed for another reason than a missing file.
func (s *State) openError(err error) error {
	var errno syscall.Errno
	switch {
	case strings.Contains(err.Error(), "unknown format major version"):
		return fmt.Errorf("%w: opening the state in %s: %w; run a newer version", storage.ErrVersion, s.path, err)
	case errors.As(err, &errno) && errno != syscall.ENOENT && !pebble.IsCorruptionError(err):
		return fmt.Errorf("opening the state in %s: %w", s.path, err)
	}
	return storage.WithLoss(storage.LostState,
		fmt.Errorf("%w: opening the state in %s: %w; the node must not serve from it", storage.ErrCorrupt, s.path, err))
}

// spillIfFull spills a full buffer. While the previous spill is running, it lets the buffer grow up to
// maxBuffer instead. The caller must hold s.mu.
func (s *State) spillIfFull() {
	if s.buffer.full() && (s.spilling == nil || s.abandoned || s.buffer.size() >= s.maxBuffer) {
		s.spill()
	}
}

// spill starts writing the buffer and its applied index to Pebble, and gives Apply the other buffer. It first
// waits for the previous spill. The caller must hold s.mu.
func (s *State) spill() {
	for s.spilling != nil && !s.abandoned {
		s.spilled.Wait()
	}
	if s.abandoned && s.err == nil {
		s.err = fmt.Errorf("%w: the state in %s; unflushed changes will be replayed from the log", storage.ErrFull, s.path)
	}
	unchanged := s.written == s.applied.Load() && !s.moved
	if unchanged || s.err != nil {
		return
	}
	s.moved = false
	if s.inApply {
		s.written = s.applied.Load()
		s.err = s.commit(s.buffer, s.written, s.runs.inUse.Load())
		s.buffer.reset()
		return
	}
	s.spilling = s.buffer
	s.buffer = s.spare
	s.spare = nil
	s.written = s.applied.Load()
	go s.runSpill(s.spilling, s.written, s.runs.inUse.Load())
}

// runSpill writes b to Pebble in the background, and then makes it available for reuse.
func (s *State) runSpill(b *buffer, applied uint64, runs bool) {
	err := s.commit(b, applied, runs)
	s.mu.Lock()
	defer s.mu.Unlock()
	b.reset()
	s.spilling, s.spare = nil, b
	s.err = err
	s.spilled.Broadcast()
}

// spillAll returns when all applied changes are in Pebble. The caller must hold s.mu.
func (s *State) spillAll() error {
	s.spill()
	for s.spilling != nil && !s.abandoned {
		s.spilled.Wait()
	}
	return s.err
}

// giveUp wakes all callers that wait for a spill, because nothing more will be written.
func (s *State) giveUp() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.abandoned = true
	s.spilled.Broadcast()
}

// commit writes a buffer and its applied index to Pebble in one batch. runs is true if runs were allowed at
// that index.
func (s *State) commit(b *buffer, applied uint64, runs bool) error {
	defer s.runs.forget(b)
	defer s.ahead.forget(b)
	err := s.spiller.write(b, runs)
	if errors.Is(err, errReadingRun) && !fsys.IsOutOfFiles(err) {
		return s.readError(err)
	}
	var key [appliedKeyBytes]byte
	var value [8]byte
	binary.BigEndian.PutUint64(value[:], applied)
	if err == nil {
		err = s.linker.syncNames()
	}
	if err == nil {
		err = s.spiller.batch.Set(appendAppliedKey(key[:0], s.group), value[:], nil)
	}
	if err == nil {
		s.limited.awaitCompactions(s.db, &s.closing)
		err = s.compactor.spans.commit(s.spiller.batch)
	}
	if err != nil {
		return fmt.Errorf("%w: applying entry %d to the state in %s: %w; the node has to stop", storage.ErrDisk, applied,
			s.path, err)
	}
	s.spiller.batch.Reset()
	return nil
}

// Report describes the tables on disk for a human reader. It is empty after Close, and while a write waits for space.
func (s *State) Report() string {
	var report string
	err := s.unlessFull(func() error {
		report = s.db.Metrics().String()
		return nil
	})
	if err != nil {
		return ""
	}
	return report
}

// Path returns the directory of the state.
func (s *State) Path() string { return s.path }

// Group returns the Raft group whose applied index the state stores.
func (s *State) Group() uint16 { return s.group }

// AppliedIndex returns the index of the last Apply. Directly after Open, the log must be replayed from the
// entry after it.
func (s *State) AppliedIndex() uint64 { return s.applied.Load() }

// DurableIndex returns the applied index that is flushed and synced, and so survives a crash. It is 0 before
// the first flush [6.2].
func (s *State) DurableIndex() (uint64, error) {
	return s.readApplied(&pebble.IterOptions{OnlyReadGuaranteedDurable: true})
}

// readApplied reads the applied index from Pebble.
func (s *State) readApplied(opts *pebble.IterOptions) (uint64, error) {
	opts.LowerBound = appendAppliedKey(nil, s.group)
	opts.UpperBound = append(bytes.Clone(opts.LowerBound), 0)
	it, err := s.db.NewIter(opts)
	if err != nil {
		return 0, s.readError(err)
	}
	applied := uint64(0)
	if it.First() {
		if v := it.Value(); len(v) == 8 {
			applied = binary.BigEndian.Uint64(v)
		} else {
			err = storage.WithLoss(storage.LostState, fmt.Errorf("%w: the applied index in %s has %d bytes", storage.ErrCorrupt,
				s.path, len(v)))
		}
	}
	if e := errors.Join(it.Error(), it.Close()); e != nil {
		return 0, s.readError(e)
	}
	return applied, err
}

// readError reports a failed read as corruption of the state.
func (s *State) readError(err error) error {
	return storage.WithLoss(storage.LostState,
		fmt.Errorf("%w: reading the state in %s: %w; the node must not serve from it", storage.ErrCorrupt, s.path, err))
}

// Flush writes the buffer and the memtable to disk. When it returns nil, DurableIndex has reached the
// AppliedIndex from the time of the call.
//
// It returns ErrFull if a write is waiting for disk space. A flush that has started then completes by itself
// once there is space.
func (s *State) Flush() error {
	return s.unlessFull(func() error { return s.flushUnless(nil) })
}

// flushUnless flushes the state, and waits for disk space if necessary. It gives up with the first error from failed.
func (s *State) flushUnless(failed <-chan error) error {
	s.mu.Lock()
	err := s.spillAll()
	s.mu.Unlock()
	if err != nil {
		return err
	}
	done, err := s.db.AsyncFlush()
	if err != nil {
		return fmt.Errorf("%w: flushing the state in %s: %w; the node has to stop", storage.ErrDisk, s.path, err)
	}
	select {
	case <-done:
		return nil
	case err := <-failed:
		return err
	}
}

// Compact compacts all tables. It is for states without automatic compactions; see StateOptions.SpillInApply.
func (s *State) Compact() error {
	if err := s.db.Compact(context.Background(), []byte{}, []byte(afterAllKeys), false); err != nil {
		return fmt.Errorf("%w: compacting the state in %s: %w; the node has to stop", storage.ErrDisk, s.path, err)
	}
	return nil
}

// Close closes the state without flushing it, because unflushed changes are replayed from the log. Call Flush
// first for a faster restart.
//
// Pebble cannot be closed while a write waits for disk space. Close then returns nil and leaves everything
// open, so the process must exit instead of opening the state again.
func (s *State) Close() error {
	s.closing.Store(true)
	closed := make(chan error, 1)
	go func() {
		s.compactor.close()
		s.mu.Lock()
		s.closed = true
		s.mu.Unlock()
		s.calls.Wait()
		s.mu.Lock()
		for s.spilling != nil {
			s.spilled.Wait()
		}
		s.mu.Unlock()
		s.values.close()
		closed <- errors.Join(s.spiller.batch.Close(), s.db.Close())
	}()
	if _, err := s.spaceWait.await(closed); err != nil {
		return fmt.Errorf("closing the state in %s: %w", s.path, err)
	}
	return nil
}

// This package's own keys consist of 0xFFFF, a letter and the group; see docs/format/pebble.md.
const appliedKeyBytes = 5

// afterAllKeys is greater than every key.
const afterAllKeys = "\xff\xff\xff"

func appendAppliedKey(dst []byte, group uint16) []byte {
	return append(dst, 0xFF, 0xFF, 'a', byte(group>>8), byte(group))
}
