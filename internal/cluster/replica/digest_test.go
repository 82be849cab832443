package replica

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/offline"
	"github.com/oncemq/oncemq/internal/cluster/recovery"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/testing/statetest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

// disagreeingMachine is the real state machine, except that an entry containing "no two agree" makes it report
// that all nodes' digests differ.
type disagreeingMachine struct{ *state.Machine }

func newDisagreeingMachine(s State) (machine, error) {
	m, err := stored.LoadMachine(s)
	return &disagreeingMachine{m}, err
}

func (m *disagreeingMachine) Apply(index uint64, entry []byte, out state.Changes,
	effects []command.Effect,
) ([]command.Effect, error) {
	effects, err := m.Machine.Apply(index, entry, out, effects)
	if bytes.Contains(entry, []byte("no two agree")) {
		for n := command.NodeID(1); n <= 3; n++ {
			effects = append(effects, differs(n, index, 0))
		}
	}
	return effects, err
}

// If no two digests agree, every node marks its directory as corrupt. After a restart it neither votes nor
// serves, until the operator has chosen one node to continue with [7.2].
func TestAllNodesStopIfNoTwoDigestsAgree(t *testing.T) {
	testdisk.InSimulatedTime(t, testAllNodesStopIfNoTwoDigestsAgree)
}

func testAllNodesStopIfNoTwoDigestsAgree(t *testing.T) {
	c := newCluster(t, 3, func(o *Options) { o.testMachine = newDisagreeingMachine })
	leader := c.leader() // the leader learns first that an entry is committed
	if _, err := leader.Request(t.Context(), &command.QueueCreate{Name: "before"}); err != nil {
		t.Fatal(err)
	}
	if _, err := leader.Request(t.Context(), &command.QueueCreate{Name: "no two agree"}); err == nil {
		t.Fatal("it was answered")
	}
	var stopped []command.NodeID // the third node may never learn that the entry is committed
	c.wait("two nodes have ended", func() bool {
		for id, m := range c.nodes {
			select {
			case err := <-m.ran:
				if !errors.Is(err, ErrCorruptDir) || !errors.Is(err, ErrDiffers) {
					t.Fatalf("node %d ended with %v", id, err)
				}
				stopped = append(stopped, id)
			default:
			}
		}
		return len(stopped) >= 2
	})
	chosen := stopped[0]
	for range 2 { // a second restart changes nothing
		for _, id := range stopped {
			c.start(id)
		}
		for _, id := range stopped {
			m := c.nodes[id]
			why := m.Recovering()
			if !errors.Is(why, storage.ErrCorrupt) || !strings.Contains(why.Error(), "no two nodes agree") || m.Ready() == nil ||
				m.Status().Role != roleRecovering {
				t.Errorf("node %d: %v, ready: %v, %s", id, why, m.Ready(), m.Status().Role)
			}
			for other := range c.peers {
				if other == id {
					continue
				}
				if answer, err := recovery.Ask(t.Context(), m.peers, uint64(other), &recovery.ConfirmQuery{}); err == nil &&
					answer.Offer.Index > 0 {
					t.Errorf("node %d helps node %d with its state", other, id)
				}
			}
		}
		for _, id := range stopped {
			c.kill(id)
		}
	}
	f, err := offline.Preview(nil, c.dirs[chosen])
	if err != nil {
		t.Fatal(err)
	}
	if err := offline.ForceNewCluster(offline.ForceOptions{
		Dir: c.dirs[chosen], Cluster: [16]byte{0xAB},
		Timeline: f.Timeline + 1,
	}); err != nil {
		t.Fatal(err)
	}
	alone := newCluster(t, 0, func(o *Options) { o.testMachine = nil })
	alone.place(chosen)
	alone.dirs[chosen] = c.dirs[chosen]
	m := alone.start(chosen)
	alone.wait("the chosen one is ready", func() bool { return m.Ready() == nil })
	if err := m.Read(t.Context(), func(s *state.View) {
		if len(s.Queues()) != 2 {
			t.Errorf("%d queues", len(s.Queues()))
		}
	}); err != nil {
		t.Error(err)
	}
}

// divergedMachine is a state machine for which every entry shows that node 2 has diverged.
type divergedMachine struct{ machine }

func (divergedMachine) Apply(uint64, []byte, state.Changes, []command.Effect) ([]command.Effect, error) {
	return []command.Effect{differs(2, 4096, 0)}, nil
}

// unwritableState fails the test if a batch is applied to it.
type unwritableState struct {
	State
	t *testing.T
}

func (u unwritableState) Apply(*kv.Batch, uint64) error {
	u.t.Error("the changes of an entry that shows that the state differs went to the disk")
	return nil
}

// The changes of an entry that shows this node to have diverged never reach its disk. A crash before the
// directory is marked therefore loses nothing: the node applies the entry again.
func TestDivergedChangesNeverReachTheDisk(t *testing.T) {
	for agree := range 2 {
		a := &applier{node: 2}
		own := differs(2, 4096, 2*agree)
		other := differs(3, 4096, 2)
		if err := a.checkDigest([]command.Effect{other, {Kind: command.EffectApplied, Node: 2}}); err != nil {
			t.Errorf("another node's: %v", err)
		}
		if err := a.checkDigest([]command.Effect{other, own}); !errors.Is(err, ErrDiffers) ||
			storage.LossOf(err) != storage.LostPromise {
			t.Errorf("%d agree: %v marks %d", 2*agree, err, storage.LossOf(err))
		}
	}
	diverged := divergedMachine{statetest.New(command.Level).Machine}
	a := &applier{node: 2, machine: diverged, state: unwritableState{t: t}, batch: new(kv.Batch)}
	a.proposals = newProposalQueue(cryptoRandom)
	a.gathered = []*pb.Entry{{Index: proto.Uint64(5), Data: []byte("x")}}
	if err := a.applyGroup(); !errors.Is(err, ErrDiffers) {
		t.Errorf("the entry: %v", err)
	}
}

func differs(node command.NodeID, index uint64, agreeing int) command.Effect {
	detail := command.DigestDiffers{Index: index, Agreeing: agreeing}
	return command.Effect{Kind: command.EffectDigestDiffers, Node: node, Detail: detail}
}
