package diskspace

import (
	"cmp"
	"errors"
	"fmt"
)

const (
	// The headroom is a sixth of the disk, within these limits. The lower one holds a message or transaction of the
	// largest size, 64 MiB, above the log's floor.
	minHeadroom = 80 << 20
	maxHeadroom = 768 << 20
	// maxSegmentBytes is the default size of a log segment on a disk that is not small.
	maxSegmentBytes = 64 << 20
	// tablesInHeadroom sizes the state's tables. A compaction from level 0 reads about 12 memtables of two tables each,
	// and a base level of 8 tables plus what the previous one added. That is 56 tables at worst; 72 fit above its floor.
	tablesInHeadroom = 96
	// A state is small if its size is below the headroom divided by smallStateShare.
	smallStateShare = 12
	// minCopySpace lets small prepared transactions commit on a full disk. The state forwards nothing with so little.
	minCopySpace = 1 << 20
)

// ErrTooSmall means that a disk cannot hold the space that recovering from a full disk needs.
var ErrTooSmall = errors.New("oncemq: the disk is too small")

// Plan divides the space that a node needs in order to free space. All sizes are in bytes.
//
// Consuming and purging write before they free: log entries, then a flush, then moved bodies and compacted tables. So
// senders stop while the headroom is still free, and each kind of write leaves a floor for those that it depends on.
//
//	free space       what stops
//	2 × headroom     history, or earlier on a large disk
//	headroom         credit for senders to backlogs
//	headroom / 2     sends that add to a backlog; the reserve is released
//	headroom / 3     all sends
//	headroom / 4     compactions
//	headroom / 6     the log, except for small segments after a flush
//	0                flushes
type Plan struct {
	// Disk is the size of the disk, or 0 if the system does not report it.
	Disk int64
	// Headroom is the free space, including the reserve, below which senders get no credit.
	Headroom int64
	// Reserve is the part of the headroom that a file protects from other programs.
	Reserve int64
	// Segment is the size of a log segment, and Table that of a table of the state.
	Segment, Table int64

	needed int64 // the smallest disk for these settings
}

// NewPlan returns the plan for a disk. reserve and segment are the operator's settings, or 0 for the defaults.
func NewPlan(disk, reserve, segment int64) Plan {
	p := Plan{Disk: disk, Headroom: maxHeadroom, Segment: cmp.Or(segment, maxSegmentBytes)}
	if disk > 0 {
		p.Segment = cmp.Or(segment, min(maxSegmentBytes, max(1, disk/128>>20)<<20))
		p.Headroom = min(p.Headroom, disk/6)
	}
	if reserve > 0 {
		p.Headroom = min(p.Headroom, 3*reserve)
	}
	p.Headroom = max(p.Headroom, minHeadroom, 4*p.Segment)
	p.needed = max(3*p.Headroom, 4*min(reserve, 1<<60))
	if disk > 0 {
		p.Headroom = min(p.Headroom, disk/3) // a directory that already lives on too small a disk
	}
	p.Table = min(p.Headroom, maxHeadroom) / tablesInHeadroom
	p.Reserve = cmp.Or(reserve, p.Headroom/3)
	p.Headroom = max(p.Headroom, 3*p.Reserve)
	return p
}

// Check returns ErrTooSmall if the disk of the data directory path is too small for the plan.
func (p Plan) Check(path string) error {
	if p.Disk == 0 || p.Disk >= p.needed {
		return nil
	}
	advice := "use a larger disk"
	if p.needed > 3*minHeadroom {
		advice += ", or lower disk-reserve or log-segment"
	}
	return fmt.Errorf("%w: %s is on a disk of %d MiB, and a node needs %d MiB to recover when it is full; %s",
		ErrTooSmall, path, p.Disk>>20, (p.needed+1<<20-1)>>20, advice)
}

// historyFloor is the free space below which a disk is tight. Dropped history takes seconds to free its space, and
// senders must not reach the headroom meanwhile.
func (p Plan) historyFloor() int64 { return p.Headroom + max(p.Headroom, min(p.Disk/50, 4<<30)) }

// logFloor is the free space that the log leaves for flushes: 16 tables, twice what all memtables hold.
func (p Plan) logFloor() int64 { return p.Headroom / 6 }

// copySpace is how many bytes the copies of messages may take before the next measurement. They may make the
// disk full, less the eighth by which a reported limit may be too high. Near that level, workers still get half of what
// is available above their floor.
func (p Plan) copySpace(available int64) uint64 {
	untilFull := available - p.Headroom/2
	return uint64(max(minCopySpace, untilFull-untilFull/8, (available-p.workerFloor())/2))
}

// checkpointReserve is the space that is set aside, in addition to the headroom, for the checkpoint of a small state.
func (p Plan) checkpointReserve() int64 { return min(p.Headroom, maxHeadroom) / smallStateShare }

// workerFloor is the free space that the sends of workers leave for compactions.
func (p Plan) workerFloor() int64 { return p.Headroom / 3 }

// compactionFloor is the free space that a compaction leaves for flushes and the log.
func (p Plan) compactionFloor() int64 { return p.Headroom / 4 }
