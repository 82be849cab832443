package openmq

import (
	"encoding/binary"
	"math"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/wire"
)

// Items are the optional headers of a packet. Nil and 0 mean absent. Clients write the strings in modified UTF-8, but
// expect standard UTF-8.
type Items struct {
	Destination, MessageID, CorrelationID, ReplyTo, JMSType []byte
	// DestinationClass and ReplyToClass name Java classes, which the client instantiates.
	DestinationClass, ReplyToClass []byte
	Transaction, Producer          int64
	// DeliveryTime is in milliseconds since 1970.
	DeliveryTime int64
	// DeliveryCount is 1 in the first delivery.
	DeliveryCount int32
}

// The kinds of item. Those from 1 to 7 are the strings, and those from 8 to 10 the longs.
const (
	itemEnd           = 0
	itemFirstString   = 1
	itemFirstLong     = 8
	itemDeliveryCount = 11
)

// maxItem is the size in bytes of the longest item that a client can read.
const maxItem = math.MaxInt16

func (it *Items) strings() [7]*[]byte {
	return [...]*[]byte{
		&it.Destination, &it.MessageID, &it.CorrelationID, &it.ReplyTo, &it.JMSType, &it.DestinationClass,
		&it.ReplyToClass,
	}
}

func (it *Items) longs() [3]*int64 {
	return [...]*int64{&it.Transaction, &it.Producer, &it.DeliveryTime}
}

func (it *Items) parse(b []byte) error {
	var texts [7][]byte
	for in := (wire.Reader{Rest: b}); len(in.Rest) > 0; {
		kind := in.Number(2)
		if kind == itemEnd && !in.Failed() {
			break
		}
		value := in.Sized(2)
		switch {
		case in.Failed():
			return malformed("item %d ends after the items", kind)
		case kind < itemFirstLong:
			texts[kind-itemFirstString] = value
		case kind < itemDeliveryCount && len(value) == 8:
			*it.longs()[kind-itemFirstLong] = int64(binary.BigEndian.Uint64(value))
		case kind == itemDeliveryCount && len(value) == 4:
			it.DeliveryCount = int32(binary.BigEndian.Uint32(value))
		case kind <= itemDeliveryCount:
			return malformed("item %d is a number, but has %d bytes", kind, len(value))
		}
	}
	for i, field := range it.strings() {
		*field = texts[i]
	}
	return nil
}

func (it *Items) append(dst []byte) []byte {
	start := len(dst)
	for i, n := range it.longs() {
		if *n != 0 {
			dst = binary.BigEndian.AppendUint64(append(dst, 0, byte(itemFirstLong+i), 0, 8), uint64(*n))
		}
	}
	if it.DeliveryCount != 0 {
		dst = binary.BigEndian.AppendUint32(append(dst, 0, itemDeliveryCount, 0, 4), uint32(it.DeliveryCount))
	}
	for i, field := range it.strings() {
		if *field != nil {
			text := jms.Truncate(*field, maxItem)
			dst = binary.BigEndian.AppendUint16(append(dst, 0, byte(itemFirstString+i)), uint16(len(text)))
			dst = append(dst, text...)
		}
	}
	if len(dst) == start {
		return dst
	}
	dst = append(dst, 0, itemEnd)
	return append(dst, "\x00\x00\x00\x00"[(len(dst)-start)%4:]...) // one to four bytes, as clients pad
}

// standardUTF8 returns text as a client expects it in an item or a text body. It copies only text that needs repair.
func standardUTF8(text []byte) []byte {
	if utf8.Valid(text) {
		return text
	}
	return jms.AppendUTF8(nil, text)
}
