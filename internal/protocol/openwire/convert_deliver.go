package openwire

import (
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/message/jms"
)

// propertyReplyTo holds a reply address that clients cannot take as a destination.
const propertyReplyTo = "_ONCEMQ_REPLY_TO"

// propertyFailure says why a consumer has made a message a dead letter.
const propertyFailure = "dlqDeliveryFailureCause"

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
	in                  jms.Message
	content, properties []byte
}

// FromStored overwrites m with the OpenWire form of a stored message. m aliases d.Stored, and is valid until the next
// call of FromStored. A body that JMS has no type for becomes a bytes message with the encoded sections.
//
// Of m.ID, it sets only Text. m.Destination is d.From, or the message's topic if that is a wildcard. m.ReplyTo has the
// broker's name.
//
// It returns false, and leaves m unchanged, if a header, a property's name or a map's key exceeds 65,535 bytes.
func (c *Converter) FromStored(m *Message, d *Delivery) bool {
	buffers := &c.delivering
	if len(d.Stored) > maxRetained {
		buffers = new(deliveryBuffers)
	}
	in := &buffers.in
	if err := in.ReadNested(d.Stored, d.Overlay, d.Expires); err != nil {
		in.Reset()
		in.Type, in.Body = jms.BodyBytes, d.Stored
	}
	// Clients look for this property only in the header.
	if group, _ := in.Properties.Get("JMSXGroupID"); in.GroupID == nil && group.Kind == jms.KindString {
		in.GroupID = group.Data
	}
	if !fits(in) {
		return false
	}
	*m = Message{
		ID: MessageID{Text: string(in.MessageID)}, CorrelationID: in.CorrelationID, JMSType: in.JMSType,
		Persistent: in.Durable, Priority: int8(in.Priority), Timestamp: in.Timestamp, Expiration: in.Expiration,
		GroupID: in.GroupID, GroupSequence: in.GroupSequence.V, UserID: in.UserID,
	}
	deliverDestinations(m, in, d.From)
	if len(in.Failure) > 0 {
		in.Properties.Take(propertyFailure)
		in.Properties.Add(in.Keep(propertyFailure), jms.String(in.Failure))
	}
	buffers.content = c.deliverBody(m, in, buffers.content[:0])
	if len(in.Properties) > 0 {
		buffers.properties = appendMap(buffers.properties[:0], in.Properties, c.JavaClient)
		m.Properties = buffers.properties
	}
	return true
}

// fits reports whether the strings whose length has two bytes on the wire are short enough.
func fits(in *jms.Message) bool {
	for _, header := range [...][]byte{in.MessageID, in.CorrelationID, in.JMSType, in.GroupID, in.UserID} {
		if !jms.FitsUTF(header) {
			return false
		}
	}
	return in.Properties.NamesFitUTF() && in.Items.NamesFitUTF()
}

func deliverDestinations(m *Message, in *jms.Message, from Destination) {
	m.Destination = from
	if from.Kind == jms.Topic && strings.ContainsAny(from.Name, "*>#") {
		if to := destinationOf(in.To); to.Name != "" {
			m.Destination.Name = to.Name
		}
	}
	m.ReplyTo = destinationOf(in.ReplyTo)
	if m.ReplyTo.Name == "" && len(in.ReplyTo.Name) > 0 {
		in.Properties.Take(propertyReplyTo)
		in.Properties.Add(in.Keep(propertyReplyTo), jms.String(in.ReplyTo.Name))
	}
	if origin, ok := in.Annotations.Get(forward.OriginalAddress); ok {
		m.OriginalDestination = destinationOf(jms.Destination{Name: origin.Data})
		if to := destinationOf(in.To); to.Name == m.OriginalDestination.Name {
			m.OriginalDestination = to // only the sender has recorded the kind
		}
	}
}

// destinationOf returns a stored destination without its prefix and with a kind, which is a queue by default. The
// result is null if clients cannot read the name.
func destinationOf(stored jms.Destination) Destination {
	name, routing := command.CutPrefix(string(stored.Name))
	if own, ok := command.TemporaryName(name); !isReadable(name) || (ok && !isReadable(own)) {
		return Destination{}
	}
	d := Destination{Kind: jms.Queue, Name: name}
	switch temporary := command.IsTemporary(name); {
	case temporary && command.TemporaryRouting(name) == command.Multicast:
		d.Kind = jms.TemporaryTopic
	case temporary:
		d.Kind = jms.TemporaryQueue
	case routing == command.Multicast || (routing == command.AnyRouting && stored.Kind.IsTopic()):
		d.Kind = jms.Topic
	}
	return d
}

// isReadable reports whether the Java client takes a name as it is. It cuts a name at a question mark. It drops its
// connection if the rest is no valid query, or if the name or a part of a composite is blank. A sender on another
// protocol could stop all consumers of a queue with that.
func isReadable(name string) bool {
	const longest = 16 << 10 // in bytes; its encoding is never truncated
	if len(name) > longest || strings.Contains(name, "?") {
		return false
	}
	for part := range strings.SplitSeq(name, ",") {
		part = strings.TrimFunc(part, func(r rune) bool { return r <= ' ' })
		if part == "" || strings.HasSuffix(part, "://") {
			return false
		}
	}
	return true
}
