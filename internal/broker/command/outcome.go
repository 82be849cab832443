package command

// TxOutcome is the status of a transaction; see docs/messaging/guarantees.md. The values are stored.
type TxOutcome uint8

// The outcomes. TxOpen and TxExpired appear only in answers, and are never recorded.
const (
	TxUnknown TxOutcome = iota
	TxCommitted
	TxRolledBack
	TxPrepared
	TxOpen
	TxExpired
)

// String returns the outcome's symbol in amqp-extensions.md.
func (o TxOutcome) String() string {
	switch o {
	case TxCommitted:
		return "committed"
	case TxRolledBack:
		return "rolled-back"
	case TxPrepared:
		return "prepared"
	case TxOpen:
		return "open"
	case TxExpired:
		return "expired"
	case TxUnknown:
	}
	return "unknown"
}

// Outcome asks for a transaction's outcome (C3). If Decide is true, an undecided transaction is first recorded
// as rolled back, which makes the answer final. Otherwise nothing changes. EffectOutcome answers it, or a
// refusal if the session belongs to another principal.
type Outcome struct {
	Conn    ConnID
	Request uint64
	Tx      TxID
	Decide  bool
	// SessionNonce, if ByNonce is set, replaces the session in Tx: it is the nonce with which the connection's
	// client has opened the session. It needs feature level 3.
	ByNonce      bool
	SessionNonce [16]byte
}

// KindOutcome is the kind of Outcome.
const KindOutcome Kind = 17

func init() { register[Outcome]() }

// Header implements Command.
func (c *Outcome) Header() Header {
	return Header{
		Kind: KindOutcome, Level: Level1, From: FromConnOrNode, Conn: c.Conn,
		Request: &c.Request, Answer: EffectOutcome,
	}
}

// NameSubject implements SubjectNamer.
func (c *Outcome) NameSubject(answer *Effect) { answer.Tx = c.Tx }

func (c *Outcome) level() uint32 { return level3If(c.ByNonce) }

func (c *Outcome) append(dst []byte) []byte {
	dst = appendUint(dst, uint64(c.Conn))
	dst = appendUint(dst, c.Request)
	dst = append(dst, c.Tx[:]...)
	dst = appendBool(dst, c.Decide)
	if c.ByNonce {
		dst = append(dst, c.SessionNonce[:]...)
	}
	return dst
}

func (c *Outcome) decode(r *reader) {
	c.Conn = ConnID(r.Uint())
	c.Request = r.Uint()
	r.Fill(c.Tx[:])
	c.Decide = r.bool()
	c.SessionNonce = [16]byte{}
	if c.ByNonce = r.more(); c.ByNonce {
		r.Fill(c.SessionNonce[:])
	}
}

// TokenOpen creates a transaction token for the connection's principal. The token is a SessionID with which any
// AMQP client can name its transactions (C4). EffectTokenOpened answers it.
type TokenOpen struct {
	Conn    ConnID
	Request uint64
	Nonce   [4]byte
}

// KindTokenOpen is the kind of TokenOpen.
const KindTokenOpen Kind = 18

func init() { register[TokenOpen]() }

// Header implements Command.
func (c *TokenOpen) Header() Header {
	return Header{
		Kind: KindTokenOpen, Level: Level1, From: FromConn, Conn: c.Conn,
		Request: &c.Request, Answer: EffectTokenOpened,
	}
}

func (c *TokenOpen) append(dst []byte) []byte {
	dst = appendUint(dst, uint64(c.Conn))
	dst = appendUint(dst, c.Request)
	return append(dst, c.Nonce[:]...)
}

func (c *TokenOpen) decode(r *reader) {
	c.Conn = ConnID(r.Uint())
	c.Request = r.Uint()
	r.Fill(c.Nonce[:])
}
