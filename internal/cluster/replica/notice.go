package replica

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Raft tells each follower of each new commit index by an append without entries, a notice, and the follower acknowledges again what it has
// acknowledged before: half of all frames, where operations come one at a time. Both are left out here where nobody waits for them. To raft
// that is a network that delays and loses messages, so nothing that is promised hangs on it.

// eagerFor is how long a follower gets its notices at once after it has asked for something. One with clients renews its lease sooner.
const eagerFor = leaseLength

// notices is what a leader has told its followers of the commit index, and what a follower has acknowledged.
type notices struct {
	followers []follower
	allUntil  time.Duration // all are eager until then
	acked     ack           // the last that was queued, zero where the next has to go whatever it says
}

// follower is one that gets notices.
type follower struct {
	id         uint64
	commit     uint64      // the highest that was sent or is held
	held       *pb.Message // nil: none
	eagerUntil time.Duration
}

// ack is an acknowledgement of the log up to index.
type ack struct{ to, term, index uint64 }

// reset is for a new role, leader or configuration. Who follows may need to know what is committed to take its new part.
func (n *notices) reset(now time.Duration) {
	n.allUntil, n.acked = now+eagerFor, ack{}
	for i := range n.followers {
		n.followers[i].commit = 0
	}
}

// setNodes changes who the followers may be.
func (n *notices) setNodes(others []uint64, now time.Duration) {
	n.followers = slices.DeleteFunc(n.followers, func(f follower) bool { return f.held == nil && !slices.Contains(others, f.id) })
	for _, id := range others {
		if n.of(id) == nil {
			n.followers = append(n.followers, follower{id: id})
		}
	}
	n.reset(now)
}

func (n *notices) of(id uint64) *follower {
	for i := range n.followers {
		if n.followers[i].id == id {
			return &n.followers[i]
		}
	}
	return nil
}

// asked notes that a follower waits for something to be applied.
func (n *notices) asked(id uint64, now time.Duration) {
	if f := n.of(id); f != nil {
		f.eagerUntil = now + eagerFor
	}
}

// holds takes an append, and says that it is a notice, which due gives back. Any later append says all that it does. One without
// entries and without news is raft's question where the follower stands, and goes.
func (n *notices) holds(m *pb.Message) bool {
	f := n.of(m.GetTo())
	if f == nil {
		return false
	}
	f.held = nil
	if len(m.Entries) == 0 && m.GetCommit() > f.commit {
		f.held = m
	}
	f.commit = m.GetCommit()
	return f.held != nil
}

// due appends the notices that go now to sends: those of eager followers, or all. All go with each tick, as one may be raft's question too.
func (n *notices) due(sends []*pb.Message, now time.Duration, all bool) []*pb.Message {
	for i := range n.followers {
		if f := &n.followers[i]; f.held != nil && (all || now < max(f.eagerUntil, n.allUntil)) {
			sends, f.held = append(sends, f.held), nil
		}
	}
	return sends
}

// heard takes a peer's message. Behind entries or a heartbeat the leader may be waiting for an acknowledgement that was lost.
func (n *notices) heard(m *pb.Message, now time.Duration) {
	switch t := m.GetType(); {
	case t == pb.MsgReadIndex:
		n.asked(m.GetFrom(), now)
	case t == pb.MsgHeartbeat, t == pb.MsgApp && len(m.Entries) > 0:
		n.acked = ack{}
	}
}

// repeats says that a response is the same acknowledgement as the one before.
func (n *notices) repeats(m *pb.Message) bool {
	if m.GetType() != pb.MsgAppResp || m.GetTo() == m.GetFrom() {
		return false
	}
	before := n.acked
	if n.acked = (ack{m.GetTo(), m.GetTerm(), m.GetIndex()}); m.GetReject() {
		n.acked = ack{}
		return false
	}
	return n.acked == before
}
