package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
)

// This file lets other packages find data in the state's stored keys. A message is stored as a record, which
// includes its head (the sections before the body), and a separate body. Both keys consist of the Raft group, the
// incarnation (ID) of the address, and the message's sequence number.

// MessageKey appends the key of a message's body to dst. To read a message, use ReadMessage, which also finds
// its head and follows a dead letter's reference to its body.
func MessageKey(dst []byte, group uint16, inc command.Incarnation, message uint64) []byte {
	return keys.AppendNumbered(dst, group, keys.Body, inc, message)
}

// ReadMessage appends a whole message to dst, exactly as it was received. ok is false if the message is gone.
// get must append a key's value to dst, and return false if there is no such key.
//
// It takes two reads, or four for a message whose body is stored under another message's key, such as a dead
// letter. It is safe for concurrent use if get is; nodes call it outside Apply to send a message to a client.
func ReadMessage(dst []byte, group uint16, inc command.Incarnation, message uint64,
	get func(key, dst []byte) (value []byte, ok bool, err error),
) (body []byte, ok bool, err error) {
	key := keys.AppendNumbered(make([]byte, 0, 32), group, keys.Message, inc, message)
	dst, at, ok, err := readHead(key, dst, get)
	if !ok || err != nil {
		return dst, false, err
	}
	if at.inc != 0 {
		return get(MessageKey(key[:0], group, at.inc, at.seq), dst)
	}
	key = MessageKey(key[:0], group, inc, message)
	if body, ok, err = get(key, dst); ok || err != nil {
		return body, ok, err
	}
	key = keys.AppendNumbered(key[:0], group, keys.Moved, inc, message)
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

// readHead appends the head from a message's record to dst. body is zero unless the record has its body's location.
func readHead(
	key, dst []byte, get func(key, dst []byte) (value []byte, ok bool, err error),
) (head []byte, body bodyLocation, ok bool, err error) {
	before := len(dst)
	if dst, ok, err = get(key, dst); !ok || err != nil {
		return dst, body, ok, err
	}
	f := newReader(dst[before:])
	body = readMessageRecord(&f).body
	if f.Err() != nil {
		return dst[:before], body, false, f.Err()
	}
	return append(dst[:before], f.Rest()...), body, true, nil
}

// BodyRange returns the range of the keys of message bodies, which Load does not need.
func BodyRange(group uint16) (from, to []byte) {
	return keys.Append(nil, group, keys.Body), keys.Append(nil, group, keys.BodyEnd)
}

// BulkPrefixes returns, in ascending order, the prefixes of the keys whose values are copied from log entries:
// the parts of large commands, and message bodies. A store may refer to the log for these instead of copying
// them.
func BulkPrefixes(group uint16) [][]byte {
	return [][]byte{keys.Append(nil, group, keys.Part), keys.Append(nil, group, keys.Body)}
}

// NumberedKeys calls fn with the prefix and the full key length of each kind of key that ends in a rising
// number and is written for every message or transaction.
func NumberedKeys(group uint16, fn func(prefix []byte, keyBytes int)) {
	fn(keys.Append(nil, group, keys.Message), keys.HeaderSize+8+8)
	fn(keys.Append(nil, group, keys.Body), keys.HeaderSize+8+8)
	fn(keys.Append(nil, group, keys.Delivery), keys.HeaderSize+8+8+8)
	fn(keys.Append(nil, group, keys.Outcome), keys.HeaderSize+16+8)
	fn(keys.Append(nil, group, keys.DuplicateID), keys.HeaderSize+8+8)
}

// ClockRange returns the range of the level and clock keys. Loading only these gives a machine on which Level,
// Digest and Times work.
func ClockRange(group uint16) (from, to []byte) {
	return keys.Append(nil, group, keys.Level), keys.Append(nil, group, keys.Clock+1)
}

func appendDeliveryKey(dst []byte, group uint16, s *subscription, seq uint64) []byte {
	id := s.id
	if s.isQueue() {
		id = 0
	}
	return keys.AppendDelivery(dst, group, uint64(s.address.inc), id, seq)
}

func appendResultKey(dst []byte, group uint16, id uint64, k resultKey) []byte {
	return keys.AppendResult(dst, group, id, uint64(k.inc), k.message, k.attempt)
}
