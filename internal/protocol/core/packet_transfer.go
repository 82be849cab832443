package core

// The packets of producers and consumers.

func addTransferPackets(add registrar) {
	add(newPacket[CreateProducer], TypeCreateProducer)
	add(newPacket[RemoveProducer], TypeRemoveProducer)
	add(newPacket[CreditRequest], TypeCreditRequest)
	add(newPacket[CreditGrant], TypeCreditGrant, TypeCreditDenied)
	add(newPacket[Send], TypeSend)
	add(newPacket[SendLarge], TypeSendLarge)
	add(newPacket[SendChunk], TypeSendChunk)
	add(newPacket[CreateConsumer], TypeCreateConsumer)
	add(newPacket[CloseConsumer], TypeCloseConsumer)
	add(newPacket[DisconnectConsumer], TypeDisconnectConsumer)
	add(newPacket[ConsumerCredit], TypeConsumerCredit)
	add(newPacket[ForceDelivery], TypeForceDelivery)
	add(newPacket[Receive], TypeReceive)
	add(newPacket[ReceiveLarge], TypeReceiveLarge)
	add(newPacket[ReceiveChunk], TypeReceiveChunk)
	add(newPacket[Ack], TypeAck, TypeIndividualAck)
	add(newPacket[Expired], TypeExpired)
}

// CreateProducer announces a producer, from version 134. It has no reply.
type CreateProducer struct {
	Producer int32
	// Address is empty for an anonymous producer.
	Address string
}

func (*CreateProducer) wireType(Version) Type { return TypeCreateProducer }

func (p *CreateProducer) fields(c *coder) {
	c.int(&p.Producer)
	c.nullableName(&p.Address)
}

// RemoveProducer ends a producer. It has no reply.
type RemoveProducer struct{ Producer int32 }

func (*RemoveProducer) wireType(Version) Type { return TypeRemoveProducer }
func (p *RemoveProducer) fields(c *coder)     { c.int(&p.Producer) }

// CreditRequest asks for permission to send Credits bytes to an address.
type CreditRequest struct {
	Credits int32
	Address string
}

func (*CreditRequest) wireType(Version) Type { return TypeCreditRequest }

func (p *CreditRequest) fields(c *coder) {
	c.int(&p.Credits)
	c.name(&p.Address)
}

// CreditGrant answers CreditRequest.
type CreditGrant struct {
	// Denied makes the client's send fail because the address is full.
	Denied  bool
	Credits int32
	Address string
}

func (p *CreditGrant) wireType(Version) Type {
	if p.Denied {
		return TypeCreditDenied
	}
	return TypeCreditGrant
}

func (p *CreditGrant) fields(c *coder) {
	c.variant(&p.Denied, TypeCreditDenied)
	c.int(&p.Credits)
	c.name(&p.Address)
}

// SendOptions ends a Send and a SendChunk.
type SendOptions struct {
	WantsReply bool
	// Correlation is for the reply. It is negative for a blocking send, and NoCorrelation below version 130.
	Correlation int64
	// Producer is 0 below version 134.
	Producer int32
}

func (o *SendOptions) code(c *coder) {
	c.bool(&o.WantsReply)
	c.correlation(&o.Correlation, VersionCorrelation)
	if c.version >= VersionProducers && c.more() {
		c.int(&o.Producer)
	}
}

// Send carries a whole message to the server.
type Send struct {
	Message Message
	SendOptions
}

func (*Send) wireType(Version) Type { return TypeSend }

func (p *Send) fields(c *coder) {
	p.Message.code(c)
	p.code(c)
}

// SendLarge begins a message whose body follows in SendChunk packets. It has no reply.
type SendLarge struct{ Header Header }

func (*SendLarge) wireType(Version) Type { return TypeSendLarge }
func (p *SendLarge) fields(c *coder)     { p.Header.code(c) }

// SendChunk is a part of a large message's body.
type SendChunk struct {
	Chunk []byte
	More  bool
	// Size is in the last chunk only: the body's length in bytes, before any compression.
	Size int64
	SendOptions
}

func (*SendChunk) wireType(Version) Type { return TypeSendChunk }

func (p *SendChunk) fields(c *coder) {
	c.bytes(&p.Chunk)
	c.bool(&p.More)
	if !p.More {
		c.long(&p.Size)
	}
	p.code(c)
}

// CreateConsumer opens a consumer or a browser. The reply is QueueInfo.
type CreateConsumer struct {
	Consumer           int64
	Queue, Filter      string
	Browse, WantsReply bool
	// Priority is 0 below version 130.
	Priority int32
}

func (*CreateConsumer) wireType(Version) Type { return TypeCreateConsumer }

func (p *CreateConsumer) fields(c *coder) {
	c.long(&p.Consumer)
	c.name(&p.Queue)
	c.nullableName(&p.Filter)
	c.bool(&p.Browse)
	c.bool(&p.WantsReply)
	if c.version >= VersionCorrelation && c.more() {
		c.int(&p.Priority)
	}
}

// CloseConsumer ends a consumer. No delivery may follow its OK.
type CloseConsumer struct{ Consumer int64 }

func (*CloseConsumer) wireType(Version) Type { return TypeCloseConsumer }
func (p *CloseConsumer) fields(c *coder)     { c.long(&p.Consumer) }

// DisconnectConsumer tells the client that the server has ended a consumer.
type DisconnectConsumer struct{ Consumer int64 }

func (*DisconnectConsumer) wireType(Version) Type { return TypeDisconnectConsumer }
func (p *DisconnectConsumer) fields(c *coder)     { c.long(&p.Consumer) }

// ConsumerCredit lets the server send more. It has no reply.
type ConsumerCredit struct {
	Consumer int64
	// Credits is added to the balance, in bytes of whole frames. -1 removes the limit, and 0 sets the balance to 0.
	Credits int32
}

func (*ConsumerCredit) wireType(Version) Type { return TypeConsumerCredit }

func (p *ConsumerCredit) fields(c *coder) {
	c.long(&p.Consumer)
	c.int(&p.Credits)
}

// ForceDelivery asks for the available messages, followed by a Marker with the same sequence number.
type ForceDelivery struct{ Consumer, Sequence int64 }

func (*ForceDelivery) wireType(Version) Type { return TypeForceDelivery }

func (p *ForceDelivery) fields(c *coder) {
	c.long(&p.Consumer)
	c.long(&p.Sequence)
}

// Receive carries a whole message to a consumer.
type Receive struct {
	Message  Message
	Consumer int64
	// DeliveryCount is 1 for a first delivery, and 0 for a browser.
	DeliveryCount int32
}

func (*Receive) wireType(Version) Type { return TypeReceive }

func (p *Receive) fields(c *coder) {
	p.Message.code(c)
	c.long(&p.Consumer)
	c.int(&p.DeliveryCount)
}

// ReceiveLarge begins a delivery whose body of Size bytes follows in ReceiveChunk packets.
type ReceiveLarge struct {
	Consumer      int64
	DeliveryCount int32
	Size          int64
	Header        Header
}

func (*ReceiveLarge) wireType(Version) Type { return TypeReceiveLarge }

func (p *ReceiveLarge) fields(c *coder) {
	c.long(&p.Consumer)
	c.int(&p.DeliveryCount)
	c.long(&p.Size)
	p.Header.code(c)
}

// ReceiveChunk is a part of a large delivery's body.
type ReceiveChunk struct {
	Chunk    []byte
	More     bool
	Consumer int64
}

func (*ReceiveChunk) wireType(Version) Type { return TypeReceiveChunk }

func (p *ReceiveChunk) fields(c *coder) {
	c.bytes(&p.Chunk)
	c.bool(&p.More)
	c.long(&p.Consumer)
}

// Ack acknowledges all that a consumer was sent up to and including a message.
type Ack struct {
	// Individual restricts it to that one message.
	Individual        bool
	Consumer, Message int64
	WantsReply        bool
}

func (p *Ack) wireType(Version) Type {
	if p.Individual {
		return TypeIndividualAck
	}
	return TypeAck
}

func (p *Ack) fields(c *coder) {
	c.variant(&p.Individual, TypeIndividualAck)
	c.long(&p.Consumer)
	c.long(&p.Message)
	c.bool(&p.WantsReply)
}

// Expired reports that a delivery had expired by the client's clock. It has no reply.
type Expired struct{ Consumer, Message int64 }

func (*Expired) wireType(Version) Type { return TypeExpired }

func (p *Expired) fields(c *coder) {
	c.long(&p.Consumer)
	c.long(&p.Message)
}
