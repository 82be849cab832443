package gateway

import (
	"cmp"
	"math"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/refused"
)

// consumerPhase is a stage in the life of a Consumer. It may skip a phase, but never goes back.
type consumerPhase uint8

const (
	consumerOpening consumerPhase = iota // its port waits for Opened or Refused
	consumerOpen
	consumerSuspended // it gets no more messages, but its settlements still count
	consumerOver      // it has ended or was refused
)

// sourceKind tells what a consumer has turned out to read.
type sourceKind uint8

const (
	sourceUnknown sourceKind = iota // the consumer has never been open
	sourceQueue
	sourceNonDurable // a subscription that ends with its consumers
	sourceDurable    // a durable subscription
)

func sourceKindOf(opened *command.LinkOpened) sourceKind {
	switch {
	case opened.Subscription.Durable:
		return sourceDurable
	case opened.Routing == command.Multicast:
		return sourceNonDurable
	}
	return sourceQueue
}

// Consumer delivers the messages of a queue or subscription to a client. A browser is a consumer that gets copies.
type Consumer struct {
	c       *Conn
	s       *Session
	port    ConsumerPort
	name    string
	link    uint32
	address string // as the state has reported it
	// presettled is set if writing a message consumes it (C13). keeps is set if the state keeps an outcome
	// until the client has seen it.
	presettled, keeps bool
	// visitor is set if the consumer reads a subscription by name, and cannot end it. finder is set if it gets
	// no messages: see Session.FindSubscription.
	visitor, finder bool
	reads           sourceKind
	undeletable     *Refusal // why it cannot delete the durable subscription that it has asked for, or nil
	disposable      bool     // its queue may be deleted or purged when it has no consumer
	temporary       Temporary
	disposal        command.Disposal // as it was proposed
	browser         *browser         // nil unless it browses
	bridge          *bridgeSource    // nil unless it is the source of a bridge
	acquires        *Tx              // the transaction that its deliveries belong to, or nil

	// late counts its deliveries that wait in transactions which were rolled back early.
	late int
	// unsettledInTx counts its deliveries that have an outcome in a transaction, but that the client has not settled.
	unsettledInTx int

	settlesAtCommit bool        // the client may hold a whole transaction's deliveries, beyond MaxUnsettled
	earlyCredit     bool        // the port's credit is used before the consumer is open
	mayBeAhead      func() bool // if not nil, it tells whether the client may be past its oldest delivery
	handlers        command.Handlers

	phase consumerPhase
	// closeMode is that of the latest Close, or else Leave. A client may still close a consumer that has ended.
	closeMode CloseMode
	// linkEnded is set if the state has ended its link, for example because the queue was deleted.
	linkEnded   bool
	redelivered bool // see Redelivered

	outbox     outbox
	replicated replicatedCredit
	drain      drain
	batch      batch
	// Each of these is set while the consumer is in outflow.dirty, outflow.ready or outflow.busy.
	inDirty, inReady, inBusy bool

	// asked is the address that the client has named.
	asked string
	// ifMissing is set if only another broker gives the source's name a meaning. See checkForeignSource.
	ifMissing *Refusal
	// fallback, if not nil, handles the state's answer that the source does not exist. See planFallback.
	fallback func(notFound *Refusal)
}

// ConsumerOptions describe a consumer.
type ConsumerOptions struct {
	// Name identifies the consumer across connections, if it resumes.
	Name string
	// Source is ignored if Temporary asks for a new address.
	Source    Source
	Temporary Temporary
	// Subscription specifies the subscription to use or create if the address is a topic.
	Subscription command.Subscription
	// Disposal applies to the queue or durable subscription if the consumer creates it.
	Disposal command.Disposal
	// Filter is nil, or a result of Conn.ParseSelector.
	Filter []byte
	// FilterText is the selector's text, which a named subscription keeps for protocols whose clients compare it.
	FilterText string
	// NoTakeOver refuses a second consumer of an unshared subscription with CondLocked, instead of ending the first.
	NoTakeOver bool
	// Replace lets the consumer delete a durable subscription of its name that has another topic or selector, with all
	// messages, as JMS requires. Otherwise it is refused if messages would be lost. That needs feature level 5.
	Replace bool
	// OrSubscribe makes a consumer that can neither find nor create Source.Queue subscribe under that name instead.
	OrSubscribe bool
	// Presettled means that a message is consumed once it is written, without an answer from the client (C13).
	Presettled bool
	// SettlesAtCommit lets the client hold a whole transaction's deliveries beyond MaxUnsettled.
	SettlesAtCommit bool
	// MayBeAhead, if not nil, reports whether the client may be working on a later delivery than its oldest one. If so,
	// the loss of its connection counts no failure, because that could go to the wrong message. Such a consumer ends
	// when its queue gets a settle-timeout.
	MayBeAhead func() bool
	// Handlers is how many handlers the consumer's worker has, or 0 if it is no worker. From feature level 12, a worker
	// shares its groups with the others.
	Handlers uint64
	// MaxBytes, unless 0, stops the deliveries for one request once they have that size. A request begins with a Flow
	// that is no drain, or when the port has had no credit.
	MaxBytes uint64
	// EarlyCredit uses credit that the port has before Opened, which saves a log entry. It excludes Resume and Bridge.
	EarlyCredit bool
	// Confirm means that the client waits to hear that each outcome is applied, and settles afterwards. In a resumable
	// session, the state then keeps the outcome until the client has settled [3.3].
	Confirm bool
	// Bridge, if not nil, claims the consumer as the source of a bridge: see Consumer.ClaimSource. It excludes Disposal.
	Bridge *command.BridgeClaim
	// Resume continues an earlier consumer of the same name in a resumable session. Unsettled lists the deliveries that
	// the client still has; ConsumerPort.Opened gets their states.
	Resume    bool
	Unsettled []command.Unsettled
}

// AddConsumer proposes a consumer. Unless it returns a refusal, the port's Opened or Refused answers.
func (s *Session) AddConsumer(o ConsumerOptions, port ConsumerPort) (*Consumer, *Refusal) {
	if r := s.checkConsumer(&o); r != nil {
		s.c.NoteRefusal(o.Source.Address, r)
		return nil, r
	}
	k := s.newConsumer(o.Name, port)
	k.open(o)
	return k, nil
}

// open asks the state for a source that has been checked.
func (k *Consumer) open(o ConsumerOptions) {
	c, s, from := k.c, k.s, o.Source
	k.asked = from.Address
	k.planFallback(o)
	k.ifMissing = checkForeignSource(from)
	if from.existing() {
		o.Subscription.Name, o.Subscription.Existing = from.Queue, true
	}
	if from.Browse {
		k.startBrowser(&o)
		return
	}
	k.temporary = o.Temporary
	k.presettled = o.Presettled
	k.keeps = s.Resumable() && !o.Presettled && o.Confirm
	if old := c.out.suspended[o.Name]; old != nil && !o.Resume {
		old.end(true) // the client has none of its deliveries any more
	}
	open := command.LinkOpen{
		Conn: c.id, Link: k.link, Session: s.id, Name: o.Name, Address: from.Address, Routing: from.Routing,
		Presettled: o.Presettled, Resume: s.Resumable() && o.Resume, Unsettled: o.Unsettled,
		Filter: o.Filter, Subscription: o.Subscription, SubscriptionID: from.SubscriptionID, NoTakeOver: o.NoTakeOver,
		// A wildcard is only a way to subscribe, so it needs no create permission.
		Create: !o.Temporary.wanted() && from.virtualTopic() == "" && k.ifMissing == nil &&
			(command.IsWildcard(from.Address) || c.access.mayCreate(from.Address)),
		Dynamic: s.temporaryKind(o.Temporary), Lifetime: o.Temporary.Lifetime,
	}
	if o.Filter != nil && o.Subscription.Named() && c.has(command.StoredSelectorText) {
		open.FilterText = o.FilterText
	}
	k.settlesAtCommit = o.SettlesAtCommit
	k.earlyCredit = o.EarlyCredit
	k.mayBeAhead = o.MayBeAhead
	k.handlers = command.Handlers(min(o.Handlers, uint64(command.SeveralHandlers)))
	k.batch.limit = int(min(o.MaxBytes, math.MaxInt32))
	open.KeepMessages = o.Subscription.Durable && !o.Replace && c.has(command.ReplacementKeepsMessages)
	if from.existing() {
		k.visitor, open.Routing = true, command.AnyRouting // it reads a queue, which may be a topic's
		open.Create = open.Create && from.Queue == from.Address && from.Routing != command.Multicast
	}
	if from.Routing != command.Multicast || o.Subscription.Durable { // any other subscription ends with its consumers
		k.disposal = c.allowedDisposal(from.Address, o.Disposal)
		open.Disposal = k.disposal
	}
	if o.Bridge != nil {
		k.claimAtOpen(*o.Bridge, &open)
	}
	k.propose(&open)
}

func (s *Session) checkConsumer(o *ConsumerOptions) (r *Refusal) {
	if r = s.checkNewLink(); r != nil {
		return r
	}
	if o.NoTakeOver || o.Source.SubscriptionID != 0 {
		if r = s.c.Require(command.ConsumerByID, "this consumer"); r != nil {
			return r
		}
	}
	if o.Temporary.wanted() {
		o.Source = Source{}
		return s.c.CheckTemporary(o.Temporary)
	}
	o.Source, r = s.c.CheckSource(o.Source)
	return r
}

// FindSubscription adds a consumer that gets no messages. The port's Opened describes the subscription, and closing the
// consumer with Unsubscribe deletes it.
func (s *Session) FindSubscription(name string, sub command.Subscription, port ConsumerPort) (*Consumer, *Refusal) {
	if r := s.checkNewLink(); r != nil {
		return nil, r
	}
	k := s.newConsumer(name, port)
	k.finder = true
	k.propose(&command.LinkOpen{Conn: s.c.id, Link: k.link, Name: name, Subscription: sub})
	return k, nil
}

func (s *Session) newConsumer(name string, port ConsumerPort) *Consumer {
	k := &Consumer{c: s.c, s: s, port: port, name: name, link: s.c.nextLink()}
	s.c.out.consumers[k.link] = k
	s.c.out.hadConsumer = true
	s.consumers[k.link] = k
	return k
}

func (k *Consumer) propose(open *command.LinkOpen) {
	open.Request = k.c.expectFunc(command.EffectLinkOpened, k.onOpened)
	k.c.records.add(open)
}

func (k *Consumer) onOpened(e *command.Effect) {
	if k.phase != consumerOpening {
		return
	}
	fallback := k.fallback
	k.fallback = nil
	detail, ok := e.Detail.(*command.LinkOpened)
	if e.Refusal != nil || !ok {
		switch r := refusalOr(e, command.CondInternal, "the link can't be attached"); {
		case r.Condition != command.CondNotFound:
			k.refuse(r)
		case fallback != nil:
			fallback(r)
		default:
			k.refuse(cmp.Or(k.ifMissing, r))
		}
		return
	}
	if k.ifMissing != nil {
		k.c.LogRefusal("a consumer gets only what is sent to that very name: " + k.ifMissing.Description)
	}
	k.address = detail.Address
	if detail.Bound != nil && detail.Bound.Subscribes {
		k.undeletable = command.RefuseUnsubscribe(k.address)
	} else if !k.visitor {
		k.undeletable = detail.Undeletable
	}
	k.disposable = !detail.Disposal.IsZero()
	k.checkDisposal(detail)
	if k.bridge != nil && k.bridge.granted != nil {
		k.bridge.granted.Last, k.bridge.granted.Cluster = detail.BridgeLast, detail.Cluster
	}
	for i := range detail.Resumed {
		if r := &detail.Resumed[i]; r.State == command.StillHeld {
			k.outbox.queue.push(dispatched{Envelope: Envelope{Ref: r.Ref, Incarnation: r.Incarnation, Resumed: true}})
		}
	}
	k.accept(detail)
}

// refuse ends a consumer that is being opened.
func (k *Consumer) refuse(r *Refusal) {
	if k.drain.on {
		k.stopDrain()
	}
	k.forget()
	if r.Condition == command.CondPrecondition { // its subscription exists with another topic or selector
		k.c.note(refused.Invalid, k.asked, r)
	} else if !k.finder {
		k.c.NoteRefusal(k.asked, r)
	}
	k.port.Refused(r)
}

func (k *Consumer) accept(detail *command.LinkOpened) {
	k.phase = consumerOpen
	k.reads = sourceKindOf(detail)
	k.port.Opened(detail)
	if k.phase == consumerOpen { // the port may have closed it
		k.wake()
	}
}

// Port returns the port that the consumer was added with.
func (k *Consumer) Port() ConsumerPort { return k.port }

// Visits reports whether the consumer reads a queue or subscription by name, as in address::queue.
func (k *Consumer) Visits() bool { return k.visitor }

// Redelivered reports whether the state has dispatched a message to the consumer that had failed before.
func (k *Consumer) Redelivered() bool { return k.redelivered }

// Keeps reports whether the state keeps each outcome until the client settles: see ConsumerOptions.Confirm.
func (k *Consumer) Keeps() bool { return k.keeps }

// Detached reports whether the consumer gets no more messages.
func (k *Consumer) Detached() bool { return k.phase >= consumerSuspended }

// Done reports whether the consumer has ended, so that its deliveries can no longer be settled.
func (k *Consumer) Done() bool { return k.phase == consumerOver }

// Aborted reports whether the consumer has ended in another way than by Unsubscribe, so the client may not know.
func (k *Consumer) Aborted() bool { return k.Done() && k.closeMode != Unsubscribe }

// CloseMode specifies what closing a consumer does with its deliveries and its subscription.
type CloseMode uint8

const (
	// Leave returns its deliveries, and keeps a durable subscription.
	Leave CloseMode = iota
	// Suspend keeps its deliveries until they are settled or the session ends, and keeps a durable subscription.
	Suspend
	// Unsubscribe returns its deliveries, and deletes a durable subscription unless others read it.
	Unsubscribe
)

// CheckUnsubscribe returns a refusal if Close cannot delete the durable subscription that the consumer has asked for.
func (k *Consumer) CheckUnsubscribe() *Refusal { return k.undeletable }

// Close ends the consumer at the client's request. It returns true if the client must wait for the port's Unsubscribed,
// which is called once no failover can bring the subscription back.
func (k *Consumer) Close(mode CloseMode) (wait bool) {
	k.closeMode = mode
	k.end(mode != Suspend)
	mayBeDurable := k.reads == sourceDurable || k.reads == sourceUnknown
	if !k.endsSubscription() || k.undeletable != nil || !k.inState() || !mayBeDurable {
		return false
	}
	k.c.records.add(&command.Settle{
		Conn: k.c.id, Link: k.link, Disposition: command.Disposition{Outcome: command.Accepted},
		Request: k.c.expectFunc(command.EffectSettled, func(*command.Effect) { k.port.Unsubscribed() }),
	})
	return true
}

// Abort ends the consumer because of the client's mistake. Outcomes that the state keeps stay there, because the client
// may lose its connection before it hears of the end, and resume the consumer [3.3].
func (k *Consumer) Abort() { k.end(!k.keeps || k.linkEnded) }

// fail ends the consumer for a reason in the broker.
func (k *Consumer) fail(r *Refusal) {
	k.port.Ended(r)
	k.Abort()
}

// logDetach tells the operator why the state has ended the consumer, because some clients then stop without a word.
func (k *Consumer) logDetach(r *Refusal) {
	log := k.c.opts.Detached
	switch {
	case log == nil || k.Detached() || k.bridge != nil:
	case r.Condition == command.CondDetached:
		log(k.address, r.Description)
	case r.Condition == command.CondStolen: // the state's text fits only one of the causes
		log(k.address, "another consumer has taken over its subscription or its link name")
	}
}

func (k *Consumer) endsSubscription() bool { return k.closeMode == Unsubscribe && !k.visitor }

// inState reports whether the state has a link for the consumer.
func (k *Consumer) inState() bool { return !k.linkEnded && k.browser == nil }

// end stops the deliveries. Unless forGood is set, those that the client has can still be settled until a second call.
func (k *Consumer) end(forGood bool) {
	c := k.c
	forGood = forGood || k.temporary.endsWithLink() || k.browser != nil // nothing would be left to settle
	if k.phase == consumerOver || (k.phase == consumerSuspended && !forGood) {
		return
	}
	if k.browser != nil {
		k.browser.end()
	}
	if k.inState() {
		end := command.LinkEnd{
			Conn: c.id, Link: k.link, Closed: forGood, Terminus: forGood && k.endsSubscription(),
			Received: k.outbox.received, Unwritten: k.outbox.unwritten(), Enlisted: c.txs.enlisted(k),
		}
		c.out.noteWritten()
		c.records.add(&end)
		c.records.markUnanswered()
	}
	k.phase = consumerSuspended
	k.outbox.clear()
	if k.drain.on {
		k.drain.on = false
		c.requests.due--
	}
	if !forGood {
		c.out.suspended[k.name] = k
		return
	}
	if c.out.suspended[k.name] == k {
		delete(c.out.suspended, k.name)
	}
	k.forget()
}

// forget marks the consumer as over, and removes it from its connection, its session and its transaction.
func (k *Consumer) forget() {
	k.phase = consumerOver
	k.acquireIn(nil)
	delete(k.c.out.consumers, k.link)
	delete(k.s.consumers, k.link)
}
