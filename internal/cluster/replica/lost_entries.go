package replica

import (
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/storage"
)

// logGuard compares peers' messages with this node's log and term, before Raft sees them.
type logGuard struct {
	*raftView
	lastOnDisk func() uint64                      // the last index on disk
	termAt     func(index uint64) (uint64, error) // the term of an entry on disk
}

// checkHeartbeat returns a corruption error if m is a heartbeat that shows that this node has lost entries
// which it acknowledged. That happens if a disk lies about a sync, or if an older copy of the data directory is
// put back.
//
// A heartbeat's commit index is never above what its receiver has acknowledged as synced in that term, so an
// index past the end of the log proves the loss. Raft would panic on it. The log cannot detect such a loss by
// itself (docs/format/log.md). The node must not continue, because its acknowledgements counted towards
// majorities (see [8.2] in docs/internals/rules.md).
func (g *logGuard) checkHeartbeat(m *pb.Message) error {
	if m.GetType() != pb.MsgHeartbeat || m.GetTerm() < g.term {
		return nil
	}
	return g.checkAcknowledged(m.GetCommit(), m.GetFrom())
}

// checkAppend returns a corruption error if m is an append that shows that this node's log has the wrong entry at an
// applied index. That happens if the disk lost the entries that replaced those of an earlier leader. The log is then
// long enough for the other checks, and Raft would reject the leader's appends for ever.
//
// Only an entry that the sender knows to be committed proves this. An empty append does not count, because it may be
// an early notice. With safety off, applied entries need not be committed.
func (g *logGuard) checkAppend(m *pb.Message) error {
	index := m.GetIndex()
	if m.GetType() != pb.MsgApp || len(m.Entries) == 0 || m.GetTerm() < g.term || !g.safety ||
		index > min(m.GetCommit(), g.progress.index) {
		return nil
	}
	if term, err := g.termAt(index); err == nil && term != m.GetLogTerm() {
		return fmt.Errorf("%w: committed entry %d has term %d, according to node %d, but term %d in this node's log: "+
			"the disk lost synced data; the node must not vote until it has fetched the state from a leader",
			storage.ErrCorrupt, index, m.GetLogTerm(), m.GetFrom(), term)
	}
	return nil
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
