package command

// TxOutcome answers "did it happen?" (docs/messaging/guarantees.md). Values are stored.
type TxOutcome uint8

// The answers. Open and Expired are never recorded.
const (
	TxUnknown TxOutcome = iota
	TxCommitted
	TxRolledBack
	TxPrepared
	TxOpen
	TxExpired
)

// String is the symbol of amqp-extensions.md: committed, rolled-back, prepared, open, expired.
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

// Outcome asks for a transaction's outcome (C3). With Decide an undecided one is
// first recorded as rolled back; without, nothing changes (Peek). Answer:
// EffectOutcome, or a refusal for another principal's session.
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

// Kind implements Command.
func (*Outcome) Kind() Kind { return KindOutcome }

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

// TokenOpen opens a token for the connection's principal: a session identity with
// which any AMQP client names its transactions (C4). Answer: EffectTokenOpened with
// the SessionID in Tx.
type TokenOpen struct {
	Conn    ConnID
	Request uint64
	Nonce   [4]byte
}

// Kind implements Command.
func (*TokenOpen) Kind() Kind { return KindTokenOpen }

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
