package openwire

// SessionInfo opens a session. The broker does not learn its acknowledgement mode.
type SessionInfo struct {
	Header
	ID SessionID
}

// Type returns TypeSessionInfo.
func (*SessionInfo) Type() Type { return TypeSessionInfo }

func (p *SessionInfo) fields(c *coder) {
	p.ID.code(c)
}

// ProducerInfo opens a producer.
type ProducerInfo struct {
	Header
	ID ProducerID
	// Destination is zero if each message names its own.
	Destination   Destination
	DispatchAsync bool
	// WindowSize is how many bytes the producer sends before it waits for a ProducerAck, or 0 for no limit.
	WindowSize int32
}

// Type returns TypeProducerInfo.
func (*ProducerInfo) Type() Type { return TypeProducerInfo }

func (p *ProducerInfo) fields(c *coder) {
	p.ID.code(c)
	p.Destination.code(c)
	c.brokerPath()
	c.bool(&p.DispatchAsync)
	c.int(&p.WindowSize)
}

// ConsumerInfo opens a consumer or a browser.
type ConsumerInfo struct {
	Header
	ID          ConsumerID
	Browser     bool
	Destination Destination
	// Prefetch counts messages. With 0, the client asks for each one with MessagePull.
	Prefetch      int32
	MaxPending    int32
	DispatchAsync bool
	Selector      string
	ClientID      string
	// Subscription is the name of a durable subscription.
	Subscription string
	NoLocal      bool
	Exclusive    bool
	Retroactive  bool
	Priority     int8
	// Network is set if the consumer belongs to another broker.
	Network              bool
	OptimizedAcknowledge bool
	NoRangeAcks          bool
}

// Type returns TypeConsumerInfo.
func (*ConsumerInfo) Type() Type { return TypeConsumerInfo }

func (p *ConsumerInfo) fields(c *coder) {
	p.ID.code(c)
	c.bool(&p.Browser)
	p.Destination.code(c)
	c.int(&p.Prefetch)
	c.int(&p.MaxPending)
	c.bool(&p.DispatchAsync)
	c.string(&p.Selector)
	if c.version >= Version10 {
		c.string(&p.ClientID)
	}
	c.string(&p.Subscription)
	c.bool(&p.NoLocal)
	c.bool(&p.Exclusive)
	c.bool(&p.Retroactive)
	octet(c, &p.Priority)
	c.brokerPath()
	if c.present(false) { // the filter of a network bridge
		c.Fail(noNetworks)
	}
	c.bool(&p.Network)
	c.bool(&p.OptimizedAcknowledge)
	c.bool(&p.NoRangeAcks)
	list(c, new([]ConsumerID), (*ConsumerID).code) // its path through a network
}

// ConsumerControl changes a consumer's prefetch. A broker can also close a consumer with it.
type ConsumerControl struct {
	Header
	Destination Destination
	Close       bool
	Consumer    ConsumerID
	Prefetch    int32
	Flush       bool
	Start       bool
	Stop        bool
}

// Type returns TypeConsumerControl.
func (*ConsumerControl) Type() Type { return TypeConsumerControl }

func (p *ConsumerControl) fields(c *coder) {
	p.Destination.code(c)
	c.bool(&p.Close)
	p.Consumer.code(c)
	c.int(&p.Prefetch)
	c.bool(&p.Flush)
	c.bool(&p.Start)
	c.bool(&p.Stop)
}

// DestinationInfo creates or removes a destination. In an advisory message, it announces that.
type DestinationInfo struct {
	Header
	Connection  ConnectionID
	Destination Destination
	Remove      bool
}

// Type returns TypeDestinationInfo.
func (*DestinationInfo) Type() Type { return TypeDestinationInfo }

func (p *DestinationInfo) fields(c *coder) {
	p.Connection.code(c)
	p.Destination.code(c)
	c.bool(&p.Remove)
	c.unused(8) // a timeout
	c.brokerPath()
}

// RemoveSubscriptionInfo deletes a durable subscription.
type RemoveSubscriptionInfo struct {
	Header
	Connection   ConnectionID
	Subscription string
	ClientID     string
}

// Type returns TypeRemoveSubscriptionInfo.
func (*RemoveSubscriptionInfo) Type() Type { return TypeRemoveSubscriptionInfo }

func (p *RemoveSubscriptionInfo) fields(c *coder) {
	p.Connection.code(c)
	c.string(&p.Subscription)
	c.string(&p.ClientID)
}

// TransactionOp is a step of a transaction.
type TransactionOp uint8

// The steps. A local transaction has only TxBegin, TxCommitOnePhase and TxRollback.
const (
	TxBegin TransactionOp = iota
	TxPrepare
	TxCommitOnePhase
	TxCommitTwoPhase
	TxRollback
	TxRecover
	TxForget
	TxEnd
)

// TransactionInfo is a step of a local or XA transaction. The answer to TxPrepare is an IntegerResponse, and
// that to TxRecover a DataArrayResponse.
type TransactionInfo struct {
	Header
	Connection  ConnectionID
	Transaction TransactionID
	// Op can have any value after decoding.
	Op TransactionOp
}

// Type returns TypeTransactionInfo.
func (*TransactionInfo) Type() Type { return TypeTransactionInfo }

func (p *TransactionInfo) fields(c *coder) {
	p.Connection.code(c)
	p.Transaction.code(c)
	octet(c, &p.Op)
}
