package command

import "crypto/sha256"

// A ledger is a session that belongs to one connection, and keeps the Commit.Note of its latest commits. It serves
// clients that never ask for an outcome, and must be given a lost answer before they log in again.

// LedgerToken names a ledger. Its holder may read the notes, once the ledger's connection has ended.
// It is random, and the log and the state have only its hash.
type LedgerToken [16]byte

// LedgerClientNonce is the ConnOpen.Nonce of every client that has ledgers. As a SessionOpen.Nonce, it names the
// client's one other session, which numbers its sends.
var LedgerClientNonce = [16]byte{1}

// Nonce returns the SessionOpen.Nonce of the token's ledger.
func (t LedgerToken) Nonce() [16]byte {
	sum := sha256.Sum256(t[:])
	return [16]byte(sum[:])
}

// Ledger describes a ledger.
type Ledger struct {
	Session SessionID
	// Notes are those of its committed transactions, oldest first.
	Notes []string
	// Senders has the names of the session's numbered links, sorted.
	Senders []string
	// Connected means that its connection is open, so more notes can follow.
	Connected bool
	// SignsOfLife counts that connection's FenceAlive commands since this node loaded its state.
	SignsOfLife uint32
}

// FenceStep is what a Fence does. The values are replicated.
type FenceStep uint8

const (
	// FenceProbe sends the connection an EffectProbe.
	FenceProbe FenceStep = 1 + iota
	// FenceAlive reports that its client has answered the probe.
	FenceAlive
	// FenceClose ends the connection.
	FenceClose
)

// Fence is one step in finding out whether a client has left the connection that has a session. It does nothing if the
// session has no connection. EffectQueue answers it.
type Fence struct {
	// Conn is the session's connection for FenceAlive, and 0 for the other steps.
	Conn    ConnID
	Request uint64
	Session SessionID
	Step    FenceStep
}

// KindFence is the kind of Fence.
const KindFence Kind = 66

func init() { register[Fence]() }

// Header implements Command.
func (c *Fence) Header() Header {
	return Header{
		Kind: KindFence, Level: Level5, From: FromConnOrNode, Conn: c.Conn,
		Request: &c.Request, Answer: EffectQueue,
	}
}

func (c *Fence) append(dst []byte) []byte {
	dst = appendUint(dst, uint64(c.Conn))
	dst = appendUint(dst, c.Request)
	dst = append(dst, c.Session[:]...)
	return append(dst, byte(c.Step))
}

func (c *Fence) decode(r *reader) {
	c.Conn = ConnID(r.Uint())
	c.Request = r.Uint()
	r.Fill(c.Session[:])
	c.Step = FenceStep(r.Byte())
	if c.Step < FenceProbe || c.Step > FenceClose {
		r.Failf("unknown fence step")
	}
}
