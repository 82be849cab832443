package wal

import "sort"

// index is the log's data in memory: the terms, the newest entries and the hard state. The file offsets of the
// entries are kept in each segment. Log.mu guards the index, and callers of the functions in this file must
// hold it unless they have the log to themselves.
type index struct {
	// terms has one element for each run of entries with the same term, in ascending order. It is never empty,
	// because terms[0].from is the base: the index just before the first entry.
	terms []termRun
	count uint64  // number of entries after the base
	tail  []Entry // cache of the newest entries, consecutive up to the last one
	bytes int64   // memory used by tail
	state HardState
	// replaced counts the times that entries were dropped from the end of the log, to be replaced by a new
	// leader's. A reader compares it before and after a read to detect that.
	replaced uint64
}

// termRun is a run of entries with the same term. It starts at index from, and ends before the next termRun.
type termRun struct{ from, term uint64 }

// entryOverhead is the memory that a cached entry uses in addition to its data.
const entryOverhead = 64

func (x *index) base() uint64      { return x.terms[0].from }
func (x *index) lastIndex() uint64 { return x.terms[0].from + x.count }

// termOf returns the term at index i, which must be between the base and the last index.
func (x *index) termOf(i uint64) uint64 {
	n := sort.Search(len(x.terms), func(n int) bool { return x.terms[n].from > i })
	return x.terms[n-1].term
}

// reset drops all entries from the index, and makes (index, term) the base.
func (l *Log) reset(index, term uint64) {
	l.truncate(l.base())
	l.terms = append(l.terms[:0], termRun{index, term})
}

// truncate drops the entries above last from the index. It does not change the files.
func (l *Log) truncate(last uint64) {
	if last >= l.lastIndex() {
		return
	}
	l.count = last - l.base()
	l.replaced++
	for n := len(l.terms); n > 1 && l.terms[n-1].from > last; n-- {
		l.terms = l.terms[:n-1]
	}
	for n := len(l.tail); n > 0 && l.tail[n-1].Index > last; n-- {
		l.bytes -= int64(len(l.tail[n-1].Data)) + entryOverhead
		l.tail[n-1] = Entry{}
		l.tail = l.tail[:n-1]
	}
	for _, seg := range l.live {
		if n := len(seg.offsets); n > 0 && seg.last() > last {
			keep := uint64(0)
			if last >= seg.first {
				keep = last - seg.first + 1
			}
			seg.offsets = seg.offsets[:keep]
		}
	}
}

// push adds the next entry to the index. Its record starts at offset in seg.
func (l *Log) push(seg *segment, e *Entry, offset uint32) {
	if len(seg.offsets) == 0 {
		seg.first = e.Index
	}
	seg.offsets = append(seg.offsets, offset)
	l.count++
	if l.terms[len(l.terms)-1].term != e.Term {
		l.terms = append(l.terms, termRun{e.Index, e.Term})
	}
}

// cacheTail adds entries to the tail, and evicts the oldest ones while the tail exceeds limit bytes. It always
// keeps the newest entry, however large.
func (l *Log) cacheTail(entries []Entry, limit int64) {
	l.tail = append(l.tail, entries...)
	for i := range entries {
		l.bytes += int64(len(entries[i].Data)) + entryOverhead
	}
	n := 0
	for ; l.bytes > limit && n < len(l.tail)-1; n++ {
		l.bytes -= int64(len(l.tail[n].Data)) + entryOverhead
		l.tail[n] = Entry{} // free the data now; the slot is freed when append reallocates the slice
	}
	l.tail = l.tail[n:]
}
