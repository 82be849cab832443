package replica

import (
	"cmp"
	"fmt"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/peer"
)

const (
	electionTicks  = 5
	heartbeatTicks = 1
)

// consensus is the Raft step. It wraps raft.RawNode and makes all of the node's replication decisions: it takes
// events and the current time, and leaves the resulting work in out. It does no I/O except to read the log,
// reads no clock, and is used by one goroutine at a time.
//
// Two other steps do that work: the append step writes the log, and the apply step runs the state machine. The
// package comment defines record, note, epoch, lease and digest.
//
// consensus itself only routes events and Raft's output between its parts, each of which owns its state.
type consensus struct {
	raftView
	identity peer.Identity
	version  string // the binary's version, for messages
	// firstLevel is the feature level of a cluster that this node creates, or 0 for the highest.
	firstLevel uint32

	leader *leader // nil unless this node leads
	pacing pacing
	// formerFloor is the barrierFloor of this node's last term as leader. Raft can still release that term's answers.
	formerFloor uint64

	clock    logClock
	sender   sender
	barriers barriers
	notices  notices
	witness  witnesses
	epoch    ownEpoch
	liveness liveness
	failover failover
	guard    logGuard
	learner  commitLearner
	digests  digestReports
	jointEnd jointEnd

	nextTick time.Duration // when Raft's next tick is due
	vote     ballot        // the term and vote that Raft last asked to persist
	removed  bool          // this node has applied its own removal from the cluster
	lastLead uint64        // the last leader that this node has known
	// the step must run again at once, so that its timers see a new role or configuration
	rerun bool

	dropEntry func(entry []byte) bool // lets tests drop an entry on the leader [1.1]
}

// ballot is a term and this node's vote in it.
type ballot struct{ term, vote uint64 }

// step handles events and due timers, and leaves the resulting work in c.out. It returns the time by which it
// must be called again.
//
// c.leader, c.role, c.lead, c.term and c.commit are updated only by ready, so they can be out of date while events and
// timers are handled. A handler may still pass requests to Raft, which refuses the proposals of a deposed
// leader, and it may send facts that stay true. It must not rely on these fields for anything that it persists
// (see appender.raiseCommit) or answers without Raft (see commitIndexStale).
func (c *consensus) step(now time.Duration, wall int64, events []event) (wake time.Duration) {
	c.out.reset()
	c.rerun = false
	slept := now - c.now
	c.now, c.wall = now, wall
	if slept > 3*c.limits.Tick {
		c.afterPause(slept)
	}
	for i := range events {
		c.handle(&events[i])
	}
	ticks := now >= c.nextTick
	c.timers()
	c.propose()
	c.takeReady()
	if c.leader != nil {
		c.leader.early.sendNotices(c.leader, &c.notices)
	} else if c.witness.commit(&c.raftView) {
		c.takeReady()
	}
	c.out.sends = c.notices.due(c.out.sends, now, ticks || c.leader.transferring())
	c.out.sends = c.standbys.due(c.out.sends, now)
	return c.wake()
}

// takeReady routes Raft's output until it has none left.
func (c *consensus) takeReady() {
	for c.node.HasReady() {
		c.ready()
		c.propose() // a new leader needs the records again, and a commit makes room for another entry in flight
	}
}

// propose sends this node's records to the leader. On the leader, it also packs the queued records into entries.
func (c *consensus) propose() {
	c.sender.sendRecords(&c.raftView, c.leader)
	if c.leader != nil {
		c.leader.pack(c.dropEntry)
	}
}

// afterPause handles a pause of the whole process, such as a suspended virtual machine. Messages that peers
// sent during the pause are still unread, so the pause must not count as silence of those peers.
func (c *consensus) afterPause(slept time.Duration) {
	if slept > silenceLimit {
		c.logger.Warn("the process was stalled", "event", "node.stalled", "for", slept)
	}
	c.liveness.resetSilence(c.now)
	c.pacing.stall.reset(c.now)
	if c.leader != nil {
		// The pause does not count as cluster uptime either, because clients could not use their grace periods
		// during it [4.5].
		c.clock.uptimeAt += slept - c.limits.Tick
	}
}

// handle dispatches one event.
func (c *consensus) handle(e *event) {
	switch e.kind {
	case evMessage:
		c.onMessage(e.message)
	case evStored:
		c.onStored(e)
	case evRecords:
		c.notices.markEager(e.from, c.now)
		c.leader.onRecords(e)
	case evNote:
		c.heardAt[e.from] = c.now
		c.onNote(e)
	case evPeerUp, evPeerLost, evPeerGone:
		c.peerChanged(e)
	case evProgress:
		c.onProgress(e.progress)
	case evExpected:
		c.sender.expected(c.now, e.term, e.refused)
	case evBarrier:
		c.barriers.wait(c.now, e.done)
	case evLease:
		c.barriers.want(c.now, !e.refused)
	case evUnreachable:
		c.node.ReportUnreachable(e.from)
	case evTransfer:
		if c.leader != nil {
			c.leader.transferTo(e.from)
		}
	case evRemoved:
		c.out.fatal = fmt.Errorf("%w (reported by node %d)", ErrRemoved, e.from)
	case evDiskSpace:
		c.capacity.onDiskSpace(e.disk)
	case evCall:
		e.call()
	case evLeave:
		c.notifyLeader(e.note)
	case evDigest:
		c.digests.add(e.note)
	}
}

// onStored passes the responses of the append or apply step to Raft.
func (c *consensus) onStored(e *event) {
	c.reconfigure(e.changes)
	if c.out.fatal != nil {
		return
	}
	c.witness.report(&c.raftView, e.acked)
	for _, m := range e.messages {
		if m.GetType() == pb.MsgAppResp && c.leader != nil && m.GetTerm() == c.term {
			c.leader.packer.onSynced(m.GetIndex(), c.now) // a leader acknowledges its own entries to itself
		}
		c.health.stored(c.now, m)
		_ = c.node.Step(m)
	}
}

// onMessage passes a peer's message to Raft, unless it must be hidden from it.
func (c *consensus) onMessage(m *pb.Message) {
	c.liveness.received(m, c.now)
	c.failover.heard(c.now, m)
	c.stances.received(m)
	agrees, err := c.guard.checkAgreement(m)
	if err = cmp.Or(err, c.guard.checkHeartbeat(m)); err != nil {
		c.out.fatal = err
		return
	}
	if !agrees || c.guard.staleAppResp(m) || c.guard.ackBeyondLog(m) || c.guard.expiredVote(m) {
		return
	}
	if m.GetType() == pb.MsgReadIndex && (commitIndexStale(&c.raftView, c.leader) || termIsStuck(c.leader)) {
		return
	}
	if m.GetType() == pb.MsgSnap && !c.guard.onSnapshot(m) {
		return
	}
	c.guard.vetoCandidate(m)
	shareCommit(&c.raftView, m)
	c.notices.received(m, c.now)
	c.lag.committed(m.GetCommit(), m.GetType(), c.now)
	// An error means that Raft rejects the message. Raft itself sends any reply that is due.
	_ = c.node.Step(m)
}

// timers runs everything that is triggered by time.
func (c *consensus) timers() {
	if c.now >= c.nextTick {
		// Missed ticks are dropped, so that one long pause cannot trigger an election.
		c.node.Tick()
		c.nextTick = max(c.nextTick+c.limits.Tick, c.now+c.limits.Tick/2)
		if c.leader != nil && !c.soleVoter() {
			c.pacing.stall.check(c.leader)
		}
	}
	v := &c.raftView
	c.failover.forgetSilentLeader(v)
	c.failover.campaignTimer(v)
	c.clock.timer(v)
	c.barriers.timer(v, c.leader)
	c.epoch.maintain(v, &c.barriers, c.notifyLeader)
	if c.leader != nil {
		c.leader.timers()
		c.capacity.lead(c.leader)
	} else if c.barriers.wanted {
		c.witness.ask(v)
	}
	c.health.timer(v, c.leader)
	c.capacity.report(v)
	c.digests.send(v, c.notifyLeader)
	c.lag.sample(c.now, c.progress.index)
}

// notifyLeader sends a note to the leader, which may be this node. The note is dropped if no leader is known.
func (c *consensus) notifyLeader(n peer.Note) {
	if c.leader != nil {
		c.onNote(&event{from: c.self, note: n})
	} else if c.lead != 0 {
		c.out.notes = append(c.out.notes, outNote{c.lead, n})
	}
}

// wake returns when the next timer is due.
func (c *consensus) wake() time.Duration {
	if c.rerun {
		return c.now
	}
	wake := c.nextTick
	earlier := func(t time.Duration) {
		if t > 0 && t < wake {
			wake = t
		}
	}
	earlier(c.failover.campaignAt)
	earlier(c.barriers.wake())
	earlier(c.sender.deferredUntil)
	earlier(c.health.meter.Due())
	if c.lead != 0 {
		earlier(c.digests.wake())
	}
	for _, s := range c.standbys {
		if s.batch != nil {
			earlier(s.sendAt)
		}
	}
	if c.leader != nil {
		earlier(c.leader.packer.group.until)
		if c.now < c.pacing.ticks.after {
			earlier(c.pacing.ticks.after)
		}
		if due := c.progress.due; due.Uptime != state.Never && c.pacing.ticks.index != c.progress.index {
			earlier(c.clock.uptimeAt + time.Duration(due.Uptime-c.clock.uptime)*time.Millisecond)
		}
	}
	return max(wake, c.now+time.Millisecond/2)
}

// onProgress handles the apply step's report.
func (c *consensus) onProgress(p progress) {
	if p.members != c.progress.members {
		c.out.members = p.members
		c.standbys = c.standbys.of(p.members)
		if c.leader != nil {
			c.leader.reconciler.planAt = 0
		}
		if p.members.outside(c.self) && !c.removed {
			c.removed = true
			c.logger.Warn("this node was removed from the cluster; it no longer serves clients, "+
				"and exits once a member confirms the removal", "event", "cluster.removed")
		}
	}
	c.progress = p
	c.clock.observe(c.now, p.header)
	c.digests.recorded(p.digestIndexes)
	c.pacing.ticks.applied(p.index, c.now)
	if c.leader != nil {
		c.leader.packer.applied(p.index)
	}
	c.sender.appliedAt = c.now
	if p.epochEnded {
		c.epoch.ended(&c.raftView)
	}
}

// onNote handles a note from a peer, or from this node if it is the leader. [peer.Note] describes the fields of
// each kind.
func (c *consensus) onNote(e *event) {
	n := e.note
	switch n.Kind {
	case peer.NoteNodeUp, peer.NoteNodeDown:
		c.notices.markEager(e.from, c.now) // the sender waits for an entry
		fallthrough
	case peer.NoteTransfer, peer.NoteDigest:
		if c.leader != nil {
			c.leader.onRequest(e.from, n)
		}
	case peer.NoteRefused:
		if !c.standsBy(e.from) { // a firewall between the sites can refuse connections to a node that is running
			c.liveness.refusedDial(n.Node, e.from, c.now)
		}
	case peer.NoteStandby:
		c.standbys.onNote(c.now, &n)
	case peer.NoteClock:
		c.clock.peers.onNote(c.now, e.from, &n)
	case peer.NoteSynced:
		if c.out.fatal = c.guard.checkAcknowledged(n.Index, e.from); c.out.fatal != nil {
			return
		}
		c.syncedByAll = max(c.syncedByAll, n.Index)
		c.out.syncedByAll = c.syncedByAll
	case peer.NoteCapacity:
		c.capacity.onNote(c.now, e.from, n)
	case peer.NoteWantSynced, peer.NoteFollowerSynced, peer.NoteLeaderSynced:
		c.witness.onNote(c.now, e.from, &n)
	case peer.NoteHealth:
		heard := unpackHealth(&n)
		c.health.Heard(c.now, e.from, heard.report, heard.cause)
		c.stances.peers[e.from] = heard.stance
	case peer.NoteCommit:
		c.learner.learn(&c.raftView, &n)
	}
}

// peerChanged handles a change in the connection to a peer.
func (c *consensus) peerChanged(e *event) {
	switch e.kind {
	case evPeerUp:
		c.connected[e.from] = true
		c.heardAt[e.from] = c.now
		delete(c.liveness.refused, e.from)
		if e.from == c.lead {
			c.sender.restart(c.now)
			c.epoch.requestAt = min(c.epoch.requestAt, c.now)
		}
	case evPeerLost:
		c.connected[e.from] = false
		c.node.ReportUnreachable(e.from) // sent entries may be lost, so Raft must probe the peer's log
	case evPeerGone:
		c.connected[e.from] = false
		if e.refused {
			c.onRefusedDial(e.from)
		}
	default: // handle passes no other kinds
	}
}

// onRefusedDial handles a refused connection to a peer, which suggests that the peer's process is gone. It
// tells all other nodes, because with two witnesses the leader releases the peer's clients and messages without
// waiting (see liveness.go). If the peer was the leader, it also starts an election.
func (c *consensus) onRefusedDial(node uint64) {
	c.liveness.refusedDial(node, c.self, c.now)
	for _, other := range c.others {
		if other != node {
			c.out.notes = append(c.out.notes, outNote{other, peer.Note{Kind: peer.NoteRefused, Node: node}})
		}
	}
	if node != c.node.BasicStatus().Lead {
		return
	}
	c.logger.Info("the leader is gone", "event", "raft.role", "leader", node)
	// With CheckQuorum, a follower that still knows a leader ignores vote requests until its election timeout.
	_ = c.node.ForgetLeader()
	c.failover.hurryUntil = c.now + c.limits.Tick
}
