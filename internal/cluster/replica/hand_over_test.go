package replica

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/health"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestLeaderHandsOverToASlowNodeBeforeAFullOne(t *testing.T) {
	w, leader, slow, _ := withFullFollower(t)
	w.pass(100 * time.Millisecond)
	verdict := peer.Note{Kind: peer.NoteHealth, Node: uint64(health.SlowCPU)}
	leader.must(leader.Receive(slow.id, peer.AppendNote(nil, verdict)))
	if to := leader.chooseSuccessor(); to != slow.id {
		t.Errorf("the leader chose node %d, want the slow node %d", to, slow.id)
	}
}

func TestLeaderDoesNotHandOverToAStuckNode(t *testing.T) {
	w, leader, other, _ := withFullFollower(t)
	w.pass(logStuckAfter + time.Second)
	other.crash()
	if to := leader.chooseSuccessor(); to != 0 {
		t.Errorf("the leader chose node %d", to)
	}
}

// chooseSuccessor asks a leader to hand over, and returns the node that it has chosen, or 0.
func (n *steppedNode) chooseSuccessor() uint64 {
	n.Transfer(0)
	n.Raft(n.w.now-n.startedAt, n.w.now.Milliseconds())
	return n.consensus.node.BasicStatus().LeadTransferee
}

var leaderFaults = map[string]func(*steppedNode){
	"state hangs": func(n *steppedNode) { n.applyHangs = true },
	"disk hangs":  func(n *steppedNode) { n.diskHangs = true },
	"wrong clock": func(n *steppedNode) { n.clockError = 72 * time.Hour },
}

// withFaults returns a cluster in which the first of the faulty nodes leads, and has work to do.
func withFaults(t *testing.T, voters uint64, ids [2]uint64, faults [2]string) *steppedCluster {
	w := newSteppedOf(t, 1, voters)
	w.keepLogs = true
	w.ready()
	first := w.nodes[ids[0]-1]
	w.leader().Transfer(command.NodeID(first.id))
	w.until("the first node leads", func() bool { return first.Status().Role == roleLeader })
	w.pass(time.Second)
	for i, id := range ids {
		leaderFaults[faults[i]](w.nodes[id-1])
	}
	first.must(first.Request(&command.QueueCreate{Name: "work"}, func(command.Effect, error) {}))
	return w
}

func TestLeadershipReachesAHealthyNodePastTwoFaultyOnes(t *testing.T) {
	faults, pairs := slices.Sorted(maps.Keys(leaderFaults)), [][2]uint64{{4, 5}, {5, 4}, {1, 2}, {2, 1}}
	for i, first := range faults {
		for j, second := range faults {
			for _, ids := range testkit.ByForm(pairs[(i*len(faults)+j)%len(pairs):][:1], pairs) {
				t.Run(fmt.Sprint(ids, first, ", ", second), func(t *testing.T) {
					w := withFaults(t, 5, ids, [2]string{first, second})
					w.pass(18 * time.Second)
					if id := w.leader().id; id == ids[0] || id == ids[1] {
						t.Errorf("the faulty node %d leads", id)
					}
				})
			}
		}
	}
}

func TestLeaderWithAWrongClockDoesNotHandBackToANodeThatHangs(t *testing.T) {
	w := withFaults(t, 3, [2]uint64{1, 2}, [2]string{"state hangs", "wrong clock"})
	w.pass(2 * time.Second)
	w.nodes[2].crash()
	w.until("node 2 leads", func() bool { return w.nodes[1].Status().Role == roleLeader })
	w.pass(skewRetryEvery + time.Second)
	if id := w.leader().id; id != 2 {
		t.Errorf("node %d leads", id)
	}
}
