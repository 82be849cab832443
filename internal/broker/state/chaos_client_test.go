package state

import (
	"fmt"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// clientCommands generates the commands of connections for TestChaos.
var clientCommands = []generator{
	weighted(6, (*chaos).connOpen),
	weighted(6, (*chaos).connEnd),
	weighted(20, func(c *chaos, p *peer) *command.SessionOpen {
		return &command.SessionOpen{Conn: p.id, Session: c.waiting(p), Nonce: c.nonce(), Rollback: c.chance(20)}
	}),
	weighted(4, func(c *chaos, p *peer) *command.SessionEnd {
		return &command.SessionEnd{Conn: p.id, Session: c.session(p), Known: c.known()}
	}),
	weighted(3, func(c *chaos, p *peer) *command.TokenOpen {
		return &command.TokenOpen{Conn: p.id, Nonce: [4]byte{byte(c.n(3))}}
	}),
	weighted(3, func(c *chaos, p *peer) *command.TokenClose {
		return &command.TokenClose{Conn: p.id, Token: pick(c, c.sessions...)}
	}),
	weighted(2, func(c *chaos, p *peer) *command.Fence {
		step := pick(c, command.FenceAsk, command.FenceDone, command.FenceClose)
		return &command.Fence{
			Conn: onlyIf(step == command.FenceDone, p.id), Session: c.session(p), Step: step, Number: uint64(c.n(3)),
		}
	}),

	weighted(35, (*chaos).commit),
	weighted(20, (*chaos).prepare),
	weighted(15, (*chaos).branch),
	weighted(10, func(c *chaos, p *peer) *command.Rollback {
		return &command.Rollback{
			Conn: p.id, Tx: c.tx(p), Named: c.chance(25), Known: c.known(), Reason: pick(c, "", "odd"),
			Settles: c.txSettles(p),
		}
	}),
	weighted(5, func(c *chaos, p *peer) *command.Outcome {
		byNonce := c.chance(20)
		return &command.Outcome{
			Conn: p.id, Tx: c.tx(p), Decide: c.chance(50), ByNonce: byNonce, SessionNonce: onlyIf(byNonce, c.nonce()),
		}
	}),

	weighted(essential, (*chaos).linkOpen),
	weighted(essential+20, (*chaos).allow),
	weighted(essential, func(c *chaos, p *peer) *command.Settle {
		link := c.link(p)
		return &command.Settle{
			Conn: p.id, Link: link, Keep: c.chance(40), Disposition: c.disposition(), Refs: c.someRefs(p, link),
		}
	}),
	weighted(30, func(c *chaos, p *peer) *command.LinkEnd {
		link := c.link(p)
		return &command.LinkEnd{
			Conn: p.id, Link: link, Closed: c.chance(60), Terminus: c.trait("unsubscribes", 20), Received: c.received(),
			Unwritten: onlyIf(c.chance(40), c.someRefs(p, link)), Enlisted: onlyIf(c.chance(50), c.someRefs(p, link)),
		}
	}),
	weighted(5, func(c *chaos, p *peer) *command.LinkAbandon {
		return &command.LinkAbandon{Conn: p.id, Session: c.session(p), Name: pick(c, "l0", "l1")}
	}),
	weighted(10, func(c *chaos, p *peer) *command.Withdraw {
		link := c.link(p)
		return &command.Withdraw{Conn: p.id, Link: link, Received: c.received(), Unwritten: c.someRefs(p, link)}
	}),
	weighted(5, func(c *chaos, p *peer) *command.Forget {
		link := c.link(p)
		return &command.Forget{Conn: p.id, Link: link, Refs: append(c.someRefs(p, link), pick(c, c.refs...).Ref)}
	}),

	weighted(2*essential, (*chaos).send),
	weighted(15, (*chaos).senderOpen),
	weighted(6, func(c *chaos, p *peer) *command.SenderEnd {
		return &command.SenderEnd{Conn: p.id, Link: c.sender(p), Closed: c.chance(50)}
	}),
	weighted(4, func(c *chaos, p *peer) *command.SendForget {
		return &command.SendForget{Conn: p.id, Link: c.sender(p), Numbers: []uint64{uint64(c.n(6)), uint64(c.n(20))}}
	}),
	weighted(4, func(c *chaos, p *peer) *command.SendSkip {
		return &command.SendSkip{Conn: p.id, Link: c.sender(p), Through: uint64(c.n(20))}
	}),

	weighted(2, func(c *chaos, p *peer) *command.ClientIDClaim {
		return &command.ClientIDClaim{Requester: p.requester(), ID: pick(c, "", "x", "y"), Shared: c.chance(50)}
	}),
	weighted(3, func(c *chaos, p *peer) *command.TemporaryCreate {
		address := command.TemporaryAddress(command.Routing(c.n(3)), pick(c, "n0", "n1"))
		return &command.TemporaryCreate{Requester: p.requester(), Address: address}
	}),
	weighted(1, func(_ *chaos, p *peer) *command.TemporaryWatch {
		return &command.TemporaryWatch{Requester: p.requester()}
	}),
	weighted(2, func(c *chaos, p *peer) *command.AddressDelete {
		name := c.queue()
		return &command.AddressDelete{Requester: p.requester(), Address: name, Routing: c.routing(name)}
	}),
	weighted(1, func(c *chaos, p *peer) *command.AddressQuery {
		return &command.AddressQuery{Requester: p.requester(), Name: c.queue()}
	}),
	weighted(5, func(c *chaos, p *peer) *command.SubscriptionDeclare {
		d := &command.SubscriptionDeclare{
			Requester: p.requester(), SubscriptionName: c.subscriptionName(), Topic: c.queue(), Create: true,
			Shared: c.chance(50), Temporary: c.chance(40),
		}
		if c.m.cluster.has(command.ImplicitSubscriptions) && c.chance(40) { // as a reader of topic::name asks
			d.ClientID, d.Durable = "", true
			d.Temporary, d.Implicit = false, true
		}
		d.Filter, d.FilterText = c.selector()
		return d
	}),
	weighted(3, func(c *chaos, p *peer) *command.SubscriptionDrop {
		return &command.SubscriptionDrop{Requester: p.requester(), SubscriptionName: c.subscriptionName()}
	}),
	weighted(1, func(c *chaos, p *peer) *command.SubscriptionQuery {
		return &command.SubscriptionQuery{Requester: p.requester(), SubscriptionName: c.subscriptionName()}
	}),
}

func (p *peer) requester() command.Requester { return command.Requester{Conn: p.id} }

func (c *chaos) nonce() [16]byte {
	if c.trait("ledgers", 20) {
		return command.LedgerClientNonce
	}
	return [16]byte{pick[byte](c, 0, 1, 1, 1, 2)}
}

func (c *chaos) connOpen(*peer) *command.ConnOpen {
	c.locals++
	open := &command.ConnOpen{
		Local: c.locals, Principal: c.user(), ContainerID: pick(c, "x", "y"), Nonce: c.nonce(),
		Attempt: uint32(c.locals) - uint32(c.n(8)/7), SoleConnection: c.trait("sole connections", 10),
		Roles: onlyIf(c.trait("credentials", 10), c.roles()),
	}
	if c.trait("client names", 15) {
		open.Name = pick(c, "billing", "orders", "x"+strings.Repeat("é", maxClientName))
	}
	if c.trait("protocols", 30) {
		open.Protocol = command.Protocol(c.n(int(command.ProtocolOpenWire) + 1))
		open.Expect = pick(c, command.ExpectAny, command.ExpectAny, command.ExpectNew, command.ExpectKnown)
	}
	if c.trait("bridge sources", 8) {
		open.ContainerID = remoteBridge
	}
	if b := c.someBridge(); b.claimName != "" && c.chance(50) {
		return &command.ConnOpen{Local: c.locals, Principal: command.BridgePrincipal, ContainerID: b.claimName}
	}
	return open
}

func (c *chaos) connEnd(p *peer) *command.ConnEnd {
	end := &command.ConnEnd{Conn: p.id, Cause: command.EndCause(1 + c.n(5))}
	for n := uint32(1); n <= 4; n++ {
		end.Links = append(end.Links, command.LinkUnwritten{Link: n, Received: c.received(), Unwritten: c.someRefs(p, n)})
	}
	return end
}

// linkSession usually returns a session of the connection, or none.
func (c *chaos) linkSession(p *peer) command.SessionID {
	return onlyIf(len(c.conn(p).sessions) > 0 && c.chance(70) || c.chance(5), c.session(p))
}

func (c *chaos) linkOpen(p *peer) *command.LinkOpen {
	o := &command.LinkOpen{
		Conn: p.id, Link: c.freeLink(p), Session: c.linkSession(p), Name: pick(c, "l0", "l1"),
		Address: c.queue(), Create: c.chance(90), Presettled: c.trait("pre-settled", 10), Resume: c.chance(60),
		Subscription: c.subscription(), Disposal: c.disposal(), NoTakeOver: c.trait("no take-over", 10),
		KeepMessages: c.trait("keeps messages", 10),
	}
	o.Routing = c.routing(o.Address)
	o.Filter, o.FilterText = c.selector()
	o.FilterText = onlyIf(c.m.cluster.has(command.StoredSelectorText), o.FilterText)
	switch s := c.m.sessions.byID[o.Session]; {
	case s != nil && s.links[o.Name] != nil && c.chance(80):
		c.attachAgain(o, s.links[o.Name])
	case c.trait("dynamic consumers", 8):
		o.Address = ""
		o.Dynamic, o.Lifetime = c.temporary()
		o.Subscription.Durable, o.Subscription.Shared = c.chance(3), c.chance(3)
	case c.trait("subscription IDs", 10), c.chance(50) && len(c.deserted()) > 0:
		o.Address, o.SubscriptionID = c.subscriptionID()
		o.Routing, o.Subscription = command.AnyRouting, command.Subscription{Existing: true}
	case c.trait("bridge sources", 8):
		c.attachAsBridge(o, p)
	case c.chance(4):
		o.Address = ""
	}
	if c.conn(p).identity.principal == command.BridgePrincipal {
		o.Subscription.NoLocal = false // the state relies on the cluster's own bridges never asking for it
	}
	if o.Resume && c.chance(30) {
		o.Unsettled = append(o.Unsettled, pick(c, c.refs...))
	}
	return o
}

// attachAgain makes o ask for what a session's link has.
func (c *chaos) attachAgain(o *command.LinkOpen, l *link) {
	a := l.sub.address
	o.Address, o.Routing, o.Subscription = a.name, command.AnyRouting, l.sub.options
	if c.chance(80) {
		o.Filter, o.FilterText = l.filter.bytes(), ""
		if a.topic {
			o.Filter = l.sub.filter.bytes()
		}
	}
	for _, ref := range onlyIf(o.Resume, c.heldBy(l)) {
		o.Unsettled = append(o.Unsettled, command.Unsettled{Incarnation: a.inc, Ref: ref})
	}
}

// withCredit returns x. If that attaches a consumer or settles, credit may follow, as it does from most clients.
func (c *chaos) withCredit(x command.Command) []command.Command {
	allow := &command.Allow{Conn: x.Header().Conn, Messages: 5, Bytes: 1 << 20}
	switch x := x.(type) {
	case *command.LinkOpen:
		allow.Link = x.Link
	case *command.Settle:
		allow.Link = x.Link
	}
	if allow.Link == 0 || !c.chance(30) && !c.trait("prefetch", 50) {
		return []command.Command{x}
	}
	allow.Handlers = c.handlers()
	return []command.Command{x, allow}
}

// handlers returns the kind of worker that a consumer declares with its credit.
func (c *chaos) handlers() command.Handlers {
	if !c.m.cluster.has(command.WorkersShareGroups) || !c.trait("workers", 30) {
		return command.NoWorker
	}
	return pick(c, command.OneHandler, command.SeveralHandlers, command.SeveralHandlers, command.SeveralHandlers)
}

func (c *chaos) allow(p *peer) *command.Allow {
	return &command.Allow{
		Conn: p.id, Link: c.link(p), Messages: uint32(c.amount(6)), Bytes: pick[uint64](c, 0, 50, 1000, 1<<20),
		Handlers: c.handlers(),
	}
}

func (c *chaos) senderOpen(p *peer) *command.SenderOpen {
	name := c.queue()
	s := &command.SenderOpen{
		Conn: p.id, Link: c.freeLink(p), Session: c.linkSession(p), Name: pick(c, "s0", "s1"),
		Address: onlyIf(c.chance(90), name), Routing: c.routing(name), Create: c.chance(80), Numbered: c.chance(50),
		Held: []uint64{1, 2, 3}, Resends: c.chance(60),
	}
	if c.trait("dynamic senders", 15) {
		s.Address = ""
		s.Dynamic, s.Lifetime = c.temporary()
	}
	return s
}

// sender returns a link number, usually of a sender.
func (c *chaos) sender(p *peer) uint32 {
	if x := c.conn(p); len(x.attached) > 0 && c.chance(50) {
		return someLink(c, x.attached)
	}
	return someLink(c, c.conn(p).senders)
}

// matchingName turns a wildcard into the name of a topic that it matches.
var matchingName = strings.NewReplacer("*", "1", "#", "t")

func (c *chaos) txSend() command.TxSend {
	name := c.queue()
	if l := pick(c, c.m.links.bySlot...); l != nil && c.chance(50) { // so that most messages meet a consumer
		name = matchingName.Replace(l.sub.address.name)
	}
	s := command.TxSend{Address: name, Routing: c.routing(name), Create: c.chance(85), Message: c.message()}
	if c.chance(50) {
		s.Target = c.inc(name)
	} else if c.trait("qualified sends", 5) {
		s.Address += "::" + c.queue()
	}
	return s
}

func (c *chaos) send(p *peer) *command.Send {
	to := c.txSend()
	s := &command.Send{
		Conn: p.id, Link: c.sender(p), Target: to.Target, Address: to.Address, Routing: to.Routing, Create: to.Create,
		Message: to.Message,
	}
	switch sender, claim := c.conn(p).senders[s.Link], c.m.bridges.targets[p.id]; {
	case sender != nil && sender.stream != nil:
		s.Number = sender.stream.last + uint64(c.n(4))
	case claim != nil:
		s.Step = command.BridgeStep{After: claim.last, Number: claim.last + uint64(c.n(3))}
	case c.chance(2):
		s.Number = uint64(c.n(6))
	}
	return s
}

// burst returns up to 200 sends to one address. Their messages have bytes of their own, so that the run stays long.
func (c *chaos) burst(p *peer) (sends []command.Command) {
	name, count, plain := c.queue(), 1+c.n(200), c.chance(30)
	routing := c.routing(name)
	source := &chaos{testBroker: c.testBroker, subset: c.subset, deep: true, bytes: randomBytes(c.index, 30*count)}
	for range count {
		s := &command.Send{Conn: p.id, Link: 99, Address: name, Routing: routing, Create: true}
		if plain {
			s.Message = coloured("message", source.n(8))
		} else {
			s.Message = source.message()
		}
		sends = append(sends, s)
	}
	return sends
}

func (c *chaos) txSettles(p *peer) (all []command.TxSettle) {
	owner := p
	if c.trait("joined settlements", 5) {
		owner = c.peer()
	}
	settle := command.TxSettle{Conn: onlyIf(owner != p, owner.id), Link: c.link(owner), ByCause: c.trait("causes", 20)}
	for i, ref := range c.someRefs(owner, settle.Link) {
		if i < 5 { // a long list must not use up the run's bytes
			settle.Settled, settle.Disposition = c.chance(60), c.disposition()
		}
		settle.Ref = ref
		all = append(all, settle)
	}
	return all
}

func (c *chaos) commit(p *peer) *command.Commit {
	t := &command.Commit{Conn: p.id, Operations: -1, Settles: c.txSettles(p)}
	if c.trait("transaction IDs", 30) {
		t.Tx, t.Named, t.Known = c.tx(p), c.chance(25), c.known()
		t.Note = onlyIf(c.trait("ledgers", 20), "note")
	}
	for range c.n(4) {
		t.Sends = append(t.Sends, c.txSend())
	}
	t.Counted = uint32(len(t.Sends) + len(t.Settles))
	if c.chance(10) {
		t.Operations = int64(c.n(4))
	}
	return t
}

func (c *chaos) xid() string { return onlyIf(c.chance(95), fmt.Sprint("x", c.n(pick(c, 3, 60)))) }

func (c *chaos) prepare(p *peer) *command.Prepare {
	t := &command.Prepare{Commit: *c.commit(p), XID: c.xid()}
	if c.trait("XA", 30) {
		t.Mode = pick(c, command.PrepareXA, command.PrepareXA, command.PrepareOnePhase, command.PrepareUnconfirmed)
		if len(t.Sends) > 0 && c.chance(30) {
			t.Joined = []command.JoinedSends{{User: c.user(), Count: 1, Roles: onlyIf(c.chance(30), c.roles())}}
		}
	}
	t.Note = onlyIf(t.Mode.Commits(), t.Note) // no gateway gives a note to a transaction that stays prepared
	return t
}

func (c *chaos) branch(p *peer) *command.Branch {
	b := &command.Branch{
		Conn: onlyIf(c.chance(75), p.id), Principal: "alice", XID: c.xid(), XA: c.trait("XA", 30),
		Action: pick(c, command.BranchCommit, command.BranchAction(1+c.n(int(command.BranchAsk)))),
	}
	if known := pick(c, c.m.Branches()...); known.XID != "" && c.chance(80) {
		b.Principal, b.XID = known.Principal, known.XID
	}
	return b
}
