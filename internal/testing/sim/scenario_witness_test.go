package sim

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/mutant"
)

// witnessScenarios cover early commits among five voters.
func witnessScenarios() []scenario {
	return []scenario{
		{
			name: "6.2-five-voters-need-three-disks", nodes: 5, play: fiveVotersNeedThreeDisks,
			breaks: []mutant.Mutant{mutant.EarlyCommitOfFive, mutant.WitnessBeforeSync, mutant.WitnessWithoutLeader}, about: `
A follower confirms a send when the leader, another follower and the follower itself have synced it. Each of these
disks hangs in turn, while the remaining two nodes write nothing.`,
		},
		{
			name: "6.2-witness-of-an-earlier-term", nodes: 5, play: witnessOfAnEarlierTerm,
			breaks: []mutant.Mutant{mutant.WitnessOfOldTerm}, about: `
A follower reports entries that only it and the leader have, and both die. The next leader writes other entries at
those indexes. The old report says nothing about them.`,
		},
	}
}

// confirmedOnlyAfter checks that a send waits for a node's disk.
func (s *stage) confirmedOnlyAfter(p *scriptedClient, n *node) {
	s.logf("n%d's disk hangs", n.id)
	n.hung = true
	x := p.send("a")
	s.wait(200 * ms)
	s.must(!x.x.Done(), "the send was confirmed without n%d", n.id)
	s.logf("n%d's disk continues", n.id)
	n.hung = false
	s.until("the send is confirmed", x.x.Done)
}

func fiveVotersNeedThreeDisks(s *stage) {
	p := s.goClient("producer", s.gateway)
	p.stores("a")
	s.logf("the disks of n4 and n5 hang")
	fourth, fifth := s.cluster.nodes[3], s.cluster.nodes[4]
	fourth.hung, fifth.hung = true, true
	for _, n := range []*node{s.third, s.leader, s.gateway} {
		s.confirmedOnlyAfter(p, n)
	}
	fourth.hung, fifth.hung = false, false
}

func witnessOfAnEarlierTerm(s *stage) {
	p := s.goClient("producer", s.gateway)
	p.stores("a")
	s.wait(10 * ms)
	s.logf("only n3 gets the leader's entries")
	s.dropFrames(func(h *held) bool { return h.l.from == s.leader && h.l.to != s.third && h.stream == 0 })
	for range 30 {
		_ = s.leader.step.Request(publication("b"), func(command.Effect, error) {})
		s.leader.plan()
		s.wait(6 * ms)
	}
	for _, n := range []*node{s.leader, s.third} {
		n.crash(false)
		n.held = true
	}
	s.cluster.sent = nil
	fourth, fifth := s.cluster.nodes[3], s.cluster.nodes[4]
	s.until("there is a leader", func() bool { return s.gateway.leads || fourth.leads || fifth.leads })
	s.wait(200 * ms)
	s.cluster.leader().step.Transfer(command.NodeID(fourth.id))
	s.wait(300 * ms)
	s.must(fourth.leads, "n4 does not lead")
	p.stores("a")
	s.confirmedOnlyAfter(p, fifth)
	s.leader.held, s.third.held = false, false
}
