package core

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/message/jms"
)

// BodyKind says how JMS clients read a message's body. Programs on the core API may put any bytes in any kind.
type BodyKind int8

// The kinds of body.
const (
	BodyPlain  BodyKind = 0
	BodyObject BodyKind = 2
	BodyText   BodyKind = 3
	BodyBytes  BodyKind = 4
	BodyMap    BodyKind = 5
	BodyStream BodyKind = 6
)

// Header is a message without its body.
type Header struct {
	// ID is 0 in a send. In a delivery it is what the client's Ack names.
	ID int64
	// Address is empty in a send to the session's default address.
	Address string
	// UserID is the UUID in the JMS message ID, if HasUserID is set.
	UserID    [16]byte
	HasUserID bool
	Kind      BodyKind
	Durable   bool
	// Expires and Timestamp are in milliseconds since 1970, or 0 for none.
	Expires, Timestamp int64
	Priority           int8
	Properties         Properties
}

func (h *Header) code(c *coder) {
	c.long(&h.ID)
	c.nullableName(&h.Address)
	if c.present(h.HasUserID) {
		if c.reading {
			h.HasUserID = true
			copy(h.UserID[:], c.Take(len(h.UserID)))
		} else {
			c.out = append(c.out, h.UserID[:]...)
		}
	}
	c.byte((*int8)(&h.Kind))
	c.bool(&h.Durable)
	c.long(&h.Expires)
	c.long(&h.Timestamp)
	c.byte(&h.Priority)
	h.Properties.code(c)
}

// Routing returns the routing type that an Artemis client has put into the properties, or RoutingUnsaid.
func (h *Header) Routing() Routing {
	v, _ := h.Properties.find(propertyRouting)
	if r := Routing(v.Bits); v.Kind == jms.KindByte && (r == Anycast || r == Multicast) {
		return r
	}
	return RoutingUnsaid
}

// Message is a message in the form in which core clients see it.
type Message struct {
	Header
	Body []byte
}

// code handles both layouts. Each begins with the offset of the body's end. HornetQ counts that offset's own four
// bytes, and also has the offset of the header's end, which a reader does not need.
func (m *Message) code(c *coder) {
	base := FrameHeaderSize
	if c.version.HornetQ() {
		base += 4
	}
	bodyEnd := int32(base + len(m.Body))
	c.int(&bodyEnd)
	if c.reading {
		m.Body = c.Take(int(bodyEnd) - base)
	} else {
		c.out = append(c.out, m.Body...)
	}
	if !c.version.HornetQ() {
		m.Header.code(c)
		return
	}
	var headerEnd int32
	at := len(c.out)
	c.int(&headerEnd)
	m.Header.code(c)
	if !c.reading {
		binary.BigEndian.PutUint32(c.out[at:], uint32(len(c.out)-c.frameStart))
	}
}

// Marker returns the message that answers a ForceDelivery. Clients do not acknowledge it.
func Marker(address string, sequence int64) Message {
	return Message{Header: Header{Address: address, Properties: Properties{}.Add(propertyMarker, sequence)}}
}

// MarkerSequence returns the sequence number of a Marker, and false for any other message.
func (m *Message) MarkerSequence() (int64, bool) {
	v, ok := m.Properties.find(propertyMarker)
	return v.Bits, ok
}

// TextBody returns the body of a text message.
func TextBody(s string) []byte { return appendName([]byte{1}, []byte(s)) }

// Text returns the content of a text message, and false if it is null or the message is of another kind.
func (m *Message) Text() (string, bool) {
	c := newReader(m.Body)
	if m.Kind != BodyText || !c.present(false) {
		return "", false
	}
	text := string(jms.AppendFromUTF16LE(nil, c.encodedName()))
	return text, !c.Failed()
}
