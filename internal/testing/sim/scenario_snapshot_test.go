package sim

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/mutant"
)

// snapshotScenarios cover nodes that catch up from a checkpoint.
func snapshotScenarios() []scenario {
	return []scenario{
		{
			name: "1.3-checkpoint-on-a-home", play: checkpointOnAGateway, breaks: []mutant.Mutant{mutant.ClientRepeats},
			knobs: shortLog, about: `
A home has passed a send on, and is cut off until the others have cut their logs behind its entry. It gets a checkpoint and never applies
that entry: it would never answer. Its connections end before it installs, it takes a new epoch, ` +
				`and the client has its answer from another node.`,
		},
		{name: "6.4-dead-node", play: deadNode, knobs: shortLog, about: `
A node is dead for long. The others keep what it misses up to a bound only, or their disks would fill. When it is back it gets a
checkpoint, and is as good as any: without the leader it is a half of the majority, and hands out what it never had an entry of.`},
		{name: "6.4-lost-below-the-cut", play: lostBelowTheCut, knobs: realDisks, about: `
A node's disk lies about syncing. The others truncate their logs, since every node has acknowledged those entries. The
node loses power, and the others restart, so nobody remembers what it acknowledged and nobody can send it the entries.
It needs a checkpoint although no log has reached its size limit.`},
	}
}

// shortLog retains only 600 bytes of log for a lagging node.
func shortLog(k *knobs) {
	k.limits.RetainBytes, k.limits.LogFlushBytes, k.limits.MaintainEvery = 600, 600, 50*ms
}

// realDisks uses the real log and state, and truncates the log often.
func realDisks(k *knobs) {
	k.real, k.limits.LogFlushBytes, k.limits.MaintainEvery = true, 600, 50*ms
}

// outrun stores messages in queue b until the leader has truncated entries that n lacks. It returns the first
// message.
func (s *stage) outrun(n *node) *message {
	p := s.goClient("other", s.leader)
	s.on = false
	first, behind := p.stores("b"), n.disk.written()
	for end := s.now + 20*second; s.leader.disk.written().base <= behind.last()+10; s.wait(20 * ms) {
		p.stores("b")
		if s.now > end {
			s.stop("the log of n1 is kept for n%d without a bound", n.id)
		}
	}
	p.leave()
	s.on = true
	s.logf("other has stored %s and more in queue b; n1 has cut what n%d lacks from its log", first.id, n.id)
	return first
}

// installed waits until the node has installed a checkpoint and serves again.
func (s *stage) installed(n *node) {
	s.until("a checkpoint is installed", func() bool { return s.coverage["checkpoint installed"] > 0 && n.epoch > 0 })
}

func checkpointOnAGateway(s *stage) {
	p := s.goClient("producer", s.gateway)
	p.stores("a")
	epoch := s.gateway.epoch
	s.once(s.gateway, command.KindSend, func(*held) bool {
		s.after(3*ms/4, func() { s.cut(s.gateway) }) // the leader has the record, and the node does not have its entry yet
		return false
	})
	x := p.send("a")
	s.outrun(s.gateway)
	s.has("a", 2)
	s.gateway.eachLink(func(l *link, _ bool) { l.lose() }) // drop the frames in flight, so that they do not arrive late
	s.join(s.gateway)
	s.installed(s.gateway)
	s.until("the send is answered", x.x.Done)
	s.must(x.m.sent == done && s.gateway.epoch > epoch, "the send is %v; the home had epoch %d, and has %d", x.m.sent,
		epoch, s.gateway.epoch)
	s.has("a", 2)
}

func deadNode(s *stage) {
	s.third.crash(true)
	first := s.outrun(s.third)
	s.third.start()
	s.installed(s.third)
	s.leader.crash(false)
	s.must(s.goClient("consumer", s.third).consumes("b") == first, "the consumer doesn't get %s", first.id)
}

func lostBelowTheCut(s *stage) {
	p := s.goClient("producer", s.leader)
	first := p.stores("a")
	s.on = false
	s.third.limits.MaintainEvery = time.Hour // a node that had truncated its own log would notice the gap
	s.wait(100 * ms)
	s.cluster.lossy = s.third
	s.third.disk.Lie()
	synced := s.third.disk.real.log.LastIndex()
	truncated := func(n *node) bool { return n.disk.real.log.FirstIndex() > synced+1 }
	for end := s.now + 20*second; !truncated(s.leader) || !truncated(s.gateway); s.wait(20 * ms) {
		p.stores("a")
		if s.now > end {
			s.stop("the logs are never truncated")
		}
	}
	p.leave()
	s.on = true
	s.logf("n3's disk has lied since entry %d; n1 and n2 have truncated their logs beyond it", synced)
	// The worst case: nothing of the unsynced writes is left, so the log looks intact.
	s.third.disk.real.losesAll = true
	s.third.crash(true)
	s.leader.crash(false)
	s.gateway.crash(false)
	s.leader.start()
	s.gateway.start()
	s.installed(s.third)
	s.must(s.goClient("consumer", s.third).consumes("a") == first, "the consumer doesn't get %s", first.id)
}
