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
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// StateOptions tunes a State. The zero value is usable.
type StateOptions struct {
	// Group is the raft group whose applied index is kept.
	Group uint16
	// CacheBytes is the size of the block cache, 8 MiB where 0. What is read ahead takes up to about a quarter of that again.
	CacheBytes int64
	// MemTableBytes is the size at which a memtable is flushed, 64 MiB where 0. The first ones are smaller (256 KiB,
	// doubling), so that an idle node needs little.
	MemTableBytes uint64
	// TableBytes is about the size of a table, 8 MiB if 0. The levels, the memtables and so the space that a compaction
	// needs are sized in proportion.
	TableBytes int64
	// SpillInApply has Apply write a full buffer to Pebble itself, instead of a goroutine: slower, but what a crash leaves then
	// hangs on the calls alone; and nothing is compacted but by Compact. For simulators, with a MemTableBytes that is never reached.
	SpillInApply bool
	// Cache is a block cache that several states share. If it is nil, the state has its own.
	Cache *pebble.Cache

	// Layout describes the keys.
	Layout Layout
	// Log lets the state store references to values in the log, instead of the values; see [Batch.From]. A state can
	// follow its references without it.
	Log Log
	// Random returns numbers that no client can predict. References need it.
	Random func() uint64

	// Logf takes Pebble's information and error lines; nil drops them.
	Logf func(format string, args ...any)
	// Wait is called, from any goroutine, by a write that finds no room on the disk, with the error; it returns true when
	// the write is to be tried again, and false where the process is about to end: the write then never returns, and Close leaves
	// everything open. Nil: such a write fails like any other.
	Wait func(err error) (again bool)
	// Space limits compactions and the moving of values to what fits on the disk. If it is nil, a compaction waits for
	// space like any other write.
	Space Space
	// Fatal is called, from a goroutine of Pebble's, when a flush or compaction failed or a table turned out damaged; it
	// has to end the process. The error wraps ErrDisk or ErrCorrupt. Nil panics.
	Fatal func(error)
}

// State is the replicated state on disk: keys and values in Pebble, without its write-ahead log, behind a buffer of the
// last changes. One goroutine calls Apply; everything else may be called by any goroutine.
//
// A key's first two bytes are its group's id, big-endian; 0xFFFF is this package's own. What follows is the business of
// package state.
type State struct {
	db       *pebble.DB
	path     string
	fs       fsys.FS
	group    uint16
	inMemory atomic.Uint64 // the applied index

	mu      sync.RWMutex
	buffer  *buffer // what is applied and not on its way to Pebble; guarded by mu
	written uint64  // the applied index that Pebble has, or is given by spilling; guarded by mu
	// spilling is the buffer that a goroutine writes to Pebble, nil while there is none; it isn't changed any more. Guarded by mu.
	spilling *buffer
	spilled  sync.Cond // on mu: spilling has become nil
	empty    *buffer   // for reuse; guarded by mu
	err      error     // of a spill that failed: the state is over; guarded by mu
	closed   bool      // guarded by mu
	closing  atomic.Bool
	spiller  spiller
	// numbering is the stored one, or else that of the Layout. It does not change while the state is open.
	numbering numbering
	runs      runReader
	ahead     readAhead // of single keys
	inApply   bool      // StateOptions.SpillInApply
	room      *waitFS   // nil: writes that find no room fail
	over      bool      // somebody has given up waiting for room: the process is about to end; guarded by mu

	values  valueFiles
	linker  linker // guarded by mu
	cleaner cleaner
	// compactor frees the space of deleted keys, and limited fails the compactions that do not fit; it may be nil.
	compactor compactor
	limited   *compactionFS
	maxBuffer int  // bytes to which the buffer grows while Pebble is busy with the previous one
	moved     bool // the buffer has changes that no applied index stands for; guarded by mu
}

// DirName is the directory of the state, inside the parent directory that Open is given.
const DirName = "state"

// Open opens or creates the state in the directory parent. Errors: ErrCorrupt, ErrVersion.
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

// open is Open for a state whose value files may be corrupt.
func open(fs fsys.FS, parent string, opts StateOptions) (*State, error) {
	s := &State{path: fs.PathJoin(parent, DirName), fs: fs, group: opts.Group, inApply: opts.SpillInApply}
	s.ahead.most = int(cmp.Or(opts.CacheBytes, defaultCacheBytes) / 4 / pageBytes)
	if err := fs.MkdirAll(s.path, 0o700); err != nil {
		return nil, fmt.Errorf("creating the state directory %s: %w", s.path, err)
	}
	if err := fsys.SyncDir(fs, parent); err != nil {
		return nil, fmt.Errorf("%w: syncing %s: %w", storage.ErrDisk, parent, err)
	}
	files := fs
	if opts.Wait != nil {
		s.room = &waitFS{FS: fs, dir: s.path + string(filepath.Separator), wait: opts.Wait, changed: make(chan struct{})}
		files = s.room
	}
	if opts.Space != nil && !mutant.On(mutant.NoHeadroom) {
		s.limited = &compactionFS{FS: files, direct: fs, space: opts.Space}
		files = s.limited
	}
	if !opts.SpillInApply {
		files = gatheringFS{restingFS{files, &s.closing}}
	}
	options := opts.pebble(files, s.path)
	if s.limited != nil {
		options.EventListener.CompactionEnd, options.L0StopWritesThreshold = s.limited.ended, neverStall
	}
	db, err := pebble.Open(s.path, options)
	if err != nil {
		return nil, s.openError(err)
	}
	if err := s.begin(db, opts.Layout.Numbered); err != nil {
		return nil, err
	}
	s.cleaner.state, s.cleaner.files, s.cleaner.mover.space = s, files, opts.Space
	s.compactor.open(db, opts.tableBytes())
	s.maxBuffer = int(min(maxBufferBytes, 2*opts.tableBytes()))
	if err := s.linker.open(&s.values, &opts); err != nil {
		return nil, errors.Join(fmt.Errorf("listing %s: %w", s.path, err), s.Close())
	}
	if s.room != nil {
		s.room.start(s.giveUp)
	}
	return s, nil
}

// begin takes an opened database; on an error it is closed. numbered is used if the state has no numbering yet.
func (s *State) begin(db *pebble.DB, numbered numbering) error {
	s.db, s.spiller = db, spiller{db: db, batch: db.NewBatch(pebble.WithMaxRetainedSizeBytes(4 * bufferBytes))}
	s.spilled.L = &s.mu
	applied, err := s.readApplied(&pebble.IterOptions{})
	if err != nil {
		return errors.Join(err, s.Close())
	}
	marker, err := readOwn(db, markerKey(s.group), decodeMarker)
	if err != nil {
		return errors.Join(s.readError(err), s.Close())
	}
	if s.numbering, err = readOwn(db, numberingKey(s.group), decodeNumbering); err != nil {
		return errors.Join(s.readError(err), s.Close())
	}
	if s.runs.inUse.Store(s.numbering != nil); s.numbering == nil {
		s.numbering = numbered
	}
	s.buffer, s.empty = newBuffer(s.numbering), newBuffer(s.numbering)
	s.values.fs, s.values.dir = s.fs, s.path
	s.values.marker.Store(marker)
	s.inMemory.Store(applied)
	s.written = applied
	return nil
}

// openError says what a failure to open means: damage, but where the system says that it is something else.
func (s *State) openError(err error) error {
	var errno syscall.Errno
	switch {
	case strings.Contains(err.Error(), "unknown format major version"):
		return fmt.Errorf("%w: opening the state in %s: %w; run a newer version", storage.ErrVersion, s.path, err)
	case errors.As(err, &errno) && errno != syscall.ENOENT && !pebble.IsCorruptionError(err):
		return fmt.Errorf("opening the state in %s: %w", s.path, err)
	}
	return storage.Damaged(storage.LostState,
		fmt.Errorf("%w: opening the state in %s: %w; the node must not serve from it", storage.ErrCorrupt, s.path, err))
}

// Apply takes the batch and the applied index as one, without a sync, and empties the batch for reuse. applied must be
// higher than before, or it panics (a batch may hold the changes of several entries). A nil batch moves the applied index
// alone. An error is ErrDisk or ErrCorrupt, perhaps of changes that were applied earlier.
func (s *State) Apply(b *Batch, applied uint64) error {
	if before := s.inMemory.Load(); applied <= before {
		panic(fmt.Sprintf("oncemq: entry %d applied after entry %d", applied, before))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return s.err
	}
	if b == nil {
		s.inMemory.Store(applied)
		return nil
	}
	if len(b.sources) > 0 && len(s.numbering) > 0 && !s.runs.inUse.Swap(true) {
		s.buffer.put(numberingKey(s.group), s.numbering.encode(), false)
	}
	s.linker.begin(s.inMemory.Load(), applied)
	b.each(func(op *operation, key, value []byte) {
		s.linker.note(op, key)
		if op.source > 0 {
			value = s.linker.store(s.buffer, s.group, key, value, &b.sources[op.source-1], op.offset)
		}
		switch op.kind {
		case opDelete:
			s.buffer.remove(key)
		case opDeleteRange:
			s.buffer.removeRange(key, value)
		default:
			s.buffer.put(key, value, op.kind == opInsert)
		}
	})
	b.Reset()
	s.inMemory.Store(applied)
	s.spillIfFull()
	return s.err
}

// spillIfFull spills a full buffer. While Pebble is busy, the buffer grows up to a limit instead. mu is held.
func (s *State) spillIfFull() {
	if s.buffer.full() && (s.spilling == nil || s.over || s.buffer.size() >= s.maxBuffer) {
		s.spill()
	}
}

// spill has the buffer written to Pebble, with the applied index that it belongs to, while Apply goes on with another; where
// the last one is still being written it waits for that. Called with mu held.
func (s *State) spill() {
	for s.spilling != nil && !s.over {
		s.spilled.Wait()
	}
	if s.over && s.err == nil {
		s.err = fmt.Errorf("%w: the state in %s; unflushed changes will be replayed from the log", storage.ErrFull, s.path)
	}
	if s.written == s.inMemory.Load() && !s.moved || s.err != nil {
		return
	}
	s.moved = false
	if s.inApply {
		s.written = s.inMemory.Load()
		s.err = s.commit(s.buffer, s.written, s.runs.inUse.Load())
		s.buffer.reset()
		return
	}
	s.spilling, s.buffer, s.empty = s.buffer, s.empty, nil
	s.written = s.inMemory.Load()
	go s.write(s.spilling, s.written, s.runs.inUse.Load())
}

// write is the goroutine of a spill.
func (s *State) write(b *buffer, applied uint64, runs bool) {
	err := s.commit(b, applied, runs)
	s.mu.Lock()
	defer s.mu.Unlock()
	b.reset()
	s.spilling, s.empty = nil, b
	s.err = err
	s.spilled.Broadcast()
}

// spillAll returns when everything that was applied is in Pebble. Called with mu held.
func (s *State) spillAll() error {
	s.spill()
	for s.spilling != nil && !s.over {
		s.spilled.Wait()
	}
	return s.err
}

// giveUp lets go whoever waits for a spill, since nothing more is written.
func (s *State) giveUp() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.over = true
	s.spilled.Broadcast()
}

// commit writes a buffer to Pebble, with its applied index. runs says whether the state could have runs at that index.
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
	if err == nil && mutant.On(mutant.IndexApart) {
		err = s.db.Set(appendAppliedKey(key[:0], s.group), value[:], pebble.NoSync)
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

// Report describes the tables on disk for a human reader; it is empty after Close.
func (s *State) Report() string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return ""
	}
	return s.db.Metrics().String()
}

// Path is the directory of the state.
func (s *State) Path() string { return s.path }

// Group is the Raft group whose applied index the state keeps.
func (s *State) Group() uint16 { return s.group }

// AppliedIndex is the index of the last Apply, from memory; after Open, the index the log is to be replayed from.
func (s *State) AppliedIndex() uint64 { return s.inMemory.Load() }

// DurableIndex is the applied index read back from what is flushed and synced [6.2]; 0 where nothing is.
func (s *State) DurableIndex() (uint64, error) {
	return s.readApplied(&pebble.IterOptions{OnlyReadGuaranteedDurable: true})
}

// readApplied reads the applied index.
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
			err = storage.Damaged(storage.LostState, fmt.Errorf("%w: the applied index in %s has %d bytes", storage.ErrCorrupt,
				s.path, len(v)))
		}
	}
	if e := errors.Join(it.Error(), it.Close()); e != nil {
		return 0, s.readError(e)
	}
	return applied, err
}

// readError says what a failed read means.
func (s *State) readError(err error) error {
	return storage.Damaged(storage.LostState,
		fmt.Errorf("%w: reading the state in %s: %w; the node must not serve from it", storage.ErrCorrupt, s.path, err))
}

// Flush writes the buffer and the memtable out and returns when they are on disk: DurableIndex has then reached the
// AppliedIndex of the call.
//
// ErrFull: there is no room for it now; it is done when there is, without another call.
func (s *State) Flush() error { return s.flushUnless(nil) }

// flushUnless is Flush that gives up with the first error from failed.
func (s *State) flushUnless(failed <-chan error) error {
	if full, _ := s.room.full(); full {
		return s.fullError()
	}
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
	for {
		full, changed := s.room.full()
		if full {
			return s.fullError()
		}
		select {
		case <-done:
			return nil
		case err := <-failed:
			return err
		case <-changed:
		}
	}
}

func (s *State) fullError() error {
	return fmt.Errorf("%w: flushing the state in %s", storage.ErrFull, s.path)
}

// Compact merges the tables: for a state that doesn't do so by itself (StateOptions.SpillInApply).
func (s *State) Compact() error {
	if err := s.db.Compact(context.Background(), []byte{}, bytes.Repeat([]byte{0xFF}, 16), false); err != nil {
		return fmt.Errorf("%w: compacting the state in %s: %w; the node has to stop", storage.ErrDisk, s.path, err)
	}
	return nil
}

// Close closes the state without flushing: what is not flushed comes again from the log. Call Flush first for a quick
// start. While a write waits for room nothing can be closed: then all stays open, for the end of the process, and for no other
// Open in it.
func (s *State) Close() error {
	s.closing.Store(true)
	closed := make(chan error, 1)
	go func() {
		s.compactor.close()
		s.mu.Lock()
		for s.spilling != nil {
			s.spilled.Wait()
		}
		s.closed = true
		s.mu.Unlock()
		s.values.close()
		closed <- errors.Join(s.spiller.batch.Close(), s.db.Close())
	}()
	for {
		full, changed := s.room.full()
		if full {
			return nil
		}
		select {
		case err := <-closed:
			if err != nil {
				return fmt.Errorf("closing the state in %s: %w", s.path, err)
			}
			return nil
		case <-changed:
		}
	}
}

// This package's own keys: 0xFFFF, a letter, the group. docs/format/pebble.md.
const appliedKeyBytes = 5

func appendAppliedKey(dst []byte, group uint16) []byte {
	return append(dst, 0xFF, 0xFF, 'a', byte(group>>8), byte(group))
}
