package replica

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// An epoch is one period in which a node may serve clients. It begins when the node's NodeUp command is
// applied, and is identified by that entry's index. It ends with a NodeDown command or the node's next NodeUp.
// The state then closes the node's connections, gives their messages to other consumers, and ignores any late
// commands from that epoch.
//
// A node writes deliveries to its clients only while it holds a lease (see barrier.go). So before the leader
// ends the epoch of a node that may still be running, it stops renewing that node's lease and waits until the
// lease has expired. Nodes send their requests to the leader as notes, which are small messages outside Raft.

const (
	// silenceLimit is how long a node may fail to answer the leader. After that the leader grants it no further
	// lease. Once silenceLimit has also passed since the last grant, the leader ends the node's epoch. The
	// limit is longer than leaseLength, so the node has stopped writing deliveries by then (see [3.8] in
	// docs/internals/rules.md).
	silenceLimit = 1500 * time.Millisecond
	// epochRequestEvery is how often a node without an epoch asks for one.
	epochRequestEvery = 200 * time.Millisecond
	// resignEvery is how often a node repeats its request to end an epoch that it no longer serves.
	resignEvery = time.Second
	// downEvery is how often the leader repeats the NodeDown command for a node.
	downEvery = 300 * time.Millisecond
	// refusedFor is how long a refused connection attempt counts as evidence that a node's process is gone.
	refusedFor = 3 * time.Second
	// A running node whose epoch is ended three times within flapWindow waits flapPause before it asks for
	// another epoch.
	flapWindow = 10 * time.Second
	flapPause  = 5 * time.Second
	// A node closes its client connections when it has been applying entries more than closeAfterLag late, or
	// has been without a lease for closeAfterLeaseless [3.5, 3.8].
	closeAfterLag       = 10 * time.Second
	closeAfterLeaseless = 5 * time.Second
	// closeAfterNoFirstLease replaces closeAfterLeaseless when a node gets a client after having none, until
	// its first lease. A node without clients does not notice that it is cut off. The limit is shorter because
	// the client may already have lost time at another node.
	closeAfterNoFirstLease = 2 * time.Second
	// notReadyLag is the lag above which a node is not ready.
	notReadyLag = 2 * time.Second
)

// epochs holds both sides of the epoch protocol [1.2]. Every node asks the leader for an epoch of its own. The
// leader proposes the commands that begin and end the epochs of all nodes, and uses the maps here to decide
// when a node is dead.
type epochs struct {
	requestAt time.Duration // when this node may next ask for an epoch
	endedAt   []time.Duration
	abandoned bool // this node has given up its epoch, and has told its apply step to close the clients
	// resignAt is when this node may next ask the leader to end an epoch that it no longer serves.
	resignAt time.Duration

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

func newEpochs() epochs {
	return epochs{
		lastAnswer: map[uint64]time.Duration{}, lastGrant: map[uint64]time.Duration{}, proposedDown: map[uint64]nodeDown{},
		refused: map[uint64]map[uint64]time.Duration{},
	}
}

// setNodes sets the other nodes. A new one is treated as if it had just answered.
func (e *epochs) setNodes(others []uint64, now time.Duration) {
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
func (e *epochs) received(m *pb.Message, now time.Duration) {
	if t := m.GetType(); t == pb.MsgHeartbeatResp || t == pb.MsgAppResp || mutant.On(mutant.OneWayIsAlive) {
		e.lastAnswer[m.GetFrom()] = now
	}
}

// silent reports whether another node has stopped answering this leader.
func (e *epochs) silent(node uint64, now time.Duration) bool {
	at, known := e.lastAnswer[node]
	return known && now-at >= silenceLimit
}

// granted records that the leader has answered a node's read barrier, which renews that node's lease [3.8].
func (e *epochs) granted(node uint64, now time.Duration) { e.lastGrant[node] = now }

// elected assumes that every node has just answered and has just been granted a lease, because a new leader
// cannot know what its predecessor granted.
func (e *epochs) elected(now time.Duration) {
	e.resetSilence(now)
	clear(e.proposedDown)
	for n := range e.lastAnswer {
		e.lastGrant[n] = now
	}
}

// leaseExpired reports whether the last lease that a node was granted has certainly expired.
func (e *epochs) leaseExpired(node uint64, now time.Duration) bool {
	at, ok := e.lastGrant[node]
	return !ok || now-at >= silenceLimit
}

// resetSilence treats every node as if it had just answered.
func (e *epochs) resetSilence(now time.Duration) {
	for n := range e.lastAnswer {
		e.lastAnswer[n] = now
	}
}

// refusedDial records that the node witness tried to connect to node, and that the connection was refused.
func (e *epochs) refusedDial(node, witness uint64, now time.Duration) {
	if e.refused[node] == nil {
		e.refused[node] = map[uint64]time.Duration{}
	}
	e.refused[node][witness] = now
}

// endProposed reports whether the leader has proposed to end a node's current epoch. Until that end is applied,
// the node's read barriers must not be answered. It would get a lease that outlasts its epoch, and keep writing
// deliveries that the cluster has given to other consumers [3.8].
func (e *epochs) endProposed(node uint64, epochs []nodeEpoch) bool {
	down, ok := e.proposedDown[node]
	return ok && slices.Contains(epochs, nodeEpoch{command.NodeID(node), down.epoch})
}

// processGone reports whether two nodes have recently had their connections to node refused. That shows that
// its process has exited, so there is no lease to wait for. A cluster of two nodes has no second witness, and
// has to wait for silenceLimit.
func (e *epochs) processGone(node uint64, now time.Duration) bool {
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
func (c *consensus) withholdsLease(node uint64) bool {
	return c.epochs.silent(node, c.now) || c.epochs.endProposed(node, c.progress.epochs) || c.leavingVoter(node)
}

// epochTimers maintains this node's own epoch. On the leader, it also ends the epochs of dead nodes.
func (c *consensus) epochTimers() {
	c.maintainEpoch()
	if !c.isLeader() {
		return
	}
	for _, ne := range c.progress.epochs {
		node := uint64(ne.node)
		if node == c.self {
			continue
		}
		// if so, it is repeated, because the proposal may have been dropped
		proposed := c.epochs.endProposed(node, c.progress.epochs)
		lapsed := c.now-c.epochs.lastAnswer[node] >= silenceLimit && c.epochs.leaseExpired(node, c.now)
		if !proposed && !lapsed && !c.epochs.processGone(node, c.now) {
			continue
		}
		if proposed && c.now-c.epochs.proposedDown[node].at < downEvery {
			continue
		}
		c.epochs.proposedDown[node] = nodeDown{ne.epoch, c.now}
		c.logger.Warn("ending a node's epoch", "event", "node.epoch", "node", node, "epoch", uint64(ne.epoch),
			"gone", c.epochs.processGone(node, c.now), "silent for", c.now-c.epochs.lastAnswer[node])
		c.proposeSystem(&command.NodeDown{Node: ne.node, Epoch: ne.epoch})
	}
}

// proposeSystem queues a command of the leader itself. Unlike the commands of clients, it has no sequence
// number and is not resent, so the caller must repeat it if it is lost.
func (c *consensus) proposeSystem(cmd command.Command) {
	c.packer.system = append(c.packer.system, cmd)
}

// maintainEpoch asks for an epoch while the node has none, and gives up an epoch that the node can no longer
// serve.
func (c *consensus) maintainEpoch() {
	epoch, nonce, wanted := c.proposals.currentEpoch()
	if epoch != 0 {
		if c.abandonIfUnfit(); c.epochs.abandoned {
			// do not wait for the apply step to end the epoch locally, because it may be stuck
			c.resign(epoch)
		}
		return
	}
	c.epochs.abandoned = false
	if c.progress.members.outside(c.self) || !wanted || c.lead == 0 || !c.safety && !c.isLeader() ||
		c.now < c.epochs.requestAt {
		return
	}
	if c.lag.at(c.now) > notReadyLag {
		for _, ne := range c.progress.epochs {
			if uint64(ne.node) == c.self {
				c.resign(ne.epoch)
			}
		}
		return
	}
	c.epochs.requestAt = c.now + epochRequestEvery
	c.notifyLeader(peer.Note{Kind: peer.NoteNodeUp, Nonce: nonce, Data: command.AppendAnnouncement(nil, &c.announcement)})
}

// resign asks the leader to end an epoch that this node has stopped serving. A lagging node asks for no new
// epoch, but still answers heartbeats. Without this request, its clients' messages and client IDs would stay
// reserved.
func (c *consensus) resign(epoch command.Epoch) {
	if c.now < c.epochs.resignAt || mutant.On(mutant.GivenUpEpochStays) {
		return
	}
	c.epochs.resignAt = c.now + resignEvery
	c.notifyLeader(peer.Note{Kind: peer.NoteNodeDown, Index: uint64(epoch)})
}

// leaseUntil returns the time until which this node may write deliveries, or 0 if it has no usable lease. A
// node that has given up its epoch has none.
func (c *consensus) leaseUntil() time.Duration {
	if c.epochs.abandoned {
		return 0
	}
	return c.barriers.usableLease(c.progress.index)
}

// abandonIfUnfit gives up this node's epoch, which closes its clients, if the node has lagged or been without a
// lease for too long. In the demo's unsafe mode it also does so if the node is not the leader.
func (c *consensus) abandonIfUnfit() {
	reason := ""
	switch {
	case c.epochs.abandoned:
	case !c.safety && !c.isLeader():
		reason = "safety is off and this node isn't the leader; try another node"
	case c.lag.at(c.now) > closeAfterLag:
		reason = "this node is too far behind the cluster; try another node"
	case c.barriers.timeWithoutLease(c.now) > closeAfterLeaseless,
		c.barriers.noLeaseYet && c.barriers.timeWithoutLease(c.now) > closeAfterNoFirstLease:
		reason = "this node can't reach a majority of the cluster; try another node"
	}
	if reason != "" {
		// A connection may have just checked the lease and be about to write. So the node asks the leader to
		// end the epoch only after the lease has expired.
		c.epochs.abandoned, c.epochs.resignAt = true, c.now+silenceLimit
		c.out.applies = append(c.out.applies, applyJob{kind: jobEndEpoch, reason: reason})
	}
}

// epochEnded is called when the cluster has ended this node's epoch. Three ends within flapWindow suggest that
// something is wrong with the node, so it pauses before it asks for the next epoch.
func (c *consensus) epochEnded() {
	e := &c.epochs
	e.endedAt = append(e.endedAt, c.now)
	if n := len(e.endedAt); n >= 3 {
		if c.now-e.endedAt[n-3] < flapWindow {
			e.requestAt = c.now + flapPause
			c.logger.Warn("this node's epoch was ended three times within 10 s; pausing", "event", "node.epoch", "for", flapPause)
			e.endedAt = nil
			return
		}
		e.endedAt = e.endedAt[n-2:]
	}
}

// proposeNodeUp proposes a new epoch for a node, unless the same request is already queued.
func (c *consensus) proposeNodeUp(node uint64, note peer.Note) {
	for _, s := range c.packer.system {
		if up, ok := s.(*command.NodeUp); ok && up.Nonce == note.Nonce {
			return
		}
	}
	announcement, err := command.DecodeAnnouncement(note.Data)
	if err != nil {
		c.logger.Error("cannot decode a node's announcement", "event", "cluster.peer", "node", node, "error", err)
		return
	}
	delete(c.epochs.refused, node)
	c.proposeSystem(&command.NodeUp{Node: command.NodeID(node), Nonce: note.Nonce, Announcement: announcement})
}

// mayBeCurrent reports whether an epoch is current, or began after everything that this replica has applied.
// The second test works because an epoch is the index of its NodeUp entry.
func (c *consensus) mayBeCurrent(ne nodeEpoch) bool {
	return uint64(ne.epoch) > c.progress.index || slices.Contains(c.progress.epochs, ne)
}

// onNote handles a note from a peer, or from this node if it is the leader. [peer.Note] describes the fields of
// each kind. A node that sends a request about its epoch waits for an entry, so markEager has it told of
// commits without delay.
func (c *consensus) onNote(e *event) {
	n := e.note
	switch n.Kind {
	case peer.NoteNodeUp:
		c.notices.markEager(e.from, c.now)
		if c.isLeader() && !c.epochs.silent(e.from, c.now) {
			c.proposeNodeUp(e.from, n)
		}
	case peer.NoteNodeDown:
		c.notices.markEager(e.from, c.now)
		// A lagging node keeps asking after its epoch has ended, because it has not applied the end yet.
		if ne := (nodeEpoch{command.NodeID(e.from), command.Epoch(n.Index)}); c.isLeader() && c.mayBeCurrent(ne) {
			c.proposeSystem(&command.NodeDown{Node: ne.node, Epoch: ne.epoch})
		}
	case peer.NoteRefused:
		if !c.standsBy(e.from) { // a firewall between the sites can refuse connections to a node that is running
			c.epochs.refusedDial(n.Node, e.from, c.now)
		}
	case peer.NoteStandby:
		c.onStandbyNote(&n)
	case peer.NoteClock:
		c.clock.sample(e.from, n.Clock, c.now)
	case peer.NoteSynced:
		if c.out.fatal = c.checkAcknowledged(n.Index, e.from); c.out.fatal != nil {
			return
		}
		c.syncedByAll = max(c.syncedByAll, n.Index)
		c.out.syncedByAll = c.syncedByAll
	case peer.NoteTransfer:
		c.transferTo(n.Node)
	case peer.NoteDigest:
		if c.isLeader() {
			c.proposeSystem(&command.Digest{Node: command.NodeID(e.from), Index: n.Index, Sum: n.Number})
		}
	case peer.NoteCapacity:
		c.onCapacityNote(e.from, n)
	case peer.NoteCommit:
		c.learnCommit(&n)
	}
}
