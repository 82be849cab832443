package replica

import (
	"math"
	"reflect"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/peer"
)

// leader is this node's state as the leader. Each election that it wins creates one, which is dropped with everything
// queued in it when the node stops leading.
type leader struct {
	*raftView
	// These belong to the node, and outlast the term.
	clock    *logClock
	liveness *liveness
	pacing   *pacing

	predecessor   uint64        // the last leader that this node knew before it was elected, or 0
	termStart     uint64        // the index of this leader's first entry in its term, or 0 until it is appended
	electedAt     time.Duration // when its term began
	transferUntil time.Duration // when the current leadership transfer times out
	schedulesAt   uint64        // the expected index of the entry with the last commands for schedules
	packer        *packer
	early         earlyCommit
	reconciler    reconciler
	confirms      confirmRequests
}

// pacing limits how often a node does things as the leader. It outlasts a term, so that a node which is elected again
// does not repeat them at once.
type pacing struct {
	housekeepAt time.Duration
	skewSeenAt  time.Duration // when this node last found its clock to be wrong
	ticks       ticker
	stall       stallWatch
}

// newLeader starts a term as the leader.
func newLeader(v *raftView, clock *logClock, peers *liveness, pace *pacing) *leader {
	clock.elected(v.now)
	peers.elected(v.now)
	pace.ticks.elected()
	pace.stall.reset(v.now)
	l := &leader{
		raftView: v, clock: clock, liveness: peers, pacing: pace, electedAt: v.now,
		packer: &packer{}, reconciler: reconciler{commit: math.MaxUint64}, confirms: confirmRequests{},
	}
	l.reconfigured()
	return l
}

// reconfigured adopts the current configuration.
func (l *leader) reconfigured() { l.packer.setNodes(append([]uint64{l.self}, l.others...)) }

// hasCommitted reports whether an entry of this leader's term is committed.
func (l *leader) hasCommitted() bool { return l.termStart != 0 && l.commit >= l.termStart }

// appended records an entry that Raft is about to append.
func (l *leader) appended(e *pb.Entry) {
	own := e.GetTerm() == l.term
	if own && l.termStart == 0 {
		l.termStart = e.GetIndex()
	}
	if e.GetType() != pb.EntryNormal {
		l.early.lastChange = e.GetIndex()
	} else if own && len(e.Data) > 0 {
		l.packer.appended(e.GetIndex(), len(e.Data), l.now)
	}
}

// timers runs the leader's work that is triggered by time.
func (l *leader) timers() {
	l.endDeadEpochs()
	l.pacing.ticks.propose(l)
	l.advanceSchedules()
	if l.now >= l.pacing.housekeepAt {
		l.pacing.housekeepAt = l.now + l.limits.MaintainEvery
		l.announceSynced()
		l.standbys.measure(l)
		l.repeatOffers()
		l.offerToStuckNodes()
		l.checkClock()
		l.stances.handBack(l)
		l.nextLevelTimer()
	}
	l.reconciler.run(l)
}

// proposeSystem queues a command of the leader itself. Unlike the commands of clients, it has no sequence
// number and is not resent, so the caller must repeat it if it is lost. A repeat of a command that is still queued is
// dropped, because a leader whose followers are full can wait for days.
func (l *leader) proposeSystem(cmd command.Command) {
	same := func(queued command.Command) bool { return reflect.DeepEqual(queued, cmd) }
	if slices.ContainsFunc(l.packer.system, same) {
		return
	}
	l.packer.system = append(l.packer.system, cmd)
}

// keepsUp reports whether another node is connected, accepts this leader's entries, and has answered within an election
// timeout. Raft's RecentActive cannot tell the last: each quorum check clears it for all nodes until their next answer.
func (l *leader) keepsUp(id uint64, pr tracker.Progress) bool {
	return l.connected[id] && pr.State == tracker.StateReplicate &&
		l.now-l.liveness.lastAnswer[id] < electionTicks*l.limits.Tick
}

// announceSynced computes the highest committed index that every node has on disk, and announces it when it
// rises. Nodes truncate their logs up to that index, and past it only if the log has grown too long (see [6.2]
// in internal/rules.md).
//
// The index is also repeated to every voter that has not acknowledged it to this leader. Such a node may have
// lost entries that it acknowledged to an earlier leader, and has no other way to find out (see
// lost_entries.go).
func (l *leader) announceSynced() {
	synced := l.commit
	var lagging []uint64
	l.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		synced = min(synced, pr.Match)
		// A learner may never have had these entries, and no majority depends on it.
		if id != l.self && pr.Match < l.syncedByAll && l.isVoter(id) {
			lagging = append(lagging, id)
		}
	})
	recipients := lagging
	if synced > l.syncedByAll {
		l.syncedByAll, l.out.syncedByAll = synced, synced
		recipients = l.others
	}
	for _, other := range recipients {
		l.out.notes = append(l.out.notes, outNote{other, peer.Note{Kind: peer.NoteSynced, Index: l.syncedByAll}})
	}
}

// repeatOffers makes Raft send its offers again, by reporting that they failed. An offer may have been lost,
// its checkpoint may be gone, or the node may have installed it by now. A node that is still fetching ignores
// the repeat.
func (l *leader) repeatOffers() {
	var waiting []uint64
	l.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if pr.State == tracker.StateSnapshot {
			waiting = append(waiting, id)
		}
	})
	for _, id := range waiting {
		l.node.ReportSnapshot(id, raft.SnapshotFailure)
	}
}

// onlyStandbysLag reports whether this node leads, and any checkpoint that it offers is for a standby.
// l may be nil.
func (l *leader) onlyStandbysLag() bool {
	only := l != nil && len(l.standbys) > 0
	if only {
		l.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
			follows := l.connected[id] && pr.State == tracker.StateReplicate && l.capacity.of(l.now, id).stuckAt == 0
			only = only && (id == l.self || l.standsBy(id) || follows)
		})
	}
	return only
}

// onRequest handles a note in which a node, which may be this one, asks the leader for something.
func (l *leader) onRequest(from uint64, n peer.Note) {
	switch n.Kind {
	case peer.NoteNodeUp:
		if !l.liveness.silent(from, l.now) {
			l.proposeNodeUp(from, n)
		}
	case peer.NoteNodeDown:
		// A lagging node keeps asking after its epoch has ended, because it has not applied the end yet.
		if ne := (nodeEpoch{command.NodeID(from), command.Epoch(n.Index)}); l.mayBeCurrent(ne) {
			l.proposeSystem(&command.NodeDown{Node: ne.node, Epoch: ne.epoch})
		}
	case peer.NoteTransfer:
		l.transferTo(n.Node)
	case peer.NoteDigest:
		l.proposeSystem(&command.Digest{Node: command.NodeID(from), Index: n.Index, Sum: n.Number})
	default: // onNote passes no other kinds
	}
}

// onRecords queues a peer's records if this node leads the term that they were sent for. Otherwise it drops
// them, and the peer resends them once it knows the new leader. l may be nil.
func (l *leader) onRecords(e *event) {
	if l == nil || e.term != l.term {
		return
	}
	if err := l.packer.receive(e.from, e.stream, e.data); err != nil {
		l.logger.Error("bad records from a peer", "event", "cluster.peer", "peer", e.from, "error", err)
	}
}
