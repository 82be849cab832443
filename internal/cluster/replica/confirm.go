package replica

import (
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/testkit/mutant"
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
func (c *consensus) expiredVote(m *pb.Message) bool {
	return m.GetType() == pb.MsgVoteResp && !m.GetReject() && c.role == raft.StateCandidate &&
		c.now-c.termBegan > candidacyLimit
}

// confirmDelay returns how long a leader waits between a request and the read barrier that confirms it.
func (c *consensus) confirmDelay() time.Duration {
	voting := 0
	for _, id := range c.config.Nodes() {
		if c.isVoter(uint64(id)) {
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

// confirm handles a recovering node's request, which the node repeats with the same id until it is confirmed.
// It returns this leader's term, and the index that the checkpoint must reach. term is 0 if this node is not
// the leader or is transferring leadership, and last is 0 until a majority has answered.
func (c *consensus) confirm(from uint64, id [16]byte) (term, last uint64) {
	if !c.isLeader() || c.transferring() {
		return 0, 0
	}
	a := c.confirmRequests[from]
	if a == nil || a.id != id || a.term != c.term {
		a = &confirmRequest{id: id, term: c.term, last: c.lastIndex, at: c.now}
		if c.confirmRequests == nil {
			c.confirmRequests = map[uint64]*confirmRequest{}
		}
		c.confirmRequests[from] = a
	}
	if !a.listening && c.now-a.at >= c.confirmDelay() {
		a.listening, a.seq = true, c.barriers.seq
		c.barriers.wait(c.now, func(bool) {})
	}
	if !a.heard && !mutant.On(mutant.RequesterCounts) {
		return c.term, 0
	}
	if mutant.On(mutant.LowCheckpoint) {
		return c.term, 1
	}
	return c.term, a.last
}

// heardMajority confirms the requests that were waiting for read barrier seq, which has just been answered.
func (c *consensus) heardMajority(seq uint64) {
	for _, a := range c.confirmRequests {
		if c.isLeader() && a.term == c.term && a.listening && seq > a.seq {
			a.heard = true
		}
	}
}

// confirmation builds the answer to a recovering node from the results of confirm. If this node does not lead,
// the answer only names the leader. Otherwise it has an offer once the request is confirmed and a checkpoint
// that reaches last exists.
func (s *steps) confirmation(term, last uint64) Confirmation {
	c := Confirmation{Term: term}
	if term == 0 {
		c.Leader = s.consensus.lead
		return c
	}
	if last == 0 {
		return c
	}
	if o := s.offers.atLeast(last); o != nil {
		c.Offer, c.Leader = *o, uint64(s.opts.Node)
	}
	return c
}
