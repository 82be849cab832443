package sim

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// snapshotScenarios are those of nodes that get a checkpoint in the place of entries.
func snapshotScenarios() []scenario {
	return []scenario{
		{name: "1.3-checkpoint-on-a-home", play: checkpointOnAHome, breaks: []mutant.Mutant{mutant.ClientRepeats}, knobs: shortLog, about: `
A home has passed a send on, and is cut off until the others have cut their logs behind its entry. It gets a checkpoint and never applies
that entry: it would never answer. Its connections end before it installs, it takes a new epoch, and the client has its answer from another node.`},
		{name: "6.4-dead-node", play: deadNode, knobs: shortLog, about: `
A node is dead for long. The others keep what it misses up to a bound only, or their disks would fill. When it is back it gets a
checkpoint, and is as good as any: without the leader it is a half of the majority, and hands out what it never had an entry of.`},
		{name: "6.4-lost-below-the-cut", play: lostBelowTheCut, knobs: realDisks, about: `
A node's disk lies about syncing. The others truncate their logs, since every node has acknowledged those entries. The
node loses power, and the others restart, so nobody remembers what it acknowledged and nobody can send it the entries.
It needs a checkpoint although no log has reached its size limit.`},
	}
}

// shortLog keeps 600 bytes for a node that is behind.
func shortLog(k *knobs) {
	k.limits.RetainBytes, k.limits.LogFlushBytes, k.limits.KeepEvery = 600, 600, 50*ms
}

// realDisks runs the store's own log and state, and truncates the log often.
func realDisks(k *knobs) {
	k.real, k.limits.LogFlushBytes, k.limits.KeepEvery = true, 600, 50*ms
}

// outrun stores messages in queue b until the leader's log begins behind the end of a node's, and gives the first.
func (s *stage) outrun(n *node) *message {
	p := s.person("other", s.leader)
	s.on = false
	first, behind := p.stores("b"), n.disk.written()
	for end := s.now + 20*second; s.leader.disk.written().base <= behind.last()+10; s.wait(20 * ms) {
		if p.stores("b"); s.now > end {
			s.stop("the log of n1 is kept for n%d without a bound", n.id)
		}
	}
	p.leave()
	s.on = true
	s.say("other has stored %s and more in queue b; n1 has cut what n%d lacks from its log", first.id, n.id)
	return first
}

// installed waits until a node serves with a checkpoint.
func (s *stage) installed(n *node) {
	s.until("a checkpoint is installed", func() bool { return s.coverage["checkpoint installed"] > 0 && n.epoch > 0 })
}

func checkpointOnAHome(s *stage) {
	p := s.person("producer", s.home)
	p.stores("a")
	epoch := s.home.epoch
	s.once(s.home, command.KindSend, func(*held) bool {
		s.after(3*ms/4, func() { s.cut(s.home) }) // the record has arrived, its entry has not
		return false
	})
	x := p.send("a")
	s.outrun(s.home)
	s.has("a", 2)
	s.home.eachLink(func(l *link, _ bool) { l.lose() }) // what was on its way doesn't arrive late
	s.join(s.home)
	s.installed(s.home)
	s.until("the send is answered", x.x.Done)
	s.must(x.m.sent == done && s.home.epoch > epoch, "the send is %v; the home had epoch %d, and has %d", x.m.sent, epoch, s.home.epoch)
	s.has("a", 2)
}

func deadNode(s *stage) {
	s.third.crash(true)
	first := s.outrun(s.third)
	s.third.start()
	s.installed(s.third)
	s.leader.crash(false)
	s.must(s.person("consumer", s.third).consumes("b") == first, "the consumer doesn't get %s", first.id)
}

func lostBelowTheCut(s *stage) {
	p := s.person("producer", s.leader)
	first := p.stores("a")
	s.on = false
	s.third.limits.KeepEvery = time.Hour // a node that had truncated its own log would notice the gap
	s.wait(100 * ms)
	s.cluster.doomed = s.third
	s.third.disk.Lie()
	synced := s.third.disk.real.log.LastIndex()
	truncated := func(n *node) bool { return n.disk.real.log.FirstIndex() > synced+1 }
	for end := s.now + 20*second; !truncated(s.leader) || !truncated(s.home); s.wait(20 * ms) {
		if p.stores("a"); s.now > end {
			s.stop("the logs are never truncated")
		}
	}
	p.leave()
	s.on = true
	s.say("n3's disk has lied since entry %d; n1 and n2 have truncated their logs beyond it", synced)
	// The worst case: nothing of the unsynced writes is left, so the log looks intact.
	s.third.disk.real.losesAll = true
	s.third.crash(true)
	s.leader.crash(false)
	s.home.crash(false)
	s.leader.start()
	s.home.start()
	s.installed(s.third)
	s.must(s.person("consumer", s.third).consumes("a") == first, "the consumer doesn't get %s", first.id)
}
