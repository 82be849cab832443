package frontend

import (
	"bytes"
	"errors"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
)

// converter translates messages between packets and the stored form. It reuses its memory, except after a large one.
type converter struct {
	message jms.Message
	stored  []byte
}

// fromPacket reads a message packet, and returns the destination that it names.
func (v *converter) fromPacket(p *openmq.Packet, gw *gateway.Conn) (to jms.Destination, no *gateway.Refusal) {
	switch err := p.ReadMessage(&v.message, gw.MaxMessageSize()); {
	case errors.Is(err, openmq.ErrTooLarge):
		no = gw.TooLarge()
	case err != nil:
		no = refusal(command.CondInvalid, "the message cannot be read: "+err.Error())
	default:
		return v.message.To, nil
	}
	v.message = jms.Message{}
	return to, no
}

// store returns the stored form of the message that fromPacket has read. It is valid until the next call, unless owned.
func (v *converter) store(to destination) (payload []byte, owned bool) {
	m := &v.message
	m.To = jms.Destination{Name: m.Keep(to.address), Kind: to.kind()}
	if reply := &m.ReplyTo; reply.Kind.IsTemporary() || bytes.HasPrefix(reply.Name, []byte(aliasMark)) {
		named := destinationNamed(string(reply.Name), reply.Kind.IsTopic(), reply.Kind.IsTemporary())
		reply.Name = m.Keep(named.address)
	}
	payload = m.Append(v.stored[:0])
	v.stored = payload
	if len(payload) > smallPacket {
		*v = converter{}
		return payload, true
	}
	return payload, false
}

// load reads a stored message for a consumer or browser of a destination. The result is valid until appendTo.
func (v *converter) load(stored []byte, e *gateway.Envelope, from destination) (*jms.Message, error) {
	m := &v.message
	if err := m.Read(stored, e.Overlay, e.Expires); err != nil {
		return nil, err
	}
	if len(m.To.Name) == 0 {
		m.To.Name = m.Keep(from.address)
	}
	v.nameForClient(&m.To, from.kind())
	if len(m.ReplyTo.Name) > 0 {
		v.nameForClient(&m.ReplyTo, jms.Queue)
	}
	return m, nil
}

// nameForClient gives a stored destination the client's name for it, and a kind if its sender has stated none.
func (v *converter) nameForClient(d *jms.Destination, fallback jms.DestinationKind) {
	if bytes.IndexByte(d.Name, ':') >= 0 { // every prefix has one
		var named destination
		named.address, named.routing = command.CutPrefix(string(d.Name))
		if bytes.HasPrefix(d.Name, []byte(command.TemporaryTopicPrefix)) {
			named.routing = command.Multicast
		}
		if named.temporary() || named.routing != command.AnyRouting {
			d.Kind = named.kind()
		}
		d.Name = v.message.Keep(named.clientName())
		if named.temporary() {
			return
		}
	}
	if d.Kind == jms.UnknownKind {
		d.Kind = fallback
	}
	// The address is not temporary, whatever its sender has stated.
	if d.Kind.IsTopic() {
		d.Kind = jms.Topic
	} else {
		d.Kind = jms.Queue
	}
	if needsAlias(d.Name) {
		d.Name = v.message.Commit(appendAlias(v.message.Scratch(), d.Name))
	}
}

// appendTo appends the packet for the message that load has read.
func (v *converter) appendTo(dst []byte, e *openmq.Envelope) ([]byte, error) {
	b, err := openmq.AppendMessage(dst, &v.message, e)
	if err != nil || len(b)-len(dst) > smallPacket {
		v.message = jms.Message{}
	}
	return b, err
}

// envelopeFor describes the delivery of a message, under the system ID with which it was sent if there is one.
func envelopeFor(m *jms.Message, e *gateway.Envelope, consumer int64) openmq.Envelope {
	out := openmq.Envelope{Request: consumer, DeliveryCount: int32(min(e.Count, 1<<30)) + 1}
	if e.Count > 0 {
		out.Flags = openmq.FlagRedelivered
	}
	var sentAs bool
	if out.ID, sentAs = openmq.MessageSystemID(m); !sentAs {
		out.ID = uniqueID(m, e)
	}
	return out
}

// uniqueID returns a system ID that no other stored message has.
func uniqueID(m *jms.Message, e *gateway.Envelope) openmq.SystemID {
	return openmq.DeliverySystemID(m.Timestamp, uint64(e.Incarnation), e.Ref.Message)
}
