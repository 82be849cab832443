package openwire

import (
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/jms"
)

// maxRetained is the size in bytes of the largest message for which a Converter uses its own buffers. A larger one gets
// new buffers, so that an idle connection does not keep them.
const maxRetained = 64 << 10

const maxPriority = 9

// Converter translates messages to and from the stored form. It reuses its buffers, and is not safe for concurrent use.
type Converter struct {
	// JavaClient is set if deliveries go to ActiveMQ's Java client. That client writes the strings of properties and
	// maps in modified UTF-8, but reads them as standard UTF-8. It would garble NUL and all characters above U+FFFF.
	JavaClient bool

	storing    jms.Message
	delivering deliveryBuffers
}

// ToStored appends the stored form of m to dst. to and replyTo replace m's destinations, and have the broker's names. A
// compressed body is inflated, to at most limit bytes. The body of an object message is never parsed.
//
// The error is an *Exception, and dst is then unchanged. Its class is ClassResourceAllocation only if the limit is
// exceeded.
func (c *Converter) ToStored(dst []byte, m *Message, to, replyTo Destination, limit int) ([]byte, error) {
	out := &c.storing
	out.Reset()
	defer out.Reset() // it aliases the frame
	storeHeaders(out, m)
	out.To = storedDestination(out, to)
	out.ReplyTo = storedDestination(out, replyTo)
	if err := storeProperties(out, m.Properties); err != nil {
		return dst, err
	}
	if err := storeSchedule(out); err != nil {
		return dst, err
	}
	if err := storeBody(out, m, limit); err != nil {
		return dst, err
	}
	return out.Append(dst), nil
}

func storeHeaders(out *jms.Message, m *Message) {
	out.Durable = m.Persistent
	out.Priority = uint8(min(max(m.Priority, 0), maxPriority))
	out.Timestamp = m.Timestamp
	out.Expiration = max(m.Expiration, 0) // a huge TTL overflows in the client, for which it then means never
	if m.ID != (MessageID{}) {
		out.MessageID = out.Commit(m.ID.Append(out.Scratch()))
	}
	out.CorrelationID = m.CorrelationID
	out.JMSType = m.JMSType
	out.UserID = m.UserID
	out.GroupID = m.GroupID
	if m.GroupSequence != 0 {
		out.GroupSequence = message.Some(m.GroupSequence)
	}
}

func storedDestination(out *jms.Message, d Destination) jms.Destination {
	if d.Name == "" {
		return jms.Destination{}
	}
	return jms.Destination{Name: out.Keep(d.Name), Kind: d.Kind}
}

func storeProperties(out *jms.Message, encoded []byte) error {
	c := newReader(encoded)
	out.Properties = c.readMap(out.Properties, valueLimits{fields: jms.MaxFields})
	c.end()
	if c.Failed() {
		return Refuse(ClassMessageFormat, "the message's properties cannot be stored: %s", c.Failure)
	}
	return nil
}
