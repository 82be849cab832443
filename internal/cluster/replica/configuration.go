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
	"github.com/oncemq/oncemq/internal/cluster/stored"
)

// Raft's configuration, the set of voters and learners, is part of the replicated state. It is stored together
// with the other changes of the entry that creates it, and read from there at startup.
//
// The result of a configuration entry is computed twice. The apply step, which runs the state machine, computes
// the one that is stored. The Raft step then passes the same change to Raft, and stops the node if Raft's
// result differs.

// confChange is a configuration change that this replica has applied.
type confChange struct {
	index  uint64
	change *pb.ConfChangeV2
	result state.Configuration // the configuration after the change
}

// confState converts a configuration to Raft's type.
func confState(c *state.Configuration) *pb.ConfState {
	return pb.EnsureConfState(&pb.ConfState{
		Voters: raftIDs(c.Voters), VotersOutgoing: raftIDs(c.Outgoing), Learners: raftIDs(c.Learners),
		LearnersNext: raftIDs(c.LearnersNext),
		AutoLeave:    proto.Bool(c.AutoLeave),
	})
}

// configurationOf is the inverse of confState.
func configurationOf(c *pb.ConfState) state.Configuration {
	return state.Configuration{
		Voters: nodeIDs(c.GetVoters()), Outgoing: nodeIDs(c.GetVotersOutgoing()), Learners: nodeIDs(c.GetLearners()),
		LearnersNext: nodeIDs(c.GetLearnersNext()),
		AutoLeave:    c.GetAutoLeave(),
	}
}

func raftIDs(ids []command.NodeID) []uint64 {
	var out []uint64
	for _, id := range ids {
		out = append(out, uint64(id))
	}
	return out
}

// nodeIDs converts Raft's IDs to node IDs, and sorts them.
func nodeIDs(ids []uint64) []command.NodeID {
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
func configAfter(before state.Configuration, c *pb.ConfChangeV2) (state.Configuration, error) {
	tracked := tracker.MakeProgressTracker(1, 0)
	cfg, progress, err := confchange.Restore(confchange.Changer{Tracker: tracked}, confState(&before))
	if err != nil {
		return before, err
	}
	tracked.Config, tracked.Progress = cfg, progress
	changer := confchange.Changer{Tracker: tracked}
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
	tracked.Config = cfg
	return configurationOf(tracked.ConfState()), nil
}

// configure applies a configuration entry to the state machine, and records the change for the Raft step.
func (a *applier) configure(e *pb.Entry, effects []command.Effect) (_ []command.Effect, err error) {
	defer stored.CatchPanic(a.machine, e.GetIndex(), e.GetTerm(), &err)
	change, err := decodeChange(e)
	if err != nil {
		return effects, err
	}
	before, _ := a.machine.Configuration()
	after, err := configAfter(before, change)
	if err != nil {
		return effects, fmt.Errorf("entry %d changes the configuration %+v: %w; report this as a bug", e.GetIndex(), before, err)
	}
	a.out.changes = append(a.out.changes, confChange{e.GetIndex(), change, after})
	return a.machine.Configure(e.GetIndex(), after, a.batch, effects)
}

// reconfigure tells Raft about the configuration changes that this replica has applied. It must run before Raft
// learns that their entries are applied, because Raft then assumes that their configuration is in force.
func (c *consensus) reconfigure(changes []confChange) {
	for i := range changes {
		x := &changes[i]
		config := configurationOf(c.node.ApplyConfChange(x.change))
		if a, b := state.AppendConfiguration(nil, &config),
			state.AppendConfiguration(nil, &x.result); string(a) != string(b) {
			c.out.fatal = fmt.Errorf("entry %d makes raft's configuration %+v, the state's %+v; report this as a bug",
				x.index, config, x.result)
			return
		}
		c.logger.Info("the configuration has changed", "event", "cluster.changed", "entry", x.index, "voters",
			config.Voters, "outgoing", config.Outgoing, "learners", config.Learners)
		if c.config.Joint() && !config.Joint() {
			c.jointEnd = jointEnd{index: x.index, before: c.config}
		}
		c.setConfig(config)
		if c.leader != nil {
			c.leader.reconciler.planAt = 0
		}
	}
}

// setConfig updates everything in the Raft step that depends on the configuration.
func (c *consensus) setConfig(config state.Configuration) {
	c.config = config
	c.storage.conf = config
	c.others = nil
	for _, id := range config.Nodes() {
		if uint64(id) != c.self {
			c.others = append(c.others, uint64(id))
		}
	}
	if c.leader != nil {
		c.leader.reconfigured()
	}
	c.liveness.setNodes(c.others, c.now)
	c.notices.setNodes(c.others, c.now)
	for id := range c.connected {
		if r := c.progress.members; r != nil && r.removed(id) {
			delete(c.connected, id)
		}
	}
	c.rerun = true
}

// votersOf returns the voters of the configuration in a stored state, or initial if it has none.
func votersOf(s State, initial []uint64) ([]uint64, error) {
	value, ok, err := s.Get(state.ConfigurationKey(group), nil)
	if err != nil || !ok {
		return initial, err
	}
	c, err := state.DecodeConfiguration(value)
	return raftIDs(c.Voters), err
}
