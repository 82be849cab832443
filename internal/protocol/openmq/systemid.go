package openmq

import (
	"bytes"
	"encoding/binary"
	"strconv"

	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/wire"
)

// SystemID names a message in acknowledgements: a time (8 bytes), an address (16), a port (4) and a sequence number
// (4). The client derives JMSTimestamp from it, and JMSMessageID too unless the packet has an item for that.
type SystemID [32]byte

// The offsets of the fields of a SystemID.
const (
	atAddress  = 8
	atPort     = 24
	atSequence = 28
)

// The starts of addresses that end with an IPv4 address. In the first form, six bytes that stand for a MAC address and
// two bytes of 0xff come in between.
const (
	addressWithMAC = "\xff\x00\x00\x00"
	addressIPv4    = "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\xff\xff"
)

// deliveryMarker takes the place of the port and the sequence number in a DeliverySystemID. No port is this large.
const deliveryMarker = "OnceMQ\x00\x01"

// NewSystemID returns the id with these fields. The time is in milliseconds since 1970.
func NewSystemID(time int64, address [16]byte, port, sequence uint32) (id SystemID) {
	binary.BigEndian.PutUint64(id[:], uint64(time))
	copy(id[atAddress:], address[:])
	binary.BigEndian.PutUint32(id[atPort:], port)
	binary.BigEndian.PutUint32(id[atSequence:], sequence)
	return id
}

// DeliverySystemID returns an id for a stored message, made of its address's incarnation and its number there.
func DeliverySystemID(timestamp int64, incarnation, message uint64) (id SystemID) {
	binary.BigEndian.PutUint64(id[:], uint64(timestamp))
	binary.BigEndian.PutUint64(id[atAddress:], incarnation)
	binary.BigEndian.PutUint64(id[atAddress+8:], message)
	copy(id[atPort:], deliveryMarker)
	return id
}

// Delivery is the inverse of DeliverySystemID. It reports false for any other id.
func (id SystemID) Delivery() (incarnation, message uint64, ok bool) {
	if string(id[atPort:]) != deliveryMarker {
		return 0, 0, false
	}
	return binary.BigEndian.Uint64(id[atAddress:]), binary.BigEndian.Uint64(id[atAddress+8:]), true
}

// MessageSystemID returns the id under which an Open MQ client sent m, and reports false for other messages. Several
// stored messages can share that id, for example the dead letters of two subscriptions. It is never a DeliverySystemID.
func MessageSystemID(m *jms.Message) (SystemID, bool) {
	id, ok := ParseMessageID(m.MessageID)
	if !ok || id.Time() != m.Timestamp || string(id[atPort:]) == deliveryMarker {
		return SystemID{}, false
	}
	return id, true
}

// Time returns the id's time in milliseconds since 1970.
func (id SystemID) Time() int64 { return int64(binary.BigEndian.Uint64(id[:])) }

// AppendMessageID appends the JMSMessageID that a client derives from the id.
func (id SystemID) AppendMessageID(dst []byte) []byte {
	dst = strconv.AppendInt(append(dst, "ID:"...), int64(int32(binary.BigEndian.Uint32(id[atSequence:]))), 10)
	dst = appendAddress(append(dst, '-'), id[atAddress:atPort])
	dst = strconv.AppendInt(append(dst, '-'), int64(int32(binary.BigEndian.Uint32(id[atPort:]))), 10)
	return strconv.AppendInt(append(dst, '-'), id.Time(), 10)
}

// spells reports whether a client derives this JMSMessageID from the id.
func (id SystemID) spells(messageID []byte) bool {
	var buf [96]byte
	return bytes.Equal(id.AppendMessageID(buf[:0]), messageID)
}

func appendAddress(dst, address []byte) []byte {
	switch {
	case hasPrefix(address, addressIPv4):
		return appendGroups(dst, address[12:], 1, 10, '.')
	case hasPrefix(address, addressWithMAC) && hasPrefix(address[10:], "\xff\xff"):
		dst = appendGroups(dst, address[12:], 1, 10, '.')
		return append(appendGroups(append(dst, '('), address[4:10], 1, 16, ':'), ')')
	}
	return appendGroups(dst, address, 2, 16, ':')
}

// appendGroups appends each group of width bytes as a number.
func appendGroups(dst, b []byte, width, base int, separator byte) []byte {
	for in := (wire.Reader{Rest: b}); len(in.Rest) > 0; {
		dst = append(strconv.AppendUint(dst, in.Number(width), base), separator)
	}
	return dst[:len(dst)-1]
}

// ParseMessageID is the inverse of AppendMessageID. It reports false for any text that no id gives.
func ParseMessageID(messageID []byte) (SystemID, bool) {
	in := wire.Reader{Rest: messageID}
	if !in.Skip("ID:") {
		return SystemID{}, false
	}
	// The fields are read leniently, because the id is compared with the text at the end.
	sequence := scanNumber(&in, 10)
	var address [16]byte
	if bytes.IndexByte(in.Rest, '.') < 0 {
		for i := 0; i < len(address); i += 2 {
			binary.BigEndian.PutUint16(address[i:], uint16(scanNumber(&in, 16)))
		}
	} else {
		copy(address[:], addressIPv4)
		for i := range 4 {
			address[12+i] = byte(scanNumber(&in, 10))
		}
		if bytes.IndexByte(in.Rest, ')') >= 0 {
			copy(address[:], addressWithMAC)
			for i := range 6 {
				address[4+i] = byte(scanNumber(&in, 16))
			}
			in.Skip("-")
		}
	}
	port := scanNumber(&in, 10)
	if id := NewSystemID(scanNumber(&in, 10), address, uint32(port), uint32(sequence)); id.spells(messageID) {
		return id, true
	}
	return SystemID{}, false
}

// scanNumber reads a signed number in base 10 or 16, and the byte after it.
func scanNumber(in *wire.Reader, base int64) (n int64) {
	sign := int64(1)
	if in.Skip("-") {
		sign = -1
	}
	for {
		switch c := int64(in.Number(1)); {
		case c >= '0' && c <= '9':
			n = n*base + c - '0'
		case c >= 'a' && c <= 'f':
			n = n*base + c - 'a' + 10
		default:
			return sign * n
		}
	}
}
