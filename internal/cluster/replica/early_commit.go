package replica

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// With three voters, the leader and one follower are a majority. So the leader need not wait for a follower's
// acknowledgement to tell that same follower about a commit. Once the leader has synced an entry, it sends an early
// notice: an empty append whose commit index is that entry's. Raft applies an entry only after its own node has
// synced it, so the follower applies it exactly when both disks have it. That saves its clients one round trip.
// With five voters the follower also needs a witness (see witness.go).
//
// docs/internals/replication.md has the argument for safety.

// earlyCommit is the leader's state for early notices.
type earlyCommit struct {
	// lastChange is the index of the last configuration change that was appended.
	lastChange uint64
	// announced is the highest index in an early notice of this term. A follower may have
	// answered clients up to it, so read barriers must reach it.
	announced uint64
}

// allowed reports whether followers may commit the entries above the commit index before this leader does.
func (e *earlyCommit) allowed(l *leader) bool {
	// Binaries without level 4 do not expect a barrier whose index is never committed (see barriers.answered).
	if !l.safety || !command.EarlyCommits.In(l.progress.level) || !l.isVoter(l.self) {
		return false
	}
	// The log before this term may hold a change that is not applied yet.
	ownTerm := l.termStart != 0 && l.progress.index >= l.termStart
	stable := !l.config.Joint() && l.progress.index >= e.lastChange
	return ownTerm && stable && (len(l.config.Voters) == 3 || needsWitness(l.raftView))
}

// sendNotices tells the voters that have clients how far this leader's own log is synced. It must run when Raft
// has no Ready left, so that the notices follow the entries that they refer to.
func (e *earlyCommit) sendNotices(l *leader, n *notices) {
	synced := l.packer.synced // 0 or an entry of this term, because a majority does not commit one of an earlier term
	if synced <= l.commit || !n.awaited(synced, l.now) || !e.allowed(l) {
		return
	}
	l.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		f, sent := n.find(id), pr.Next-1
		index := min(synced, sent)
		// In any other state, the leader does not know which entries are on their way to the follower.
		if f == nil || !n.eager(f, l.now) || pr.State != tracker.StateReplicate || index <= max(l.commit, f.early) ||
			!l.isVoter(id) {
			return
		}
		f.early, e.announced = index, max(e.announced, index)
		if needsWitness(l.raftView) {
			note := leaderSynced{term: l.term, index: index, stableFrom: max(l.termStart, e.lastChange)}.pack()
			l.out.notes = append(l.out.notes, outNote{id, note})
			return
		}
		f.told = index
		l.out.sends = append(l.out.sends, earlyNotice(l.raftView, id, sent, index))
	})
}

// earlyNotice returns an empty append from the leader, for a log that ends with the entry last of the current term.
func earlyNotice(v *raftView, to, last, commit uint64) *pb.Message {
	notice := newMessage()
	*notice.Type = pb.MsgApp
	*notice.From = v.lead
	*notice.To = to
	*notice.Term = v.term
	*notice.Index = last
	*notice.LogTerm = v.term
	*notice.Commit = commit
	return notice
}

// barrierFloor returns the lowest index with which this leader may answer a read barrier.
func (e *earlyCommit) barrierFloor() uint64 { return e.announced }
