package replica

import (
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/cluster/peer"
)

// Raft does not require the commit index to be durable. A node can restart with an older one, and normally
// learns the newer one from the next leader. After a change of voters, there may be no next leader. A node that
// has forgotten that the change is committed still uses the old configuration, so it needs the votes of nodes
// that the change removed. They may refuse, because their logs end with entries that the candidate never got.
//
// So a node that is asked for its vote also reports its commit index and that entry's term. An index and a term
// identify the same entry on every node, and a committed entry stays committed. Any node that has the entry can
// therefore trust the report, whoever sent it. The Raft library offers no way to raise a commit index, so the
// node writes the index to its log and reopens the replica.

// deadlockTicks is how long a node must be without a leader before it uses another node's commit index. Normal
// elections finish sooner.
const deadlockTicks = 4 * electionTicks

// searchBytes is how much of the log hasChange holds in memory at a time.
const searchBytes = 1 << 20

// commitLearner adopts the commit indexes that other nodes report.
type commitLearner struct {
	leadChangedAt time.Duration // when the leader last changed
}

// learnedCommit identifies an entry that another node has reported as committed.
type learnedCommit struct{ index, term uint64 }

// shareCommit sends this node's applied index to the sender of m, if m is a vote request. The index travels in a
// note, a message outside Raft, with the entry's term in Number. Raft answers the vote request separately.
//
// Raft's commit index would not do. Its entry may not be on this node's disk yet, where an overwritten one can still
// have that index, and after an early notice it is not committed until it is.
func shareCommit(v *raftView, m *pb.Message) {
	index := v.progress.index
	if t := m.GetType(); (t != pb.MsgPreVote && t != pb.MsgVote) || !v.safety || index == 0 {
		return
	}
	if term, err := v.storage.Term(index); err == nil {
		v.out.notes = append(v.out.notes, outNote{m.GetFrom(), peer.Note{Kind: peer.NoteCommit, Index: index, Number: term}})
	}
}

// learn adopts the commit index that another node has reported. It does so only if there has been no
// leader for deadlockTicks, this log has the same entry, and the newly committed entries include a
// configuration change.
func (k *commitLearner) learn(v *raftView, n *peer.Note) {
	if !v.safety || v.lead != 0 || v.now-k.leadChangedAt < deadlockTicks*v.limits.Tick || n.Index <= v.commit ||
		n.Index > v.lastIndex {
		return
	}
	if term, err := v.storage.Term(n.Index); err != nil || term != n.Number {
		return
	}
	if !hasChange(v.storage, v.commit+1, n.Index) {
		return
	}
	v.logger.Info("another node reports a committed change of voters; this node is reopening its data to apply it",
		"event", "cluster.changed", "entry", n.Index)
	v.out.learned = &learnedCommit{n.Index, n.Number}
}

// hasChange reports whether the entries from first to last include a configuration change. It returns false if they
// cannot be read.
func hasChange(s *raftStorage, first, last uint64) bool {
	for first <= last {
		entries, err := s.Entries(first, last+1, searchBytes)
		if err != nil || len(entries) == 0 {
			return false
		}
		if slices.ContainsFunc(entries, func(e *pb.Entry) bool { return e.GetType() != pb.EntryNormal }) {
			return true
		}
		first += uint64(len(entries))
	}
	return false
}

// errCommitRaised returns the error that makes the replica reopen after its commit index was raised on disk.
func errCommitRaised(commit uint64) error {
	return fmt.Errorf("%w: entry %d is committed, according to another node", ErrInstalled, commit)
}
