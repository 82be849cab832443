package openmq

import (
	"encoding/binary"
	"fmt"

	"github.com/oncemq/oncemq/internal/protocol/wire"
)

// Magic is the first four bytes of every packet.
const Magic = "\x1b\xff\xe3\xc2"

// HeaderSize is the size in bytes of a packet's fixed part. Items, properties and the body follow it.
const HeaderSize = 72

const packetVersion = 301

// The offsets of the fields in the fixed part.
const (
	atVersion          = 4
	atType             = 6
	atSize             = 8
	atExpiration       = 12
	atSystemID         = 20
	atPropertiesOffset = 52
	atPropertiesSize   = 56
	atPriority         = 60
	atFlags            = 62
	atRequest          = 64
)

// Packet is one request, reply or message.
type Packet struct {
	Type     Type
	Flags    Flags
	Priority uint8
	// Expiration is in milliseconds since 1970, or 0 for never.
	Expiration int64
	ID         SystemID
	// Request is the number of a request, which its reply repeats. In a delivered message it is the consumer's id.
	Request    int64
	Items      Items
	Properties Properties
	Body       []byte
}

// Reset makes p an empty packet. It keeps the memory of properties that were added.
func (p *Packet) Reset(t Type, request int64) {
	*p = Packet{Type: t, Request: request, Properties: p.Properties.emptied()}
}

// PacketSize returns the size of the packet that b starts with, or 0 if b is too short to tell. If the size exceeds
// limit, it is returned together with ErrTooLarge.
func PacketSize(b []byte, limit int) (int, error) {
	if n := min(len(b), len(Magic)); string(b[:n]) != Magic[:n] {
		return 0, malformed("a packet does not start with the magic number")
	}
	if len(b) < atSize+4 {
		return 0, nil
	}
	if version := binary.BigEndian.Uint16(b[atVersion:]); version != packetVersion {
		return 0, malformed("packet version %d is not supported, only %d", version, packetVersion)
	}
	size := int(int32(binary.BigEndian.Uint32(b[atSize:])))
	if size < HeaderSize {
		return 0, malformed("a packet declares a size of %d bytes, less than its header", size)
	} else if size > limit {
		return size, fmt.Errorf("%w: a packet of %d bytes; the limit is %d", ErrTooLarge, size, limit)
	}
	return size, nil
}

// Parse replaces p with the packet that is all of b, and aliases b.
func (p *Packet) Parse(b []byte) error {
	if size, err := PacketSize(b, len(b)); size != len(b) || size == 0 {
		if size == 0 && err != nil {
			return err
		}
		return malformed("a packet of %d bytes declares another size", len(b))
	}
	if err := p.ParseHeader(b); err != nil {
		return err
	}
	in := wire.Reader{Rest: b[binary.BigEndian.Uint32(b[atPropertiesOffset:]):]}
	properties := in.Take(int(binary.BigEndian.Uint32(b[atPropertiesSize:])))
	if in.Failed() {
		return malformed("the properties of %v end after the packet", p.Type)
	}
	p.Body = in.Rest
	return p.Properties.parse(properties)
}

// ParseHeader reads the fixed part from the start of a packet that PacketSize has checked, and the items too if b
// contains them. This is enough to refuse a packet that is too large to be read.
func (p *Packet) ParseHeader(b []byte) error {
	if len(b) < HeaderSize {
		return malformed("a packet of %d bytes is shorter than its header", len(b))
	}
	p.Reset(Type(binary.BigEndian.Uint16(b[atType:])), int64(binary.BigEndian.Uint64(b[atRequest:])))
	p.Flags, p.Priority = Flags(binary.BigEndian.Uint16(b[atFlags:])), b[atPriority]
	p.Expiration, p.ID = int64(binary.BigEndian.Uint64(b[atExpiration:])), SystemID(b[atSystemID:])
	end := binary.BigEndian.Uint32(b[atPropertiesOffset:])
	if end < HeaderSize || end > binary.BigEndian.Uint32(b[atSize:]) {
		return malformed("the properties of %v start at offset %d, outside the packet", p.Type, end)
	} else if uint64(end) > uint64(len(b)) {
		return nil
	}
	return p.Items.parse(b[HeaderSize:end])
}

// Append appends the packet. An item that is longer than 32,767 bytes is truncated.
func (p *Packet) Append(dst []byte) []byte {
	start := len(dst)
	dst = p.Properties.append(p.appendHeader(dst))
	return finishPacket(append(dst, p.Body...), start, len(dst))
}

// appendHeader appends the fixed part and the items. finishPacket fills in the sizes.
func (p *Packet) appendHeader(dst []byte) []byte {
	var fixed [HeaderSize]byte
	copy(fixed[:], Magic)
	binary.BigEndian.PutUint16(fixed[atVersion:], packetVersion)
	binary.BigEndian.PutUint16(fixed[atType:], uint16(p.Type))
	binary.BigEndian.PutUint64(fixed[atExpiration:], uint64(p.Expiration))
	copy(fixed[atSystemID:], p.ID[:])
	fixed[atPriority] = p.Priority
	binary.BigEndian.PutUint16(fixed[atFlags:], uint16(p.Flags))
	binary.BigEndian.PutUint64(fixed[atRequest:], uint64(p.Request))
	start := len(dst)
	dst = p.Items.append(append(dst, fixed[:]...))
	binary.BigEndian.PutUint32(dst[start+atPropertiesOffset:], uint32(len(dst)-start))
	return dst
}

// finishPacket completes the packet at the end of dst. start and body are offsets in dst.
func finishPacket(dst []byte, start, body int) []byte {
	packet := dst[start:]
	properties := binary.BigEndian.Uint32(packet[atPropertiesOffset:])
	binary.BigEndian.PutUint32(packet[atSize:], uint32(len(packet)))
	binary.BigEndian.PutUint32(packet[atPropertiesSize:], uint32(body-start)-properties)
	return dst
}

// SetFlags adds flags to an encoded packet.
func SetFlags(packet []byte, f Flags) {
	binary.BigEndian.PutUint16(packet[atFlags:], binary.BigEndian.Uint16(packet[atFlags:])|uint16(f))
}
