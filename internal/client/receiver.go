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

// DefaultPrefetch is how many deliveries may wait here; maxHeld bounds what a link holds unsettled
// (amqp-extensions.md).
const (
	DefaultPrefetch = 100
	maxHeld         = 10_000
)

// maxDelivery is the broker's largest message, plus space for the header and annotations that it adds on delivery.
const maxDelivery = 65 << 20

// Receiver is one receiver link by its name, over all connections.
type Receiver struct {
	// Attaching ends when the broker has attached the link first, Closing when it is detached.
	Attaching, Closing Op
	// Data is the driver's.
	Data any

	session       *Session
	name, address string
	selector      string
	subscription  *Subscription // nil: none, or the link's own
	ends          bool          // the subscription ends with the link
	finds         bool          // it is only looked for
	browser       *browser      // nil: it consumes
	temporary     bool          // its queue is made with each attachment, which names it
	settled       bool          // what comes is settled already
	prefetch      int
	link          *engine.Link
	err           error
	closing       bool
	shedding      bool // what arrives is released, until the broker has answered Shed's drain
	settleTimeout time.Duration
	knowsTimeout  bool

	// held are the deliveries that the broker holds for us, in order; waiting those that Take hasn't given out.
	first, last *Delivery
	count       int
	places      uint64 // ever held, which numbers them
	wanted      bool   // Take had nothing to give
	waiting     []*Delivery
	head        int
	requester   *Requester // whose replies it gets, or nil
	drain       drain
	// it closes, and the broker was told that nothing more is to come, once what it holds is resumed
	stopped bool
	leaving bool                 // Detach waits until nothing is on its way here any more
	awaited int                  // resumed transfers that are still to come on this connection
	byTag   map[string]*Delivery // those, while resuming
	again   []*Settlement        // outcomes to be told anew
}

// NewReceiver is Receive without a selector.
func (s *Session) NewReceiver(address, name string, prefetch int) *Receiver {
	return s.Receive(Source{Address: address, Name: name, Prefetch: prefetch})
}

// Receive begins to attach a receiver.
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
		finds: from.Find, temporary: from.Temporary, settled: from.Settled || from.Browse, prefetch: min(from.Prefetch, maxHeld),
	}
	if from.Browse {
		r.browser = &browser{}
	}
	if r.err = s.err; r.err == nil && r.finds {
		r.err = s.client.reading(r.name)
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

// Address is where it receives from. That of a temporary queue changes with the connection: see Renamed.
func (r *Receiver) Address() string { return r.address }

// Err is why the receiver failed for good, or nil.
func (r *Receiver) Err() error { return r.err }

// Held is how many deliveries the broker holds for us, as far as we know: handed out, and not settled.
func (r *Receiver) Held() int { return r.count }

// SessionOf is the receiver's session.
func (r *Receiver) SessionOf() *Session { return r.session }

func (r *Receiver) currentLink() *engine.Link { return r.link }
func (r *Receiver) owner() *Session           { return r.session }

// attach attaches the link, naming every delivery that we hold (AMQP 2.6.13).
func (r *Receiver) attach() {
	a := *amqp.NewAttach(r.name, amqp.RoleReceiver)
	a.SenderSettleMode = amqp.SenderSettleUnsettled
	a.ReceiverSettleMode = amqp.ReceiverSettleSecond
	if r.settled {
		a.SenderSettleMode, a.ReceiverSettleMode = amqp.SenderSettleSettled, amqp.ReceiverSettleFirst
	}
	if r.closing && r.unsubscribes() && !r.busy() {
		r.finds = true // nothing else is left to do than to end it
	}
	if a.Source = r.source(); r.finds {
		a.Source, a.DesiredCapabilities = nil, r.subscription.capabilities()
	}
	a.Target = &amqp.Target{Address: message.Some(r.session.client.cfg.ContainerID)}
	r.byTag, r.awaited = nil, 0
	if r.Attaching.done && r.resumes() && !r.finds {
		a.Unsettled = make([]amqp.Unsettled, 0, r.count)
		r.byTag = make(map[string]*Delivery, r.count)
		for d := r.first; d != nil; d = d.next {
			u := amqp.Unsettled{Tag: d.tag}
			if d.settling != nil {
				u.State = d.settling.state
			}
			a.Unsettled = append(a.Unsettled, u)
			r.byTag[string(d.tag)] = d
		}
	}
	l, err := r.session.on.Attach(a)
	if ending(err) {
		return
	}
	if err != nil {
		r.expire(err)
		r.fail(err)
		return
	}
	l.Data = linkHandler(r)
	r.link = l
	credit := len(r.byTag) // the transfers that resume what we hold take credit as well
	if !r.closing {
		credit += r.room()
	}
	_ = l.SetCredit(uint32(credit), false)
}

// resumes says that what the link holds stays ours over a loss of the connection.
func (r *Receiver) resumes() bool { return !r.session.Rollback && !r.temporary && !r.settled }

// room is how many further deliveries may come. With a prefetch of 1 none is asked for but when a taker waits.
func (r *Receiver) room() int {
	if r.finds || r.prefetch == 1 && !r.wanted {
		return 0
	}
	return max(0, min(r.prefetch-(len(r.waiting)-r.head), maxHeld-r.count))
}

// topUp opens the window again at half.
func (r *Receiver) topUp() {
	if r.link == nil || r.closing || r.shedding || r.awaited > 0 || r.drain.granted > 0 || !r.link.Attached() {
		return
	}
	if have, want := int(r.link.Credit()), r.room(); have < want && (want-have)*2 >= r.prefetch {
		_ = r.link.SetCredit(uint32(want), false)
	}
}

// attached: for each delivery that we named: still ours (its transfer follows), applied before, or lost [3.3].
func (r *Receiver) onAttach(ev *engine.Event) {
	if ev.Refused || r.finds && ev.Attach.Source == nil {
		return // Detach follows with the reason
	}
	if ignored := r.ignored(ev.Attach.Source); ignored != "" && !r.closing {
		_ = ev.Link.Detach(true, nil)
		r.fail(fmt.Errorf(
			"oncemq: the broker ignores the %s of the receiver of %q: it would deliver the wrong messages",
			ignored, r.address))
		return
	}
	if r.temporary && !r.named(ev.Attach.Source) {
		_ = ev.Link.Detach(true, nil)
		r.fail(errors.New("oncemq: the broker created a temporary queue without a name"))
		return
	}
	r.settleTimeout, r.knowsTimeout = millisIn(ev.Attach.Properties, amqp.PropSettleTimeout)
	if r.byTag != nil {
		reply := make(map[string]amqp.DeliveryState, len(ev.Attach.Unsettled))
		for _, u := range ev.Attach.Unsettled {
			reply[string(u.Tag)] = u.State
		}
		for d := r.first; d != nil; {
			next := d.next
			state, ok := reply[string(d.tag)]
			switch {
			case !ok:
				d.lose()
			case amqp.IsOutcome(state):
				d.applied(state)
			default:
				r.awaited++
			}
			d = next
		}
		if r.awaited == 0 {
			r.byTag = nil
		}
	}
	r.session.client.finish(&r.Attaching, nil)
}

func (r *Receiver) onDetach(ev *engine.Event) {
	_ = ev.Link.Detach(true, nil)
	r.link = nil
	if r.closing {
		r.session.client.finish(&r.Closing, r.refusedEnd(ev))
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
		r.received(ev.Delivery)
	case engine.Disposed:
		for _, ed := range ev.Deliveries {
			if d, ok := ed.Data.(*Delivery); ok && d.on == ed {
				d.disposed(ed)
			}
		}
	case engine.Drained:
		r.drained()
	default: // what the sender has available changes nothing
	}
}

func (r *Receiver) received(ed *engine.Delivery) {
	if d := r.byTag[string(ed.Tag())]; d != nil && d.on == nil && d.held {
		d.on = ed
		ed.Data = d
		r.awaited--
		if r.awaited == 0 {
			r.byTag = nil
		}
		d.resumed()
		return
	}
	r.drain.came++
	if ed.Resume || r.closing || r.shedding || r.err != nil {
		ed.Dispose(&amqp.Released{}, true)
		return
	}
	if r.browser != nil && !r.browser.fresh(ed) {
		return
	}
	d := &Delivery{receiver: r, on: ed, tag: ed.Tag(), Payload: ed.Payload, Arrived: r.session.client.lastIn, held: true}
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
	r.count++
	r.places++
	d.place = r.places
	r.waiting = append(r.waiting, d)
	if ed.Settled {
		d.unlist()
		d.state = dFree
	}
	r.answerDrains(nil)
	r.session.client.available(r)
}

// Take gives the next delivery, nil if there is none now.
func (r *Receiver) Take() *Delivery {
	for r.head < len(r.waiting) {
		d := r.waiting[r.head]
		r.waiting[r.head] = nil
		r.head++
		if r.head == len(r.waiting) {
			r.waiting, r.head = r.waiting[:0], 0
		}
		switch d.state {
		case dWaiting:
			d.state = dTaken
		case dFree:
		default:
			continue
		}
		r.wanted = false
		r.topUp()
		return d
	}
	r.wanted = true
	r.topUp()
	return nil
}

func (r *Receiver) pump() {
	for _, x := range r.again {
		x.tell()
	}
	r.again = r.again[:0]
	if r.closing && r.link != nil && r.byTag == nil {
		if !r.stopped {
			r.stop()
		}
		if !r.leaving && !r.busy() {
			_ = r.link.Detach(!r.stays(), nil)
			return
		}
	}
	r.startDrain()
	r.topUp()
}

// stays says that the link is only detached at its end, as what it reads is to stay.
func (r *Receiver) stays() bool { return r.subscription != nil && r.subscription.Durable && !r.ends }

// awaitsReply says that the broker's Attach, Detach, resumed transfers or answer to a drain are due.
func (r *Receiver) awaitsReply() bool {
	return r.awaited > 0 || r.drain.granted > 0 || r.leaving || r.shedding ||
		r.link != nil && !r.link.Attached() && !r.link.Detached()
}

// busy says that something of the link's is still to be learned: it isn't detached before.
func (r *Receiver) busy() bool {
	for d := r.first; d != nil; d = d.next {
		if d.state == dSettling {
			return true
		}
	}
	return r.enlisting()
}

// enlisting says that an open transaction has deliveries of this link: a detached one couldn't tell them anew.
func (r *Receiver) enlisting() bool {
	for _, tx := range r.session.txs {
		for _, d := range tx.enlisted {
			if d.receiver == r {
				return true
			}
		}
	}
	return false
}

// errUnanswered is the cause where an outcome was on its way to a connection that is gone, and isn't asked for again.
var errUnanswered = errors.New("oncemq: the connection was lost before the answer")

// lost: the connection is gone. Under OnFailover Rollback everything returns to the queue (S1), but for what an outcome was on its way
// for: that may have been applied, and the next connection won't tell. A temporary queue is gone with all that it had. Else all stays ours until the
// next attach says otherwise.
func (r *Receiver) onDisconnect() {
	r.link, r.byTag, r.awaited, r.again, r.leaving = nil, nil, 0, r.again[:0], false
	r.stopped, r.shedding = false, false
	r.drain.again()
	if r.requester != nil {
		r.requester.onDisconnect()
	}
	if !r.resumes() {
		r.expire(errUnanswered)
	}
	for d := r.first; d != nil; d = d.next {
		d.on = nil
	}
	if r.closing && !r.busy() && !r.unsubscribes() {
		r.fail(ErrClosed)
	}
}

// expire: nothing that we hold is ours any more. An outcome under way may have been applied or not; nobody will say.
func (r *Receiver) expire(cause error) {
	for d := r.first; d != nil; {
		next := d.next
		if d.settling != nil && !d.settling.done {
			d.settling.end(fmt.Errorf("%w: %w", ErrUnknown, cause))
		}
		d.lose()
		d = next
	}
}

func (r *Receiver) fail(err error) {
	if r.err == nil {
		r.err = err
	}
	r.expire(err)
	r.link = nil
	c := r.session.client
	c.finish(&r.Attaching, err)
	c.finish(&r.Closing, r.unconfirmedEnd(err))
	r.answerDrains(r.err)
	c.available(r)
	list := r.session.receivers
	for i, other := range list {
		if other == r {
			r.session.receivers = append(list[:i:i], list[i+1:]...)
			break
		}
	}
}

// stop has nothing more come. What is on its way to a link that is only detached would stay with it until the session ends: the broker's answer to a drain
// comes behind it.
func (r *Receiver) stop() {
	r.stopped, r.leaving = true, r.stays()
	r.drain.again()
	_ = r.link.SetCredit(0, r.leaving)
}

// Close begins to detach the receiver: what it holds returns to its place; what open transactions have taken stays until they end.
func (r *Receiver) Close() {
	if r.err != nil || r.closing {
		if r.err != nil {
			r.session.client.finish(&r.Closing, nil)
		}
		return
	}
	r.closing = true
	r.waiting, r.head = nil, 0
	r.answerDrains(ErrClosed)
	if r.link == nil {
		if !r.busy() && !r.unsubscribes() {
			r.fail(ErrClosed)
		}
		return
	}
	if r.byTag == nil {
		r.stop()
	}
	for d := r.first; d != nil; {
		next := d.next
		// What this connection is still to resume goes back as that comes: only detached, the link would keep it until the session ends.
		if d.on != nil && (d.state == dWaiting || d.state == dTaken) {
			d.on.Dispose(&amqp.Released{}, true)
			d.lose()
		}
		d = next
	}
	if r.enlisting() {
		r.session.client.finish(&r.Closing, nil)
	}
	r.session.pump()
}

// attemptOf reads the attempt from a delivery-tag of ours (amqp-extensions.md): incarnation ‖ message ‖ attempt.
func attemptOf(tag []byte) uint32 {
	if len(tag) != 20 {
		return 0
	}
	return binary.BigEndian.Uint32(tag[16:])
}
