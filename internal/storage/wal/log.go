package wal

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// Entry is a Raft log entry.
type Entry struct {
	Index, Term uint64
	// Type is Raft's entry type: 0 for a normal entry, 1 and 2 for configuration changes. The log only stores
	// it.
	Type uint8
	// Data is shared with the log once it is appended, and with other readers when it is read. Never modify it.
	Data []byte
}

// HardState is the Raft state, other than entries, that must survive a crash.
type HardState struct {
	// Term is the highest term seen. Vote is the node voted for in that term, or 0. Commit is the highest index
	// known to be committed.
	Term, Vote, Commit uint64
}

// Append holds the data for one call of Log.Append.
type Append struct {
	// Group is the Raft group. It must be the one for which the log was opened.
	Group uint16
	// State is the new hard state, or zero if it has not changed.
	State HardState
	// Entries must be consecutive. If the first is at or below LastIndex, they replace the log from that index
	// on.
	Entries []Entry
	// Commit forces a write and a sync even if there are no entries and only State.Commit has changed.
	Commit bool
}

// LogOptions tunes a Log. The zero value is usable.
type LogOptions struct {
	// Group is the Raft group that the log holds.
	Group uint16
	// SegmentBytes is the size of a segment file, from 16 KiB to 1 GiB. The default is 64 MiB. An append that
	// does not fit into an empty segment gets a larger file.
	SegmentBytes int64
	// TailBytes is the size of the cache of the newest entries. The default is 8 MiB.
	TailBytes int64
	// SpareSegments is how many files of discarded segments are kept for reuse; further ones are deleted. The
	// default is 5: the four that a node discards at a time, and the next segment.
	SpareSegments int
	// NewSegmentLimit returns how much disk space is available for a new segment now, in bytes. If that is less
	// than SegmentBytes, the segment is made smaller. An append that does not fit then fails as on a full disk.
	// If NewSegmentLimit is nil, the disk is the only limit.
	NewSegmentLimit func() int64
	// MayOutgrow reports whether an append that is larger than a whole segment may take extra bytes more. If not, the
	// append fails with ErrFull. If MayOutgrow is nil, the disk is the only limit.
	MayOutgrow func(extra int64) bool
	// Synced, if not nil, is called with the time that Append has waited for each sync. Otherwise the log reads no clock.
	Synced func(waited time.Duration)
	// NoSync skips the syncs of appended data. It is for tests, and for the demo's --safety off.
	NoSync bool
}

// Log is the log of one Raft group on disk, in numbered segment files. Each Append adds one batch of records to
// the newest, the active segment. A single goroutine, the appending goroutine, calls Append, Cut, Prepare and
// Close. Another may call PrepareNext. Any goroutine may call the reading methods at any time.
type Log struct {
	loc     Location
	fs      fsys.FS
	dirPath string
	opts    LogOptions

	// sparesMu is held for each change to the set of segments, and for each write to a spare. It is taken before mu.
	// Its holder must check for a failure first, because the previous holder's sync may have failed.
	sparesMu sync.Mutex
	ready    []*segment // spare segments, new or recycled, numbered consecutively after lastSeq
	lastSeq  uint64     // number of the active segment, or 0 if there is none yet

	nextGoal atomic.Int64  // how many bytes of the next segment should hold zeros by now
	nextDue  chan struct{} // capacity 1: nextGoal has changed

	// These fields belong to the appending goroutine, except for the atomic ones.
	// rollOver makes the next append start a new segment. It is set if a crash left unacknowledged batches
	// after the end of the log, which must never be taken for the continuation of new ones.
	rollOver bool
	// mark is the position up to which the log is synced. Each batch records it, so that recovery can tell
	// corruption, which lies before a recorded mark, from the torn end of the last append.
	mark      position
	prev      uint32    // checksum of the last batch header, which the next one repeats
	written   HardState // the last hard state written to disk
	buf       []byte    // the batch being encoded
	starts    []uint32  // offsets of the entries' records in that batch
	vote      [8]byte   // scratch space for encoding a hard state
	zeroing   bool      // Prepare has started writing zeros ahead of the appends, and has not reached highAhead
	avgAppend int64     // moving average of the size of an append, in bytes
	newBlocks blockCost
	lowSpace  atomic.Bool
	idle      atomic.Bool
	failed    atomic.Pointer[error] // the first ErrDisk, which all later writes return

	mu    sync.RWMutex
	live  []*segment // segments in use, oldest first, ending with the active one; guarded by mu
	index            // guarded by mu
}

// Open opens or creates the log, and reads all of it. It drops a torn append at the end, which was never
// acknowledged, and returns ErrCorrupt if synced data is unreadable. A log must not be open twice at the same
// time.
func Open(at Location, opts LogOptions) (*Log, error) {
	if err := opts.SetDefaults(); err != nil {
		return nil, err
	}
	l := &Log{loc: at, fs: at.FS, dirPath: at.Path(), opts: opts, nextDue: make(chan struct{}, 1)}
	if err := l.recover(); err != nil {
		l.closeFiles()
		return nil, err
	}
	return l, nil
}

// Create writes a new log that continues after the entry base, and closes it. Its first segment gets the number
// firstSegment. fill must append the log's initial contents, at least a hard state. opts must have passed
// SetDefaults.
func Create(at Location, opts LogOptions, base Anchor, firstSegment uint64, fill func(*Log) error) error {
	l := &Log{loc: at, fs: at.FS, dirPath: at.Path(), opts: opts, lastSeq: firstSegment - 1}
	l.index = index{terms: []termRun{{base.Index, base.Term}}}
	err := fsys.MakeDirs(l.fs, l.dirPath)
	if err == nil {
		err = fill(l)
	}
	return errors.Join(err, l.Close())
}

// SetDefaults fills in the fields that are zero. It fails if SegmentBytes is out of range.
func (o *LogOptions) SetDefaults() error {
	if o.SegmentBytes == 0 {
		o.SegmentBytes = 64 << 20
	}
	if o.SegmentBytes < 16<<10 || o.SegmentBytes > 1<<30 {
		return fmt.Errorf("oncemq: log segments of %d bytes: 16 KiB to 1 GiB are possible", o.SegmentBytes)
	}
	o.SegmentBytes = roundUp(o.SegmentBytes)
	if o.TailBytes == 0 {
		o.TailBytes = 8 << 20
	}
	if o.SpareSegments == 0 {
		o.SpareSegments = 5
	}
	return nil
}

// Append writes entries and a hard state with one write and one sync. If it returns nil, they are on disk. It
// keeps the entries' data without copying it.
//
// Append writes nothing for a change of only the commit index, unless a.Commit is set. The commit index then
// goes to disk with the next batch, which is safe because Raft can learn it again.
//
// The error is ErrDisk, after which all writes fail, or ErrFull. After ErrFull, the next call must retry the
// same append. Part of it may be on disk, and only the same append is certain to overwrite all of that part.
// Append panics if the entries leave a gap, start below FirstIndex, or belong to another group.
func (l *Log) Append(a Append) error {
	if err := l.failure(); err != nil {
		return err
	}
	l.checkAppend(a)
	state := a.State
	if state == (HardState{}) {
		state = l.index.state
	}
	forced := a.Commit && state != l.written // a batch without records could not be read back
	if len(a.Entries) == 0 && state.Term == l.written.Term && state.Vote == l.written.Vote && !forced {
		l.mu.Lock()
		l.index.state = state
		l.mu.Unlock()
		return nil
	}
	seg := l.encodeForActive(a, state)
	if seg == nil {
		l.sparesMu.Lock()
		defer l.sparesMu.Unlock()
		if err := l.failure(); err != nil {
			return err
		}
	}
	seg, err := l.write(seg, a, state)
	if err != nil {
		var sync *syncError
		if fsys.IsFull(err) && !errors.As(err, &sync) {
			return fmt.Errorf("%w: appending to %s: %w", storage.ErrFull, l.dirPath, err)
		}
		return l.fail("appending to", seg, err)
	}
	l.paceNext(seg)
	l.mu.Lock()
	l.index.state = state
	if len(a.Entries) > 0 {
		l.truncate(a.Entries[0].Index - 1)
		for i := range a.Entries {
			l.push(seg, &a.Entries[i], l.starts[i])
		}
		l.cacheTail(a.Entries, l.opts.TailBytes)
	}
	l.mu.Unlock()
	return nil
}

// checkAppend panics if a breaks Raft's rules. It needs no lock, because only the appending goroutine changes
// the index.
func (l *Log) checkAppend(a Append) {
	if a.Group != l.opts.Group {
		panic(fmt.Sprintf("oncemq: append of group %d to the log of group %d", a.Group, l.opts.Group))
	}
	for i := range a.Entries {
		if a.Entries[i].Index != a.Entries[0].Index+uint64(i) {
			panic(fmt.Sprintf("oncemq: append of entry %d after entry %d", a.Entries[i].Index, a.Entries[i-1].Index))
		}
	}
	if len(a.Entries) > 0 {
		if i := a.Entries[0].Index; i > l.lastIndex()+1 || i <= l.base() {
			panic(fmt.Sprintf("oncemq: append of entry %d to a log of %d to %d", i, l.base()+1, l.lastIndex()))
		}
	}
}

// syncError marks a failure after which the contents of the disk are unknown, such as a failed sync. It is
// never retried, even if its cause is a full disk, because a second sync can succeed without writing the data
// (rule C14 in internal/rules.md).
type syncError struct{ error }

// Unwrap returns the cause.
func (e *syncError) Unwrap() error { return e.error }

// encodeForActive encodes a batch for the active segment, and returns that. It returns nil if the batch must start a
// new segment.
func (l *Log) encodeForActive(a Append, state HardState) *segment {
	if len(l.live) == 0 || l.rollOver {
		return nil
	}
	seg := l.live[len(l.live)-1]
	l.encode(seg, a, state, false)
	if seg.end+int64(len(l.buf)) > seg.size {
		return nil
	}
	return seg
}

// write writes and syncs the batch that was encoded for seg. If seg is nil, it encodes the batch for a new segment,
// and the caller must hold l.sparesMu. It returns the segment, and leaves the file offsets of the entries in l.starts.
func (l *Log) write(seg *segment, a Append, state HardState) (*segment, error) {
	begin := seg == nil
	if begin {
		var err error
		if seg, err = l.takeSpare(); err != nil {
			return seg, err
		}
		l.encode(seg, a, state, true)
		if err := l.enlarge(seg, int64(len(l.buf))); err != nil {
			return seg, err
		}
	}
	offset := seg.end
	if _, err := seg.file.WriteAt(l.buf, offset); err != nil {
		return seg, err
	}
	if !l.opts.NoSync {
		if err := l.sync(seg); err != nil {
			return seg, &syncError{err}
		}
	}
	l.written = state
	l.prev = batchCRC(l.buf, begin)
	for i := range l.starts {
		l.starts[i] += uint32(offset)
	}
	l.mu.Lock()
	seg.end = offset + int64(len(l.buf))
	if begin {
		l.live = append(l.live, seg)
	}
	l.mu.Unlock()
	if begin {
		l.ready = append(l.ready[:0], l.ready[1:]...)
		l.lastSeq, l.rollOver = seg.seq, false
	}
	seg.zeroed = max(seg.zeroed, seg.end)
	l.avgAppend += (int64(len(l.buf)) - l.avgAppend) / 16
	if !l.opts.NoSync {
		l.mark = position{seg.seq, uint32(seg.end)}
	}
	if cap(l.buf) > 4<<20 {
		l.buf = nil // do not hold on to the memory of one huge append
	}
	return seg, nil
}

// sync syncs the batch at a segment's end, and reports the wait to LogOptions.Synced.
func (l *Log) sync(seg *segment) error {
	if l.opts.Synced == nil {
		return seg.file.SyncData()
	}
	began := time.Now()
	err := seg.file.SyncData()
	took := time.Since(began)
	l.opts.Synced(took)
	if seg.end >= seg.zeroed {
		l.newBlocks.note(seg.seq, took)
	}
	return err
}

// takeSpare returns the next spare segment, and creates one if there is none. The segment stays in l.ready
// until its first batch is synced.
func (l *Log) takeSpare() (*segment, error) {
	if len(l.ready) > 0 {
		return l.ready[0], nil
	}
	return l.createSegment(min(minSegmentBytes, l.opts.SegmentBytes))
}

// fail wraps err in ErrDisk and stores it, so that all later writes fail too.
func (l *Log) fail(doing string, seg *segment, err error) error {
	path := l.dirPath
	if seg != nil {
		path = l.path(seg.seq)
	}
	err = fmt.Errorf("%w: %s %s: %w; the node has to stop: what the disk holds is unknown", storage.ErrDisk, doing,
		path, err)
	l.failed.CompareAndSwap(nil, &err)
	return l.failure()
}

// failure returns the first ErrDisk, or nil.
func (l *Log) failure() error {
	if err := l.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// Close closes the files, after syncing them if NoSync is set. No other method may be running.
func (l *Log) Close() error {
	var err error
	if l.opts.NoSync && l.failure() == nil {
		for _, seg := range l.live {
			if e := seg.file.SyncData(); e != nil && err == nil {
				err = l.fail("syncing", seg, e)
			}
		}
	}
	if e := l.closeFiles(); err == nil && e != nil {
		err = l.fail("closing", nil, e)
	}
	return err
}

func (l *Log) closeFiles() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var err error
	for _, segs := range [][]*segment{l.live, l.ready} {
		for _, seg := range segs {
			seg.inUse.Lock()
			if e := seg.file.Close(); err == nil {
				err = e
			}
			seg.inUse.Unlock()
		}
	}
	l.live, l.ready = nil, nil
	return err
}
