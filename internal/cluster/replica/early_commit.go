package replica

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// With three voters, the leader and one follower are a majority. So the leader need not wait for a follower's
// acknowledgement to tell that same follower about a commit. Once the leader has synced an entry, it sends an early
// notice: an empty append whose commit index is that entry's. Raft applies an entry only after its own node has
// synced it, so the follower applies it exactly when both disks have it. That saves its clients one round trip.
//
// docs/internals/replication.md has the argument for safety.

// earlyCommit is the leader's state for early notices.
type earlyCommit struct {
	// lastChange is the index of the last configuration change that was appended.
	lastChange uint64
	// announced is the highest index in an early notice of this node's latest term as leader. A follower may have
	// answered clients up to it, so read barriers must reach it.
	announced uint64
}

// mayCommitEarly reports whether this leader and any one other voter are enough to commit the entries above the
// commit index.
func (c *consensus) mayCommitEarly() bool {
	// Binaries without level 4 do not expect a barrier whose index is never committed (see barrierAnswered).
	if !c.isLeader() || !c.safety || c.progress.level < command.Level4 || !c.isVoter(c.self) {
		return false
	}
	// The log before this term may hold a change that is not applied yet.
	ownTerm := c.termStart != 0 && c.progress.index >= c.termStart || mutant.On(mutant.EarlyCommitOfOldTerm)
	stable := !c.config.Joint() && c.progress.index >= c.early.lastChange || mutant.On(mutant.EarlyCommitInChange)
	return ownTerm && stable && (len(c.config.Voters) == 3 || mutant.On(mutant.EarlyCommitOfFive))
}

// sendEarlyNotices tells the voters that have clients how far this leader's own log is synced. It must run when Raft
// has no Ready left, so that the notices follow the entries that they refer to.
func (c *consensus) sendEarlyNotices() {
	synced := c.packer.synced // 0 or an entry of this term, because a majority does not commit one of an earlier term
	if mutant.On(mutant.EarlyCommitOfOldTerm) && c.termStart > 0 {
		synced = max(synced, c.termStart-1)
	}
	if synced <= c.commit || !c.notices.awaited(synced, c.now) || !c.mayCommitEarly() {
		return
	}
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		f, sent := c.notices.find(id), pr.Next-1
		index := min(synced, sent)
		// In any other state, the leader does not know which entries are on their way to the follower.
		if f == nil || !c.notices.eager(f, c.now) || pr.State != tracker.StateReplicate || index <= max(c.commit, f.early) ||
			!c.isVoter(id) && !mutant.On(mutant.EarlyCommitOfLearner) {
			return
		}
		f.early, c.early.announced = index, max(c.early.announced, index)
		notice := newMessage()
		*notice.Type, *notice.From, *notice.To, *notice.Term = pb.MsgApp, c.self, id, c.term
		*notice.Index, *notice.LogTerm, *notice.Commit = sent, c.term, index
		c.out.sends = append(c.out.sends, notice)
	})
}

// barrierFloor returns the lowest index with which this leader may answer a read barrier.
func (c *consensus) barrierFloor() uint64 {
	if mutant.On(mutant.BarrierBeforeEarlyCommit) {
		return 0
	}
	return c.early.announced
}
