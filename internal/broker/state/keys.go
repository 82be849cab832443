package state

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// The kinds of keys. The kind is a key's third byte, after the group, and the comments give the rest. Load
// reads the kinds in this order, so a record refers only to lower kinds. The values are on disk and must never
// change (docs/format/state.md).
const (
	keyLevel         = 0x00
	keyClock         = 0x01
	keyCluster       = 0x02
	keyNode          = 0x03 // node(8)
	keyPart          = 0x04 // node(8) command(8) offset(8)
	keyMember        = 0x05 // node(8)
	keyToken         = 0x06 // hash(32)
	keyConfiguration = 0x07
	keySeed          = 0x08
	keyUser          = 0x09 // name
	keyTimeSet       = 0x0a
	keySkip          = 0x0b // index(8)
	keyPolicy        = 0x0c // pattern
	keyAccess        = 0x0d // role(1) name
	keySendClock     = 0x0e // name
	keyConn          = 0x10 // conn(8)
	keySession       = 0x11 // session(16)
	keyProgress      = 0x12 // session(16)
	keyOutcome       = 0x13 // session(16) number(8)
	keyStream        = 0x14 // stream(8)
	keyRefusal       = 0x15 // stream(8) number(8)
	keySender        = 0x16 // conn(8) link(4)
	keyResults       = 0x17 // results(8)
	keyResult        = 0x18 // results(8) incarnation(8) message(8) attempt(4)
	keyWindow        = 0x19 // window(8)
	keyStoredID      = 0x1a // window(8) slot(1)
	keyDuplicates    = 0x1b // window(8)
	keyDuplicateID   = 0x1c // window(8) number(8)
	keyBranch        = 0x1d // branch(8)
	keyQueue         = 0x20 // incarnation(8)
	keyPlace         = 0x21 // incarnation(8)
	keySubscription  = 0x22 // subscription(8)
	keyPosition      = 0x23 // subscription(8)
	keyLink          = 0x24 // link(8)
	keyAllowance     = 0x25 // link(8)
	keyGroup         = 0x26 // subscription(8) group(4)
	keyPause         = 0x27 // incarnation(8), optionally subscription(8)
	keySweep         = 0x28 // incarnation(8)
	keyMessage       = 0x30 // incarnation(8) message(8)
	keyOverlay       = 0x31 // incarnation(8) message(8)
	keyMoved         = 0x32 // incarnation(8) message(8)
	keyDelivery      = 0x33 // incarnation(8) subscription(8) message(8)
	keyNewest        = 0x34 // incarnation(8) hash(16)
	keyBody          = 0x80 // incarnation(8) message(8)
	keyBodyBehind    = 0x81
)

func appendKey(dst []byte, group uint16, kind byte) []byte {
	return append(dst, byte(group>>8), byte(group), kind)
}

func appendMessageKey(dst []byte, group uint16, kind byte, inc command.Incarnation, message uint64) []byte {
	dst = appendKey(dst, group, kind)
	dst = binary.BigEndian.AppendUint64(dst, uint64(inc))
	return binary.BigEndian.AppendUint64(dst, message)
}

// MessageKey appends the key of a message's body to dst. To read a message, use ReadMessage, which also finds
// its head and follows a dead letter's reference to its body.
func MessageKey(dst []byte, group uint16, inc command.Incarnation, message uint64) []byte {
	return appendMessageKey(dst, group, keyBody, inc, message)
}

// ReadMessage appends a whole message to dst, exactly as it was received. ok is false if the message is gone.
// get must append a key's value to dst, and return false if there is no such key.
//
// It takes two reads, or four for a message whose body is stored at another location, such as a dead letter. It
// is safe for concurrent use if get is; gateway nodes call it outside Apply.
func ReadMessage(dst []byte, group uint16, inc command.Incarnation, message uint64,
	get func(key, dst []byte) (value []byte, ok bool, err error),
) (body []byte, ok bool, err error) {
	key := appendMessageKey(make([]byte, 0, 32), group, keyMessage, inc, message)
	if dst, ok, err = readHead(key, dst, get); !ok || err != nil {
		return dst, false, err
	}
	key = MessageKey(key[:0], group, inc, message)
	if body, ok, err = get(key, dst); ok || err != nil {
		return body, ok, err
	}
	key = appendMessageKey(key[:0], group, keyMoved, inc, message)
	origin, ok, err := get(key, make([]byte, 0, 16))
	if !ok || err != nil {
		return dst, false, err
	}
	f := newReader(origin)
	inc, message = command.Incarnation(f.BigEndian64()), f.BigEndian64()
	if f.Err() != nil {
		return dst, false, f.Err()
	}
	return get(MessageKey(key[:0], group, inc, message), dst)
}

// readHead appends the head from a message's record to dst.
func readHead(
	key, dst []byte, get func(key, dst []byte) (value []byte, ok bool, err error),
) (head []byte, ok bool, err error) {
	before := len(dst)
	if dst, ok, err = get(key, dst); !ok || err != nil {
		return dst, ok, err
	}
	f := newReader(dst[before:])
	readMessageRecord(&f)
	if f.Err() != nil {
		return dst[:before], false, f.Err()
	}
	return append(dst[:before], f.Rest()...), true, nil
}

// BodyRange returns the range of the keys of message bodies, which Load does not need.
func BodyRange(group uint16) (from, to []byte) {
	return appendKey(nil, group, keyBody), appendKey(nil, group, keyBodyBehind)
}

// BulkPrefixes returns, in ascending order, the prefixes of the keys whose values are copied from log entries:
// the parts of large commands, and message bodies.
func BulkPrefixes(group uint16) [][]byte {
	return [][]byte{appendKey(nil, group, keyPart), appendKey(nil, group, keyBody)}
}

// NumberedKeys calls fn with the prefix and the length of each kind of key that ends in a rising number, and is written
// for every message or transaction.
func NumberedKeys(group uint16, fn func(prefix []byte, keyBytes int)) {
	fn(appendKey(nil, group, keyMessage), keyHead+8+8)
	fn(appendKey(nil, group, keyBody), keyHead+8+8)
	fn(appendKey(nil, group, keyDelivery), keyHead+8+8+8)
	fn(appendKey(nil, group, keyOutcome), keyHead+16+8)
	fn(appendKey(nil, group, keyDuplicateID), keyHead+8+8)
}

// ClockRange returns the range of the level and clock keys. Loading only these gives a machine on which Level,
// Digest and Times work.
func ClockRange(group uint16) (from, to []byte) {
	return appendKey(nil, group, keyLevel), appendKey(nil, group, keyClock+1)
}

// after returns the smallest key that is greater than all keys with that prefix.
func after(prefix []byte) []byte {
	to := append([]byte(nil), prefix...)
	for i := len(to) - 1; i >= 0; i-- {
		if to[i]++; to[i] != 0 {
			return to[:i+1]
		}
	}
	return to
}
