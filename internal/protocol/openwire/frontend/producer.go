package frontend

import (
	"errors"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

// closedTooEarly answers a send that the client repeats after it has closed the session, which deletes its numbers.
var closedTooEarly = refusal(command.CondIllegalState, "it is unknown whether the message was stored, because its "+
	"session was closed before a failover: wait for the callbacks of a session before you close it")

// producerTable takes a connection's messages. The producers of a session share its sender.
type producerTable struct {
	c     *conn
	count int
	// queued counts the messages that wait in senders, and queuedBytes their size.
	queued      pending
	queuedBytes int
	// waiting are the senders that have such messages, also those of closed sessions.
	waiting []*sender
	// credited are the senders that can continue, outside the gateway's call.
	credited []*sender
	// opening is the sender whose first message waits for the log. Later commands must not overtake that.
	opening *sender
	next    admission

	// These are scratch space for one message.
	parts  []openwire.Destination
	copies []gateway.Message
}

// send is one message of the client, which has a copy for each part of its destination.
type send struct {
	*request
	tx       *transaction
	producer openwire.ProducerID
	// window is what the message takes of its producer's window, or 0.
	window int32
	// left counts the unfinished copies, and accepted the successful ones. refusal is that of the first failure.
	left, accepted int
	refusal        *gateway.Refusal
}

func (t *producerTable) holdsInput() bool { return t.opening != nil || t.next.starved != nil }

func (t *producerTable) resume() {
	for len(t.credited) > 0 && !t.c.gw.Done() {
		s := t.credited[0]
		t.credited = t.credited[1:]
		s.resume()
	}
}

func (t *producerTable) onAdd(r *request, p *openwire.ProducerInfo) {
	s, no := t.c.sessions.find(p.ID.Session)
	if no == nil {
		no = t.check(p.Destination)
	}
	if no != nil {
		r.finish(no)
		return
	}
	t.remove(p.ID) // a replay can add it twice
	s.producers[p.ID.Value] = p.WindowSize > 0
	t.count++
	if p.Destination.Kind.IsTemporary() {
		t.c.temporaries.refresh(storedName(p.Destination), r.ok)
		return
	}
	missing := gateway.MissingService(p.Destination.Name)
	if missing == nil || gateway.IsManagement(p.Destination.Name) { // a management request gets a reply
		r.ok()
		return
	}
	// Requests are often not persistent, and then their sends cannot throw.
	t.c.gw.Catalog().QueryAddress(p.Destination.Name, func(info command.AddressInfo, _ *gateway.Refusal) {
		if info.Exists {
			r.ok()
			return
		}
		t.remove(p.ID)
		r.finish(missing)
	})
}

// check refuses a new producer.
func (t *producerTable) check(d openwire.Destination) *gateway.Refusal {
	if t.count >= maxLinks {
		return tooMany(maxLinks, "producers")
	}
	if no := t.c.checkNewLink(); no != nil || d.Kind == jms.UnknownKind {
		return no
	}
	parts, no := appendParts(nil, d)
	for _, part := range parts {
		if _, no := t.c.route(part); no != nil {
			return no
		}
	}
	return no
}

func (c *conn) checkNewLink() *gateway.Refusal {
	return c.gw.CheckLinks(c.producers.count + len(c.consumers.byID) + 1)
}

func (t *producerTable) remove(id openwire.ProducerID) {
	if s := t.c.sessions.byID[id.Session]; s != nil {
		if _, ok := s.producers[id.Value]; ok {
			delete(s.producers, id.Value)
			t.count--
		}
	}
}

// onMessage stores a message, or adds it to its transaction. A refused message dooms its transaction.
func (t *producerTable) onMessage(r *request, p *openwire.Message) {
	c := t.c
	x := &send{request: r, producer: p.Producer}
	s, no := c.sessions.find(p.Producer.Session)
	if no == nil && !p.ResponseRequired && s.producers[p.Producer.Value] {
		x.window = p.WindowSize()
	}
	closed := c.reconnected && (no != nil || c.horizon.hides(p))
	switch {
	case !p.Transaction.IsZero():
		x.tx = c.txs.find(p.Transaction, s)
		x.tx.fail(no)
		if x.tx.failure != nil {
			t.finish(x) // the commit reports why
			return
		}
	case closed && !p.ResponseRequired:
		c.gw.LogRefusal("an asynchronous send of a closed session was dropped; with trackMessages, it may be a repeat")
		t.finish(x)
		return
	case closed:
		r.finish(closedTooEarly)
		return
	case no != nil:
		r.finish(no)
		return
	}
	if no = t.convert(p); no != nil {
		clear(t.copies)
		t.copies = append(t.copies[:0], gateway.Message{})
	}
	x.left = len(t.copies)
	for i, m := range t.copies {
		s.sender.submit(messageCopy{Message: m, of: x, part: i, refusal: no})
	}
	clear(t.copies)
}

// convert fills t.copies. A payload is valid until the next call, unless it is owned.
func (t *producerTable) convert(p *openwire.Message) (no *gateway.Refusal) {
	c := t.c
	if c.in.oversize {
		return c.gw.TooLarge()
	}
	t.copies = t.copies[:0]
	if t.parts, no = appendParts(t.parts[:0], p.Destination); no != nil {
		return no
	}
	for _, part := range t.parts {
		m := gateway.Message{NoAnswer: !p.ResponseRequired}
		if m.To, no = c.route(part); no != nil {
			return no
		}
		m.To.DropIfGone = m.NoAnswer || !p.Transaction.IsZero() // a requester that has left must not stop its responder
		if m.Payload, no = c.toStored(p, part); no != nil {
			return no
		}
		if len(t.parts) > 1 && len(m.Payload)*len(t.parts) > c.gw.MaxMessageSize() {
			return refusal(command.CondTooLarge, "the copies of a composite send may have %d bytes together",
				c.gw.MaxMessageSize())
		}
		m.Owned = len(m.Payload) > smallFrame || len(t.parts) > 1
		c.stored = m.Payload
		if m.Owned {
			c.stored = nil
		}
		t.copies = append(t.copies, m)
	}
	return nil
}

func (c *conn) toStored(p *openwire.Message, to openwire.Destination) ([]byte, *gateway.Refusal) {
	payload, err := c.converter.ToStored(c.stored[:0], p, storedName(to), storedName(p.ReplyTo), c.gw.MaxMessageSize())
	if err == nil {
		return payload, nil
	}
	switch e, _ := errors.AsType[*openwire.Exception](err); e.Class {
	case openwire.ClassResourceAllocation:
		return nil, c.gw.TooLarge()
	case openwire.ClassMessageFormat:
		return nil, refusal(condFormat, "%v", err)
	}
	return nil, refusal(command.CondInvalid, "%v", err)
}

// finish answers a send. If the client does not wait for one in a transaction, the commit reports its refusal.
func (t *producerTable) finish(x *send) {
	if x.window > 0 {
		t.c.write(&openwire.ProducerAck{Producer: x.producer, Size: x.window})
	}
	if x.tx != nil && !x.ResponseRequired {
		x.refusal = nil
	}
	if no := x.refusal; no != nil && x.tx == nil && x.accepted > 0 {
		x.refusal = refusal(no.Condition, "%s; %d other parts of the composite destination have got the message",
			no.Description, x.accepted)
	}
	x.finish(x.refusal)
}
