package command

import (
	"slices"
)

// TxSend is one message sent in a transaction. Its fields are those of Send.
type TxSend struct {
	Target  Incarnation
	Address string
	Routing Routing
	Create  bool
	Message []byte
}

// TxSettle is one delivery settled in a transaction. It stays valid if the link is closed while the delivery is
// enlisted in the transaction.
type TxSettle struct {
	// Conn is the connection that owns Link, or 0 for the connection that decides the transaction. Another
	// connection needs feature level 3, and below level 4 must belong to the same user.
	Conn ConnID
	Link uint32
	Ref  DeliveryRef
	// Settled is true if the receiver has already settled the delivery, so that a rollback returns it to the
	// queue (T15). Otherwise it stays with the link (T16).
	Settled bool
	// ByCause makes a rollback of the commit count as a failed delivery only if the message can have caused it.
	// It needs feature level 3.
	ByCause bool
	Disposition
}

// Limits of one transaction; see limits.md.
const (
	// MaxTxOperations is the highest result of TxOperationLimit.
	MaxTxOperations = 100_000
	// MaxTxBytes limits its messages.
	MaxTxBytes = 64 << 20
	// MaxCommandBytes limits an encoded command: a transaction's messages, and its other fields.
	MaxCommandBytes = MaxTxBytes + 8<<20
)

// TxOperationLimit returns how many sends and settlements a transaction may have at a feature level.
func TxOperationLimit(level uint32) int {
	if !LargeTransactions.In(level) {
		return 10_000
	}
	return MaxTxOperations
}

// FitsCommand reports whether a transaction's operations, with their addresses and outcomes, are sure to stay within
// MaxCommandBytes. The state discards a larger command without an answer.
func FitsCommand(sends []TxSend, settles []TxSettle) bool {
	const (
		otherFields  = 1 << 20
		perOperation = 48 // its numbers, flags and lengths
	)
	size := otherFields + (len(sends)+len(settles))*perOperation
	for i := range sends {
		size += len(sends[i].Address) + len(sends[i].Message)
	}
	for i := range settles {
		size += len(settles[i].Reason) + len(settles[i].Annotations)
	}
	return size <= MaxCommandBytes
}

// Commit applies all sends and settlements of a transaction, or none, and records the outcome in the same step
// (C1). The state first looks for a recorded outcome, which it repeats. It then checks the number of
// operations, and finally the operations themselves [2.1]. EffectDecided answers it.
type Commit struct {
	Conn    ConnID
	Request uint64
	// Tx is zero for a transaction without an ID, which a generic AMQP client uses.
	Tx TxID
	// Named is true if the client named the transaction through $oncemq.tx. An outcome that is already recorded
	// for that number then makes the commit fail, instead of being repeated; see amqp-extensions.md.
	Named bool
	// Note is kept with the outcome if the transaction commits: see Ledger. It needs feature level 5 unless it is empty.
	Note string
	// Operations is the number of operations that the client declares, or -1 if it declares none.
	Operations int64
	// Counted is the number of operations that the gateway node counted: the sends and the distinct settled
	// deliveries.
	Counted uint32
	Known   Known
	Sends   []TxSend
	Settles []TxSettle
}

// KindCommit is the kind of Commit.
const KindCommit Kind = 15

func init() { register[Commit]() }

// Header implements Command.
func (c *Commit) Header() Header {
	return Header{
		Kind: KindCommit, Level: Level1, From: FromConn, Conn: c.Conn,
		Request: &c.Request, Answer: EffectDecided,
	}
}

// NameSubject implements SubjectNamer.
func (c *Commit) NameSubject(answer *Effect) { answer.Tx = c.Tx }

// The flags of an encoded Commit.
const (
	commitNamed = 1 << iota
	commitNoted
)

func (c *Commit) append(dst []byte) []byte {
	dst = appendUint(dst, uint64(c.Conn))
	dst = appendUint(dst, c.Request)
	dst = appendTx(dst, c.Tx)
	dst = appendFlags(dst, c.Named, c.Note != "")
	if c.Note != "" {
		dst = appendString(dst, c.Note)
	}
	dst = appendInt(dst, c.Operations)
	dst = appendUint(dst, uint64(c.Counted))
	dst = c.Known.append(dst)
	dst = appendUint(dst, uint64(len(c.Sends)))
	dst = slices.Grow(dst, c.estimateSize())
	for i := range c.Sends {
		s := &c.Sends[i]
		dst = appendUint(dst, uint64(s.Target))
		dst = appendRelayed(dst, s.Address, s.Routing, s.Create)
		dst = appendBytes(dst, s.Message)
	}
	return appendTxSettles(dst, c.Settles)
}

// estimateSize returns about the encoded size of the operations in bytes, so that a large commit is not copied while it
// grows.
func (c *Commit) estimateSize() int {
	const perOperation = 24
	size := perOperation * (len(c.Sends) + len(c.Settles))
	for i := range c.Sends {
		size += len(c.Sends[i].Address) + len(c.Sends[i].Message)
	}
	return size
}

func (c *Commit) decode(r *reader) {
	c.Conn = ConnID(r.Uint())
	c.Request = r.Uint()
	c.Tx = r.tx()
	flags := r.Byte()
	if flags&^(commitNamed|commitNoted) != 0 {
		r.Failf("unknown commit flags")
	}
	c.Named, c.Note = flags&commitNamed != 0, ""
	if flags&commitNoted != 0 {
		c.Note = r.Text()
		r.needed(c.Note != "")
	}
	c.Operations = r.Int()
	c.Counted = r.uint32()
	c.Known.decode(r)
	n := r.Count(3)
	c.Sends = c.Sends[:0]
	for range n {
		s := TxSend{Target: Incarnation(r.Uint())}
		s.Address, s.Routing, s.Create = r.relayed()
		s.Message = r.Bytes()
		c.Sends = append(c.Sends, s)
	}
	c.Settles = r.txSettles(c.Settles)
}

// Rollback records a transaction as rolled back. The deliveries that it settled return, each with one more
// failure counted (C8). If an outcome is already recorded, that is the answer instead (C10). EffectDecided
// answers it unless Request is 0.
type Rollback struct {
	Conn    ConnID
	Request uint64
	Tx      TxID
	Named   bool
	Reason  string
	Known   Known
	Settles []TxSettle
}

// KindRollback is the kind of Rollback.
const KindRollback Kind = 16

func init() { register[Rollback]() }

// Header implements Command.
func (c *Rollback) Header() Header {
	return Header{
		Kind: KindRollback, Level: Level1, From: FromConn, Conn: c.Conn,
		Request: &c.Request, Answer: EffectDecided,
	}
}

// NameSubject implements SubjectNamer.
func (c *Rollback) NameSubject(answer *Effect) { answer.Tx = c.Tx }

func (c *Rollback) append(dst []byte) []byte {
	dst = appendUint(dst, uint64(c.Conn))
	dst = appendUint(dst, c.Request)
	dst = appendTx(dst, c.Tx)
	dst = appendBool(dst, c.Named)
	dst = appendString(dst, c.Reason)
	dst = c.Known.append(dst)
	return appendTxSettles(dst, c.Settles)
}

func (c *Rollback) decode(r *reader) {
	c.Conn = ConnID(r.Uint())
	c.Request = r.Uint()
	c.Tx = r.tx()
	c.Named = r.bool()
	c.Reason = r.Text()
	c.Known.decode(r)
	c.Settles = r.txSettles(c.Settles)
}

// Reasons of rolled-back transactions, as recorded and reported.
const (
	// ReasonClient means that the application asked for the rollback.
	ReasonClient = "rolled back by the client"
	// ReasonIncomplete means that the broker had a different number of operations than the commit declared, so it
	// committed none. Repeat the transaction.
	ReasonIncomplete = "incomplete"
	// ReasonTimeout means that the transaction was idle for longer than tx-idle-timeout, or open for longer than
	// tx-timeout. Commit sooner, or raise the setting.
	ReasonTimeout = "timeout"
	// ReasonTooLarge means that the transaction exceeded 100,000 operations or 64 MiB, or the connection's open
	// transactions together exceeded 128 MiB. A node also allows only an eighth of its memory, and needs room for the
	// copies that wildcards, routes and rejections make. Split the work.
	ReasonTooLarge = "too large"
	// ReasonDeliveryLost means that the client no longer held a delivery that the transaction settled. Do not repeat
	// the work: the message is delivered again unless it was consumed elsewhere.
	ReasonDeliveryLost = "delivery lost"
	// ReasonRefused means that a send or settlement in the transaction was refused, for example because of a deleted
	// queue or a missing permission. Fix the cause before repeating the transaction.
	ReasonRefused = "an operation was refused"
	// ReasonResolved means that someone asked for the outcome while the transaction was open, which rolls it back.
	// Repeat the transaction.
	ReasonResolved = "undecided when its outcome was asked for"
	// ReasonSessionEnded means that the session ended before the commit. Repeat the transaction in an open session.
	ReasonSessionEnded = "session ended"
	// ReasonReused means that the transaction was named with a token/n that had been used before. Use a higher number.
	ReasonReused = "number already used"
	// ReasonLimit means that a queue was full, the cluster was low on disk or memory, or the user had too many prepared
	// transactions. Free some capacity, then repeat the transaction.
	ReasonLimit = "resource limit"
	// ReasonDuplicate means that a message's duplicate ID was already stored at an address whose policy rejects
	// duplicates. Repeat the transaction without that message.
	ReasonDuplicate = "duplicate id"
	// ReasonXIDInUse means that the user has already prepared a transaction under this XID. Use a new XID for each
	// transaction.
	ReasonXIDInUse = "xid in use"
	// ReasonHeuristic means that an operator or prepared-timeout decided the prepared transaction; it can accompany a
	// commit too. Check that the other systems in the transaction agree.
	ReasonHeuristic = "heuristic"
)

func appendTx(dst []byte, t TxID) []byte {
	if t.IsZero() {
		return append(dst, 0)
	}
	return append(append(dst, 1), t[:]...)
}

func (r *reader) tx() (t TxID) {
	if r.bool() {
		r.Fill(t[:])
	}
	return t
}

// The flags of an encoded TxSettle.
const (
	txSettled = 1 << iota
	txByCause
	txOtherConn
)

func (c *Commit) level() uint32 {
	if c.Note != "" {
		return Level5
	}
	return levelOfSettles(c.Settles)
}

func (c *Rollback) level() uint32 { return levelOfSettles(c.Settles) }

func levelOfSettles(settles []TxSettle) uint32 {
	for i := range settles {
		if settles[i].ByCause || settles[i].Conn != 0 {
			return Level3
		}
	}
	return Level1
}

func appendTxSettles(dst []byte, v []TxSettle) []byte {
	dst = appendUint(dst, uint64(len(v)))
	for i := range v {
		s := &v[i]
		dst = appendUint(dst, uint64(s.Link))
		dst = appendUint(dst, s.Ref.Message)
		dst = appendUint(dst, uint64(s.Ref.Attempt))
		var flags byte
		if s.Settled {
			flags |= txSettled
		}
		if s.ByCause {
			flags |= txByCause
		}
		if s.Conn == 0 {
			dst = append(dst, flags)
		} else {
			dst = appendUint(append(dst, flags|txOtherConn), uint64(s.Conn))
		}
		dst = s.Disposition.append(dst)
	}
	return dst
}

func (r *reader) txSettles(into []TxSettle) []TxSettle {
	n := r.Count(5)
	into = into[:0]
	for range n {
		s := TxSettle{Link: r.uint32()}
		s.Ref = DeliveryRef{Message: r.Uint(), Attempt: r.uint32()}
		flags := r.Byte()
		if flags&^(txSettled|txByCause|txOtherConn) != 0 {
			r.Failf("unknown settlement flags")
		}
		s.Settled, s.ByCause = flags&txSettled != 0, flags&txByCause != 0
		if flags&txOtherConn != 0 {
			s.Conn = ConnID(r.Uint())
			r.needed(s.Conn != 0)
		}
		s.Disposition.decode(r)
		into = append(into, s)
	}
	return into
}
