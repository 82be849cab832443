package openmq

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/protocol/wire"
)

// Ack names one delivery in the body of ACKNOWLEDGE or REDELIVER.
type Ack struct {
	Consumer int64
	ID       SystemID
}

const ackSize = 8 + len(SystemID{})

// ParseAcks appends the deliveries that a body names to dst.
func ParseAcks(dst []Ack, body []byte) ([]Ack, error) {
	if len(body)%ackSize != 0 {
		return dst, malformed("a list of acknowledgements has %d bytes, not a multiple of %d", len(body), ackSize)
	}
	for ; len(body) > 0; body = body[ackSize:] {
		dst = append(dst, Ack{Consumer: int64(binary.BigEndian.Uint64(body)), ID: SystemID(body[8:])})
	}
	return dst, nil
}

// AppendAck appends one delivery to a body.
func AppendAck(dst []byte, a Ack) []byte {
	return append(binary.BigEndian.AppendUint64(dst, uint64(a.Consumer)), a.ID[:]...)
}

// ParseSystemIDs appends the ids in the body of DELIVER, BROWSE_REPLY or DELETE_CONSUMER to dst.
func ParseSystemIDs(dst []SystemID, body []byte) ([]SystemID, error) {
	const size = len(SystemID{})
	if len(body)%size != 0 {
		return dst, malformed("a list of message ids has %d bytes, not a multiple of %d", len(body), size)
	}
	for ; len(body) > 0; body = body[size:] {
		dst = append(dst, SystemID(body))
	}
	return dst, nil
}

// Xid names a branch of an XA transaction. Global and Branch have at most 64 bytes each.
type Xid struct {
	Format         int32
	Global, Branch []byte
}

const maxXidPart = 64

// XidSize is the size in bytes of an encoded Xid.
const XidSize = 8 + 2*maxXidPart

// The values of the property JMQXAFlags, from the XA specification.
const (
	XAJoin      = 0x200000
	XAEndScan   = 0x800000
	XAStartScan = 0x1000000
	XASuspend   = 0x2000000
	XASuccess   = 0x4000000
	XAResume    = 0x8000000
	XAFail      = 0x20000000
	XAOnePhase  = 0x40000000
)

// ParseXid reads a body that is one xid.
func ParseXid(body []byte) (Xid, error) {
	if len(body) != XidSize {
		return Xid{}, malformed("an xid has %d bytes instead of %d", len(body), XidSize)
	}
	in := wire.Reader{Rest: body}
	format := in.Number(4)
	global := in.Number(2)
	branch := in.Number(2)
	if global > maxXidPart || branch > maxXidPart {
		return Xid{}, malformed("the parts of an xid have %d and %d bytes; the limit is %d", global, branch, maxXidPart)
	}
	return Xid{int32(format), in.Take(maxXidPart)[:global:global], in.Take(maxXidPart)[:branch:branch]}, nil
}

// Append appends the xid. A part that is too long is truncated.
func (x Xid) Append(dst []byte) []byte {
	var b [XidSize]byte
	binary.BigEndian.PutUint32(b[:], uint32(x.Format))
	binary.BigEndian.PutUint16(b[4:], uint16(copy(b[8:8+maxXidPart], x.Global)))
	binary.BigEndian.PutUint16(b[6:], uint16(copy(b[8+maxXidPart:], x.Branch)))
	return append(dst, b[:]...)
}

// ParseCredentials reads the body of AUTHENTICATE. The meaning of proof depends on the type of authentication.
func ParseCredentials(body []byte) (user, proof string, err error) {
	in := wire.Reader{Rest: body}
	user, userOK := decodeUTF(in.Sized(2))
	proof, proofOK := decodeUTF(in.Sized(2))
	if in.Failed() || !userOK || !proofOK || len(in.Rest) > 0 {
		return "", "", malformed("the credentials are not two strings")
	}
	return user, proof, nil
}

// AppendCredentials appends the body of AUTHENTICATE.
func AppendCredentials(dst []byte, user, proof string) []byte {
	return appendTruncatedUTF(appendTruncatedUTF(dst, user), proof)
}
