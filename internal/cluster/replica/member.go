package replica

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/peer"
)

// The desired members are part of the replicated state, so any node can add or remove one with a command. The
// leader then changes Raft's configuration to match, one step at a time.

const (
	// planEvery is how often the leader compares the desired members with Raft's configuration.
	planEvery = 200 * time.Millisecond
	// changeRetry is the minimum time between two proposals of a configuration change.
	changeRetry = time.Second
)

// membership is the member list as of one applied entry, and the highest node ID assigned so far. It is
// immutable, and its predicates accept a nil receiver.
type membership struct {
	all   []state.MemberInfo
	last  command.NodeID
	names map[uint64]string // by ID
}

func newMembership(all []state.MemberInfo, last command.NodeID) *membership {
	m := &membership{all: all, last: last, names: map[uint64]string{}}
	for i := range all {
		m.names[uint64(all[i].ID)] = all[i].Name
	}
	return m
}

// removed reports whether a node was a member and no longer is. IDs are assigned in ascending order, so any ID
// up to last once belonged to a member.
func (m *membership) removed(id uint64) bool {
	return m != nil && command.NodeID(id) <= m.last && !slices.ContainsFunc(m.all, func(x state.MemberInfo) bool { return uint64(x.ID) == id })
}

// outside reports whether a node has been removed, or is being removed and has already left Raft's
// configuration.
func (m *membership) outside(id uint64) bool {
	return m.removed(id) || (m != nil && slices.ContainsFunc(m.all, func(x state.MemberInfo) bool {
		return uint64(x.ID) == id && x.Leaving && x.Role == state.RoleNone
	}))
}

// leaving reports whether a member is being removed.
func (m *membership) leaving(id uint64) bool {
	return m != nil && slices.ContainsFunc(m.all, func(x state.MemberInfo) bool { return uint64(x.ID) == id && x.Leaving })
}

// peers converts the member list for package peer.
func (m *membership) peers() peer.Members {
	out := peer.Members{Addresses: map[uint64]string{}, Last: uint64(m.last)}
	for i := range m.all {
		out.Addresses[uint64(m.all[i].ID)] = m.all[i].Addresses.Peer
	}
	return out
}

// memberView is the input of plan: what the leader knows about the members.
type memberView struct {
	self    command.NodeID
	members []state.MemberInfo
	config  state.Configuration
	level   uint32 // the cluster's feature level
	// caughtUp reports whether a node is responding and has all entries that were committed a moment ago.
	caughtUp func(command.NodeID) bool
}

// memberAction is the next step towards the desired members. At most one of its fields is set: a configuration
// change to propose, a node to transfer leadership to, or a member whose removal can be completed.
type memberAction struct {
	change   *pb.ConfChangeV2
	transfer command.NodeID
	gone     command.NodeID
}

// plan compares Raft's configuration with the desired members, and returns the next step.
//
// New members start as learners. Voters change only by joint consensus, from one odd number of voters to
// another (see [8.8] in internal/rules.md). A change waits until a majority of the new voters has caught
// up, so that commits never wait for a node to fetch the log. A departing leader transfers leadership during
// the joint phase, while it still has a vote.
func plan(s *memberView) memberAction {
	if s.config.Joint() {
		return s.leaveJoint()
	}
	if s.config.Role(s.self) != state.RoleVoter {
		return memberAction{transfer: s.successor()} // this node was elected before it knew that it had lost its vote
	}
	rest := memberAction{}
	for i := range s.members {
		m := &s.members[i]
		switch role := s.config.Role(m.ID); {
		case role == state.RoleNone && m.Leaving:
			rest.gone = m.ID
		case role == state.RoleNone && !m.Leaving:
			return singleChange(pb.ConfChangeAddLearnerNode, m.ID)
		case role == state.RoleLearner && m.Leaving:
			return singleChange(pb.ConfChangeRemoveNode, m.ID)
		}
	}
	want := s.voters()
	ready := 0
	for _, id := range want {
		if id == s.self || s.caughtUp(id) {
			ready++
		}
	}
	if slices.Equal(want, s.config.Voters) || ready <= len(want)/2 {
		return rest
	}
	change := &pb.ConfChangeV2{Transition: pb.ConfChangeTransitionJointExplicit.Enum()}
	add := func(kind pb.ConfChangeType, ids []command.NodeID, but []command.NodeID) {
		for _, id := range ids {
			if !slices.Contains(but, id) {
				change.Changes = append(change.Changes, &pb.ConfChangeSingle{Type: kind.Enum(), NodeId: proto.Uint64(uint64(id))})
			}
		}
	}
	add(pb.ConfChangeAddNode, want, s.config.Voters)
	staying := slices.DeleteFunc(slices.Clone(s.config.Voters), s.leaving)
	add(pb.ConfChangeAddLearnerNode, staying, want)
	add(pb.ConfChangeRemoveNode, s.config.Voters, slices.Concat(want, staying))
	return memberAction{change: change}
}

func singleChange(kind pb.ConfChangeType, id command.NodeID) memberAction {
	return memberAction{change: &pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{{
		Type:   kind.Enum(),
		NodeId: proto.Uint64(uint64(id)),
	}}}}
}

// leaveJoint returns the step that ends the joint phase. A leader that is not among the new voters transfers
// leadership instead, and leaves that step to its successor.
func (s *memberView) leaveJoint() memberAction {
	if slices.Contains(s.config.Voters, s.self) {
		return memberAction{change: &pb.ConfChangeV2{}}
	}
	return memberAction{transfer: s.successor()}
}

// successor returns a voter that has caught up, preferring one that is not being removed. It returns 0 if there
// is none.
func (s *memberView) successor() (next command.NodeID) {
	for _, id := range s.config.Voters {
		switch leaves := s.leaving(id); {
		case s.caughtUp(id) && !leaves:
			return id
		case s.caughtUp(id) && next == 0:
			next = id // a fallback: it is being removed too, and will have to pass leadership on
		}
	}
	return next
}

// leaving reports whether a member is being removed.
func (s *memberView) leaving(id command.NodeID) bool {
	return (&membership{all: s.members}).leaving(uint64(id))
}

// voters returns the desired voters in ascending order. It picks first the voters that stay, then learners that
// have caught up, and then departing voters, which keep their place until a replacement is ready. If that does
// not give the odd number that the cluster should have, it returns the current voters.
//
// It never picks a standby. After a switchover, all votes therefore move in one change, once enough members of the
// active site have caught up.
func (s *memberView) voters() []command.NodeID {
	var want, ready, leaving []command.NodeID
	staying := 0
	for i := range s.members {
		m := &s.members[i]
		if m.Standby {
			continue
		}
		voter := s.config.Role(m.ID) == state.RoleVoter
		if !m.Leaving {
			staying++
		}
		switch {
		case voter && m.Leaving:
			leaving = append(leaving, m.ID)
		case voter:
			want = append(want, m.ID)
		case !m.Leaving && s.caughtUp(m.ID):
			ready = append(ready, m.ID)
		}
	}
	// The feature level limits the number of voters. A backup from a level that allows three can still be
	// restored on five nodes, and such a cluster keeps its five voters.
	number := state.VotersAmong(staying, max(state.MaxVoters(s.level), len(s.config.Voters)))
	if number > max(3, len(s.config.Voters)) && len(want)+len(ready) < number {
		// too few nodes are ready for five voters; do not let that delay growing to three, or replacing a voter
		number = 3
	}
	if len(want) > number {
		if !command.ShrinksToOneVoter.In(s.level) && number < 3 {
			return s.config.Voters
		}
		want = s.fittest(want, number)
	}
	want = append(want, ready[:min(len(ready), number-len(want))]...)
	if number > 1 {
		want = append(want, leaving[:min(len(leaving), number-len(want))]...)
	}
	if len(want) != number {
		return s.config.Voters
	}
	slices.Sort(want)
	return want
}

// fittest picks the n voters that keep their vote when there are too many: the leader, then those that have caught up,
// then the oldest members. It reorders voters.
func (s *memberView) fittest(voters []command.NodeID, n int) []command.NodeID {
	rank := func(id command.NodeID) int {
		switch {
		case id == s.self:
			return 0
		case s.caughtUp(id):
			return 1
		}
		return 2
	}
	slices.SortStableFunc(voters, func(a, b command.NodeID) int { return rank(a) - rank(b) })
	return voters[:n]
}

// reconciler paces the leader's steps towards the desired members.
type reconciler struct {
	planAt   time.Duration // when it next runs
	changeAt time.Duration // when it may next propose a change of members
	commit   uint64        // the commit index when it last ran
}

// run makes the leader take the next step towards the desired members. It works from replicated state, so
// the next leader continues where this one stops.
func (r *reconciler) run(l *leader) {
	if !l.safety || l.now < r.planAt || l.transferring() || !l.progress.bootstrapped ||
		l.progress.members == nil {
		return
	}
	r.planAt = l.now + planEvery
	before := r.commit
	r.commit = l.commit
	if l.termStart == 0 || l.progress.index < l.termStart {
		return // Raft accepts no change until an entry of this term is applied
	}
	caughtUp := map[command.NodeID]bool{}
	l.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		caughtUp[command.NodeID(id)] = l.keepsUp(id, pr) && pr.Match >= before
	})
	m := plan(&memberView{
		self: command.NodeID(l.self), members: l.progress.members.all, config: l.config, level: l.progress.level,
		caughtUp: func(id command.NodeID) bool { return caughtUp[id] },
	})
	switch {
	case m.gone != 0:
		l.proposeSystem(&command.MemberGone{Node: m.gone})
	case m.transfer != 0:
		l.logger.Info("handing leadership over because this node is being removed", "event", "raft.handover", "to",
			uint64(m.transfer))
		planned := uint64(m.transfer)
		l.transfer(func(c candidate) bool { return c.id == planned || (l.stances.peerAvoids(planned) && l.stays(c.id)) })
	case m.change != nil && l.config.Joint() && l.leavingVoterHasLease():
	case m.change != nil && l.now >= r.changeAt:
		r.changeAt = l.now + changeRetry
		l.logger.Info("changing the configuration", "event", "cluster.changed", "change", raft.DescribeConfChange(m.change))
		if err := l.node.ProposeConfChange(m.change); err != nil {
			r.changeAt = 0
		}
	}
}
