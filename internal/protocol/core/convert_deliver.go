package core

import (
	"bytes"
	"strings"

	"github.com/oncemq/oncemq/internal/message/jms"
)

// Delivery is a stored message on its way to a consumer.
type Delivery struct {
	// Stored is the message's AMQP sections. Overlay is an encoded map of annotations that the broker has added.
	Stored, Overlay []byte
	// Expires is when the broker will expire the message, in milliseconds since 1970, or 0 for never.
	Expires int64
	// From is the queue or topic that the consumer reads.
	From Destination
}

// deliveryBuffers holds the memory that the result of FromStored aliases.
type deliveryBuffers struct {
	in               jms.Message
	body, properties []byte
}

// FromStored overwrites m with the core form of a stored message. m aliases d.Stored, and is valid until the next call
// of FromStored. Its ID is 0. A body that JMS has no type for becomes a bytes message with the encoded sections.
func (c *Converter) FromStored(m *Message, d *Delivery) {
	buffers := &c.delivering
	if len(d.Stored) > maxRetained {
		buffers = new(deliveryBuffers)
	}
	in := &buffers.in
	if err := in.Read(d.Stored, d.Overlay, d.Expires); err != nil {
		in.Reset()
		in.Type, in.Body = jms.BodyBytes, d.Stored
	}
	to := addressOf(in, d.From.forClient())
	*m = Message{Header: Header{
		Address: to.Address(c.Version), Durable: in.Durable, Priority: int8(in.Priority),
		Expires: in.Expiration, Timestamp: in.Timestamp,
	}}
	buffers.body = deliverBody(m, in, buffers.body[:0])

	w := propertyWriter{version: c.Version, out: Properties{entries: buffers.properties[:0]}, in: in}
	if len(in.MessageID) > 0 {
		var exact bool
		m.UserID, exact = userID(in.MessageID)
		m.HasUserID = true
		if !exact {
			w.text(propertyNativeID, in.MessageID)
		}
	}
	if !c.Version.HornetQ() && to.Routing != RoutingUnsaid {
		w.header(propertyRouting, jms.Byte(int8(to.Routing)))
	}
	if _, marked := in.Annotations.Get(annotationLarge); marked || len(m.Body) >= minLargeSize {
		w.header(propertyLargeSize, jms.Long(int64(len(m.Body))))
	}
	w.headers()
	w.replyTo()
	w.applicationProperties()
	m.Properties, buffers.properties = w.out, w.out.entries
}

// addressOf returns the destination that a consumer sees in a message. A wildcard subscriber sees the topic to which
// the message was sent. As in Artemis, a dead letter shows the queue in which it is now.
func addressOf(in *jms.Message, from Destination) Destination {
	if from.Routing != Multicast || !isWildcard(from.Name) {
		return from
	}
	if to := cutPrefix(in.To); len(to.Name) > 0 {
		from.Name = string(to.Name)
	}
	return from
}

func isWildcard(name string) bool { return strings.ContainsAny(name, "*#") }

// propertyWriter builds the properties of one delivery.
type propertyWriter struct {
	version Version
	in      *jms.Message
	out     Properties
}

// header adds a property that represents a header. It replaces an application property of the same name.
func (w *propertyWriter) header(name string, v jms.Value) {
	w.in.Properties.Take(name)
	w.out.addNamed(w.version, []byte(name), v)
}

func (w *propertyWriter) text(name string, text []byte) {
	if len(text) > 0 {
		w.header(name, jms.String(text))
	}
}

func (w *propertyWriter) headers() {
	in := w.in
	if in.CorrelationBytes != nil {
		w.header(propertyCorrelationID, jms.Bytes(in.CorrelationBytes))
	} else {
		w.text(propertyCorrelationID, in.CorrelationID)
	}
	w.text(propertyType, in.JMSType)
	w.text(propertyGroupID, in.GroupID)
	user, sequence := propertyUser, propertyGroupSequence
	if w.version.HornetQ() {
		user, sequence = propertyJMSUser, propertyJMSGroupSequence
	}
	w.text(user, in.UserID)
	if in.GroupSequence.Set {
		w.header(sequence, jms.Int(in.GroupSequence.V))
		if w.version == VersionHornetQ23 { // it may be Artemis's client, which does not translate this name
			w.out.add([]byte(propertyGroupSequence), jms.Int(in.GroupSequence.V))
		}
	}
	if in.DeliveryTime != 0 {
		w.header(propertyDeliveryTime, jms.Long(in.DeliveryTime))
	}
	for _, death := range deathProperties {
		if v, ok := in.Annotations.Get(death.annotation); ok {
			w.header(death.property, v)
		}
	}
}

// replyTo writes the reply address with the prefix from which JMS clients learn its kind. The default is a queue.
func (w *propertyWriter) replyTo() {
	to := cutPrefix(w.in.ReplyTo)
	if len(to.Name) == 0 {
		return
	}
	d := destinationOf(string(to.Name), to.Kind, false).forClient()
	if d.Routing == RoutingUnsaid {
		if asSent, _ := w.in.Properties.Get(propertyReplyTo); bytes.Equal(asSent.Data, to.Name) {
			return
		}
		d.Routing = Anycast
	}
	family := &replyPrefixes
	if w.version.HornetQ() {
		family = &hornetQPrefixes
	}
	w.text(propertyReplyTo, []byte(family[d.kind()]+d.Name))
}

// applicationProperties leaves out the properties that would make a client misread the delivery, which a sender on
// another protocol can set.
func (w *propertyWriter) applicationProperties() {
	for _, f := range w.in.Properties {
		var buf [64]byte
		switch string(renamed(buf[:0], f.Name, hornetQMark, artemisMark)) {
		case propertyMarker, propertyLargeSize, propertyCompressed, propertyRouting:
		default:
			w.out.addNamed(w.version, f.Name, f.Value)
		}
	}
}
