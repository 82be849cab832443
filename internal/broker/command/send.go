package command

// Send stores one message outside any transaction. EffectSent answers it.
type Send struct {
	Conn    ConnID
	Link    uint32
	Request uint64
	// Number is the client's number of the send on a numbered link, and 0 on other links. A number at or below
	// the link's last one marks a repeat, which gets the original outcome.
	Number uint64
	// Target is the address to which the link is attached. If it is 0, the message is relayed: Address names
	// the destination, Routing is its required kind, and Create creates it in the same step if it is missing.
	Target  Incarnation
	Address string
	Routing Routing
	Create  bool
	// Message is the encoded message with all its sections, as received. It shares memory with the record.
	Message []byte
	// Step is set for a message from a bridge. Message may then be empty, which only uses up the number.
	Step BridgeStep
}

// KindSend is the kind of Send.
const KindSend Kind = 11

func init() { register[Send]() }

// Header implements Command.
func (c *Send) Header() Header {
	return Header{Kind: KindSend, Level: Level1, From: FromConn, Conn: c.Conn, Request: &c.Request, Answer: EffectSent}
}

// NameSubject implements SubjectNamer.
func (c *Send) NameSubject(answer *Effect) {
	answer.Link = c.Link
	answer.Number = c.Number
}

func (c *Send) append(dst []byte) []byte {
	dst = appendUint(dst, uint64(c.Conn))
	dst = appendUint(dst, uint64(c.Link))
	dst = appendUint(dst, c.Request)
	dst = appendUint(dst, c.Number)
	dst = appendUint(dst, uint64(c.Target))
	dst = appendRelayed(dst, c.Address, c.Routing, c.Create)
	return c.Step.append(appendBytes(dst, c.Message))
}

func (c *Send) decode(r *reader) {
	c.Conn = ConnID(r.Uint())
	c.Link = r.uint32()
	c.Request = r.Uint()
	c.Number = r.Uint()
	c.Target = Incarnation(r.Uint())
	c.Address, c.Routing, c.Create = r.relayed()
	c.Message = r.Bytes()
	c.Step = r.bridgeStep()
}

// appendRelayed encodes the destination of a relayed message. It omits routing and create if address is empty.
func appendRelayed(dst []byte, address string, routing Routing, create bool) []byte {
	dst = appendString(dst, address)
	if address == "" {
		return dst
	}
	return appendBool(append(dst, byte(routing)), create)
}

func (r *reader) relayed() (address string, routing Routing, create bool) {
	if address = r.Text(); address == "" {
		return "", AnyRouting, false
	}
	return address, r.routing(), r.bool()
}

// SendForget reports that the client has settled the given sends of a numbered link, so the state can drop
// their outcomes. There is no answer.
type SendForget struct {
	Conn    ConnID
	Link    uint32
	Numbers []uint64
}

// KindSendForget is the kind of SendForget.
const KindSendForget Kind = 12

func init() { register[SendForget]() }

// Header implements Command.
func (c *SendForget) Header() Header {
	return Header{Kind: KindSendForget, Level: Level1, From: FromConn, Conn: c.Conn}
}

func (c *SendForget) append(dst []byte) []byte {
	dst = appendUint(dst, uint64(c.Conn))
	dst = appendUint(dst, uint64(c.Link))
	return appendUints(dst, c.Numbers)
}

func (c *SendForget) decode(r *reader) {
	c.Conn, c.Link = ConnID(r.Uint()), r.uint32()
	c.Numbers = r.uints(c.Numbers)
}

// SendSkip refuses all numbers of a numbered link that are above its last one, up to Through. A send that arrives
// later with one of them is then not taken for the repeat of a stored message. There is no answer.
type SendSkip struct {
	Conn    ConnID
	Link    uint32
	Through uint64
}

// KindSendSkip is the kind of SendSkip.
const KindSendSkip Kind = 67

func init() { register[SendSkip]() }

// Header implements Command.
func (c *SendSkip) Header() Header {
	return Header{Kind: KindSendSkip, Level: Level5, From: FromConn, Conn: c.Conn}
}

func (c *SendSkip) append(dst []byte) []byte {
	dst = appendUint(dst, uint64(c.Conn))
	dst = appendUint(dst, uint64(c.Link))
	return appendUint(dst, c.Through)
}

func (c *SendSkip) decode(r *reader) {
	c.Conn = ConnID(r.Uint())
	c.Link = r.uint32()
	c.Through = r.Uint()
}
