package client

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// ErrUnknown means that an operation may have taken effect, and that the client cannot find out. It is wrapped
// together with its cause.
var ErrUnknown = errors.New("oncemq: outcome unknown")

// Sender sends messages to one address, in order. After a failover it attaches its link again under the same
// name, and resends the messages that the broker has not stored. Each send has a number, by which the broker
// recognises a repeat.
//
// A send is plain if it belongs to no transaction. It is written once its first frame has been handed out for
// the socket, so that the broker may have stored it.
type Sender struct {
	// Attaching ends when the broker first attaches the link. Closing ends when the link is detached.
	Attaching, Closing Op

	session       *Session
	name, address string
	options       LinkOptions
	granted       message.Map
	link          *engine.Link
	err           error // set once the sender has failed permanently
	closing       bool
	// dormant is set while the sender has no link because its address was deleted. Only the next send attaches
	// the link again, because an attach may recreate the address.
	dormant bool
	heldOn  *engine.Link // the link whose latest Flow had amqp.PropHeld, or nil

	// lastNumber is the highest number assigned to a send. Numbers rise per link, and may have gaps
	// (docs/reference/amqp-extensions.md).
	lastNumber uint64
	// first and last are the ends of the list of unfinished sends. The sends before nextToSend have been passed
	// to the current connection.
	first, last, nextToSend *Send
	inFlight                int // plain sends that await their outcome on the current connection
}

// NewSender creates a sender and starts to attach it. If name is empty, a link name is generated.
func (s *Session) NewSender(address, name string) *Sender {
	if name == "" {
		name = s.linkName("s", address)
	}
	return s.addSender(&Sender{session: s, name: name, address: address})
}

func (s *Session) addSender(snd *Sender) *Sender {
	if s.err != nil {
		snd.err = s.err
		s.client.finish(&snd.Attaching, s.err)
		return snd
	}
	s.senders = append(s.senders, snd)
	if s.up {
		snd.attach()
	}
	return snd
}

// Address returns the address that the sender sends to.
func (snd *Sender) Address() string { return snd.address }

// Err returns the error with which the sender has failed permanently, or nil.
func (snd *Sender) Err() error { return snd.err }

func (snd *Sender) currentLink() *engine.Link { return snd.link }

func (snd *Sender) owner() *Session { return snd.session }

// attach attaches the link on the current connection. The Attach frame's unsettled map lists the plain sends
// that may have been stored, so that the broker reports their outcomes (see [1.6] in internal/rules.md).
func (snd *Sender) attach() {
	a := *amqp.NewAttach(snd.name, amqp.RoleSender)
	a.ReceiverSettleMode = amqp.ReceiverSettleSecond
	a.Source = &amqp.Source{Address: message.Some(snd.session.client.cfg.ContainerID), Outcomes: supportedOutcomes}
	a.Target = &amqp.Target{Address: message.Some(snd.address)}
	a.DesiredCapabilities = []message.Symbol{amqp.CapOncemqNumbered}
	if snd.session.plain {
		a.SenderSettleMode, a.ReceiverSettleMode = amqp.SenderSettleUnsettled, amqp.ReceiverSettleFirst
		a.DesiredCapabilities = nil
		a.Properties = snd.options.Properties
		a.Target.Capabilities = snd.options.Capabilities
	}
	if snd.options.SendSettled {
		a.SenderSettleMode = amqp.SenderSettleSettled
	}
	if snd.Attaching.done {
		a.Unsettled = []amqp.Unsettled{}
		for x := snd.first; x != nil; x = x.next {
			if x.tx == nil && x.written {
				a.Unsettled = append(a.Unsettled, amqp.Unsettled{Tag: numberTag(x.number)})
			}
		}
	}
	l, err := snd.session.amqpSession.Attach(a)
	if isEndedError(err) {
		return
	}
	if err != nil {
		snd.expire(err)
		snd.fail(err)
		return
	}
	l.Data = linkHandler(snd)
	snd.link, snd.dormant = l, false
}

// supportedOutcomes are the delivery outcomes that the client understands.
var supportedOutcomes = []message.Symbol{
	amqp.OutcomeAccepted, amqp.OutcomeRejected, amqp.OutcomeReleased, amqp.OutcomeModified,
}

// onAttach handles the broker's Attach. Its unsettled map has the outcomes of the listed sends that the broker
// has decided. pump then sends the others again.
func (snd *Sender) onAttach(ev *engine.Event) {
	if ev.Refused {
		return // a Detach with the reason follows
	}
	for _, u := range ev.Attach.Unsettled {
		if len(u.Tag) != 8 {
			continue
		}
		n := binary.BigEndian.Uint64(u.Tag)
		for x := snd.first; x != nil; x = x.next {
			if x.number == n && x.tx == nil && x.written {
				snd.onOutcome(x, u.State)
				break
			}
		}
	}
	snd.granted = ev.Attach.Properties
	snd.session.client.finish(&snd.Attaching, nil)
}

// onDetach handles the broker's Detach, which either confirms a Close or takes the link away.
func (snd *Sender) onDetach(ev *engine.Event) {
	_ = ev.Link.Detach(true, nil)
	snd.link = nil
	if !snd.session.plain && snd.survivesDetach(ev.Err) {
		snd.suspend(&ev.Err.AMQP)
		return
	}
	if snd.closing {
		snd.fail(ErrClosed)
		return
	}
	err := errors.New("oncemq: the node detached the sender")
	if ev.Err != nil {
		err = &ev.Err.AMQP
	}
	for x := snd.first; x != nil; x = x.next {
		x.written = x.written || (x.transfer != nil && x.transfer.Written())
	}
	snd.expire(err)
	snd.fail(fmt.Errorf("sender to %s: %w", snd.address, err))
}

func (snd *Sender) onEvent(ev *engine.Event) {
	switch ev.Kind {
	case engine.Disposed:
		for _, d := range ev.Deliveries {
			x, ok := d.Data.(*Send)
			if !ok || x.transfer != d {
				continue
			}
			if x.tx == nil {
				snd.onOutcome(x, d.State)
			} else {
				x.tx.onSendReply(d.State)
			}
			if !d.Settled && (x.done || x.tx != nil) {
				d.Dispose(nil, true)
			}
		}
	case engine.Credit:
		snd.heldOn = nil
		if held, _ := ev.Properties.Lookup(string(amqp.PropHeld)); held == true {
			snd.heldOn = ev.Link
		}
		if ev.Drain {
			ev.Link.Drained()
		}
	default:
	}
}

// checkUsable returns why the sender takes no more sends, or nil.
func (snd *Sender) checkUsable() error {
	switch {
	case snd.err != nil:
		return snd.err
	case snd.closing:
		return ErrClosed
	}
	return snd.session.err
}

// pump transmits the waiting sends in order, and attaches a dormant sender that has any. It stops when the
// credit runs out, or at a send whose transaction or reply queue is not ready. It also detaches a closing
// sender once all sends have ended.
func (snd *Sender) pump() {
	if snd.closing && !snd.Closing.done && snd.onlyTransacted() {
		// Report the close now. Waiting for the transactions could deadlock, because the caller of Close may be
		// the one to end them.
		snd.session.client.finish(&snd.Closing, nil)
	}
	if snd.dormant && snd.nextToSend != nil {
		snd.attach()
	}
	for snd.nextToSend != nil && snd.link != nil && snd.link.Attached() {
		x := snd.nextToSend
		if (x.tx != nil && !x.tx.canSendOperations()) || (x.request != nil && !x.request.requester.ready()) {
			return
		}
		if snd.link.Credit() == 0 || !snd.transmit(x) {
			return
		}
	}
	switch {
	case !snd.closing || snd.first != nil:
	case snd.link != nil:
		_ = snd.link.Detach(true, nil)
	case snd.dormant:
		snd.fail(ErrClosed)
	}
}

// onlyTransacted reports whether there are unfinished sends, and all of them belong to transactions.
func (snd *Sender) onlyTransacted() bool {
	for x := snd.first; x != nil; x = x.next {
		if x.tx == nil {
			return false
		}
	}
	return snd.first != nil
}

// Usable reports whether the sender takes more sends.
func (snd *Sender) Usable() bool { return snd.err == nil && !snd.closing }

// awaitsReply reports whether the sender is waiting for the broker's Attach or Detach.
func (snd *Sender) awaitsReply() bool {
	return snd.link != nil && !snd.link.Attached() && !snd.link.Detached()
}

// onDisconnect handles the loss of the connection. It notes which sends were written, and queues all unfinished
// sends for the next connection.
func (snd *Sender) onDisconnect() {
	snd.link = nil
	for x := snd.first; x != nil; x = x.next {
		if x.transfer == nil {
			break // the later ones were not transmitted either
		}
		x.written = x.written || x.transfer.Written()
		x.transfer = nil
		if x.tx != nil {
			x.tx.unsent++
		}
	}
	snd.nextToSend, snd.inFlight = snd.first, 0
	if snd.closing && snd.first == nil {
		snd.fail(ErrClosed)
	}
}

// expire is called when the broker no longer remembers which of this link's sends it has stored. A plain send
// that may have been stored ends with ErrUnknown, because a resend could store it twice. The others can still
// be sent, with new numbers.
func (snd *Sender) expire(cause error) {
	for x := snd.first; x != nil; {
		next := x.next
		switch {
		case x.tx != nil: // it ends with its transaction
		case x.written:
			snd.finish(x, fmt.Errorf("%w: %w", ErrUnknown, cause))
		default:
			x.number = 0
		}
		x = next
	}
	snd.nextToSend = snd.first
}

// fail ends the sender permanently, and aborts the transactions that have unfinished sends on it.
func (snd *Sender) fail(err error) {
	if snd.err == nil {
		snd.err = err
	}
	snd.link = nil
	for snd.first != nil {
		x := snd.first
		if x.tx != nil {
			x.tx.abort(err)
		}
		snd.finish(x, err)
	}
	c := snd.session.client
	c.finish(&snd.Attaching, err)
	c.finish(&snd.Closing, nil)
	snd.session.senders = without(snd.session.senders, snd)
}

// Close starts to close the sender. The link is detached once all sends have ended. Closing ends then, or
// earlier if the only sends left belong to transactions.
func (snd *Sender) Close() {
	if snd.err != nil || snd.closing {
		if snd.err != nil {
			snd.session.client.finish(&snd.Closing, nil)
		}
		return
	}
	snd.closing = true
	snd.session.pump()
	if snd.first == nil && snd.link == nil {
		snd.fail(ErrClosed)
	}
}

// Sender returns the sender of x.
func (x *Send) Sender() *Sender { return x.sender }

// Session returns the sender's session.
func (snd *Sender) Session() *Session { return snd.session }
