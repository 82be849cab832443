package core

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// The channels. Those from 2 to 9 are for brokers among themselves.
const (
	// ChannelPing carries pings, the topology and disconnects.
	ChannelPing = 0
	// ChannelControl creates sessions.
	ChannelControl = 1
	// FirstSessionChannel is the lowest channel that a client may choose for a session.
	FirstSessionChannel = 10
)

// FrameHeaderSize is the size in bytes of a frame's length, type and channel.
const FrameHeaderSize = 13

const lengthSize = 4

// The errors of ParseFrame and Decode wrap one of these. They never quote the input.
var (
	ErrMalformed   = errors.New("malformed core packet")
	ErrUnknownType = errors.New("unknown core packet")
	ErrTooLarge    = errors.New("core frame too large")
)

// Frame is a packet that has not been decoded.
type Frame struct {
	Type    Type
	Channel int64
	// Fields aliases the input.
	Fields []byte
}

// ParseFrame returns the frame at the start of b and its size n. If b holds only a part of it, n is 0. A frame of more
// than limit bytes is ErrTooLarge as soon as b holds its length.
func ParseFrame(b []byte, limit int) (f Frame, n int, err error) {
	if len(b) < lengthSize {
		return Frame{}, 0, nil
	}
	size := lengthSize + int64(int32(binary.BigEndian.Uint32(b)))
	switch {
	case size < FrameHeaderSize:
		return Frame{}, 0, fmt.Errorf("%w: a frame of %d bytes is shorter than its header", ErrMalformed, size)
	case size > int64(limit):
		return Frame{}, 0, fmt.Errorf("%w: it has %d bytes, and the limit is %d", ErrTooLarge, size, limit)
	case size > int64(len(b)):
		return Frame{}, 0, nil
	}
	channel := int64(binary.BigEndian.Uint64(b[lengthSize+1:]))
	return Frame{Type: Type(b[lengthSize]), Channel: channel, Fields: b[FrameHeaderSize:size:size]}, int(size), nil
}

// PeekFrame returns the channel and the size in bytes of a frame whose start ParseFrame has not refused. The size is 0
// if b is shorter than the header.
func PeekFrame(b []byte) (channel int64, size int) {
	if len(b) < FrameHeaderSize {
		return 0, 0
	}
	return int64(binary.BigEndian.Uint64(b[lengthSize+1:])), lengthSize + int(binary.BigEndian.Uint32(b))
}

// Codec decodes and encodes the packets of one connection. It is not safe for concurrent use.
type Codec struct {
	// Version selects the layouts. It may change between calls.
	Version Version

	coder coder
	// The packets that occur once for each message or transaction are reused.
	send           Send
	receive        Receive
	ack            Ack
	commit         Commit
	ok             OK
	consumerCredit ConsumerCredit
	creditRequest  CreditRequest
}

// Decode returns the packet in f. It ignores bytes after the last known field, because packets grow at their end.
//
// A Send, Receive, Ack, Commit, OK, ConsumerCredit or CreditRequest is overwritten by the next call of Decode.
func (c *Codec) Decode(f Frame) (Packet, error) {
	p := c.emptyPacket(f.Type)
	if p == nil {
		return nil, fmt.Errorf("%w: %v", ErrUnknownType, f.Type)
	}
	c.coder.begin(true, f.Fields, c.Version, f.Type)
	p.fields(&c.coder)
	c.coder.Rest = nil
	if c.coder.Failed() {
		return nil, fmt.Errorf("%w: %v: %s", ErrMalformed, f.Type, c.coder.Failure)
	}
	return p, nil
}

func (c *Codec) emptyPacket(t Type) Packet {
	switch t {
	case TypeSend:
		return cleared(&c.send)
	case TypeReceive:
		return cleared(&c.receive)
	case TypeAck, TypeIndividualAck:
		return cleared(&c.ack)
	case TypeCommit:
		return cleared(&c.commit)
	case TypeOK:
		return cleared(&c.ok)
	case TypeConsumerCredit:
		return cleared(&c.consumerCredit)
	case TypeCreditRequest:
		return cleared(&c.creditRequest)
	default:
		if create := constructors[uint8(t)]; create != nil {
			return create()
		}
		return nil
	}
}

func cleared[T any](p *T) *T {
	var zero T
	*p = zero
	return p
}

// Release drops the codec's references to decoded frames, so that an idle connection does not keep a large buffer
// alive. It invalidates the last Send and Receive.
func (c *Codec) Release() { c.send, c.receive = Send{}, Receive{} }

// Append appends a frame with the packet to dst.
func (c *Codec) Append(dst []byte, channel int64, p Packet) []byte {
	start, t := len(dst), p.wireType(c.Version)
	dst = binary.BigEndian.AppendUint64(append(dst, 0, 0, 0, 0, byte(t)), uint64(channel))
	c.coder.begin(false, dst, c.Version, t)
	c.coder.frameStart = start
	p.fields(&c.coder)
	dst, c.coder.out = c.coder.out, nil
	binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start-lengthSize))
	return dst
}
