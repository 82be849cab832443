package frontend

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// propTxnID is the key in a Flow's properties by which a client acquires messages within a transaction (4.4.3).
const propTxnID = "txn-id"

// outcomes are the outcomes that every source of the broker supports.
var outcomes = []message.Symbol{amqp.OutcomeAccepted, amqp.OutcomeRejected, amqp.OutcomeReleased, amqp.OutcomeModified}

// receiver is a client's receiving link. It implements gateway.ConsumerPort.
type receiver struct {
	link
	gw *gateway.Consumer
	// byDefault is the outcome of a delivery that the client settles without one.
	byDefault  amqp.DeliveryState
	filters    filters
	temporary  gateway.Temporary
	presettled bool
	browses    bool
	worksAhead bool // see amqp.PropWorksAhead
	stale      staleWatch
}

func attachReceiver(base link, a *amqp.Attach) *amqp.Error {
	if a.Source == nil {
		return attachLookup(base, a)
	}
	c := base.c
	o, err := c.consumerOptions(a.Source)
	if err != nil {
		return err
	}
	k := &receiver{link: base, byDefault: defaultOutcome(a.Source.DefaultOutcome), temporary: o.Temporary}
	if k.filters, err = c.filterOf(a.Source.Filter); err != nil {
		return err
	}
	if o.Bridge, err = claimOf(a); err != nil {
		return err
	}
	o.Name = a.Name
	o.Filter = k.filters.parsed
	o.FilterText = k.filters.text
	o.Subscription = subscriptionOf(a.Name, a.Source, k.filters.noLocal != nil)
	o.Replace = c.quirks.replacesSubscriptions
	if o.Source.Queue != "" {
		k.filters.noLocal = nil
		o.Subscription = existingSubscription(o.Source.Queue, a.Source)
	}
	if k.browses = o.Source.Browse; !k.browses {
		k.presettled = a.SenderSettleMode == amqp.SenderSettleSettled
		o.Presettled, o.Confirm = k.presettled, a.ReceiverSettleMode == amqp.ReceiverSettleSecond
		atCommit, _ := a.Properties.Lookup(string(amqp.PropSettlesAtCommit))
		o.SettlesAtCommit, _ = atCommit.(bool)
		ahead, _ := a.Properties.Lookup(string(amqp.PropWorksAhead))
		// At a lower level, the gateway would not hear of a new settle-timeout.
		if wanted, _ := ahead.(bool); wanted && c.gw.Require(command.SettingsStayLocal, "working ahead") == nil {
			k.worksAhead = true
			o.MayBeAhead = k.mayBeAhead
		}
		if o.Handlers, err = wholeNumber(a, amqp.PropHandlers, c.handlers); err != nil {
			return err
		}
		if o.MaxBytes, err = wholeNumber(a, amqp.PropMaxBytes, nil); err != nil {
			return err
		}
		o.Resume = a.Unsettled != nil
		o.EarlyCredit = o.SettlesAtCommit && !o.Resume && o.Bridge == nil // such a client may attach for each transaction
		if o.Unsettled, err = base.s.unsettledOf(a); err != nil {
			return err
		}
	}
	return k.added(base.s.gw.AddConsumer(o, k))
}

// wholeNumber returns a property of the link, or else the connection's value for it, or 0 if that is nil too.
func wholeNumber(a *amqp.Attach, name message.Symbol, ofConnection any) (uint64, *amqp.Error) {
	value, _ := a.Properties.Lookup(string(name))
	if value == nil {
		value = ofConnection
	}
	n, ok := unsigned(value)
	if value != nil && !ok {
		return 0, refuse(amqp.ErrCondInvalidField, "the property "+string(name)+" must be a whole number, 0 or more")
	}
	return n, nil
}

// mayBeAhead is gateway.ConsumerOptions.MayBeAhead. A lost connection raises the delivery-count, so a message is
// excused at most once.
func (k *receiver) mayBeAhead() bool {
	if k.eng.Unsettled() < 2 {
		return false
	}
	var oldest *gateway.Delivery
	k.eng.EachUnsettled(func(d *engine.Delivery) bool {
		oldest, _ = d.Data.(*gateway.Delivery)
		return false
	})
	return oldest != nil && oldest.Envelope().Count == 0
}

// attachLookup handles an Attach without a source, which looks up the durable subscription that has the link's
// name. Closing the link then deletes the subscription (conformance.md rows 73 to 79).
func attachLookup(base link, a *amqp.Attach) *amqp.Error {
	if len(a.Unsettled) > 0 {
		return refuse(amqp.ErrCondInvalidField, "a link without a source can't resume deliveries")
	}
	k := &receiver{link: base, byDefault: &amqp.Released{}}
	return k.added(base.s.gw.FindSubscription(a.Name, lookupSubscription(a), k))
}

func (k *receiver) added(consumer *gateway.Consumer, r *gateway.Refusal) *amqp.Error {
	if r == nil {
		k.gw, k.eng.Data = consumer, k
	}
	return amqpError(r)
}

// consumerOptions reads a source, and refuses one that is not supported or not permitted.
func (c *conn) consumerOptions(a *amqp.Source) (o gateway.ConsumerOptions, err *amqp.Error) {
	if err = checkDistribution(a.DistributionMode); err != nil {
		return o, err
	}
	if a.Dynamic {
		o.Temporary, err = c.temporaryOf(a.Address.V, a.Durable, a.DynamicNodeProperties, a.Capabilities)
		return o, err
	}
	if err = checkCapabilities(a.Capabilities, a.Address.V); err != nil {
		return o, err
	}
	if gateway.IsReserved(a.Address.V) {
		return o, refuse(amqp.ErrCondNotAllowed, "this reserved address stores no messages, so it can't be received from")
	}
	from := gateway.Source{Browse: a.DistributionMode == amqp.DistributionCopy}
	if from.Address, from.Routing, err = parseAddress(a.Address.V, a.Capabilities); err == nil {
		from.Address, from.Queue, err = cutQualified(from.Address)
	}
	if err != nil {
		return o, err
	}
	from, refusal := c.gw.CheckSource(from)
	return gateway.ConsumerOptions{Source: from}, amqpError(refusal)
}

// unsettledOf reads the deliveries that a resuming receiver still has.
func (s *session) unsettledOf(a *amqp.Attach) (list []command.Unsettled, err *amqp.Error) {
	if len(a.Unsettled) > 0 && !s.gw.Resumable() {
		return nil, notImplemented("resuming unsettled deliveries on a session without " + string(amqp.CapOncemqSession))
	}
	for i := range a.Unsettled {
		u, ok := parseTag(a.Unsettled[i].Tag)
		if !ok {
			return nil, refuse(amqp.ErrCondInvalidField,
				"the unsettled map has a delivery-tag that this broker did not issue")
		}
		list = append(list, u)
	}
	return list, nil
}

// Opened answers the Attach.
func (k *receiver) Opened(detail *command.LinkOpened) {
	in, source := k.eng.Remote(), subscriptionSource(detail)
	if in.Source != nil {
		source = k.grantedSource(detail.Routing, detail.Subscription)
	}
	if k.temporary.Kind != command.DynamicNone {
		source.Address, source.DynamicNodeProperties = message.Some(detail.Address), nodeProperties(k.temporary)
	}
	source.DefaultOutcome = k.byDefault
	if len(source.Outcomes) == 0 {
		source.Outcomes = outcomes
	}
	reply := amqp.Attach{
		SenderSettleMode: in.SenderSettleMode, ReceiverSettleMode: in.ReceiverSettleMode,
		Source: &source, Target: in.Target,
	}
	if in.Unsettled != nil && k.s.gw.Resumable() && !k.browses {
		reply.Unsettled = resumedStates(detail)
	}
	if k.c.resumable || k.c.wantsTagFlags {
		reply.Properties = message.Map{{Key: amqp.PropSettleTimeout, Value: detail.SettleTimeout}}
		if id := detail.SubscriptionID; id != 0 {
			reply.Properties = append(reply.Properties, message.Pair{Key: amqp.PropSubscriptionID, Value: id})
		}
	}
	if k.worksAhead {
		reply.Properties = append(reply.Properties, message.Pair{Key: amqp.PropWorksAhead, Value: true})
	}
	if reply.Target == nil {
		reply.Target = &amqp.Target{}
	}
	k.acceptOrClaim(reply, k.gw.ClaimSource, func() {}, k.abort)
}

// resumedStates returns the unsettled map for the answer to a resume. Each delivery that both ends still hold
// continues with a transfer without payload, which gives it a delivery-id in this session (amqp-extensions.md).
func resumedStates(detail *command.LinkOpened) []amqp.Unsettled {
	list := []amqp.Unsettled{}
	for i := range detail.Resumed {
		r := &detail.Resumed[i]
		u := amqp.Unsettled{Tag: appendTag(nil, r.Incarnation, r.Ref)}
		switch r.State {
		case command.StillHeld:
		case command.WasAccepted:
			u.State = accepted
		case command.WasReturned:
			u.State = &amqp.Released{}
		default: // a lost delivery is omitted
			continue
		}
		list = append(list, u)
	}
	return list
}

// Credit leaves out Flows that follow the frame being handled. The gateway must see that a client had no credit when
// it returned a message, even if new credit arrives in the same read: see gateway.Consumer.WithdrawUnwanted.
func (k *receiver) Credit() uint32 { return k.eng.CreditAtEvent() }

func (k *receiver) Window() uint32 { return min(k.usableCredit(), k.eng.Session().Window()) }
func (k *receiver) Drained()       { k.eng.Drained(k.drainProperties()...) }
func (k *receiver) Unsubscribed()  { _ = k.eng.Detach(true, nil) }

func (k *receiver) onEvent(ev *engine.Event) {
	if ev.Kind == engine.Disposed {
		k.onDisposition(ev)
	} else if ev.Kind == engine.Credit && !k.gw.Detached() {
		k.onFlow(ev)
	}
}

// onFlow handles a change of credit. A txn-id in the Flow's properties starts transactional acquisition, and a
// null one ends it.
func (k *receiver) onFlow(ev *engine.Event) {
	if txnID, named := ev.Properties.Lookup(propTxnID); named {
		id, _ := txnID.([]byte)
		t := k.c.txOf(id)
		if t == nil && txnID != nil {
			k.fail(amqpError(gateway.UnknownTx()))
			return
		}
		if r := k.gw.Acquire(t); r != nil {
			k.fail(amqpError(r))
			return
		}
	}
	k.stale.prefetches = k.stale.prefetches || k.Credit() > 1
	if ev.Drain && k.c.resumable {
		k.gw.WithdrawUnwanted() // OncemQ's client drains without credit before it releases its prefetched messages
	}
	k.gw.Flow(ev.Drain)
}

func (k *receiver) abort() { k.gw.Abort() }

// detached ends the consumer. If the link is not closed, its deliveries can still be settled (conformance.md
// row 69). Closing it without an error deletes a durable subscription (AMQP 2.6.4).
//
// In a resumable session, the answer waits for the log. Otherwise a crash could bring back a link that the client has
// forgotten, and its deliveries would stay reserved for the grace period.
func (k *receiver) detached(closed bool, err *engine.Error) (wait bool) {
	mode := gateway.Unsubscribe
	if !closed {
		mode = gateway.Suspend
	} else if err != nil {
		mode = gateway.Leave
	}
	wait = k.gw.Close(mode)
	if r := k.gw.CheckUnsubscribe(); r != nil && mode == gateway.Unsubscribe {
		k.c.gw.Sync(func() { _ = k.eng.Detach(true, amqpError(r)) })
		return true
	}
	if wait || err != nil || k.browses || !k.s.gw.Resumable() {
		return wait
	}
	k.c.gw.Sync(func() { _ = k.eng.Detach(closed, nil) })
	return true
}
