package state

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit"
)

var ruleSeeds = flag.Int("rules", testkit.ByNight(4, 16), "how many seeds TestChaosOfQueueRules runs")

// ruleQueues are the queues of TestChaosOfQueueRules. Link i+1 reads the i-th; the links after them read the topic.
var ruleQueues = []string{"a", "b", "DLQ.a"}

const ruleLinks = 6

// TestChaosOfQueueRules applies random policies, messages and operator commands to only a few addresses, so
// that they interact far more often than in TestChaos. The invariants and a reloaded twin are checked after
// every entry. Every other run starts at feature level 2.
func TestChaosOfQueueRules(t *testing.T) {
	for seed := *chaosFrom; seed < *chaosFrom+*ruleSeeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(uint64(seed), 3))
			c := &chaos{testBroker: newBrokerAt(t, command.Level2+uint32(seed%2)), bytes: make([]byte, 2000)}
			for i := range c.bytes {
				c.bytes[i] = byte(r.Uint32())
			}
			if c.chance(50) {
				c.m.entry.maxSteps, c.m.entry.minSteps = 6, 4
			}
			p := c.connect(1, "p")
			for len(c.bytes) > 0 {
				if len(c.bytes) < 1200 {
					c.finalize()
				}
				cs := []command.Command{c.ruleCommand(p)}
				for c.chance(40) && len(c.bytes) > 0 {
					cs = append(cs, c.ruleCommand(p))
				}
				if c.m.cluster.has(command.KeepsHistory) && c.chance(15) {
					cs = append(cs, c.historyCommand())
				}
				c.do(1, cs...)
				c.learn()
				if c.chance(15) {
					c.wall += int64(c.n(4) * 700)
				}
			}
			if r, err := CheckBodies(testGroup, c.disk); err != nil || r.Faults+r.Orphans > 0 {
				t.Fatalf("%+v, %v", r, err)
			}
			c.noTwin = true
			for i := 0; c.m.Next().Job || c.m.store.nextExpiry() != Never; i++ {
				c.tick(hour)
				if i > 2*maxHops {
					t.Fatalf("the broker does not come to rest:\n%s", c.m.dump())
				}
			}
			c.finishUp()
			if n := c.m.store.timers.Len() + len(c.m.store.lifetimes) + len(c.m.store.backoffs) +
				len(c.m.branches.reserved); n != 0 {
				t.Fatalf("%d timers or reservations are left", n)
			}
		})
	}
}

func (c *chaos) ruleSend() command.TxSend {
	name := []string{"a", "a", "a", "b", "t", "t"}[c.n(6)]
	s := command.TxSend{Address: name, Create: true, Message: c.message()}
	if name == "t" {
		s.Routing = command.Multicast
	}
	return s
}

func (c *chaos) ruleCommand(p *peer) command.Command {
	link, queue := uint32(1+c.n(ruleLinks)), ruleQueues[c.n(3)]
	switch k := c.n(40); {
	case k < 11:
		s := c.ruleSend()
		return &command.Send{Conn: p.id, Address: s.Address, Routing: s.Routing, Create: true, Message: s.Message}
	case k < 26 && c.m.clients.conns[p.id].links[link] == nil:
		return c.ruleLink(p, link)
	case k < 18:
		return &command.Allow{Conn: p.id, Link: link, Messages: uint32(1 + c.n(3)), Bytes: 1000}
	case k < 26:
		d := []command.Disposition{failedAttempt, rejection, c.disposition()}[c.n(3)]
		return &command.Settle{Conn: p.id, Link: link, Disposition: d, Refs: c.someRefs(p, link)}
	case k < 30:
		return c.policyPut([]string{"#", "a", "b", "t", "DLQ.#"}[c.n(5)])
	case k < 33:
		return c.move(queue, []string{"", "a", "a", "b"}[c.n(4)], c.chance(30), func() bool { return c.chance(70) })
	case k < 36:
		tx := command.Commit{Conn: p.id, Operations: -1, Sends: []command.TxSend{c.ruleSend(), c.ruleSend()}}
		tx.Settles = c.txSettles(p)
		if k == 33 {
			return &tx
		}
		return &command.Prepare{Commit: tx, XID: fmt.Sprint(len(c.bytes))}
	case k < 38:
		if all := c.m.Branches(); len(all) > 0 {
			return &command.Branch{Conn: p.id, Action: command.BranchCommit + command.BranchAction(c.n(2)), XID: all[0].XID}
		}
		return &command.LinkEnd{Conn: p.id, Link: link, Closed: true, Terminus: true}
	case k == 38 && c.chance(30):
		return &command.QueueDelete{Name: []string{queue, "t"}[c.n(2)]}
	}
	return &command.QueuePurge{Name: []string{queue, "t"}[c.n(2)]}
}

func (c *chaos) ruleLink(p *peer, link uint32) command.Command {
	o := &command.LinkOpen{Conn: p.id, Link: link, Create: true}
	if int(link) <= len(ruleQueues) {
		o.Address = ruleQueues[link-1]
		return o
	}
	if a := c.m.addresses.byName["t"]; a != nil && len(a.subs) > 0 && c.chance(60) {
		o.Address, o.SubscriptionID, o.Filter = "t", a.subs[c.n(len(a.subs))].id, colours(c, c.n(4))
		o.Subscription.Existing = true
		if c.m.cluster.since(command.Level3) {
			return o
		}
		o = &command.LinkOpen{Conn: p.id, Link: link, Create: true}
	}
	if c.chance(50) {
		o.Subscription = command.Subscription{Name: fmt.Sprint(link), Durable: true}
	}
	o.Address, o.Routing, o.Filter = []string{"t", "t", "#"}[c.n(3)], command.Multicast, colours(c, c.n(2))
	return o
}
