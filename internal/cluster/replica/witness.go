package replica

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/peer"
)

// With five voters, the leader and one follower lack a third disk for a majority. So the leader's early notice (see
// early_commit.go) is only a note, and the follower acts on it once a witness has synced the entry too. A witness is
// any other voting follower. Its report travels while the acknowledgements travel to the leader.
//
// docs/internals/replication.md has the argument for safety.

// witnessFor is how long a follower reports to another one that has asked for it. The other asks twice as often.
const witnessFor = 2 * time.Second

// witnesses is a follower's state for early commits among five voters.
type witnesses struct {
	askAt  time.Duration // when this node next asks the others for reports
	notice leaderSynced  // the latest
	peers  []witness
}

// witness is what a follower knows about another one.
type witness struct {
	id          uint64
	term, index uint64        // its latest report
	wantsUntil  time.Duration // it gets this node's reports until then
}

func needsWitness(v *raftView) bool {
	return len(v.config.Voters) == 5 && command.Witnesses.In(v.progress.level)
}

func (w *witnesses) peer(id uint64) *witness {
	at := slices.IndexFunc(w.peers, func(p witness) bool { return p.id == id })
	if at < 0 {
		at = len(w.peers)
		w.peers = append(w.peers, witness{id: id})
	}
	return &w.peers[at]
}

// ask requests the other voters' reports, if that is due. Only a follower with clients calls it.
func (w *witnesses) ask(v *raftView) {
	if v.now < w.askAt || !needsWitness(v) || !v.isVoter(v.self) {
		return
	}
	w.askAt = v.now + witnessFor/2
	for _, id := range v.others {
		if v.isVoter(id) {
			v.out.notes = append(v.out.notes, outNote{id, peer.Note{Kind: peer.NoteWantSynced}})
		}
	}
}

// report passes this node's acknowledgement on to the followers that want it. Its entries must be synced.
func (w *witnesses) report(v *raftView, synced ack) {
	note := peer.Note{Kind: peer.NoteFollowerSynced, Index: synced.index, Number: synced.term}
	for _, p := range w.peers {
		if synced.index > 0 && v.now < p.wantsUntil && p.id != synced.to {
			v.out.notes = append(v.out.notes, outNote{p.id, note})
		}
	}
}

func (w *witnesses) onNote(now time.Duration, from uint64, n *peer.Note) {
	switch n.Kind {
	case peer.NoteWantSynced:
		w.peer(from).wantsUntil = now + witnessFor
	case peer.NoteFollowerSynced:
		p := w.peer(from)
		p.term, p.index = n.Number, n.Index
	default:
		w.notice = unpackLeaderSynced(n)
	}
}

// committed returns the highest index that the leader and a witness have synced and that this node's log has, or 0.
// The view must be up to date, so Raft must have no Ready left.
func (w *witnesses) committed(v *raftView) uint64 {
	// Once this node has applied that much, it has the leader's voters, and its later entries are all the leader's.
	if w.notice.term != v.term || v.lead == 0 || v.progress.index < w.notice.stableFrom {
		return 0
	}
	var witnessed uint64
	for _, p := range w.peers {
		if p.term == v.term && v.isVoter(p.id) {
			witnessed = max(witnessed, p.index)
		}
	}
	return min(w.notice.index, witnessed, v.lastIndex)
}

// commit raises Raft's commit index, with the append that a leader of three voters would have sent. It reports whether
// it did.
func (w *witnesses) commit(v *raftView) bool {
	index := w.committed(v)
	if index <= v.commit {
		return false
	}
	_ = v.node.Step(earlyNotice(v, v.self, v.lastIndex, index))
	return true
}

// lastAck returns the last acknowledgement to a leader among a storage write's responses, or the zero value.
func lastAck(responses []*pb.Message) (last ack) {
	for _, m := range responses {
		if m.GetType() == pb.MsgAppResp && !m.GetReject() && m.GetTo() != m.GetFrom() {
			last = ack{m.GetTo(), m.GetTerm(), m.GetIndex()}
		}
	}
	return last
}
