package state

import (
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/varint"
)

// Configuration is the Raft configuration as of one entry. It is part of the state so that it reaches the disk
// atomically with the entry that changed it. All lists are in ascending order, and are never modified in place.
type Configuration struct {
	// Voters are the nodes whose majority commits an entry.
	Voters []command.NodeID
	// Outgoing are the previous voters during a joint change, whose majority is needed too. It is empty
	// otherwise.
	Outgoing []command.NodeID
	// Learners receive the log but do not vote.
	Learners []command.NodeID
	// LearnersNext are outgoing voters that become learners when the joint change ends.
	LearnersNext []command.NodeID
	// AutoLeave is true if Raft ends the joint change automatically.
	AutoLeave bool
}

// Role is a node's role in a Raft configuration.
type Role uint8

// The roles.
const (
	// RoleNone means that the node is not in the configuration.
	RoleNone Role = iota
	// RoleLearner means that the node receives the log but does not vote.
	RoleLearner
	// RoleVoter means that the node votes.
	RoleVoter
	// RoleOutgoing means that the node votes until the joint change ends.
	RoleOutgoing
)

// String returns the name that operators see.
func (r Role) String() string {
	return [...]string{"none", "learner", "voter", "outgoing voter"}[min(r, RoleOutgoing)]
}

// Role returns a node's role in the configuration.
func (c *Configuration) Role(id command.NodeID) Role {
	switch {
	case slices.Contains(c.Voters, id):
		return RoleVoter
	case slices.Contains(c.Outgoing, id):
		return RoleOutgoing
	case slices.Contains(c.Learners, id):
		return RoleLearner
	}
	return RoleNone
}

// Joint reports whether a joint change is in progress.
func (c *Configuration) Joint() bool { return len(c.Outgoing) > 0 }

// Nodes returns all nodes of the configuration in a new, sorted slice.
func (c *Configuration) Nodes() []command.NodeID {
	all := slices.Concat(c.Voters, c.Outgoing, c.Learners)
	slices.Sort(all)
	return slices.Compact(all)
}

// AppendConfiguration appends the stored encoding of c to dst.
func AppendConfiguration(dst []byte, c *Configuration) []byte {
	dst = putBools(dst, c.AutoLeave)
	for _, list := range c.lists() {
		dst = putUint(dst, uint64(len(*list)))
		for _, id := range *list {
			dst = putUint(dst, uint64(id))
		}
	}
	return dst
}

func (c *Configuration) lists() [4]*[]command.NodeID {
	return [4]*[]command.NodeID{&c.Voters, &c.Outgoing, &c.Learners, &c.LearnersNext}
}

// DecodeConfiguration is the inverse of AppendConfiguration. Errors wrap ErrState.
func DecodeConfiguration(src []byte) (c Configuration, err error) {
	f := newReader(src)
	readConfiguration(&f, &c)
	return c, f.End()
}

func readConfiguration(f *varint.Reader, c *Configuration) {
	c.AutoLeave = f.Byte()&1 != 0
	for _, list := range c.lists() {
		for range min(f.Uint(), 4*maxMembers) {
			id := command.NodeID(f.Uint())
			if n := len(*list); (n > 0 && id <= (*list)[n-1]) || id == 0 {
				f.Failf("the node ID %d is zero or out of order", id)
			}
			*list = append(*list, id)
		}
	}
}

// ConfigurationKey returns the key of the stored configuration. A tool that prepares a stored state for a
// different set of nodes replaces that key's value.
func ConfigurationKey(group uint16) []byte { return keys.Append(nil, group, keys.Configuration) }

// Configuration returns the Raft configuration as of the last entry. ok is false before the ClusterInit command
// has been applied. Until then, the caller must use the voters that the cluster was bootstrapped with.
func (v *View) Configuration() (c Configuration, ok bool) {
	c = v.members.configuration
	for _, list := range c.lists() {
		*list = slices.Clone(*list)
	}
	return c, v.cluster.bootstrapped
}

// Configure is used in place of Apply for an entry that changes the Raft configuration to c. It takes ownership
// of c. A member that is being removed and is not in c counts as down at once, and loses its client
// connections. It remains a member until the leader proposes MemberGone.
func (m *Machine) Configure(
	index uint64, c Configuration, out Changes, effects []command.Effect,
) (_ []command.Effect, err error) {
	if err = m.store.disk.failed; err != nil {
		return effects, err
	}
	defer catchPageFault(&err)
	if !m.cluster.bootstrapped {
		return effects, fmt.Errorf("%w: entry %d changes the configuration of a cluster that isn't bootstrapped",
			ErrState, index)
	}
	m.beginEntry(index, out, effects)
	m.members.setConfiguration(c)
	for _, id := range sortedKeys(m.members.byID) {
		if x := m.members.byID[id]; x.leaving && c.Role(id) == RoleNone {
			m.members.endMemberEpoch(x)
		}
	}
	return m.endEntry(), nil
}

func (mb *membership) setConfiguration(c Configuration) {
	mb.configuration = c
	mb.dirty.configuration = true
	mb.revision++
}
