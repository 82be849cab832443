package sim

import (
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/client"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/testing/mutant"
)

// addressScenarios cover what an address stores and delivers: duplicates, selectors, browsers and topics.
func addressScenarios() []scenario {
	return []scenario{
		{name: "1.7-duplicate-id", play: duplicateID, breaks: []mutant.Mutant{mutant.DuplicateStored, mutant.DuplicateForgotten}, knobs: flushAll, about: `
A program dies before it hears that its message is stored, and all machines lose power. Started again it has another session, whose
numbers say nothing of the former's. The duplicate id does: the message is stored once. A message-id is never taken for one.`},
		{name: "2.9-jms-resend", play: jmsResend, breaks: []mutant.Mutant{mutant.ResendStored}, about: `
The home of a Qpid JMS client dies between storing a message and saying so. The library attaches its link at another node and sends the
message again, unasked. The link's last message-ids are in the state: it is accepted, and not stored again.`},
		{name: "4.1-selector-after-restart", play: selectorAfterRestart, breaks: []mutant.Mutant{mutant.AnythingFits}, knobs: flushAll, about: `
A selector is evaluated in Apply, which reads no disk. So what it can see of a message stays in memory, and is loaded at a start, while
bodies are not: after a loss of power it finds its messages among those that wait, and leaves the others.`},
		{name: "4.7-browser", play: browserOnItsNode, about: `
A browser is its home's own affair. It sees what was stored through another node, also what a consumer holds, and whatever it says of
them no message is handed out, settled or counted for it.`},
		{name: "4.9-stored-once", play: storedOnce, breaks: []mutant.Mutant{mutant.OneForAll}, about: `
A transaction publishes to a topic with three subscriptions. Its entry stores one message, not three: a subscription is a cursor. The
message stays, over the loss of the leader, until the slowest has consumed it.`},
	}
}

// flushAll flushes every change of the state at once, so that a restart loads the state instead of replaying
// the log.
func flushAll(k *knobs) { k.flush = 1 }

// has checks the number of messages in a queue.
func (s *stage) has(queue string, want int) {
	n, _ := s.depth(queue)
	s.logf("messages in %s: %d", queue, n)
	s.must(n == want, "%s has %d messages, not %d", queue, n, want)
}

// storesAs sends a prepared message, and waits for the answer.
func (p *scriptedClient) storesAs(m *message, properties *msgcodec.Properties, how string) {
	p.w.logf("%s sends %s, %s", p.name, m.id, how)
	p.stage.until(m.id+" is stored", p.hand(p.sender(m.queue), m, m.encode(properties)).x.Done)
}

func duplicateID(s *stage) {
	first, m := s.goClient("producer", s.gateway), s.checker.newMessage("a")
	m.unique = true
	s.onEffect(s.gateway, command.EffectSent, func() { first.a.die(false) })
	s.logf("producer sends %s with a duplicate id", m.id)
	first.hand(first.sender("a"), m, m.payload())
	s.until("producer is dead", first.ended)
	s.wait(second)
	s.powerFails()
	again := s.goClient("producer", s.third)
	again.storesAs(m, nil, "with the same duplicate id")
	s.has("a", 1)
	for range 2 {
		again.storesAs(s.checker.newMessage("a"), &msgcodec.Properties{MessageID: "order-1"}, "with the message-id order-1")
	}
	s.has("a", 3)
}

func jmsResend(s *stage) {
	m := s.checker.newMessage("a")
	m.begun = true
	send := func(at *node) amqp.DeliveryState {
		g := s.call("jms", "jms", at, true, msgcodec.Pair{Key: amqp.PropProduct, Value: "QpidJMS"})
		s.until("jms is open", func() bool { return g.opened })
		g.prefix = "qpid-jms:sender:"
		l := g.producer("a")
		g.logf("sends %s with the message-id ID:1", m.id)
		return g.answer(g.put(l, nil, m.encode(&msgcodec.Properties{MessageID: "ID:1"})))
	}
	s.onEffect(s.gateway, command.EffectSent, func() { s.soon(func() { s.gateway.crash(false) }) })
	s.must(send(s.gateway) == nil, "the first send is answered")
	s.has("a", 1)
	s.wait(2 * second)
	if _, accepted := send(s.third).(*amqp.Accepted); !accepted {
		s.stop("the second send isn't accepted")
	}
	m.sent = done
	s.logf("jms is told: accepted")
	s.has("a", 1)
}

// reads attaches the receiver that take and consumes then use for the address.
func (p *scriptedClient) reads(from client.Source) {
	r := p.s.Receive(from)
	p.receivers[from.Address] = r
	p.a.pump()
	p.stage.until(p.name+" is attached", r.Attaching.Done)
}

func selectorAfterRestart(s *stage) {
	p := s.goClient("producer", s.gateway)
	for _, color := range []string{"blue", "red", "green", "red"} {
		m := s.checker.newMessage("a")
		m.color = color
		p.storesAs(m, nil, "which is "+color)
	}
	p.leave()
	s.wait(second)
	s.powerFails()
	c := s.goClient("consumer", s.third)
	s.logf("consumer asks for %s", selectorOf("red"))
	c.reads(client.Source{Address: "a", Selector: selectorOf("red"), Prefetch: 10})
	for range 2 {
		s.checker.fits(c.name, c.consumes("a"), "red")
	}
	s.has("a", 2)
}

func browserOnItsNode(s *stage) {
	p := s.goClient("producer", s.third)
	all := []*message{p.stores("a"), p.stores("a"), p.stores("a")}
	holder, g := s.generic("consumer", s.third), s.generic("browser", s.gateway)
	holder.listen("a", 1)
	s.until("consumer has one", func() bool { return len(holder.got) == 1 })
	holder.logf("holds %s", all[0].id)
	a := *amqp.NewAttach("browse", amqp.RoleReceiver)
	a.Source = &amqp.Source{Address: msgcodec.Some("a"), DistributionMode: amqp.DistributionCopy, Outcomes: outcomes}
	a.Target = &amqp.Target{}
	l, _ := g.session.Attach(a)
	g.queues[l] = "a"
	g.credit(l, 10, true)
	s.until("the browser has seen all", func() bool { return g.drained })
	var saw []*message
	for _, x := range g.got {
		g.logf("sees %s, and accepts it", x.m.id)
		saw = append(saw, x.m)
		x.d.Dispose(&amqp.Accepted{}, true)
	}
	g.a.pump()
	s.wait(100 * ms)
	s.must(slices.Equal(saw, all), "the browser saw %d messages, or in another order", len(saw))
	s.has("a", 3)
	next := s.rest("next", s.gateway)
	s.must(len(next.got) == 2 && next.got[0].first && next.got[1].first, "next doesn't get two as their first acquirer")
}

func storedOnce(s *stage) {
	var readers []*scriptedClient
	for i := range 3 {
		r := s.goClient(fmt.Sprint("reader", i+1), s.cluster.nodes[1+i%2])
		r.reads(client.Source{Address: topic, Prefetch: 1})
		readers = append(readers, r)
	}
	d := s.goClient("publisher", s.gateway).begin()
	m := d.send(topic)
	d.commit()
	d.committed()
	for i, r := range readers {
		s.has("news", 1)
		if i == 2 {
			s.leader.crash(false)
		}
		s.must(r.consumes(topic) == m, "%s got another message", r.name)
	}
	s.has("news", 0)
}
