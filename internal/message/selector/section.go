package selector

import (
	"encoding/binary"
	"math"

	"github.com/oncemq/oncemq/internal/message"
)

// readHeader loads the registers of the header's fields. An absent field gets its default (AMQP 3.2.1).
func (s *Selector) readHeader(section []byte) {
	for _, w := range s.header {
		s.setField(w, message.CodeNull, nil)
	}
	s.readList(section, s.header)
}

func (s *Selector) readProperties(section []byte) { s.readList(section, s.properties) }

// readList loads registers from a section that is a list. wants must be sorted by position, and not empty.
func (s *Selector) readList(section []byte, wants []fieldSlot) {
	c, count := message.ScanListSection(section)
	i := 0
	for place := uint32(0); place < count; place++ {
		code, d, ok := c.Next()
		if !ok {
			return
		}
		for uint32(wants[i].field.position()) == place {
			s.setField(wants[i], code, d)
			if i++; i == len(wants) {
				return
			}
		}
	}
}

// position returns the index of a field in its section's list.
func (f field) position() byte {
	switch {
	case f == fieldJMSDeliveryMode:
		return 0
	case f == fieldJMSMessageID:
		return 0
	case f == fieldJMSCorrelationID:
		return byte(fieldCorrelationID - fieldMessageID)
	case f < fieldMessageID:
		return byte(f - fieldDurable)
	}
	return byte(f - fieldMessageID)
}

// The values of JMSDeliveryMode (JMS 3.8.1.3).
var (
	textPersistent    = []byte("PERSISTENT")
	textNonPersistent = []byte("NON_PERSISTENT")
)

// setField loads a field's register from an encoded value, and applies the field's default and its JMS
// conversion.
func (s *Selector) setField(w fieldSlot, code byte, d []byte) {
	v := &s.values[w.slot]
	read(v, code, d)
	switch w.field {
	case fieldDurable, fieldFirstAcquirer:
		if v.kind == typeNull {
			*v = value{kind: typeBoolean}
		}
	case fieldJMSDeliveryMode:
		mode := textNonPersistent
		if v.kind == typeBoolean && v.bits != 0 {
			mode = textPersistent
		}
		*v = value{kind: typeString, text: mode}
	case fieldPriority:
		if v.kind == typeNull {
			*v = value{kind: typeInteger, bits: 4}
		}
	case fieldJMSMessageID, fieldJMSCorrelationID:
		switch code {
		case message.CodeUlong, message.CodeUlong8, message.CodeUlong0:
			*v = value{kind: typeUlong, bits: unsigned(d)}
		}
	default:
	}
}

// readMap loads registers from a section that is a map.
func (s *Selector) readMap(section []byte, keys []keySlot) {
	c, count := message.ScanMapSection(section)
	s.readPairs(c, count, keys)
}

// readPairs loads registers from the entries of a map. If a key occurs twice, its first value counts.
func (s *Selector) readPairs(c message.Cursor, count uint32, keys []keySlot) {
	missing := len(keys)
	for ; count >= 2 && missing > 0; count -= 2 {
		code, d, ok := c.Next()
		if !ok {
			return
		}
		slot := int32(-1)
		switch code {
		case message.CodeString8, message.CodeSymbol8:
			slot = find(keys, d[1:])
		case message.CodeString32, message.CodeSymbol32:
			slot = find(keys, d[4:])
		}
		if code, d, ok = c.Next(); !ok {
			return
		}
		if slot >= 0 && s.values[slot].kind == typeAbsent {
			read(&s.values[slot], code, d)
			missing--
		}
	}
}

// maxLinearKeys is the largest number of keys that find scans linearly. It uses binary search for more.
const maxLinearKeys = 8

// find returns the register of a key, or -1 if the selector does not use that key.
func find(keys []keySlot, text []byte) int32 {
	if len(keys) <= maxLinearKeys {
		for i := range keys {
			if keys[i].name == string(text) {
				return keys[i].slot
			}
		}
		return -1
	}
	low, high := 0, len(keys)
	for low < high {
		middle := int(uint(low+high) / 2)
		if keys[middle].name < string(text) {
			low = middle + 1
		} else {
			high = middle
		}
	}
	if low < len(keys) && keys[low].name == string(text) {
		return keys[low].slot
	}
	return -1
}

// read sets v to an encoded AMQP value. The types that selectors lack (char, list, map, array and described)
// become NULL.
func read(v *value, code byte, d []byte) {
	switch code {
	case message.CodeString8, message.CodeSymbol8, message.CodeBinary8:
		*v = value{kind: typeString, text: d[1:]}
	case message.CodeString32, message.CodeSymbol32, message.CodeBinary32:
		*v = value{kind: typeString, text: d[4:]}
	case message.CodeInt8, message.CodeLong8, message.CodeByte:
		*v = value{kind: typeInteger, bits: uint64(int8(d[0]))}
	case message.CodeShort:
		*v = value{kind: typeInteger, bits: uint64(int16(binary.BigEndian.Uint16(d)))}
	case message.CodeInt:
		*v = value{kind: typeInteger, bits: uint64(int32(binary.BigEndian.Uint32(d)))}
	case message.CodeLong, message.CodeTimestamp:
		*v = value{kind: typeInteger, bits: binary.BigEndian.Uint64(d)}
	case message.CodeUbyte, message.CodeUshort, message.CodeUint, message.CodeUint8, message.CodeUint0, message.CodeUlong8,
		message.CodeUlong0:
		*v = value{kind: typeInteger, bits: unsigned(d)}
	case message.CodeUlong:
		*v = ulong(binary.BigEndian.Uint64(d))
	case message.CodeTrue, message.CodeFalse:
		*v = valueOf(condOf(code == message.CodeTrue))
	case message.CodeBoolean:
		*v = value{kind: typeNull}
		if d[0] <= 1 {
			*v = value{kind: typeBoolean, bits: uint64(d[0])}
		}
	case message.CodeFloat:
		*v = floatValue(float64(math.Float32frombits(binary.BigEndian.Uint32(d))))
	case message.CodeDouble:
		*v = value{kind: typeFloat, bits: binary.BigEndian.Uint64(d)}
	case message.CodeDecimal32, message.CodeDecimal64, message.CodeDecimal128:
		*v = floatValue(decimal(d))
	case message.CodeUUID:
		*v = value{kind: typeUUID, text: d}
	default:
		*v = value{kind: typeNull}
	}
}

func floatValue(f float64) value { return value{kind: typeFloat, bits: math.Float64bits(f)} }

// unsigned decodes a big-endian number of up to 8 bytes.
func unsigned(d []byte) (n uint64) {
	for _, b := range d {
		n = n<<8 | uint64(b)
	}
	return n
}

// ulong converts n to an integer, or to a float if it does not fit in a Java long.
func ulong(n uint64) value {
	if n>>63 != 0 {
		return floatValue(float64(n))
	}
	return value{kind: typeInteger, bits: n}
}
