package openwire

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// Version is a version of the protocol. A connection uses the lower of those that its two sides offer.
type Version int32

// The versions that a Codec has.
const (
	MinVersion Version = 9
	// Version10 adds MessageID.Text, ConsumerInfo.ClientID and Message.FirstOfGroup. Later versions change nothing
	// that clients use.
	Version10  Version = 10
	MaxVersion Version = 12
)

// FrameHeaderSize is the size in bytes of a frame's length and type.
const FrameHeaderSize = 5

const lengthSize = 4

// The errors of ParseFrame and Decode wrap one of these. They never quote the input.
var (
	ErrMalformed   = errors.New("malformed OpenWire command")
	ErrUnknownType = errors.New("unsupported OpenWire command")
	ErrTooLarge    = errors.New("OpenWire frame too large")
)

// Frame is a command that has not been decoded.
type Frame struct {
	Type Type
	// Fields aliases the input.
	Fields []byte
}

// FrameSize returns the size in bytes that the frame at the start of b declares, or 0 if b does not hold its length.
func FrameSize(b []byte) int64 {
	if len(b) < lengthSize {
		return 0
	}
	return lengthSize + int64(binary.BigEndian.Uint32(b))
}

// ParseFrame returns the frame at the start of b and its size n. If b holds only a part of it, n is 0. A frame of more
// than limit bytes is ErrTooLarge as soon as b holds its length.
func ParseFrame(b []byte, limit int) (f Frame, n int, err error) {
	size := FrameSize(b)
	switch {
	case size == lengthSize:
		return Frame{}, 0, fmt.Errorf("%w: the frame is empty", ErrMalformed)
	case size > int64(limit):
		return Frame{}, 0, fmt.Errorf("%w: it has %d bytes, and the limit is %d", ErrTooLarge, size, limit)
	case size == 0 || size > int64(len(b)):
		return Frame{}, 0, nil
	}
	return Frame{Type: Type(b[lengthSize]), Fields: b[FrameHeaderSize:size:size]}, int(size), nil
}

// Codec decodes and encodes the commands of one connection. It is not safe for concurrent use.
type Codec struct {
	// Version selects the layouts, and may change between calls. WireFormatInfo and the responses do not depend on it.
	Version Version
	// Jakarta makes Append name the exceptions of javax.jms as those of jakarta.jms.
	Jakarta bool

	coder coder
}

// Decode returns the command in f, which belongs to the caller.
func (c *Codec) Decode(f Frame) (Command, error) {
	command := newCommand(f.Type)
	if command == nil {
		return nil, fmt.Errorf("%w: %v", ErrUnknownType, f.Type)
	}
	c.coder.begin(true, f.Fields, c.Version)
	c.coder.command(command)
	c.coder.end()
	if c.coder.Failed() {
		return nil, fmt.Errorf("%w: %v: %s", ErrMalformed, f.Type, c.coder.Failure)
	}
	return command, nil
}

// Append appends a frame with the command to dst. A string loses its end if its encoding exceeds 65,535 bytes, and so
// does a list of more than MaxListItems.
func (c *Codec) Append(dst []byte, command Command) []byte {
	start := len(dst)
	c.coder.begin(false, append(dst, 0, 0, 0, 0, byte(command.Type())), c.Version)
	c.coder.jakarta = c.Jakarta
	c.coder.command(command)
	dst, c.coder.out = c.coder.out, nil
	binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start-lengthSize))
	return dst
}
