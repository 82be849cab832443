package replica

import (
	"fmt"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/storage"
)

// logGuard compares peers' messages with this node's log and term, before Raft sees them.
type logGuard struct {
	*raftView
	lastOnDisk func() uint64                      // the last index on disk
	termAt     func(index uint64) (uint64, error) // the term of an entry on disk
	// The leader of disputedTerm has first contradicted this node at disputedAt.
	disputedTerm uint64
	disputedAt   time.Duration
}

// checkHeartbeat returns a corruption error if m is a heartbeat that shows that this node has lost entries
// which it acknowledged. That happens if a disk lies about a sync, or if an older copy of the data directory is
// put back.
//
// A heartbeat's commit index is never above what its receiver has acknowledged as synced in that term, so an
// index past the end of the log proves the loss. Raft would panic on it. The log cannot detect such a loss by
// itself (docs/format/log.md). The node must not continue, because its acknowledgements counted towards
// majorities (see [8.2] in internal/rules.md).
func (g *logGuard) checkHeartbeat(m *pb.Message) error {
	if m.GetType() != pb.MsgHeartbeat || m.GetTerm() < g.term {
		return nil
	}
	return g.checkAcknowledged(m.GetCommit(), m.GetFrom())
}

// checkAcknowledged returns a corruption error if the log ends before index, although the node with the ID by
// claims that this node has acknowledged that entry.
//
// The claim comes from a heartbeat, or from the leader's announcement of the index that every node has on disk.
// The announcement covers a case that heartbeats miss. A new leader has no acknowledgement from this node, so
// its heartbeats claim nothing, and it may already have truncated the entries that this node lacks.
func (g *logGuard) checkAcknowledged(index, by uint64) error {
	last := g.lastOnDisk()
	if index <= last {
		return nil
	}
	return fmt.Errorf("%w: this node acknowledged entry %d, according to node %d, but its log ends at %d: "+
		"the disk lost synced data, or an older copy was restored; "+
		"it must not vote until it has fetched those entries from a leader", storage.ErrCorrupt, index, by, last)
}
