package kv

import (
	"math"
	"slices"
	"sync"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

const (
	// windowBytes is the size of the aligned pieces in which value files are read ahead, and windowCount how many of
	// them are kept.
	windowBytes = 64 << 10
	windowCount = 64
	// maxWindowValueBytes is the size of the largest value that is taken from a window. For a larger one, the extra
	// copy costs more than the system call.
	maxWindowValueBytes = 8 << 10
	// windowMisses is the number of requests for a window that are served without reading it, so that scattered
	// reads cost nothing extra.
	windowMisses = 2
)

// windows lets one read of a value file serve many neighbouring values. It is safe for concurrent use.
type windows struct {
	mu sync.Mutex
	// settled has the files that got references since Open, each with the offset up to which its bytes are final. The
	// log may still be appending above it. All other files get no more references.
	settled map[uint64]int64

	slots [windowCount]window
}

// window is a piece of a value file. It is locked while it is read.
type window struct {
	mu     sync.Mutex
	file   uint64
	offset int64
	misses int
	data   []byte
}

// settle notes that the bytes of a file are final up to end. It is called before a reference to them can be read.
func (w *windows) settle(file uint64, end int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.settled == nil {
		w.settled = map[uint64]int64{}
	}
	w.settled[file] = max(w.settled[file], end)
}

// forget is called for a file that is removed.
func (w *windows) forget(file uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.settled, file)
}

// limit returns the offset up to which the bytes of a file are final.
func (w *windows) limit(file uint64) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if end, ok := w.settled[file]; ok {
		return end
	}
	return math.MaxInt64
}

// read appends the value that r refers to, without verifying it. ok is false if the caller has to read it from the
// file, which also reports any error.
func (w *windows) read(files *valueFiles, dst []byte, r *reference) (value []byte, ok bool) {
	number := int64(r.offset) / windowBytes
	start := number * windowBytes
	if r.length > maxWindowValueBytes || r.end() > start+windowBytes {
		return dst, false
	}
	s := &w.slots[(r.file*(windowCount/2+1)+uint64(number))%windowCount]
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file != r.file || s.offset != start {
		s.file = r.file
		s.offset = start
		s.misses = 0
		s.data = s.data[:0]
	}
	if have := int64(len(s.data)); r.end() > start+have {
		if s.misses++; s.misses <= windowMisses {
			return dst, false
		}
		s.extend(files, min(windowBytes, w.limit(r.file)-start))
		if r.end() > start+int64(len(s.data)) {
			return dst, false
		}
	}
	return append(dst, s.data[int64(r.offset)-start:r.end()-start]...), true
}

// extend reads more of the file, until the window has size bytes. After an error the window is unchanged.
func (s *window) extend(files *valueFiles, size int64) {
	have := len(s.data)
	if size <= int64(have) {
		return
	}
	f, err := files.acquire(s.file)
	if err != nil {
		return
	}
	defer files.release(f)
	s.data = slices.Grow(s.data, windowBytes-have)
	if n, err := fsys.ReadFull(f, s.data[have:size], s.offset+int64(have)); err == nil {
		s.data = s.data[:have+n]
	}
}
