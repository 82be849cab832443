// Package keys encodes the keys under which the replicated state is stored. A key consists of the Raft group (2 bytes),
// a kind (1 byte) and fields that depend on the kind. All integers are big-endian, so keys sort in numeric order.
// docs/format/state.md specifies the keys and their values.
package keys

import "encoding/binary"

// HeaderSize is the length of a key's group and kind.
const HeaderSize = 3

// The kinds of keys, each with its fields and their sizes in bytes. A node loads the kinds in this order, so a
// record normally refers only to lower kinds. The values are on disk and must never change. An incarnation is
// the ID of an address, and message is a sequence number within that address.
const (
	Level           = 0x00
	Clock           = 0x01
	Cluster         = 0x02
	Node            = 0x03 // node(8)
	Part            = 0x04 // node(8) command(8) offset(8)
	Member          = 0x05 // node(8)
	JoinToken       = 0x06 // hash(32)
	Configuration   = 0x07
	Seed            = 0x08
	User            = 0x09 // name
	TimeSet         = 0x0a
	Skip            = 0x0b // index(8)
	Policy          = 0x0c // pattern
	Access          = 0x0d // role(1) name
	SendClock       = 0x0e // name
	UnconfirmedTime = 0x0f
	Conn            = 0x10 // conn(8)
	Session         = 0x11 // session(16)
	Progress        = 0x12 // session(16)
	Outcome         = 0x13 // session(16) number(8)
	Stream          = 0x14 // stream(8)
	Refusal         = 0x15 // stream(8) number(8)
	Sender          = 0x16 // conn(8) link(4)
	Results         = 0x17 // results(8)
	Result          = 0x18 // results(8) incarnation(8) message(8) attempt(4)
	Window          = 0x19 // window(8)
	StoredID        = 0x1a // window(8) slot(1)
	Duplicates      = 0x1b // window(8)
	DuplicateID     = 0x1c // window(8) number(8)
	Branch          = 0x1d // branch(8)
	Address         = 0x20 // incarnation(8)
	AddressPosition = 0x21 // incarnation(8)
	Subscription    = 0x22 // subscription(8)
	Position        = 0x23 // subscription(8)
	Link            = 0x24 // link(8)
	Credit          = 0x25 // link(8)
	Group           = 0x26 // subscription(8) group(4)
	Pause           = 0x27 // incarnation(8), optionally subscription(8)
	Sweep           = 0x28 // incarnation(8)
	Disposal        = 0x29 // subscription(8)
	Indexes         = 0x2a // incarnation(8)
	Shedding        = 0x2b
	HistoryGap      = 0x2c
	Bypass          = 0x2d // link(8)
	Pace            = 0x2e // subscription(8) group(4)
	Message         = 0x30 // incarnation(8) message(8)
	Overlay         = 0x31 // incarnation(8) message(8)
	Moved           = 0x32 // incarnation(8) message(8)
	Delivery        = 0x33 // incarnation(8) subscription(8) message(8)
	Newest          = 0x34 // incarnation(8) hash(16)
	Bridge          = 0x40 // bridge(8)
	BridgeClaim     = 0x41 // claim(8)
	Route           = 0x42 // name
	Backup          = 0x43
	Schedule        = 0x44 // name
	ScheduleStatus  = 0x45 // name
	Replay          = 0x48 // replay(8)
	Body            = 0x80 // incarnation(8) message(8)
	BodyEnd         = 0x81 // not a kind: the end of the range of bodies
)

// Append appends a key's group and kind to dst.
func Append(dst []byte, group uint16, kind byte) []byte {
	return append(dst, byte(group>>8), byte(group), kind)
}

// AppendID appends a key that consists of, or starts with, an ID.
func AppendID[ID ~uint64](dst []byte, group uint16, kind byte, id ID) []byte {
	return binary.BigEndian.AppendUint64(Append(dst, group, kind), uint64(id))
}

// AppendNumbered appends a key that consists of an ID and a number, such as an incarnation and a sequence number.
func AppendNumbered[ID ~uint64](dst []byte, group uint16, kind byte, id ID, number uint64) []byte {
	return binary.BigEndian.AppendUint64(AppendID(dst, group, kind, id), number)
}

// AppendOutcome appends the key of a transaction's outcome.
func AppendOutcome(dst []byte, group uint16, session [16]byte, number uint64) []byte {
	return binary.BigEndian.AppendUint64(append(Append(dst, group, Outcome), session[:]...), number)
}

// AppendPart appends the key of one part of a large command.
func AppendPart(dst []byte, group uint16, node, command, offset uint64) []byte {
	return binary.BigEndian.AppendUint64(AppendNumbered(dst, group, Part, node, command), offset)
}

// AppendDelivery appends the key of a delivery. subscription is 0 for a queue.
func AppendDelivery(dst []byte, group uint16, incarnation, subscription, seq uint64) []byte {
	return binary.BigEndian.AppendUint64(AppendNumbered(dst, group, Delivery, incarnation, subscription), seq)
}

// AppendSender appends the key of a sender link.
func AppendSender(dst []byte, group uint16, conn uint64, link uint32) []byte {
	return binary.BigEndian.AppendUint32(AppendID(dst, group, Sender, conn), link)
}

// AppendResult appends the key of one settlement in a link's results.
func AppendResult(dst []byte, group uint16, results, incarnation, seq uint64, attempt uint32) []byte {
	dst = binary.BigEndian.AppendUint64(AppendNumbered(dst, group, Result, results, incarnation), seq)
	return binary.BigEndian.AppendUint32(dst, attempt)
}

// AppendStoredID appends the key of one slot of a resend window, which is a ring of a sender link's latest
// message-ids.
func AppendStoredID(dst []byte, group uint16, window uint64, slot int) []byte {
	return append(AppendID(dst, group, StoredID, window), byte(slot))
}

// AppendGroup appends the key of a message group's owner or pace. group is the Raft group, and id the message group.
func AppendGroup(dst []byte, group uint16, kind byte, subscription uint64, id uint32) []byte {
	return binary.BigEndian.AppendUint32(AppendID(dst, group, kind, subscription), id)
}

// PrefixEnd returns the smallest key that is greater than all keys with that prefix. The prefix must have a
// byte other than 0xff.
func PrefixEnd(prefix []byte) []byte {
	end := append([]byte(nil), prefix...)
	for i := len(end) - 1; i >= 0; i-- {
		if end[i]++; end[i] != 0 {
			return end[:i+1]
		}
	}
	return end
}
