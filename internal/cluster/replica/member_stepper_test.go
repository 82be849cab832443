package replica

import (
	"fmt"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// chaosCluster is a stepped cluster whose nodes crash at random while members are being replaced.
type chaosCluster struct {
	*steppedCluster
	leaders   map[uint64]uint64 // by term
	down      map[uint64]time.Duration
	torn      int // crashes between appending a configuration change and applying it (row 74)
	budget    int // how many more such crashes are allowed, so that the change is applied in the end
	noCrashes bool
}

// hasPendingChange reports whether the node's log has a configuration change that it has not applied.
func (n *steppedNode) hasPendingChange() bool {
	applied, last := n.state.AppliedIndex(), n.log.LastIndex()
	entries, err := n.log.Entries(nil, max(applied+1, n.log.FirstIndex()), last+1, 1<<20)
	n.must(err)
	return slices.ContainsFunc(entries, func(e wal.Entry) bool { return pb.EntryType(e.Type) == pb.EntryConfChangeV2 })
}

// chaos injects one millisecond's crashes and restarts. At most two nodes are down at once.
func (c *chaosCluster) chaos() {
	for _, n := range c.nodes {
		if n.Stepper == nil {
			if at, ok := c.down[n.id]; ok && c.now >= at {
				delete(c.down, n.id)
				n.start()
			}
			continue
		}
		if n.ended != nil {
			n.crash()
			continue
		}
		if st := n.Status(); st.Role == roleLeader {
			if other, ok := c.leaders[st.Term]; ok && other != n.id {
				c.t.Fatalf("n%d and n%d both lead term %d", other, n.id, st.Term) // K8
			}
			c.leaders[st.Term] = n.id
		}
		torn := c.budget > 0 && n.hasPendingChange() && c.rng.IntN(10) == 0
		if !c.noCrashes && len(c.down) < 2 && (torn || c.rng.IntN(1500) == 0) {
			if torn {
				c.torn++
				c.budget--
			}
			if c.rng.IntN(2) == 0 {
				n.must(n.state.Flush()) // the restart then continues from this index
			}
			n.crash()
			c.down[n.id] = c.now + time.Duration(20+c.rng.IntN(600))*time.Millisecond
		}
	}
}

// untilWithChaos is like until, but injects faults while it waits.
func (c *chaosCluster) untilWithChaos(what string, ok func() bool) {
	c.t.Helper()
	c.until(what, func() bool { c.chaos(); return ok() })
}

// request proposes a command through any ready node, and repeats it until it is answered.
func (c *chaosCluster) request(cmd func() command.Command) (e command.Effect) {
	c.t.Helper()
	answered, asked := false, -time.Second
	c.untilWithChaos("an answer", func() bool {
		for _, n := range c.nodes {
			if n.Stepper != nil && n.ended == nil && n.Ready() == nil && c.now > asked+500*time.Millisecond {
				asked = c.now
				_ = n.Request(cmd(), func(got command.Effect, err error) {
					if err == nil {
						e, answered = got, true
					}
				})
			}
		}
		return answered
	})
	return e
}

// replace starts a new node in place of old, and waits until the change is complete.
func (c *chaosCluster) replace(old uint64, voters []command.NodeID) []command.NodeID {
	c.t.Helper()
	hash := [32]byte{byte(len(c.nodes))}
	c.request(func() command.Command {
		return &command.TokenPut{Hash: hash, Expires: 1 << 50, Replace: command.NodeID(old)}
	})
	e := c.request(func() command.Command {
		return &command.MemberAdd{Token: hash, Key: hash, Addresses: command.Addresses{Peer: "peer"}}
	})
	id := uint64(command.DetailOf[command.NodeID](e))
	if e.Refusal != nil || id != uint64(len(c.nodes)+1) {
		c.t.Fatalf("%+v %+v", e, e.Refusal)
	}
	c.budget = 4
	n := &steppedNode{w: c.steppedCluster, id: id, files: testdisk.NewMemFS()}
	c.nodes = append(c.nodes, n)
	n.start()
	for i := range voters {
		if uint64(voters[i]) == old {
			voters[i] = command.NodeID(n.id)
		}
	}
	slices.Sort(voters)
	c.untilWithChaos(fmt.Sprintf("the voters %v", voters), func() bool { return c.agreed(voters) })
	return voters
}

// agreed reports whether all of the given voters are running, and have a configuration of exactly themselves.
func (c *chaosCluster) agreed(voters []command.NodeID) bool {
	for _, id := range voters {
		n := c.nodes[id-1]
		if n.Stepper == nil {
			return false
		}
		now, _ := n.Machine().Configuration()
		if want := (state.Configuration{Voters: voters}); string(state.AppendConfiguration(nil, &now)) != string(state.AppendConfiguration(nil, &want)) {
			return false
		}
	}
	return true
}

// Nodes, including leaders, are replaced one after another. Any node may lose power at any moment, also between
// appending a change and applying it. Every change completes, no term has two leaders, and every answered
// command ends up on all nodes.
// Covers rows 73 and 74 of faults.md.
func TestMembersUnderCrashes(t *testing.T) {
	torn := 0
	for seed := range testkit.Count[uint64](2, 6, 40) {
		c := &chaosCluster{
			steppedCluster: newStepped(t, seed), leaders: map[uint64]uint64{},
			down: map[uint64]time.Duration{},
		}
		c.keepLogs = true
		c.ready()
		voters := ids(1, 2, 3)
		var names []string
		for round := range 3 {
			name := fmt.Sprint("queue ", round)
			c.request(func() command.Command { return &command.QueueCreate{Name: name} })
			names = append(names, name)
			old := uint64(voters[c.rng.IntN(3)])
			for _, n := range c.nodes {
				if n.Stepper != nil && n.ended == nil && n.Status().Role == roleLeader && slices.Contains(voters, command.NodeID(n.id)) && round%2 == 0 {
					old = n.id
				}
			}
			voters = c.replace(old, voters)
		}
		c.noCrashes = true
		c.untilWithChaos("equal states", func() bool {
			if !c.agreed(voters) {
				return false
			}
			first := c.nodes[voters[0]-1]
			for _, id := range voters {
				n := c.nodes[id-1]
				if n.Ready() != nil || n.Status().Applied != first.Status().Applied {
					return false
				}
			}
			return true
		})
		for _, id := range voters {
			m := c.nodes[id-1].Machine()
			if m.Digest() != c.nodes[voters[0]-1].Machine().Digest() {
				t.Errorf("seed %d: n%d has another digest", seed, id)
			}
			for _, name := range names {
				if _, ok := m.Queue(name); !ok {
					t.Errorf("seed %d: n%d doesn't have %s", seed, id, name)
				}
			}
		}
		torn += c.torn
	}
	if torn == 0 {
		t.Error("no node lost its power between the append of a change and its apply")
	}
	t.Logf("%d crashes between append and apply of a change", torn)
}
