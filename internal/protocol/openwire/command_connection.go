package openwire

// BrokerInfo introduces the broker. A client waits for it before it considers itself connected.
type BrokerInfo struct {
	Header
	BrokerID      string
	URL           string
	Name          string
	FaultTolerant bool
	// Network is set by a broker that connects to form a network of brokers.
	Network bool
}

// Type returns TypeBrokerInfo.
func (*BrokerInfo) Type() Type { return TypeBrokerInfo }

func (p *BrokerInfo) fields(c *coder) {
	c.brokerID(&p.BrokerID)
	c.string(&p.URL)
	list(c, new([]struct{}), func(*struct{}, *coder) { c.Fail(noNetworks) }) // the peers
	c.string(&p.Name)
	c.unused(2) // whether it is a backup or a primary
	c.bool(&p.FaultTolerant)
	c.unused(1) // whether a network connection is duplex
	c.bool(&p.Network)
	c.unused(8)      // the connection's number
	c.unusedBytes(2) // where to upload blobs
	c.unusedBytes(2) // the network's properties
}

// ConnectionInfo logs a connection in.
type ConnectionInfo struct {
	Header
	ID       ConnectionID
	ClientID string
	Password string
	User     string
	// Manageable means that the client obeys ConnectionControl and ConsumerControl.
	Manageable   bool
	ClientMaster bool
	// FaultTolerant means that the client's URL starts with "failover:".
	FaultTolerant bool
	// FailoverReconnect means that this is the replay of an earlier login.
	FailoverReconnect bool
	ClientIP          string
}

// Type returns TypeConnectionInfo.
func (*ConnectionInfo) Type() Type { return TypeConnectionInfo }

func (p *ConnectionInfo) fields(c *coder) {
	p.ID.code(c)
	c.string(&p.ClientID)
	c.string(&p.Password)
	c.string(&p.User)
	c.brokerPath()
	c.unused(1) // whether it comes from a backup broker
	c.bool(&p.Manageable)
	c.bool(&p.ClientMaster)
	c.bool(&p.FaultTolerant)
	c.bool(&p.FailoverReconnect)
	c.string(&p.ClientIP)
}

// ConnectionControl tells a client where to reconnect. A client sends one after connecting with "failover:".
type ConnectionControl struct {
	Header
	Close         bool
	Exit          bool
	FaultTolerant bool
	Resume        bool
	Suspend       bool
	// ConnectedBrokers is a list of URLs, separated by commas.
	ConnectedBrokers string
	ReconnectTo      string
	Rebalance        bool
}

// Type returns TypeConnectionControl.
func (*ConnectionControl) Type() Type { return TypeConnectionControl }

func (p *ConnectionControl) fields(c *coder) {
	c.bool(&p.Close)
	c.bool(&p.Exit)
	c.bool(&p.FaultTolerant)
	c.bool(&p.Resume)
	c.bool(&p.Suspend)
	c.string(&p.ConnectedBrokers)
	c.string(&p.ReconnectTo)
	c.bool(&p.Rebalance)
	c.unusedBytes(4) // a token that no client reads
}

// ConnectionError reports a failure that answers no command to the client's exception listener.
type ConnectionError struct {
	Header
	Exception  *Exception
	Connection ConnectionID
}

// Type returns TypeConnectionError.
func (*ConnectionError) Type() Type { return TypeConnectionError }

func (p *ConnectionError) fields(c *coder) {
	c.exception(&p.Exception)
	p.Connection.code(c)
}

// KeepAliveInfo is a heartbeat. If it requires a response, that is another KeepAliveInfo.
type KeepAliveInfo struct {
	Header
}

// Type returns TypeKeepAliveInfo.
func (*KeepAliveInfo) Type() Type { return TypeKeepAliveInfo }

func (*KeepAliveInfo) fields(*coder) {}

// ShutdownInfo is the last command of a connection.
type ShutdownInfo struct {
	Header
}

// Type returns TypeShutdownInfo.
func (*ShutdownInfo) Type() Type { return TypeShutdownInfo }

func (*ShutdownInfo) fields(*coder) {}

// RemoveInfo closes a connection, session, consumer or producer.
type RemoveInfo struct {
	Header
	// Object is never nil after decoding.
	Object ObjectID
	// LastDelivered is the MessageID.BrokerSequence of the last message that the application got, or one of
	// LastDeliveredUnset and LastDeliveredUnknown.
	LastDelivered int64
}

// Type returns TypeRemoveInfo.
func (*RemoveInfo) Type() Type { return TypeRemoveInfo }

func (p *RemoveInfo) fields(c *coder) {
	c.objectID(&p.Object)
	c.long(&p.LastDelivered)
}

// The special values of RemoveInfo.LastDelivered.
const (
	LastDeliveredUnset   = -1
	LastDeliveredUnknown = -2
)
