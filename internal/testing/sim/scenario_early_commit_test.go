package sim

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/mutant"
)

// earlyCommitScenarios cover followers that learn of a commit before their leader does.
func earlyCommitScenarios() []scenario {
	return []scenario{
		{
			name: "4.6-drain-after-an-early-commit", play: drainAfterEarlyCommit,
			breaks: []mutant.Mutant{mutant.BarrierBeforeEarlyCommit}, about: `
A follower confirms a send as soon as it and the leader have synced it. The leader has not heard of that yet,
and a consumer there asks for what there is. The leader's commit index would say "nothing", so its read barriers
reach every index that it has announced.`,
		},
		{name: "4.6-barrier-beyond-the-next-log", play: barrierBeyondTheNextLog, about: `
A read barrier is answered with an announced index whose entries only the leader has, and the leader dies. The
next leader's log is shorter, and an idle cluster would never reach that index. The node asks the new leader
again.`},
		{
			name: "6.2-earlier-term-on-two-disks", play: earlierTermOnTwoDisks,
			breaks: []mutant.Mutant{mutant.EarlyCommitOfOldTerm}, about: `
A new leader has an uncommitted entry of an earlier term, and copies it to a follower. Two of three disks have
it, but Raft lets a later leader overwrite it until they also have an entry of this term. The follower must not
apply it before that.`,
		},
	}
}

// dropFrames discards the frames between nodes for which drop returns true.
func (s *stage) dropFrames(drop func(h *held) bool) {
	s.onFrame(func(h *held, _ *frame) bool { return drop(h) })
}

func drainAfterEarlyCommit(s *stage) {
	p := s.goClient("producer", s.gateway)
	p.stores("b")
	p.sender("a")
	g := s.generic("receiver", s.leader)
	l := g.listen("a", 0)
	g.credit(l, 1, true)
	s.until("it is answered", func() bool { return g.drained })
	g.drained = false

	s.logf("n3's disk hangs, and n2's acknowledgements do not reach the leader")
	s.third.hung = true
	s.dropFrames(func(h *held) bool { return h.l.from == s.gateway && h.stream == 1 })
	p.stores("a")
	s.must(s.leader.step.Status().Commit < s.gateway.step.Status().Applied, "the leader knows of the commit")
	answered := false
	s.leader.step.Barrier(func(bool) { answered = true })
	s.leader.plan()
	g.logf("asks for what there is (drain)")
	g.credit(l, 1, true)
	s.wait(300 * ms)
	s.must(!answered && !g.drained, "the leader has answered without the confirmed message")

	s.logf("the faults end")
	s.third.hung, s.cluster.sent = false, nil
	s.until("the receiver is answered", func() bool { return answered && (g.drained || len(g.got) > 0) })
	s.must(len(g.got) == 1, "it was told that there is nothing")
}

func barrierBeyondTheNextLog(s *stage) {
	s.logf("the leader's appends are lost")
	s.dropFrames(func(h *held) bool { return h.l.from == s.leader && h.stream == 0 })
	for range 10 {
		_ = s.leader.step.Request(publication("a"), func(command.Effect, error) {})
		s.leader.plan()
		s.wait(5 * ms)
	}
	answered := false
	s.gateway.step.Barrier(func(ok bool) { answered = ok })
	s.gateway.plan()
	s.wait(20 * ms)
	s.must(!answered, "the barrier did not reach the announced entries")
	last := len(s.leader.durable.entries)
	s.leader.crash(false)
	s.leader.held = true
	s.within(second, "the barrier is answered", func() bool { return answered })
	s.wait(3 * second)
	s.must(len(s.cluster.committed) < last, "the new log is not shorter")
	s.must(s.gateway.step.Status().Lag == 0, "n2 waits for entries that do not exist")
	s.leader.held = false
}

func earlierTermOnTwoDisks(s *stage) {
	s.wait(2 * second) // until the followers, which have no clients, get no early notices
	s.logf("only n2 gets an entry, and the leader does not learn that")
	s.dropFrames(func(h *held) bool { return h.l.from == s.gateway || h.l.to == s.third })
	_ = s.leader.step.Request(publication("a"), func(command.Effect, error) {})
	s.leader.plan()
	s.wait(10 * ms)
	index := uint64(len(s.gateway.durable.entries))
	s.leader.crash(false)
	s.leader.held, s.cluster.sent = true, nil
	s.until("n2 leads", func() bool { return s.gateway.leads })

	s.logf("n2's disk hangs before it has the first entry of its term")
	s.gateway.hung = true
	s.wait(300 * ms)
	s.must(uint64(len(s.third.durable.entries)) > index, "n3 does not have the entry")
	s.must(s.third.step.Status().Applied < index, "n3 has applied the entry")
	s.logf("n2's disk continues")
	s.gateway.hung, s.leader.held = false, false
	s.until("n3 applies the entry", func() bool { return s.third.step.Status().Applied > index })
}

// The disks take 1 ms, so one more hop, or a wait for the previous entry's commit, exceeds the limit.
func TestSendTakesTheFewestHopsAtAnyNode(t *testing.T) {
	const roundTrip = 40 * ms
	for _, c := range []struct{ voters, at, hops int }{{3, 0, 2}, {3, 1, 2}, {5, 0, 2}, {5, 1, 3}} {
		script, failures := perform(&scenario{
			nodes: c.voters,
			knobs: func(k *knobs) { k.nodeDelay = [2]time.Duration{roundTrip / 2, roundTrip / 2} },
			play: func(s *stage) {
				p := s.goClient("producer", s.cluster.nodes[c.at])
				p.stores("a")
				late := 0
				for range 30 {
					x := p.send("a")
					s.after(time.Duration(c.hops)*roundTrip/2+7*ms, func() {
						if !x.x.Done() {
							late++
						}
					})
					s.wait(3 * ms)
				}
				s.wait(2 * roundTrip)
				s.must(late == 0, "%d of 30 sends at n%d of %d took more than %d hops", late, c.at+1, c.voters, c.hops)
			},
		})
		if len(failures) > 0 {
			t.Errorf("%v\n%s", failures, script)
		}
	}
}
