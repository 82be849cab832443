package wal

import (
	"errors"
	"fmt"
	"sync"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// segment is one file of the log, and seq is its number. The files of discarded segments are recycled as
// spares, which later appends fill again. Segment numbers are never reused: a recycled file gets a new one.
type segment struct {
	seq  uint64
	path string
	salt uint32
	file fsys.File
	// inUse is read-locked during reads that do not hold Log.mu, and locked to close the file.
	inUse *sync.RWMutex

	size   int64 // capacity in bytes; an append that would exceed it goes to the next segment
	zeroed int64 // the blocks up to here were written before, so overwriting them is fast
	end    int64 // offset of the next batch, or 0 if the segment is unused

	// offsets[i] is the file offset of the record of entry first+i. Entries that a later append has replaced
	// are not included. Log.mu guards both fields.
	first   uint64
	offsets []uint32
}

// last returns the index of the segment's last entry, or first-1 if it has none.
func (s *segment) last() uint64 { return s.first + uint64(len(s.offsets)) - 1 }

// SegmentName returns the file name of segment seq.
func SegmentName(seq uint64) string { return fmt.Sprintf("%016x.seg", seq) }

// ParseSegmentName is the inverse of SegmentName. ok is false for any other name.
func ParseSegmentName(name string) (seq uint64, ok bool) {
	if _, err := fmt.Sscanf(name, "%016x.seg", &seq); err != nil || SegmentName(seq) != name {
		return 0, false
	}
	return seq, true
}

// openSegment opens or creates the file of a segment.
func (l *Log) openSegment(seq uint64) (*segment, error) {
	f, err := l.fs.OpenReadWrite(l.path(seq), fsys.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		f.Close()
		return nil, err
	}
	return &segment{
		seq: seq, path: l.path(seq), salt: salt(l.loc.Key, seq), file: f, inUse: new(sync.RWMutex),
		size:   max(l.opts.SegmentBytes, roundUp(info.Size())),
		zeroed: info.Size() &^ (blockBytes - 1),
	}, nil
}

// createSegment creates a spare segment with the next number, reserves its space and syncs the directory. If
// space is short, the segment is smaller than usual, down to a minimum of least bytes. If even that fails, no
// file is left. PrepareNext fills the file with zeros later.
func (l *Log) createSegment(least int64) (*segment, error) {
	seg, err := l.openSegment(l.NextSegment())
	if err != nil {
		return nil, err
	}
	if err = l.allocate(seg, least); err != nil && !fsys.IsUnsupported(err) {
		// Remove the file, or a partial reservation would take the last free space.
		return nil, errors.Join(fmt.Errorf("reserving %d bytes: %w", seg.size, err), l.remove(seg))
	}
	if err = fsys.SyncDir(l.fs, l.dirPath); err != nil {
		seg.file.Close()
		return nil, &syncError{err}
	}
	l.ready = append(l.ready, seg)
	return seg, nil
}

// recycle takes the oldest segment out of the log, and turns it into a spare by renaming it to the next number.
// It removes the file instead if there are enough spares, if the file has an unusual size, or if the state has
// a hard link to it. Each rename is followed by its own sync of the directory, because startup treats a gap in
// the numbers as corruption.
func (l *Log) recycle() error {
	l.sparesMu.Lock()
	defer l.sparesMu.Unlock()
	if err := l.failure(); err != nil {
		return err
	}
	l.mu.Lock()
	old := l.live[0]
	l.live = append(l.live[:0], l.live[1:]...)
	l.mu.Unlock()
	if err := l.reuseOrRemove(old); err != nil {
		return l.fail("recycling", old, err)
	}
	return nil
}

func (l *Log) reuseOrRemove(old *segment) error {
	if old.shared() {
		// The file lives on in the state, which judges its waste by its length. A failure costs only space.
		_ = fsys.Trim(old.file)
		return l.remove(old)
	}
	if len(l.ready) >= l.maxSpares() || old.size != l.opts.SegmentBytes {
		return l.remove(old)
	}
	seq := l.NextSegment()
	if err := l.fs.Rename(l.path(old.seq), l.path(seq)); fsys.IsFull(err) { // the directory cannot grow
		return l.remove(old)
	} else if err != nil {
		return err
	}
	if err := fsys.SyncDir(l.fs, l.dirPath); err != nil {
		return err
	}
	// A reader may still be reading the file as the old segment. The segment number salts every checksum, so
	// that reader cannot mistake a new record for an old one.
	l.ready = append(l.ready, &segment{
		seq: seq, path: l.path(seq), salt: salt(l.loc.Key, seq), file: old.file, inUse: old.inUse,
		size: old.size, zeroed: max(old.zeroed, old.end),
	})
	return nil
}

// remove closes and deletes a segment's file, and syncs the directory. seg must be the oldest or the newest
// segment. Removals that shared one sync could reach the disk in any order, and a crash would leave a gap in
// the numbers.
func (l *Log) remove(seg *segment) error {
	seg.inUse.Lock() // wait for readers
	err := seg.file.Close()
	seg.inUse.Unlock()
	if err == nil {
		err = l.fs.Remove(l.path(seg.seq))
	}
	if err == nil {
		err = fsys.SyncDir(l.fs, l.dirPath)
	}
	if err != nil {
		return &syncError{err}
	}
	return nil
}

// trimSpares removes surplus spare segments. It removes the newest first, so that the numbers have no gap.
func (l *Log) trimSpares() error {
	l.sparesMu.Lock()
	defer l.sparesMu.Unlock()
	if err := l.failure(); err != nil {
		return err
	}
	for n := len(l.ready); n > l.maxSpares(); n = len(l.ready) {
		seg := l.ready[n-1]
		l.ready = l.ready[:n-1]
		if err := l.remove(seg); err != nil {
			return l.fail("removing", seg, err)
		}
	}
	return nil
}

// NextSegment returns the number of the next new segment. No method that writes may be running.
func (l *Log) NextSegment() uint64 {
	if n := len(l.ready); n > 0 {
		return l.ready[n-1].seq + 1
	}
	return l.lastSeq + 1
}

func (l *Log) path(seq uint64) string { return l.fs.PathJoin(l.dirPath, SegmentName(seq)) }

// ActivePath returns the path of the segment that takes the appends, or "" if there is none yet. Any goroutine may call
// it.
func (l *Log) ActivePath() string {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if len(l.live) == 0 {
		return ""
	}
	return l.live[len(l.live)-1].path
}
