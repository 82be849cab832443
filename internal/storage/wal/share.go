package wal

import "github.com/oncemq/oncemq/internal/storage/fsys"

// Locate finds the data of an entry on disk: the path and the number of its segment, and the offset in that
// file. The broker's state uses it to refer to large values in the log, instead of writing them a second time.
// ok is false if the log has no entry with this index and term, or has NoSync set.
//
// The caller may create a hard link to the file, but only before Cut has discarded the entry. The log never
// reuses a file that has another link, so the data then stays valid.
func (l *Log) Locate(index, term uint64) (path string, segment uint64, offset int64, ok bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.opts.NoSync || index <= l.base() || index > l.lastIndex() || l.termOf(index) != term {
		return "", 0, 0, false
	}
	for i := len(l.live) - 1; i >= 0; i-- {
		if seg := l.live[i]; len(seg.offsets) > 0 && index >= seg.first && index <= seg.last() {
			return seg.path, seg.seq, int64(seg.offsets[index-seg.first]) + recordHeaderBytes, true
		}
	}
	return "", 0, 0, false
}

// ActiveSegment returns the number of the segment that was last appended to, or 0 if there is none.
func (l *Log) ActiveSegment() uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if n := len(l.live); n > 0 {
		return l.live[n-1].seq
	}
	return 0
}

// shared reports whether the segment's file may have another hard link, in the state or in a copy of the state.
// Such a file must not be reused.
func (s *segment) shared() bool {
	info, err := s.file.Stat()
	return err != nil || fsys.Links(info) > 1
}
