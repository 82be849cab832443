package wal

import (
	"errors"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// Prepare fills the files with zeros ahead of the appends, because syncing an overwritten block is faster than
// syncing a new one. It starts when fewer than lowAhead zeroed bytes are left, and continues in steps of
// zeroStep until there are highAhead. An append may have to wait for one step.
const (
	lowAhead  = 4 << 20
	highAhead = 12 << 20
	zeroStep  = 256 << 10
)

// largeAppend is the average size of an append, in bytes, at which Prepare stops writing zeros ahead of the
// log. A sync is faster if it overwrites zeros, because the file system then has no new blocks to record in its
// journal. But the zeros double the bytes written, which pays only if the syncs are small and many.
const largeAppend = 32 << 10

// zeros supplies the padding that fills the last block of a batch, and the zeros that are written ahead.
var zeros [zeroStep]byte

// Cut discards a prefix of the log: it recycles the segments whose entries are all below index. The entry at
// index stays readable, and the active segment, which takes the appends, is never cut. Afterwards FirstIndex
// returns the first remaining entry, and Term still works for the entry before it. A recycled segment becomes a
// spare file for reuse. While the log is marked as idle or low on disk space, Cut also removes spare files.
//
// After a crash the broker's state is replayed from the log, so the caller must pass at most the state's
// DurableIndex()+1. It should also keep the entries that a peer still needs.
func (l *Log) Cut(index uint64) error {
	if l.failed != nil {
		return l.failed
	}
	if l.lowSpace.Load() || l.idle.Load() {
		if err := l.trimSpares(); err != nil {
			return err
		}
	}
	for len(l.live) > 1 {
		old := l.live[0]
		if len(old.offsets) > 0 {
			if old.last() >= index {
				return nil
			}
			l.mu.Lock()
			l.advanceBase(old.last())
			l.mu.Unlock()
		}
		if err := l.recycle(); err != nil {
			return l.fail("recycling", old, err)
		}
	}
	return nil
}

// advanceBase makes the log forget the locations of all entries up to and including base. It keeps the term of
// base. The caller must hold l.mu.
func (l *Log) advanceBase(base uint64) {
	term := l.termOf(base)
	l.count -= base - l.base()
	for len(l.terms) > 1 && l.terms[1].from <= base {
		l.terms = append(l.terms[:0], l.terms[1:]...)
	}
	l.terms[0] = termRun{base, term}
	n := 0
	for ; n < len(l.tail) && l.tail[n].Index <= base; n++ {
		l.bytes -= int64(len(l.tail[n].Data)) + entryOverhead
		l.tail[n] = Entry{}
	}
	l.tail = l.tail[n:]
}

// Prepare does a few milliseconds of work that speeds up later appends: it writes zeros ahead of the end of the
// log, or creates the next segment. It reports whether another call would help. The goroutine that calls Append
// calls Prepare when it has nothing to write. Correctness never depends on it, and a full disk is not an error.
func (l *Log) Prepare() (more bool, err error) {
	if l.failed != nil {
		return false, l.failed
	}
	seg, ahead := l.zeroedAhead()
	if ahead < min(lowAhead, l.opts.SegmentBytes/2) {
		l.zeroing = true
	}
	useless := l.opts.NoSync || l.lowSpace.Load() || l.avgAppend >= largeAppend
	if !l.zeroing || useless || ahead >= min(highAhead, l.opts.SegmentBytes) {
		l.zeroing = false
		return false, nil
	}
	if seg == nil {
		if _, err = l.createSegment(l.opts.SegmentBytes); err != nil {
			if _, final := errors.AsType[*syncError](err); !final && (fsys.IsFull(err) || fsys.IsOutOfFiles(err)) {
				return false, nil // Append reports the error once it needs the segment
			}
			return false, l.fail("preparing a segment in", nil, err)
		}
		return true, nil
	}
	var sync *syncError
	if err = l.writeZeros(seg, min(seg.zeroed+zeroStep, seg.size)); fsys.IsFull(err) && !errors.As(err, &sync) {
		l.zeroing = false
		return false, nil
	} else if err != nil {
		return false, l.fail("writing zeros ahead to", seg, err)
	}
	return true, nil
}

// zeroedAhead returns the number of zeroed bytes after the end of the log, and the segment in which to write
// more zeros: the active one or a spare. The segment is nil if a new one must be created.
func (l *Log) zeroedAhead() (seg *segment, bytes int64) {
	if n := len(l.live); n > 0 && !l.rollOver {
		seg = l.live[n-1]
		bytes = seg.zeroed - seg.end
		if seg.zeroed < seg.size {
			return seg, bytes
		}
	}
	for _, seg := range l.ready {
		bytes += seg.zeroed
		if seg.zeroed < seg.size {
			return seg, bytes
		}
	}
	return nil, bytes
}

// writeZeros writes and syncs zeros from seg.zeroed up to end. Preallocating the file is not enough: after the
// first write to a preallocated block, a sync must also write the file system's journal.
func (l *Log) writeZeros(seg *segment, end int64) error {
	end = min(end, seg.size)
	for seg.zeroed < end {
		n := min(end-seg.zeroed, zeroStep)
		if _, err := seg.file.WriteAt(zeros[:n], seg.zeroed); err != nil {
			return err
		}
		seg.zeroed += n
	}
	if l.opts.NoSync {
		return nil
	}
	if err := seg.file.SyncData(); err != nil {
		return &syncError{err}
	}
	return nil
}
