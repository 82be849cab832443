package core

// The packets of channels 0 and 1.

func addConnectionPackets(add registrar) {
	add(newPacket[Ping], TypePing)
	add(newPacket[SubscribeTopology], TypeSubscribeTopology)
	add(newPacket[Topology], TypeTopology, TypeTopologyV4)
	add(newPacket[Disconnect], TypeDisconnect, TypeDisconnectV3)
	add(newPacket[CheckFailover], TypeCheckFailover)
	add(newPacket[CheckFailoverReply], TypeCheckFailoverReply)
	add(newPacket[CreateSession], TypeCreateSession, TypeCreateSessionV2)
	add(newPacket[SessionCreated], TypeSessionCreated)
	add(newPacket[Reattach], TypeReattach)
	add(newPacket[ReattachReply], TypeReattachReply)
}

// Ping keeps a connection alive. The server echoes it.
type Ping struct {
	// TTL is how many milliseconds of silence end the connection, or -1 for no limit.
	TTL int64
}

func (*Ping) wireType(Version) Type { return TypePing }
func (p *Ping) fields(c *coder)     { c.long(&p.TTL) }

// SubscribeTopology asks for a Topology packet for each node, now and after every change.
type SubscribeTopology struct {
	// Cluster is set by brokers that want to join a cluster.
	Cluster bool
	// Version is the newest version that the client speaks.
	Version Version
}

func (*SubscribeTopology) wireType(Version) Type { return TypeSubscribeTopology }

func (p *SubscribeTopology) fields(c *coder) {
	c.bool(&p.Cluster)
	c.int((*int32)(&p.Version))
}

// Topology announces one node, or its exit.
type Topology struct {
	Exit bool
	Node string
	// Event orders the announcements of a node: clients ignore one that is not above the previous one.
	Event int64
	// Live and Backup may be nil. They and Last are absent from an exit.
	Live, Backup *Connector
	// Last marks the end of a series.
	Last bool
	// Version is the server's version. Clients below version 131 do not get it.
	Version Version
}

func (*Topology) wireType(v Version) Type {
	return since(v, VersionClientID, TypeTopologyV4, TypeTopology)
}

func (p *Topology) fields(c *coder) {
	c.bool(&p.Exit)
	c.text(&p.Node)
	c.long(&p.Event)
	if !p.Exit {
		c.connector(&p.Live)
		c.connector(&p.Backup)
		c.bool(&p.Last)
	}
	var backupGroup, scaleDownGroup string
	if c.more() {
		c.nullableText(&backupGroup)
	}
	if c.typ == TypeTopologyV4 {
		c.nullableText(&scaleDownGroup)
		c.int((*int32)(&p.Version))
	}
}

// DisconnectReason says why the server sends a Disconnect.
type DisconnectReason int8

// The reasons that a server gives to clients.
const (
	DisconnectRedirect DisconnectReason = 0
	DisconnectShutdown DisconnectReason = 4
)

// Disconnect tells the client to leave. Clients below version 131 get only Node.
type Disconnect struct {
	// Node is the ID of the node that sends it.
	Node   string
	Reason DisconnectReason
	// Target and Connector name the node to go to, and may be empty.
	Target    string
	Connector *Connector
}

func (*Disconnect) wireType(v Version) Type {
	return since(v, VersionClientID, TypeDisconnectV3, TypeDisconnect)
}

func (p *Disconnect) fields(c *coder) {
	c.nullableName(&p.Node)
	if c.typ == TypeDisconnectV3 {
		c.byte((*int8)(&p.Reason))
		c.nullableName(&p.Target)
		c.connector(&p.Connector)
	}
}

// CheckFailover asks whether the server can replace a node. Artemis 2.57 also sends it on a first connection.
type CheckFailover struct{ Node string }

func (*CheckFailover) wireType(Version) Type { return TypeCheckFailover }
func (p *CheckFailover) fields(c *coder)     { c.nullableText(&p.Node) }

// CheckFailoverReply answers CheckFailover.
type CheckFailoverReply struct{ OK bool }

func (*CheckFailoverReply) wireType(Version) Type { return TypeCheckFailoverReply }
func (p *CheckFailoverReply) fields(c *coder)     { c.bool(&p.OK) }

// CreateSession logs in and opens a session. The answer is SessionCreated or Exception, on channel 1.
type CreateSession struct {
	Name    string
	Channel int64
	// Version is the client's version. After a failover it is the number from the session's first SessionCreated.
	Version        Version
	User, Password string
	// MinLarge is the size in bytes above which the client sends a message in chunks.
	MinLarge                            int32
	XA, AutoCommitSends, AutoCommitAcks bool
	// ConfirmationWindow is after how many bytes the client expects a Confirmed packet, or -1 for never.
	ConfirmationWindow int32
	PreAck             bool
	// DefaultAddress is where a Send without an address goes.
	DefaultAddress string
	ClientID       string
	// Short selects the packet type without ClientID. Old clients always use it, and new ones after a failover.
	Short bool
}

func (p *CreateSession) wireType(v Version) Type {
	if p.Short {
		return TypeCreateSession
	}
	return since(v, VersionClientID, TypeCreateSessionV2, TypeCreateSession)
}

func (p *CreateSession) fields(c *coder) {
	c.text(&p.Name)
	c.long(&p.Channel)
	c.int((*int32)(&p.Version))
	c.nullableText(&p.User)
	c.nullableText(&p.Password)
	c.int(&p.MinLarge)
	c.bool(&p.XA)
	c.bool(&p.AutoCommitSends)
	c.bool(&p.AutoCommitAcks)
	c.int(&p.ConfirmationWindow)
	c.bool(&p.PreAck)
	c.nullableText(&p.DefaultAddress)
	c.variant(&p.Short, TypeCreateSession)
	if c.typ == TypeCreateSessionV2 && c.more() {
		c.nullableText(&p.ClientID)
	}
}

// SessionCreated answers CreateSession.
type SessionCreated struct {
	// Version decides what an Artemis client writes and expects. It takes any number from Newest on as Newest.
	Version Version
}

func (*SessionCreated) wireType(Version) Type { return TypeSessionCreated }
func (p *SessionCreated) fields(c *coder)     { c.int((*int32)(&p.Version)) }

// Reattach asks to continue a session of an earlier connection.
type Reattach struct {
	Name         string
	LastReceived int32
}

func (*Reattach) wireType(Version) Type { return TypeReattach }

func (p *Reattach) fields(c *coder) {
	c.text(&p.Name)
	c.int(&p.LastReceived)
}

// ReattachReply answers Reattach.
type ReattachReply struct {
	LastReceived int32
	Reattached   bool
}

func (*ReattachReply) wireType(Version) Type { return TypeReattachReply }

func (p *ReattachReply) fields(c *coder) {
	c.int(&p.LastReceived)
	c.bool(&p.Reattached)
}
