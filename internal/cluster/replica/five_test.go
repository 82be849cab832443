package replica

import (
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

func TestPlanWithFiveVoters(t *testing.T) {
	three, five := ids(1, 2, 3), ids(1, 2, 3, 4, 5)
	for _, tc := range []struct {
		name, members    string
		voters, learners []command.NodeID
		up               []command.NodeID // the nodes other than the leader that have caught up
		leader           command.NodeID
		level            uint32
		want             string
	}{
		{"a fourth stays a learner", "1 2 3 4", three, ids(4), five, 1, 3, "nothing"},
		{"two learners are promoted", "1 2 3 4 5", three, ids(4, 5), five, 1, 3, "joint AddNode(4) AddNode(5)"},
		{"not before level 3", "1 2 3 4 5", three, ids(4, 5), five, 1, 2, "nothing"},
		{"not before both have caught up", "1 2 3 4 5", three, ids(4, 5), ids(2, 3, 4), 1, 3, "nothing"},
		{"a sixth stays a learner", "1 2 3 4 5 6", five, ids(6), ids(2, 3, 4, 5, 6), 1, 3, "nothing"},
		{
			"absent learners do not hold up growing to three", "1 2 3 4 5", ids(1), ids(2, 3, 4, 5), three, 1, 3,
			"joint AddNode(2) AddNode(3)",
		},
		{
			"nor a replacement", "1 2 3- 4 5 6", three, ids(4, 5, 6), ids(2, 6), 1, 3,
			"joint AddNode(6) RemoveNode(3)",
		},
		{"a dead voter waits for its replacement", "1 2 3 4 5- 6", five, ids(6), ids(2, 3, 4), 1, 3, "nothing"},
		{"and is replaced", "1 2 3 4 5- 6", five, ids(6), ids(2, 6), 1, 3, "joint AddNode(6) RemoveNode(5)"},
		{
			"also if five were restored at level 2", "1 2 3 4 5- 6", five, ids(6), ids(2, 6), 1, 2,
			"joint AddNode(6) RemoveNode(5)",
		},
		{"two leave", "1 2 3 4- 5-", five, nil, three, 1, 3, "joint RemoveNode(4) RemoveNode(5)"},
		{"two leave while two others are down", "1 2 3 4- 5-", five, nil, ids(4, 5), 1, 3, "nothing"},
		{"one leaves", "1 2 3 4 5-", five, nil, five, 1, 3, "joint AddLearnerNode(4) RemoveNode(5)"},
		{"one leaves at level 2", "1 2 3 4 5-", five, nil, five, 1, 2, "joint AddLearnerNode(4) RemoveNode(5)"},
		{"the leader keeps its vote", "1 2 3 4 5-", five, nil, five, 4, 3, "joint AddLearnerNode(3) RemoveNode(5)"},
		{"a dead node loses it", "1 2 3 4 5-", five, nil, ids(3, 4), 1, 3, "joint AddLearnerNode(2) RemoveNode(5)"},
		{"a leader that has become a learner hands over", "1 2 3 4", three, ids(4), ids(2), 4, 3, "transfer to 2"},
	} {
		m := plan(&memberView{
			self: tc.leader, members: parseMembers(tc.members), level: tc.level,
			config:   state.Configuration{Voters: tc.voters, Learners: tc.learners},
			caughtUp: func(id command.NodeID) bool { return slices.Contains(tc.up, id) },
		})
		if got := strings.ReplaceAll(describeAction(m), "ConfChange", ""); got != tc.want {
			t.Errorf("%s: %s, want %s", tc.name, got, tc.want)
		}
	}
}

// Among five voters, a leader can hear a majority that includes neither a recovering node nor the candidate
// that this node voted for. Once the leader has confirmed a checkpoint, that candidate must not win with the
// forgotten vote.
func TestForgottenVoteElectsNobody(t *testing.T) {
	w := newSteppedOf(t, 6, 5)
	w.ready()
	leader := w.leader()
	offersCheckpoints(leader)
	candidate, requester, late := w.nodes[leader.id%5], w.nodes[(leader.id+1)%5], w.nodes[(leader.id+2)%5]

	// A leadership transfer skips the pre-vote. Only requester gets its vote request now, and the one for late
	// is delayed.
	var delayed []wireFrame
	w.until("equal logs", func() bool {
		return !slices.ContainsFunc(w.nodes,
			func(n *steppedNode) bool { return n.consensus.commit != leader.consensus.lastIndex })
	})
	leaderTerm := leader.consensus.term
	candidate.events.put(event{kind: evMessage, from: leader.id, message: &pb.Message{
		Type: pb.MsgTimeoutNow.Enum(), From: &leader.id, To: &candidate.id, Term: &leaderTerm,
	}})
	w.until("a candidacy", func() bool { return candidate.consensus.role == raft.StateCandidate })
	w.until("the candidate has the requester's vote", func() bool {
		w.wire = slices.DeleteFunc(w.wire, func(f wireFrame) bool {
			if f.from == candidate.id && f.to == late.id {
				delayed = append(delayed, f)
			}
			voting := f.from == candidate.id && f.to == requester.id || f.from == requester.id && f.to == candidate.id
			return !voting && (f.from == candidate.id || f.to == candidate.id || f.from == requester.id)
		})
		return requester.log.HardState().Vote == candidate.id && requester.log.HardState().Term == candidate.consensus.term &&
			!slices.ContainsFunc(w.wire, func(f wireFrame) bool { return f.to == candidate.id }) &&
			!candidate.Pending().Raft
	})
	term := candidate.consensus.term
	candidate.paused = true
	requester.crash()
	var c Confirmation
	w.until("the leader confirms", func() bool {
		// Drop appends too: late would refuse its vote if it had entries that the candidate lacks.
		w.wire = slices.DeleteFunc(w.wire, func(f wireFrame) bool { return f.to == candidate.id || !f.urgent })
		c = leader.Confirm(requester.id, [16]byte{1})
		return c.Offer.Index > 0
	})
	if c.Term >= term {
		t.Fatalf("the leader is in term %d and the candidate in %d: the test has lost its point", c.Term, term)
	}

	w.wire = append(w.wire, delayed...)
	w.until("a third vote is waiting for the candidate", func() bool {
		return late.log.HardState().Term == term && late.log.HardState().Vote == candidate.id &&
			slices.ContainsFunc(w.wire, func(f wireFrame) bool { return f.from == late.id && f.to == candidate.id }) &&
			!slices.ContainsFunc(w.wire, func(f wireFrame) bool { return f.from == late.id && f.at > w.now })
	})
	candidate.paused = false
	w.until("the candidacy ends", func() bool { return candidate.consensus.role != raft.StateCandidate })
	if candidate.consensus.isLeader() && candidate.consensus.term == term {
		t.Error("the candidate was elected with a vote that its voter has forgotten")
	}
}
