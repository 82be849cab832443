package gateway

import (
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Producer takes a client's messages for one address. An anonymous producer has none: each message names its own.
type Producer struct {
	c    *Conn
	s    *Session
	port ProducerPort
	name string
	link uint32
	// address is empty for an anonymous producer. inc is the address's incarnation, or 0 if it stores nothing.
	address      string
	inc          command.Incarnation
	routing      command.Routing
	numbered     bool
	temporary    bool // it creates its address
	autoDelete   bool // its address is deleted once it is empty and has no links
	resent       bool // its messages may have been sent over an earlier producer of the same name (C9)
	neverRepeats bool
	maxMessage   int // see MaxMessageSize
	// hasReplyQueue is set once a temporary queue has been created for the replies to its questions.
	hasReplyQueue bool

	open, over bool
	// aborted is set if the broker ended it. The client may lose its connection before it hears of that.
	aborted bool
	// answersLate is set if its port still hears of refusals after its end.
	answersLate bool
	// admitted is set between Admit and the message's Send or Refuse. oversize is what Admit returned.
	admitted bool
	oversize *Refusal

	credit credit
	pacing pacing
	ration ration
}

// ProducerOptions describe a producer.
type ProducerOptions struct {
	// Name identifies the producer across connections, if it is Numbered or Resends.
	Name string
	// Address is empty for an anonymous producer, and is ignored if Temporary asks for a new address.
	Address   string
	Routing   command.Routing
	Temporary Temporary
	// Numbered means that each message has a rising number, so that a repeat is stored once (C9). It needs a resumable
	// session or an open Ledger. Unanswered lists the numbers whose result the client lacks; ProducerPort.Opened gets
	// their results.
	Numbered   bool
	Unanswered []uint64
	// Resends means that after a failover the client sends unanswered messages again with the same message-id (C9).
	Resends bool
	// NeverRepeats means that a Numbered producer uses its numbers only to learn the result of its last send. A full
	// cluster can then refuse a message without writing it to the log.
	NeverRepeats bool
	// Bridge means that the producer takes no message unless ClaimTarget succeeds.
	Bridge bool
	// MustExist keeps the producer from creating its address.
	MustExist bool
}

// AddProducer proposes a producer. Unless it returns a refusal, the port's Opened or Refused answers.
func (s *Session) AddProducer(o ProducerOptions, port ProducerPort) (*Producer, *Refusal) {
	o.Address = s.c.sendable(o.Address)
	if r := s.checkProducer(&o); r != nil {
		s.c.NoteRefusal(o.Address, r)
		return nil, r
	}
	c := s.c
	proposed := o.Address
	_, queue, qualified := strings.Cut(o.Address, "::")
	if qualified { // as in Route
		o.Address, o.Routing = queue, command.Anycast
	}
	p := &Producer{
		c: c, s: s, port: port, name: o.Name, link: c.nextLink(), address: o.Address, numbered: o.Numbered,
		temporary: o.Temporary.wanted(), neverRepeats: o.NeverRepeats, routing: o.Routing, maxMessage: c.node.maxMessage,
	}
	if o.Bridge && c.bridgesAnySize(o.Address) {
		p.maxMessage = MaxMessageSize
	}
	open := command.SenderOpen{
		Conn: c.id, Link: p.link, Name: o.Name, Routing: o.Routing, Numbered: o.Numbered, Resends: o.Resends,
		Dynamic: s.temporaryKind(o.Temporary), Lifetime: o.Temporary.Lifetime,
	}
	if p.temporary {
		p.address = o.Temporary.prefix() // until the state has named it
	} else if !p.anonymous() && !p.reserved() {
		open.Address = proposed
		open.Create = !qualified && !o.MustExist && MissingService(o.Address) == nil && c.access.mayCreate(o.Address)
	}
	if o.Numbered {
		open.Session, open.Held = s.numbering(), slices.Sorted(slices.Values(o.Unanswered))
	}
	c.in.producers[p.link] = p
	s.producers[p.link] = p
	open.Request = c.expectFunc(command.EffectSenderOpened, p.onOpened)
	c.records.add(&open)
	return p, nil
}

func (s *Session) checkProducer(o *ProducerOptions) *Refusal {
	r := s.checkNewLink()
	switch {
	case r != nil:
	case o.Numbered && s.numbering().IsZero():
		r = refuse(command.CondNotAllowed, "numbered sends need a resumable session")
	case o.Temporary.wanted():
		r = s.c.CheckTemporary(o.Temporary)
	case o.Address != "":
		_, r = s.c.Route(o.Address, o.Routing)
	}
	return r
}

func (p *Producer) onOpened(e *command.Effect) {
	if p.over {
		return
	}
	detail, ok := e.Detail.(*command.SenderOpened)
	if e.Refusal != nil || !ok {
		p.forget()
		r := refusalOr(e, command.CondInternal, "the link can't be attached")
		r = explainMissing(r, MissingService(p.address))
		p.c.NoteRefusal(p.address, r)
		p.port.Refused(r)
		return
	}
	p.inc = detail.Incarnation
	p.open = true
	p.resent = detail.Resent
	p.autoDelete = detail.AutoDelete
	p.pacing.holder, p.pacing.window = p.inc, detail.Window
	if detail.AnyHold && !p.reserved() {
		p.pacing.window = anonymousWindow
	}
	if p.temporary {
		p.address = detail.Address
	}
	for i := range detail.Held {
		detail.Held[i].Refusal = explainRecorded(detail.Held[i].Refusal)
	}
	p.port.Opened(detail)
	p.Replenish()
}

// Address returns the producer's address, which is empty for an anonymous producer.
func (p *Producer) Address() string { return p.address }

// MaxMessageSize returns the size in bytes of the largest message that this node takes from the producer.
func (p *Producer) MaxMessageSize() int { return p.maxMessage }

// Done reports whether the producer has ended.
func (p *Producer) Done() bool { return p.over }

// anonymous reports whether each send names its address to the state. That includes a producer for a management
// address, whose requests turn into replies to other addresses.
func (p *Producer) anonymous() bool { return p.address == "" || IsManagement(p.address) }

func (p *Producer) reserved() bool { return IsReserved(p.address) }

// Close ends the producer at the client's request. Messages in flight are still stored. Unless forGood is set, the
// state keeps what it needs to recognise the producer's repeats.
//
// After the broker has ended a producer, Close reports that the client knows, so the state can forget its numbers.
func (p *Producer) Close(forGood bool) {
	if p.over && p.aborted && p.numbered {
		p.c.records.add(&command.SenderEnd{Conn: p.c.id, Link: p.link, Closed: true})
	}
	p.end(forGood)
}

// CloseAndAnswer is Close for a client that still waits for the results of its messages. The port gets them, and then
// done is called, unless the connection ends first.
func (p *Producer) CloseAndAnswer(forGood bool, done func()) {
	p.answersLate = true
	p.Close(forGood)
	p.c.Sync(done)
}

// Abort ends the producer because of the client's mistake. The state keeps the results of its sends, because the client
// may lose its connection before it hears of the end, and add the producer again [1.6].
func (p *Producer) Abort() {
	p.aborted = true
	p.end(true)
}

// fail ends the producer for a reason in the broker.
func (p *Producer) fail(r *Refusal) {
	p.port.Ended(r)
	p.Abort()
}

func (p *Producer) end(forGood bool) {
	if p.over {
		return
	}
	p.forget()
	c := p.c
	p.returnRation()
	c.txs.keepAddress(p)
	c.txs.pinFor(p)
	if forGood = forGood && !p.aborted; forGood || !p.numbered {
		c.records.add(&command.SenderEnd{Conn: c.id, Link: p.link, Closed: forGood})
	}
}

// forget marks the producer as over, and removes it from its connection and its session.
func (p *Producer) forget() {
	p.over = true
	delete(p.c.in.producers, p.link)
	delete(p.c.in.waiting, p.link)
	delete(p.s.producers, p.link)
}

// onAddressDeleted ends the producers of a deleted address. Their stored messages have been answered already, because
// effects come in the order of the log.
func (in *inflow) onAddressDeleted(e *command.Effect) {
	in.forgetLookups(func(x *lookup) bool { return x.inc == e.Incarnation })
	for _, p := range in.matching(func(p *Producer) bool { return p.inc == e.Incarnation }) {
		p.fail(refuse(command.CondDeleted, e.Reason))
	}
}
