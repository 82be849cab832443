package core

// The packets of XA transactions.

func addXAPackets(add registrar) {
	add(newPacket[XACall], TypeXAStart, TypeXAJoin, TypeXAResume, TypeXAEnd, TypeXASuspend, TypeXAPrepare,
		TypeXACommit, TypeXARollback, TypeXAForget, TypeXAFailed)
	add(newPacket[XAReply], TypeXAReply)
	add(newPacket[XARecover], TypeXARecover)
	add(newPacket[XARecovered], TypeXARecovered)
	add(newPacket[XASetTimeout], TypeXASetTimeout)
	add(newPacket[XASetTimeoutReply], TypeXASetTimeoutReply)
	add(newPacket[XAGetTimeout], TypeXAGetTimeout)
	add(newPacket[XAGetTimeoutReply], TypeXAGetTimeoutReply)
}

// Xid identifies a branch of a distributed transaction. A decoded Xid owns its bytes. XA limits each part to 64 bytes,
// which the decoder leaves to its caller to check.
type Xid struct {
	Format         int32
	Global, Branch []byte
}

func (x *Xid) code(c *coder) {
	c.int(&x.Format)
	c.ownedBytes(&x.Branch)
	c.ownedBytes(&x.Global)
}

// XACall is an operation on one branch. The reply is XAReply, except that TypeXAFailed has none.
type XACall struct {
	// Op is TypeXAStart, TypeXAJoin, TypeXAResume, TypeXAEnd, TypeXASuspend, TypeXAPrepare, TypeXACommit,
	// TypeXARollback, TypeXAForget or TypeXAFailed. The last names a branch that was open during a failover.
	Op Type
	// Xid is absent from TypeXASuspend.
	Xid Xid
	// Failed belongs to TypeXAEnd, and OnePhase to TypeXACommit.
	Failed, OnePhase bool
}

func (p *XACall) wireType(Version) Type { return p.Op }

func (p *XACall) fields(c *coder) {
	if c.reading {
		p.Op = c.typ
	}
	if p.Op != TypeXASuspend {
		p.Xid.code(c)
	}
	switch p.Op {
	case TypeXAEnd:
		c.bool(&p.Failed)
	case TypeXACommit:
		c.bool(&p.OnePhase)
	default:
	}
}

// XAReply answers XACall.
type XAReply struct {
	// Error makes the client throw an XAException with Code. Otherwise Code is the result of a prepare.
	Error bool
	Code  int32
	Text  string
}

func (*XAReply) wireType(Version) Type { return TypeXAReply }

func (p *XAReply) fields(c *coder) {
	c.bool(&p.Error)
	c.int(&p.Code)
	c.nullableText(&p.Text)
}

// XARecover asks for the prepared branches.
type XARecover struct{ noFields }

func (*XARecover) wireType(Version) Type { return TypeXARecover }

// XARecovered answers XARecover.
type XARecovered struct{ Xids []Xid }

func (*XARecovered) wireType(Version) Type { return TypeXARecovered }
func (p *XARecovered) fields(c *coder)     { list(c, &p.Xids, 12, func(x *Xid) { x.code(c) }) }

// XASetTimeout sets the time limit of the session's next branches.
type XASetTimeout struct{ Seconds int32 }

func (*XASetTimeout) wireType(Version) Type { return TypeXASetTimeout }
func (p *XASetTimeout) fields(c *coder)     { c.int(&p.Seconds) }

// XASetTimeoutReply answers XASetTimeout.
type XASetTimeoutReply struct{ OK bool }

func (*XASetTimeoutReply) wireType(Version) Type { return TypeXASetTimeoutReply }
func (p *XASetTimeoutReply) fields(c *coder)     { c.bool(&p.OK) }

// XAGetTimeout asks for the session's time limit.
type XAGetTimeout struct{ noFields }

func (*XAGetTimeout) wireType(Version) Type { return TypeXAGetTimeout }

// XAGetTimeoutReply answers XAGetTimeout.
type XAGetTimeoutReply struct{ Seconds int32 }

func (*XAGetTimeoutReply) wireType(Version) Type { return TypeXAGetTimeoutReply }
func (p *XAGetTimeoutReply) fields(c *coder)     { c.int(&p.Seconds) }
