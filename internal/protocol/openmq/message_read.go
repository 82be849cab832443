package openmq

import (
	"bytes"
	"fmt"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/wire"
)

// The names that clients give to temporary destinations start with one of these.
const (
	TemporaryQueuePrefix = "temporary_destination://queue/"
	TemporaryTopicPrefix = "temporary_destination://topic/"
)

// The properties that are headers of the stored message, or of a delivery.
const (
	propertyGroupID       = "JMSXGroupID"
	propertyGroupSequence = "JMSXGroupSeq"
	propertyUserID        = "JMSXUserID"
	propertyDeliveryCount = "JMSXDeliveryCount"
)

const maxPriority = 9

// bodyTypes has the type of message that each type of packet carries. Read only.
var bodyTypes = [PlainMessage + 1]jms.BodyType{
	TextMessage: jms.BodyText, BytesMessage: jms.BodyBytes, MapMessage: jms.BodyMap, StreamMessage: jms.BodyStream,
	ObjectMessage: jms.BodyObject, PlainMessage: jms.BodyNone,
}

// ReadMessage replaces m with the message in p, and aliases the bytes that p was parsed from. It returns ErrTooLarge if
// the body exceeds limit bytes once it is inflated or its references are expanded. The body of an object message is
// never parsed. An empty text is null, because the protocol does not tell them apart.
func (p *Packet) ReadMessage(m *jms.Message, limit int) error {
	m.Reset()
	if !p.Type.IsMessage() {
		return malformed("%v is not a message", p.Type)
	}
	m.Type = bodyTypes[p.Type]
	m.Durable = p.Flags&FlagPersistent != 0
	m.Priority = min(p.Priority, maxPriority)
	m.Timestamp = p.ID.Time()
	m.Expiration = p.Expiration
	m.DeliveryTime = p.Items.DeliveryTime
	if err := p.readItems(m); err != nil {
		return err
	}
	java := javaReader{m: m, budget: limit}
	if err := p.readProperties(m, &java); err != nil {
		return err
	}
	return p.readBody(m, &java, limit)
}

func (p *Packet) readItems(m *jms.Message) error {
	valid := true
	text := func(item []byte) []byte {
		if item == nil {
			return nil
		}
		decoded, ok := m.FromModifiedUTF8(item)
		valid = valid && ok
		return decoded
	}
	it := &p.Items
	m.CorrelationID, m.JMSType = text(it.CorrelationID), text(it.JMSType)
	m.To = destination(text(it.Destination), it.DestinationClass, p.Flags&FlagQueue == 0)
	m.ReplyTo = destination(text(it.ReplyTo), it.ReplyToClass, bytes.Contains(it.ReplyToClass, []byte("Topic")))
	if id := text(it.MessageID); id != nil {
		m.MessageID = m.Commit(append(append(m.Scratch(), "ID:"...), id...))
	} else {
		m.MessageID = m.Commit(p.ID.AppendMessageID(m.Scratch()))
	}
	if !valid {
		return malformed("a header of the message is not in UTF-8")
	}
	return nil
}

func destination(name, class []byte, isTopic bool) jms.Destination {
	isTemporary := bytes.Contains(class, []byte("Temporary"))
	switch {
	case name == nil:
		return jms.Destination{}
	case hasPrefix(name, TemporaryQueuePrefix), isTemporary && !isTopic:
		return jms.Destination{Name: name, Kind: jms.TemporaryQueue}
	case hasPrefix(name, TemporaryTopicPrefix), isTemporary:
		return jms.Destination{Name: name, Kind: jms.TemporaryTopic}
	case isTopic:
		return jms.Destination{Name: name, Kind: jms.Topic}
	}
	return jms.Destination{Name: name, Kind: jms.Queue}
}

func (p *Packet) readProperties(m *jms.Message, java *javaReader) (err error) {
	for in := (wire.Reader{Rest: p.Properties.entries}); len(in.Rest) > 0; {
		encoded, v, _ := nextProperty(&in)
		name, ok := m.FromModifiedUTF8(encoded)
		if ok && v.Kind == jms.KindString {
			v.Data, ok = m.FromModifiedUTF8(v.Data)
		} else if v.Kind == jms.KindBytes {
			if v, err = java.readValue(v.Data); err != nil {
				return fmt.Errorf("a property of the message: %w", err)
			}
		}
		switch isString := v.Kind == jms.KindString; {
		case !ok:
			return malformed("a property of the message is not in modified UTF-8")
		case string(name) == propertyDeliveryCount: // left from the delivery of a message that is sent on
		case string(name) == propertyGroupID && isString:
			m.GroupID = v.Data
		case string(name) == propertyUserID && isString:
			m.UserID = v.Data
		case string(name) == propertyGroupSequence && v.Kind == jms.KindInt:
			m.GroupSequence = message.Some(int32(v.Bits))
		default:
			m.Properties.Add(name, v)
		}
	}
	return nil
}

// InflatedSize returns the bytes of a compressed message's body, up to limit. It returns 0 for any other packet.
func (p *Packet) InflatedSize(limit int) int {
	if !p.Type.IsMessage() || p.Flags&FlagCompressed == 0 {
		return 0
	}
	return jms.InflatedSize(bytes.NewReader(p.Body), limit)
}

func (p *Packet) readBody(m *jms.Message, java *javaReader, limit int) error {
	body := p.Body
	if len(body) > limit {
		return fmt.Errorf("%w: its body has %d bytes; the limit is %d", ErrTooLarge, len(body), limit)
	}
	if p.Flags&FlagCompressed != 0 && len(body) > 0 {
		inflated, err := jms.Inflate(m.Scratch(), body, limit)
		if err != nil {
			return err
		}
		body = m.Commit(inflated)
	}
	switch {
	case len(body) == 0:
	case m.Type == jms.BodyMap:
		return java.readMap(body, &m.Items)
	case m.Type == jms.BodyStream:
		return java.readValues(body, &m.Items)
	default:
		m.Body = body
	}
	return nil
}
