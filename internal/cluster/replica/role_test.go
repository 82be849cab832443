package replica

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

// lostRequest makes a request at a follower, and drops the frame that forwards it to the leader. The result becomes
// true when the request is answered.
func (n *steppedNode) lostRequest() (answered *bool) {
	answered = new(bool)
	n.must(n.Request(&command.QueueCreate{Name: "lost"}, func(_ command.Effect, err error) { *answered = err == nil }))
	forwards := func(f wireFrame) bool { return f.from == n.id && !f.urgent }
	n.w.until("the record is sent", func() bool { return slices.ContainsFunc(n.w.wire, forwards) })
	n.w.wire = slices.DeleteFunc(n.w.wire, forwards)
	return answered
}

// busyUntil keeps creating queues at a node until *done is true, and returns how long that took.
func (w *steppedCluster) busyUntil(n *steppedNode, done *bool) time.Duration {
	w.t.Helper()
	began := w.now
	w.until("the request is answered", func() bool {
		if w.now%(200*time.Millisecond) == 0 {
			n.must(n.Request(&command.QueueCreate{Name: fmt.Sprint(w.now)}, func(command.Effect, error) {}))
		}
		return *done
	})
	return w.now - began
}

func TestFollowerResendsAtOnceInANewTermOfTheSameLeader(t *testing.T) {
	w := newStepped(t, 1)
	w.ready()
	leader := w.leader()
	follower, third := w.nodes[leader.id%3], w.nodes[(leader.id+1)%3]
	answered := follower.lostRequest()
	follower.paused = true
	for _, next := range []*steppedNode{third, leader} {
		w.leader().Transfer(command.NodeID(next.id))
		w.until("a hand-over", func() bool { return next.Status().Role == roleLeader })
	}
	w.create(leader, "in the new term")
	follower.paused = false
	if took := w.busyUntil(leader, answered); took >= stuckAfter/2 {
		t.Errorf("the answer took %v", took)
	}
}

func TestLostRecordIsResentWhileOthersKeepTheLogBusy(t *testing.T) {
	w := newStepped(t, 1)
	w.ready()
	leader := w.leader()
	answered := w.nodes[leader.id%3].lostRequest()
	if took := w.busyUntil(leader, answered); took < 2*stuckAfter || took > overtakenAfter+stuckAfter {
		t.Errorf("the answer took %v, want about %v", took, overtakenAfter)
	}
}

// A restarted node's stream IDs come from its wall clock, which may have been set back.
func TestStreamOfALaterEpochReplacesOneWithAHigherID(t *testing.T) {
	p := packerOf(1, 2)
	for _, r := range []struct {
		epoch          command.Epoch
		stream, number uint64
	}{{5, 900, 7}, {6, 100, 1}, {5, 900, 8}, {6, 100, 2}} {
		data := command.AppendRecord(nil, command.Record{Node: 2, Epoch: r.epoch, Number: r.number, Body: []byte{1}})
		if err := p.receive(2, r.stream, data); err != nil {
			t.Fatal(err)
		}
	}
	if got := fmt.Sprint(records(t, p.next(1<<20, command.EntryHeader{}))); got != "[2:1 2:2]" {
		t.Errorf("packed %s", got)
	}
}

// withLearner returns a running cluster of three voters, and a fourth member without a vote.
func withLearner(t *testing.T) (*steppedCluster, *steppedNode) {
	w := newStepped(t, 1)
	w.keepLogs = true
	w.ready()
	token := [32]byte{1}
	for _, c := range []command.Command{
		&command.TokenPut{Hash: token, Expires: 1 << 50},
		&command.MemberAdd{Token: token, Key: token, Addresses: command.Addresses{Peer: "peer"}},
	} {
		w.nodes[0].must(w.nodes[0].Request(c, func(command.Effect, error) {}))
	}
	learner := &steppedNode{w: w, id: 4, files: testdisk.NewMemFS()}
	w.nodes = append(w.nodes, learner)
	learner.start()
	w.ready()
	return w, learner
}

func TestLearnerKeepsALeaderThatItHearsRightAfterARefusedDial(t *testing.T) {
	w, learner := withLearner(t)
	leader := w.leader()
	learner.paused = true
	learner.PeerLost(leader.id)
	learner.PeerGone(leader.id, true)
	learner.PeerUp(leader.id)
	w.create(leader, "sends the learner an entry")
	learner.paused = false
	w.create(learner, "needs the leader")
}

func TestLearnerForgetsASilentLeader(t *testing.T) {
	w, learner := withLearner(t)
	for _, voter := range w.nodes[:3] {
		voter.paused = true
	}
	w.until("the learner is not ready", func() bool { return learner.Ready() != nil })
}
