package wal

import (
	"errors"
	"time"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// A sync is faster if it overwrites zeros, because the file system then has no new blocks to record in its journal. But
// the zeros double the bytes written. The two steps in this file write them where that pays.

// PrepareNext fills the next segment beside the appends.
const (
	// nextStep is how many bytes it writes for each sync.
	nextStep = 1 << 20
	// hugeAppend is the average size of an append, in bytes, at which it stops. Appends grow when they queue for a
	// disk's bandwidth. On a usual cloud volume, this many zeros take as long as the journal does.
	hugeAppend = 200 << 10
	// maxLag is how many bytes it may fall behind. A disk that is slower than that has no bandwidth to spare.
	maxLag = 16 << 20
	// quickSync is the time within which a sync of new blocks shows that they are cheap, as on a local disk. The zeros
	// for large appends would then cost more CPU time than they save in waiting. A cloud volume needs about 3 ms.
	quickSync = 750 * time.Microsecond
)

// Prepare fills the active segment between the appends, if PrepareNext has not done so. It starts when fewer than
// lowAhead zeroed bytes are left, and continues in steps of zeroStep until there are highAhead.
const (
	lowAhead  = 4 << 20
	highAhead = 12 << 20
	zeroStep  = 256 << 10
	// largeAppend is the average size of an append, in bytes, at which it stops. An append may have to wait for one
	// step, which pays only if the syncs are small and many.
	largeAppend = 32 << 10
)

// zeros supplies the padding that fills the last block of a batch, and the zeros that are written ahead.
var zeros [zeroStep]byte

// blockCost is what the syncs of appends without zeros have shown, in the last segment that had such appends.
type blockCost struct {
	segment uint64
	// areCheap is set if one of them was quick. The others may have waited for the CPU, or for other files.
	areCheap bool
}

func (c *blockCost) note(segment uint64, took time.Duration) {
	*c = blockCost{segment, took < quickSync || (segment == c.segment && c.areCheap)}
}

// NextDue returns a channel that receives a value when PrepareNext may have work.
func (l *Log) NextDue() <-chan struct{} { return l.nextDue }

// paceNext sets how much of the next segment should hold zeros by now. The zeros begin when an eighth of the active
// segment is used, so that an empty node needs no second file. They then advance a quarter faster than the appends,
// and are complete shortly before they are needed.
func (l *Log) paceNext(active *segment) {
	goal := max(0, active.end-active.size/8) * 5 / 4
	if l.opts.NoSync || l.avgAppend >= hugeAppend || (l.avgAppend >= largeAppend && l.newBlocks.areCheap) {
		goal = 0
	}
	steps := (goal + nextStep - 1) / nextStep
	goal = min(steps*nextStep, l.opts.SegmentBytes)
	if l.nextGoal.Swap(goal) != goal {
		select {
		case l.nextDue <- struct{}{}:
		default:
		}
	}
}

// PrepareNext does a few milliseconds of work on the segment after the active one: it creates the file, or writes
// zeros to it. It reports whether another call would help. Only appends cause such work, and a recycled segment needs
// none.
//
// One goroutine may call it beside the appending goroutine, which waits for a call only to start or to recycle a
// segment. Correctness never depends on it, and a full disk is not an error. The error is ErrDisk, after which all
// writes fail.
func (l *Log) PrepareNext() (more bool, err error) {
	l.sparesMu.Lock()
	defer l.sparesMu.Unlock()
	if err := l.failure(); err != nil {
		return false, err
	}
	lag := l.nextGoal.Load()
	if len(l.ready) > 0 {
		next := l.ready[0]
		lag = min(lag, next.size) - next.zeroed
	}
	if lag <= 0 || lag > maxLag || l.lowSpace.Load() {
		return false, nil
	}
	if len(l.ready) == 0 {
		_, err = l.createSegment(l.opts.SegmentBytes)
		return l.prepared(nil, err)
	}
	next := l.ready[0]
	return l.prepared(next, l.writeZeros(next, next.zeroed+nextStep))
}

// Prepare does a few milliseconds of work that speeds up later appends: it writes zeros ahead of the end of the log,
// within the active segment. It reports whether another call would help. Correctness never depends on it, and a full
// disk is not an error.
//
// The appending goroutine calls it when it has nothing to write. No other may, because the kernel reports a failed
// write to only one of two concurrent syncs of a file.
func (l *Log) Prepare() (more bool, err error) {
	if err := l.failure(); err != nil || len(l.live) == 0 || l.rollOver {
		return false, err
	}
	active := l.live[len(l.live)-1]
	ahead := active.zeroed - active.end
	if ahead < lowAhead {
		l.zeroing = true
	}
	useless := l.opts.NoSync || l.lowSpace.Load() || l.avgAppend >= largeAppend
	if !l.zeroing || useless || ahead >= highAhead || active.zeroed >= active.size {
		l.zeroing = false
		return false, nil
	}
	return l.prepared(active, l.writeZeros(active, active.zeroed+zeroStep))
}

// prepared turns the error of a step on seg into the results of Prepare and PrepareNext. seg may be nil.
func (l *Log) prepared(seg *segment, err error) (more bool, _ error) {
	if err == nil {
		return true, nil
	}
	if _, final := errors.AsType[*syncError](err); !final && (fsys.IsFull(err) || fsys.IsOutOfFiles(err)) {
		return false, nil // Append reports the error once it needs the space
	}
	return false, l.fail("preparing", seg, err)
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
