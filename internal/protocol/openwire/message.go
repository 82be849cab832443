package openwire

// BodyKind is the JMS type of a message.
type BodyKind uint8

// The kinds of body, in the order of their type bytes.
const (
	BodyNone BodyKind = iota
	BodyBytes
	BodyMap
	BodyObject
	BodyStream
	BodyText
	BodyBlob
)

// Message is a send, or the content of a MessageDispatch. A nil slice is null.
type Message struct {
	Header
	Kind        BodyKind
	Producer    ProducerID
	Destination Destination
	Transaction TransactionID
	// OriginalDestination is where a dead letter came from.
	OriginalDestination Destination
	ID                  MessageID
	GroupID             []byte
	GroupSequence       int32
	CorrelationID       []byte
	Persistent          bool
	// Expiration and the other times are in milliseconds since 1970, or 0 if absent.
	Expiration int64
	Priority   int8
	ReplyTo    Destination
	Timestamp  int64
	JMSType    []byte
	// Content is the encoded body.
	Content []byte
	// Properties is a map in the encoding of AppendMap.
	Properties []byte
	// Advisory is the event that an advisory message announces.
	Advisory          *DestinationInfo
	TargetConsumer    ConsumerID
	Compressed        bool
	RedeliveryCounter int32
	UserID            []byte
	BrokerInTime      int64
	BrokerOutTime     int64
	// FirstOfGroup is JMSXGroupFirstForConsumer.
	FirstOfGroup bool
}

// Type returns the type byte for the message's Kind.
func (p *Message) Type() Type { return TypeMessage + Type(p.Kind) }

// WindowSize returns the bytes that the Java client takes from its producer's window for the message.
func (p *Message) WindowSize() int32 {
	const overhead = 1024
	return int32(overhead + len(p.Content) + len(p.Properties))
}

func (p *Message) fields(c *coder) {
	p.Producer.code(c)
	p.Destination.code(c)
	p.Transaction.code(c)
	p.OriginalDestination.code(c)
	p.ID.code(c)
	new(TransactionID).code(c) // the original transaction
	c.text(&p.GroupID)
	c.int(&p.GroupSequence)
	c.text(&p.CorrelationID)
	c.bool(&p.Persistent)
	c.long(&p.Expiration)
	octet(c, &p.Priority)
	p.ReplyTo.code(c)
	c.long(&p.Timestamp)
	c.text(&p.JMSType)
	c.bytes(&p.Content)
	c.bytes(&p.Properties)
	c.advisory(&p.Advisory)
	p.TargetConsumer.code(c)
	c.bool(&p.Compressed)
	c.int(&p.RedeliveryCounter)
	c.brokerPath()
	c.unused(8) // the arrival time
	c.text(&p.UserID)
	c.unused(2)    // whether it crossed a network bridge, and whether it may be dropped
	c.brokerPath() // the cluster
	c.long(&p.BrokerInTime)
	c.long(&p.BrokerOutTime)
	if c.version >= Version10 {
		c.bool(&p.FirstOfGroup)
	}
	if p.Kind == BodyBlob {
		c.unusedBytes(2) // its URL
		c.unusedBytes(2) // its media type
		c.unused(1)      // whether the broker deletes it
	}
}

func (c *coder) message(v **Message) {
	t := typeNull
	if *v != nil {
		t = (*v).Type()
	}
	if t = c.objectBetween(t, TypeMessage, TypeBlobMessage); t == typeNull {
		return
	}
	if c.reading {
		*v = &Message{Kind: BodyKind(t - TypeMessage)}
	}
	c.command(*v)
}

func (c *coder) advisory(v **DestinationInfo) {
	if !c.object(TypeDestinationInfo, *v != nil) {
		return
	}
	if c.reading {
		*v = new(DestinationInfo)
	}
	c.command(*v)
}
