package wal

import "github.com/oncemq/oncemq/internal/storage/fsys"

// leastSegment is the size of the smallest segment that is created on a disk that is nearly full.
const leastSegment = 256 << 10

// Tight says whether disk space is low. The log then prepares nothing ahead, and Cut leaves one spare segment. Any
// goroutine may call it.
func (l *Log) Tight(on bool) { l.tight.Store(on) }

// Idle says whether the log grows too slowly to need spare segments. Cut then removes them. Any goroutine may call it.
func (l *Log) Idle(on bool) { l.idle.Store(on) }

// spare is how many segments are kept ready.
func (l *Log) spare() int {
	idle, tight := l.idle.Load(), l.tight.Load()
	if n := len(l.live); idle && n > 0 && (tight || l.live[n-1].size-l.live[n-1].end >= highAhead) {
		return 0 // otherwise Prepare would create it again
	}
	if idle || tight {
		return 1
	}
	return l.opts.SpareSegments
}

// allocate reserves the space of a new segment. If that is not available, it halves the size, but not below least.
func (l *Log) allocate(seg *segment, least int64) error {
	allowed := seg.size
	if l.opts.Allowance != nil && len(l.live) > 0 {
		allowed = l.opts.Allowance()
	}
	for {
		err := error(fsys.ErrNoSpace)
		if seg.size <= allowed {
			err = seg.file.Preallocate(0, seg.size)
		}
		if !fsys.IsFull(err) || seg.size/2 < least {
			return err
		}
		seg.size = roundUp(seg.size / 2)
	}
}
