package openwire

import (
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/message/jms"
)

// ObjectID is a ConnectionID, SessionID, ConsumerID or ProducerID. Clients choose these IDs, and keep them through a
// failover. Like all IDs of this package, they are comparable.
type ObjectID interface{ isObjectID() }

func (ConnectionID) isObjectID() {}
func (SessionID) isObjectID()    {}
func (ConsumerID) isObjectID()   {}
func (ProducerID) isObjectID()   {}

func (c *coder) objectID(v *ObjectID) {
	if c.reading {
		*v = emptyObjectID(c.Rest)
	}
	var coded ObjectID
	switch id := (*v).(type) {
	case ConnectionID:
		id.code(c)
		coded = id
	case SessionID:
		id.code(c)
		coded = id
	case ConsumerID:
		id.code(c)
		coded = id
	case ProducerID:
		id.code(c)
		coded = id
	default:
		c.present(false)
	}
	if !c.reading {
		return
	}
	if coded == *v {
		c.Fail("it names no connection, session, consumer or producer")
	}
	*v = coded
}

// emptyObjectID returns the zero value of the ID at the start of b, or nil if there is none.
func emptyObjectID(b []byte) ObjectID {
	if len(b) < 2 {
		return nil
	}
	switch Type(b[1]) {
	case typeConnectionID:
		return ConnectionID("")
	case typeSessionID:
		return SessionID{}
	case typeConsumerID:
		return ConsumerID{}
	case typeProducerID:
		return ProducerID{}
	default:
		return nil
	}
}

// ConnectionID identifies a JMS connection. It is no secret: every message ID contains that of its sender.
type ConnectionID string

func (id *ConnectionID) code(c *coder) {
	if c.object(typeConnectionID, *id != "") {
		c.name((*string)(id))
	}
}

// SessionID identifies a session. Every connection has the session -1 without opening it.
type SessionID struct {
	Connection ConnectionID
	Value      int64
}

func (id *SessionID) code(c *coder) {
	if c.object(typeSessionID, *id != SessionID{}) {
		c.name((*string)(&id.Connection))
		c.long(&id.Value)
	}
}

// ConsumerID identifies a consumer.
type ConsumerID struct {
	Connection     ConnectionID
	Session, Value int64
}

func (id *ConsumerID) code(c *coder) {
	if c.object(typeConsumerID, *id != ConsumerID{}) {
		c.name((*string)(&id.Connection))
		c.long(&id.Session)
		c.long(&id.Value)
	}
}

// ProducerID identifies a producer.
type ProducerID struct {
	Connection     ConnectionID
	Session, Value int64
}

func (id *ProducerID) code(c *coder) {
	if c.object(typeProducerID, *id != ProducerID{}) {
		c.name((*string)(&id.Connection))
		c.long(&id.Value)
		c.long(&id.Session)
	}
}

// MessageID identifies a message. Clients compare only Producer and Sequence, also to detect duplicate deliveries.
// They return the whole ID in an acknowledgement.
type MessageID struct {
	// Text replaces the JMSMessageID that Java applications see. Version 9 lacks it.
	Text     string
	Producer ProducerID
	Sequence int64
	// BrokerSequence is for the broker to choose.
	BrokerSequence int64
}

func (id *MessageID) code(c *coder) {
	if !c.object(typeMessageID, *id != MessageID{}) {
		return
	}
	if c.version >= Version10 {
		c.string(&id.Text)
	}
	id.Producer.code(c)
	c.long(&id.Sequence)
	c.long(&id.BrokerSequence)
}

// Append appends the JMSMessageID that an application sees.
func (id MessageID) Append(dst []byte) []byte {
	if id.Text != "" {
		return append(append(dst, "ID:"...), strings.TrimPrefix(id.Text, "ID:")...)
	}
	dst = append(dst, id.Producer.Connection...)
	for _, n := range [...]int64{id.Producer.Session, id.Producer.Value, id.Sequence} {
		dst = strconv.AppendInt(append(dst, ':'), n, 10)
	}
	return dst
}

// ParseMessageID returns the ID without Text for which an application sees text. It reports false if there is none.
func ParseMessageID(text string) (id MessageID, ok bool) {
	rest := text
	for _, n := range [...]*int64{&id.Sequence, &id.Producer.Value, &id.Producer.Session} {
		colon := strings.LastIndexByte(rest, ':')
		value, err := strconv.ParseInt(rest[colon+1:], 10, 64)
		if colon <= 0 || err != nil {
			return MessageID{}, false
		}
		*n, rest = value, rest[:colon]
	}
	id.Producer.Connection = ConnectionID(rest)
	var buf [128]byte
	if string(id.Append(buf[:0])) != text {
		return MessageID{}, false
	}
	return id, true
}

// TransactionID identifies a local transaction or an XA branch. The zero value means no transaction.
type TransactionID struct {
	// Connection and Value identify a local transaction. Value counts those of all the connection's sessions.
	Connection ConnectionID
	Value      int64
	// XA is set for a branch, which Format, Global and Branch identify. The two strings hold bytes. XA limits each to
	// 64, which the decoder leaves to its caller to check.
	XA             bool
	Format         int32
	Global, Branch string
}

// IsZero reports whether id stands for no transaction.
func (id TransactionID) IsZero() bool { return id == TransactionID{} }

func (id *TransactionID) code(c *coder) {
	t := typeNull
	if id.XA {
		t = typeXATransactionID
	} else if !id.IsZero() {
		t = typeLocalTransactionID
	}
	switch c.objectBetween(t, typeLocalTransactionID, typeXATransactionID) {
	case typeLocalTransactionID:
		c.long(&id.Value)
		id.Connection.code(c)
		if id.IsZero() { // otherwise a transacted send would take effect at once
			c.Fail("a transaction has an empty ID")
		}
	case typeXATransactionID:
		if c.reading {
			id.XA = true
		}
		c.int(&id.Format)
		c.binaryString(&id.Global)
		c.binaryString(&id.Branch)
	default:
	}
}

// Destination is a queue or topic as the client names it. It is null if Kind is jms.UnknownKind. The Name of a
// composite destination is a list that is separated by commas.
type Destination struct {
	Kind jms.DestinationKind
	Name string
}

func (d *Destination) code(c *coder) {
	t := typeNull
	if d.Kind != jms.UnknownKind {
		t = typeQueue + Type(d.Kind-jms.Queue)
	}
	if t = c.objectBetween(t, typeQueue, typeTemporaryTopic); t == typeNull {
		return
	}
	if c.reading {
		d.Kind = jms.Queue + jms.DestinationKind(t-typeQueue)
	}
	c.name(&d.Name)
}

func (c *coder) brokerID(v *string) {
	if c.object(typeBrokerID, *v != "") {
		c.string(v)
	}
}

// brokerPath is an unused list of the brokers that a command has passed.
func (c *coder) brokerPath() {
	if c.present(false) {
		listItems(c, new([]string), func(id *string, c *coder) { c.brokerID(id) })
	}
}
