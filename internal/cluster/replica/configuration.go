package replica

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/confchange"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// Raft's configuration is part of the state. It is stored together with the changes of the entry that creates
// it, and read from there at startup. Two steps compute it from that entry. The apply step's result is the one
// that is stored. The Raft step is given the change before it learns that the entry is applied, and checks that
// it gets the same result.

// confChange is a configuration change that this replica has applied.
type confChange struct {
	index  uint64
	change *pb.ConfChangeV2
	now    state.Configuration // the configuration after the change
}

// confState converts a configuration to Raft's type.
func confState(c *state.Configuration) *pb.ConfState {
	return pb.EnsureConfState(&pb.ConfState{
		Voters: plain(c.Voters), VotersOutgoing: plain(c.Outgoing), Learners: plain(c.Learners), LearnersNext: plain(c.LearnersNext),
		AutoLeave: proto.Bool(c.AutoLeave),
	})
}

// configurationOf is the inverse of confState.
func configurationOf(c *pb.ConfState) state.Configuration {
	return state.Configuration{
		Voters: named(c.GetVoters()), Outgoing: named(c.GetVotersOutgoing()), Learners: named(c.GetLearners()), LearnersNext: named(c.GetLearnersNext()),
		AutoLeave: c.GetAutoLeave(),
	}
}

func plain(ids []command.NodeID) []uint64 {
	var out []uint64
	for _, id := range ids {
		out = append(out, uint64(id))
	}
	return out
}

// nodeIDs converts Raft's IDs to node IDs, and sorts them.
func named(ids []uint64) []command.NodeID {
	var out []command.NodeID
	for _, id := range ids {
		out = append(out, command.NodeID(id))
	}
	slices.Sort(out)
	return out
}

// decodeChange decodes a configuration entry.
func decodeChange(e *pb.Entry) (*pb.ConfChangeV2, error) {
	c := new(pb.ConfChangeV2)
	if err := proto.Unmarshal(e.Data, c); err != nil {
		return nil, fmt.Errorf("entry %d changes the configuration and can't be read: %w", e.GetIndex(), err)
	}
	return c, nil
}

// configAfter returns the configuration that results from a change, using Raft's own algorithm.
func changed(before state.Configuration, c *pb.ConfChangeV2) (state.Configuration, error) {
	now := tracker.MakeProgressTracker(1, 0)
	cfg, progress, err := confchange.Restore(confchange.Changer{Tracker: now}, confState(&before))
	if err != nil {
		return before, err
	}
	now.Config, now.Progress = cfg, progress
	changer := confchange.Changer{Tracker: now}
	if c.LeaveJoint() {
		cfg, _, err = changer.LeaveJoint()
	} else if auto, joint := c.EnterJoint(); joint {
		cfg, _, err = changer.EnterJoint(auto, c.Changes...)
	} else {
		cfg, _, err = changer.Simple(c.Changes...)
	}
	if err != nil {
		return before, err
	}
	now.Config = cfg
	return configurationOf(now.ConfState()), nil
}

// configure applies a configuration entry to the state machine.
func (a *applier) configure(e *pb.Entry, effects []command.Effect) ([]command.Effect, error) {
	change, err := decodeChange(e)
	if err != nil {
		return effects, err
	}
	before, _ := a.machine.Configuration()
	now, err := changed(before, change)
	if err != nil {
		return effects, fmt.Errorf("entry %d changes the configuration %+v: %w; report this as a bug", e.GetIndex(), before, err)
	}
	a.out.changes = append(a.out.changes, confChange{e.GetIndex(), change, now})
	return a.machine.Configure(e.GetIndex(), now, a.batch, effects)
}

// reconfigure passes the configuration changes that this replica has applied to Raft. It must run before Raft
// learns that their entries are applied.
func (c *core) reconfigure(changes []confChange) {
	for i := range changes {
		x := &changes[i]
		if mutant.On(mutant.OldQuorum) && c.leads() {
			c.configured(x.now)
			continue
		}
		now := configurationOf(c.node.ApplyConfChange(x.change))
		if a, b := state.AppendConfiguration(nil, &now), state.AppendConfiguration(nil, &x.now); string(a) != string(b) {
			c.out.lost = fmt.Errorf("entry %d makes raft's configuration %+v, the state's %+v; report this as a bug", x.index, now, x.now)
			return
		}
		c.logger.Info("the configuration has changed", "event", "cluster.changed", "entry", x.index, "voters", now.Voters, "outgoing", now.Outgoing, "learners", now.Learners)
		c.configured(now)
		c.planAt = 0
	}
}

// setConfig updates everything in the Raft step that depends on the configuration.
func (c *core) configured(now state.Configuration) {
	c.config = now
	c.storage.conf = now
	c.others = nil
	for _, id := range now.Nodes() {
		if uint64(id) != c.self {
			c.others = append(c.others, uint64(id))
		}
	}
	c.packer.setNodes(append([]uint64{c.self}, c.others...))
	c.epochs.setNodes(c.others, c.now)
	c.notices.setNodes(c.others, c.now)
	c.clock.setVoters(plain(now.Voters), c.self)
	for id := range c.failover.up {
		if r := c.progress.members; r != nil && r.removed(id) {
			delete(c.failover.up, id)
		}
	}
	c.again = true
}

// isVoter reports whether a node's vote counts. That includes the outgoing voters of a joint configuration.
func (c *core) votes(id uint64) bool {
	r := c.config.Role(command.NodeID(id))
	return r == state.RoleVoter || r == state.RoleOutgoing
}

// soleVoter reports whether this node is the only one whose vote counts.
func (c *core) alone() bool {
	return len(c.config.Voters) == 1 && c.votes(c.self) && !c.config.Joint()
}

// votersOf returns the voters of the configuration in a stored state, or initial if it has none.
func votersOf(s State, founding []uint64) ([]uint64, error) {
	value, ok, err := s.Get(state.ConfigurationKey(group), nil)
	if err != nil || !ok {
		return founding, err
	}
	c, err := state.DecodeConfiguration(value)
	return plain(c.Voters), err
}
