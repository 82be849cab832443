package replica

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

const (
	// silenceLimit is how long a node may fail to answer the leader. The leader then grants it no further
	// lease, and ends its epoch once the last grant is that old too. The limit is longer than leaseLength, so
	// the node has stopped writing deliveries by then [3.8].
	silence = 1500 * time.Millisecond
	// epochRequestEvery is how often a node without an epoch asks for one.
	askEvery = 200 * time.Millisecond
	// resignEvery is how often a lagging node asks for the end of its old epoch.
	resignEvery = time.Second
	// downEvery is how often the leader repeats the NodeDown command for a node.
	downEvery = 300 * time.Millisecond
	// refusedFor is how long a refused dial counts as evidence that a process is gone.
	refusedFor = 3 * time.Second
	// A running node whose epoch is ended three times within flapWindow waits flapPause before it asks for
	// another [1.2].
	flapWindow = 10 * time.Second
	flapPause  = 5 * time.Second
	// A node closes its clients when it lags by closeAfterLag, or has been without a lease for
	// closeAfterLeaseless [3.5, 3.8].
	closeAfterLag       = 10 * time.Second
	closeAfterLeaseless = 5 * time.Second
	// closeAfterNoFirstLease replaces closeAfterLeaseless until the first lease after an idle time. A node without
	// clients does not notice that it is cut off, and its next client may have just waited out another node.
	closeAfterNoFirstLease = 2 * time.Second
	// notReadyLag is the lag above which a node is not ready.
	notReadyLag = 2 * time.Second
)

// epochs holds both sides of the epoch protocol [1.2]. Every node asks the leader for an epoch of its own. The
// leader proposes the commands that begin and end the epochs of all nodes, and uses the maps here to decide
// when a node is dead.
type epochs struct {
	askAt  time.Duration // when this node may next ask for an epoch
	ended  []time.Duration
	ending bool // this node has told its apply step to close the clients
	// resignAt is when a lagging node may ask for the end of its old epoch again.
	resignAt time.Duration

	since  map[uint64]time.Duration // when a node last answered a heartbeat or an append
	leased map[uint64]time.Duration // when a node's last read barrier was answered, which renewed its lease
	downs  map[uint64]nodeDown      // the last NodeDown that was proposed for a node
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
		since: map[uint64]time.Duration{}, leased: map[uint64]time.Duration{}, downs: map[uint64]nodeDown{},
		refused: map[uint64]map[uint64]time.Duration{},
	}
}

// setNodes sets the other nodes. A new one is treated as if it had just answered.
func (e *epochs) setNodes(others []uint64, now time.Duration) {
	for n := range e.since {
		if !slices.Contains(others, n) {
			delete(e.since, n)
			delete(e.leased, n)
			delete(e.downs, n)
			delete(e.refused, n)
		}
	}
	for _, n := range others {
		if _, ok := e.since[n]; !ok {
			e.since[n] = now
		}
	}
}

// received handles a peer's Raft message. Only a response shows that the links work both ways. A node that can
// send but not receive keeps asking for votes and leases, although it cannot serve its clients.
func (e *epochs) received(m *pb.Message, now time.Duration) {
	if t := m.GetType(); t == pb.MsgHeartbeatResp || t == pb.MsgAppResp || mutant.On(mutant.OneWayIsAlive) {
		e.since[m.GetFrom()] = now
	}
}

// silent reports whether another node has stopped answering this leader.
func (e *epochs) silent(node uint64, now time.Duration) bool {
	at, known := e.since[node]
	return known && now-at >= silence
}

// granted records that the leader has answered a node's read barrier, which renews that node's lease [3.8].
func (e *epochs) answered(node uint64, now time.Duration) { e.leased[node] = now }

// elected assumes that every node has just answered and has just been granted a lease, because a new leader
// cannot know what its predecessor granted.
func (e *epochs) elected(now time.Duration) {
	e.forgive(now)
	clear(e.downs)
	for n := range e.since {
		e.leased[n] = now
	}
}

// leaseExpired reports whether the last lease that a node was granted has certainly expired.
func (e *epochs) unleased(node uint64, now time.Duration) bool {
	at, ok := e.leased[node]
	return !ok || now-at >= silence
}

func (e *epochs) forgive(now time.Duration) {
	for n := range e.since {
		e.since[n] = now
	}
}

// refusedDial records that witness dialled node and was refused.
func (e *epochs) refusedDial(node, who uint64, now time.Duration) {
	if e.refused[node] == nil {
		e.refused[node] = map[uint64]time.Duration{}
	}
	e.refused[node][who] = now
}

// endProposed reports whether the leader has proposed to end a node's current epoch. Until that end is applied,
// the node's read barriers must not be answered. It would get a lease that outlasts its epoch, and keep writing
// deliveries that the cluster has given to other consumers [3.8].
func (e *epochs) dooms(node uint64, epochs []nodeEpoch) bool {
	down, ok := e.downs[node]
	return ok && slices.Contains(epochs, nodeEpoch{command.NodeID(node), down.epoch})
}

// processGone reports whether two nodes have recently had their dials of node refused, which shows that its
// process has exited. A cluster of two would have no second witness, but it never has two voters.
func (e *epochs) gone(node uint64, now time.Duration) bool {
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
func (c *core) withholdsLease(node uint64) bool {
	return c.epochs.silent(node, c.now) || c.epochs.dooms(node, c.progress.epochs) || c.goes(node)
}

// epochTimers maintains this node's own epoch. On the leader, it also ends the epochs of dead nodes.
func (c *core) epochTimers() {
	c.ownEpoch()
	if !c.leads() {
		return
	}
	for _, ne := range c.progress.epochs {
		node := uint64(ne.node)
		if node == c.self {
			continue
		}
		doomed := c.epochs.dooms(node, c.progress.epochs) // the proposal may have been dropped
		lapsed := c.now-c.epochs.since[node] >= silence && c.epochs.unleased(node, c.now)
		if !doomed && !lapsed && !c.epochs.gone(node, c.now) {
			continue
		}
		if doomed && c.now-c.epochs.downs[node].at < downEvery {
			continue
		}
		c.epochs.downs[node] = nodeDown{ne.epoch, c.now}
		c.logger.Warn("ending a node's epoch", "event", "node.epoch", "node", node, "epoch", uint64(ne.epoch),
			"gone", c.epochs.gone(node, c.now), "silent for", c.now-c.epochs.since[node])
		c.propose(&command.NodeDown{Node: ne.node, Epoch: ne.epoch})
	}
}

// proposeSystem queues a command of the leader itself, which belongs to no node's record sequence.
func (c *core) propose(cmd command.Command) { c.packer.system = append(c.packer.system, cmd) }

// maintainEpoch asks for an epoch while the node has none, and gives up an epoch that the node can no longer
// serve.
func (c *core) ownEpoch() {
	epoch, nonce, wanted := c.home.life()
	if epoch != 0 {
		if c.giveUp(); c.epochs.ending { // the apply step, which ends the epoch locally, may be stuck
			c.resign(epoch)
		}
		return
	}
	c.epochs.ending = false
	if c.progress.members.outside(c.self) || !wanted || c.lead == 0 || !c.safety && !c.leads() || c.now < c.epochs.askAt {
		return
	}
	if c.lag.of(c.now) > notReadyLag {
		for _, ne := range c.progress.epochs {
			if uint64(ne.node) == c.self {
				c.resign(ne.epoch)
			}
		}
		return
	}
	c.epochs.askAt = c.now + askEvery
	c.tellLeader(peer.Note{Kind: peer.NoteNodeUp, Nonce: nonce, Data: command.AppendAnnouncement(nil, &c.announcement)})
}

// resign asks the leader to end an epoch that this node has stopped serving. A lagging node asks for no new epoch, but
// still answers heartbeats, so nothing else would free its clients' messages and IDs.
func (c *core) resign(epoch command.Epoch) {
	if c.now < c.epochs.resignAt || mutant.On(mutant.GivenUpEpochStays) {
		return
	}
	c.epochs.resignAt = c.now + resignEvery
	c.tellLeader(peer.Note{Kind: peer.NoteNodeDown, Index: uint64(epoch)})
}

// leaseUntil returns until when this node may write deliveries, or 0. A node that has given up its epoch has no
// lease.
func (c *core) leaseUntil() time.Duration {
	if c.epochs.ending {
		return 0
	}
	return c.barriers.granted(c.progress.index)
}

// abandonIfUnfit gives up this node's epoch, which closes its clients, if the node has lagged or been without a
// lease for too long.
func (c *core) giveUp() {
	reason := ""
	switch {
	case c.epochs.ending:
	case !c.safety && !c.leads():
		reason = "safety is off and this node isn't the leader; try another node"
	case c.lag.of(c.now) > closeAfterLag:
		reason = "this node is too far behind the cluster; try another node"
	case c.barriers.leaseless(c.now) > closeAfterLeaseless,
		c.barriers.first && c.barriers.leaseless(c.now) > closeAfterNoFirstLease:
		reason = "this node can't reach a majority of the cluster; try another node"
	}
	if reason != "" {
		// A connection may have just checked the lease, so the node resigns only after the lease has expired.
		c.epochs.ending, c.epochs.resignAt = true, c.now+silence
		c.out.applies = append(c.out.applies, applyJob{kind: jobEndEpoch, reason: reason})
	}
}

// epochEnded is called when the cluster has ended this node's epoch. Three ends within flapWindow suggest that
// something is wrong with the node, so it pauses before it asks for the next epoch.
func (c *core) epochEnded() {
	e := &c.epochs
	e.ended = append(e.ended, c.now)
	if n := len(e.ended); n >= 3 {
		if c.now-e.ended[n-3] < flapWindow {
			e.askAt = c.now + flapPause
			c.logger.Warn("this node's epoch was ended three times within 10 s; pausing", "event", "node.epoch", "for", flapPause)
			e.ended = nil
			return
		}
		e.ended = e.ended[n-2:]
	}
}

// proposeNodeUp proposes a new epoch for a node, unless the same request is already queued.
func (c *core) nodeUp(node uint64, note peer.Note) {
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
	c.propose(&command.NodeUp{Node: command.NodeID(node), Nonce: note.Nonce, Announcement: announcement})
}

// mayBeCurrent reports whether an epoch is current or newer than anything this replica has applied. An epoch is
// the index of its NodeUp entry.
func (c *core) mayBeCurrent(ne nodeEpoch) bool {
	return uint64(ne.epoch) > c.progress.index || slices.Contains(c.progress.epochs, ne)
}

// onNote handles a note from a peer, or from this node if it is the leader.
func (c *core) note(e *event) {
	n := e.note
	switch n.Kind {
	case peer.NoteNodeUp:
		c.notices.asked(e.from, c.now)
		if c.leads() && !c.epochs.silent(e.from, c.now) {
			c.nodeUp(e.from, n)
		}
	case peer.NoteNodeDown:
		c.notices.asked(e.from, c.now)
		// A lagging node keeps asking after its epoch has ended, because it has not applied the end yet.
		if ne := (nodeEpoch{command.NodeID(e.from), command.Epoch(n.Index)}); c.leads() && c.mayBeCurrent(ne) {
			c.propose(&command.NodeDown{Node: ne.node, Epoch: ne.epoch})
		}
	case peer.NoteRefused:
		c.epochs.refusedDial(n.Node, e.from, c.now)
	case peer.NoteClock:
		c.clock.sample(e.from, n.Clock, c.now)
	case peer.NoteCut:
		if c.out.lost = c.acknowledged(n.Index, e.from); c.out.lost != nil {
			return
		}
		c.cutIndex = max(c.cutIndex, n.Index)
		c.out.cut = c.cutIndex
	case peer.NoteTransfer:
		c.handOver(n.Node)
	case peer.NoteDigest:
		if c.leads() {
			c.propose(&command.Digest{Node: command.NodeID(e.from), Index: n.Index, Sum: n.Number})
		}
	case peer.NoteRoom:
		c.roomSaid(e.from, n)
	case peer.NoteCommit:
		c.learnCommit(&n)
	}
}
