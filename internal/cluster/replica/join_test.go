package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// dynamicCluster is a cluster whose members can be added and removed.
type dynamicCluster struct {
	*cluster
	initial map[command.NodeID]string
	tokens  byte
}

// newDynamicCluster bootstraps a cluster of size nodes with the real state machine.
func newDynamicCluster(t *testing.T, size int, opts func(*Options)) *dynamicCluster {
	g := &dynamicCluster{initial: map[command.NodeID]string{}}
	g.cluster = emptyCluster(t, nil)
	g.opts = func(o *Options) {
		realMachine(o)
		o.Name = fmt.Sprintf("n%d", o.Node)
		o.Addresses = command.Addresses{Peer: g.peers[o.Node], AMQP: "amqp"}
		// Only a bootstrap node gets the peer list, and only at its first start. Otherwise a node knows just
		// its own address.
		if empty, err := datadir.Empty(nil, o.Dir); err == nil && empty {
			o.Peers = g.initial
		} else {
			o.Peers = nil
		}
		if opts != nil {
			opts(o)
		}
	}
	for id := range command.NodeID(size) {
		g.place(id + 1)
		g.initial[id+1] = g.peers[id+1]
	}
	for id := range g.initial {
		g.start(id)
	}
	g.ready()
	return g
}

// request proposes a command through any ready member, and repeats it if the answer is lost.
func (g *dynamicCluster) request(cmd func() command.Command) command.Effect {
	g.t.Helper()
	var e command.Effect
	g.wait("an answer", func() bool {
		for _, m := range g.nodes {
			if m.Ready() != nil {
				continue
			}
			ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
			defer cancel()
			var err error
			e, err = m.Request(ctx, cmd())
			return err == nil
		}
		return false
	})
	return e
}

// admit adds a member and prepares its directory as a join would, but does not start the node.
func (g *dynamicCluster) admit(replace command.NodeID) command.NodeID {
	g.t.Helper()
	g.tokens++
	secret := [32]byte{g.tokens}
	expires := time.Now().Add(time.Hour).UnixMilli()
	// A repeated request may find that the token already exists, so its result is ignored.
	g.request(func() command.Command { return &command.TokenPut{Hash: secret, Expires: expires, Replace: replace} })
	e := g.request(func() command.Command {
		return &command.MemberAdd{Token: secret, Key: secret, Addresses: command.Addresses{Peer: "later"}}
	})
	if e.Refusal != nil {
		g.t.Fatalf("joining: %+v", e.Refusal)
	}
	id := command.DetailOf[command.NodeID](e)
	g.place(id)
	d, err := datadir.Open(datadir.Options{Dir: g.dirs[id], Node: uint64(id)})
	if err != nil {
		g.t.Fatal(err)
	}
	defer d.Close()
	known := map[uint64]string{uint64(id): g.peers[id]}
	for other := range g.nodes {
		known[uint64(other)] = g.peers[other]
	}
	var voters []uint64
	for id := range g.initial {
		voters = append(voters, uint64(id))
	}
	slices.Sort(voters)
	for _, m := range g.nodes {
		s := m.dir.Identity()
		if err := errors.Join(d.SetVoters(voters), d.SetMembers(known), d.SetCluster(s.Cluster, s.Timeline)); err != nil {
			g.t.Fatal(err)
		}
		break
	}
	return id
}

// join admits a node and starts it.
func (g *dynamicCluster) join(replace command.NodeID) *member {
	g.t.Helper()
	return g.start(g.admit(replace))
}

// awaitConfig waits until all running nodes have applied the given configuration.
func (g *dynamicCluster) awaitConfig(want state.Configuration) {
	g.t.Helper()
	g.wait(fmt.Sprintf("the configuration %+v", want), func() bool {
		for _, m := range g.nodes {
			var got state.Configuration
			err := m.Read(g.shortCtx(), func(s *state.View) { got, _ = s.Configuration() })
			if err != nil || string(state.AppendConfiguration(nil, &got)) != string(state.AppendConfiguration(nil, &want)) {
				return false
			}
		}
		return true
	})
}

// awaitExit waits until a node has stopped with the given error, and drops it from the running nodes.
func (g *dynamicCluster) awaitExit(id command.NodeID, want error) {
	g.t.Helper()
	select {
	case err := <-g.nodes[id].ran:
		if !errors.Is(err, want) {
			g.t.Errorf("node %d ended with %v, want %v", id, err, want)
		}
	case <-time.After(testkit.Patience):
		g.t.Fatalf("node %d doesn't end", id)
	}
	delete(g.nodes, id)
}

// createQueue creates a queue through any node.
func (g *dynamicCluster) createQueue(name string) {
	g.t.Helper()
	if e := g.request(func() command.Command { return &command.QueueCreate{Name: name} }); e.Refusal != nil {
		g.t.Fatalf("%+v", e.Refusal)
	}
}

// requireQueues checks that every node has the given queues.
func (g *dynamicCluster) requireQueues(names ...string) {
	g.t.Helper()
	g.awaitSameDigest()
	for _, m := range g.nodes {
		err := m.Read(g.shortCtx(), func(s *state.View) {
			for _, name := range names {
				if _, ok := s.Queue(name); !ok {
					g.t.Errorf("node %d doesn't have %q", m.id, name)
				}
			}
		})
		if err != nil {
			g.t.Error(err)
		}
	}
}

// A single node grows to three. The second node stays a learner, and with the third all become voters. Any one
// of them may then fail [8.8].
func TestSingleNodeGrowsToThree(t *testing.T) {
	testdisk.InSimulatedTime(t, testSingleNodeGrowsToThree)
}

func testSingleNodeGrowsToThree(t *testing.T) {
	g := newDynamicCluster(t, 1, nil)
	g.createQueue("one")
	if ok, why := g.nodes[1].Status().MayStop, g.nodes[1].Status().Stop; !ok || why == "" {
		t.Errorf("a single node: %v %s", ok, why)
	}
	g.join(0)
	g.ready() // a learner has an epoch, and can serve clients
	g.awaitConfig(state.Configuration{Voters: ids(1), Learners: ids(2)})
	g.createQueue("two")
	g.join(0)
	g.awaitConfig(state.Configuration{Voters: ids(1, 2, 3)})
	g.createQueue("three")
	g.requireQueues("one", "two", "three")
	for _, m := range g.nodes {
		g.wait("two others", func() bool { return m.Status().MayStop })
	}
	for id := range g.nodes {
		g.kill(id)
		g.createQueue(fmt.Sprintf("without %d", id))
		g.wait("one of two must not stop", func() bool { st := g.leader().Status(); return !st.MayStop && !st.Alone })
		g.start(id)
		g.ready()
	}
	g.requireQueues("without 1", "without 2", "without 3")
	var names []string
	for _, m := range g.nodes {
		if err := m.Read(t.Context(), func(s *state.View) {
			for _, x := range s.Members() {
				names = append(names, x.Name+" "+x.Addresses.AMQP)
				if x.Addresses.Peer != g.peers[x.ID] || !x.Up {
					t.Errorf("%+v", x)
				}
			}
		}); err != nil {
			t.Fatal(err)
		}
		break
	}
	if !slices.Equal(names, []string{"n1 amqp", "n2 amqp", "n3 amqp"}) {
		t.Errorf("%v", names)
	}
}

// A dead node is replaced. If it comes back it is told so and stops, on every start.
func TestReplaceDead(t *testing.T) { testdisk.InSimulatedTime(t, testReplaceDead) }

func testReplaceDead(t *testing.T) {
	g := newDynamicCluster(t, 3, nil)
	g.kill(3)
	g.join(3)
	g.awaitConfig(state.Configuration{Voters: ids(1, 2, 4)})
	g.createQueue("four")
	g.kill(2)
	g.createQueue("two of three")
	g.requireQueues("four", "two of three")
	for range 2 {
		g.start(3)
		g.awaitExit(3, ErrRemoved)
	}
	g.start(2)
	g.ready()
	g.requireQueues("two of three")
}

// The leader itself is replaced. It transfers leadership during the change, and then stops as a removed node
// [8.8].
func TestReplaceLeader(t *testing.T) { testdisk.InSimulatedTime(t, testReplaceLeader) }

func testReplaceLeader(t *testing.T) {
	g := newDynamicCluster(t, 3, nil)
	old := g.leader().id
	g.join(old)
	g.awaitExit(old, ErrRemoved)
	var voters []command.NodeID
	for id := range g.nodes {
		voters = append(voters, id)
	}
	slices.Sort(voters)
	g.awaitConfig(state.Configuration{Voters: voters})
	g.createQueue("without the leader")
	g.requireQueues("without the leader")
	g.start(old)
	g.awaitExit(old, ErrRemoved)
}

// Two of three nodes leave together, including the leader, and the third continues alone [8.8].
func TestThreeNodesShrinkToOne(t *testing.T) {
	testdisk.InSimulatedTime(t, testThreeNodesShrinkToOne)
}

func testThreeNodesShrinkToOne(t *testing.T) {
	g := newDynamicCluster(t, 3, nil)
	l := g.leader().id
	stays := l%3 + 1
	goes := ids(l, 6-l-stays)
	slices.Sort(goes)
	if e := g.request(func() command.Command { return &command.MemberRemove{Nodes: goes[:1]} }); e.Refusal == nil {
		t.Error("one of three may leave")
	}
	if e := g.request(func() command.Command { return &command.MemberRemove{Nodes: goes} }); e.Refusal != nil {
		t.Fatalf("%+v", e.Refusal)
	}
	for _, id := range goes {
		g.awaitExit(id, ErrRemoved)
	}
	g.awaitConfig(state.Configuration{Voters: ids(stays)})
	g.wait("the last one", func() bool { return g.nodes[stays].Status().Alone })
	g.createQueue("alone")
	g.kill(stays)
	g.start(stays)
	g.ready()
	g.requireQueues("alone")
}

// A node that joins after the log was truncated gets a checkpoint, which includes the configuration [6.4].
func TestJoinBySnapshot(t *testing.T) { testdisk.InSimulatedTime(t, testJoinBySnapshot) }

func testJoinBySnapshot(t *testing.T) {
	g := newDynamicCluster(t, 3, smallLogs)
	for i := range 100 {
		g.createQueue(fmt.Sprintf("%03d%0240d", i, i))
	}
	for _, m := range g.nodes {
		if err := m.files.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	g.wait("truncated logs", func() bool {
		for _, m := range g.nodes {
			if m.log.FirstIndex() < 10 {
				return false
			}
		}
		return true
	})
	g.kill(3)
	m := g.join(3)
	g.awaitExit(m.id, ErrInstalled)
	g.start(m.id)
	g.awaitConfig(state.Configuration{Voters: ids(1, 2, 4)})
	g.createQueue("after the checkpoint")
	g.requireQueues("after the checkpoint")
}

// The leader is cut off during a membership change. After it returns, all nodes reach the desired
// configuration, and no answered command is lost.
// Covers row 73 of faults.md.
func TestPartitionInChange(t *testing.T) {
	for _, at := range []state.Role{state.RoleLearner, state.RoleVoter} {
		t.Run(at.String(), func(t *testing.T) {
			testdisk.InSimulatedTime(t, func(t *testing.T) { partitionInChange(t, at) })
		})
	}
}

// partitionInChange cuts the leader off once the new node has the role at.
func partitionInChange(t *testing.T, at state.Role) {
	g := newDynamicCluster(t, 3, nil)
	l := g.leader()
	out := l.id%3 + 1
	g.createQueue("before")
	m := g.join(out)
	g.wait("the change", func() bool {
		for _, p := range l.Status().Peers {
			if p.Node == m.id && p.Role >= at {
				return true
			}
		}
		return false
	})
	g.isolate(l.id, true)
	g.wait("another leader", func() bool {
		for id, n := range g.nodes {
			if st := n.Status(); id != l.id && st.Role == roleLeader {
				return true
			}
		}
		return false
	})
	cut := g.nodes[l.id]
	delete(g.nodes, l.id)
	g.wait("a write", func() bool {
		for _, n := range g.nodes {
			if n.Ready() == nil {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				e, err := n.Request(ctx, &command.QueueCreate{Name: "meanwhile"})
				return err == nil && e.Refusal == nil
			}
		}
		return false
	})
	g.nodes[l.id] = cut
	g.isolate(l.id, false)
	g.awaitExit(out, ErrRemoved)
	want := ids(l.id, 6-l.id-out, m.id)
	slices.Sort(want)
	g.awaitConfig(state.Configuration{Voters: want})
	g.requireQueues("before", "meanwhile")
}

// Any node can ask for a transfer to a given voter. A transfer to a learner fails.
func TestTransfer(t *testing.T) { testdisk.InSimulatedTime(t, testTransfer) }

func testTransfer(t *testing.T) {
	g := newDynamicCluster(t, 3, nil)
	learner := g.join(0)
	g.awaitConfig(state.Configuration{Voters: ids(1, 2, 3), Learners: ids(4)})
	for range 2 {
		l := g.leader()
		to := g.follower()
		if err := to.Transfer(t.Context(), to.id); err != nil || g.leader().id != to.id {
			t.Fatalf("from %d to %d: %v", l.id, to.id, err)
		}
	}
	l := g.leader()
	if err := l.Transfer(t.Context(), learner.id); !errors.Is(err, ErrNotLeading) {
		t.Errorf("to a learner: %v", err)
	}
	if err := g.leader().StepDown(t.Context()); err != nil || g.leader().id == l.id {
		t.Errorf("stepping down: %v", err)
	}
	if err := l.StepDown(t.Context()); err != nil {
		t.Errorf("one that doesn't lead: %v", err)
	}
}

// At startup, the known members merge the saved list with the state, and the newer information wins.
func TestKnownMembers(t *testing.T) { testdisk.InSimulatedTime(t, testKnownMembers) }

func testKnownMembers(t *testing.T) {
	g := newDynamicCluster(t, 3, nil)
	g.kill(3)
	g.join(3)
	g.awaitConfig(state.Configuration{Voters: ids(1, 2, 4)})
	one := g.nodes[1]
	g.wait("the list", func() bool {
		m, err := one.dir.Members()
		return err == nil && len(m) == 3 && m[4] == g.peers[4]
	})
	if err := one.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	delete(g.nodes, 1)
	r, err := Open(g.options(1, &recordingMailbox{}))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if err := r.dir.SetMembers(map[uint64]string{1: "", 2: "elsewhere", 3: "removed", 4: "", 9: "new"}); err != nil {
		t.Fatal(err)
	}
	got := r.knownMembers()
	if _, removed := got.Addresses[3]; removed || got.Last != 9 || got.Addresses[2] != "elsewhere" || got.Addresses[9] != "new" || got.Addresses[4] != g.peers[4] {
		t.Errorf("%+v", got)
	}
}
