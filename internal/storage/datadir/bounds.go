package datadir

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// StartInfo holds what Raft needs to know when a node starts: about the log, and about the state, which is the
// broker's data after applying that log.
type StartInfo struct {
	// State is Raft's hard state from the log, with Commit raised to at least Applied. The stored commit index
	// can lag, because the log does not sync for a new commit index alone. Raising it is safe, because every
	// applied entry was committed.
	State wal.HardState
	// First and Last are the indexes of the log's first and last entries, and Applied is the state's applied
	// index. The node must apply the entries from Applied+1 to State.Commit again.
	First, Last, Applied uint64
}

// LogBounds is the part of a [wal.Log] that CheckBounds uses.
type LogBounds interface {
	HardState() wal.HardState
	FirstIndex() uint64
	LastIndex() uint64
	Path() string
}

// StateBounds is the part of a [kv.State] that CheckBounds uses.
type StateBounds interface {
	AppliedIndex() uint64
	Path() string
}

// CheckBounds checks that log and state fit together. It returns ErrCorrupt if the log ends before the applied
// index or the commit index, or if there is a gap between the applied index and the log's first entry. Each of
// these means that part of the directory is missing.
func CheckBounds(l LogBounds, s StateBounds) (StartInfo, error) {
	start := StartInfo{State: l.HardState(), First: l.FirstIndex(), Last: l.LastIndex(), Applied: s.AppliedIndex()}
	if start.Applied > start.Last {
		return start, fmt.Errorf("%w: the state in %s has entry %d applied, the log in %s ends at %d; "+
			"the end of the log is gone: put it back, or let the node rejoin from its peers",
			storage.ErrCorrupt, s.Path(), start.Applied, l.Path(), start.Last)
	}
	start.State.Commit = max(start.State.Commit, start.Applied)
	if start.State.Commit > start.Last {
		return start, fmt.Errorf("%w: the log in %s says that entry %d was committed, and ends at %d; "+
			"its end is gone: put it back, or let the node rejoin from its peers",
			storage.ErrCorrupt, l.Path(), start.State.Commit, start.Last)
	}
	if start.First > start.Applied+1 {
		return start, storage.WithLoss(storage.LostState, fmt.Errorf(
			"%w: the state in %s has entry %d applied, the log in %s begins at %d; the entries in between are gone",
			storage.ErrCorrupt, s.Path(), start.Applied, l.Path(), start.First))
	}
	return start, nil
}
