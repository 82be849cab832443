package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/client"
)

func play(t *testing.T, script func(s *stage)) {
	t.Helper()
	if transcript, failures := perform(&scenario{play: script}); len(failures) > 0 {
		t.Errorf("%v\n%s", failures, transcript[max(0, len(transcript)-3000):])
	}
}

// keepsSending sends for the given time, and returns how long the last send took.
func (p *scriptedClient) keepsSending(length time.Duration) (last time.Duration) {
	s := p.stage
	for end := s.now + length; s.now < end; s.wait(100 * ms) {
		began := s.now
		p.stores("a")
		last = s.now - began
	}
	return last
}

// throttle lets a node run for 10 ms in every 300 while limited returns true, until the script ends.
func (s *stage) throttle(n *node, limited func() bool) {
	if !s.on {
		return
	}
	if limited() {
		n.pause()
		s.after(290*ms, n.resume)
	}
	s.after(300*ms, func() { s.throttle(n, limited) })
}

func TestClientsAndLeadershipLeaveASlowNode(t *testing.T) {
	for _, cause := range []string{"disk", "cpu"} {
		for at := range 2 {
			play(t, func(s *stage) {
				sick := s.cluster.nodes[at]
				p := s.goClient("producer", sick)
				p.keepsSending(second)
				limited := cause == "cpu"
				s.throttle(sick, func() bool { return limited })
				if cause == "disk" {
					sick.slow = 80 * ms
				}
				took := p.keepsSending(10 * second)
				s.must(took < 6*ms && !sick.leads && p.at() != sick, "%s of n%d: a send takes %v", cause, sick.id, took)
				for _, n := range s.cluster.nodes {
					slow := n.step.Status().Slow
					s.must(len(slow) == 1 && int(slow[0].Node) == sick.id && slow[0].Cause.String() == cause,
						"%s of n%d: n%d reports %v", cause, sick.id, n.id, slow)
				}
				limited, sick.slow = false, 0
				p.keepsSending(35 * second)
				s.must(len(s.third.step.Status().Slow) == 0, "n%d still counts as slow", sick.id)
			})
		}
	}
}

func TestFollowerWhoseSyncsOutlastARoundIsNamed(t *testing.T) {
	play(t, func(s *stage) {
		p := s.goClient("producer", s.cluster.nodes[0])
		p.keepsSending(second)
		s.third.slow = 1300 * ms
		p.keepsSending(20 * second)
		slow := s.cluster.nodes[0].step.Status().Slow
		s.third.slow = 0
		s.must(len(slow) == 1 && int(slow[0].Node) == s.third.id, "the leader reports %v", slow)
	})
}

func TestEquallySlowNodesKeepTheirLeader(t *testing.T) {
	play(t, func(s *stage) {
		p := s.goClient("producer", s.leader)
		term := s.leader.step.Status().Term
		for _, n := range s.cluster.nodes {
			n.slow = 80 * ms
		}
		p.keepsSending(20 * second)
		for _, n := range s.cluster.nodes {
			s.throttle(n, func() bool { return true })
		}
		p.keepsSending(20 * second)
		status := s.leader.step.Status()
		s.must(status.Term == term && len(status.Slow) == 0, "term %d after %d, slow: %v", status.Term, term, status.Slow)
	})
}

func TestLeadershipMovesOnceIfEveryLeaderIsThrottled(t *testing.T) {
	play(t, func(s *stage) {
		p := s.goClient("producer", s.leader)
		term := s.leader.step.Status().Term
		for _, n := range s.cluster.nodes {
			s.throttle(n, func() bool { return n.leads })
		}
		p.keepsSending(120 * second)
		changes := s.leader.step.Status().Term - term
		s.must(changes == 1, "%d changes of leader", changes)
	})
}

func TestSlowNodeKeepsAClientThatCannotMoveSafely(t *testing.T) {
	play(t, func(s *stage) {
		plain := s.generic("plain", s.gateway)
		plain.listen("b", 0)
		subscriber := s.goClient("subscriber", s.gateway)
		subscriber.reads(client.Source{Address: "news.#"})
		s.gateway.slow = 80 * ms
		s.goClient("producer", s.gateway).keepsSending(15 * second)
		var nodes []int
		for _, c := range s.cluster.machine().Connections() {
			nodes = append(nodes, int(c.Node))
		}
		stayed := slices.DeleteFunc(nodes, func(id int) bool { return id != s.gateway.id })
		s.must(len(stayed) == 2 && subscriber.at() == s.gateway, "%d clients have stayed, want 2", len(stayed))
	})
}
