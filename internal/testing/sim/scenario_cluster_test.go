package sim

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/budget"
	"github.com/oncemq/oncemq/internal/gateway"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp/frontend"
	"github.com/oncemq/oncemq/internal/testing/mutant"
)

// clusterScenarios cover operations: large jobs, diverged and lost nodes, and limits.
func clusterScenarios() []scenario {
	return []scenario{
		{name: "4.2-purge-is-a-job", slow: true, play: purgeIsAJob, about: `
A purge of 25,000 messages in one entry would hold everybody up. It stands in the state as a job, and goes on in later entries, under
the next leader too. A send in between is answered before it ends, and isn't purged.`},
		{
			name: "7.2-the-leader-differs", play: leaderDiffers,
			knobs: func(k *knobs) { flushAll(k); k.limits.MaintainEvery = 50 * ms }, about: `
The leader's state is wrong. Were the others held against it, the two that are right would be condemned. Each node's digest of entry
4,096 goes into the log: the one that differs from two ends, and takes the state of another.`,
		},
		{name: "8.2-empty-disk", play: emptyDisk, breaks: []mutant.Mutant{mutant.RequesterCounts}, knobs: shortLog, about: `
A message is on the disks of n1 and n2, and n2 loses its disk. If it voted again, with n3, the message would be gone. It takes no part
until a leader that has heard a majority without it has given it all that there is.`},
		{name: "8.5-memory-is-full", play: memoryIsFull, knobs: func(k *knobs) { k.limits.StateBytes = 16 << 10 }, about: `
State is counted in Apply, against what the nodes have memory for. Beyond it sends are refused, the same ones on all nodes; what frees
room passes, and then sends do again.`},
		{name: "8.5-leaders-disk-is-full", play: leadersDiskIsFull, about: `
The leader's disk is full. It applies nothing that it hasn't written, so all would stand still with it. It hands leadership over and
waits; with room again it goes on where it was.`},
		{name: "8.7-two-lost-for-good", play: twoLostForGood, about: `
A commit was answered, and both nodes that have it burn down. An operator goes on with the third. To "was it committed?" that one would
say "rolled back", which is a lie. It begins a new history, in which all sessions of before are expired.`},
		{name: "8.8-leader-replaced", play: leaderReplaced, about: `
A new node takes the leader's place while a transaction is open. It learns first, and votes by a joint change: at no time do two or four
decide. The transaction commits.`},
		{name: "8.9-hung-consumer", play: hungConsumer, about: `
A consumer keeps its connection alive and settles nothing. With a settle-timeout on its queue its message goes to the next one, not
before its time, and also where the leader is lost meanwhile.`},
		{name: "8.14-transactions-in-memory", play: transactionsInMemory, about: `
The open transactions of a node's clients share one budget. Beyond it they take turns, and all commit.`},
	}
}

// order submits an operator's command through a node, and waits for the answer.
func (s *stage) order(n *node, c command.Command) (answer command.Effect) {
	answered := false
	err := n.step.Request(c, func(e command.Effect, err error) {
		s.must(err == nil && e.Refusal == nil, "the operator's %T: %v, %v", c, err, e.Refusal)
		answer, answered = e, true
	})
	if err != nil {
		s.stop("n%d takes no order: %v", n.id, err)
	}
	n.plan()
	s.until("the operator has an answer", func() bool { return answered })
	return answer
}

// publication returns a command that publishes a message, which the checkers do not track.
func publication(queue string) command.Command {
	return &command.Publish{Address: queue, Message: msgcodec.AppendData(nil, nil)}
}

func purgeIsAJob(s *stage) {
	const many = 25_000
	s.order(s.gateway, &command.QueueCreate{Name: "a"})
	for range many - 1 {
		_ = s.gateway.step.Request(publication("a"), func(command.Effect, error) {})
	}
	s.order(s.gateway, publication("a"))
	s.has("a", many)
	p := s.goClient("producer", s.gateway)
	p.stores("b")
	p.sender("a")
	p.a.pump()
	s.wait(20 * ms)
	s.logf("an operator purges a")
	purged := uint64(0)
	_ = s.gateway.step.Request(&command.QueuePurge{Name: "a"}, func(e command.Effect, _ error) {
		purged = uint64(command.DetailOf[command.Removed](e))
	})
	s.gateway.plan()
	s.within(second, "the purge is a job", func() bool { return s.leader.step.Machine().Next().Job })
	x := p.send("a")
	s.leader.crash(false)
	s.until("the send is answered", x.x.Done)
	s.until("the job is done", func() bool { return !s.gateway.step.Machine().Next().Job && purged > 0 })
	s.logf("the purge has ended: %d messages", purged)
	s.must(purged == many, "%d were purged", purged)
	s.has("a", 1)
}

func leaderDiffers(s *stage) {
	s.goClient("producer", s.gateway).stores("a")
	wrong := s.leader
	wrong.crash(false)
	clock := wrong.disk.state.cells["\x00\x00\x01"] // this record ends with the digest (docs/format/state.md)
	clock.flushed = slices.Clone(clock.flushed)
	clock.flushed[len(clock.flushed)-1] ^= 1
	s.logf("n%d's digest is another than the others' from now on", wrong.id)
	wrong.flipped, s.cluster.lossy = true, wrong
	s.each = func() { clear(s.cluster.digests) } // the nodes must detect the difference, not the checker
	wrong.start()
	s.until("it is back", func() bool { return wrong.epoch > 0 })
	s.simulation.cluster.leader().step.Transfer(command.NodeID(wrong.id))
	s.simulation.cluster.leader().plan()
	s.until("it leads", func() bool { return wrong.leads })
	s.logf("entries go by")
	s.order(s.gateway, &command.QueueCreate{Name: "filler"})
	for len(s.cluster.committed) < 4096 {
		s.order(s.gateway, publication("filler"))
	}
	s.until("it has recovered", func() bool { return s.coverage["recovered"] > 0 && wrong.epoch > 0 })
	s.each = nil
	s.must(s.gateway.incarnation == 1 && s.third.incarnation == 1, "another node has ended")
	s.goClient("consumer", wrong).consumes("a")
}

func emptyDisk(s *stage) {
	p := s.goClient("producer", s.leader)
	s.cut(s.third)
	m := p.stores("a")
	s.injector.wreck(s.gateway)
	s.wait(3 * second)
	s.must(s.gateway.recovering, "n2 takes part again on the word of n1 alone")
	s.logf("n%d still waits", s.gateway.id)
	s.join(s.third)
	s.until("n2 serves", func() bool { return s.gateway.epoch > 0 })
	s.leader.crash(true)
	s.must(s.goClient("consumer", s.gateway).consumes("a") == m, "the consumer doesn't get %s", m.id)
}

func memoryIsFull(s *stage) {
	p, c := s.goClient("producer", s.gateway), s.goClient("consumer", s.third)
	p.stores("a")
	first := c.take("a")
	s.logf("producer sends 200 more at once")
	s.on = false
	var all []*sending
	for range 200 {
		all = append(all, p.send("a"))
	}
	s.until("one is refused", func() bool { return slices.ContainsFunc(all, func(x *sending) bool { return x.m.sent == undone }) })
	s.wait(second)
	s.on = true
	stored, _ := s.depth("a")
	s.logf("%d are stored, the others refused", stored)
	s.must(s.cluster.machine().Capacity() == command.CapacityFull &&
		all[199].m.sent == undone, "there is room, or the last one isn't refused")
	c.accept(first)
	s.until("the settlement passes", func() bool { return first.told })
	s.logf("consumer takes the rest")
	s.on = false
	for range stored - 1 {
		c.consumes("a")
	}
	s.on = true
	s.must(p.stores("a").sent == done, "a send is refused though there is room")
}

func leadersDiskIsFull(s *stage) {
	p := s.goClient("producer", s.gateway)
	p.stores("a")
	s.injector.fillDisk(s.leader, 5*second)
	m := p.stores("a")
	s.within(900*ms, "another leads", func() bool { return s.gateway.leads || s.third.leads })
	s.wait(6 * second)
	s.must(s.leader.incarnation == 1 &&
		s.leader.step.Status().Applied == uint64(len(s.cluster.committed)), "n1 has ended, or is behind")
	s.logf("n%d has room, and everything", s.leader.id)
	c := s.goClient("consumer", s.leader)
	c.consumes("a")
	s.must(c.consumes("a") == m, "the consumer doesn't get %s", m.id)
}

func twoLostForGood(s *stage) {
	d, survivor := moving(s), s.third
	s.wait(200 * ms)
	s.cut(survivor)
	d.commit()
	d.committed()
	for _, p := range s.clients {
		p.a.die(true)
	}
	for _, n := range s.cluster.nodes {
		n.crash(true)
		n.gone = n != survivor
	}
	s.logf("n1 and n2 burn down; an operator makes n%d a cluster of its own", survivor.id)
	s.forceRecovery(survivor)
	d.t.decided, d.t.named = pending, false
	d.t.decide(s.simulation.checker, undone, "the fire")
	survivor.start()
	s.until("it serves", func() bool { return survivor.epoch > 0 })
	answer := s.goClient("recovery", survivor).ask(d.t.id, d.t.name, true)
	s.must(answer == "expired", "the transaction is %q", answer)
	s.has("b", 0)
	s.goClient("consumer", survivor).consumes("a")
}

// forceRecovery makes a node the only voter of a new timeline, and makes the checkers forget the entries that
// its log lacks.
func (s *stage) forceRecovery(n *node) {
	last := len(n.durable.entries)
	s.cluster.committed, s.cluster.entries = s.cluster.committed[:last], s.cluster.entries[:last]
	clear(s.cluster.digests)
	clear(s.cluster.leaders) // the new timeline may repeat a term that the survivor has missed
	s.cluster.initialVoters = []command.NodeID{command.NodeID(n.id)}
	s.cluster.configs = []configured{{0, state.Configuration{Voters: s.cluster.initialVoters}}}
	s.cluster.timeline++
}

func leaderReplaced(s *stage) {
	d := moving(s)
	s.simulation.cluster.operator = &operator{w: s.simulation.cluster, most: 4, going: true}
	s.simulation.cluster.operator.letIn(command.NodeID(s.leader.id))
	s.until("n1 is gone", func() bool { return s.leader.gone && s.cluster.unsettled() == "" })
	s.must(len(s.cluster.configs) == 4 && len(s.cluster.configs[1].Learners) == 1 &&
		s.cluster.configs[2].Joint(), "the configurations were %v", s.cluster.configs)
	for _, c := range s.cluster.configs {
		s.must(len(c.Voters) == 3, "the voters were %v", c.Voters)
	}
	d.commit()
	d.committed()
	s.goClient("consumer", s.cluster.nodes[3]).consumes("b")
}

func hungConsumer(s *stage) {
	s.order(s.gateway, &command.PolicyPut{
		Pattern: "a",
		Values:  []command.PolicyValue{{Setting: command.SettleTimeout, Number: 5000}},
	})
	s.logf("queue a has a settle-timeout of 5 s")
	m := s.goClient("producer", s.gateway).stores("a")
	hung := s.generic("hung", s.gateway)
	hung.listen("a", 1)
	s.until("it has the message", func() bool { return len(hung.got) == 1 })
	hung.logf("gets %s, and says nothing", m.id)
	since := s.now
	s.after(2*second, func() { s.leader.crash(false) })
	s.must(s.goClient("next", s.third).consumes("a") == m, "the next consumer doesn't get %s", m.id)
	s.must(s.now-since > 4900*ms && s.now-since < 7*second, "it came after %v", s.now-since)
}

func transactionsInMemory(s *stage) {
	memory := budget.New(budget.Plan(8 * 150_000))
	s.gateway.gateway = gateway.NewNode(gateway.Config{Dev: true, Budget: memory}, s.gateway.step)
	s.gateway.amqp = frontend.New(frontend.Config{ContainerID: "node"})
	s.gateway.gateway.EpochBegun(s.gateway.epoch)
	s.logf("n%d has 150 KB for open transactions", s.gateway.id)
	var deals []*scriptedTx
	for _, name := range []string{"first", "second", "third"} {
		d := s.goClient(name, s.gateway).begin()
		m := s.checker.newMessage("a")
		m.tx, d.t.sends = d.t, []*message{m}
		s.logf("%s sends 100 KB in transaction %s", name, d.t.name)
		_, _ = d.tx.Send(d.p.sender("a"), padded(m, 100_000))
		d.p.a.pump()
		s.wait(100 * ms)
		deals = append(deals, d)
	}
	for _, d := range deals {
		d.commit()
	}
	for _, d := range deals {
		d.committed()
	}
}
