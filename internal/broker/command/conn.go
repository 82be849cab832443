package command

// ConnOpen opens a connection. In the same step it closes the client's previous connection: one with the same
// principal, container ID and non-zero nonce, and a lower Attempt. It is refused if its own Attempt is lower
// than that connection's [1.4]. EffectConnOpened answers it.
type ConnOpen struct {
	// Local is the gateway node's own number for the connection, to which effects are addressed. It is at least
	// 1, and unique within the node's epoch.
	Local uint64
	// Principal is the authenticated user. It is part of the key of everything that outlives the connection
	// [1.5].
	Principal   string
	ContainerID string
	// Nonce is chosen randomly, once per client process. It is zero for a client without OncemQ's extensions,
	// which cannot resume.
	Nonce [16]byte
	// Attempt increases with every connection that a client process opens.
	Attempt uint32
	// SoleConnection is true if the client asked for sole-connection-for-container. If a live connection has
	// asked for the same container ID, the new one is refused, and the old one's gateway node gets an
	// EffectProbe.
	SoleConnection bool
	// Protocol and Expect need feature level 3 unless they are zero.
	Protocol Protocol
	Expect   Expect
	// Roles are those of the connection's own credential, such as an access token. They replace the user's roles for
	// this connection. They need feature level 5 unless there are none.
	Roles []string
	// Name is what the client calls itself. It needs feature level 8 unless it is empty.
	Name string
}

// Expect specifies whether the state must already know a client. It knows one that has a connection, a session
// or waiting temporary addresses under its principal and container ID. A mismatch is refused with
// CondPrecondition.
type Expect uint8

// The expectations.
const (
	ExpectAny Expect = iota
	ExpectNew
	ExpectKnown
)

func (c *ConnOpen) extended() bool {
	return c.Protocol != ProtocolAMQP || c.Expect != ExpectAny || len(c.Roles) > 0 || c.Name != ""
}

// KindConnOpen is the kind of ConnOpen.
const KindConnOpen Kind = 1

func init() { register[ConnOpen]() }

// Header implements Command.
func (c *ConnOpen) Header() Header {
	return Header{Kind: KindConnOpen, Level: Level1, From: FromNode, Answer: EffectConnOpened}
}

// NameSubject implements SubjectNamer.
func (c *ConnOpen) NameSubject(answer *Effect) { answer.Local = c.Local }

func (c *ConnOpen) level() uint32 {
	if c.Name != "" {
		return ClientNames.Level()
	}
	if len(c.Roles) > 0 || c.Protocol == ProtocolOpenWire {
		return Level5
	}
	if c.Protocol >= ProtocolSTOMP {
		return Level4
	}
	return level3If(c.extended())
}

func (c *ConnOpen) append(dst []byte) []byte {
	dst = appendUint(dst, c.Local)
	dst = appendString(dst, c.Principal)
	dst = appendString(dst, c.ContainerID)
	dst = append(dst, c.Nonce[:]...)
	dst = appendUint(dst, uint64(c.Attempt))
	dst = appendBool(dst, c.SoleConnection)
	if c.extended() {
		dst = append(dst, byte(c.Protocol), byte(c.Expect))
	}
	if len(c.Roles) > 0 || c.Name != "" {
		dst = AppendRoles(dst, c.Roles)
	}
	if c.Name != "" {
		dst = appendString(dst, c.Name)
	}
	return dst
}

func (c *ConnOpen) decode(r *reader) {
	c.Local = r.Uint()
	c.Principal = r.Text()
	c.ContainerID = r.Text()
	r.Fill(c.Nonce[:])
	c.Attempt = r.uint32()
	c.SoleConnection = r.bool()
	c.Protocol, c.Expect = ProtocolAMQP, ExpectAny
	c.Roles, c.Name = nil, ""
	if r.more() {
		c.Protocol, c.Expect = Protocol(r.Byte()), Expect(r.Byte())
		if r.more() {
			c.Roles = ReadRoles(&r.Reader)
			if r.more() {
				c.Name = r.Text()
				r.needed(c.Name != "")
			}
			r.needed(len(c.Roles) > 0 || c.Name != "")
		}
		r.needed(c.extended())
	}
}

// EndCause is the way in which a connection ended. It determines whether the deliveries that were written to
// the socket count as failed (C8), whether they count towards the redelivery limit (C13), and the grace period
// for which they stay reserved for the client (C6).
type EndCause uint8

// The causes.
const (
	// EndClosed means that the client sent Close. There is no grace period. Written deliveries lose
	// first-acquirer, but keep their delivery-count.
	EndClosed EndCause = 1 + iota
	// EndReset means that the client closed or reset the socket without Close, or violated the protocol. The
	// grace period is 5 s, and the delivery-count of written deliveries increases.
	EndReset
	// EndSilent means that the idle timeout expired. The grace period is 60 s, and the delivery-count
	// increases.
	EndSilent
	// EndForced means that the gateway node closed the connection for its own reasons, or that the client found the
	// node silent. The grace period is 60 s. The delivery-count increases, but no failure is counted (C13).
	EndForced
	// EndFailed means that the client sent Close with an error. It is like EndClosed, except that the client
	// may reconnect and resend its messages.
	EndFailed
)

// LinkUnwritten lists the deliveries of a link that the gateway node never wrote to the socket. They return to
// the queue unchanged (C8). So do the deliveries that the gateway node has not even received, because the state
// dispatched them while this command was in flight.
type LinkUnwritten struct {
	Link uint32
	// Received is the number of EffectDeliver that the gateway node has received for the link since it was
	// opened. The state counts its deliveries in the same order, and so can tell which ones came later.
	Received  uint64
	Unwritten []DeliveryRef
}

// ConnEnd closes a connection. Links has an element for each of its consumer links. There is no answer.
type ConnEnd struct {
	Conn  ConnID
	Cause EndCause
	Links []LinkUnwritten
}

// KindConnEnd is the kind of ConnEnd.
const KindConnEnd Kind = 2

func init() { register[ConnEnd]() }

// Header implements Command.
func (c *ConnEnd) Header() Header {
	return Header{Kind: KindConnEnd, Level: Level1, From: FromConn, Conn: c.Conn}
}

func (c *ConnEnd) append(dst []byte) []byte {
	dst = appendUint(dst, uint64(c.Conn))
	dst = append(dst, byte(c.Cause))
	dst = appendUint(dst, uint64(len(c.Links)))
	for _, l := range c.Links {
		dst = appendUint(dst, uint64(l.Link))
		dst = appendUint(dst, l.Received)
		dst = appendRefs(dst, l.Unwritten)
	}
	return dst
}

func (c *ConnEnd) decode(r *reader) {
	c.Conn = ConnID(r.Uint())
	c.Cause = EndCause(r.Byte())
	n := r.Count(3)
	c.Links = c.Links[:0]
	for range n {
		c.Links = append(c.Links, LinkUnwritten{Link: r.uint32(), Received: r.Uint(), Unwritten: r.refs(nil)})
	}
}
