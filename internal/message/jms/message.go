package jms

import (
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/message"
)

// BodyType is the JMS type of a message. Its values are those of the annotation x-opt-jms-msg-type.
type BodyType uint8

// The types of message.
const (
	BodyNone BodyType = iota
	BodyObject
	BodyMap
	BodyBytes
	BodyStream
	BodyText
)

// DestinationKind is the JMS type of a destination.
type DestinationKind uint8

// The kinds of destination. Messages from senders that are not JMS clients have UnknownKind.
const (
	UnknownKind DestinationKind = iota
	Queue
	Topic
	TemporaryQueue
	TemporaryTopic
)

// IsTopic reports whether k is a topic or a temporary topic.
func (k DestinationKind) IsTopic() bool { return k == Topic || k == TemporaryTopic }

// IsTemporary reports whether k is a temporary queue or a temporary topic.
func (k DestinationKind) IsTemporary() bool { return k == TemporaryQueue || k == TemporaryTopic }

// Destination is an address as the sender wrote it, with its kind. A nil Name means that there is none.
type Destination struct {
	Name []byte
	Kind DestinationKind
}

// propertyVia stands for message.ViaAnnotation, because these clients keep only properties when they send a message on.
const propertyVia = "_ONCEMQ_VIA"

// The message annotations that fields of Message are stored in.
const (
	annotationType    = "x-opt-jms-msg-type"
	annotationTo      = "x-opt-jms-dest"
	annotationReplyTo = "x-opt-jms-reply-to"
)

// The content types of bytes messages and object messages.
const (
	contentBytes  = "application/octet-stream"
	contentObject = "application/x-java-serialized-object"
)

// Message is the JMS view of a message. A nil slice is an absent header or a null body. The slices alias the bytes that
// the message was read from, or its own scratch memory. A Message that is reused converts without allocating.
type Message struct {
	Type     BodyType
	Durable  bool
	Priority uint8
	// Timestamp, Expiration and DeliveryTime are in milliseconds since 1970, or 0 if absent.
	Timestamp, Expiration, DeliveryTime int64
	// MessageID and CorrelationID are the strings that a JMS application sees. An AMQP id of another type has a prefix
	// such as "ID:AMQP_UUID:", and is stored with that type again.
	MessageID, CorrelationID []byte
	// CorrelationBytes is a binary correlation id. Read sets CorrelationID too, and Append then ignores that.
	CorrelationBytes []byte
	// JMSType, GroupID, UserID and GroupSequence are JMSType, JMSXGroupID, JMSXUserID and JMSXGroupSeq.
	JMSType, GroupID, UserID []byte
	GroupSequence            message.Opt[int32]
	To, ReplyTo              Destination
	// ContentType is the sender's media type in ASCII, which JMS cannot show. It is nil if Type implies it.
	ContentType []byte
	// Properties are the application's properties.
	Properties Fields
	// Annotations are the message annotations that have a JMS value and no field above. Their names must be ASCII.
	Annotations Fields
	// Failure is the consumer's description in the latest death of a dead letter, or nil. Only Read sets it.
	Failure []byte
	// Body is the content of a text, bytes or object message. A message of BodyNone can have bytes too.
	Body []byte
	// Items is the content of a map or stream message.
	Items Fields

	scratch []byte
}

// maxKeptScratch is the most scratch memory in bytes that a Message keeps for its next use.
const maxKeptScratch = 256 << 10

// Reset makes m an empty message of the default priority, and drops its references to other memory.
func (m *Message) Reset() {
	scratch := m.scratch[:0]
	if cap(scratch) > maxKeptScratch {
		scratch = nil
	}
	*m = Message{
		Priority: message.DefaultPriority, scratch: scratch,
		Properties: m.Properties.emptied(), Annotations: m.Annotations.emptied(), Items: m.Items.emptied(),
	}
}

// Scratch returns an empty buffer in the message's scratch memory. The caller appends to it and passes the result to
// Commit, without using the scratch memory otherwise in between.
func (m *Message) Scratch() []byte {
	if m.scratch == nil {
		m.scratch = make([]byte, 0, 256)
	}
	return m.scratch[len(m.scratch):]
}

// Commit reserves the bytes that were appended to Scratch, and returns them. They are valid until the next Reset or
// Read, and are never nil.
func (m *Message) Commit(b []byte) []byte {
	if used := len(m.scratch); len(b) <= cap(m.scratch)-used && cap(b) == cap(m.scratch)-used {
		m.scratch = m.scratch[:used+len(b)]
	} else if size := 2 * (cap(m.scratch) + len(b)); size <= maxKeptScratch {
		m.scratch = make([]byte, 0, size) // b has outgrown the scratch memory, as the next message probably would
	}
	return b[:len(b):len(b)]
}

// Keep copies s into the scratch memory.
func (m *Message) Keep(s string) []byte { return m.Commit(append(m.Scratch(), s...)) }

// FromModifiedUTF8 is AppendFromModifiedUTF8 into the scratch memory. It returns b itself if that is valid UTF-8.
func (m *Message) FromModifiedUTF8(b []byte) ([]byte, bool) {
	if b != nil && utf8.Valid(b) {
		return b, true
	}
	text, ok := AppendFromModifiedUTF8(m.Scratch(), b)
	return m.Commit(text), ok
}

// FromUTF16LE is AppendFromUTF16LE into the scratch memory.
func (m *Message) FromUTF16LE(b []byte) []byte { return m.Commit(AppendFromUTF16LE(m.Scratch(), b)) }
