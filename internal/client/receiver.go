package client

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// DefaultPrefetch is how many deliveries a receiver buffers by default. maxHeld is the broker's limit on a
// link's unsettled deliveries (docs/reference/amqp-extensions.md).
const (
	DefaultPrefetch = 100
	maxHeld         = 10_000
)

// maxDelivery is the broker's largest message, 64 MiB, plus space for the header and annotations that it adds
// on delivery.
const maxDelivery = 65 << 20

// Receiver receives messages from one address. It holds a delivery for as long as the broker reserves that
// message for it, which is normally until the delivery is settled.
//
// After a failover the receiver attaches its link again under the same name, and resumes the deliveries that it
// holds. It lists them in its Attach, and the broker sends a resuming transfer for each one that is still
// reserved.
type Receiver struct {
	// Attaching ends when the broker first attaches the link. Closing ends when the link is detached.
	Attaching, Closing Op
	// Data is for the code that drives the Client.
	Data any

	session       *Session
	name, address string
	selector      string
	subscription  *Subscription // nil for a queue, and for a topic that is read only while attached
	unsubscribing bool          // Unsubscribe was called
	lookupOnly    bool          // the link only locates a durable subscription, and gets no messages
	refusesTopic  bool          // see Source
	handlers      int           // see Source
	batch         Batch         // see Source
	browser       *browser      // nil unless the receiver browses
	temporary     bool          // the broker creates a new queue at each attach
	presettled    bool          // messages arrive already settled
	prefetch      int
	window        int // limits the credit and the held deliveries outside transactions together
	options       LinkOptions
	granted       message.Map
	drained       message.Map
	link          *engine.Link
	attachSent    bool // on this connection or an earlier one
	err           error
	closing       bool
	shedding      bool // the credit is withdrawn; release new deliveries until the broker confirms that
	mustShed      bool // withdrawCredit has yet to tell the broker of a Shed or a rewind
	settleTimeout time.Duration
	knowsTimeout  bool

	// first and last are the ends of the list of held deliveries, in order of arrival.
	first, last   *Delivery
	heldCount     int
	enlistedCount int         // the held deliveries that are settled in a transaction
	lastSeq       uint64      // the seq of the newest delivery
	callerWaiting bool        // the last Take found no delivery
	isAhead       bool        // AskAhead was called since the last Take
	buffer        []*Delivery // buffer[head:] are the deliveries that Take has not returned yet
	head          int
	requester     *Requester // set if the receiver gets a Requester's replies
	drain         drain
	rewind        rewind

	creditStopped bool // the receiver is closing, and has withdrawn its credit on this connection
	// the detach waits until the broker confirms that no more deliveries are in flight
	drainingToDetach bool
	resumesPending   int                  // resuming transfers that the broker has yet to send on this connection
	resuming         map[string]*Delivery // the held deliveries by tag, while they are being resumed
	toResend         []*Settlement        // settlements to send again at the next pump
}

// NewReceiver is shorthand for Receive with only an address, a link name and a prefetch.
func (s *Session) NewReceiver(address, name string, prefetch int) *Receiver {
	return s.Receive(Source{Address: address, Name: name, Prefetch: prefetch})
}

// Receive creates a receiver and starts to attach it.
func (s *Session) Receive(from Source) *Receiver {
	if from.Name == "" {
		from.Name = s.linkName("r", from.Address)
	}
	if from.Subscription != nil {
		from.Name = from.Subscription.linkName(from.Name)
	}
	if from.Prefetch <= 0 {
		from.Prefetch = DefaultPrefetch
	}
	r := &Receiver{
		session: s, name: from.Name, address: from.Address, selector: from.Selector, subscription: from.Subscription,
		lookupOnly: from.LookupOnly, temporary: from.Temporary, presettled: from.Settled || from.Browse,
		prefetch: min(from.Prefetch, maxHeld), options: from.LinkOptions, refusesTopic: from.RefusesTopic,
		handlers: from.Handlers, batch: from.Batch,
	}
	if !s.plain {
		r.window = maxHeld
	}
	if from.Browse {
		r.browser = &browser{}
	}
	if r.err = s.err; r.err == nil && r.lookupOnly {
		r.err = s.client.checkNotReading(r.name)
	}
	if r.err != nil {
		s.client.finish(&r.Attaching, r.err)
		return r
	}
	s.receivers = append(s.receivers, r)
	if s.up {
		r.attach()
	}
	return r
}

// Address returns the receiver's address. A temporary queue gets a new one with each connection.
func (r *Receiver) Address() string { return r.address }

// Err returns the error with which the receiver has failed permanently, or nil.
func (r *Receiver) Err() error { return r.err }

// Held returns the number of deliveries that the receiver has received and that are not yet settled.
func (r *Receiver) Held() int { return r.heldCount }

// Session returns the receiver's session.
func (r *Receiver) Session() *Session { return r.session }

func (r *Receiver) currentLink() *engine.Link { return r.link }
func (r *Receiver) owner() *Session           { return r.session }

// attach attaches the link on the current connection. To resume the held deliveries, it lists them in the
// Attach frame's unsettled map (section 2.6.13 of AMQP 1.0).
func (r *Receiver) attach() {
	a := *amqp.NewAttach(r.name, amqp.RoleReceiver)
	a.SenderSettleMode = amqp.SenderSettleUnsettled
	a.ReceiverSettleMode = amqp.ReceiverSettleSecond
	a.Properties = r.properties()
	a.OfferedCapabilities = r.options.Offered
	if r.session.foreign() {
		a.ReceiverSettleMode = amqp.ReceiverSettleFirst
	}
	if r.presettled {
		a.SenderSettleMode, a.ReceiverSettleMode = amqp.SenderSettleSettled, amqp.ReceiverSettleFirst
	}
	if r.closing && r.mustUnsubscribe() && !r.hasPendingWork() {
		r.lookupOnly = true // all that remains is to delete the subscription
	}
	a.Source = r.source()
	if r.lookupOnly {
		a.Source, a.DesiredCapabilities = nil, r.subscription.capabilities()
	}
	a.Target = &amqp.Target{Address: message.Some(r.session.client.cfg.ContainerID)}
	r.resuming, r.resumesPending = nil, 0
	if r.Attaching.done && r.canResume() && !r.lookupOnly {
		r.dropUnresumable()
		a.Unsettled = make([]amqp.Unsettled, 0, r.heldCount)
		r.resuming = make(map[string]*Delivery, r.heldCount)
		for d := r.first; d != nil; d = d.next {
			u := amqp.Unsettled{Tag: d.tag}
			if d.settling != nil {
				u.State = d.settling.state
			}
			a.Unsettled = append(a.Unsettled, u)
			r.resuming[string(d.tag)] = d
		}
	}
	l, err := r.session.amqpSession.Attach(a)
	if isEndedError(err) {
		return
	}
	if err != nil {
		r.expire(err)
		r.fail(err)
		return
	}
	l.Data = linkHandler(r)
	r.link = l
	r.attachSent = true
	credit := len(r.resuming) // each resuming transfer uses one credit
	if !r.closing {
		credit += r.wantedCredit()
	}
	_ = l.SetCredit(uint32(credit), false)
}

// dropUnresumable gives the held deliveries up if a large transaction has made them too many for one Attach frame. The
// transaction is then rolled back, unless it was committed already. Settlements in flight still learn their results.
func (r *Receiver) dropUnresumable() {
	if r.heldCount <= maxHeld {
		return
	}
	for d := r.first; d != nil; {
		next := d.next
		if d.settling == nil {
			d.markLost()
		}
		d = next
	}
}

// canResume reports whether the receiver keeps its held deliveries across a failover.
func (r *Receiver) canResume() bool {
	return !r.session.RollbackOnFailover && !r.temporary && !r.presettled
}

// wantedCredit returns how many more deliveries the receiver can take. With a prefetch of 1, it asks for a
// delivery only while a caller is waiting for one, so that no message waits here while other consumers are
// free.
func (r *Receiver) wantedCredit() int {
	prefetch := r.currentPrefetch()
	if r.lookupOnly || ((prefetch == 1 || r.batch.Size > 0) && !r.callerWaiting) {
		return 0
	}
	return max(0, min(prefetch-(len(r.buffer)-r.head), r.windowLeft()))
}

func (r *Receiver) windowLeft() int { return r.window - r.heldCount + r.enlistedCount }

// topUp raises the link's credit to wantedCredit, but only if that adds at least half of the prefetch. That
// saves frames.
func (r *Receiver) topUp() {
	if r.link == nil || r.closing || r.shedding || r.resumesPending > 0 || r.drain.granted > 0 || !r.link.Attached() {
		return
	}
	if have, want := int(r.link.Credit()), r.wantedCredit(); have < want && (want-have)*2 >= r.currentPrefetch() {
		_ = r.link.SetCredit(uint32(want), false)
	}
}

// onAttach handles the broker's Attach. On a resume, the broker's unsettled map gives the fate of each held
// delivery. An entry with an outcome means that our settlement was applied. An entry without one means that the
// delivery is still ours, and a transfer will resume it. A missing entry means that it is lost (see [3.3] in
// internal/rules.md).
func (r *Receiver) onAttach(ev *engine.Event) {
	if ev.Refused || (r.lookupOnly && ev.Attach.Source == nil) {
		return // a Detach with the reason follows
	}
	if err := r.checkGranted(ev.Attach.Source); err != nil && !r.closing {
		_ = ev.Link.Detach(true, nil)
		r.fail(err)
		return
	}
	if r.temporary && !r.adoptAddress(ev.Attach.Source) {
		_ = ev.Link.Detach(true, nil)
		r.fail(errors.New("oncemq: the broker created a temporary queue without a name"))
		return
	}
	r.settleTimeout, r.knowsTimeout = durationProperty(ev.Attach.Properties, amqp.PropSettleTimeout)
	if r.resuming != nil {
		reply := make(map[string]amqp.DeliveryState, len(ev.Attach.Unsettled))
		for _, u := range ev.Attach.Unsettled {
			reply[string(u.Tag)] = u.State
		}
		for d := r.first; d != nil; {
			next := d.next
			state, ok := reply[string(d.tag)]
			switch {
			case !ok:
				d.rewind()
				d.markLost()
			case amqp.IsOutcome(state):
				d.onApplied(state)
			default:
				r.resumesPending++
			}
			d = next
		}
		if r.resumesPending == 0 {
			r.resuming = nil
		}
	}
	r.withdrawCredit()
	r.reportNewSubscription(ev.Attach.Properties)
	r.granted = ev.Attach.Properties
	r.session.client.finish(&r.Attaching, nil)
}

// onDetach handles the broker's Detach, which either confirms a Close or takes the link away.
func (r *Receiver) onDetach(ev *engine.Event) {
	_ = ev.Link.Detach(true, nil)
	r.link = nil
	if r.closing {
		r.session.client.finish(&r.Closing, r.unsubscribeResult(ev))
		r.fail(ErrClosed)
		return
	}
	err := errors.New("oncemq: the node detached the receiver")
	if ev.Err != nil {
		err = &ev.Err.AMQP
	}
	r.fail(fmt.Errorf("receiver from %s: %w", r.address, err))
}

func (r *Receiver) onEvent(ev *engine.Event) {
	switch ev.Kind {
	case engine.Received:
		r.onTransfer(ev.Delivery)
	case engine.Disposed:
		for _, ed := range ev.Deliveries {
			if d, ok := ed.Data.(*Delivery); ok && d.transfer == ed {
				d.onDisposition(ed)
			}
		}
	case engine.Drained:
		r.drained = ev.Properties
		r.onDrained()
		if r.batch.Size > 0 {
			r.session.client.notifyAvailable(r)
		}
	default: // other events do not concern a receiver
	}
}

// onTransfer handles a transfer, which either resumes a held delivery or brings a new one. A delivery that the
// receiver does not want is released at once.
func (r *Receiver) onTransfer(ed *engine.Delivery) {
	tag, flags := r.splitTag(ed.Tag())
	if d := r.resuming[string(tag)]; d != nil && d.transfer == nil && d.held {
		d.transfer = ed
		ed.Data = d
		r.resumesPending--
		if r.resumesPending == 0 {
			r.resuming = nil
		}
		r.withdrawCredit()
		d.onResumed()
		return
	}
	r.drain.received++
	if ed.Resume || r.closing || r.shedding || r.rewind.active || r.err != nil {
		ed.Dispose(&amqp.Released{}, true)
		return
	}
	if r.browser != nil && !r.browser.advance(ed) {
		return
	}
	d := &Delivery{
		receiver: r, transfer: ed, tag: tag, Payload: ed.Payload, Arrived: r.session.client.lastInput,
		held: true, format: ed.Format, flags: flags,
	}
	if !ed.Owned {
		d.Payload = append(make([]byte, 0, len(ed.Payload)), ed.Payload...)
	}
	ed.Data = d
	d.prev = r.last
	if r.last == nil {
		r.first = d
	} else {
		r.last.next = d
	}
	r.last = d
	r.heldCount++
	r.lastSeq++
	d.seq = r.lastSeq
	r.buffer = append(r.buffer, d)
	if ed.Settled {
		d.unlink()
		d.state = deliveryPresettled
	}
	r.finishDrains(nil)
	r.session.client.notifyAvailable(r)
}

// Take returns the next buffered delivery, or nil if there is none. It skips deliveries that were lost in the
// buffer, and grants more credit if that is due. After nil, the event Available reports the next delivery.
func (r *Receiver) Take() *Delivery {
	r.isAhead = false
	for r.head < len(r.buffer) {
		d := r.buffer[r.head]
		r.buffer[r.head] = nil
		r.head++
		if r.head == len(r.buffer) {
			r.buffer, r.head = r.buffer[:0], 0
		}
		switch d.state {
		case deliveryBuffered:
			d.state = deliveryTaken
		case deliveryPresettled:
		default:
			continue
		}
		r.callerWaiting = false
		r.topUp()
		return d
	}
	r.callerWaiting = true
	r.topUp()
	return nil
}

// pump sends whatever has become possible. It resends the settlements of resumed deliveries, detaches a closing
// receiver once it can, starts a drain (see drain.go) and grants credit.
func (r *Receiver) pump() {
	for _, x := range r.toResend {
		x.send()
	}
	r.toResend = r.toResend[:0]
	if r.closing && r.link != nil && r.resuming == nil {
		if !r.creditStopped {
			r.stopCredit()
		}
		if !r.drainingToDetach && !r.hasPendingWork() {
			_ = r.link.Detach(!r.keepsSubscription(), nil)
			return
		}
	}
	r.pumpRewind()
	r.startDrain()
	r.topUp()
}

// awaitsReply reports whether the receiver is waiting for the broker's Attach or Detach, for resuming
// transfers, or for the end of a drain.
func (r *Receiver) awaitsReply() bool {
	attaching := r.link != nil && !r.link.Attached() && !r.link.Detached()
	return r.resumesPending > 0 || r.drain.granted > 0 || r.drainingToDetach || r.shedding || attaching
}

// errUnanswered is why a settlement's outcome is unknown if the connection is lost and the receiver cannot
// resume.
var errUnanswered = errors.New("oncemq: the connection was lost before the answer")

// onDisconnect handles the loss of the connection. Normally the receiver keeps its deliveries until the next
// attach reveals their fate. It loses them at once if its queue was temporary, or if its session has
// RollbackOnFailover (S1).
func (r *Receiver) onDisconnect() {
	r.link = nil
	r.resuming = nil
	r.resumesPending = 0
	r.toResend = r.toResend[:0]
	r.drainingToDetach = false
	r.creditStopped, r.shedding = false, false
	r.mustShed = r.mustShed || r.rewind.active // the credit for resuming may bring new deliveries
	r.drain.requeue()
	if r.requester != nil {
		r.requester.onDisconnect()
	}
	if !r.canResume() {
		r.expire(errUnanswered)
	}
	for d := r.first; d != nil; d = d.next {
		d.transfer = nil
	}
	if r.closing {
		r.closeWithoutLink()
	}
}

// expire gives up all held deliveries. A settlement in flight ends with ErrUnknown, because it may have been
// applied and the broker can no longer report that.
func (r *Receiver) expire(cause error) {
	for d := r.first; d != nil; {
		next := d.next
		if d.settling != nil && !d.settling.done {
			d.settling.finish(fmt.Errorf("%w: %w", ErrUnknown, cause))
		}
		d.markLost()
		d = next
	}
}

// fail ends the receiver permanently, and removes it from its session.
func (r *Receiver) fail(err error) {
	if r.err == nil {
		r.err = err
	}
	r.expire(err)
	r.link = nil
	c := r.session.client
	c.finish(&r.Attaching, err)
	c.finish(&r.Closing, r.unconfirmedUnsubscribe(err))
	r.finishDrains(r.err)
	c.notifyAvailable(r)
	r.session.receivers = without(r.session.receivers, r)
}

// attemptOf returns the attempt number from a delivery-tag, or 0 if the tag has another format. A tag has 8
// bytes that identify the queue, 8 for the message's number, and 4 for the attempt.
func attemptOf(tag []byte) uint32 {
	if len(tag) != tagLen {
		return 0
	}
	return binary.BigEndian.Uint32(tag[16:])
}
