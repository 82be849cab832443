package command

import "crypto/sha256"

// A ledger is a session that belongs to one connection, and keeps the Commit.Note of its latest commits. It serves
// clients that never ask for an outcome, and must be given a lost answer before they log in again.

// LedgerToken names a ledger. Its holder may fence the ledger's client, and read that client's notes. It is random,
// and the log and the state have only its hash.
type LedgerToken [16]byte

// LedgerClientNonce is the ConnOpen.Nonce of every client that has ledgers. As a SessionOpen.Nonce, it names the
// client's one other session, which numbers its sends and counts its fences.
var LedgerClientNonce = [16]byte{1}

// Nonce returns the SessionOpen.Nonce of the token's ledger.
func (t LedgerToken) Nonce() [16]byte {
	sum := sha256.Sum256(t[:])
	return [16]byte(sum[:])
}

// Ledger describes what a token leads to.
type Ledger struct {
	// Session is the one that passes from connection to connection.
	Session SessionID
	// Notes are those of all the client's ledgers, oldest first.
	Notes []string
	// Fences counts the client's FenceAsk commands.
	Fences uint64
	// Pending means that a commit which the client sent before the latest of them may still apply.
	Pending bool
}

// EarlierSession describes a session of a client's earlier connections.
type EarlierSession struct {
	Session SessionID
	// Notes are those of its committed transactions, oldest first.
	Notes []string
	// Senders has the names of its numbered links, sorted.
	Senders []string
}

// FenceStep is what a Fence does. The values are replicated.
type FenceStep uint8

const (
	// FenceAsk takes the session's next transaction ID, and sends it to the session's connection in an EffectProbe.
	FenceAsk FenceStep = 1 + iota
	// FenceDone reports that the connection will commit nothing that its client sent before that.
	FenceDone
	// FenceClose ends the connection.
	FenceClose
)

// Fence is one step in stopping the commits that a client has left on its way. EffectQueue answers it.
type Fence struct {
	// Conn is the session's connection for FenceDone, and 0 for the other steps.
	Conn    ConnID
	Request uint64
	Session SessionID
	Step    FenceStep
	// Number is that of the FenceAsk which a FenceDone answers.
	Number uint64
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
	dst = append(dst, byte(c.Step))
	return appendUint(dst, c.Number)
}

func (c *Fence) decode(r *reader) {
	c.Conn = ConnID(r.Uint())
	c.Request = r.Uint()
	r.Fill(c.Session[:])
	c.Step = FenceStep(r.Byte())
	c.Number = r.Uint()
	if c.Step < FenceAsk || c.Step > FenceClose {
		r.Failf("unknown fence step")
	}
}
