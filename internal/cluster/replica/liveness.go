package replica

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/peer"
)

// liveness is the evidence from which a leader decides that a node is dead, and ends its epoch (see epoch.go). It
// outlasts a term: followers collect refused dials, and Raft can still release the leases of a deposed leader.
type liveness struct {
	lastAnswer   map[uint64]time.Duration // when a node last answered a heartbeat or an append
	lastGrant    map[uint64]time.Duration // when a node's last read barrier was answered, which renewed its lease
	proposedDown map[uint64]nodeDown      // the last NodeDown that was proposed for a node
	// refused[n][w] is when a dial of node n by node w, which may be this node, was last refused.
	refused map[uint64]map[uint64]time.Duration
}

// nodeDown describes a NodeDown command that has been proposed.
type nodeDown struct {
	epoch command.Epoch
	at    time.Duration
}

func newLiveness() liveness {
	return liveness{
		lastAnswer: map[uint64]time.Duration{}, lastGrant: map[uint64]time.Duration{}, proposedDown: map[uint64]nodeDown{},
		refused: map[uint64]map[uint64]time.Duration{},
	}
}

// setNodes sets the other nodes. A new one is treated as if it had just answered.
func (e *liveness) setNodes(others []uint64, now time.Duration) {
	for n := range e.lastAnswer {
		if !slices.Contains(others, n) {
			delete(e.lastAnswer, n)
			delete(e.lastGrant, n)
			delete(e.proposedDown, n)
			delete(e.refused, n)
		}
	}
	for _, n := range others {
		if _, ok := e.lastAnswer[n]; !ok {
			e.lastAnswer[n] = now
		}
	}
}

// received handles a peer's Raft message. Only a response shows that the network works in both directions. A
// node that can send but not receive keeps asking for votes and leases, although it cannot serve its clients.
func (e *liveness) received(m *pb.Message, now time.Duration) {
	if t := m.GetType(); t == pb.MsgHeartbeatResp || t == pb.MsgAppResp {
		e.lastAnswer[m.GetFrom()] = now
	}
}

// silent reports whether another node has stopped answering this leader.
func (e *liveness) silent(node uint64, now time.Duration) bool {
	at, known := e.lastAnswer[node]
	return known && now-at >= silenceLimit
}

// granted records that the leader has answered a node's read barrier, which renews that node's lease [3.8].
func (e *liveness) granted(node uint64, now time.Duration) { e.lastGrant[node] = now }

// elected assumes that every node has just answered and has just been granted a lease, because a new leader
// cannot know what its predecessor granted.
func (e *liveness) elected(now time.Duration) {
	e.resetSilence(now)
	clear(e.proposedDown)
	for n := range e.lastAnswer {
		e.lastGrant[n] = now
	}
}

// leaseExpired reports whether the last lease that a node was granted has certainly expired.
func (e *liveness) leaseExpired(node uint64, now time.Duration) bool {
	at, ok := e.lastGrant[node]
	return !ok || now-at >= silenceLimit
}

// resetSilence treats every node as if it had just answered.
func (e *liveness) resetSilence(now time.Duration) {
	for n := range e.lastAnswer {
		e.lastAnswer[n] = now
	}
}

// refusedDial records that the node witness tried to connect to node, and that the connection was refused.
func (e *liveness) refusedDial(node, witness uint64, now time.Duration) {
	if e.refused[node] == nil {
		e.refused[node] = map[uint64]time.Duration{}
	}
	e.refused[node][witness] = now
}

// endProposed reports whether the leader has proposed to end a node's current epoch. Until that end is applied,
// the node's read barriers must not be answered. It would get a lease that outlasts its epoch, and keep writing
// deliveries that the cluster has given to other consumers [3.8].
func (e *liveness) endProposed(node uint64, epochs []nodeEpoch) bool {
	down, ok := e.proposedDown[node]
	return ok && slices.Contains(epochs, nodeEpoch{command.NodeID(node), down.epoch})
}

// processGone reports whether two nodes have recently had their connections to node refused. That shows that
// its process has exited, so there is no lease to wait for. A cluster of two nodes has no second witness, and
// has to wait for silenceLimit.
func (e *liveness) processGone(node uint64, now time.Duration) bool {
	n := 0
	for _, at := range e.refused[node] {
		if now-at < refusedFor {
			n++
		}
	}
	return n >= 2
}

// withholdsLease reports whether the leader must ignore a node's read barrier, because its epoch is about to
// end.
func (e *liveness) withholdsLease(v *raftView, node uint64) bool {
	return e.silent(node, v.now) || e.endProposed(node, v.progress.epochs) || v.leavingVoter(node)
}

// endDeadEpochs proposes to end the epochs of dead nodes.
func (l *leader) endDeadEpochs() {
	for _, ne := range l.progress.epochs {
		node := uint64(ne.node)
		if node == l.self {
			continue
		}
		// if so, it is repeated, because the proposal may have been dropped
		proposed := l.liveness.endProposed(node, l.progress.epochs)
		lapsed := l.now-l.liveness.lastAnswer[node] >= silenceLimit && l.liveness.leaseExpired(node, l.now)
		if !proposed && !lapsed && !l.liveness.processGone(node, l.now) {
			continue
		}
		if proposed && l.now-l.liveness.proposedDown[node].at < downEvery {
			continue
		}
		l.liveness.proposedDown[node] = nodeDown{ne.epoch, l.now}
		l.logger.Warn("ending a node's epoch", "event", "node.epoch", "node", node, "epoch", uint64(ne.epoch),
			"gone", l.liveness.processGone(node, l.now), "silent for", l.now-l.liveness.lastAnswer[node])
		l.proposeSystem(&command.NodeDown{Node: ne.node, Epoch: ne.epoch})
	}
}

// proposeNodeUp proposes a new epoch for a node.
func (l *leader) proposeNodeUp(node uint64, note peer.Note) {
	announcement, err := command.DecodeAnnouncement(note.Data)
	if err != nil {
		l.logger.Error("cannot decode a node's announcement", "event", "cluster.peer", "node", node, "error", err)
		return
	}
	delete(l.liveness.refused, node)
	l.proposeSystem(&command.NodeUp{Node: command.NodeID(node), Nonce: note.Nonce, Announcement: announcement})
}

// mayBeCurrent reports whether an epoch is current, or began after everything that this replica has applied.
// The second test works because an epoch is the index of its NodeUp entry.
func (l *leader) mayBeCurrent(ne nodeEpoch) bool {
	return uint64(ne.epoch) > l.progress.index || slices.Contains(l.progress.epochs, ne)
}

// leavingVoterHasLease reports whether a node that the joint change removes may still have a lease.
func (l *leader) leavingVoterHasLease() bool {
	return slices.ContainsFunc(l.config.Outgoing, func(id command.NodeID) bool {
		return uint64(id) != l.self && l.leavingVoter(uint64(id)) && !l.liveness.leaseExpired(uint64(id), l.now)
	})
}
