package wal

import (
	"fmt"
	"slices"
	"sort"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// FirstIndex returns the lowest index that can be read, or LastIndex()+1 if the log has no entries.
func (l *Log) FirstIndex() uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.base() + 1
}

// LastIndex returns the highest index that was appended and synced, or 0 for a new log.
func (l *Log) LastIndex() uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.lastIndex()
}

// HardState returns the most recently appended hard state.
func (l *Log) HardState() HardState {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.index.state
}

// Empty reports whether neither an entry nor a hard state was ever appended.
func (l *Log) Empty() bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.lastIndex() == 0 && l.index.state == (HardState{})
}

// Path returns the directory of the log's segments.
func (l *Log) Path() string { return l.dirPath }

// SizeBytes returns the bytes written to the segments in use. It does not count spare segments.
func (l *Log) SizeBytes() int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	n := int64(0)
	for _, seg := range l.live {
		n += seg.end
	}
	return n
}

// SuffixStart returns the first index of the longest run of newest segments that together have at most the
// given size. Calling Cut with that index leaves about that many bytes. The result is LastIndex()+1 if even the
// newest segment is larger.
func (l *Log) SuffixStart(bytes int64) uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	index := l.lastIndex() + 1
	for i := len(l.live) - 1; i >= 0; i-- {
		seg := l.live[i]
		if bytes -= seg.end; bytes < 0 {
			break
		}
		if len(seg.offsets) > 0 {
			index = seg.first
		}
	}
	return index
}

// BytesFrom returns how many bytes of the log's files hold the entries from index on.
func (l *Log) BytesFrom(index uint64) (bytes int64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, seg := range l.live {
		if len(seg.offsets) > 0 && index <= seg.last() {
			bytes += seg.end - int64(seg.offsets[max(index, seg.first)-seg.first])
		}
	}
	return bytes
}

// Term returns the term of the entry at index, from memory. It returns ErrCut, which means that the entry was
// discarded, below FirstIndex()-1. It returns ErrUnavailable above LastIndex. Term(0) is 0 if nothing was
// discarded.
func (l *Log) Term(index uint64) (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	switch {
	case index < l.base():
		return 0, fmt.Errorf("term of entry %d: %w; the log begins at %d", index, storage.ErrCut, l.base()+1)
	case index > l.lastIndex():
		return 0, fmt.Errorf("term of entry %d: %w; the log ends at %d", index, storage.ErrUnavailable, l.lastIndex())
	}
	return l.termOf(index), nil
}

// Entries appends the entries with lo <= index < hi to dst. It stops before their data would exceed maxBytes,
// but always appends at least one entry. A maxBytes of 0 means no limit.
//
// Recent entries come from memory and share their Data with the log. Older ones are read from disk into new
// memory and verified. The errors are ErrCut, ErrUnavailable and ErrCorrupt.
func (l *Log) Entries(dst []Entry, lo, hi, maxBytes uint64) ([]Entry, error) {
	if maxBytes == 0 {
		maxBytes = 1<<64 - 1
	}
	count, bytes := len(dst), uint64(0)
	for next := lo; next < hi; {
		more, done, err := l.readChunk(dst, next, hi, maxBytes-bytes, len(dst) > count)
		if err != nil {
			return dst[:count], err
		}
		for i := len(dst); i < len(more); i++ {
			bytes += uint64(len(more[i].Data))
		}
		next += uint64(len(more) - len(dst))
		dst = more
		if done || bytes >= maxBytes {
			break
		}
	}
	return dst, nil
}

// readChunk appends entries from lo on, and below hi, to dst. They come either from the cache or from one read
// of a segment, so the caller may have to call it again. done is true if the next entry would exceed maxBytes.
// have tells whether the caller already has an entry. If it does not, readChunk appends at least one.
func (l *Log) readChunk(dst []Entry, lo, hi, maxBytes uint64, have bool) (out []Entry, done bool, err error) {
	l.mu.RLock()
	if err := l.checkBounds(lo, hi); err != nil {
		l.mu.RUnlock()
		return dst, true, err
	}
	if len(l.tail) > 0 && l.tail[0].Index <= lo {
		defer l.mu.RUnlock()
		dst, done = appendUpTo(dst, l.tail[lo-l.tail[0].Index:][:hi-lo], maxBytes, have)
		return dst, done, nil
	}
	if len(l.tail) > 0 {
		hi = min(hi, l.tail[0].Index)
	}
	c := l.findChunk(lo, hi)
	if c.seg == nil {
		l.mu.RUnlock()
		panic(fmt.Sprintf("oncemq: the log's index has no entry %d of %d to %d", lo, l.base()+1, l.lastIndex()))
	}
	c.seg.inUse.RLock() // keeps the file open during the read
	l.mu.RUnlock()
	got, err := c.read(lo)
	c.seg.inUse.RUnlock()
	if err != nil {
		return dst, true, l.readError(c.seg.seq, lo, hi, err)
	}
	dst, done = appendUpTo(dst, got, maxBytes, have)
	return dst, done, nil
}

// checkBounds returns an error unless the log has all entries with lo <= index < hi. The caller must hold l.mu.
func (l *Log) checkBounds(lo, hi uint64) error {
	if lo <= l.base() {
		return fmt.Errorf("entries %d to %d: %w; the log begins at %d", lo, hi-1, storage.ErrCut, l.base()+1)
	}
	if hi > l.lastIndex()+1 {
		return fmt.Errorf("entries %d to %d: %w; the log ends at %d", lo, hi-1, storage.ErrUnavailable, l.lastIndex())
	}
	return nil
}

// readError classifies a failed read. If the entries were discarded or replaced during the read, their file may
// have been reused, so it returns ErrCut or ErrUnavailable. Otherwise the failure is corruption.
func (l *Log) readError(seq, lo, hi uint64, err error) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if e := l.checkBounds(lo, hi); e != nil {
		return e
	}
	return storage.WithLoss(storage.LostLog, fmt.Errorf("%w: reading entry %d from log segment %s: %w; "+
		"the node must not serve from it: keep the directory, and let the node rejoin from its peers",
		storage.ErrCorrupt, lo, l.path(seq), err))
}

// appendUpTo appends entries to dst while their data fits into maxBytes. done is true if one did not fit. If
// have is false, the caller has no entry yet, and the first is appended regardless of its size.
func appendUpTo(dst, from []Entry, maxBytes uint64, have bool) (out []Entry, done bool) {
	bytes := uint64(0)
	for i := range from {
		bytes += uint64(len(from[i].Data))
		if bytes > maxBytes && (have || i > 0) {
			return dst, true
		}
		dst = append(dst, from[i])
	}
	return dst, false
}

// chunk is a run of entries in one segment that is read at once.
type chunk struct {
	seg    *segment
	end    int64    // end of the segment's written data
	starts []uint32 // file offsets of the entries' records
}

// readBytes is the approximate size of a chunk.
const readBytes = 1 << 20

// findChunk returns the chunk that starts with entry lo. It ends before hi, at the end of the segment, or after
// about readBytes. Its seg is nil if no segment has entry lo. The caller must hold l.mu.
func (l *Log) findChunk(lo, hi uint64) chunk {
	for _, seg := range l.live {
		if len(seg.offsets) == 0 || lo < seg.first || lo > seg.last() {
			continue
		}
		starts := seg.offsets[lo-seg.first : min(hi, seg.last()+1)-seg.first]
		k := sort.Search(len(starts), func(i int) bool { return int64(starts[i])-int64(starts[0]) > readBytes })
		return chunk{seg, seg.end, slices.Clone(starts[:max(k, 1)])}
	}
	return chunk{}
}

// read reads and verifies the chunk's entries. lo is the index of the first.
func (c chunk) read(lo uint64) ([]Entry, error) {
	first, last := int64(c.starts[0]), int64(c.starts[len(c.starts)-1])
	var head [recordHeaderBytes]byte
	if _, err := fsys.ReadFull(c.seg.file, head[:], last); err != nil {
		return nil, err
	}
	end := last + recordBytes(head[:])
	if end > c.end {
		return nil, fmt.Errorf("record at offset %d: bad length", last)
	}
	buf := make([]byte, end-first)
	if _, err := fsys.ReadFull(c.seg.file, buf, first); err != nil {
		return nil, err
	}
	entries := make([]Entry, len(c.starts))
	for i, start := range c.starts {
		var r record
		n := r.decode(buf[int64(start)-first:], c.seg.salt)
		if n == 0 || r.kind != kindEntry || r.index != lo+uint64(i) {
			return nil, fmt.Errorf("record at offset %d: bad checksum or not entry %d", start, lo+uint64(i))
		}
		entries[i] = Entry{Index: r.index, Term: r.term, Type: r.typ, Data: r.data}
	}
	return entries, nil
}
