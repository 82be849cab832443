package frontend

import (
	"bytes"
	"slices"

	"github.com/oncemq/oncemq/internal/amqp"
	"github.com/oncemq/oncemq/internal/command"
	"github.com/oncemq/oncemq/internal/engine"
	"github.com/oncemq/oncemq/internal/mutant"
)

// accepted is the one outcome of most answers.
var accepted = &amqp.Accepted{}

// onTransfer takes a message that a client sent.
func (c *Conn) onTransfer(p *producer, d *engine.Delivery) {
	if p.over {
		c.onStray(d.State)
		return
	}
	p.size += (len(d.Payload) - p.size) / 8
	p.lastSize = len(d.Payload)
	p.unused -= min(p.unused, 1)
	c.credit(p)
	c.census.Received++
	// Senders are told by the unsettled map what became of theirs, and have nothing to resume (amqp-extensions.md).
	if d.Resume {
		c.onStray(d.State)
		c.detach(p.link, *notImplemented("resuming a delivery"))
		return
	}
	sections, err := parse(d)
	if err == nil {
		err = c.tooLarge(p, len(d.Payload))
	}
	if err == nil {
		err = normalize(d, &sections)
	}
	if state, ok := d.State.(*amqp.TransactionalState); ok {
		c.sendInTx(p, d, state, &sections, err)
		return
	}
	to, props := destination{name: p.address}, amqp.Properties{}
	if err == nil && (to.name == "" || takesQuestions(to.name)) {
		if props, err = properties(&sections); err == nil && to.name == "" {
			to, err = c.relay(props.To, &sections)
		}
	}
	if err == nil && to.name == addressTx {
		err = refuse(amqp.ErrCondNotAllowed, "a message that names a transaction must be sent within that transaction")
	}
	switch {
	case err == nil && takesQuestions(to.name) && !p.numbered:
		c.onQuestion(p, d, to.name, &sections, &props)
	case p.numbered:
		c.sendNumbered(p, d, to, err)
	case err == nil && c.log.Room() == command.RoomFull && !p.resent:
		// The state would say so too; but the message would have to be written first. What may have been stored already is for the
		// state alone to answer: a refusal would say that it wasn't.
		c.refuseSend(p, d, refuse(amqp.ErrCondResourceLimitExceeded, noRoom))
	case err != nil:
		c.refuseSend(p, d, err)
	default:
		c.send(p, d, to, answer{kind: answerSend}, 0)
	}
}

// noRoom is why nothing is stored now.
const noRoom = "the cluster is out of disk space or memory: nothing is stored until messages are consumed, " +
	"purged or deleted, or capacity is added"

// sendNumbered sends under the client's number. What this home refuses takes its number in the log too, or a resend would
// count as a repeat of something stored [1.6]: it goes to no address, which the state refuses and remembers.
func (c *Conn) sendNumbered(p *producer, d *engine.Delivery, to destination, err *amqp.Error) {
	n, ok := sendNumber(d.Tag())
	if !ok {
		c.detach(p.link, *refuse(amqp.ErrCondInvalidField,
			"a delivery-tag on a numbered link must be an 8-byte number, 1 or higher"))
		return
	}
	if takesQuestions(to.name) && err == nil {
		err = refuse(amqp.ErrCondNotAllowed, "outcome requests must be sent on a link without "+
			string(amqp.CapOncemqNumbered))
	}
	if err == nil {
		c.send(p, d, to, answer{kind: answerSend}, n)
		return
	}
	a := answer{kind: answerSend, producer: p, err: err}
	if !d.Settled {
		a.delivery = d
	}
	p.unapplied++
	c.gather(&command.Send{Conn: c.id, Link: p.num, Number: n, Request: c.expect(a)})
}

// send puts a message into the record.
func (c *Conn) send(p *producer, d *engine.Delivery, to destination, a answer, number uint64) {
	s := &c.scratch.send
	*s = command.Send{Conn: c.id, Link: p.num, Number: number, Target: p.inc, Message: d.Payload}
	if p.address == "" {
		s.Address, s.Routing, s.Create = to.name, to.routing, to.create
	}
	a.producer, a.size = p, len(d.Payload)
	if !d.Settled {
		a.delivery = d
	} else if p.address == "" {
		a.tag = d.Tag()
	}
	c.sending += a.size
	p.sending += a.size
	p.unapplied++
	s.Request = c.expect(a)
	c.gather(s)
	if d.Settled {
		c.loosen()
	}
	s.Message, d.Payload = nil, nil
	if mutant.On(mutant.EarlySent) && !d.Settled {
		d.Dispose(accepted, !d.Second)
	}
}

// destination is where a message goes. Of a relayed one, which names it by itself: what it must be, and whether it is made where it isn't there, as an attach to it would.
type destination struct {
	name    string
	routing command.Routing
	create  bool
}

// relayTo is the destination of a relayed message.
func (c *Conn) relayTo(name string, routing command.Routing) destination {
	return destination{name, routing, !command.IsTemporary(name) && c.mayCreate(name)}
}

// parse checks the structure of a message, so that no poison reaches a consumer.
func parse(d *engine.Delivery) (amqp.Sections, *amqp.Error) {
	if d.Format != 0 {
		return amqp.Sections{}, notImplemented("a message-format other than 0")
	}
	if len(d.Payload) == 0 {
		return amqp.Sections{}, refuse(amqp.ErrCondDecodeError, "a message without any section")
	}
	sections, err := amqp.ParseSections(d.Payload, amqp.Limits{})
	if err != nil {
		return sections, refuse(amqp.ErrCondDecodeError, err.Error())
	}
	return sections, nil
}

func properties(s *amqp.Sections) (amqp.Properties, *amqp.Error) {
	props, err := amqp.DecodeProperties(s.Properties, amqp.Limits{})
	if err != nil {
		return props, refuse(amqp.ErrCondDecodeError, err.Error())
	}
	return props, nil
}

// relay is where a message on the anonymous relay goes that names so in properties.to. What it is, is said by a prefix, or by JMS in an annotation.
func (c *Conn) relay(to string, s *amqp.Sections) (destination, *amqp.Error) {
	name, routing := command.CutPrefix(to)
	switch {
	case name == "":
		return destination{}, refuse(amqp.ErrCondInvalidField,
			"a message on the anonymous relay must have its address in properties.to")
	case isReserved(name):
		return destination{name: name}, c.allowed(command.RightSend, name)
	}
	name, routing, refused := sendTo(name, routing)
	if refused == nil {
		refused = checkAddress(name)
	}
	if refused == nil {
		refused = c.allowed(command.RightSend, name)
	}
	if refused != nil {
		return destination{}, refused
	}
	if routing == command.AnyRouting {
		if routing, refused = jmsRouting(s); refused != nil {
			return destination{}, refused
		}
	}
	return c.relayTo(name, routing), nil
}

// jmsRouting is what JMS says of a message's destination (conformance.md row 55): a queue, a topic, or one of those
// that are temporary.
func jmsRouting(s *amqp.Sections) (command.Routing, *amqp.Error) {
	annotations, err := amqp.DecodeMessageAnnotations(s.MessageAnnotations, amqp.Limits{})
	if err != nil {
		return command.AnyRouting, refuse(amqp.ErrCondDecodeError, err.Error())
	}
	v, _ := annotations.Lookup("x-opt-jms-dest")
	switch kind, ok := integerOf(v); {
	case v == nil, ok && kind == -1: // JMS's value for a destination of unknown type
		return command.AnyRouting, nil
	case ok && (kind == 0 || kind == 2):
		return command.Anycast, nil
	case ok && (kind == 1 || kind == 3):
		return command.Multicast, nil
	}
	return command.AnyRouting, refuse(amqp.ErrCondInvalidField,
		"the annotation x-opt-jms-dest must be 0 (queue), 1 (topic), 2 (temporary queue) or 3 (temporary topic)")
}

// onSent answers a send once it is applied.
func (c *Conn) onSent(e *command.Effect) {
	a, ok := c.take(e.Request, answerSend, answerReply)
	if !ok {
		return
	}
	c.sending -= a.size
	if a.kind == answerReply {
		c.onReplied(a.question, e.Refusal)
		return
	}
	a.producer.sending -= a.size
	c.applied(a.producer, e)
	c.relieved = c.relieved || a.producer.starved
	switch {
	case e.Refusal == nil:
		if a.delivery != nil {
			a.delivery.Dispose(accepted, !a.delivery.Second)
		}
	case a.delivery == nil:
		// A settled send can't be told anything but on its link (3.2.1 of the relay rules: detach).
		if !a.producer.over {
			err := amqpError(e.Refusal)
			c.detach(a.producer.link, *a.producer.blame(&err, a.tag))
		}
	default:
		err := amqpError(e.Refusal)
		if a.err != nil {
			err = *a.err
		}
		c.refuseSend(a.producer, a.delivery, &err)
	}
}

// applied counts one of a sender's sends as applied, which makes room in its window if it is paced.
func (c *Conn) applied(p *producer, e *command.Effect) {
	p.unapplied--
	if held, ok := e.Detail.(*command.SenderOpened); ok {
		c.relayedTo(p, held.Incarnation, held.Window)
	} else if !p.paced() {
		return
	} else if p.address == "" {
		c.relayedTo(p, 0, command.HoldWindow{})
	}
	c.credit(p)
}

// refuseSend says no to one delivery. Where the client can't hear that, because the delivery is settled or its source knows no
// rejected, the link is detached with the error.
func (c *Conn) refuseSend(p *producer, d *engine.Delivery, err *amqp.Error) {
	c.census.Rejected++
	if p.over {
		return
	}
	err = p.blame(err, d.Tag())
	if d.Settled || !takesRejected(p.link.Remote().Source) {
		c.detach(p.link, *err)
		return
	}
	d.Dispose(&amqp.Rejected{Error: err}, !d.Second)
}

// blame adds to an error of the anonymous relay which delivery it is of, as the relay's specification wants (2.2.2 there).
func (p *producer) blame(err *amqp.Error, tag []byte) *amqp.Error {
	if p.address != "" {
		return err
	}
	e := *err
	e.Info = append(slices.Clone(err.Info), amqp.Pair{Key: amqp.InfoDeliveryTag, Value: bytes.Clone(tag)})
	return &e
}

// onSendsSettled: the client settled sends on a link that settles second. State may forget the kept refusals of numbered
// ones.
func (c *Conn) onSendsSettled(p *producer, deliveries []*engine.Delivery) {
	if !p.numbered || p.over {
		return
	}
	var numbers []uint64
	for _, d := range deliveries {
		if _, refused := d.LocalState.(*amqp.Rejected); !refused {
			continue
		}
		if _, transacted := d.State.(*amqp.TransactionalState); transacted {
			continue
		}
		if n, ok := sendNumber(d.Tag()); ok {
			numbers = append(numbers, n)
		}
	}
	if len(numbers) > 0 {
		c.gather(&command.SendForget{Conn: c.id, Link: p.num, Numbers: numbers})
	}
}
