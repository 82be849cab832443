package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/replica"
)

// configured is a committed configuration and the index of its entry. The initial configuration has index 0.
type configured struct {
	index uint64
	state.Configuration
}

// confChange is the type of an entry that changes the configuration.
const confChange = 2

// newNode creates a node and its links to the other nodes, but does not start it. If exact is set, its clock
// does not drift.
func (w *cluster) newNode(exact bool) *node {
	n := &node{w: w, id: len(w.nodes) + 1, rate: 1_000_000, conns: map[uint64]*conn{}}
	if !exact {
		n.rate += int64(w.rng.IntN(2*w.knobs.drift+1) - w.knobs.drift)
	}
	n.limits = w.knobs.limits
	if n.limits.Tick == 0 {
		n.limits.Tick = 100 * time.Millisecond
	}
	n.limits.Tick += time.Duration(w.rng.IntN(20)) * time.Millisecond
	// Raft's election timeout is not random here (see entropy.go), so equal ticks could split the vote for minutes.
	for slices.ContainsFunc(w.nodes, func(other *node) bool { return other.limits.Tick == n.limits.Tick }) {
		n.limits.Tick += time.Millisecond
	}
	// Nodes page differently, so that comparing their digests shows any influence of paging.
	n.limits.MessageCacheBytes = [...]uint64{1, 2 << 10, 0}[(w.cfg.Seed+uint64(n.id))%3]
	options := DiskOptions{FlushBytes: w.knobs.flush, Real: w.knobs.real}
	n.disk = NewDisk(rand.New(rand.NewPCG(w.rng.Uint64(), uint64(n.id))), options)
	if w.knobs.smallDisk && !exact {
		n.limitDisk()
	}
	w.nodes = append(w.nodes, n)
	var row []*link
	for i, other := range w.nodes {
		row = append(row, &link{w: w, from: n, to: other})
		if other != n {
			w.links[i] = append(w.links[i], &link{w: w, from: other, to: n})
		}
	}
	w.links = append(w.links, row)
	return n
}

// turnMemberKnobs adjusts the knobs for a run whose membership changes. The run is longer, and usually retains
// so little log that a new node needs a checkpoint.
func (w *simulation) turnMemberKnobs(k *knobs) {
	w.count("members change")
	k.length += 4 * time.Second
	if w.chance(60) {
		k.limits.RetainBytes, k.limits.MaintainEvery = int64(500+w.rng.IntN(4000)),
			w.between(20*time.Millisecond, 300*time.Millisecond)
		k.limits.LogFlushBytes = k.limits.RetainBytes
	}
}

// knownNodes returns the number of node addresses that clients know. It includes nodes that will join later.
func (w *cluster) knownNodes() int {
	if w.operator != nil {
		return max(len(w.nodes), w.operator.most)
	}
	return len(w.nodes)
}

// nodeAt returns the node with that ID, or nil if it has not joined yet.
func (w *cluster) nodeAt(id int) *node {
	if id < 1 || id > len(w.nodes) {
		return nil
	}
	return w.nodes[id-1]
}

// noteConfiguration records the configuration that a committed entry has produced. Only one change is in flight
// at a time, because a leader proposes the next only after it has applied the previous one.
func (w *cluster) noteConfiguration(n *node, index uint64) {
	c, _ := n.step.Machine().Configuration()
	w.configs = append(w.configs, configured{index, c})
	w.count("configuration changed")
	w.checkSites(n.step.Machine(), &c)
	if len(c.LearnersNext) > 0 {
		w.count("voter becomes a learner")
	}
	if c.Joint() && len(c.Voters) != len(c.Outgoing) && max(len(c.Voters), len(c.Outgoing)) == 5 {
		w.count(fmt.Sprintf("from %d voters to %d", len(c.Outgoing), len(c.Voters)))
	}
	switch {
	case c.Joint():
		w.count("joint configuration")
		w.logf("entry %d makes %v the voters in the place of %v", index, c.Voters, c.Outgoing)
	case len(c.Learners) > 0:
		w.count("learner")
		w.logf("with entry %d the voters are %v, %v learn", index, c.Voters, c.Learners)
	default:
		w.logf("with entry %d the voters are %v", index, c.Voters)
	}
}

// recent returns the configurations that a leader may be using: the newest, and the one before it for a leader
// that has not applied the newest.
func (w *cluster) recent() []configured { return w.configs[max(0, len(w.configs)-2):] }

// electorates returns the sets of voters in the recent configurations. A joint configuration has two.
func (w *cluster) electorates() (all [][]command.NodeID) {
	for i := range w.recent() {
		c := &w.recent()[i]
		all = append(all, c.Voters)
		if c.Joint() {
			all = append(all, c.Outgoing)
		}
	}
	return all
}

// safe reports whether an entry may be committed: a majority of a recent configuration has it on disk, or both
// majorities of a joint one. The node that is allowed to lose data counts as having it.
func (w *cluster) safe(index uint64, is stored) bool {
	majority := func(voters []command.NodeID) bool {
		have := 0
		for _, id := range voters {
			if n := w.nodeAt(int(id)); n != nil && (n == w.lossy || n.durable.has(index, is)) {
				have++
			}
		}
		return have > len(voters)/2
	}
	for i := range w.recent() {
		c := &w.recent()[i]
		if majority(c.Voters) && (!c.Joint() || majority(c.Outgoing)) {
			return true
		}
	}
	return false
}

// spare reports whether the other voters are a majority without n, in every recent configuration.
func (w *cluster) spare(n *node) bool {
	for _, voters := range w.electorates() {
		if slices.Contains(voters, command.NodeID(n.id)) && len(voters) < 3 {
			return false
		}
	}
	return true
}

// noteRemoved closes a node's links to the members whose removal it has applied, as package peer does.
func (w *cluster) noteRemoved(n *node) {
	if w.operator == nil {
		return
	}
	m := n.step.Machine()
	for _, other := range w.nodes {
		if other == n || !m.Removed(command.NodeID(other.id)) {
			continue
		}
		if !m.Removed(command.NodeID(n.id)) {
			w.expel(other) // until a remaining member knows of the removal, the removed node's vote may be needed
		}
		w.link(n, other).drop()
		w.link(other, n).lose()
	}
}

// expel records that a node was removed. From now on, it does not matter if its disk loses data or it never
// returns.
func (w *cluster) expel(n *node) {
	if n.removed {
		return
	}
	n.removed = true
	w.count("node removed")
	w.logf("n%d is no member any more", n.id)
	if w.lossy == n {
		w.lossy = nil
	}
	if w.lost == n {
		w.lost = nil
	}
	n.held, n.recovering = false, false
}

// leaves stops a node permanently if err is replica.ErrRemoved, and reports whether it did. Only a node that
// was really removed may get that error (K8).
func (n *node) leaves(err error) bool {
	if !errors.Is(err, replica.ErrRemoved) {
		return false
	}
	if !n.removed && n.step != nil && n.step.Machine().Removed(command.NodeID(n.id)) {
		n.w.expel(n)
	}
	if !n.removed {
		n.w.fail("K8", "n%d ends as one that was removed, and it was not: %v", n.id, err)
	}
	n.w.count("removed node ended")
	n.w.logf("n%d ends: %v", n.id, err)
	n.gone = true
	n.crash(false)
	return true
}

// refusedAsRemoved handles a dial between two nodes of which one may have been removed. It reports whether the
// dial fails for that reason.
func (l *link) refusedAsRemoved() bool {
	if l.w.operator == nil {
		return false
	}
	if l.from.step.Machine().Removed(command.NodeID(l.to.id)) {
		return true // a node does not dial a removed member
	}
	if m := l.to.step.Machine(); m.Removed(command.NodeID(l.to.id)) && m.Removed(command.NodeID(l.from.id)) {
		l.dial(time.Second) // only a member may tell a node that it was removed
		return true
	}
	if !l.to.step.Machine().Removed(command.NodeID(l.from.id)) {
		return false
	}
	l.w.count("removed node told so")
	l.from.step.Removed(uint64(l.to.id))
	l.from.kick()
	l.dial(time.Second)
	return true
}

// membersBound is how long a membership change may take after the faults have ended.
const membersBound = 40 * time.Second

// settleMembers waits until every member has the requested configuration and every removed node has exited
// (K10).
func (w *cluster) settleMembers() {
	if w.operator == nil || w.fatal != "" || len(w.dead) > 0 || w.lost != nil {
		return
	}
	var wrong string
	look := time.Duration(0)
	w.runUntil(w.now+membersBound, func() bool {
		if w.now < look {
			return false
		}
		look = w.now + 50*time.Millisecond
		wrong = w.unsettled()
		return wrong == ""
	})
	if wrong != "" && w.fatal == "" {
		w.fail("K10", "%v after everything was healed %s; %s", membersBound, wrong, w.describe())
	}
}

// unsettled describes why the membership is not yet as requested. It returns "" if it is.
func (w *cluster) unsettled() string {
	m := w.machine()
	if m == nil {
		return "no node is up"
	}
	c, _ := m.Configuration()
	members := activeMembers(m)
	switch want := state.VotersAmong(len(members), state.MaxVoters(command.Level)); {
	case slices.ContainsFunc(members, func(x state.MemberInfo) bool { return x.Leaving }):
		return "a member hasn't left"
	case c.Joint() || len(c.Voters) != want ||
		!slices.ContainsFunc(members, func(x state.MemberInfo) bool { return x.ID == c.Voters[0] }):
		return "the configuration isn't what it is to be"
	}
	for _, n := range w.nodes {
		member := c.Role(command.NodeID(n.id)) != state.RoleNone
		switch {
		case !member && n.up && !n.gone:
			return "a node that was removed goes on"
		case !member || n.gone:
		case !n.up || n.epoch == 0:
			return "a member doesn't serve"
		default:
			own, _ := n.step.Machine().Configuration()
			if string(state.AppendConfiguration(nil, &own)) != string(state.AppendConfiguration(nil, &c)) {
				return "nodes have different configurations"
			}
		}
	}
	return w.operator.unkept(m)
}

// leaves reports whether a node was removed, is not in the configuration or is a standby, so that it need not serve
// clients.
func (w *cluster) leaves(n *node) bool {
	m := w.machine()
	if m == nil || w.operator == nil {
		return false
	}
	c, _ := m.Configuration()
	x, _ := m.Member(command.NodeID(n.id))
	return x.Standby || m.Removed(command.NodeID(n.id)) || c.Role(command.NodeID(n.id)) == state.RoleNone
}
