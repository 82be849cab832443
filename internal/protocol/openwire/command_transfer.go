package openwire

// ProducerAck returns bytes to a producer's window.
type ProducerAck struct {
	Header
	Producer ProducerID
	// Size is the Message.WindowSize of the messages that it covers.
	Size int32
}

// Type returns TypeProducerAck.
func (*ProducerAck) Type() Type { return TypeProducerAck }

func (p *ProducerAck) fields(c *coder) {
	p.Producer.code(c)
	c.int(&p.Size)
}

// MessagePull asks for one message for a consumer without prefetch.
type MessagePull struct {
	Header
	Consumer    ConsumerID
	Destination Destination
	// Timeout is in milliseconds. 0 waits for ever, and -1 not at all.
	Timeout int64
}

// Type returns TypeMessagePull.
func (*MessagePull) Type() Type { return TypeMessagePull }

func (p *MessagePull) fields(c *coder) {
	p.Consumer.code(c)
	p.Destination.code(c)
	c.long(&p.Timeout)
	c.unusedBytes(2) // a correlation ID
	new(MessageID).code(c)
}

// MessageDispatch delivers a message.
type MessageDispatch struct {
	Header
	Consumer    ConsumerID
	Destination Destination
	// Message is nil at the end of a pull or a browse.
	Message *Message
	// RedeliveryCounter repeats that of the message, which is the one that applications see.
	RedeliveryCounter int32
}

// Type returns TypeMessageDispatch.
func (*MessageDispatch) Type() Type { return TypeMessageDispatch }

func (p *MessageDispatch) fields(c *coder) {
	p.Consumer.code(c)
	p.Destination.code(c)
	c.message(&p.Message)
	c.int(&p.RedeliveryCounter)
}

// AckKind is the meaning of a MessageAck.
type AckKind uint8

// The kinds of acknowledgement.
const (
	// AckDelivered only extends the prefetch window.
	AckDelivered AckKind = iota
	// AckPoison gives up on the messages.
	AckPoison
	// AckConsumed consumes a range of messages.
	AckConsumed
	// AckRedelivered reports that the client delivers the messages again from its own memory.
	AckRedelivered
	// AckIndividual consumes one message.
	AckIndividual
	// AckUnmatched skips a message of a durable subscription.
	AckUnmatched
	// AckExpired reports messages that expired in the client.
	AckExpired
)

// MessageAck acknowledges the deliveries from First to Last.
type MessageAck struct {
	Header
	Destination Destination
	Transaction TransactionID
	Consumer    ConsumerID
	// Kind can have any value after decoding.
	Kind AckKind
	// First can be zero.
	First       MessageID
	Last        MessageID
	Count       int32
	PoisonCause *Exception
}

// Type returns TypeMessageAck.
func (*MessageAck) Type() Type { return TypeMessageAck }

func (p *MessageAck) fields(c *coder) {
	p.Destination.code(c)
	p.Transaction.code(c)
	p.Consumer.code(c)
	octet(c, &p.Kind)
	p.First.code(c)
	p.Last.code(c)
	c.int(&p.Count)
	c.exception(&p.PoisonCause)
}
