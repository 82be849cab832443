package openmq

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/wire"
)

// Envelope is the part of a message packet that belongs to one send or one delivery. Zero numbers are absent.
type Envelope struct {
	ID SystemID
	// Flags are added to those that follow from the message, which are FlagQueue and FlagPersistent.
	Flags Flags
	// Request is the request number of a send, or the consumer's id in a delivery.
	Request               int64
	Transaction, Producer int64
	DeliveryCount         int32
}

// destinationClasses has the only classes that a client is ever told to instantiate. Read only.
var destinationClasses = [...][]byte{
	jms.UnknownKind:    []byte("com.sun.messaging.BasicQueue"),
	jms.Queue:          []byte("com.sun.messaging.BasicQueue"),
	jms.Topic:          []byte("com.sun.messaging.BasicTopic"),
	jms.TemporaryQueue: []byte("com.sun.messaging.jmq.jmsclient.TemporaryQueueImpl"),
	jms.TemporaryTopic: []byte("com.sun.messaging.jmq.jmsclient.TemporaryTopicImpl"),
}

// AppendMessage appends the packet of a message. It fails, and returns dst, only if a header is longer than 32,767
// bytes, or a property's name longer than 65,535. A destination of unknown kind is a queue.
//
// JMS properties cannot be chars or byte arrays, so these become strings, the arrays in hexadecimal. A property is
// left out if it is null, for which the client would drop the message.
func AppendMessage(dst []byte, m *jms.Message, e *Envelope) ([]byte, error) {
	if !m.Properties.NamesFitUTF() {
		return dst, fmt.Errorf("%w: the name of a property exceeds 65,535 bytes", ErrTooLarge)
	}
	p := Packet{
		Type: packetType(m), Flags: e.Flags, Priority: m.Priority, Expiration: m.Expiration, ID: e.ID,
		Request: e.Request, Items: messageItems(m, e),
	}
	for _, header := range p.Items.strings() {
		if len(*header) > maxItem {
			return dst, fmt.Errorf("%w: a header has %d bytes", ErrTooLarge, len(*header))
		}
	}
	if m.Durable {
		p.Flags |= FlagPersistent
	}
	if !m.To.Kind.IsTopic() {
		p.Flags |= FlagQueue
	}
	const usualHead = 512
	start := len(dst)
	dst = appendMessageProperties(p.appendHeader(slices.Grow(dst, usualHead+len(m.Body))), m)
	body := len(dst)
	switch {
	case m.Type == jms.BodyText:
		dst = jms.AppendUTF8(dst, m.Body)
	case m.Type == jms.BodyMap:
		dst = appendJavaMap(dst, classHashMap, m.Items)
	case m.Type == jms.BodyStream: // even an empty one, or reading it fails with a NullPointerException
		dst = appendJavaValues(dst, m.Items...)
	default:
		dst = append(dst, m.Body...)
	}
	return finishPacket(dst, start, body), nil
}

func packetType(m *jms.Message) Type {
	if m.Type == jms.BodyNone && len(m.Body) > 0 {
		return BytesMessage // the application could not read the bytes of a plain message
	}
	return TextMessage + Type(slices.Index(bodyTypes[TextMessage:], m.Type))
}

func messageItems(m *jms.Message, e *Envelope) Items {
	it := Items{
		CorrelationID: standardUTF8(m.CorrelationID), JMSType: standardUTF8(m.JMSType), Transaction: e.Transaction,
		Producer: e.Producer, DeliveryTime: m.DeliveryTime, DeliveryCount: e.DeliveryCount,
	}
	if m.To.Name != nil {
		it.Destination, it.DestinationClass = standardUTF8(m.To.Name), destinationClasses[m.To.Kind]
	}
	if len(m.ReplyTo.Name) > 0 {
		it.ReplyTo, it.ReplyToClass = standardUTF8(m.ReplyTo.Name), destinationClasses[m.ReplyTo.Kind]
	}
	if m.MessageID != nil && !e.ID.spells(m.MessageID) {
		id := wire.Reader{Rest: m.MessageID}
		id.Skip("ID:") // the client puts it back
		it.MessageID = standardUTF8(id.Rest)
	}
	return it
}

func appendMessageProperties(dst []byte, m *jms.Message) []byte {
	start, count := len(dst), 0
	dst = appendPropertiesHeader(dst, 0)
	add := func(name []byte, v jms.Value) {
		dst, _ = jms.AppendUTF(dst, name) // AppendMessage has checked its length
		dst = appendPropertyValue(dst, v)
		count++
	}
	for i := range m.Properties {
		if f := &m.Properties[i]; f.Value.Kind != jms.KindNull {
			add(f.Name, f.Value)
		}
	}
	if m.GroupID != nil {
		add([]byte(propertyGroupID), jms.String(m.GroupID))
	}
	if m.GroupSequence.Set {
		add([]byte(propertyGroupSequence), jms.Int(m.GroupSequence.V))
	}
	if m.UserID != nil {
		add([]byte(propertyUserID), jms.String(m.UserID))
	}
	if count == 0 {
		return dst[:start]
	}
	binary.BigEndian.PutUint32(dst[start+4:], uint32(count))
	return dst
}

func appendPropertyValue(dst []byte, v jms.Value) []byte {
	switch v.Kind {
	case jms.KindChar:
		v = jms.String(jms.AppendFromUTF16BE(nil, v.AppendPrimitive(nil)))
	case jms.KindBytes:
		v = jms.String(hex.AppendEncode(nil, v.Data))
	default:
	}
	if code := propertyTypes[v.Kind]; code != 0 {
		return v.AppendPrimitive(append(dst, 0, code))
	}
	if short, ok := jms.AppendUTF(append(dst, 0, propertyString), v.Data); ok {
		return short
	}
	// A longer string needs a Java stream.
	dst = append(dst, 0, propertyObject, 0, 0, 0, 0)
	at := len(dst)
	dst = appendJavaValues(dst, jms.Field{Value: v})
	binary.BigEndian.PutUint32(dst[at-4:], uint32(len(dst)-at))
	return dst
}
