package replica

import (
	"fmt"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// The values of Status.Role.
const (
	roleLeader       = "leader"
	roleFollower     = "follower"
	roleCandidate    = "candidate"
	rolePreCandidate = "pre-candidate"
	roleRecovering   = "recovering"
)

// Status describes a node at one moment, for the admin API.
type Status struct {
	// Node is this node. Leader is the leader, or 0 if none is known.
	Node, Leader command.NodeID
	// Role is "leader", "follower", "candidate" or "pre-candidate". It is "starting" until Run has joined the
	// cluster, and "recovering" while the node repairs a corrupt directory.
	Role string
	// Recovering describes the corruption that the node is recovering from. It is empty on a healthy node.
	Recovering string
	// Term and Commit come from Raft. Applied is the index of the last entry that was applied to the state.
	Term, Commit, Applied uint64
	// Cluster is the cluster's ID, or zero until the cluster is bootstrapped.
	Cluster [16]byte
	// OriginalID is the ID that the cluster had before any restore.
	OriginalID [16]byte
	// Timeline rises with each restore, forced recovery and promotion.
	Timeline uint16
	// Epoch identifies the current period in which the node may serve clients. It is 0 if the node may not.
	Epoch command.Epoch
	// Lag is how long the node has known that its oldest unapplied entry is committed.
	Lag time.Duration
	// LogBytes is the size of the log. Backlog is how many bytes this node has proposed and not yet applied.
	LogBytes int64
	Backlog  int
	// SafetyOff is set if the node answers before replication and fsync.
	SafetyOff bool
	// MayStop reports whether the other nodes can continue without this one, and Stop gives the reason. A
	// follower judges that only by its own connections, because it cannot see those between the other nodes.
	MayStop bool
	Stop    string
	// Alone is set if this node is the only voter.
	Alone bool
	// Standby is set if this node is a standby without a vote. Standbys has the known lags, ordered by ID.
	Standby  bool
	Standbys []StandbyLag
	// Configuration is the one that Raft uses on this node, or the joint one before it until that change is on
	// disk. Its slices must not be modified.
	Configuration state.Configuration
	// Slow lists the nodes that are much slower than the others, beginning with this one.
	Slow []SlowNode
	// Clock tells whether this node's clock and the cluster's time are right.
	Clock ClockStatus
	// Peers describes the other nodes in the configuration, ordered by ID.
	Peers []PeerStatus
	// Names has the members' names by ID. It is empty until the state is loaded, and must not be modified.
	Names map[uint64]string
}

// silentAfter is the time without a note after which a peer is unreachable. Every node sends one each second.
const silentAfter = 5 * time.Second

// PeerStatus describes another node as this node sees it.
type PeerStatus struct {
	Node command.NodeID
	// Connected is set if both connections to the peer, for urgent and for bulk messages, are open.
	Connected bool
	// Reachable is set if the peer is connected, and has been heard within silentAfter. Behind a proxy, or to a frozen
	// process, connections stay open although nothing arrives.
	Reachable bool
	// MissingSince is when this node found the peer unreachable, by its own clock. It is zero while it is reachable.
	MissingSince time.Time
	// Match is the highest index known to be on the peer's disk. Only the leader knows it.
	Match uint64
	// Role is the peer's role in Raft's configuration.
	Role state.Role
	// AvoidsLeading is the peer's Options.AvoidLeading, as last heard.
	AvoidsLeading bool
}

// publish makes the results of a Raft step (consensus.step) visible to other goroutines. It rebuilds the status
// at most once per Raft tick, unless the role, leader, term, epoch or cluster has changed. The method Status
// adds the values that change faster.
func (s *steps) publish() {
	c := s.consensus
	s.lease.Store(int64(c.epoch.leaseUntil(&c.raftView, &c.barriers)))
	s.lagNanos.Store(int64(c.lag.at(c.now)))
	s.contact.update(&c.raftView, s.opts.CutOff)
	old := s.status.Load()
	epoch, _, _ := s.proposals.currentEpoch()
	if old.Role == roleName(c.role) && uint64(old.Leader) == c.lead && old.Term == c.term && old.Epoch == epoch &&
		old.Cluster == c.identity.Cluster && c.now-s.statusAt < c.limits.Tick {
		return
	}
	s.statusAt = c.now
	status := &Status{
		Node: s.opts.Node, Leader: command.NodeID(c.lead), Role: roleName(c.role), Term: c.term, Commit: c.commit,
		Cluster: c.identity.Cluster, Timeline: c.identity.Timeline, OriginalID: c.progress.originalID,
		Epoch: epoch, SafetyOff: s.opts.SafetyOff, Alone: c.soleVoter(),
		Standby: c.standsBy(c.self), Standbys: c.standbys.lags(c.now), Configuration: s.lastingConfiguration(),
	}
	status.Clock = c.clock.judge.status
	status.Slow = c.health.slowNodes(&c.raftView)
	s.slow.Store(c.health.Acute())
	s.onlyStandbysLag.Store(c.leader.onlyStandbysLag())
	status.MayStop, status.Stop = mayStop(&c.raftView, c.leader)
	for _, other := range c.others {
		p := PeerStatus{
			Node: command.NodeID(other), Connected: c.connected[other], Role: c.config.Role(command.NodeID(other)),
			AvoidsLeading: c.stances.peerAvoids(other),
		}
		p.Reachable = p.Connected && c.now-c.heardAt[other] < silentAfter
		if !p.Reachable {
			p.MissingSince = old.missingSince(p.Node, time.UnixMilli(c.wall))
		}
		status.Peers = append(status.Peers, p)
	}
	if members := c.progress.members; members != nil {
		status.Names = members.names
	}
	if c.isLeader() {
		c.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
			for i := range status.Peers {
				if uint64(status.Peers[i].Node) == id {
					status.Peers[i].Match = pr.Match
				}
			}
		})
	}
	s.status.Store(status)
}

// missingSince returns since when st has missed a peer, or now if it has not.
func (st *Status) missingSince(node command.NodeID, now time.Time) time.Time {
	for _, p := range st.Peers {
		if p.Node == node && !p.Reachable {
			return p.MissingSince
		}
	}
	return now
}

// Names returns Status.Names. It takes no lock, so a logger may call it.
func (s *steps) Names() map[uint64]string { return s.status.Load().Names }

func roleName(role raft.StateType) string {
	switch role {
	case raft.StateLeader:
		return roleLeader
	case raft.StateCandidate:
		return roleCandidate
	case raft.StatePreCandidate:
		return rolePreCandidate
	default:
		return roleFollower
	}
}

// Status returns the node's status without blocking. Commit and Peers may be one Raft tick old.
func (s *steps) Status() Status {
	status := *s.status.Load()
	status.Applied = s.state.AppliedIndex()
	status.Commit = max(status.Commit, status.Applied)
	status.Epoch, _, _ = s.proposals.currentEpoch()
	status.Lag = s.Lag()
	status.Backlog = s.Backlog()
	status.LogBytes = s.log.SizeBytes()
	return status
}

// Ready checks the conditions of [Replica.Ready] that also apply to a Stepper: the node is not stopping, knows
// a leader, has an epoch, and is not lagging.
func (s *steps) Ready() error {
	status := s.status.Load()
	switch epoch, _, wanted := s.proposals.currentEpoch(); {
	case !wanted:
		return ErrClosed
	case status.Leader == 0:
		return fmt.Errorf("no leader is known: %w", ErrNoQuorum)
	case epoch == 0 && (!status.SafetyOff || status.Role == roleLeader):
		return ErrNoEpoch
	case s.Lagging():
		return fmt.Errorf("this node is %s behind the cluster", s.Lag().Round(time.Millisecond))
	}
	return nil
}

// Ready returns nil if the node can accept clients: it is running, is not recovering, knows a leader, has an
// epoch, and is not lagging. Otherwise the error names what is missing. With safety off, followers have no
// epoch and are ready without one.
func (r *Replica) Ready() error {
	if err := r.Live(); err != nil {
		return err
	}
	if r.corruption != nil {
		return fmt.Errorf("this node is recovering from the others and isn't participating yet: %w", r.corruption)
	}
	return r.steps.Ready()
}

// Live returns nil while the replica is running, and otherwise the reason why it has stopped.
func (r *Replica) Live() error {
	if f := r.failure.Load(); f != nil {
		return *f
	}
	select {
	case <-r.done:
		return ErrClosed
	default:
		return nil
	}
}

// StateReport describes the state's tables on disk for a human reader.
func (r *Replica) StateReport() string { return r.files.Report() }
