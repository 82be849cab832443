package growth

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
)

// requests returns operations that make the gateway propose each kind of command that only a connection can.
func requests() []operation {
	return slices.Concat(sessionRequests(), consumerRequests(), producerRequests(), txRequests(), catalogRequests())
}

// request returns an operation that measures the gateway's work for the function that prepare returns, up to its
// answer.
func request(name string, visits dimension, prepare func(c *client) func()) operation {
	return operation{"request/" + name, visits, func(b *broker) {
		do := prepare(b.client)
		b.client.settle()
		b.measure(func() {
			do()
			b.client.settle()
		})
	}}
}

// call is request for a function that needs no preparation.
func call(name string, visits dimension, do func(c *client)) operation {
	return request(name, visits, func(c *client) func() { return func() { do(c) } })
}

func sessionRequests() []operation {
	return []operation{
		call("open a session", 0, func(c *client) { c.openSession() }),
		call("resume a session", 0, func(c *client) {
			o := gateway.SessionOptions{Nonce: c.b.nonce(), Closed: []string{"link"}}
			c.conn.NewSession(sessionPort{}).Open(o)
		}),
		request("end a session", 0, func(c *client) func() {
			s := c.openSession()
			c.consumer(s, gateway.Source{Address: idleQueue})
			c.producer(s, queue)
			c.begin(s)
			return func() { s.End(gateway.SessionEnding{}) }
		}),
		request("open a session's window", 0, func(c *client) func() {
			s := c.openSession()
			c.consumer(s, gateway.Source{Address: idleQueue})
			return s.WindowOpened
		}),
	}
}

// holding opens a consumer of a new queue, and returns it with the delivery that it gets.
func (c *client) holding() (*gateway.Consumer, []*gateway.Delivery) {
	c.received = nil
	k := c.consumer(c.session, gateway.Source{Address: c.b.stocked()})
	c.b.check(c.received != nil, "nothing was delivered")
	return k, []*gateway.Delivery{c.received}
}

func accepted() command.Disposition { return command.Disposition{Outcome: command.Accepted} }

func consumerRequests() []operation {
	return []operation{
		request("add a consumer and deliver", 0, func(c *client) func() {
			from := gateway.Source{Address: c.b.stocked()}
			return func() { c.consumer(c.session, from) }
		}),
		request("browse", 0, func(c *client) func() {
			from := gateway.Source{Address: c.b.stocked(), Browse: true}
			return func() { c.consumer(c.session, from).Close(gateway.Leave) }
		}),
		request("settle", 0, func(c *client) func() {
			k, held := c.holding()
			return func() {
				c.ok(k.Settle(held, accepted(), false))
				c.settle()
				c.ok(k.Settle(held, accepted(), true))
			}
		}),
		request("drain", 0, func(c *client) func() {
			k, _ := c.holding()
			return func() { k.Flow(true) }
		}),
		request("withdraw credit", 0, func(c *client) func() {
			k, _ := c.holding()
			return k.Withdraw
		}),
		request("close a consumer", 0, func(c *client) func() {
			k, _ := c.holding()
			return func() { k.Close(gateway.Leave) }
		}),
	}
}

func (c *client) numberedProducer() *gateway.Producer {
	return c.producerWith(c.session, gateway.ProducerOptions{Address: queue, Numbered: true})
}

func producerRequests() []operation {
	return []operation{
		call("add a producer", 0, func(c *client) { c.producer(c.session, queue) }),
		request("send", 0, func(c *client) func() {
			p := c.producer(c.session, queue)
			return func() { p.Send(gateway.Message{Payload: plain()}) }
		}),
		request("send without a producer's address", 0, func(c *client) func() {
			p := c.producer(c.session, "")
			return func() {
				to, r := c.conn.Route(queue, command.AnyRouting)
				c.ok(r)
				p.Send(gateway.Message{Payload: plain(), To: to})
			}
		}),
		request("skip and forget numbers", 0, func(c *client) func() {
			p := c.numberedProducer()
			return func() {
				p.Skip(1)
				p.Forget([]uint64{1})
			}
		}),
		request("claim a bridge's target", 0, func(c *client) func() {
			p := c.producer(c.idle, c.b.newQueue())
			claim := command.BridgeClaim{Name: "far", Generation: 1, Run: c.b.next()} // a connection can have only one
			return func() { p.ClaimTarget(claim, func(x gateway.Claimed) { c.ok(x.Refusal) }) }
		}),
		request("close a producer", 0, func(c *client) func() {
			p := c.numberedProducer()
			return func() { p.Close(true) }
		}),
	}
}

// transaction returns the request of a transaction that receives, sends, and ends with a decision.
func transaction(decide func(c *client) gateway.Decision) func(c *client) func() {
	return func(c *client) func() {
		p, decision := c.producer(c.session, queue), decide(c)
		k, held := c.holding()
		return func() {
			t := c.begin(c.session)
			c.ok(t.Settle(k, held, accepted(), true))
			t.Send(p, gateway.Message{Payload: plain()})
			c.ok(t.Finish(decision))
		}
	}
}

func (c *client) answered(a gateway.Answer) { c.ok(a.Refusal) }

func txRequests() []operation {
	return []operation{
		request("commit", 0, transaction(func(*client) gateway.Decision { return gateway.Decision{} })),
		request("roll back", 0, transaction(func(*client) gateway.Decision { return gateway.Decision{Rollback: true} })),
		request("prepare", 0, transaction(func(c *client) gateway.Decision {
			return gateway.Decision{XID: c.b.name("xid")}
		})),
		request("run an XA branch", 0, func(c *client) func() {
			p := c.producer(c.session, queue)
			xid := gateway.XID{Format: 1, Global: []byte(c.b.name("xid"))}
			done := func(err *gateway.XAError) { c.b.check(err == nil, err) }
			return func() {
				branch, err := c.conn.XA().Start(xid, 0)
				done(err)
				branch.Tx().Send(p, gateway.Message{Payload: plain()})
				branch.End(false)
				c.conn.XA().Prepare(xid, done)
				c.settle()
				c.conn.XA().Commit(xid, done)
			}
		}),
		call("get a token", 0, func(c *client) { c.conn.NewToken(c.answered) }),
		request("give a token back", 0, func(c *client) func() {
			token := c.b.token(c.conn.ID())
			return func() { c.conn.CloseToken(token, c.ok) }
		}),
		call("ask for an outcome", 0, func(c *client) {
			c.conn.AskOutcome(command.NewTxID(c.session.ID(), 1), false, c.answered)
		}),
	}
}

func (c *client) created(_ bool, r *gateway.Refusal) { c.ok(r) }

func catalogRequests() []operation {
	return []operation{
		call("claim a client ID", 0, func(c *client) { c.conn.Catalog().ClaimClientID("client", false, c.ok) }),
		call("create and delete a temporary queue", 0, func(c *client) {
			address := command.TemporaryAddress(command.Anycast, c.b.name("reply"))
			c.conn.Catalog().CreateTemporary(address, c.created)
			c.conn.Catalog().DeleteAddress(address, command.Anycast, c.ok)
		}),
		// It lists up to command.MaxWatched of them.
		call("watch temporary queues", temporaryQueues, func(c *client) {
			c.conn.Catalog().WatchTemporaries(func(string, bool) {}, func() {})
		}),
		call("query an address", 0, func(c *client) {
			c.conn.Catalog().QueryAddress(queue, func(_ command.AddressInfo, r *gateway.Refusal) { c.ok(r) })
		}),
		call("create, query and delete a subscription", 0, func(c *client) {
			name, catalog := command.SubscriptionName{Name: c.b.name("subscription"), Durable: true}, c.conn.Catalog()
			o := gateway.SubscriptionOptions{SubscriptionName: name, Topic: topic, Shared: true}
			catalog.CreateSubscription(o, c.created)
			catalog.QuerySubscription(name, func(_ command.SubscriptionInfo, r *gateway.Refusal) { c.ok(r) })
			catalog.DeleteSubscription(name, c.ok)
		}),
	}
}
