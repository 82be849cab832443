package command

// Send stores one message outside any transaction. Answer: EffectSent, with a
// refusal or none.
type Send struct {
	Conn    ConnID
	Link    uint32
	Request uint64
	// Number is the client's number of the send on a numbered link, 0 on others. A
	// number at or below the link's last is a repeat and gets its first outcome.
	Number uint64
	// Target is the incarnation that the link was attached to; zero means that Address names the queue or topic (anonymous relay). Routing is which of the two it must
	// be. Create: it is made in the same step where it isn't there.
	Target  Incarnation
	Address string
	Routing Routing
	Create  bool
	// Message is the payload with all sections, as it came; it aliases the record.
	Message []byte
}

// Kind implements Command.
func (*Send) Kind() Kind { return KindSend }

func (c *Send) append(dst []byte) []byte {
	dst = appendUint(dst, uint64(c.Conn))
	dst = appendUint(dst, uint64(c.Link))
	dst = appendUint(dst, c.Request)
	dst = appendUint(dst, c.Number)
	dst = appendUint(dst, uint64(c.Target))
	dst = appendRelayed(dst, c.Address, c.Routing, c.Create)
	return appendBytes(dst, c.Message)
}

func (c *Send) decode(r *reader) {
	c.Conn = ConnID(r.Uint())
	c.Link = r.uint32()
	c.Request = r.Uint()
	c.Number = r.Uint()
	c.Target = Incarnation(r.Uint())
	c.Address, c.Routing, c.Create = r.relayed()
	c.Message = r.Bytes()
}

// appendRelayed writes where a message goes that names its address: one byte more than the name, and none where there is no name.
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

// SendForget says that the client has settled these numbers of a numbered link:
// their kept outcomes go. No answer.
type SendForget struct {
	Conn    ConnID
	Link    uint32
	Numbers []uint64
}

// Kind implements Command.
func (*SendForget) Kind() Kind { return KindSendForget }

func (c *SendForget) append(dst []byte) []byte {
	dst = appendUint(dst, uint64(c.Conn))
	dst = appendUint(dst, uint64(c.Link))
	return appendUints(dst, c.Numbers)
}

func (c *SendForget) decode(r *reader) {
	c.Conn, c.Link = ConnID(r.Uint()), r.uint32()
	c.Numbers = r.uints(c.Numbers)
}
