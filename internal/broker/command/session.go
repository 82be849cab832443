package command

// Known tells the state which transaction outcomes of a session it may forget (C2). The client knows the
// outcomes of all numbers up to Through, except those in Unknown. That list is ascending, and has at most
// MaxUnknown elements.
type Known struct {
	Through uint64
	Unknown []uint64
}

// MaxUnknown is the most unknown outcomes that a session may have (C2). It is also the number of most recent
// outcomes that a transaction token keeps.
const MaxUnknown = 1000

func (k *Known) append(dst []byte) []byte {
	dst = appendUint(dst, k.Through)
	dst = appendUint(dst, uint64(len(k.Unknown)))
	var last uint64
	for _, n := range k.Unknown {
		dst = appendUint(dst, n-last)
		last = n
	}
	return dst
}

func (k *Known) decode(r *reader) {
	k.Through = r.Uint()
	n := r.Count(1)
	k.Unknown = k.Unknown[:0]
	var last uint64
	for range n {
		last += r.Uint()
		k.Unknown = append(k.Unknown, last)
	}
}

// SessionOpen opens a resumable session, or resumes one on a new connection of the same client. Opening with
// the same Nonce again returns the same session. A session that is gone cannot be resumed, and the command is
// refused. EffectSessionOpened answers it.
type SessionOpen struct {
	Conn    ConnID
	Request uint64
	// Session is the session to resume, or zero to open a new one.
	Session SessionID
	Nonce   [16]byte
	// Rollback is true if the client's OnFailover setting is Rollback (S1). If the connection is lost, the
	// session's deliveries then return at once, but the session and its outcomes stay.
	Rollback bool
}

// KindSessionOpen is the kind of SessionOpen.
const KindSessionOpen Kind = 3

func init() { register[SessionOpen]() }

// Header implements Command.
func (c *SessionOpen) Header() Header {
	return Header{
		Kind: KindSessionOpen, Level: Level1, From: FromConn, Conn: c.Conn,
		Request: &c.Request, Answer: EffectSessionOpened,
	}
}

func (c *SessionOpen) append(dst []byte) []byte {
	dst = appendUint(dst, uint64(c.Conn))
	dst = appendUint(dst, c.Request)
	dst = append(dst, c.Session[:]...)
	dst = append(dst, c.Nonce[:]...)
	return appendBool(dst, c.Rollback)
}

func (c *SessionOpen) decode(r *reader) {
	c.Conn = ConnID(r.Uint())
	c.Request = r.Uint()
	r.Fill(c.Session[:])
	r.Fill(c.Nonce[:])
	c.Rollback = r.bool()
}

// SessionEnd ends a session, and closes its links as LinkEnd with Closed does. Its outcomes are kept for 24 h,
// unless Known covers all of them (C2). There is no answer.
type SessionEnd struct {
	Conn    ConnID
	Session SessionID
	Known   Known
}

// KindSessionEnd is the kind of SessionEnd.
const KindSessionEnd Kind = 4

func init() { register[SessionEnd]() }

// Header implements Command.
func (c *SessionEnd) Header() Header {
	return Header{Kind: KindSessionEnd, Level: Level1, From: FromConn, Conn: c.Conn}
}

func (c *SessionEnd) append(dst []byte) []byte {
	dst = appendUint(dst, uint64(c.Conn))
	dst = append(dst, c.Session[:]...)
	return c.Known.append(dst)
}

func (c *SessionEnd) decode(r *reader) {
	c.Conn = ConnID(r.Uint())
	r.Fill(c.Session[:])
	c.Known.decode(r)
}

// LinkAbandon ends a consumer link that waits for its session to resume, because the client has closed it without a
// connection. Its deliveries return as after a close. It comes before the SessionOpen that resumes the session, so the
// answer to that one confirms both. There is no answer.
type LinkAbandon struct {
	Conn    ConnID
	Session SessionID
	Name    string
}

// KindLinkAbandon is the kind of LinkAbandon.
const KindLinkAbandon Kind = 68

func init() { register[LinkAbandon]() }

// Header implements Command.
func (c *LinkAbandon) Header() Header {
	return Header{Kind: KindLinkAbandon, Level: Level6, From: FromConn, Conn: c.Conn}
}

func (c *LinkAbandon) append(dst []byte) []byte {
	dst = appendUint(dst, uint64(c.Conn))
	dst = append(dst, c.Session[:]...)
	return appendString(dst, c.Name)
}

func (c *LinkAbandon) decode(r *reader) {
	c.Conn = ConnID(r.Uint())
	r.Fill(c.Session[:])
	c.Name = r.Text()
}
