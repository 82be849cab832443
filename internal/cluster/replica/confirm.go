package replica

import (
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// A node whose data is corrupt may have forgotten its vote, or entries that it acknowledged. Before it rejoins,
// it must request a checkpoint, a copy of the state, that a leader has confirmed. A confirmation means three
// things:
//
//   - The leader has heard from a majority, in its own term, after the request arrived. A read barrier (Raft's
//     ReadIndex) establishes that.
//   - That majority does not include the requester, which answers no heartbeats while it recovers.
//   - The checkpoint covers the leader's whole log as it was when the request arrived.
//
// The checkpoint therefore holds every entry that the requester acknowledged and that can still be committed.
// The requester cannot have voted in a later term for a member of that majority, because a candidate of a later
// term would have rejected this leader. The requester also records a vote for this leader, so that it does not
// vote twice in the leader's term.
//
// With three voters, the majority includes every candidate that the requester may have voted for. With five it
// does not. A candidate outside it could still win with the forgotten vote, and lack entries that the requester
// has acknowledged since. So candidates ignore votes after candidacyLimit, and the leader waits that long
// before it checks its majority.

const (
	// candidacyLimit is how long a candidate counts votes. Raft gives up sooner, unless the process was paused.
	candidacyLimit = 3 * time.Second
	// forgottenVoteWait is candidacyLimit with a margin for clocks that run at different rates.
	forgottenVoteWait = candidacyLimit + 500*time.Millisecond
)

// expiredVote reports whether m is a vote for a candidacy of this node that began more than candidacyLimit ago.
// The caller must drop such a vote.
func (g *logGuard) expiredVote(m *pb.Message) bool {
	return m.GetType() == pb.MsgVoteResp && !m.GetReject() && g.role == raft.StateCandidate &&
		g.now-g.termBegan > candidacyLimit
}

// confirmDelay returns how long a leader waits between a request and the read barrier that confirms it.
func confirmDelay(v *raftView) time.Duration {
	voting := 0
	for _, id := range v.config.Nodes() {
		if v.isVoter(uint64(id)) {
			voting++
		}
	}
	if voting <= 3 {
		return 0
	}
	return forgottenVoteWait
}

// confirmRequest is the leader's record of one recovering node's request.
type confirmRequest struct {
	id   [16]byte
	term uint64 // the leader's term when the request arrived
	last uint64 // the leader's last index at that time
	// at is when the request arrived.
	at time.Duration
	// listening is set once confirmDelay has passed. seq is then the ID of the last read barrier that had been
	// sent by that time, so only barriers with higher IDs count.
	listening bool
	seq       uint64
	// heard is set once a majority has answered a later barrier.
	heard bool
}

// confirmRequests holds the requests that a leader has had, by node ID.
type confirmRequests map[uint64]*confirmRequest

// confirm handles a recovering node's request, which the node repeats with the same id until it is confirmed.
// It returns this leader's term, and the index that the checkpoint must reach. last is 0 until a majority
// has answered.
func (all confirmRequests) confirm(v *raftView, b *barriers, from uint64, id [16]byte) (term, last uint64) {
	a := all[from]
	if a == nil || a.id != id || a.term != v.term {
		a = &confirmRequest{id: id, term: v.term, last: v.lastIndex, at: v.now}
		all[from] = a
	}
	if !a.listening && v.now-a.at >= confirmDelay(v) {
		a.listening, a.seq = true, b.seq
		b.wait(v.now, func(bool) {})
	}
	if !a.heard {
		return v.term, 0
	}
	return v.term, a.last
}

// heardMajority confirms the requests that were waiting for read barrier seq, which has just been answered.
func (all confirmRequests) heardMajority(term, seq uint64) {
	for _, a := range all {
		if a.term == term && a.listening && seq > a.seq {
			a.heard = true
		}
	}
}

// confirmation answers a recovering node's request. If this node does not lead, or is transferring leadership,
// the answer only names the leader. Otherwise it has an offer once the request is confirmed and a checkpoint
// that reaches far enough exists.
func (s *steps) confirmation(from uint64, id [16]byte) Confirmation {
	l := s.consensus.leader
	if l == nil || l.transferring() {
		return Confirmation{Leader: s.consensus.lead}
	}
	term, last := l.confirms.confirm(l.raftView, &s.consensus.barriers, from, id)
	c := Confirmation{Term: term}
	if last == 0 {
		return c
	}
	if o := s.offers.atLeast(last); o != nil {
		c.Offer, c.Leader = *o, uint64(s.opts.Node)
	}
	return c
}
