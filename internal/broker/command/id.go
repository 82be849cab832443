package command

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// positionBits is the width of a command's position in an ID that consists of an entry index and a position. An
// entry can therefore hold at most 65,536 commands.
const positionBits = 16

// MaxPosition is the highest position that a command can have in its entry.
const MaxPosition = 1<<positionBits - 1

// NodeID is a node's Raft ID. IDs start at 1 and are never reused [8.2]. Zero means no node.
type NodeID uint64

// Epoch identifies one incarnation of a node. It is the index of the entry that applied the node's NodeUp
// [1.2]. Zero means no epoch.
type Epoch uint64

// ConnID identifies a connection, and is never reused. It consists of the entry index (48 bits) and the
// position (16 bits) of the connection's ConnOpen [1.4]. It is zero in commands that the node itself proposes,
// such as admin requests.
type ConnID uint64

// Incarnation identifies an address from its creation to its deletion. It consists of the entry index (48 bits)
// and the position (16 bits) of the command that created it. A recreated queue has a new incarnation, so late
// commands for the old one cannot affect it. Zero means no address.
type Incarnation uint64

// IndexPosition packs an entry index and a position (at most MaxPosition) into the value of a ConnID or an
// Incarnation.
func IndexPosition(index uint64, position int) uint64 {
	return index<<positionBits | uint64(position)&MaxPosition
}

// SplitIndexPosition is the inverse of IndexPosition.
func SplitIndexPosition(v uint64) (index uint64, position int) {
	return v >> positionBits, int(v & MaxPosition)
}

// SessionID identifies a resumable session or a transaction token (C1). It consists of the timeline (2 bytes),
// the Raft group (2), the entry index (6) and position (2) of the command that opened it, and the first 4 bytes
// of the client's nonce, all big-endian. The zero value means no session.
type SessionID [16]byte

// NewSessionID returns the ID of the session opened by the command at the given position in entry index.
func NewSessionID(timeline, group uint16, index uint64, position int, nonce [4]byte) SessionID {
	var s SessionID
	binary.BigEndian.PutUint16(s[0:], timeline)
	binary.BigEndian.PutUint16(s[2:], group)
	binary.BigEndian.PutUint64(s[4:], IndexPosition(index, position))
	copy(s[12:], nonce[:])
	return s
}

// IsZero reports whether s is the zero value.
func (s SessionID) IsZero() bool { return s == SessionID{} }

// Timeline returns the timeline in which the session was opened (C1, C5).
func (s SessionID) Timeline() uint16 { return binary.BigEndian.Uint16(s[0:]) }

// Group returns the Raft group that stores the session's outcomes.
func (s SessionID) Group() uint16 { return binary.BigEndian.Uint16(s[2:]) }

// String returns 32 hex digits, which is how a transaction token is written.
func (s SessionID) String() string { return hex.EncodeToString(s[:]) }

// ParseToken is the inverse of SessionID.String.
func ParseToken(text string) (s SessionID, ok bool) {
	if len(text) != hex.EncodedLen(len(s)) {
		return s, false
	}
	_, err := hex.Decode(s[:], []byte(text))
	return s, err == nil
}

// TxID identifies a transaction, and is never reused (C1). It consists of a SessionID and a big-endian number
// of 8 bytes, and also serves as the AMQP txn-id. The zero value means a transaction without an ID, whose
// outcome cannot be queried.
type TxID [24]byte

// NewTxID returns the ID of transaction number n in session s.
func NewTxID(s SessionID, n uint64) TxID {
	var t TxID
	copy(t[:], s[:])
	binary.BigEndian.PutUint64(t[16:], n)
	return t
}

// IsZero reports whether t is the zero value.
func (t TxID) IsZero() bool { return t == TxID{} }

// Session returns the session that t belongs to.
func (t TxID) Session() (s SessionID) { copy(s[:], t[:16]); return s }

// Number returns t's number within its session, starting at 1.
func (t TxID) Number() uint64 { return binary.BigEndian.Uint64(t[16:]) }

// String returns the form "token/n" of amqp-extensions.md: the session in hex, a slash, and the decimal number.
func (t TxID) String() string {
	return t.Session().String() + "/" + strconv.FormatUint(t.Number(), 10)
}

// ErrBadToken is wrapped by ParseTokenTx's errors.
var ErrBadToken = errors.New("oncemq: not a token/number")

// ParseTokenTx parses "token/n" or "token/n/operations"; see amqp-extensions.md. For the first form, operations
// is -1.
func ParseTokenTx(text string) (tx TxID, operations int64, err error) {
	parts := strings.Split(text, "/")
	if len(parts) < 2 || len(parts) > 3 || len(parts[0]) != 32 {
		return TxID{}, -1, fmt.Errorf("%w: %.80q (want 32 hex digits, /, n and perhaps /operations)", ErrBadToken, text)
	}
	s, ok := ParseToken(parts[0])
	if !ok {
		return TxID{}, -1, fmt.Errorf("%w: token %.80q isn't hex", ErrBadToken, parts[0])
	}
	n, err := strconv.ParseUint(parts[1], 10, 64)
	if err != nil || n == 0 {
		return TxID{}, -1, fmt.Errorf("%w: number %.80q (want 1 and up)", ErrBadToken, parts[1])
	}
	operations = -1
	if len(parts) == 3 {
		ops, err := strconv.ParseUint(parts[2], 10, 31)
		if err != nil {
			return TxID{}, -1, fmt.Errorf("%w: operations %.80q", ErrBadToken, parts[2])
		}
		operations = int64(ops)
	}
	return NewTxID(s, n), operations, nil
}

// DeliveryRef identifies one delivery to a link. Message is the message's number in its address. Attempt starts
// at 1 and increases with every delivery of the message, and users see it as the fencing number. A command that
// refers to an old attempt changes nothing.
type DeliveryRef struct {
	Message uint64
	Attempt uint32
}
