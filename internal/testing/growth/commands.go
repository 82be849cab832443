package growth

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
)

// commands returns at least one operation for each kind of command.
func commands() []operation {
	return slices.Concat(sessionCommands(), linkCommands(), sendCommands(), catalogCommands(), addressCommands(),
		settingCommands(), clusterCommands())
}

// entry returns an operation that measures the entry of the command that prepare returns.
func entry(name string, visits dimension, prepare func(b *broker) command.Command) operation {
	return operation{"command/" + name, visits, func(b *broker) {
		c := prepare(b)
		b.proposed[c.Header().Kind] = true
		var effects []command.Effect
		b.measure(func() { effects = b.apply(c) })
		b.answer(c, effects)
	}}
}

func sessionCommands() []operation {
	return []operation{
		entry("ConnOpen", 0, func(b *broker) command.Command { return b.connOpen(user) }),
		entry("ConnEnd", 0, func(b *broker) command.Command {
			open := b.linkOpen(b.newQueue())
			open.Conn = b.connect(user)
			open.Session = b.session(open.Conn)
			b.consume(open)
			return &command.ConnEnd{Conn: open.Conn}
		}),
		entry("ConnClose", 0, func(b *broker) command.Command { return &command.ConnClose{Target: b.connect(user)} }),
		entry("SessionOpen", 0, func(b *broker) command.Command {
			return &command.SessionOpen{Conn: b.conn, Nonce: b.nonce()}
		}),
		entry("SessionEnd", 0, func(b *broker) command.Command {
			consumer, sender := b.linkOpen(b.newQueue()), b.senderOpen(queue)
			consumer.Session = b.session(b.conn)
			sender.Session, sender.Numbered = consumer.Session, true
			b.consume(consumer)
			b.must(sender)
			return &command.SessionEnd{Conn: b.conn, Session: consumer.Session}
		}),
		entry("TokenOpen", 0, func(b *broker) command.Command { return b.tokenOpen() }),
		entry("TokenClose", 0, func(b *broker) command.Command {
			return &command.TokenClose{Conn: b.conn, Request: 1, Token: b.token(b.conn)}
		}),
		entry("LeftoversRemove", 0, func(b *broker) command.Command {
			name := b.connectedUser()
			b.token(b.connect(name))
			return &command.LeftoversRemove{User: name}
		}),
		entry("Fence", 0, func(b *broker) command.Command {
			return &command.Fence{Request: 1, Session: b.session(b.connect(user)), Step: command.FenceAsk}
		}),
		entry("Commit", 0, func(b *broker) command.Command {
			c := b.commit(queue)
			c.Tx, c.Settles, c.Counted = command.NewTxID(b.session(b.conn), 1), b.settles(), 2
			return c
		}),
		entry("Rollback", 0, func(b *broker) command.Command {
			return &command.Rollback{Conn: b.conn, Request: 1, Reason: command.ReasonClient, Settles: b.settles()}
		}),
		entry("Prepare", 0, func(b *broker) command.Command {
			return &command.Prepare{Commit: *b.commit(queue), XID: b.name("xid")}
		}),
		entry("Branch", 0, func(b *broker) command.Command {
			xid := b.name("xid")
			b.must(&command.Prepare{Commit: *b.commit(queue), XID: xid})
			return &command.Branch{Conn: b.conn, Request: 1, Action: command.BranchCommit, XID: xid}
		}),
		entry("Outcome", 0, func(b *broker) command.Command {
			return &command.Outcome{Conn: b.conn, Request: 1, Tx: command.NewTxID(b.session(b.conn), 1), Decide: true}
		}),
	}
}

func (b *broker) token(conn command.ConnID) command.SessionID {
	open := b.tokenOpen()
	open.Conn = conn
	return b.must(open).Tx.Session()
}

// held opens a consumer of a new queue, and gives it a message.
func (b *broker) held() (link uint32, refs []command.DeliveryRef) {
	name := b.newQueue()
	link = b.consume(b.linkOpen(name))
	return link, []command.DeliveryRef{b.receive(name, plain())}
}

func (b *broker) settles() []command.TxSettle {
	link, refs := b.held()
	return []command.TxSettle{
		{Link: link, Ref: refs[0], Settled: true, Disposition: command.Disposition{Outcome: command.Accepted}},
	}
}

func settle(outcome command.DeliveryOutcome) func(*broker) command.Command {
	return func(b *broker) command.Command {
		link, refs := b.held()
		return &command.Settle{
			Conn: b.conn, Link: link, Request: 1, Refs: refs, Disposition: command.Disposition{Outcome: outcome},
		}
	}
}

func linkCommands() []operation {
	return []operation{
		entry("LinkOpen", 0, func(b *broker) command.Command { return b.linkOpen(b.newQueue()) }),
		entry("LinkOpen of a new queue", 0, func(b *broker) command.Command { return b.linkOpen(b.name("new")) }),
		entry("LinkOpen of a temporary queue", 0, func(b *broker) command.Command {
			open := b.linkOpen("")
			open.Create, open.Dynamic = false, command.DynamicQueue
			return open
		}),
		entry("LinkOpen of a crowded topic", 0, func(b *broker) command.Command { return b.linkOpen(crowdedTopic) }),
		entry("LinkEnd", 0, func(b *broker) command.Command {
			link, _ := b.held()
			return &command.LinkEnd{Conn: b.conn, Link: link, Closed: true, Received: 1}
		}),
		entry("LinkEnd of a temporary queue", 0, func(b *broker) command.Command {
			open := b.linkOpen("")
			open.Create, open.Dynamic = false, command.DynamicQueue
			return &command.LinkEnd{Conn: b.conn, Link: b.consume(open), Closed: true}
		}),
		entry("LinkEnd at a crowded topic", 0, func(b *broker) command.Command {
			return &command.LinkEnd{Conn: b.conn, Link: b.consume(b.linkOpen(crowdedTopic)), Closed: true}
		}),
		entry("LinkEnd at a crowded queue", 0, func(b *broker) command.Command {
			return &command.LinkEnd{Conn: b.conn, Link: b.consume(b.linkOpen(idleQueue)), Closed: true}
		}),
		entry("LinkAbandon", 0, func(b *broker) command.Command {
			hello, open := b.connOpen(user), b.linkOpen(b.newQueue())
			open.Conn = detail[command.ConnOpened](b, b.must(hello)).Conn
			open.Session = b.session(open.Conn)
			b.consume(open)
			b.must(&command.ConnEnd{Conn: open.Conn, Cause: command.EndSilent})
			hello.Local = b.next()
			conn := detail[command.ConnOpened](b, b.must(hello)).Conn
			return &command.LinkAbandon{Conn: conn, Session: open.Session, Name: open.Name}
		}),
		entry("Allow", 0, func(b *broker) command.Command {
			open := b.linkOpen(deepQueue)
			b.must(open)
			return &command.Allow{Conn: b.conn, Link: open.Link, Messages: 1, Bytes: 1 << 20}
		}),
		entry("Withdraw", 0, func(b *broker) command.Command {
			link, refs := b.held()
			return &command.Withdraw{Conn: b.conn, Link: link, Request: 1, Received: 1, Unwritten: refs}
		}),
		entry("Settle", 0, settle(command.Accepted)),
		entry("Settle with a return", 0, settle(command.Released)),
		entry("Settle with a dead letter", 0, settle(command.Rejected)),
		entry("Forget", 0, func(b *broker) command.Command {
			open := b.linkOpen(b.newQueue())
			open.Session = b.session(b.conn)
			link := b.consume(open)
			refs := []command.DeliveryRef{b.receive(open.Address, plain())}
			b.must(&command.Settle{
				Conn: b.conn, Link: link, Request: 1, Keep: true, Refs: refs,
				Disposition: command.Disposition{Outcome: command.Accepted},
			})
			return &command.Forget{Conn: b.conn, Link: link, Refs: refs}
		}),
		entry("BridgeClaim", 0, func(b *broker) command.Command {
			open := b.linkOpen(b.newQueue())
			b.must(open)
			return &command.BridgeClaim{Conn: b.conn, Request: 1, Link: open.Link, Name: b.name("far"), Generation: 1, Run: 1}
		}),
	}
}

func (b *broker) numberedSender() (link uint32) {
	open := b.senderOpen(queue)
	open.Session, open.Numbered = b.session(b.conn), true
	b.must(open)
	return open.Link
}

func sendCommands() []operation {
	delay := message.AppendMessageAnnotations(nil, message.Map{{Key: message.Symbol("x-opt-delivery-delay"), Value: 1000}})
	return []operation{
		entry("SenderOpen", 0, func(b *broker) command.Command { return b.senderOpen(queue) }),
		entry("SenderOpen without an address", 0, func(b *broker) command.Command { return b.senderOpen("") }),
		entry("SenderOpen with numbers", 0, func(b *broker) command.Command {
			open := b.senderOpen(queue)
			open.Session, open.Numbered = b.session(b.conn), true
			return open
		}),
		entry("SenderEnd", 0, func(b *broker) command.Command {
			return &command.SenderEnd{Conn: b.conn, Link: b.numberedSender(), Closed: true}
		}),
		entry("Send", 0, func(b *broker) command.Command { return b.send(queue, plain()) }),
		entry("Send to a new queue", 0, func(b *broker) command.Command { return b.send(b.name("new"), plain()) }),
		entry("Send to a topic", 0, func(b *broker) command.Command { return b.send(topic, plain()) }),
		entry("Send to a crowded topic", 0, func(b *broker) command.Command { return b.send(crowdedTopic, plain()) }),
		entry("Send with a delay to a crowded topic", 0, func(b *broker) command.Command {
			return b.send(crowdedTopic, slices.Concat(delay, plain()))
		}),
		entry("Send with a duplicate ID", 0, func(b *broker) command.Command {
			return b.send(deepQueue, withID(b.name("id")))
		}),
		entry("Send in a group", 0, func(b *broker) command.Command {
			return b.send(groupedQueue, inGroup(b.name("group")))
		}),
		entry("Send over a route", 0, func(b *broker) command.Command {
			put := b.routePut()
			b.must(put)
			return b.send(put.Route.From, plain())
		}),
		entry("Part", 0, func(b *broker) command.Command {
			return &command.Part{Command: b.next(), Last: true, Data: command.Append(nil, b.send(queue, plain()))}
		}),
		entry("SendSkip", 0, func(b *broker) command.Command {
			return &command.SendSkip{Conn: b.conn, Link: b.numberedSender(), Through: 1}
		}),
		entry("SendForget", 0, func(b *broker) command.Command {
			link := b.numberedSender()
			b.must(&command.SendSkip{Conn: b.conn, Link: link, Through: 1})
			return &command.SendForget{Conn: b.conn, Link: link, Numbers: []uint64{1}}
		}),
		entry("Publish", 0, func(*broker) command.Command {
			return &command.Publish{Address: queue, Message: plain(), User: user}
		}),
	}
}

func catalogCommands() []operation {
	return []operation{
		entry("ClientIDClaim", 0, func(b *broker) command.Command {
			return &command.ClientIDClaim{Requester: command.Requester{Conn: b.connect(user), Request: 1}, ID: b.name("id")}
		}),
		entry("TemporaryCreate", 0, func(b *broker) command.Command { return b.temporaryCreate() }),
		// It lists up to command.MaxWatched of them.
		entry("TemporaryWatch", temporaryQueues, func(b *broker) command.Command {
			return &command.TemporaryWatch{Requester: b.requester()}
		}),
		entry("AddressDelete", 0, func(b *broker) command.Command {
			return &command.AddressDelete{Requester: b.requester(), Address: b.newQueue()}
		}),
		entry("AddressDelete of a temporary queue", 0, func(b *broker) command.Command {
			create := b.temporaryCreate()
			b.must(create)
			return &command.AddressDelete{Requester: b.requester(), Address: create.Address}
		}),
		entry("AddressQuery", 0, func(b *broker) command.Command {
			return &command.AddressQuery{Requester: b.requester(), Name: queue}
		}),
		entry("SubscriptionDeclare", 0, func(b *broker) command.Command { return b.declare(crowdedTopic) }),
		entry("SubscriptionDeclare of a wildcard", 0, func(b *broker) command.Command {
			return b.declare(b.name("wildcard") + ".#")
		}),
		entry("SubscriptionDrop", 0, func(b *broker) command.Command {
			return &command.SubscriptionDrop{Requester: b.requester(), SubscriptionName: b.subscribe(crowdedTopic)}
		}),
		entry("SubscriptionQuery", 0, func(b *broker) command.Command {
			return &command.SubscriptionQuery{Requester: b.requester(), SubscriptionName: b.subscribe(crowdedTopic)}
		}),
	}
}
