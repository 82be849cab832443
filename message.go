package oncemq

import (
	"bytes"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/message"
)

// Message is an AMQP message. Its body is the first of Value, Sequence and Data that is not nil; if all are nil, it has
// no body.
//
// Value, Sequence, Properties and Annotations can hold these types: nil, bool, signed and unsigned integers, float32,
// float64, string, []byte, time.Time (with millisecond precision), Symbol, UUID, []any, map[string]any and map[any]any.
// They arrive as they were sent, except where AMQP has no such type: int arrives as int64, uint as uint64, and a
// map[any]any whose keys are all strings or symbols as map[string]any.
//
// Other AMQP types arrive as the nearest of these, such as a char as a string. A received body keeps its original types
// if it is sent on unchanged, in its message or a copy of that.
type Message struct {
	// ID and CorrelationID are each a string, uint64, UUID, []byte or nil. ID is not used for duplicate detection.
	ID, CorrelationID any
	// DuplicateID enables duplicate detection. If any session has already stored a message with this ID at the same
	// address, the broker skips the message and the send succeeds. If its body differs, it becomes a dead letter. By
	// default an address remembers an ID for 24 h, as far as memory allows.
	// It is sent as the application property _AMQ_DUPL_ID.
	//
	// A received message, or a copy made by assignment, is not skipped if it is sent back to an address that it has
	// been in. Different copies for one address must share a transaction, in which all but the first get a new ID.
	// Otherwise the second send fails with ErrRejected. An ID that was copied in another way, as through JSON, counts as
	// the program's own, and none of this applies; see docs/reference/identity.md.
	DuplicateID string

	// Data, Value and Sequence are the body.
	Data     []byte
	Value    any
	Sequence []any

	// These are the standard properties (AMQP 1.0, section 3.2.4). Zero values are omitted.
	UserID                       []byte
	To, Subject, ReplyTo         string
	ContentType, ContentEncoding string
	ExpiresAt, CreatedAt         time.Time
	GroupID, ReplyToGroupID      string
	GroupSequence                uint32

	// Transient clears the header's durable flag. OncemQ stores every message on disk regardless.
	Transient bool
	// Priority is 0 to 9; a queue delivers higher priorities first. Zero means the default priority, 4, unless
	// HasPriority is set.
	Priority    uint8
	HasPriority bool
	// TTL is how long the message may stay in its queue, up to 49 days. Zero means no limit. If it is set, the broker
	// ignores ExpiresAt.
	TTL time.Duration
	// DeliveryTime is the earliest time at which the message is delivered; zero means immediately. It is sent as the
	// annotation x-opt-delivery-time, as in JMS.
	DeliveryTime time.Time
	// DeliveryDelay delays delivery relative to the message's arrival, by the broker's clock. A negative one, as from
	// time.Until, is no delay. It cannot be combined with DeliveryTime. It is zero in received messages, so that
	// forwarding one does not delay it again.
	DeliveryDelay time.Duration

	// Properties are the application properties, Annotations the message annotations.
	Properties  map[string]any
	Annotations map[string]any

	encoded     []byte // set by ParseMessage
	foreignBody []byte // the received body's sections, if they have a type that the fields above lack
}

// Symbol is an AMQP symbol: an ASCII string used as a name.
type Symbol string

// UUID is a 16-byte UUID as defined in RFC 4122.
type UUID [16]byte

// NewMessage returns a message with a binary body.
func NewMessage(data []byte) *Message { return &Message{Data: data} }

// ParseMessage returns a message from its encoded sections (AMQP 1.0, section 3.2). Sending it sends exactly those
// bytes, including content that Message has no field for; changes to its fields are ignored. The message retains
// encoded, so the caller must not modify it.
func ParseMessage(encoded []byte) (*Message, error) {
	if _, err := message.ParseSections(encoded, message.Limits{}); err != nil {
		return nil, fmt.Errorf("message sections: %w", err)
	}
	m := new(Message)
	if _, err := m.decode(encoded); err != nil {
		m = new(Message) // the message has content that no field can hold, such as several bodies
	}
	m.encoded = encoded
	return m, nil
}

// MarshalBinary returns the message's encoded sections, which ParseMessage can read. The caller owns the result. It
// fails on the same invalid fields as Send.
func (m *Message) MarshalBinary() ([]byte, error) {
	b, err := m.encode()
	return bytes.Clone(b), err
}

// NewText returns a message with a string body, which JMS clients receive as a TextMessage.
func NewText(text string) *Message { return &Message{Value: text} }
