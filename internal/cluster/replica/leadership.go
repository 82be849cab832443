package replica

import (
	"context"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/peer"
)

// mayStop reports whether this node can be stopped without costing the cluster its majority, and explains why.
// The only voter of a cluster may always be stopped, because waiting would not help. A leader counts the voters
// that are connected and keeping up. A follower knows only which are connected.
func mayStop(v *raftView, l *leader) (ok bool, why string) {
	switch {
	case v.soleVoter():
		return true, "this node is the only voter: the cluster is unavailable without it"
	case !v.isVoter(v.self):
		return true, "this node doesn't vote"
	case v.lead == 0:
		return false, "no leader is known"
	}
	fit := map[command.NodeID]bool{}
	for id, up := range v.connected {
		fit[command.NodeID(id)] = up
	}
	if l != nil {
		v.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
			fit[command.NodeID(id)] = l.keepsUp(id, pr)
		})
	}
	for _, voters := range [][]command.NodeID{v.config.Voters, v.config.Outgoing} {
		n := 0
		for _, id := range voters {
			if uint64(id) != v.self && fit[id] {
				n++
			}
		}
		if len(voters) > 0 && n <= len(voters)/2 {
			return false, fmt.Sprintf(
				"without this node, %d of %d voters would be reachable and up to date; a majority is needed",
				n, len(voters))
		}
	}
	return true, "a majority of the voters is reachable without this node"
}

// Transfer moves leadership to the node to, or to any suitable voter if to is 0, and returns once the new
// leader is known. It may be called on any node. It returns ErrNoQuorum if there is no leader, and
// ErrNotLeading with a reason if leadership has not moved in time or ctx ends.
func (r *Replica) Transfer(ctx context.Context, to command.NodeID) error {
	before := r.Status()
	switch {
	case before.Leader == 0:
		return fmt.Errorf("no leader is known: %w", ErrNoQuorum)
	case before.Leader == to:
		return nil
	}
	moved := func(leader command.NodeID) bool {
		return leader != 0 && leader != before.Leader && (to == 0 || leader == to)
	}
	var askedIn uint64 // the term whose leader was asked last
	r.waitUntil(ctx, func() bool {
		now := r.Status()
		// The chosen successor can lose its election, for example if its disk is slow. The request is then
		// repeated to the winner.
		if now.Leader != 0 && now.Term != askedIn && !moved(now.Leader) {
			askedIn = now.Term
			r.askTransfer(now.Leader, to)
		}
		return moved(now.Leader)
	})
	now := r.Status()
	switch {
	case moved(now.Leader):
		return nil
	case to == 0:
		return fmt.Errorf("%w: node %d still leads; no other voter is reachable and up to date",
			ErrNotLeading, now.Leader)
	default:
		return fmt.Errorf(
			"%w: node %d leads; node %d must be a voter that is reachable, up to date and not being removed",
			ErrNotLeading, now.Leader, to)
	}
}

// askTransfer asks the leader, which may be this node, to transfer leadership.
func (s *steps) askTransfer(lead, to command.NodeID) {
	if lead == s.opts.Node {
		s.events.put(event{kind: evTransfer, from: uint64(to)})
	} else {
		s.network.SendNote(uint64(lead), peer.Note{Kind: peer.NoteTransfer, Node: uint64(to)})
	}
}

// StepDown transfers leadership away if this node is the leader. It returns the same errors as Transfer.
func (r *Replica) StepDown(ctx context.Context) error {
	if st := r.Status(); st.Leader != st.Node {
		return nil
	}
	return r.Transfer(ctx, 0)
}
