package replica

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Raft announces each new commit index to each follower with an empty append, which this file calls a notice.
// The follower answers by repeating its last acknowledgement. When operations arrive one at a time, these two
// messages are half of all frames, so they are delayed or dropped unless a client is waiting for them. To Raft
// this looks like a network that delays and loses messages, so safety is not affected.

// eagerFor is how long a follower stays eager after it has sent the leader a request. An eager follower gets
// its notices at once. A follower with clients sends read barriers more often than this, so it stays eager.
const eagerFor = leaseLength

// notices holds back commit notices on the leader, and detects repeated acknowledgements on a follower.
type notices struct {
	followers []follower
	allUntil  time.Duration // all followers are eager until then
	// on a follower, the last acknowledgement that was queued; zero if the next must be sent even if it is a
	// repeat
	acked ack
}

// follower is the leader's record of the notices for one peer.
type follower struct {
	id         uint64
	commit     uint64      // the commit index of the last append that was sent or held
	early      uint64      // the commit index of the last early notice (see early_commit.go)
	told       uint64      // the same, of the last one that needs no witness
	held       *pb.Message // the notice that is held back, or nil
	eagerUntil time.Duration
}

// ack identifies an acknowledgement of the log up to index.
type ack struct{ to, term, index uint64 }

// reset makes all followers eager after a change of role, leader or configuration. A follower may need the
// commit index to take up its new role.
func (n *notices) reset(now time.Duration) {
	n.allUntil, n.acked = now+eagerFor, ack{}
	for i := range n.followers {
		f := &n.followers[i]
		*f = follower{id: f.id, held: f.held, eagerUntil: f.eagerUntil}
	}
}

// setNodes sets the peers that can be followers.
func (n *notices) setNodes(others []uint64, now time.Duration) {
	n.followers = slices.DeleteFunc(n.followers, func(f follower) bool { return f.held == nil && !slices.Contains(others, f.id) })
	for _, id := range others {
		if n.find(id) == nil {
			n.followers = append(n.followers, follower{id: id})
		}
	}
	n.reset(now)
}

func (n *notices) find(id uint64) *follower {
	for i := range n.followers {
		if n.followers[i].id == id {
			return &n.followers[i]
		}
	}
	return nil
}

// markEager notes that a follower is waiting for an entry to be applied.
func (n *notices) markEager(id uint64, now time.Duration) {
	if f := n.find(id); f != nil {
		f.eagerUntil = now + eagerFor
	}
}

func (n *notices) eager(f *follower, now time.Duration) bool {
	return now < max(f.eagerUntil, n.allUntil)
}

// awaited reports whether an eager follower has had no early notice of index yet.
func (n *notices) awaited(index uint64, now time.Duration) bool {
	return slices.ContainsFunc(n.followers, func(f follower) bool { return f.early < index && n.eager(&f, now) })
}

// hold inspects an outgoing append. If it is a notice, hold keeps it for due and returns true. Any append
// replaces the notice held before, because it carries at least the same commit index. An empty append without a
// new commit index is Raft's probe of the follower's log, and is not held.
func (n *notices) hold(m *pb.Message) bool {
	f := n.find(m.GetTo())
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

// due appends to sends the held notices that are news to an eager follower, or all of them if all is set. The caller
// sets all on every Raft tick, because Raft may be waiting for the answer to a notice before it sends more entries.
func (n *notices) due(sends []*pb.Message, now time.Duration, all bool) []*pb.Message {
	for i := range n.followers {
		if f := &n.followers[i]; f.held != nil && (all || (n.eager(f, now) && f.held.GetCommit() > f.told)) {
			sends, f.held = append(sends, f.held), nil
		}
	}
	return sends
}

// received handles a message from a peer. A read barrier makes its sender eager. After new entries or a
// heartbeat, the next acknowledgement is always sent, because the leader may be waiting for one that was lost.
func (n *notices) received(m *pb.Message, now time.Duration) {
	switch t := m.GetType(); {
	case t == pb.MsgReadIndex:
		n.markEager(m.GetFrom(), now)
	case t == pb.MsgHeartbeat, t == pb.MsgApp && len(m.Entries) > 0:
		n.acked = ack{}
	}
}

// isRepeat reports whether m is the same acknowledgement as the previous one, and remembers m for the next
// call.
func (n *notices) isRepeat(m *pb.Message) bool {
	if m.GetType() != pb.MsgAppResp || m.GetTo() == m.GetFrom() {
		return false
	}
	before := n.acked
	n.acked = (ack{m.GetTo(), m.GetTerm(), m.GetIndex()})
	if m.GetReject() {
		n.acked = ack{}
		return false
	}
	return n.acked == before
}
